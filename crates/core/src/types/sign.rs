//! The sign state: what a key has signed, and the one rule for what it may sign next
//! (`docs/protocol.md` §8, §10).
//!
//! The network punishes a masternode that signs two different blocks for one slot, or two different
//! votes for one step. This must not happen even if the power goes at the worst moment. So the node
//! writes down each signature before it sends it, and after a restart it goes by what is written.
//!
//! Each signature has a *position*, for which the key may sign only once: the slot of a block; the
//! index, view and step of a vote. Positions have an order, and this keeps the state small. Votes
//! only go forward, so we remember the last one, and every position before it counts as signed.
//! Blocks go forward, too, unless the clock was ahead for a while: `gaps.rs` explains what happens
//! then.
//!
//! [`SignState::admit`] is the rule. The core asks it before it signs, and whoever writes the file
//! asks it again (`docs/internals/architecture.md`).
//!
//! The rule protects only as long as the state is complete. [`ProtectionState`] says whether it is
//! known to be; `validator/double_sign.rs` finds that out.

mod gaps;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::clock::{Round, SealIndex, Slot};
use super::hash::{BlockHash, Hash};
use super::seal::Step;

pub use gaps::{Gap, Gaps};

/// A change of the sign state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "one at a time, and a plain value")]
pub enum SignRecord {
    /// A block that is about to be sent.
    Block(BlockRecord),
    /// A vote or a proposal that is about to be sent.
    Vote(VoteRecord),
    /// The heartbeat of this round that is about to be sent.
    Heartbeat(Round),
    /// Nothing is signed. The state learns of signatures that others have shown or an import has
    /// brought, and changes its protection state.
    Correction(SignState),
}

/// A block that was signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRecord {
    pub round: Round,
    pub slot: Slot,
    pub hash: BlockHash,
}

/// A vote, or a proposal as step 0, with the lock that holds once it is cast.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRecord {
    pub index: SealIndex,
    pub view: u32,
    pub step: Step,
    /// Identity of the checkpoint that is voted for; `None` is a vote for nil.
    pub value: Option<Hash>,
    pub lock: Option<Lock>,
}

/// The checkpoint that a voter has committed to, and the view of the prepare quorum that allowed
/// it. The voter prepares no other checkpoint in this instance, unless there is a later prepare
/// quorum for one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    pub view: u32,
    pub value: Hash,
}

/// The last block, vote and heartbeat that a key has signed, kept to prevent double signing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SignState {
    /// The block of the latest slot. The slots before it count as signed, too, except for the gaps.
    pub block: Option<BlockRecord>,
    /// The ranges of slots before `block` that are known to be unsigned.
    pub gaps: Gaps,
    /// The last vote. All votes before it count as cast.
    pub vote: Option<VoteRecord>,
    /// The latest round for which the key has signed a heartbeat. It may be still to come, if our
    /// clock was ahead. To sign one twice does no harm; but a heartbeat that we did not sign shows
    /// that another node has our key.
    pub heartbeat: Option<Round>,
    pub protection: ProtectionState,
}

/// Whether a sign state is known to hold everything that its key has signed
/// (`docs/protocol/13-storage.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProtectionState {
    /// The sign state is known to be complete, and only then is anything signed. This is the
    /// default, for a key that was just made.
    #[default]
    Proven,
    /// This sign state was made for a key that existed before. The key may have been used
    /// elsewhere: the node listens to find out, unless a seal shows that the key is a newcomer's.
    New,
    /// The operator has asked the node to listen (`hypernode sign-state wait`).
    Waiting,
    /// The sign state may be incomplete, and the operator has to decide how to go on.
    Unproven(UnprovenReason),
}

/// Why a sign state is not trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnprovenReason {
    /// The file was gone, or made anew, and the key was used before.
    Missing,
    /// Somebody holds a signature of ours that is later than the last one in the file.
    Older,
    /// The sign state's file is a copy, so the original may hold later signatures.
    Copied,
    /// The owner has exported the sign state, to use this key on another machine.
    Retired,
    /// Somebody else signs with our key.
    Elsewhere,
}

/// How a signature compares with what a sign state holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// The position counts as signed, but the state no longer knows what was signed there.
    AlreadySigned,
    /// The signature is the very one that the state holds.
    Identical,
    /// The state holds a different signature for the same position. No single node makes both.
    Conflicting,
    /// The key has signed nothing for its position, as far as the state knows.
    New,
}

/// Why a signature is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[allow(clippy::large_enum_variant, reason = "always boxed")]
pub enum SignError {
    /// The key has signed something else at this or a later position, or the vote drops a lock.
    #[error("a signature for {asked} is refused: {held} is signed already")]
    Conflict { held: SignRecord, asked: SignRecord },
    /// No block is held, but the key may have signed for this slot before its sign state began.
    #[error(
        "a signature for {asked} is refused: this key may have signed there before its sign state began"
    )]
    Unknown { asked: SignRecord },
    /// The sign state is not known to be complete.
    #[error("a signature for {asked} is refused: {protection}")]
    Unproven { protection: ProtectionState, asked: SignRecord },
}

impl SignState {
    /// The state after a change, or why the change is refused.
    ///
    /// A signature is admitted for a position for which nothing was signed, and when it is
    /// identical to the one that is held: after a restart the same block or vote may be sent again.
    /// While the state is not proven, no signature is admitted. A correction is always admitted; it
    /// only adds to what counts as signed.
    pub fn admit(&self, asked: SignRecord) -> Result<SignState, Box<SignError>> {
        if let SignRecord::Correction(other) = asked {
            return Ok(SignState { protection: other.protection, ..self.merged(&other) });
        }

        if self.protection != ProtectionState::Proven {
            return Err(Box::new(SignError::Unproven { protection: self.protection, asked }));
        }
        if let Comparison::AlreadySigned | Comparison::Conflicting = self.compare(&asked) {
            return Err(Box::new(match self.record_of_same_kind(&asked) {
                Some(held) => SignError::Conflict { held, asked },
                None => SignError::Unknown { asked },
            }));
        }

        // Within an instance a lock is never given up, only replaced by one of a later view.
        if let SignRecord::Vote(vote) = asked
            && let Some(held) = self.vote
            && vote.index == held.index
            && vote.lock_view() < held.lock_view()
        {
            return Err(Box::new(SignError::Conflict { held: SignRecord::Vote(held), asked }));
        }

        match asked {
            SignRecord::Block(block) => {
                // The block may be in a gap before the held one, if the clock was ahead when that
                // was signed. Then the gap shrinks, and the held block stays the latest.
                let gaps = self.gaps.signed(self.last_signed_slot(), block.position());
                let latest = match self.block {
                    Some(held) if held.position() > block.position() => held,
                    _ => block,
                };
                Ok(SignState { block: Some(latest), gaps, ..*self })
            }
            SignRecord::Vote(vote) => Ok(SignState { vote: Some(vote), ..*self }),
            SignRecord::Heartbeat(round) => {
                Ok(SignState { heartbeat: self.heartbeat.max(Some(round)), ..*self })
            }
            SignRecord::Correction(_) => Ok(*self),
        }
    }

    /// Whether this state was made for a key that existed before, and knows no signature of it. A
    /// file that cannot be told from its copy counts as new, too, but is not empty.
    pub(crate) fn is_new_and_empty(&self) -> bool {
        *self == SignState { protection: ProtectionState::New, ..SignState::default() }
    }

    /// Whether the key has signed nothing for a slot, as far as the state knows.
    pub fn is_free(&self, round: Round, slot: Slot) -> bool {
        self.gaps.is_free(self.last_signed_slot(), (round, slot))
    }

    /// Whether this can be the present slot, by what we have signed. If not, the clock is wrong. It
    /// can be in three cases: we have signed nothing for the slot; it is the last one that we
    /// signed; or it is the last one that we signed before our clock ran ahead.
    pub(crate) fn may_be_current_slot(&self, round: Round, slot: Slot) -> bool {
        let now = Some((round, slot));
        self.last_signed_slot() == now
            || self.is_free(round, slot)
            || self.gaps.iter().any(|gap| gap.after == now)
    }

    /// Returns a copy in which all slots up to this one count as signed.
    pub fn closed(&self, round: Round, slot: Slot) -> SignState {
        SignState { gaps: self.gaps.closed((round, slot)), ..*self }
    }

    /// The state with which the operator has the node listen for two rounds
    /// (`hypernode sign-state wait`).
    ///
    /// Often another node has signed with this key before, and the operator has stopped that node.
    /// But its signatures are still in the chain and in certificates. If one conflicts with our
    /// last block or vote, this node would find the conflict at each start, and stop. So the new
    /// state closes the positions of our last block and our last vote.
    pub fn waiting(&self) -> SignState {
        match self.protection {
            ProtectionState::Waiting => *self,
            _ => SignState { protection: ProtectionState::Waiting, ..self.past_conflict() },
        }
    }

    /// Closes the positions of the last block and the last vote: what anybody has signed there no
    /// longer matters. The next block is for a later slot, and the next vote in a later view.
    pub fn past_conflict(&self) -> SignState {
        let closed = self.block.map_or(*self, |block| self.closed(block.round, block.slot));
        // This vote for nil was never cast. It stands for all positions before it.
        let vote = self.vote.map(|vote| VoteRecord {
            view: vote.view.saturating_add(1),
            step: Step::Prepare,
            value: None,
            ..vote
        });
        SignState { vote, ..closed }
    }

    /// Compares a signature with this state. Two votes that differ only in their lock are the same:
    /// the lock is not signed. A block for a closed slot is `AlreadySigned`, whatever its hash.
    pub fn compare(&self, record: &SignRecord) -> Comparison {
        match record {
            SignRecord::Block(block) => self.compare_block(block),
            SignRecord::Vote(vote) => self.compare_vote(vote),
            SignRecord::Heartbeat(_) | SignRecord::Correction(_) => Comparison::New,
        }
    }

    fn compare_block(&self, block: &BlockRecord) -> Comparison {
        if let Some(held) = &self.block
            && held.position() == block.position()
            && self.gaps.since() < Some(held.position())
        {
            if block.hash == held.hash { Comparison::Identical } else { Comparison::Conflicting }
        } else if self.is_free(block.round, block.slot) {
            Comparison::New
        } else {
            Comparison::AlreadySigned
        }
    }

    fn compare_vote(&self, vote: &VoteRecord) -> Comparison {
        let Some(held) = &self.vote else { return Comparison::New };
        match vote.position().cmp(&held.position()) {
            Ordering::Less => Comparison::AlreadySigned,
            Ordering::Equal if vote.value == held.value => Comparison::Identical,
            Ordering::Equal => Comparison::Conflicting,
            Ordering::Greater => Comparison::New,
        }
    }

    /// Merges two states: whatever counts as signed in either of them does so in the result.
    ///
    /// The result has the later of the two last blocks, and the later of the two last votes. Where
    /// the positions are equal, it has the record of `self`. Of two locks in one instance it has
    /// the later one. The protection state is taken from `self`.
    pub(crate) fn merged(&self, other: &SignState) -> SignState {
        let block = match (self.block, other.block) {
            (Some(held), Some(new)) if new.position() <= held.position() => Some(held),
            (held, new) => new.or(held),
        };
        let vote = match (self.vote, other.vote) {
            (Some(held), Some(new)) => {
                let later = if new.position() <= held.position() { held } else { new };
                let locks = [held, new].into_iter().filter(|vote| vote.index == later.index);
                let lock = locks.filter_map(|vote| vote.lock).max_by_key(|lock| lock.view);
                Some(VoteRecord { lock, ..later })
            }
            (held, new) => new.or(held),
        };
        let gaps = self.gaps.common(self.last_signed_slot(), &other.gaps, other.last_signed_slot());
        let heartbeat = self.heartbeat.max(other.heartbeat);
        SignState { block, gaps, vote, heartbeat, protection: self.protection }
    }

    /// Like [`SignState::merged`], but refuses when the two states hold different signatures for
    /// one position.
    pub fn try_merged(&self, other: &SignState) -> Result<SignState, Box<SignError>> {
        let records = [other.block.map(SignRecord::Block), other.vote.map(SignRecord::Vote)];
        for asked in records.into_iter().flatten() {
            if self.compare(&asked) == Comparison::Conflicting
                && let Some(held) = self.record_of_same_kind(&asked)
            {
                return Err(Box::new(SignError::Conflict { held, asked }));
            }
        }
        Ok(self.merged(other))
    }

    fn last_signed_slot(&self) -> Option<(Round, Slot)> {
        self.block.map(|block| block.position())
    }

    /// The record of the same kind that the state holds.
    fn record_of_same_kind(&self, like: &SignRecord) -> Option<SignRecord> {
        match like {
            SignRecord::Block(_) => self.block.map(SignRecord::Block),
            SignRecord::Vote(_) => self.vote.map(SignRecord::Vote),
            SignRecord::Heartbeat(_) | SignRecord::Correction(_) => None,
        }
    }
}

impl BlockRecord {
    fn position(&self) -> (Round, Slot) {
        (self.round, self.slot)
    }
}

impl VoteRecord {
    fn position(&self) -> (SealIndex, u32, Step) {
        (self.index, self.view, self.step)
    }

    fn lock_view(&self) -> Option<u32> {
        self.lock.map(|lock| lock.view)
    }
}

impl UnprovenReason {
    /// The name of the reason in JSON and logs.
    pub fn name(self) -> &'static str {
        match self {
            UnprovenReason::Missing => "missing",
            UnprovenReason::Older => "older",
            UnprovenReason::Copied => "copied",
            UnprovenReason::Retired => "retired",
            UnprovenReason::Elsewhere => "elsewhere",
        }
    }
}

impl fmt::Display for UnprovenReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            UnprovenReason::Missing => "the sign state was gone, and this key has signed before",
            UnprovenReason::Older => "the sign state is older than signatures that others hold",
            UnprovenReason::Copied => "the sign state is a copy of another file",
            UnprovenReason::Retired => "the sign state was exported to go on elsewhere",
            UnprovenReason::Elsewhere => "somebody else signs with this key",
        })
    }
}

impl fmt::Display for ProtectionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProtectionState::Proven => f.write_str("the sign state is proven"),
            ProtectionState::New => {
                f.write_str("the node first finds out whether its key has signed before")
            }
            ProtectionState::Waiting => f.write_str("the node listens before it signs"),
            ProtectionState::Unproven(reason) => reason.fmt(f),
        }
    }
}

impl fmt::Display for SignRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SignRecord::Block(block) => write!(f, "round {} slot {}", block.round, block.slot),
            SignRecord::Vote(vote) => {
                let step = match vote.step {
                    Step::Propose => "proposal",
                    Step::Prepare => "prepare",
                    Step::Commit => "commit",
                };
                write!(f, "the {step} of seal {} view {}", vote.index, vote.view)
            }
            SignRecord::Heartbeat(round) => write!(f, "the heartbeat of round {round}"),
            SignRecord::Correction(_) => f.write_str("a correction"),
        }
    }
}
