// Puts an unchanged program on the clock of fast_clock.py, which builds this file and explains the idea.
//
// It is loaded with LD_PRELOAD, and replaces the functions that read the time or wait for it. A thread that waits
// writes its deadline into the shared memory, and then sleeps without a time limit. When the clock has reached the
// deadline, fast_clock.py interrupts that sleep with SIGURG, as often as it takes.
//
// The program's reactor sets its timer with a raw system call, which no library can replace. A seccomp filter turns
// that call into a signal.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/timex.h>
#include <ucontext.h>
#include <unistd.h>

#ifndef __x86_64__
#error "on_trapped_call knows only the registers of x86-64"
#endif

#define SECOND 1000000000L
#define NEVER INT64_MAX

// The same as Shared in fast_clock.py, which also gives the sizes. Times are in nanoseconds of Unix time.
struct shared {
    _Atomic int64_t now;
    int64_t began;
    // By how much the wall clock of each machine is behind, and whether it still waits for a time server.
    _Atomic int64_t lags[MACHINES_MAX];
    _Atomic int64_t is_unset[MACHINES_MAX];
    _Atomic int64_t threads[SLEEPERS_MAX];
    _Atomic int64_t deadlines[SLEEPERS_MAX];
    // The real time at which each second since `began` was reached.
    int64_t reached_at[SECONDS_MAX];
};

static struct shared *shared;
static int machine;
// The timers of the reactors expire only at multiples of this time.
static int64_t timer_grain = SECOND;
static long (*real_syscall)(long, ...);

static void set_up(void);

static int64_t now(void) {
    set_up();
    return shared->now;
}

static int64_t nanoseconds(const struct timespec *time) {
    // A longer time would overflow when it is added to the present.
    const int64_t century = 100L * 365 * 86400;
    return (time->tv_sec < century ? time->tv_sec : century) * SECOND + time->tv_nsec;
}

// The time at which a clock of this machine has shown 0.
static int64_t epoch_of(clockid_t clock) {
    set_up();
    bool is_wall_clock = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    return is_wall_clock ? shared->lags[machine] : shared->began - 1000 * SECOND;
}

// Reading the time

int clock_gettime(clockid_t clock, struct timespec *time) {
    int64_t shown = now() - epoch_of(clock);
    if (clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID)
        return real_syscall(SYS_clock_gettime, clock, time);

    *time = (struct timespec){shown / SECOND, shown % SECOND};
    return 0;
}

int gettimeofday(struct timeval *time, void *zone) {
    int64_t shown = now() - epoch_of(CLOCK_REALTIME);
    *time = (struct timeval){shown / SECOND, shown % SECOND / 1000};
    return 0;
}

time_t time(time_t *copy) {
    time_t shown = (now() - epoch_of(CLOCK_REALTIME)) / SECOND;
    if (copy) *copy = shown;
    return shown;
}

int adjtimex(struct timex *state) {
    set_up();
    bool is_synchronised = !shared->is_unset[machine];
    *state = (struct timex){.maxerror = is_synchronised ? 1000 : 16000000};
    return is_synchronised ? TIME_OK : TIME_ERROR;
}

// The kernel dates files by the real time. The nanoseconds stay, so that each write still changes the date.
static void translate(struct statx_timestamp *date) {
    struct timespec real_now;
    real_syscall(SYS_clock_gettime, CLOCK_REALTIME, &real_now);
    int64_t written = date->tv_sec * SECOND + date->tv_nsec;
    if (written < shared->reached_at[0] || written > nanoseconds(&real_now)) return;

    int64_t low = 0, high = (shared->now - shared->began) / SECOND;
    while (low < high) {
        int64_t middle = (low + high + 1) / 2;
        if (shared->reached_at[middle] <= written) low = middle;
        else high = middle - 1;
    }
    date->tv_sec = shared->began / SECOND + low;
}

int statx(int directory, const char *path, int flags, unsigned mask, struct statx *file) {
    set_up();
    int result = real_syscall(SYS_statx, directory, path, flags, mask, file);
    if (result == 0) translate(&file->stx_mtime);
    return result;
}

// Waiting

// Has this thread interrupted from `deadline` on. Returns its place in the table of sleepers.
static int add_sleeper(int64_t deadline) {
    int64_t thread = gettid();
    for (int tries = 0; tries < SLEEPERS_MAX; tries++) {
        int place = (thread + tries) % SLEEPERS_MAX;
        int64_t nobody = 0;
        if (atomic_compare_exchange_strong(&shared->threads[place], &nobody, thread)) {
            shared->deadlines[place] = deadline;
            return place;
        }
    }
    fputs("fast clock: too many threads sleep; raise SLEEPERS_MAX\n", stderr);
    abort();
}

static void remove_sleeper(int place) {
    shared->deadlines[place] = NEVER;
    shared->threads[place] = 0;
}

// Makes a system call that blocks. It fails with ETIMEDOUT at the deadline.
static long wait_in(int64_t deadline, long call, long first, long second, long third, long fourth) {
    if (now() >= deadline) return errno = ETIMEDOUT, -1;

    int place = add_sleeper(deadline);
    long result = real_syscall(call, first, second, third, fourth);
    remove_sleeper(place);

    if (result < 0 && errno == EINTR && now() >= deadline) errno = ETIMEDOUT;
    return result;
}

int poll(struct pollfd *files, nfds_t count, int ms) {
    set_up();
    if (ms <= 0) return real_syscall(SYS_poll, files, count, ms);

    int result = wait_in(now() + ms * (SECOND / 1000), SYS_poll, (long)files, count, -1, 0);
    return result < 0 && errno == ETIMEDOUT ? 0 : result;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *left) {
    int64_t deadline = nanoseconds(time) + (flags & TIMER_ABSTIME ? epoch_of(clock) : now());
    wait_in(deadline, SYS_pause, 0, 0, 0, 0);
    if (errno == ETIMEDOUT) return 0;

    if (left) *left = (struct timespec){(deadline - now()) / SECOND, (deadline - now()) % SECOND};
    return EINTR;
}

int nanosleep(const struct timespec *time, struct timespec *left) {
    return clock_nanosleep(CLOCK_MONOTONIC, 0, time, left) == 0 ? 0 : -1;
}

// Rust's locks and channels wait for a futex until a time of the monotonic clock.
long syscall(long call, ...) {
    long arguments[6];
    va_list list;
    va_start(list, call);
    for (int i = 0; i < 6; i++) arguments[i] = va_arg(list, long);
    va_end(list);
    set_up();

    long operation = arguments[1];
    const struct timespec *limit = (const struct timespec *)arguments[3];
    if (call != SYS_futex || (operation & FUTEX_CMD_MASK) != FUTEX_WAIT_BITSET || !limit)
        return real_syscall(call, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);

    // The helper thread of smol's reactor pauses for moments, in which nobody may be watching the sockets. A step of
    // the clock is far longer than that, so these pauses end at once.
    int64_t deadline = nanoseconds(limit) + epoch_of(CLOCK_MONOTONIC);
    if (deadline - now() <= SECOND / 100) return errno = ETIMEDOUT, -1;

    // Without any limit, the kernel would go on waiting after our signal.
    struct timespec year = {365 * 86400};
    long wait = FUTEX_WAIT | (operation & FUTEX_PRIVATE_FLAG);
    return wait_in(deadline, SYS_futex, arguments[0], wait, arguments[2], (long)&year);
}

static int64_t deadline_of_timer(int64_t duration) {
    return (now() + duration + timer_grain - 1) / timer_grain * timer_grain;
}

// A process has one reactor of smol, and the thread that sets its timer is the one that then waits in it. The real timer
// is never set, since the reactor also looks at the time when a signal interrupts it.
static void set_timer(const struct itimerspec *timer) {
    static int place = -1;
    int64_t duration = nanoseconds(&timer->it_value);

    if (place >= 0) remove_sleeper(place);
    place = duration > 0 ? add_sleeper(deadline_of_timer(duration)) : -1;
}

static void on_trapped_call(int signal, siginfo_t *details, void *context) {
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    set_timer((const struct itimerspec *)registers[REG_RDX]);
    registers[REG_RAX] = 0;
}

static void on_deadline(int signal) {}

// Traps each timerfd_settime.
static void trap_raw_calls(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_timerfd_settime, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    sigaction(SIGSYS, &(struct sigaction){.sa_sigaction = on_trapped_call, .sa_flags = SA_SIGINFO}, NULL);

    // A child inherits the filter, and a second one would only cost time.
    if (getenv("FAST_CLOCK_HAS_FILTER")) return;
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0) {
        perror("fast clock: seccomp");
        abort();
    }
    setenv("FAST_CLOCK_HAS_FILTER", "yes", 1);
}

// Other libraries may ask for the time before our constructor has run, so each entry calls this too.
__attribute__((constructor)) static void set_up(void) {
    if (shared) return;

    real_syscall = dlsym(RTLD_NEXT, "syscall");
    int file = open(SHARED_FILE, O_RDWR | O_CLOEXEC);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (shared == MAP_FAILED) {
        perror("fast clock: " SHARED_FILE);
        abort();
    }
    close(file);

    const char *number = getenv("FAST_CLOCK_MACHINE"), *grain = getenv("FAST_CLOCK_GRAIN_SECONDS");
    if (number) machine = atoi(number);
    if (grain) timer_grain = atoi(grain) * SECOND;

    sigaction(SIGURG, &(struct sigaction){.sa_handler = on_deadline, .sa_flags = SA_RESTART}, NULL);
    trap_raw_calls();
}
