/* Makes some files unreadable, as bad sectors do. Load it with LD_PRELOAD.
 *
 * BAD_FILES names each as " DEVICE:INODE ". So a file stays bad when it is renamed, and one that takes its place is good.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fails(int fd) {
    const char *bad = getenv("BAD_FILES");
    struct stat file;
    char name[64];
    if (!bad || fstat(fd, &file) || !S_ISREG(file.st_mode)) return 0;

    snprintf(name, sizeof name, " %ju:%ju ", (uintmax_t)file.st_dev, (uintmax_t)file.st_ino);
    if (!strstr(bad, name)) return 0;
    errno = EIO;
    return 1;
}

ssize_t read(int fd, void *to, size_t count) { return fails(fd) ? -1 : syscall(SYS_read, fd, to, count); }

ssize_t pread(int fd, void *to, size_t count, off_t at) { return fails(fd) ? -1 : syscall(SYS_pread64, fd, to, count, at); }

ssize_t pread64(int fd, void *to, size_t count, off64_t at) { return pread(fd, to, count, at); }
