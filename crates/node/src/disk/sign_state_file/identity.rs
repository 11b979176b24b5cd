//! Tells the sign-state file from a copy of it.
//!
//! The two hold the same bytes, so the difference must come from the file system. We write into the
//! file something that only this file has, and compare it when we open the file:
//!
//! 1. The moment at which the file system made the file, to the nanosecond.
//! 2. Some file systems do not record this moment (ext4 with inodes of 128 bytes). There we take
//!    the number of the inode and its generation. The number alone is not enough, because a
//!    directory that is copied to another disk may get the same numbers. The generation is drawn
//!    anew each time the file system gives a number to a new file.
//! 3. Where there is neither, we cannot tell a file from its copy.
//!
//! All this stays the same when the file is renamed, and when its whole disk is moved. It also
//! stays the same when the whole disk is copied byte for byte: such a copy is not noticed here.

#![allow(unsafe_code, reason = "no library reads the generation of an inode")]

use std::ffi::c_long;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

use rustix::ioctl::{Opcode, Updater, ioctl, opcode};
use serde::{Deserialize, Serialize};

/// `FS_IOC_GETVERSION` of Linux.
const INODE_GENERATION_IOCTL: Opcode = opcode::read::<c_long>(b'v', 1);

/// Metadata that distinguishes a file from every copy of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    /// The file was made at this nanosecond since 1970.
    Born(u64),
    /// The number and the generation of its inode.
    Inode(u64, u64),
    /// The file system reports neither a creation time nor an inode generation.
    Untold,
}

/// Whether a file is the one that its content was written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// It is the same file.
    Original,
    /// It is another file, so its content was copied.
    Copy,
    /// The file system gives no way to distinguish the file from a copy.
    Untold,
}

impl Identity {
    /// Reads a file's identity from the file system.
    pub fn of(file: &File) -> io::Result<Identity> {
        let metadata = file.metadata()?;
        Ok(match (creation_nanos(&metadata), inode_generation(file)) {
            (Some(nanos), _) => Identity::Born(nanos),
            (None, Some(generation)) => Identity::Inode(metadata.ino(), generation),
            (None, None) => Identity::Untold,
        })
    }

    /// Compares this file with the identity that is `written` in it. Files of the first format have
    /// none, and count as originals.
    pub fn origin(self, written: Option<Identity>) -> Origin {
        match (self, written) {
            (Identity::Untold, _) | (_, Some(Identity::Untold)) => Origin::Untold,
            (_, None) => Origin::Original,
            (here, Some(written)) if here == written => Origin::Original,
            (_, Some(_)) => Origin::Copy,
        }
    }
}

/// When a file was made, in nanoseconds since 1970; nothing where the file system does not say.
fn creation_nanos(metadata: &Metadata) -> Option<u64> {
    let created = metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    let nanos = u64::try_from(created.as_nanos()).ok()?;
    (nanos > 0).then_some(nanos)
}

/// A buffer that fits a C `long` on any machine.
#[repr(C, align(8))]
struct CLongBuffer([u32; 2]);

/// The generation of a file's inode; nothing where the file system has none.
fn inode_generation(file: &File) -> Option<u64> {
    let mut buffer = CLongBuffer([0; 2]);
    // SAFETY: this operation writes a `long`, or, on most file systems, only an `int`, to where the
    // pointer says. There is room for either, it is aligned, and it is initialised.
    let result =
        unsafe { ioctl(file, Updater::<INODE_GENERATION_IOCTL, CLongBuffer>::new(&mut buffer)) };
    result.ok()?;
    let CLongBuffer([first, second]) = buffer;
    let generation = (u64::from(second) << 32) | u64::from(first);
    (generation != 0).then_some(generation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_with_other_identity_is_a_copy() {
        let (born, inode) = (Identity::Born(5), Identity::Inode(12, 7));
        for (here, written, expected) in [
            (born, Some(born), Origin::Original),
            (born, Some(Identity::Born(6)), Origin::Copy),
            (inode, Some(inode), Origin::Original),
            (inode, Some(Identity::Inode(12, 8)), Origin::Copy),
            (inode, Some(born), Origin::Copy),
            (born, None, Origin::Original),
            (Identity::Untold, Some(Identity::Untold), Origin::Untold),
            (Identity::Untold, Some(born), Origin::Untold),
            (born, Some(Identity::Untold), Origin::Untold),
            (Identity::Untold, None, Origin::Untold),
        ] {
            assert_eq!(here.origin(written), expected, "{here:?} {written:?}");
        }
    }
}
