//! Stores the verdicts about outages, and the run mark, in the folder `line` of the data directory.
//! The mark tells the next start whether this run ended in order or by a power cut.
//!
//! The mark is overwritten in place, which costs the card far less than a new file. It has two
//! slots in different blocks, which take turns. A power cut during a write leaves the other one.
//! The card image mounts with `lazytime`. Without that, ext4 writes three more blocks to its journal
//! for each mark, only for the file's new time.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use hypernode_core::homes::line::{Boot, RunMark, Verdicts};
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::codec;
use hypernode_core::types::hash::hash;

use crate::disk::{directory, json_file, small_file};
use crate::host::process;

const VERDICTS_FILE: &str = "verdicts.json";
const MARK_FILE: &str = "mark";
const SLOT_DISTANCE_BYTES: u64 = 4096;
/// A slot holds a checksum, the number of the write, the mark, and padding.
const SLOT_BYTES: usize = 64;
const CHECKSUM_BYTES: usize = 8;
/// The least time between two writes of changed verdicts, except before a mark.
const SAVE_PAUSE_MS: u64 = 60_000;

pub(super) struct LineFiles {
    dir: PathBuf,
    saved: Verdicts,
    next_save: Monotonic,
    /// The number of the newest mark on the disk.
    mark_number: u64,
    is_failing: bool,
}

impl LineFiles {
    /// Reads both files. What cannot be repaired is set aside, since the node works without it.
    pub(super) fn open(data_dir: &Path) -> (LineFiles, Option<RunMark>, Verdicts) {
        let dir = data_dir.join("line");
        let path = dir.join(VERDICTS_FILE);
        let verdicts: Verdicts = json_file::read(&path).unwrap_or_else(|error| {
            log::warn!("{} cannot be read, so old outages lack causes: {error}", path.display());
            Verdicts::default()
        });

        let file = File::open(dir.join(MARK_FILE)).ok();
        let slots = [0, 1].into_iter().filter_map(|slot| read_slot(file.as_ref()?, slot));
        let (number, mark) = slots.max_by_key(|(number, _)| *number).unzip();
        let length = file.and_then(|file| file.metadata().ok()).map(|metadata| metadata.len());
        if length.is_some_and(|length| length <= SLOT_DISTANCE_BYTES || mark.is_none()) {
            small_file::set_aside(&dir.join(MARK_FILE));
        }

        let files = LineFiles {
            dir,
            saved: verdicts.clone(),
            next_save: Monotonic(0),
            mark_number: number.unwrap_or(0),
            is_failing: false,
        };
        (files, mark, verdicts)
    }

    /// Writes the verdicts if they have changed, and then the mark. The mark is written even if the
    /// verdicts fail, as on a full disk. Otherwise a clean stop would look like a power cut.
    pub(super) fn save(&mut self, now: Monotonic, verdicts: &Verdicts, mark: Option<RunMark>) {
        let must_save_verdicts =
            (mark.is_some() || now >= self.next_save) && *verdicts != self.saved;
        if !must_save_verdicts && mark.is_none() {
            return;
        }

        let saved = if must_save_verdicts { self.write_verdicts(now, verdicts) } else { Ok(()) };
        let marked = match mark {
            Some(mark) => self.write_mark(mark),
            None => Ok(()),
        };

        let result = saved.and(marked);
        if !self.is_failing
            && let Err(error) = &result
        {
            log::warn!("outages cannot be noted in {}: {error}", self.dir.display());
        }
        self.is_failing = result.is_err();
    }

    fn write_verdicts(&mut self, now: Monotonic, verdicts: &Verdicts) -> io::Result<()> {
        self.next_save = now.plus(SAVE_PAUSE_MS);
        json_file::write(&self.dir.join(VERDICTS_FILE), verdicts)?;
        self.saved.clone_from(verdicts);
        Ok(())
    }

    fn write_mark(&mut self, mark: RunMark) -> io::Result<()> {
        let path = self.dir.join(MARK_FILE);
        let number = self.mark_number.wrapping_add(1);
        let mut body = codec::encode(&(number, mark));
        body.resize(SLOT_BYTES - CHECKSUM_BYTES, 0);
        let slot = [checksum(&body), body].concat();
        let offset = number % 2 * SLOT_DISTANCE_BYTES;

        if path.exists() {
            let file = File::options().write(true).open(path)?;
            file.write_all_at(&slot, offset)?;
            file.sync_data()?;
        } else {
            // The file never exists without a mark, since that would count as damage.
            directory::make(&self.dir)?;
            directory::replace(&path, |file| {
                file.write_all_at(&[0; SLOT_BYTES], 0)?;
                file.write_all_at(&[0; SLOT_BYTES], SLOT_DISTANCE_BYTES)?;
                file.write_all_at(&slot, offset)
            })?;
        }
        self.mark_number = number;
        Ok(())
    }
}

/// Asks the kernel about the present boot.
pub(super) fn read_boot(now: Monotonic) -> Boot {
    let id =
        process::boot_id().and_then(|text| checksum(&text).try_into().ok()).map(u64::from_le_bytes);
    Boot { id, age_ms: process::uptime_ms().saturating_sub(now.0) }
}

fn read_slot(file: &File, slot: u64) -> Option<(u64, RunMark)> {
    let mut bytes = [0; SLOT_BYTES];
    file.read_exact_at(&mut bytes, slot * SLOT_DISTANCE_BYTES).ok()?;
    let (sum, body) = bytes.split_at(CHECKSUM_BYTES);
    if checksum(body) != sum {
        return None;
    }
    codec::decode_start(body).ok()
}

fn checksum(bytes: &[u8]) -> Vec<u8> {
    hash("run-mark", &[bytes]).0[..CHECKSUM_BYTES].to_vec()
}
