//! Notices that the disk for a backup is not mounted.
//!
//! The mount point of a missing stick is an empty directory of the card. A backup there would fill
//! the card, and be lost with it. So nothing is written below a known mount point while nothing is
//! mounted there. A mount point is known if `/etc/fstab` lists it, or if the node has pushed to an
//! archive below it before.
//!
//! If a disk is gone for good, its owner deletes its line in `archive-disks` in the data directory.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::error::ArchiveError;
use crate::disk::{directory, mount};

/// The file in the data directory that lists the mount points of earlier pushes, one on each line.
const MOUNT_POINTS_FILE: &str = "archive-disks";
/// How many mount points of earlier pushes are remembered.
const REMEMBERED_MOUNTS_MAX: usize = 16;
const FSTAB: &str = "/etc/fstab";
/// The directories in which disks are mounted by convention.
const MOUNT_ROOTS: [&str; 2] = ["/mnt", "/media"];

/// Fails if a path lies below a known mount point at which nothing is mounted.
pub fn check_mounted(data_dir: &Path, path: &Path) -> Result<(), ArchiveError> {
    let path = resolved(path);
    let fstab = listed_in_fstab(&fs::read_to_string(FSTAB).unwrap_or_default());
    let sources =
        [(fstab, FSTAB.into()), (remembered_mounts(data_dir), data_dir.join(MOUNT_POINTS_FILE))];
    for (points, known_from) in sources {
        let missing = points
            .into_iter()
            .find(|point| path.starts_with(resolved(point)) && !is_mounted(point));
        if let Some(point) = missing {
            return Err(ArchiveError::Unmounted { point, known_from: Some(known_from) });
        }
    }
    Ok(())
}

/// Like `check_mounted`, but a new archive under `/mnt` or `/media` must also be on a disk of its
/// own.
pub fn check_archive_mounted(data_dir: &Path, dir: &Path) -> Result<(), ArchiveError> {
    check_mounted(data_dir, dir)?;
    let dir = resolved(dir);
    let parent = directory::folder_of(&dir);
    let is_below_mount_root =
        MOUNT_ROOTS.iter().any(|root| parent.starts_with(root) && parent != Path::new(root));
    if is_below_mount_root
        && !dir.exists()
        && parent.exists()
        && mount::mount_point(parent).is_none()
    {
        return Err(ArchiveError::Unmounted { point: parent.to_owned(), known_from: None });
    }
    Ok(())
}

/// Notes the mount point of an archive's disk, unless that is the disk of the system.
pub fn remember_mount_point(data_dir: &Path, dir: &Path) -> io::Result<()> {
    let point =
        resolved(dir).ancestors().find(|ancestor| ancestor.exists()).and_then(mount::mount_point);
    let earlier = remembered_mounts(data_dir);
    let Some(point) = point else { return Ok(()) };
    if earlier.contains(&point) {
        return Ok(());
    }

    directory::replace(&data_dir.join(MOUNT_POINTS_FILE), |file| {
        for point in [&point].into_iter().chain(&earlier).take(REMEMBERED_MOUNTS_MAX) {
            file.write_all(&[point.as_os_str().as_bytes(), b"\n"].concat())?;
        }
        Ok(())
    })
}

fn is_mounted(point: &Path) -> bool {
    let point = resolved(point);
    point == Path::new("/") || mount::is_mounted(&point)
}

fn remembered_mounts(data_dir: &Path) -> Vec<PathBuf> {
    let text = fs::read(data_dir.join(MOUNT_POINTS_FILE)).unwrap_or_default();
    let lines = text.split(|byte| b"\r\n".contains(byte)).map(<[u8]>::trim_ascii);
    lines
        .map(|line| PathBuf::from(OsStr::from_bytes(line)))
        .filter(|point| point.is_absolute())
        .collect()
}

/// The mount points in the text of an fstab. A bind mount is left out, since it may be of the same
/// disk.
fn listed_in_fstab(text: &str) -> Vec<PathBuf> {
    text.lines().filter_map(parse_fstab_line).collect()
}

fn parse_fstab_line(line: &str) -> Option<PathBuf> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [device, point, ref rest @ ..] = fields[..] else { return None };
    let mut options = rest.iter().flat_map(|field| field.split(','));
    let is_bind = options.any(|option| ["bind", "rbind"].contains(&option));
    let is_disk = !device.starts_with('#') && point.starts_with('/') && !is_bind;
    is_disk.then(|| PathBuf::from(point.replace("\\040", " ")))
}

/// Makes a path absolute, and resolves the symbolic links in the part of it that exists.
fn resolved(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    for ancestor in path.ancestors() {
        if let Ok(existing) = ancestor.canonicalize()
            && let Ok(rest) = path.strip_prefix(ancestor)
        {
            return existing.join(rest).components().collect();
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_below_a_noted_mount_point_is_refused_while_nothing_is_mounted_there() {
        let data = tempfile::tempdir().unwrap();
        let (data, stick) = (data.path(), data.path().join("stick"));
        fs::create_dir(&stick).unwrap();
        std::os::unix::fs::symlink(&stick, data.join("link")).unwrap();
        check_archive_mounted(data, &stick.join("village")).unwrap();
        fs::write(data.join(MOUNT_POINTS_FILE), format!("{}\n", stick.display())).unwrap();
        remember_mount_point(data, Path::new("/proc/self/village")).unwrap();
        assert_eq!(remembered_mounts(data), [Path::new("/proc"), &stick]);
        for path in [stick.clone(), stick.join("village/"), data.join("link/village")] {
            let checked = check_archive_mounted(data, &path);
            assert!(matches!(checked, Err(ArchiveError::Unmounted { .. })), "{path:?}");
        }
        check_archive_mounted(data, &data.join("stick-2")).unwrap();
        check_archive_mounted(data, Path::new("/proc/village")).unwrap();
    }

    #[test]
    fn fstab_names_disks_but_not_swap_comments_or_bind_mounts() {
        let text = "# /old /x\n#/dev/a /b\nUUID=1\t/mnt/my\\040stick vfat nofail 0 0\r\n/swap none swap sw\n/a /b none ro,bind\n";
        assert_eq!(listed_in_fstab(text), [Path::new("/mnt/my stick")]);
    }
}
