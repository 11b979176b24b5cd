//! The old sign state, and the one that takes its place.
//!
//! Each signature names its network, so nothing that the key signed on the old chain matters for
//! the new one. Still the new state is not *proven*: somebody may migrate a backup of a node that
//! has long run on the new network. So the node listens first, like any whose sign state is new.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_core::types::codec;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::{ProtectionState, SignState, UnprovenReason};
use hypernode_node::disk::directory::Lock;
use hypernode_node::disk::sign_state_file::identity::Identity;
use hypernode_node::disk::sign_state_file::page::{self, Content};
use serde::{Deserialize, Serialize};

use super::files;

const FILE: &str = "sign-state";
/// The file has two pages: magic ‖ format ‖ length ‖ content ‖ zeros ‖ checksum.
const PAGE_BYTES: usize = 4096;

/// An old sign state, locked.
pub(crate) struct OldSignState {
    path: PathBuf,
    format: u32,
    key: PublicKey,
    protection: ProtectionState,
    is_copy: bool,
    _lock: Lock,
}

/// What a page of format 2 says. Enums without fields are encoded as their number.
#[derive(Serialize, Deserialize)]
struct OldContent {
    head: Head,
    /// The last signed vote: its index, view, step, value and lock.
    vote: Option<OldVote>,
    standing: Standing,
    /// The creation time of the file to which this page was written, in nanoseconds.
    born: Option<u64>,
}

type OldVote = (u64, u32, u32, Option<Hash>, Option<(u32, Hash)>);

/// The first fields of a page in format 2, and all fields of a page in format 1.
#[derive(Serialize, Deserialize)]
struct Head {
    sequence: u64,
    network_id: Hash,
    key: PublicKey,
    /// The last signed block: its round, slot and hash.
    block: Option<(u64, u32, Hash)>,
}

#[derive(Serialize, Deserialize)]
enum Standing {
    Proven,
    New,
    Waiting,
    Unproven(Doubt),
}

#[derive(Serialize, Deserialize)]
enum Doubt {
    Missing,
    Older,
    Copied,
    Retired,
    Elsewhere,
}

/// Whether the sign state in a directory is an old one.
pub(crate) fn is_old(dir: &Path) -> bool {
    read_newest_page(dir).is_some()
}

/// The format and content of the newest page that is intact and has an old format.
fn read_newest_page(dir: &Path) -> Option<(u32, OldContent)> {
    let mut bytes = Vec::new();
    File::open(dir.join(FILE)).ok()?.take(2 * PAGE_BYTES as u64).read_to_end(&mut bytes).ok()?;
    let (pages, _) = bytes.as_chunks::<PAGE_BYTES>();
    pages.iter().filter_map(|page| decode(page)).max_by_key(|(_, content)| content.head.sequence)
}

fn decode(page: &[u8]) -> Option<(u32, OldContent)> {
    let (body, checksum) = page.split_last_chunk()?;
    let rest = body.strip_prefix(b"hn-sign\n")?;
    let (format, rest) = rest.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let bytes = rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
    if hash("sign-state", &[body]).0 != *checksum {
        return None;
    }

    match u32::from_be_bytes(*format) {
        1 => {
            let head = codec::decode(bytes, PAGE_BYTES).ok()?;
            Some((1, OldContent { head, vote: None, standing: Standing::Proven, born: None }))
        }
        2 => Some((2, codec::decode(bytes, PAGE_BYTES).ok()?)),
        _ => None,
    }
}

impl OldSignState {
    /// Locks and reads the old sign state, if the directory has one.
    pub(crate) fn lock(dir: &Path, key: PublicKey) -> Result<Option<OldSignState>, CommandError> {
        if !is_old(dir) {
            return Ok(None);
        }
        let lock = Lock::acquire(&dir.join("sign-state.lock"));
        let lock = lock.map_err(|error| files::lock_failure(dir, error))?;
        let Some((format, OldContent { head, standing, born, .. })) = read_newest_page(dir) else {
            return Ok(None);
        };

        let path = dir.join(FILE);
        if head.key != key {
            let message = format!("{} belongs to another key, {}", path.display(), head.key);
            return Err(CommandError::new(Exit::Configuration, "sign_state", message)
                .action("correct `key` or `sign_dir`; nothing has been changed"));
        }

        // That the key lives on another machine holds for the new network, too.
        let reason = match standing {
            Standing::Unproven(Doubt::Copied) => Some(UnprovenReason::Copied),
            Standing::Unproven(Doubt::Retired) => Some(UnprovenReason::Retired),
            Standing::Unproven(Doubt::Elsewhere) => Some(UnprovenReason::Elsewhere),
            Standing::Unproven(Doubt::Missing | Doubt::Older)
            | Standing::Proven
            | Standing::New
            | Standing::Waiting => None,
        };
        let protection = reason.map_or(ProtectionState::New, ProtectionState::Unproven);
        let identity = File::open(&path).and_then(|file| Identity::of(&file));
        let is_copy = match (identity, born) {
            (Ok(Identity::Born(file_born)), Some(recorded_born)) => file_born != recorded_born,
            _ => false,
        };
        Ok(Some(OldSignState { path, format, key, protection, is_copy, _lock: lock }))
    }

    /// Replaces the file with a sign state for the new network. Returns where the old file is kept.
    pub(crate) fn replace(&self, network_id: Hash) -> Result<PathBuf, CommandError> {
        let state = SignState { protection: self.protection, ..SignState::default() };
        files::replace_with_backup(&self.path, &format!("format-{}", self.format), |file| {
            let identity = Some(Identity::of(file)?);
            let content =
                Content { sequence: 0, network_id, public_key: self.key, state, file: identity };
            file.write_all(&page::encode(&content).repeat(2))
        })
    }

    /// A warning for the owner if the node may not sign, or is a copy.
    pub(crate) fn warning(&self) -> Option<String> {
        if let ProtectionState::Unproven(reason) = self.protection {
            return Some(format!(
                "this node still signs nothing: {reason}; see `hypernode sign-state show`"
            ));
        }
        let copy = "this node is a copy: never run the original or another copy beside it, or the key signs twice";
        self.is_copy.then(|| copy.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use hypernode_node::disk::sign_state_file::SignStateFile;

    use super::*;

    const OLD: &[u8] = include_bytes!("../../../../tests/released/format-1/node-1/sign/sign-state");

    #[test]
    fn key_that_was_retired_by_the_newer_page_stays_retired() {
        let (_, OldContent { mut head, .. }) = decode(&OLD[..PAGE_BYTES]).unwrap();
        head.sequence += 1;
        let (key, standing) = (head.key, Standing::Unproven(Doubt::Retired));
        let content = codec::encode(&OldContent { head, vote: None, standing, born: None });
        let length = u32::try_from(content.len()).unwrap().to_be_bytes();
        let mut page = [&OLD[..12], &length, &content].concat();
        page.resize(PAGE_BYTES - 32, 0);
        page.extend(hash("sign-state", &[&page]).0);
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), [&page, &OLD[PAGE_BYTES..]].concat()).unwrap();

        let old = OldSignState::lock(dir.path(), key).unwrap().unwrap();
        old.replace(Hash([1; 32])).unwrap();
        drop(old);
        let new = SignStateFile::open_existing(dir.path(), Hash([1; 32]), key).unwrap();
        assert_eq!(new.state().protection, ProtectionState::Unproven(UnprovenReason::Retired));
    }
}
