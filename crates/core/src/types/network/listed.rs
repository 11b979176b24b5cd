//! Checkpoints that a network file lists (`docs/protocol.md` §2).
//!
//! Such a checkpoint is trusted without any votes, because the operator trusts the file. It is
//! needed in two cases:
//!
//! - A newcomer cannot know whether old voters still keep their keys safe. Whoever has these keys
//!   could certify a false history.
//! - When more than a third of the voters are gone for good, nobody can seal any more. Then the
//!   operators agree on a checkpoint that names new voters.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::bounds::{BoundsResult, check_parameters, out_of_bounds_error};
use super::{Parameters, Round};
use crate::types::address::Address;
use crate::types::checkpoint::{Checkpoint, REGISTRY_MAX, Voter, voters_digest};
use crate::types::clock::{Height, SealIndex};
use crate::types::hash::{BlockHash, Hash};

/// The most checkpoints in one file. That is one each quarter for a century.
pub(crate) const LISTED_CHECKPOINTS_MAX: usize = 400;

/// A checkpoint that counts as a certified seal, even if voters have certified another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    pub checkpoint: Checkpoint,
    /// New voters in place of those that follow from the chain, sorted by address. They are also
    /// the only active members at first.
    pub voters: Option<Vec<Voter>>,
    /// Parameters that replace the decided ones, to recover from a harmful value. Needs `voters`.
    pub parameters: Option<Parameters>,
}

/// A listed checkpoint as it is written in the file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    index: SealIndex,
    round: Round,
    height: Height,
    block: BlockHash,
    history: Hash,
    state: Hash,
    registry: Hash,
    signers: Hash,
    /// Digest of the voters of the next instance.
    voters: Hash,
    /// The new voters, if the checkpoint brings any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    electorate: Vec<Voter>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Parameters>,
}

impl From<Entry> for Listed {
    fn from(entry: Entry) -> Listed {
        let Entry { index, round, height, block, history, .. } = entry;
        let Entry { state, registry, signers, voters, .. } = entry;
        let checkpoint =
            Checkpoint { index, round, height, block, history, state, registry, signers, voters };
        let voters = if entry.electorate.is_empty() { None } else { Some(entry.electorate) };
        Listed { checkpoint, voters, parameters: entry.parameters }
    }
}

impl From<&Listed> for Entry {
    fn from(listed: &Listed) -> Entry {
        let checkpoint = listed.checkpoint;
        Entry {
            index: checkpoint.index,
            round: checkpoint.round,
            height: checkpoint.height,
            block: checkpoint.block,
            history: checkpoint.history,
            state: checkpoint.state,
            registry: checkpoint.registry,
            signers: checkpoint.signers,
            voters: checkpoint.voters,
            electorate: listed.voters.clone().unwrap_or_default(),
            parameters: listed.parameters,
        }
    }
}

/// The part of a network file that holds one checkpoint.
#[derive(Serialize)]
struct CheckpointSection {
    checkpoint: [Entry; 1],
}

impl Listed {
    /// A listed checkpoint that replaces neither the voters nor the parameters.
    pub fn new(checkpoint: Checkpoint) -> Listed {
        Listed { checkpoint, voters: None, parameters: None }
    }

    /// The text that an operator adds to the network file.
    pub fn to_toml(&self) -> String {
        toml::to_string(&CheckpointSection { checkpoint: [Entry::from(self)] })
            .expect("an entry is plain data")
    }
}

/// Checks an entry. `previous` is the entry before it in the file, and `first_round` is the first
/// round of the network.
pub(crate) fn check_entry(
    entry: &Entry,
    previous: Option<&Entry>,
    first_round: Round,
    prefix: u8,
) -> BoundsResult {
    if entry.index == SealIndex::GENESIS
        || previous.is_some_and(|previous| previous.index >= entry.index)
    {
        return out_of_bounds_error("checkpoint.index", "from 1, ascending");
    }
    if entry.round < first_round || previous.is_some_and(|previous| previous.round >= entry.round) {
        return out_of_bounds_error("checkpoint.round", "from first_round, ascending");
    }
    // A block has at most two seals, a quick one and that of its round.
    let is_too_low = entry.height.0 < entry.index.0.div_ceil(2);
    if is_too_low || previous.is_some_and(|previous| previous.height >= entry.height) {
        return out_of_bounds_error("checkpoint.height", "from half the index up, ascending");
    }

    if let Some(parameters) = &entry.parameters {
        if entry.electorate.is_empty() {
            return out_of_bounds_error("checkpoint.parameters", "they need an electorate");
        }
        check_parameters(parameters, super::RECORD_QUOTA_CEILING)?;
    }

    if entry.electorate.is_empty() {
        return Ok(());
    }
    if entry.electorate.len() > REGISTRY_MAX {
        return out_of_bounds_error(
            "checkpoint.electorate",
            format!("at most {REGISTRY_MAX} are possible"),
        );
    }
    if let Some(voter) = entry.electorate.iter().find(|voter| !(1..=3).contains(&voter.weight)) {
        return out_of_bounds_error(
            "checkpoint.electorate",
            format!("{} is not 1, 2 or 3", voter.weight),
        );
    }

    let addresses: Vec<Address> =
        entry.electorate.iter().map(|voter| Address::of(&voter.public_key, prefix)).collect();
    let distinct: BTreeSet<_> = addresses.iter().collect();
    if distinct.len() < addresses.len() || !addresses.is_sorted() {
        return out_of_bounds_error(
            "checkpoint.electorate",
            "each key once, in the order of their addresses",
        );
    }

    let digest = voters_digest(&entry.electorate);
    if digest != entry.voters {
        return out_of_bounds_error(
            "checkpoint.voters",
            format!("the digest of its electorate is {digest}"),
        );
    }
    Ok(())
}
