//! Computes the state after the next seal: who is registered, who draws tickets and who votes
//! (`docs/protocol.md` §6, §10). A ticket is a chance to forge, that is, to produce a block. A
//! member is *heard* when it forges a block or has a message that counts (`heard.rs`) in one.
//!
//! Voters sign the digest of the new state, so each of them must come to exactly the same one. It
//! follows from three things only: the state at the last seal, the blocks since then in their
//! order, and on a ledger network the registry that the new seal takes in. On any other network the
//! members decide who is registered, and on all of them which values the parameters have
//! (`decisions.rs`). Which of the parameters count here is simple: those of the last seal. What
//! this seal decides counts for the next.
//!
//! 1. [`SealedStateBuilder::new`] begins at the last seal.
//! 2. [`SealedStateBuilder::apply`] adds the next block of a chain and remembers what counts: who
//!    was heard, which secrets were revealed, which messages and offences the block holds.
//!    [`SealedStateBuilder::begin_round`] comes before the first block of each round.
//! 3. [`SealedStateBuilder::build`] returns the state that results if the last block added is
//!    sealed. It changes nothing, so a voter can call it twice for one block, with the present
//!    registry and with the next one, and add more blocks afterwards.
//!
//! The hard question is who may vote next. The simple rule, everybody who was heard in the last
//! hours, fails twice. An attacker who keeps the others out of the blocks for some hours would be
//! the only voter left. And after an outage the few who went on would decide alone. Two rules
//! prevent that (`docs/protocol/06-plan.md`):
//!
//! - Absence is counted in *full seals*, not in hours. A seal is full when voters with more than
//!   two thirds of the weight were heard since the seal before. While a third or more is silent, no
//!   seal is full, and nobody loses anything. While seals are full, a silent member first loses its
//!   tickets after `activity_rounds` of them (3 on the main network: some hours). It loses its vote
//!   only after `voting_rounds` full seals (168: a week). Both are numbers of seals in spite of
//!   their names; as a rule there is one seal in a round.
//! - As a rule, the voters change only when the new ones could still seal if any single one of them
//!   failed (`voters.rs`).
//!
//! No block can be taken back here. After a reorganisation the caller begins at the last seal again
//! (`crates/core/src/blocks/chain/sealed.rs`). The state that decides whether the *next block* is valid,
//! and that moves back and forth with the chain, is in `crates/core/src/rules/state.rs`.
//!
//! Tickets are lost by full seals too, and not by hours. Otherwise a fifth of the members could
//! silence gossip and soon own every slot.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::rules::beacon::Beacon;
use crate::rules::beats::{Beats, BlockBeats};
use crate::rules::decisions::{self, Ballot, Ballots, Decided};
use crate::rules::figure_counter::FigureCounter;
use crate::rules::figures::Figures;
use crate::rules::heard::EarlierSeals;
use crate::rules::plan::Plan;
use crate::rules::sealed::{Anchor, Commitment, Penalty, SealedState, SeenMember, Writer};
use crate::rules::state::{EVIDENCE_AGE_MAX, commitment_of, is_within_evidence_age};
use crate::rules::voters::{Election, has_quorum};
use crate::types::address::Address;
use crate::types::checkpoint::{REGISTRY_MAX, Registered, Voter};
use crate::types::clock::{Round, SealIndex, Slot};
use crate::types::decision::Decision;
use crate::types::evidence::Offence;
use crate::types::hash::{BlockHash, Hash};
use crate::types::header::Header;
use crate::types::key::PublicKey;
use crate::types::merkle::GrowingTree;
use crate::types::network::Network;
use crate::types::point::SealRef;
use crate::types::shared_list::SharedList;
use crate::types::tx::{Body, Statement, Subject, Tx, TxKey};

/// Builds the next sealed state from the blocks since the last seal.
#[derive(Clone)]
pub struct SealedStateBuilder {
    /// The last seal, from which the building begins.
    previous_seal: Rc<Anchor>,
    /// Round of the last block added.
    last_block_round: Round,
    /// The round and slot of the last juror's block added, or `None` before the first.
    last_juror_slot: Option<(Round, Slot)>,
    beats: BlockBeats,
    /// The seals whose tags count in the round of the last block.
    earlier_seals: EarlierSeals,
    /// Whether any block added so far is in a round that is a beat.
    has_block_in_beat_round: bool,
    /// The tree over the hashes of all blocks so far.
    block_hash_tree: GrowingTree,
    /// The seal that the last block names. It tells how old an equivocation is: two votes of one
    /// key for seal i can be proven only in blocks that name a seal before i + `EVIDENCE_AGE_MAX`.
    last_referenced_seal: SealRef,
    /// Round of the first block since the last seal.
    first_round: Option<Round>,
    /// The members heard since the last seal, each with the last round in which it was heard.
    last_seen_rounds: BTreeMap<PublicKey, Round>,
    beacon: Beacon,
    /// The commitments since the last seal. The earlier ones stay in the state of that seal.
    commitments: BTreeMap<(Round, PublicKey), Hash>,
    /// The keys of the messages since the last seal. The earlier ones stay there, too.
    included_message_keys: BTreeSet<Statement>,
    /// Proven equivocations. They are kept so that no later block can report one of them again.
    offences: BTreeSet<Offence>,
    /// Keys whose equivocations were proven since the last seal. The next seal takes their tickets
    /// away for a while.
    offenders: BTreeSet<PublicKey>,
    /// The votes of members for open decisions.
    ballots: Ballots,
    /// The number of the last record of each member that has written one.
    last_record_numbers: BTreeMap<PublicKey, u64>,
    figures: FigureCounter,
}

impl SealedStateBuilder {
    /// Begins at this seal, without any block.
    pub fn new(before: Rc<Anchor>) -> SealedStateBuilder {
        let state = &before.state;
        SealedStateBuilder {
            last_block_round: state.round,
            beats: BlockBeats::always(state.round),
            earlier_seals: EarlierSeals::only(before.seal),
            has_block_in_beat_round: false,
            last_juror_slot: None,
            block_hash_tree: state.history.clone(),
            // Blocks may still name the round seal before the last, which with quick seals can be
            // hundreds of indices older. So the index is 0 until a block is added, and no offence is
            // forgotten that such a block could prove again.
            last_referenced_seal: SealRef {
                index: if state.rule_set().has_quick_seals() {
                    SealIndex::GENESIS
                } else {
                    before.seal.index
                },
                ..before.seal
            },
            first_round: None,
            last_seen_rounds: BTreeMap::new(),
            beacon: Beacon::new(&state.beacon),
            commitments: BTreeMap::new(),
            included_message_keys: BTreeSet::new(),
            offences: state.offences.iter().copied().collect(),
            offenders: BTreeSet::new(),
            ballots: state
                .ballots
                .iter()
                .map(|ballot| (ballot.member, ballot.choices.clone()))
                .collect(),
            last_record_numbers: state
                .writers
                .iter()
                .map(|writer| (writer.public_key, writer.last))
                .collect(),
            figures: FigureCounter::new(&state.figures, state.round),
            previous_seal: before,
        }
    }

    /// The seal from which the building begins.
    pub fn before(&self) -> &Rc<Anchor> {
        &self.previous_seal
    }

    /// Whether the last block added is of this round. If not, `begin_round` is due before a block
    /// of this round.
    pub fn is_in_round(&self, round: Round) -> bool {
        self.first_round.is_some() && self.last_block_round == round
    }

    /// Prepares for the first block of the round that has this plan. The plan of the round before
    /// says which tests its blocks report on.
    pub fn begin_round(&mut self, network: &Network, plan: &Plan, plan_before: Rc<Plan>) {
        let beats = BlockBeats::always(plan.round);
        self.begin_round_with_beats(beats, self.earlier_seals, network, plan, plan_before);
    }

    /// Like `begin_round`, but with the beats and the seals that the rules after version 1 need.
    pub(crate) fn begin_round_with_beats(
        &mut self,
        beats: BlockBeats,
        earlier_seals: EarlierSeals,
        network: &Network,
        plan: &Plan,
        plan_before: Rc<Plan>,
    ) {
        self.last_block_round = plan.round;
        self.beats = beats;
        self.earlier_seals = earlier_seals;
        self.forget_before(plan.round);

        let weight_of = weight_lookup(&self.previous_seal, network);
        if beats.is_beat() {
            self.figures.begin_round(plan, plan_before, network, weight_of);
        } else {
            self.figures.skip_round(plan.round, network, weight_of);
        }
    }

    /// Adds the next block of the chain. The block must be valid: nothing is checked here.
    pub fn apply(&mut self, network: &Network, hash: &BlockHash, header: &Header, messages: &[Tx]) {
        self.block_hash_tree.push(hash.0);
        self.last_referenced_seal = header.seal;
        self.first_round.get_or_insert(header.round);
        self.last_seen_rounds.insert(header.forger, header.round);

        // Only a juror's first block in its slot counts for its figures and for the beacon. A
        // further block has the slot of its parent, so it is never the first. But after the switch
        // (§24) a marked block may come before the juror's, and must not take its place.
        let at = (header.round, header.slot);
        let is_marked =
            header.is_further() && self.previous_seal.state.rule_set().has_proposers_blocks();
        let is_jurors_first = !is_marked && self.last_juror_slot != Some(at);
        if is_jurors_first {
            self.last_juror_slot = Some(at);
        }

        if self.beats.is_beat() {
            self.has_block_in_beat_round = true;
            self.figures.count_test_reports(messages, network);
            if is_jurors_first {
                self.figures.count_block(header, network);
                if let Some(secret) = &header.reveal {
                    self.beacon.add_revealed_secret(secret);
                }
            }
        }

        for message in messages {
            if self.earlier_seals.is_heard_by(message, header.seal, network) {
                self.last_seen_rounds.insert(message.sender, header.round);
                if self.beats.is_beat() {
                    self.figures.count_as_heard(message.sender);
                }
            }

            match message.key() {
                TxKey::Statement(statement) => {
                    self.included_message_keys.insert(statement);
                }
                TxKey::Offence(offence) => {
                    self.offences.insert(offence);
                    self.offenders.insert(offence.offender);
                }
                TxKey::Record { sender, .. } => {
                    *self.last_record_numbers.entry(sender).or_default() += 1
                }
            }

            if let Some((key, commitment)) = commitment_of(message, &self.beats) {
                self.commitments.insert(key, commitment);
            }
            if let Body::Ballot(decisions) = &message.body {
                self.record_ballot(message, decisions);
            }
        }
    }

    /// Takes in a ballot, unless it comes too late: when the chain holds the sender's ballot of the
    /// next round already, or when the ballot's own round is sealed. That seal may have decided
    /// what it is about.
    fn record_ballot(&mut self, message: &Tx, decisions: &[Decision]) {
        let Tx { round, sender, .. } = *message;
        if self.previous_seal.checkpoint.closes(round) {
            return;
        }
        let later = Statement { round: round.next(), sender, subject: Subject::Ballot };
        let is_later_sealed = self.previous_seal.state.statements.binary_search(&later).is_ok();
        if !is_later_sealed && !self.included_message_keys.contains(&later) {
            decisions::cast(&mut self.ballots, sender, round, decisions);
        }
    }

    /// The state that a seal of the last block would have. `renewed` is the registry of the PoW
    /// ledger that the seal takes in, sorted by address; if there is none, the present one stays,
    /// but for what the members have decided.
    pub fn build(&self, network: &Network, renewed: Option<&[Registered]>) -> SealedState {
        let before = &self.previous_seal.state;
        let later_parameters = before.inherited_parameters();
        let mut decided = Decided { later_parameters, ..Decided::from(before) };
        if let Some(renewed) = renewed {
            decided.registry = renewed.to_vec().into();
        }
        let (decided, ballots) = decisions::decide(
            self.ballots.clone(),
            &before.voters,
            decided,
            self.last_block_round,
            network,
        );

        let mut registered = decided.registry.clone();
        if !decided.voids.is_empty() {
            registered.retain(|entry| decided.is_registered(&entry.address));
        }

        let parameters = &before.parameters;
        let full_seals = self.recent_full_seal_rounds(parameters.voting_rounds as usize);
        let heard_since = start_of_last_full_seals(&full_seals, parameters.voting_rounds);
        let active_since = start_of_last_full_seals(&full_seals, parameters.activity_rounds);
        let mut heard = self.last_heard_by_member(network);
        heard.retain(|_, entry| entry.last_round >= heard_since);

        let is_present = |key: &PublicKey| self.last_seen_rounds.contains_key(key);
        let election = Election::new(
            network,
            &registered,
            |address| heard.get(address).map(|entry| entry.public_key),
            &is_present,
        );
        let voters = election.next_voters(&before.voters);
        let leaving = self.leaving_voters(network, &registered, &voters);

        // Keep only the commitments, statements and offences that later blocks are checked against.
        let next_round = self.last_block_round.next();
        let commitments = self.commitments_from(next_round);
        let statements = self.statements_from(self.last_block_round);
        let offences = self.offences.iter().filter(|offence| {
            is_within_evidence_age(&offence.kind, next_round, &self.last_referenced_seal)
        });
        let ballots = ballots.into_iter().map(|(member, choices)| Ballot { member, choices });

        let mut state = SealedState {
            round: self.last_block_round,
            history: self.block_hash_tree.clone(),
            signers: self.previous_seal.checkpoint.voters,
            registry: decided.registry,
            leaving,
            voids: decided.voids,
            parameters: decided.parameters,
            later_parameters: decided.later_parameters,
            heard: SharedList::default(),
            active_since,
            full_seals,
            beacon: self.next_beacon(),
            commitments: commitments.into(),
            statements: statements.into(),
            offences: offences.copied().collect(),
            penalties: self.penalties(network),
            voters: voters.into(),
            ballots: ballots.collect(),
            writers: Vec::new(),
            figures: Figures::default(),
        };

        // The fields that were left empty depend on who is a member in the new state.
        let members = heard.into_values().filter(|entry| state.member(&entry.address).is_some());
        state.heard = members.collect();
        state.writers = self.writers(network, &state);
        let members = state.members().map(|member| member.address);
        let weight_of = weight_lookup(&self.previous_seal, network);
        state.figures = self.figures.current_figures(network, weight_of, members);

        let mut state = without_spare_room(state);
        state.share_lists_with(before);
        state
    }

    /// The commitments that are due in this round or later, sorted. One since the last seal
    /// replaces a sealed one of the same member and round.
    fn commitments_from(&self, round: Round) -> Vec<Commitment> {
        let sealed = self.previous_seal.state.commitments.iter().copied();
        let sealed = sealed.filter(|due| due.round >= round);
        let kept =
            sealed.filter(|due| !self.commitments.contains_key(&(due.round, due.public_key)));
        let added = self.commitments.iter().map(|(key, value)| Commitment::from((*key, *value)));
        let added = added.filter(|due| due.round >= round);

        let mut commitments: Vec<Commitment> = kept.chain(added).collect();
        commitments.sort_unstable();
        commitments
    }

    /// The keys of the chain's messages for this round or a later one, sorted.
    fn statements_from(&self, round: Round) -> Vec<Statement> {
        let all = self.previous_seal.state.statements.iter().chain(&self.included_message_keys);
        let mut statements: Vec<Statement> =
            all.filter(|statement| statement.round >= round).copied().collect();
        statements.sort_unstable();
        statements.dedup();
        statements
    }

    /// Only a beat renews the beacon.
    fn next_beacon(&self) -> Hash {
        if self.has_only_non_beat_blocks() {
            self.previous_seal.state.beacon
        } else {
            self.beacon.finish()
        }
    }

    /// Whether blocks were added, and none of them is in a round that is a beat.
    fn has_only_non_beat_blocks(&self) -> bool {
        self.first_round.is_some() && !self.has_block_in_beat_round
    }

    /// All members that have written records, and of the former ones as many as a registry may
    /// have: those who have written most.
    fn writers(&self, network: &Network, state: &SealedState) -> Vec<Writer> {
        let writers = self
            .last_record_numbers
            .iter()
            .map(|(key, last)| Writer { public_key: *key, last: *last });
        let (mut writers, mut former): (Vec<Writer>, Vec<Writer>) = writers
            .partition(|writer| state.member(&network.address_of(&writer.public_key)).is_some());
        former.sort_by_key(|writer| (Reverse(writer.last), writer.public_key));
        former.truncate(REGISTRY_MAX);
        writers.append(&mut former);
        writers.sort();
        writers
    }

    /// Forgets messages, commitments and offences that concern no block from this round on.
    /// Otherwise a long time without seals would fill the memory.
    fn forget_before(&mut self, round: Round) {
        self.included_message_keys.retain(|statement| statement.round.next() >= round);
        self.commitments.retain(|(due, _), _| *due >= round);
        self.offences.retain(|offence| {
            is_within_evidence_age(&offence.kind, round, &self.last_referenced_seal)
        });
    }

    /// The last `window` full seals, each as the round of its first block. By these the absence of
    /// members is measured. The seal of the last block is added if it is full.
    fn recent_full_seal_rounds(&self, window: usize) -> Vec<Round> {
        let is_full = !self.has_only_non_beat_blocks()
            && has_quorum(&self.previous_seal.state.voters, |key| {
                self.last_seen_rounds.contains_key(key)
            });
        let mut rounds = self.previous_seal.state.full_seals.clone();
        if is_full && let Some(first_round) = self.first_round {
            rounds.push(first_round);
        }
        rounds.split_off(rounds.len().saturating_sub(window))
    }

    /// The members that the last seal lists as heard, updated with those heard since.
    fn last_heard_by_member(&self, network: &Network) -> BTreeMap<Address, SeenMember> {
        let mut newcomers = self.last_seen_rounds.clone();
        let known = self.previous_seal.state.heard.iter().map(|entry| {
            let last_round = newcomers.remove(&entry.public_key).unwrap_or(entry.last_round);
            (entry.address, SeenMember { last_round, ..*entry })
        });
        let mut heard: BTreeMap<Address, SeenMember> = known.collect();
        for (public_key, last_round) in newcomers {
            let address = network.address_of(&public_key);
            heard.insert(address, SeenMember { address, public_key, last_round });
        }
        heard
    }

    /// The voters that the new registry no longer lists, with their last entries. With these they
    /// stay members as long as they vote. Only members may send messages, draw tickets and so
    /// forge. Without the entries, a registry that lists only newcomers would stop the chain: no
    /// newcomer has been heard yet, so nobody at all would have tickets for the next blocks.
    fn leaving_voters(
        &self,
        network: &Network,
        registry: &[Registered],
        voters: &[Voter],
    ) -> Vec<Registered> {
        let addresses = voters.iter().map(|voter| network.address_of(&voter.public_key));
        let gone = addresses.filter(|address| {
            registry.binary_search_by(|entry| entry.address.cmp(address)).is_err()
        });
        gone.filter_map(|address| self.previous_seal.state.member(&address).copied()).collect()
    }

    /// The penalties that are still in force in the next round, those for new offences included.
    /// Who has a penalty draws no tickets, but keeps its vote. A new one ends `EVIDENCE_AGE_MAX`
    /// beats after the round of the sealed block.
    fn penalties(&self, network: &Network) -> Vec<Penalty> {
        let before = &self.previous_seal.state;
        let in_force =
            before.penalties.iter().filter(|penalty| penalty.last_round > self.last_block_round);
        let mut last_rounds: BTreeMap<Address, Round> =
            in_force.map(|penalty| (penalty.address, penalty.last_round)).collect();

        let span = EVIDENCE_AGE_MAX * Beats::of(before, network).rounds();
        let until = Round(self.last_block_round.0.saturating_add(span));
        last_rounds.extend(self.offenders.iter().map(|key| (network.address_of(key), until)));
        last_rounds
            .into_iter()
            .map(|(address, last_round)| Penalty { address, last_round })
            .collect()
    }
}

/// The first round that counts as "within the last `count` full seals": every round, if there are
/// fewer than `count` full seals.
fn start_of_last_full_seals(full_seals: &[Round], count: u32) -> Round {
    match full_seals.len().checked_sub(count as usize) {
        Some(at) => full_seals[at],
        None => Round(0),
    }
}

/// Returns a function that looks up how many shares a member earns in a round after this seal.
fn weight_lookup(anchor: &Anchor, network: &Network) -> impl Fn(&Address) -> u64 {
    |address| {
        // The collateral of a voter that has left the registry may already earn for another node.
        let entry = if network.has_strict_shares() {
            anchor.state.registered(address)
        } else {
            anchor.state.member(address)
        };
        entry.map_or(0, |entry| u64::from(entry.weight))
    }
}

/// Frees the spare capacity of a state's long lists, which may be as large as their content.
/// Several states are held for hours.
fn without_spare_room(mut state: SealedState) -> SealedState {
    state.heard.shrink_to_fit();
    state.commitments.shrink_to_fit();
    state.statements.shrink_to_fit();
    state
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::evidence::OffenceKind;
    use crate::types::network::{BEAT_ROUNDS, Setting};

    fn commitment(round: u64, member: u8, secret: u8) -> Commitment {
        let public_key = PublicKey([member; 32]);
        Commitment { round: Round(round), public_key, commitment: Hash([secret; 32]) }
    }

    #[test]
    fn new_commitment_replaces_the_sealed_one_and_past_ones_are_left_out() {
        let mut before = Anchor::genesis(&Network::test());
        before.state.commitments =
            vec![commitment(4, 1, 0), commitment(5, 2, 0), commitment(5, 3, 0)].into();
        let mut builder = SealedStateBuilder::new(Rc::new(before));
        for due in [commitment(4, 2, 9), commitment(5, 1, 9), commitment(5, 3, 9)] {
            builder.commitments.insert((due.round, due.public_key), due.commitment);
        }
        assert_eq!(
            builder.commitments_from(Round(5)),
            [commitment(5, 1, 9), commitment(5, 2, 0), commitment(5, 3, 9)]
        );
    }

    #[test]
    fn offence_is_kept_while_blocks_may_name_an_earlier_round_seal() {
        let mut before = Anchor::genesis(&Network::test());
        before.seal.index = SealIndex(300);
        before.state.later_parameters = vec![Setting { parameter: BEAT_ROUNDS, value: 1 }];
        before.state.offences = vec![Offence {
            kind: OffenceKind::Votes { index: SealIndex(6) },
            offender: PublicKey([1; 32]),
        }];
        let mut builder = SealedStateBuilder::new(Rc::new(before));
        builder.forget_before(Round(1));
        assert_eq!(builder.offences.len(), 1);
    }
}
