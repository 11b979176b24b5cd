//! The state against which the next block of a chain is checked (`docs/protocol.md` §6 to §8).
//!
//! Most of what the rules read is *sealed state* (`crates/core/src/rules/sealed.rs`), which no block
//! changes. But some questions depend on the blocks since the last seal, too:
//!
//! - Does the chain hold a message of this key already? There may be only one.
//! - Is this equivocation proven already?
//! - How much has a member written?
//! - Which secret must a forger reveal in its block, because it has committed to it before?
//! - Which seal is the *anchor* of a round, from whose state its jurors are drawn?
//!
//! [`ChainState`] answers them for the end of one chain. It is kept small: what no later block can
//! need is dropped as rounds pass.
//!
//! A node changes from one fork to another by taking blocks back. So `apply` returns what it has
//! dropped, and `undo` puts it back: the two are exact inverses. After a reorganisation the state
//! is the same as if the other fork had come first.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::rules::beacon::is_commitment;
use crate::rules::beats::BlockBeats;
use crate::rules::sealed::{Anchor, Commitment, SealedState};
use crate::rules::written::Written;
use crate::types::clock::Round;
use crate::types::evidence::{Offence, OffenceKind};
use crate::types::hash::Hash;
use crate::types::header::Header;
use crate::types::key::PublicKey;
use crate::types::layered_set::LayeredSet;
use crate::types::point::SealRef;
use crate::types::tx::{Body, Statement, Subject, Tx, TxKey};

/// How long an equivocation can be proven in a block (§7): for this many rounds after two blocks
/// for one slot, and for this many seals after two votes for one step. The penalty lasts as many
/// rounds.
pub(crate) const EVIDENCE_AGE_MAX: u64 = 24;
/// No key sorts before this one.
const LOWEST_KEY: PublicKey = PublicKey([0; 32]);

/// The state at the end of a chain, against which its next block is validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChainState {
    /// Round of the last block, called the present round here.
    round: Round,
    anchors: Anchors,
    /// Keys of the messages that the chain holds for the last two rounds: a block may not repeat
    /// them.
    included_message_keys: LayeredSet<Statement>,
    /// Proven equivocations that a later block could otherwise prove again.
    offences: BTreeSet<Offence>,
    /// Commitments to secrets that are due in the present round or later. A member has at most one
    /// for each round.
    commitments: LayeredSet<Commitment>,
    /// Who has forged in the present round: only the first block of a forger reveals its secret.
    forgers_this_round: BTreeSet<PublicKey>,
    record_usage: Written,
}

/// The anchors of the last rounds of a chain, and of the rounds to come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Anchors {
    /// The seal that the last block names. It will be the anchor of the next round, unless a later
    /// block names a newer one.
    named: SealRef,
    /// The anchor of the present round.
    present: SealRef,
    /// The anchor of the round before.
    before: SealRef,
}

/// What `undo` needs to take a block back, beside the block itself: the values that it replaced and
/// the entries dropped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    round: Round,
    anchors: Anchors,
    statements: Vec<Statement>,
    offences: Vec<Offence>,
    commitments: Vec<Commitment>,
    /// The forgers of the round before, if the block was the first of its round.
    forgers: Option<Vec<PublicKey>>,
    /// Whether this was the forger's first block in its round.
    first: bool,
    /// The bytes of records that members had written in the round before, if the block was the
    /// first of its round.
    written: Option<Vec<(PublicKey, u64)>>,
}

impl Undo {
    /// Empty undo data for a block that was already sealed on arrival, and so is never undone.
    pub(crate) fn for_sealed_block(header: &Header) -> Undo {
        ChainState::new(header.round, header.seal).empty_undo()
    }
}

impl ChainState {
    /// The state of a chain that ends in this round, whose last block names this seal, and that
    /// holds no messages.
    pub fn new(round: Round, named: SealRef) -> ChainState {
        ChainState {
            round,
            anchors: Anchors { named, present: named, before: named },
            included_message_keys: LayeredSet::default(),
            offences: BTreeSet::new(),
            commitments: LayeredSet::default(),
            forgers_this_round: BTreeSet::new(),
            record_usage: Written::default(),
        }
    }

    /// The state of the chain without blocks.
    pub fn genesis(anchor: &Anchor) -> ChainState {
        ChainState::from_sealed(&anchor.state, anchor.seal, anchor.seal)
    }

    /// The state after a sealed block. The block names the seal `named`, and the anchor of its
    /// round is `present`. The forgers of the round are not needed: no block of this round can
    /// follow the sealed one.
    pub fn from_sealed(state: &SealedState, named: SealRef, present: SealRef) -> ChainState {
        ChainState {
            anchors: Anchors { named, present, before: present },
            included_message_keys: LayeredSet::new(state.statements.clone()),
            offences: state.offences.iter().copied().collect(),
            commitments: LayeredSet::new(state.commitments.clone()),
            record_usage: Written::after(
                state.writers.iter().map(|writer| (writer.public_key, writer.last)),
            ),
            ..ChainState::new(state.round, named)
        }
    }

    /// Round of the last block.
    pub fn round(&self) -> Round {
        self.round
    }

    /// The seal that the last block names.
    pub fn named(&self) -> SealRef {
        self.anchors.named
    }

    /// The anchor of a round on this chain: the seal named by the last block before it. Only the
    /// anchors of the last two rounds are remembered. An older round gets that of the earlier one,
    /// which can be wrong; no valid message needs it.
    pub fn anchor_of(&self, round: Round) -> SealRef {
        if round > self.round {
            self.anchors.named
        } else if round == self.round {
            self.anchors.present
        } else {
            self.anchors.before
        }
    }

    /// Whether a block of the chain holds a message of this key.
    pub fn holds(&self, key: &TxKey) -> bool {
        match key {
            TxKey::Statement(statement) => self.included_message_keys.contains(statement),
            TxKey::Offence(offence) => self.offences.contains(offence),
            TxKey::Record { sender, number } => *number <= self.record_usage.last(sender),
        }
    }

    /// The number of a member's last record; 0 if it has written none.
    pub fn last_record(&self, member: &PublicKey) -> u64 {
        self.record_usage.last(member)
    }

    /// The members' record numbers and used quotas, as they apply to the next block in `round`.
    pub(crate) fn record_usage_in(&self, round: Round) -> Written {
        let mut written = self.record_usage.clone();
        if round > self.round {
            written.begin_round();
        }
        written
    }

    /// How many bytes of its quota a member has used before the next block in `round`.
    pub(crate) fn record_bytes_used_in(&self, round: Round, member: &PublicKey) -> u64 {
        if round > self.round { 0 } else { self.record_usage.bytes_used(member) }
    }

    /// The commitment whose secret a block of this forger in this round must reveal. Nothing is due
    /// from a forger that has committed to nothing, nor in any but its first block of the round.
    pub fn due_reveal(&self, round: Round, forger: &PublicKey) -> Option<&Hash> {
        let has_forged = round == self.round && self.forgers_this_round.contains(forger);
        if has_forged {
            return None;
        }
        self.find_commitment(round, *forger).map(|due| &due.commitment)
    }

    fn find_commitment(&self, round: Round, member: PublicKey) -> Option<&Commitment> {
        let found = self.commitments.first_from(&lowest_commitment(round, member))?;
        (found.round == round && found.public_key == member).then_some(found)
    }

    fn remove_commitment(&mut self, (round, member): (Round, PublicKey)) -> Option<Commitment> {
        let found = *self.find_commitment(round, member)?;
        self.commitments.remove(&found);
        Some(found)
    }

    /// Adds a valid block to the chain, and drops what no later block can need. The result takes
    /// the block back.
    pub fn apply(&mut self, header: &Header, messages: &[Tx]) -> Undo {
        self.apply_in(BlockBeats::always(header.round), header, messages)
    }

    /// Like [`ChainState::apply`], but with a schedule of beats, as rules 2 need.
    pub fn apply_in(&mut self, beats: BlockBeats, header: &Header, messages: &[Tx]) -> Undo {
        self.apply_with_mark(beats, header, messages, false)
    }

    /// Like [`ChainState::apply_in`]. After a block that `is_marked`, the secret of its forger is
    /// still due.
    pub fn apply_with_mark(
        &mut self,
        beats: BlockBeats,
        header: &Header,
        messages: &[Tx],
        is_marked: bool,
    ) -> Undo {
        let mut undo = self.empty_undo();
        if header.round > self.round {
            self.begin_round(header.round, &mut undo);
        }
        self.anchors.named = header.seal;
        if !is_marked {
            undo.first = self.forgers_this_round.insert(header.forger);
        }

        for message in messages {
            match message.key() {
                TxKey::Statement(statement) => {
                    self.included_message_keys.insert(statement);
                }
                TxKey::Offence(offence) => {
                    self.offences.insert(offence);
                }
                TxKey::Record { .. } => self.record_usage.add(message),
            }
        }

        // When `beat_rounds` has changed, two heartbeats of a member can commit for the same round.
        // The later one counts.
        let new_commitments: BTreeMap<_, _> =
            messages.iter().filter_map(|message| commitment_of(message, &beats)).collect();
        for (key, commitment) in new_commitments {
            if let Some(replaced) = self.remove_commitment(key) {
                undo.commitments.push(replaced);
            }
            self.commitments.insert(Commitment::from((key, commitment)));
        }

        // An offence that is too old to be proven again need not be remembered.
        let too_old = self.offences.extract_if(.., |offence| {
            !is_within_evidence_age(&offence.kind, header.round, &header.seal)
        });
        undo.offences = too_old.collect();
        undo
    }

    /// Takes the last block back.
    pub fn undo(&mut self, header: &Header, messages: &[Tx], undo: Undo) {
        self.undo_with_beats(BlockBeats::always(header.round), header, messages, undo);
    }

    /// Like [`ChainState::undo`], but with a schedule of beats, as rules 2 need.
    pub(crate) fn undo_with_beats(
        &mut self,
        beats: BlockBeats,
        header: &Header,
        messages: &[Tx],
        undo: Undo,
    ) {
        self.offences.extend(undo.offences);

        for message in messages {
            match message.key() {
                TxKey::Statement(statement) => {
                    self.included_message_keys.remove(&statement);
                }
                TxKey::Offence(offence) => {
                    self.offences.remove(&offence);
                }
                TxKey::Record { .. } => self.record_usage.take_back(message),
            }
            if let Some((key, _)) = commitment_of(message, &beats) {
                self.remove_commitment(key);
            }
        }

        self.included_message_keys.extend(undo.statements);
        self.commitments.extend(undo.commitments);

        if undo.first {
            self.forgers_this_round.remove(&header.forger);
        }
        if let Some(forgers) = undo.forgers {
            self.forgers_this_round = forgers.into_iter().collect();
        }
        if let Some(bytes) = undo.written {
            self.record_usage.end_round(bytes);
        }
        self.anchors = undo.anchors;
        self.round = undo.round;
    }

    fn empty_undo(&self) -> Undo {
        Undo {
            round: self.round,
            anchors: self.anchors,
            statements: Vec::new(),
            offences: Vec::new(),
            commitments: Vec::new(),
            forgers: None,
            first: false,
            written: None,
        }
    }

    /// Moves on to the round of a new block, and saves the expired entries in `undo`.
    fn begin_round(&mut self, round: Round, undo: &mut Undo) {
        let before = self.anchor_of(Round(round.0 - 1));
        self.anchors = Anchors { named: self.anchors.named, present: self.anchors.named, before };

        // Messages are valid in blocks of their round and the next. So no block can repeat those of
        // rounds before `round` − 1.
        let first_kept =
            Statement { round: round.previous(), sender: LOWEST_KEY, subject: Subject::Heartbeat };
        undo.statements = self.included_message_keys.take_below(&first_kept);
        undo.commitments = self.commitments.take_below(&lowest_commitment(round, LOWEST_KEY));

        undo.forgers = Some(std::mem::take(&mut self.forgers_this_round).into_iter().collect());
        undo.written = Some(self.record_usage.begin_round());
        self.round = round;
    }
}

impl From<((Round, PublicKey), Hash)> for Commitment {
    fn from(((round, public_key), commitment): ((Round, PublicKey), Hash)) -> Commitment {
        Commitment { round, public_key, commitment }
    }
}

/// A bound that sorts before any commitment of this member for this round.
fn lowest_commitment(round: Round, public_key: PublicKey) -> Commitment {
    Commitment { round, public_key, commitment: Hash::default() }
}

/// The commitment in a heartbeat, with the round in which its secret is due and the key of the
/// sender.
pub(super) fn commitment_of(
    message: &Tx,
    beats: &BlockBeats,
) -> Option<((Round, PublicKey), Hash)> {
    match &message.body {
        Body::Heartbeat { commitment, .. } => {
            let due = beats.of(message.round).due_of(message.round)?;
            is_commitment(commitment).then_some(((due, message.sender), *commitment))
        }
        Body::TestReports(_) | Body::Equivocation(_) | Body::Ballot(_) | Body::Record(_) => None,
    }
}

/// Whether an offence is recent enough to be proven in a block of this round that names this seal.
pub(crate) fn is_within_evidence_age(offence: &OffenceKind, round: Round, seal: &SealRef) -> bool {
    match offence {
        OffenceKind::Blocks { round: offence_round } => {
            round.0 <= offence_round.0.saturating_add(EVIDENCE_AGE_MAX)
        }
        OffenceKind::Votes { index } => seal.index < index.plus(EVIDENCE_AGE_MAX),
    }
}
