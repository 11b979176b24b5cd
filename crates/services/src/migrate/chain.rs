//! The old database, written out whole as JSON lines (`docs/friends/upgrading.md`).
//!
//! It has one tree. A key begins with its area; in the area of the chain follow the height, the
//! kind of row, and the hash of the block. So the rows of one height come together: which block is
//! on the best chain, all headers, all bodies. Only one height is in memory at a time.
//!
//! Each line of the old chain is a JSON object with a `kind`:
//!
//! - `network` has `schema`, and the old `id`.
//! - `seal` has `certificate`, `registry` and `voters`. The last two are null if they are those of
//!   the seal `registry_at` or `voters_at`.
//! - `block` has `height`, `hash`, `header`, `signature`, `messages`, and whether it is on the
//!   `best` chain.
//! - `row` is the node's other bookkeeping: `table`, and `key` and `value` in hex.
//! - `damaged` is what could not be read.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::{codec, hex};
use hypernode_node::disk::directory::{self, Lock};
use hypernode_node::disk::lmdb::raw;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::files;
use types::{Header, StoredHeader, StoredSeal, Tx};

mod types;

/// The tables whose keys begin with an area byte of their own, indexed by that byte.
const TABLES_BY_KEY_PREFIX: [&str; 8] =
    ["marks", "pool", "duties", "seals", "states", "prepared", "evidence", "halt"];
/// The area byte that the tables in `CHAIN_TABLES` share.
const CHAIN_KEY_PREFIX: u8 = 8;
const CHAIN_TABLES: [&str; 3] = ["main", "headers", "bodies"];

/// An old database, locked.
pub(crate) struct OldDatabase {
    /// The directory `chain`.
    dir: PathBuf,
    _lock: Option<Lock>,
}

/// The summary of an export of the old chain.
#[derive(Serialize, Default)]
pub struct Export {
    pub file: PathBuf,
    /// The number of blocks, including those on forks.
    pub blocks: u64,
    pub seals: u64,
    /// The number of damaged rows and pages.
    pub damaged: usize,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum ExportEntry<'a> {
    Network { schema: &'a str, id: Option<Hash> },
    Seal(&'a StoredSeal),
    Block(Block<'a>),
    Row { table: &'a str, key: String, value: String },
    Damaged { table: &'a str, key: Option<String>, value: Option<String>, why: &'a str },
}

#[derive(Serialize)]
struct Block<'a> {
    height: u64,
    hash: Hash,
    /// Whether the block is on the best chain.
    best: bool,
    header: Option<&'a Header>,
    signature: Option<String>,
    /// Null if the node never received the block's body.
    messages: Option<&'a [Tx]>,
}

/// The rows of one height.
#[derive(Default)]
struct BlocksAtHeight {
    number: u64,
    best_block: Option<Hash>,
    blocks: BTreeMap<Hash, (Option<StoredHeader>, Option<Vec<Tx>>)>,
}

struct Exporter<W> {
    writer: W,
    height: BlocksAtHeight,
    summary: Export,
}

/// Whether the database in a data directory is an old one.
pub fn is_old(data_dir: &Path) -> bool {
    raw::read_metadata(&data_dir.join("chain")).is_ok_and(|marks| marks.format == Some(1))
}

/// Whether an earlier migration has already renamed the old database.
pub(crate) fn was_put_aside(data_dir: &Path) -> bool {
    file::with_suffix(&data_dir.join("chain"), "format-1").exists()
}

impl OldDatabase {
    /// Locks the old database, if there is one. If the rest of the node `is_old`, an unreadable
    /// database is an error, since the new node could not start with it.
    pub(crate) fn lock(data_dir: &Path, is_old: bool) -> Result<Option<OldDatabase>, CommandError> {
        let dir = data_dir.join("chain");
        if !file::exists(&dir.join("data.mdb"))? {
            return Ok(None);
        }
        let marks = raw::read_metadata(&dir).map_err(|error| {
            file::io_failure("database", format!("{} cannot be read", dir.display()), &error)
        })?;
        match marks.format {
            Some(1) => {}
            None if is_old => {
                let message = format!(
                    "the database in {} is damaged, or from a machine with another word size",
                    dir.display()
                );
                return Err(CommandError::new(Exit::Damaged, "database", message)
                    .action("move it away, and migrate again; other founders have the old chain"));
            }
            Some(_) | None => return Ok(None),
        }
        let lock = Lock::acquire_to_read(&dir.join("lock"));
        let lock = lock.map_err(|error| files::lock_failure(&dir, error))?;
        let aside = file::with_suffix(&dir, "format-1");
        if aside.symlink_metadata().is_ok() {
            return Err(files::already_exists(&aside));
        }
        Ok(Some(OldDatabase { dir, _lock: lock }))
    }

    /// Exports the whole database to a file of JSON lines beside its directory.
    pub(crate) fn export(&self) -> Result<Export, CommandError> {
        let file = file::with_suffix(&self.dir, "format-1.jsonl");
        let mut export = Export::default();
        let draft = files::write_draft(&file, &self.dir.join("data.mdb"), |to| {
            export = self.write(BufWriter::new(to))?;
            Ok(())
        })?;
        files::commit_draft(draft, &file)?;
        Ok(Export { file, ..export })
    }

    fn write(&self, writer: impl Write) -> io::Result<Export> {
        let mut exporter =
            Exporter { writer, height: BlocksAtHeight::default(), summary: Export::default() };
        let id = raw::read_metadata(&self.dir)?.network;
        exporter.write_line(&ExportEntry::Network { schema: "hypernode.old-chain/1", id })?;
        let mut progress = Progress::new();
        let flaws = raw::visit_rows(
            &self.dir,
            &mut |percent| progress.show(format_args!("written out {percent} %")),
            &mut |place, stored| exporter.export_row(place, stored),
        )?;
        exporter.flush_height()?;
        for flaw in &flaws.kept {
            let line = ExportEntry::Damaged {
                table: "tree",
                key: flaw.key.clone(),
                value: None,
                why: &flaw.why,
            };
            exporter.write_line(&line)?;
        }
        exporter.writer.flush()?;
        Ok(Export { damaged: exporter.summary.damaged + flaws.count, ..exporter.summary })
    }

    /// Makes room for the new database. Returns where the old one is now.
    pub(crate) fn put_aside(self) -> Result<PathBuf, CommandError> {
        let aside = file::with_suffix(&self.dir, "format-1");
        let moved = fs::rename(&self.dir, &aside)
            .and_then(|()| directory::sync(directory::folder_of(&aside)));
        moved.map_err(|error| file::write_failure(&aside, &error))?;
        Ok(aside)
    }
}

impl<W: Write> Exporter<W> {
    fn export_row(&mut self, place: &[u8], stored: &[u8]) -> io::Result<()> {
        let (table, key) = table_and_key(place).unwrap_or(("unknown", place.to_vec()));
        let is_intact = match (table, strip_checksum(table, &key, stored)) {
            ("main" | "headers" | "bodies", Some(value)) => {
                self.add_block_row(table, &key, value)?
            }
            ("seals", Some(value)) => self.export_seal(value)?,
            (_, Some(value)) => {
                self.write_line(&ExportEntry::Row {
                    table,
                    key: hex::encode(&key),
                    value: hex::encode(value),
                })?;
                true
            }
            (_, None) => false,
        };
        if is_intact {
            return Ok(());
        }

        self.summary.damaged += 1;
        let key = Some(hex::encode(&key));
        let value = Some(hex::encode(stored));
        self.write_line(&ExportEntry::Damaged {
            table,
            key,
            value,
            why: "it is not what was written",
        })
    }

    /// Writes a seal's line. Returns false if the row cannot be decoded.
    fn export_seal(&mut self, value: &[u8]) -> io::Result<bool> {
        let Some(seal) = decode(value) else { return Ok(false) };
        self.summary.seals += 1;
        self.write_line(&ExportEntry::Seal(&seal))?;
        Ok(true)
    }

    /// Adds a row to the current height. Returns false if the row cannot be decoded.
    fn add_block_row(&mut self, table: &str, key: &[u8], value: &[u8]) -> io::Result<bool> {
        let Some((number, hash)) = key.split_first_chunk() else { return Ok(false) };
        if u64::from_be_bytes(*number) != self.height.number {
            self.flush_height()?;
            self.height.number = u64::from_be_bytes(*number);
        }
        let Ok(hash) = hash.try_into().map(Hash) else {
            // The value is the block's hash followed by undo data, which is not exported.
            self.height.best_block = value.first_chunk().copied().map(Hash);
            return Ok(self.height.best_block.is_some());
        };

        let (header, body) = self.height.blocks.entry(hash).or_default();
        if table == "headers" {
            let Some(decoded) = decode(value) else { return Ok(false) };
            *header = Some(decoded);
        } else {
            let Some(decoded) = decode(value) else { return Ok(false) };
            *body = Some(decoded);
        }
        Ok(true)
    }

    fn flush_height(&mut self) -> io::Result<()> {
        let BlocksAtHeight { number, best_block: best, blocks } = std::mem::take(&mut self.height);
        for (hash, (stored, messages)) in &blocks {
            let signed = stored.as_ref().map(|stored| &stored.header);
            self.summary.blocks += 1;
            self.write_line(&ExportEntry::Block(Block {
                height: number,
                hash: *hash,
                best: best == Some(*hash),
                header: signed.map(|signed| &signed.header),
                signature: signed.map(|signed| hex::encode(&signed.signature.0)),
                messages: messages.as_deref(),
            }))?;
        }
        Ok(())
    }

    fn write_line(&mut self, line: &ExportEntry<'_>) -> io::Result<()> {
        serde_json::to_writer(&mut self.writer, line)?;
        self.writer.write_all(b"\n")
    }
}

fn table_and_key(place: &[u8]) -> Option<(&'static str, Vec<u8>)> {
    let (area, key) = place.split_first()?;
    if *area != CHAIN_KEY_PREFIX {
        return Some((TABLES_BY_KEY_PREFIX.get(usize::from(*area))?, key.to_vec()));
    }
    let (height, rest) = key.split_at_checked(8)?;
    let (kind, hash) = rest.split_first()?;
    Some((CHAIN_TABLES.get(usize::from(*kind))?, [height, hash].concat()))
}

/// Verifies and strips a value's checksum. Values in `marks` have none.
fn strip_checksum<'a>(table: &str, key: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
    if table == "marks" {
        return Some(stored);
    }
    let (value, checksum) = stored.split_last_chunk::<8>()?;
    hash("stored", &[table.as_bytes(), key, value]).0.starts_with(checksum).then_some(value)
}

fn decode<T: Serialize + DeserializeOwned>(value: &[u8]) -> Option<T> {
    codec::decode(value, value.len()).ok()
}
