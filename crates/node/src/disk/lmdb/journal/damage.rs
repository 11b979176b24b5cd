//! Tells a damaged journal from one that a power cut has ended.
//!
//! The replay stops at the first bad entry in both cases. But a power cut loses only what was not
//! flushed, and the flush marks say how much was. The damage may have hit a length, so the marks
//! are found by searching the whole file. A journal of release 0.3.0 has none.
//!
//! Damage in the last flush before a power cut looks like the ordinary end, and is not reported.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::{
    CHECKSUM_BYTES, COPY_OFFSETS, Checksum, JOURNAL_BYTES, JOURNAL_FILE, JournalId, LENGTH_BYTES,
    PAGE_BYTES, checksum, decode_length, replay_copies,
};
use crate::disk::directory;
use crate::disk::file_io::is_bad_block;

/// The name under which the last damaged journal is kept.
const DAMAGED_FILE: &str = "journal.damaged";
const FLUSH_MARK_BYTES: usize = CHECKSUM_BYTES + LENGTH_BYTES + CHECKSUM_BYTES;

/// What is wrong with a journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JournalDamage {
    /// The file is missing or too short.
    Truncated,
    /// A flushed entry cannot be read, and so neither can those after it.
    EntriesLost,
    /// Each damaged entry is whole in the other copy.
    OneCopy,
}

impl JournalDamage {
    /// Checks the journal in `dir`. The result holds only if no commit happens meanwhile.
    pub(in crate::disk::lmdb) fn find(
        dir: &Path,
        id: JournalId,
    ) -> io::Result<Option<JournalDamage>> {
        if !is_file_whole(dir) {
            return Ok(Some(JournalDamage::Truncated));
        }
        let file = File::open(dir.join(JOURNAL_FILE))?;
        let [flushed_in_first, flushed_in_second] =
            COPY_OFFSETS.map(|copy| FlushMark::new(id).search(&file, copy));
        let flushed = flushed_in_first.max(flushed_in_second);
        if !replay_reaches(&file, &COPY_OFFSETS, id, flushed) {
            return Ok(Some(JournalDamage::EntriesLost));
        }

        // The first copy is always written, and the second one was if it has a mark.
        let are_both_whole = replay_reaches(&file, &COPY_OFFSETS[..1], id, flushed)
            && replay_reaches(&file, &COPY_OFFSETS[1..], id, flushed_in_second);
        if are_both_whole { Ok(None) } else { Ok(Some(JournalDamage::OneCopy)) }
    }

    /// What has happened to the journal, and what that means for the writes in it.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            JournalDamage::Truncated => {
                "its file is missing or too short, so up to 30 seconds of writes may be lost"
            }
            JournalDamage::EntriesLost => {
                "an entry is damaged, so up to 30 seconds of writes are lost unless other members have them"
            }
            JournalDamage::OneCopy => {
                "an entry is damaged, but its other copy is whole, so nothing is lost"
            }
        }
    }

    /// Like [`Self::describe`], for a node that seals together with others and so can catch up.
    pub(crate) fn describe_with_other_voters(self) -> &'static str {
        match self {
            JournalDamage::OneCopy => self.describe(),
            JournalDamage::Truncated | JournalDamage::EntriesLost => {
                "up to 30 seconds of it could not be read. Once this node has caught up with the \
                 others, it has every final write again. Only records that it had not sent yet are lost"
            }
        }
    }

    /// Logs the damage, and copies the file before new entries overwrite it.
    pub(in crate::disk::lmdb) fn report(self, dir: &Path) {
        log::warn!("the journal in {}: {}", dir.display(), self.describe());
        match fs::copy(dir.join(JOURNAL_FILE), dir.join(DAMAGED_FILE)) {
            Ok(_) => log::warn!("the damaged journal is kept as {DAMAGED_FILE}"),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => log::warn!("cannot keep the damaged journal: {error}"),
        }
    }
}

/// Says how much of a journal was on disk when the mark was written. It is stored as `tag (16) ‖
/// flushed bytes (4) ‖ checksum (16)`.
#[derive(Clone, Copy, Default)]
pub(super) struct FlushMark {
    /// Depends on the journal's id, so neither an old mark nor the text of a record can match.
    tag: Checksum,
    pub(super) flushed_bytes: usize,
}

impl FlushMark {
    pub(super) fn new(id: JournalId) -> FlushMark {
        FlushMark { tag: checksum("journal mark", &[&id.0]), flushed_bytes: 0 }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let flushed = u32::try_from(self.flushed_bytes).expect("a journal is small").to_be_bytes();
        [&self.tag[..], &flushed, &checksum("journal mark", &[&self.tag, &flushed])].concat()
    }

    /// The most flushed bytes that a mark with our tag names in one copy, or 0 without a mark.
    fn search(self, file: &File, copy: usize) -> usize {
        let mut bytes = vec![0; JOURNAL_BYTES];
        for (page, at) in bytes.chunks_mut(PAGE_BYTES).zip((copy as u64..).step_by(PAGE_BYTES)) {
            // A page that is missing or unreadable has no mark.
            let _ = file.read_exact_at(page, at);
        }
        // Most of the file has usually never been written.
        let last_used = bytes.chunks(PAGE_BYTES).rposition(|page| page != [0; PAGE_BYTES]);
        bytes.truncate(last_used.map_or(0, |page| (page + 1) * PAGE_BYTES + FLUSH_MARK_BYTES));

        bytes
            .windows(FLUSH_MARK_BYTES)
            .filter(|window| window[0] == self.tag[0])
            .filter_map(|window| self.decode(window))
            .max()
            .unwrap_or(0)
    }

    /// The flushed bytes that `stored` names, if it is an intact mark with our tag.
    fn decode(self, stored: &[u8]) -> Option<usize> {
        let flushed_bytes = decode_length(*stored.strip_prefix(&self.tag)?.first_chunk()?);
        let expected = FlushMark { flushed_bytes, ..self }.encode();
        (expected == stored).then_some(flushed_bytes)
    }
}

/// Whether these copies together can be replayed at least up to `position`.
fn replay_reaches(file: &File, copies: &[usize], id: JournalId, position: usize) -> bool {
    replay_copies(file, copies, id).is_ok_and(|(_, end)| end >= position)
}

/// Whether the card cannot deliver some page of the journal in `dir`.
pub fn has_bad_page(dir: &Path) -> bool {
    read_what_is_left(dir).is_ok_and(|(_, has_bad_page)| has_bad_page)
}

/// Writes the journal in `dir` anew, with zeros for the pages that the card cannot deliver. The
/// caller holds the lock. A running node never does this: it waits for a read error to pass.
pub fn salvage(dir: &Path) -> io::Result<()> {
    let (bytes, _) = read_what_is_left(dir)?;
    directory::replace(&dir.join(JOURNAL_FILE), |file| file.write_all(&bytes))
}

/// Reads both copies, and says whether a page was bad.
fn read_what_is_left(dir: &Path) -> io::Result<(Vec<u8>, bool)> {
    let file = match File::open(dir.join(JOURNAL_FILE)) {
        Err(error) if is_bad_block(&error) => return Ok((Vec::new(), true)),
        opened => opened?,
    };
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let mut bytes = vec![0; length.min(COPY_OFFSETS.len() * JOURNAL_BYTES)];

    let mut has_bad_page = false;
    for (page, at) in bytes.chunks_mut(PAGE_BYTES).zip((0..).step_by(PAGE_BYTES)) {
        match file.read_exact_at(page, at) {
            Err(error) if is_bad_block(&error) => has_bad_page = true,
            read => read?,
        }
    }
    Ok((bytes, has_bad_page))
}

/// Whether the file has its full length. It always has while a database holds its salt.
fn is_file_whole(dir: &Path) -> bool {
    fs::metadata(dir.join(JOURNAL_FILE)).is_ok_and(|file| file.len() >= JOURNAL_BYTES as u64)
}
