//! Names the messages of voters by number instead of by id (`docs/protocol.md` §11).
//!
//! A voter has at most one heartbeat in a round, so "the heartbeat of round 7 by voter 12" names a
//! message as well as its id does, in one byte instead of 32. But both peers must mean the same
//! voters. So numbers go only to a peer whose tip shows the same seal as ours, and all others get
//! ids.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::blocks::mempool::Mempool;
use crate::p2p::peers::{Peer, Peers};
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::hash::TxId;
use crate::types::key::PublicKey;
use crate::types::message::compact::{PackedVotes, Series, VotersTag};
use crate::types::point::SealRef;
use crate::types::seal::Vote;
use crate::types::tx::{Statement, Tx, TxKey};

/// A name under which a message is announced and asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TxName {
    Id(TxId),
    /// The message of the voter at this position.
    Number(Series, u16),
}

/// The lists of voters to which numbers refer.
#[derive(Default)]
pub(crate) struct Numbering {
    /// Our newest certified seal, which has brought the `present` voters.
    last: Option<Checkpoint>,
    /// The reference by which tips name `last`. It is cached, since computing it takes a hash.
    seal: Option<SealRef>,
    present: Option<(VotersTag, Rc<Electorate>)>,
    /// The voters before those, for frames that were on their way when they changed.
    former: Option<(VotersTag, Rc<Electorate>)>,
}

/// Messages in the form in which a peer with our voters gets them announced.
#[derive(Default)]
pub(super) struct NumberedTxs {
    pub positions: BTreeMap<Series, Vec<u16>>,
    /// The messages that have no number, such as the heartbeats of newcomers.
    pub others: Vec<TxId>,
}

impl TxName {
    pub(super) fn series(&self) -> Option<Series> {
        match self {
            TxName::Id(_) => None,
            TxName::Number(series, _) => Some(*series),
        }
    }
}

impl Numbering {
    /// Takes our newest certified seal, and the voters on the next one.
    pub(crate) fn follow(&mut self, certified: &Checkpoint, voters: &Rc<Electorate>) {
        if self.last == Some(*certified) {
            return;
        }
        self.last = Some(*certified);
        self.seal = Some(certified.seal());

        let tag = VotersTag::of(&certified.voters);
        if self.present.as_ref().is_none_or(|(present, _)| *present != tag) {
            self.former = self.present.replace((tag, voters.clone()));
        }
    }

    /// Whether a peer would understand our numbers.
    pub(super) fn is_shared_with(&self, peer: &Peer, peers: &Peers) -> bool {
        let has_our_seal = peer.tip.is_some_and(|tip| Some(tip.seal) == self.seal);
        has_our_seal && peers.uses_compact_messages()
    }

    /// Whether this is our present or our former list of voters.
    pub(super) fn knows(&self, list: VotersTag) -> bool {
        self.lists().any(|(tag, _)| *tag == list)
    }

    /// Numbers those of these messages that can have a number.
    pub(super) fn number(&self, ids: &[TxId], mempool: &Mempool) -> NumberedTxs {
        let mut numbered = NumberedTxs::default();
        for id in ids {
            if let Some((tag, voters)) = &self.present
                && let Some(tx) = mempool.get(id)
                && let Some((series, position)) = number_of(tx, *tag, voters)
            {
                numbered.positions.entry(series).or_default().push(position);
            } else {
                numbered.others.push(*id);
            }
        }
        numbered
    }

    /// The numbers under which peers may have announced a message.
    pub(super) fn names_of(&self, tx: &Tx) -> impl Iterator<Item = TxName> {
        let numbers = self.lists().filter_map(|(tag, voters)| number_of(tx, *tag, voters));
        numbers.map(|(series, position)| TxName::Number(series, position))
    }

    /// The key of the message that a number stands for. `None` if we know no such voter.
    pub(super) fn key_at(&self, series: &Series, position: u16) -> Option<TxKey> {
        let sender = self.voter_at(series.voters, position)?;
        Some(TxKey::Statement(Statement { round: series.round, sender, subject: series.subject }))
    }

    /// The votes one by one. There are none if they are of voters that we do not know.
    pub(crate) fn unpack(&self, votes: &PackedVotes) -> Vec<Vote> {
        votes.unpack(|position| self.voter_at(votes.voters, position))
    }

    fn voter_at(&self, list: VotersTag, position: u16) -> Option<PublicKey> {
        let (_, voters) = self.lists().find(|(tag, _)| *tag == list)?;
        Some(voters.voter(position)?.public_key)
    }

    fn lists(&self) -> impl Iterator<Item = &(VotersTag, Rc<Electorate>)> {
        self.present.iter().chain(&self.former)
    }
}

fn number_of(tx: &Tx, tag: VotersTag, voters: &Electorate) -> Option<(Series, u16)> {
    let Statement { round, sender, subject } = tx.key().statement()?;
    Some((Series { voters: tag, round, subject }, voters.position(&sender)?))
}
