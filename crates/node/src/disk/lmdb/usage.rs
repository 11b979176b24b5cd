//! How large the database is, and how much larger it can get.
//!
//! Two things limit it: the disk, and the size of LMDB's memory map. The last part of each is the
//! *reserve*, in which the node begins to refuse records.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use hypernode_core::contract::event::DiskReserve;
use hypernode_core::contract::status::DiskLimit;
use hypernode_core::retention::policy::DiskPressure;

use super::{Store, StoreError};

/// A disk with this much free space never counts as short of space, however large it is.
const AMPLE_FREE_BYTES: u64 = 8 << 30;
/// The reserve is an eighth of the disk or of the map, and at most this.
const RESERVE_BYTES_MAX: u64 = 512 << 20;

/// The sizes of the database and of its disk at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DiskUsage {
    /// The size of the pages that hold rows.
    pub used_bytes: u64,
    pub file_bytes: u64,
    /// The size of the states and snapshots that programs keep beside the database.
    pub program_data_bytes: u64,
    pub map_max_bytes: u64,
    pub disk_bytes: u64,
    pub disk_free_bytes: u64,
}

impl Store {
    /// Measures the database and its disk.
    pub(crate) fn usage(&self) -> Result<DiskUsage, StoreError> {
        let open = self.require_open()?;
        let txn = open.begin_read(&self.dir)?;
        let tree = open.tree.stat(&txn);
        let tree = tree.map_err(|error| StoreError::from_lmdb(&self.dir, "measure", error))?;
        open.kept_txn.keep(txn);

        let disk = rustix::fs::fstatvfs(&open.file)
            .map_err(|error| StoreError::io(&self.dir, "measure", error.into()))?;
        let file =
            open.file.metadata().map_err(|error| StoreError::io(&self.dir, "measure", error))?;
        let pages = tree.branch_pages + tree.leaf_pages + tree.overflow_pages;
        Ok(DiskUsage {
            used_bytes: pages as u64 * open.page_bytes,
            file_bytes: file.len(),
            program_data_bytes: program_data_bytes(&self.dir.with_file_name("programs")),
            map_max_bytes: self.map_max_bytes,
            disk_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
            disk_free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        })
    }
}

impl DiskUsage {
    /// How much more the database can take, and what sets that bound.
    pub(crate) fn available_bytes(&self) -> (u64, DiskLimit) {
        let map = self.available_map_bytes();
        let disk = self.available_disk_bytes();
        if map < disk { (map, DiskLimit::Map) } else { (disk, DiskLimit::Disk) }
    }

    /// How scarce space is, which decides how much is pruned.
    pub(crate) fn disk_pressure(&self) -> DiskPressure {
        let map = self.available_map_bytes();
        let disk = self.available_disk_bytes();
        // Pruning is at its hardest before the reserve refuses any record.
        if self.has_less_than_reserve(12) {
            DiskPressure::Exhausted
        } else if map < self.map_max_bytes / 4 || disk < (self.disk_bytes / 4).min(AMPLE_FREE_BYTES)
        {
            DiskPressure::Short
        } else if map < self.map_max_bytes / 2 {
            DiskPressure::Low
        } else {
            DiskPressure::Ample
        }
    }

    /// How much of the reserve is used. Leaving the level `before` for a better one takes an extra
    /// eighth of the reserve, so that the state does not flap.
    pub(crate) fn reserve_state(&self, before: DiskReserve) -> DiskReserve {
        for (level, eighths) in [(DiskReserve::HalfUsed, 4), (DiskReserve::InUse, 8)] {
            let margin = u64::from(before >= level);
            if self.has_less_than_reserve(eighths + margin) {
                return level;
            }
        }
        DiskReserve::Untouched
    }

    /// Whether space is exhausted, and the database is large enough to be a cause of that.
    pub(crate) fn is_outgrown(&self) -> bool {
        let significant_bytes = reserve_bytes(self.disk_bytes.min(self.map_max_bytes)) / 4;
        let (available, _) = self.available_bytes();
        self.disk_pressure() == DiskPressure::Exhausted
            && self.used_bytes > available.max(significant_bytes)
    }

    /// Whether the disk or the map has less room than this many eighths of its reserve.
    fn has_less_than_reserve(&self, eighths: u64) -> bool {
        let map_limit = reserve_bytes(self.map_max_bytes) / 8 * eighths;
        let disk_limit = reserve_bytes(self.disk_bytes) / 8 * eighths;
        self.available_map_bytes() < map_limit || self.available_disk_bytes() < disk_limit
    }

    /// How much more the map can take.
    pub(crate) fn available_map_bytes(&self) -> u64 {
        self.map_max_bytes.saturating_sub(self.used_bytes)
    }

    /// The free bytes of the disk and inside the file.
    pub(crate) fn available_disk_bytes(&self) -> u64 {
        self.free_bytes_outside().saturating_add(self.file_bytes.saturating_sub(self.used_bytes))
    }

    /// How much LMDB can add to its pages of `allocated_bytes`, if it reuses none of them.
    pub(super) fn room_to_grow_bytes(&self, allocated_bytes: u64) -> u64 {
        self.map_max_bytes.saturating_sub(allocated_bytes).min(self.free_bytes_outside())
    }

    /// The free bytes of the disk. Unlimited if the disk reports no size.
    fn free_bytes_outside(&self) -> u64 {
        if self.disk_bytes == 0 { u64::MAX } else { self.disk_free_bytes }
    }
}

/// The reserve of a disk or a map of this size.
fn reserve_bytes(size: u64) -> u64 {
    (size / 8).min(RESERVE_BYTES_MAX)
}

/// What the files in the directories of all key spaces take. Files that cannot be read are left
/// out.
fn program_data_bytes(programs: &Path) -> u64 {
    let files = readable_entries(programs).flat_map(|space| readable_entries(&space.path()));
    files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.blocks() * 512).sum()
}

fn readable_entries(dir: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_is_entered_by_disk_or_map_and_left_a_little_later() {
        use DiskReserve::{HalfUsed, InUse, Untouched};
        let reserve = |used: u64, free: u64, before| {
            let (used_bytes, disk_free_bytes) = (used << 20, free << 20);
            let (file_bytes, map_max_bytes, disk_bytes) = (used_bytes, 1 << 30, 32 << 30);
            let program_data_bytes = 0;
            DiskUsage {
                used_bytes,
                file_bytes,
                program_data_bytes,
                map_max_bytes,
                disk_bytes,
                disk_free_bytes,
            }
            .reserve_state(before)
        };
        assert_eq!(
            [520, 500, 250].map(|it| reserve(1, it, Untouched)),
            [Untouched, InUse, HalfUsed]
        );
        assert_eq!(
            [600, 520, 300].map(|it| reserve(1, it, HalfUsed)),
            [Untouched, InUse, HalfUsed]
        );
        assert_eq!([890, 900].map(|it| reserve(it, 9_000, Untouched)), [Untouched, InUse]);
    }

    #[test]
    fn room_is_exhausted_before_the_reserve_is_touched_on_any_disk() {
        for disk_bytes in [64 << 20, 1_536 << 20, 32 << 30, 2 << 40] {
            let usage = DiskUsage {
                used_bytes: 1 << 20,
                file_bytes: 1 << 20,
                program_data_bytes: 0,
                map_max_bytes: 1 << 40,
                disk_bytes,
                disk_free_bytes: reserve_bytes(disk_bytes) / 4 * 5,
            };
            assert_eq!(usage.disk_pressure(), DiskPressure::Exhausted);
            assert_eq!(usage.reserve_state(DiskReserve::InUse), DiskReserve::Untouched);
            assert!(
                !DiskUsage { disk_free_bytes: 0, ..usage }.is_outgrown(),
                "other files fill it"
            );
        }
    }

    #[test]
    fn room_follows_the_map_and_the_disk() {
        let room = |used: u64, (disk, free): (u64, u64)| {
            let usage = DiskUsage {
                used_bytes: used << 20,
                file_bytes: used << 20,
                program_data_bytes: 0,
                map_max_bytes: 1 << 30,
                disk_bytes: disk << 20,
                disk_free_bytes: free << 20,
            };
            (usage.disk_pressure(), usage.available_bytes().1)
        };
        let card = (32_000, 20_000);
        assert_eq!(room(500, card), (DiskPressure::Ample, DiskLimit::Map));
        assert_eq!(room(520, card), (DiskPressure::Low, DiskLimit::Map));
        assert_eq!(room(780, card), (DiskPressure::Short, DiskLimit::Map));
        assert_eq!(room(1_030, card), (DiskPressure::Exhausted, DiskLimit::Map));
        assert_eq!(room(10, (32_000, 7_900)), (DiskPressure::Short, DiskLimit::Map));
        assert_eq!(room(10, (32_000, 800)), (DiskPressure::Short, DiskLimit::Disk));
        assert_eq!(room(10, (32_000, 700)), (DiskPressure::Exhausted, DiskLimit::Disk));
        assert_eq!(room(10, (2_000_000, 100_000)).0, DiskPressure::Ample, "a large disk");
        assert_eq!(room(10, (0, 0)).0, DiskPressure::Ample, "a disk that tells no size");
    }
}
