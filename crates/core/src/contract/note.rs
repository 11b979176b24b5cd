//! What has happened in the core, as typed values. The shell writes them to the log and counts
//! them, and the simulator checks them, so nobody has to parse log text.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::rules::refusal::Refusal;
use crate::types::clock::{Height, Round, SealIndex, Slot, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::evidence::Offence;
use crate::types::hash::TxId;
use crate::types::header::SignedHeader;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;
use crate::types::name::Name;
use crate::types::peer::PeerId;
use crate::types::point::{Point, SealRef};
use crate::types::sign::{ProtectionState, SignRecord};
use crate::types::tx::Tx;

/// A fact that the core reports for the log, the counters and the simulator's checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Note {
    /// We now hold a block with all its messages, on whatever fork.
    BlockStored { point: Point, round: Round, slot: Slot, forger: PublicKey, messages: u32 },
    /// Our best chain ends here now. `undone` blocks of the one before were taken back.
    TipChanged { tip: Point, round: Round, slot: Slot, undone: u32 },
    /// This node has produced and signed a block.
    Forged { point: Point, round: Round, slot: Slot, messages: u32 },
    /// Our slot passed without a block of ours.
    SlotMissed { round: Round, slot: Slot, why: MissReason },
    /// The node was about to sign something else for a slot or a step that it has signed before. It
    /// did not.
    SignatureRefused { asked: SignRecord },
    /// The voting on a seal has entered another view than the first, because the voters did not
    /// agree in the one before.
    ViewEntered { index: SealIndex, view: u32 },
    /// Voters have certified two checkpoints for this index, or one that the network file
    /// contradicts. Stated once for an index.
    SealConflict { index: SealIndex, ruling: Ruling },
    /// This seal and those after it do not count any more, although voters have certified them:
    /// they do not lead to the checkpoint that the network file lists.
    SealDiscarded { seal: SealRef },
    /// A seal is certified. `delay_ms` is the time from the last forging slot of its round to the
    /// decision, or `None` if we did not follow the voting and got the finished seal from a peer.
    Sealed { seal: SealRef, point: Point, round: Round, delay_ms: Option<u64> },
    /// Whether our sign state holds everything that our key has signed. Stated at the start if it
    /// may not, and whenever this changes, with the signature that was the reason.
    SignState { protection: ProtectionState, record: Option<SignRecord> },
    /// Somebody else signs with our key: the process ends.
    KeyElsewhere { signature: ForeignSignature },
    /// Something has happened that must never happen, such as two certificates for our last seal.
    /// The node neither forges nor votes until its operator has looked at it.
    Halted { code: &'static str, index: SealIndex },
    /// A block is not valid on its chain.
    BlockRefused { point: Point, why: Refusal },
    /// Somebody has signed two blocks for one slot or two votes for one step, and we did not know
    /// of it yet.
    Equivocation(Offence),
    /// A message is in the mempool now.
    MessageAccepted { id: TxId },
    /// A peer has proven who it is.
    PeerReady { peer: PeerId, key: PublicKey, endpoint: Endpoint },
    /// Somebody wants to become a member.
    JoinRequested { name: Name, inviter: PublicKey },
    /// Nobody has been able to reach this member since the given time.
    MemberAway { member: PublicKey, since: Timestamp, is_leaving: bool },
    /// A member is back that had been away since the given time.
    MemberBack { member: PublicKey, since: Timestamp },
    /// We closed a connection.
    PeerClosed { peer: PeerId, key: Option<PublicKey>, reason: ByeReason },
    /// A peer is banned: we do not talk to it for a while, because of what it did.
    PeerBanned { key: Option<PublicKey>, endpoint: Endpoint, reason: ByeReason, for_ms: u64 },
    /// The wall clock moved against the monotonic one.
    ClockStepped { ms: i64 },
    /// Our clock has become good enough to sign, or is no longer, for this reason.
    ClockTrust { distrust: Option<ClockDistrust> },
    /// Blocks are being fetched from peers.
    SyncStarted { target: u64 },
    /// We hold the best chain that is known.
    SyncFinished,
    /// The PoW ledger can be read up to its end, or no longer. `height` is its last good block.
    LedgerState { height: u64, readable: bool },
    /// The PoW ledger has rolled back this many blocks, and is at `height` now.
    LedgerRolledBack { height: u64, blocks: u32 },
    /// We have gone from the seal of the index `from` to this one, without the blocks between.
    Jumped { from: SealIndex, seal: SealRef, point: Point },
    /// We do not jump to this seal, because a peer has proven another one that does not lead to it.
    JumpDisputed { seal: SealRef },
    /// The node has fetched all records that it had skipped when it jumped to a recent seal.
    RecordsFetched { count: u64 },
    /// Blocks without records are deleted below this height.
    Pruned { below: Height },
    /// A block with these messages has joined the best chain, or was taken back.
    MessagesMoved { point: Point, ids: Vec<TxId>, is_undone: bool },
}

/// A signature with our key that this node did not make.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[allow(clippy::large_enum_variant, reason = "one at a time, and a plain value")]
pub enum ForeignSignature {
    /// A signature on a block, a vote or a proposal.
    Record(SignRecord),
    /// A signature on the heartbeat of this round.
    Heartbeat(Round),
}

/// What follows when a second checkpoint is certified for an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ruling {
    /// The second checkpoint contradicts our last seal, so this node halts.
    Halts,
    /// The conflict is with an older seal. It is only reported, or leaked old keys could halt us.
    Older,
    /// A checkpoint listed in the network file overrules the conflicting certificate.
    Listed,
}

impl Note {
    /// The note that we now hold this block with all its messages.
    pub fn stored(point: Point, header: &SignedHeader, messages: &[Tx]) -> Note {
        Note::BlockStored {
            point,
            round: header.header.round,
            slot: header.header.slot,
            forger: header.header.forger,
            messages: u32::try_from(messages.len()).unwrap_or(u32::MAX),
        }
    }
}

/// Why the clock is not good enough to sign (§3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClockDistrust {
    /// The network requires a synchronised clock, and ours has not been since boot.
    Unsynchronised,
    /// The clock shows a time before this software was built.
    BeforeBuild,
    /// The clock shows a slot before our last signed one, and we may have signed in that slot.
    BeforeLastSignature,
    /// The clock jumped by more than 500 ms less than a slot ago.
    Stepped,
    /// The clock shows a time before the network's round 0.
    BeforeOrigin,
    /// The clock is more than a slot ahead of most members on our dial list.
    AheadOfPeers,
}

/// Why we have not forged a block in a slot that was ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MissReason {
    /// The clock was not trusted.
    Clock(ClockDistrust),
    /// Blocks that others have were still missing here.
    Behind,
    /// Too few members were connected.
    Peers,
    /// Most connected members were on another tip. We forge all the same in the second half of the
    /// slot, so this is recorded only if the process was frozen then, or the clock jumped.
    TipsDiffer,
    /// The block would have had too few messages, or messages from too few senders.
    Messages,
    /// A block for this slot was signed before a restart.
    AlreadySigned,
    /// The best chain has a block of this slot or a later one.
    SlotTaken,
    /// Our own rules refused our block.
    Refused,
    /// The node did not run, or came up too late in the slot.
    NotRunning,
    /// The sign state may lack a signature of ours.
    SignState,
    /// The node has halted.
    Halted,
    /// The round has a parameter that this version does not know.
    UpdateNeeded,
}

impl MissReason {
    /// Every reason for which a slot can be missed.
    pub const ALL: [MissReason; 17] = [
        MissReason::Clock(ClockDistrust::Unsynchronised),
        MissReason::Clock(ClockDistrust::BeforeBuild),
        MissReason::Clock(ClockDistrust::BeforeLastSignature),
        MissReason::Clock(ClockDistrust::Stepped),
        MissReason::Clock(ClockDistrust::BeforeOrigin),
        MissReason::Clock(ClockDistrust::AheadOfPeers),
        MissReason::Behind,
        MissReason::Peers,
        MissReason::TipsDiffer,
        MissReason::Messages,
        MissReason::AlreadySigned,
        MissReason::SlotTaken,
        MissReason::Refused,
        MissReason::NotRunning,
        MissReason::SignState,
        MissReason::Halted,
        MissReason::UpdateNeeded,
    ];

    /// The name of the reason in JSON and counters.
    pub fn name(self) -> &'static str {
        match self {
            MissReason::Clock(distrust) => distrust.name(),
            MissReason::Behind => "behind",
            MissReason::Peers => "peers",
            MissReason::TipsDiffer => "tips_differ",
            MissReason::Messages => "messages",
            MissReason::AlreadySigned => "already_signed",
            MissReason::SlotTaken => "slot_taken",
            MissReason::Refused => "refused",
            MissReason::NotRunning => "not_running",
            MissReason::SignState => "sign_state",
            MissReason::Halted => "halted",
            MissReason::UpdateNeeded => "update_needed",
        }
    }
}

/// For `#[serde(with)]`: JSON has the reason as one word. In the database it is a number.
pub mod miss_name {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::MissReason;

    /// Serialises the reason as its name, and `None` as null.
    pub fn serialize<S: Serializer>(
        why: &Option<MissReason>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        why.map(MissReason::name).serialize(serializer)
    }

    /// The reason with this name. An unknown name is an error.
    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<MissReason>, D::Error> {
        let Some(name) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
        let why = MissReason::ALL.into_iter().find(|why| why.name() == name);
        why.map(Some).ok_or_else(|| Error::custom("not a reason for which a slot is missed"))
    }
}

impl ClockDistrust {
    /// The name of a slot that was missed for this reason, in JSON and counters.
    pub fn name(self) -> &'static str {
        match self {
            ClockDistrust::Unsynchronised => "clock_unsynchronised",
            ClockDistrust::BeforeBuild => "clock_before_build",
            ClockDistrust::BeforeLastSignature => "clock_before_last_signature",
            ClockDistrust::Stepped => "clock_stepped",
            ClockDistrust::BeforeOrigin => "clock_before_origin",
            ClockDistrust::AheadOfPeers => "clock_ahead_of_peers",
        }
    }
}

impl fmt::Display for ForeignSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ForeignSignature::Record(record) => write!(f, "{record} is not ours"),
            ForeignSignature::Heartbeat(round) => {
                write!(f, "the heartbeat of round {round} is not ours")
            }
        }
    }
}

impl fmt::Display for MissReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MissReason::Clock(distrust) => distrust.fmt(f),
            MissReason::Behind => f.write_str("blocks that others have were missing"),
            MissReason::Peers => f.write_str("too few members were connected"),
            MissReason::TipsDiffer => f.write_str("most members were on another tip"),
            MissReason::Messages => f.write_str("there were too few messages for a block"),
            MissReason::AlreadySigned => f.write_str("the slot was signed before a restart"),
            MissReason::SlotTaken => f.write_str("the chain was past this slot already"),
            MissReason::Refused => f.write_str("our own rules refused our block"),
            MissReason::NotRunning => f.write_str("the node was not running, or frozen"),
            MissReason::SignState => {
                f.write_str("the record of what this key signed may be incomplete")
            }
            MissReason::Halted => f.write_str("the node has halted"),
            MissReason::UpdateNeeded => f.write_str("this version was too old for the round"),
        }
    }
}

impl fmt::Display for ClockDistrust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ClockDistrust::Unsynchronised => "the clock is not synchronised",
            ClockDistrust::BeforeBuild => "the clock is before the date of this software",
            ClockDistrust::BeforeLastSignature => {
                "the clock shows a time for which this key has signed already"
            }
            ClockDistrust::Stepped => "the clock has just been set",
            ClockDistrust::BeforeOrigin => "the network has not started",
            ClockDistrust::AheadOfPeers => "the clock is ahead of most members",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::status::Duty;
    use crate::types::clock::{Round, Slot};
    use crate::types::codec;

    #[test]
    fn documents_name_each_reason_in_one_word() {
        for why in MissReason::ALL {
            let duty = Duty { round: Round(1), slot: Slot(2), forged: None, missed: Some(why) };
            let json = serde_json::to_value(duty).unwrap();
            assert_eq!(json["missed"], why.name());
            assert_eq!(serde_json::from_value::<Duty>(json).unwrap(), duty);
        }
        let json = r#"{"round":1,"slot":2,"forged":null,"missed":"bored"}"#;
        assert!(serde_json::from_str::<Duty>(json).is_err());
    }

    #[test]
    fn no_reason_is_left_out_of_the_list() {
        // A stored reason takes one or two bytes, so try to decode all of those.
        let numbers = (0..=u8::MAX).flat_map(|one| (0..=u8::MAX).map(move |two| vec![one, two]));
        let all = numbers.chain((0..=u8::MAX).map(|one| vec![one]));
        let reasons = all.filter_map(|bytes| codec::decode::<MissReason>(&bytes, 2).ok());
        let mut reasons: Vec<MissReason> = reasons.collect();
        reasons.sort();
        assert_eq!(reasons, MissReason::ALL);
    }
}
