//! The halt: an emergency stop for contradictions that this node cannot resolve by itself
//! (`docs/protocol.md` §10).
//!
//! Seals are final. If voters certify two different seals for one index, or seal a block that our
//! rules refuse, then either more than a third of the voters have signed twice, or our software and
//! theirs differ. Whatever we signed after that could do harm. So the node stops forging and
//! voting. It goes on to answer questions, and keeps the evidence for its operator, who decides
//! (`hypernode halt show`, `hypernode halt clear`).
//!
//! Only the first reason is kept, on disk, until the operator clears it: later ones may be nothing
//! but its consequences. A halt over a restart also ends when a trust list voids that restart.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::status::HaltStatus;
use crate::contract::tables::{self, Batch, DbView, Table};
use crate::rules::refusal::Refusal;
use crate::types::checkpoint::{Checkpoint, Voter};
use crate::types::clock::{SealIndex, Timestamp};
use crate::types::hash::Hash;
use crate::types::seal::Quorum;

/// The only key in the table.
const HALT_ROW_KEY: &[u8] = b"halt";

/// Whether we have halted.
#[derive(Debug, Default)]
pub struct Halt {
    record: Option<HaltRecord>,
}

/// What the disk holds of a halt: at most two certificates and 4,096 voters, about 700 KiB.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltRecord {
    pub at: Timestamp,
    pub reason: HaltReason,
    /// The voters of the instance. Certificates name them by position, so with this list anybody
    /// can check who signed what.
    pub voters: Vec<Voter>,
}

/// The contradiction that made the node halt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HaltReason {
    /// Voters have certified another checkpoint for the index of our last seal.
    Certificates { held: Box<Quorum>, other: Box<Quorum> },
    /// Voters have sealed a block that our rules refuse.
    Refused { certificate: Box<Quorum>, why: Refusal },
    /// At a sealed block we compute another state than the seal names.
    State { certificate: Box<Quorum>, ours: Hash },
    /// The network file lists a checkpoint that contradicts a seal which we hold.
    Listed { held: Box<Quorum>, listed: Checkpoint },
}

impl Halt {
    /// Reads the halt back from the database. A record that cannot be read is an error: the node
    /// must not go on because of it.
    pub fn open(db: &dyn DbView) -> Result<Halt, &'static str> {
        let record = read(db);
        let is_there = db.get(Table::Halt, HALT_ROW_KEY).is_some();
        if is_there && record.is_none() {
            return Err("the record of a halt");
        }
        Ok(Halt { record })
    }

    /// Whether the node has halted: then it forges and votes no more.
    pub(crate) fn is_halted(&self) -> bool {
        self.record.is_some()
    }

    /// The reason for the halt with its evidence, if the node has halted.
    pub fn record(&self) -> Option<&HaltRecord> {
        self.record.as_ref()
    }

    /// Halts, unless the node has halted before. `voters` are those of the instance that the reason
    /// is about.
    pub fn halt(&mut self, ctx: &mut EventContext, reason: HaltReason, voters: &[Voter]) {
        if self.record.is_some() {
            return;
        }
        let record = HaltRecord { at: ctx.now.wall, reason, voters: voters.to_vec() };
        ctx.db.put(Table::Halt, HALT_ROW_KEY.to_vec(), &record);
        ctx.out.note(Note::Halted { code: record.reason.code(), index: record.reason.index() });
        self.record = Some(record);
    }

    /// Ends the halt, because its cause is gone.
    pub(crate) fn end(&mut self, ctx: &mut EventContext) {
        self.record = None;
        ctx.db.delete(Table::Halt, HALT_ROW_KEY.to_vec());
    }

    /// What `status` shows of a halt.
    pub fn status(&self) -> Option<HaltStatus> {
        self.record.as_ref().map(|record| HaltStatus {
            code: record.reason.code().to_owned(),
            message: record.reason.to_string(),
            at: record.at,
            index: record.reason.index(),
        })
    }
}

/// Reads the record of a halt, if there is one that can be read.
pub fn read(db: &dyn DbView) -> Option<HaltRecord> {
    db.get(Table::Halt, HALT_ROW_KEY).as_deref().and_then(tables::parse)
}

/// The write that clears a halt. It is for `hypernode halt clear`, while the node does not run.
pub fn clear() -> Batch {
    Batch([((Table::Halt, HALT_ROW_KEY.to_vec()), None)].into())
}

impl HaltReason {
    /// The name of the reason in JSON output.
    pub fn code(&self) -> &'static str {
        match self {
            HaltReason::Certificates { .. } => "certificates",
            HaltReason::Refused { .. } => "sealed_refused",
            HaltReason::State { .. } => "state_differs",
            HaltReason::Listed { .. } => "listed_checkpoint",
        }
    }

    /// The index of the seal that the reason is about.
    pub fn index(&self) -> SealIndex {
        self.disputed_checkpoint().index
    }

    /// The checkpoint that this node cannot follow.
    pub(crate) fn disputed_checkpoint(&self) -> &Checkpoint {
        match self {
            HaltReason::Certificates { other: quorum, .. }
            | HaltReason::Refused { certificate: quorum, .. }
            | HaltReason::State { certificate: quorum, .. } => &quorum.checkpoint,
            HaltReason::Listed { listed, .. } => listed,
        }
    }

    /// The certificates in the evidence; where there are two, ours comes first.
    pub fn certificates(&self) -> Vec<&Quorum> {
        match self {
            HaltReason::Certificates { held, other } => vec![held, other],
            HaltReason::Refused { certificate, .. } | HaltReason::State { certificate, .. } => {
                vec![certificate]
            }
            HaltReason::Listed { held, .. } => vec![held],
        }
    }
}

impl fmt::Display for HaltReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let index = self.index();
        match self {
            HaltReason::Certificates { .. } => {
                write!(f, "two different checkpoints are certified for seal {index}")
            }
            HaltReason::Refused { certificate, why } => {
                let Checkpoint { height, .. } = certificate.checkpoint;
                write!(
                    f,
                    "the block of seal {index} at height {height} is against our rules: {why}"
                )
            }
            HaltReason::State { .. } => {
                write!(f, "the state that seal {index} names is not the one that we compute")
            }
            HaltReason::Listed { held, .. } if held.signatures.is_empty() => {
                write!(
                    f,
                    "two restarts or listed checkpoints contradict each other at seal {index}"
                )
            }
            HaltReason::Listed { .. } => {
                write!(f, "a listed checkpoint contradicts seal {index}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::event::Output;
    use crate::fixture::{self, Disk};
    use crate::types::checkpoint::REGISTRY_MAX;
    use crate::types::clock::{Height, Round};
    use crate::types::hash::BlockHash;
    use crate::types::key::{PublicKey, Signature};

    fn certificate(byte: u8, voters: usize) -> Box<Quorum> {
        let checkpoint = Checkpoint {
            index: SealIndex(7),
            round: Round(3),
            height: Height(9),
            block: BlockHash(Hash([byte; 32])),
            history: Hash([1; 32]),
            state: Hash([2; 32]),
            registry: Hash([3; 32]),
            signers: Hash([4; 32]),
            voters: Hash([5; 32]),
        };
        let signatures = vec![Signature([9; 64]); voters];
        Box::new(Quorum { checkpoint, view: 0, voters: vec![0xff; voters / 8], signatures })
    }

    /// Halts for this reason, writes to the disk what is to be there, and returns the notes.
    fn halt_and_persist(
        halt: &mut Halt,
        disk: &mut Disk,
        reason: HaltReason,
        voters: &[Voter],
    ) -> Vec<Note> {
        let network = fixture::network(1, &[]);
        let before = disk.clone();
        let mut ctx = fixture::event_context(&network, 1_000, &before);
        halt.halt(&mut ctx, reason, voters);
        let mut notes = Vec::new();
        for output in ctx.out.take(ctx.db.into_batch()) {
            match output {
                Output::Persist(batch) => disk.write(batch),
                Output::Note(note) => notes.push(note),
                Output::Guard(_)
                | Output::Send { .. }
                | Output::Dial { .. }
                | Output::DialMember { .. }
                | Output::Punch { .. }
                | Output::OpenRelay { .. }
                | Output::DialRelay { .. }
                | Output::Resolve { .. }
                | Output::Close { .. }
                | Output::Reply { .. }
                | Output::Stop(_)
                | Output::Append(_)
                | Output::Flush
                | Output::Intake => panic!("nothing leaves: {output:?}"),
            }
        }
        notes
    }

    #[test]
    fn first_reason_to_halt_stays_over_restarts_until_it_is_cleared() {
        let mut disk = Disk::default();
        let mut halt = Halt::open(&disk).expect("an empty disk");
        assert!(!halt.is_halted() && halt.status().is_none());
        let voters = [Voter { public_key: PublicKey([5; 32]), weight: 2 }];
        let two = HaltReason::Certificates { held: certificate(1, 8), other: certificate(2, 8) };
        let notes = halt_and_persist(&mut halt, &mut disk, two.clone(), &voters);
        assert_eq!(notes, [Note::Halted { code: "certificates", index: SealIndex(7) }]);
        let state = HaltReason::State { certificate: certificate(1, 8), ours: Hash([1; 32]) };
        assert_eq!(halt_and_persist(&mut halt, &mut disk, state, &voters), []);

        let halt = Halt::open(&disk).expect("as it was written");
        let record = halt.record().expect("it has halted");
        assert_eq!((&record.reason, record.voters.as_slice()), (&two, voters.as_slice()));
        let status = halt.status().expect("it has halted");
        assert_eq!((status.code.as_str(), status.index), ("certificates", SealIndex(7)));
        disk.write(clear());
        assert!(Halt::open(&disk).is_ok_and(|halt| !halt.is_halted()));
        disk.entries.insert((Table::Halt, HALT_ROW_KEY.to_vec()), vec![1]);
        assert!(Halt::open(&disk).is_err());
    }

    #[test]
    fn largest_evidence_of_a_halt_fits_in_a_record() {
        let mut disk = Disk::default();
        let voters = vec![Voter { public_key: PublicKey([5; 32]), weight: 3 }; REGISTRY_MAX];
        let (held, other) = (certificate(1, REGISTRY_MAX), certificate(2, REGISTRY_MAX));
        let reason = HaltReason::Certificates { held, other };
        halt_and_persist(&mut Halt::default(), &mut disk, reason, &voters);
        let bytes = disk.get(Table::Halt, HALT_ROW_KEY).map(|value| value.len());
        assert!(bytes.is_some_and(|bytes| bytes < 750_000), "{bytes:?}");
        assert!(Halt::open(&disk).is_ok_and(|halt| halt.is_halted()));
    }
}
