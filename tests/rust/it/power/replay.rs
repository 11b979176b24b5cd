//! What a card could hold after a power cut, from the record of what a process did to its files.
//!
//! A write is durable once its file is flushed, and a name once its directory is. Of the other
//! changes, a card may keep a prefix, any subset, or single sectors, some of them torn. It may also
//! keep a file's length without its bytes.
//!
//! Not here: cards that lie about a flush, that damage what was safe before (neighbours in flash),
//! or that leave a sector neither old nor new; and LMDB's lock file, which is written through a map
//! and made anew by whoever opens first.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use hypernode_core::types::rng::Rng;

use crate::disk;

/// What a disk writes whole or, when it stops in the middle, up to a byte.
const SECTOR: usize = 512;

/// One thing that a process did to a file or directory, by its path in the directory that was
/// watched.
#[derive(Debug, Clone)]
pub struct Operation {
    pub path: String,
    pub action: Action,
}

#[derive(Debug, Clone)]
pub enum Action {
    Create,
    MakeDir,
    /// `waits` says whether the call returned only after the bytes were on disk.
    Write {
        at: usize,
        bytes: Vec<u8>,
        waits: bool,
    },
    Cut(usize),
    Rename(String),
    Remove,
    Flush,
}

/// Reads what recorder.c wrote about `dir`.
pub fn read(log: &Path, dir: &Path) -> Vec<Operation> {
    let log = fs::read(log).expect("the recorder made it");
    let mut rest = log.as_slice();
    let mut operations = Vec::new();
    while !rest.is_empty() {
        let kind = take(&mut rest, 1)[0];
        let length = u32::from_ne_bytes(take(&mut rest, 4).try_into().expect("four bytes"));
        let path = take(&mut rest, length as usize);
        let number = number(&mut rest);
        let length = self::number(&mut rest);
        let bytes = take(&mut rest, length).to_vec();
        let inside = |path: &[u8]| {
            let path = Path::new(std::str::from_utf8(path).expect("we named them"));
            let path = path.strip_prefix(dir).expect("it is in there");
            path.to_str().expect("we named them").to_owned()
        };
        let action = match kind {
            b'c' => Action::Create,
            b'd' => Action::MakeDir,
            b'w' | b'W' => Action::Write { at: number, bytes, waits: kind == b'W' },
            b't' => Action::Cut(number),
            b'r' => Action::Rename(inside(&bytes)),
            b'u' => Action::Remove,
            b's' => Action::Flush,
            other => panic!("a record of kind {other}"),
        };
        operations.push(Operation { path: inside(path), action });
    }
    operations
}

fn take<'a>(rest: &mut &'a [u8], count: usize) -> &'a [u8] {
    let (taken, left) = rest.split_at(count);
    *rest = left;
    taken
}

fn number(rest: &mut &[u8]) -> usize {
    let bytes = take(rest, 8).try_into().expect("eight bytes");
    usize::try_from(u64::from_ne_bytes(bytes)).expect("it fits a memory")
}

/// Which of the unflushed changes may survive a power cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    InOrder,
    AnyOrder,
    Torn,
}

impl Loss {
    pub const ALL: [Loss; 3] = [Loss::InOrder, Loss::AnyOrder, Loss::Torn];
}

/// What a name stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Node {
    Dir,
    File(usize),
}

/// A change that is not durable yet.
#[derive(Debug, Clone)]
enum Change {
    Write {
        file: usize,
        at: usize,
        bytes: Vec<u8>,
    },
    Cut {
        file: usize,
        length: usize,
    },
    /// A directory entry is added, removed, or both.
    Name {
        now: Option<(String, Node)>,
        gone: Option<String>,
    },
}

/// A card while a process works on it.
#[derive(Debug, Clone, Default)]
pub struct Card {
    /// The durable bytes of each file that was ever created.
    files: Vec<Vec<u8>>,
    names: BTreeMap<String, Node>,
    /// Names as the process sees them.
    seen: BTreeMap<String, Node>,
    waiting: Vec<Change>,
}

impl Card {
    /// Applies an operation that has completed.
    pub fn work(&mut self, operation: &Operation) {
        let begun = self.waiting.len();
        self.begin(operation);
        match (&operation.action, self.seen.get(&operation.path)) {
            (Action::Flush, Some(Node::File(file))) => {
                let file = *file;
                self.make_durable(|change| change.file() == Some(file));
            }
            (Action::Flush, _) => self.make_durable(|change| change.is_name_in(&operation.path)),
            (Action::Write { waits: true, .. }, _) => {
                let write = self.waiting[begun].clone();
                self.make_durable(|change| change.overlaps(&write));
            }
            _ => {}
        }
    }

    /// Starts an operation, without making anything durable.
    pub fn begin(&mut self, operation: &Operation) {
        let path = operation.path.clone();
        let file = |seen: &BTreeMap<String, Node>| match seen.get(&operation.path) {
            Some(Node::File(file)) => *file,
            other => panic!("{operation:?} of {other:?}"),
        };
        let change = match &operation.action {
            Action::Flush => return,
            Action::Create => {
                self.files.push(Vec::new());
                Change::Name { now: Some((path, Node::File(self.files.len() - 1))), gone: None }
            }
            Action::MakeDir => Change::Name { now: Some((path, Node::Dir)), gone: None },
            Action::Write { at, bytes, .. } => {
                Change::Write { file: file(&self.seen), at: *at, bytes: bytes.clone() }
            }
            Action::Cut(length) => Change::Cut { file: file(&self.seen), length: *length },
            Action::Rename(to) => {
                let node = self.seen[&path];
                Change::Name { now: Some((to.clone(), node)), gone: Some(path) }
            }
            Action::Remove => Change::Name { now: None, gone: Some(path) },
        };
        if let Change::Name { now, gone } = &change {
            rename(&mut self.seen, now.as_ref(), gone.as_ref());
        }
        self.waiting.push(change);
    }

    /// Changes that match are safe from here on.
    fn make_durable(&mut self, is_safe: impl Fn(&Change) -> bool) {
        for change in std::mem::take(&mut self.waiting) {
            if is_safe(&change) { self.apply(&change) } else { self.waiting.push(change) }
        }
    }

    fn apply(&mut self, change: &Change) {
        match change {
            Change::Write { file, at, bytes } => write(&mut self.files[*file], *at, bytes),
            Change::Cut { file, length } => self.files[*file].resize(*length, 0),
            Change::Name { now, gone } => rename(&mut self.names, now.as_ref(), gone.as_ref()),
        }
    }

    /// Cuts the power, and draws which unflushed changes survive.
    pub fn lose(&mut self, loss: Loss, rng: &mut Rng) {
        let waiting = std::mem::take(&mut self.waiting);
        let kept = rng.below(waiting.len() as u64 + 1);
        let likely = [10, 50, 90][usize::try_from(rng.below(3)).expect("three")];
        for (change, number) in waiting.iter().zip(0..) {
            match (loss, change) {
                (Loss::InOrder, _) if number < kept => self.apply(change),
                // The one that was under way stops at any byte.
                (Loss::InOrder, Change::Write { file, at, bytes }) => {
                    let length = rng.index(bytes.len() + 1);
                    return write(&mut self.files[*file], *at, &bytes[..length]);
                }
                (Loss::InOrder, _) => return,
                (Loss::Torn, Change::Write { file, at, bytes }) => {
                    for (part, at) in sectors(*at, bytes) {
                        let stopped = rng.below(u64::try_from(part.len()).expect("a sector") + 1);
                        let length = match rng.below(100) {
                            die if die >= likely => continue,
                            0..5 => usize::try_from(stopped).expect("a sector"),
                            _ => part.len(),
                        };
                        write(&mut self.files[*file], at, &part[..length]);
                    }
                }
                _ if rng.below(100) < likely => self.apply(change),
                // A file may have its length already, and not yet its bytes.
                (_, Change::Write { file, at, bytes }) if rng.one_in(3) => {
                    let file = &mut self.files[*file];
                    file.resize(file.len().max(at + bytes.len()), 0);
                }
                _ => {}
            }
        }
    }

    /// Makes the files in an empty directory.
    pub fn put(&self, dir: &Path) {
        for (name, node) in &self.names {
            let path = dir.join(name);
            // A file whose directory is lost is lost.
            if path.parent().is_some_and(Path::is_dir) {
                match node {
                    Node::Dir => fs::create_dir(path).expect("there is room"),
                    Node::File(file) => disk::put_file(&path, &self.files[*file]),
                }
            }
        }
    }
}

impl Change {
    fn file(&self) -> Option<usize> {
        match self {
            Change::Write { file, .. } | Change::Cut { file, .. } => Some(*file),
            Change::Name { .. } => None,
        }
    }

    fn is_name_in(&self, dir: &str) -> bool {
        let Change::Name { now, gone } = self else { return false };
        let name = now.as_ref().map(|(name, _)| name).or(gone.as_ref()).expect("one of them");
        name.rsplit_once('/').map_or("", |(dir, _)| dir) == dir
    }

    /// Whether two writes touch the same bytes. The page cache then holds only the later one.
    fn overlaps(&self, write: &Change) -> bool {
        match (self, write) {
            (
                Change::Write { file, at, bytes },
                Change::Write { file: its, at: from, bytes: of },
            ) => file == its && *at < from + of.len() && *from < at + bytes.len(),
            _ => false,
        }
    }
}

fn rename(names: &mut BTreeMap<String, Node>, now: Option<&(String, Node)>, gone: Option<&String>) {
    if let Some(gone) = gone {
        names.remove(gone);
    }
    if let Some((name, node)) = now {
        names.insert(name.clone(), *node);
    }
}

/// Bytes behind the end make a file longer, with zeros between.
fn write(file: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    file.resize(file.len().max(at + bytes.len()), 0);
    file[at..at + bytes.len()].copy_from_slice(bytes);
}

/// Splits a write at sector boundaries. Returns each part with its offset.
fn sectors(at: usize, bytes: &[u8]) -> Vec<(&[u8], usize)> {
    let first = (SECTOR - at % SECTOR).min(bytes.len());
    let (head, tail) = bytes.split_at(first);
    let rest = tail.chunks(SECTOR).zip((at + first..).step_by(SECTOR));
    [(head, at)].into_iter().chain(rest).collect()
}
