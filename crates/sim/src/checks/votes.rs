//! Checks that each vote of an honest voter is guarded before it is sent, conflicts with none of
//! its other votes, and is allowed by the algorithm (`docs/protocol.md` §10).
//!
//! Quorums are counted from all votes that were ever sent, since an honest voter cannot have seen
//! more.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables;
use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::network::Source;
use hypernode_core::types::seal::{Proposal, Quorum, Step, Vote};
use hypernode_core::types::sign::VoteRecord;

use super::InvariantChecker;
use crate::host::Host;

/// Who votes, and for which index, view and step. Only one vote is allowed for each.
pub(super) type VotePosition = (PublicKey, SealIndex, u32, Step);

/// How often Byzantine voters have misbehaved in a run, by kind. A fault that did nothing would
/// pass every check, so tests use these counts to confirm that the attack took place.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ByzantineVotes {
    /// Times that a host noticed two votes of a voter for one step.
    pub equivocations: u64,
    /// Views for which two values were proposed.
    pub two_values: u64,
    /// Votes that came to an honest host under a signature that is not their voter's.
    pub misnamed: u64,
    /// Votes that came to an honest host for a seal that is open nowhere.
    pub not_open: u64,
}

/// All votes and proposals of a run.
#[derive(Default)]
pub(crate) struct VoteTracker {
    /// The values of all validly signed votes that were sent.
    sent_values: BTreeMap<VotePosition, BTreeSet<Option<Hash>>>,
    /// The votes that honest hosts have written to their sign states.
    pub(super) in_sign_state: BTreeMap<VotePosition, VoteRecord>,
    /// For each prepare of an honest host, whether it matched that host's chain when it was signed.
    pub(super) valid_prepares: BTreeMap<VotePosition, bool>,
    /// The checkpoints of all proposals that were sent, by their ids.
    pub(super) proposed_checkpoints: BTreeMap<Hash, Checkpoint>,
    /// Proposals by index, view and value: the views of the prepare quorums that they rest on, if
    /// any.
    proposal_quorum_views: BTreeMap<(SealIndex, u32, Hash), BTreeSet<Option<u32>>>,
}

impl VoteTracker {
    /// The number of views for which a Byzantine proposer has signed two values.
    fn count_double_proposals(&self, honest: &BTreeSet<PublicKey>) -> u64 {
        let proposals = self.sent_values.iter();
        let proposals = proposals
            .filter(|((key, .., step), _)| *step == Step::Propose && !honest.contains(key));
        proposals.filter(|(_, values)| values.len() > 1).count() as u64
    }

    /// Whether voters with more than two thirds of the weight have prepared `value`. The vote of
    /// `own` counts even if it was never sent.
    fn has_prepare_quorum(
        &self,
        index: SealIndex,
        view: u32,
        value: Hash,
        voters: &[Voter],
        own: Option<PublicKey>,
    ) -> bool {
        let preparers = voters.iter().filter(|voter| {
            if own == Some(voter.public_key) {
                return true;
            }
            let seen = self.sent_values.get(&(voter.public_key, index, view, Step::Prepare));
            seen.is_some_and(|values| values.contains(&Some(value)))
        });
        let prepared: u64 = preparers.map(|voter| u64::from(voter.weight)).sum();
        let total: u64 = voters.iter().map(|voter| u64::from(voter.weight)).sum();
        3 * prepared > 2 * total
    }
}

impl InvariantChecker {
    pub(crate) fn byzantine_votes(&self) -> ByzantineVotes {
        let two_values = self.votes.count_double_proposals(&self.honest);
        ByzantineVotes { two_values, ..self.byzantine_votes }
    }

    /// Counts a forged or mistimed vote that a Byzantine host has sent to an honest one.
    pub(crate) fn on_byzantine_message(&mut self, message: &PeerMessage) {
        let PeerMessage::Vote(vote) = message else { return };
        if !self.has_valid_signature(vote) {
            self.byzantine_votes.misnamed += 1;
        }
        if !is_for_open_or_older_seal(vote, self.seals.highest_open_index()) {
            self.byzantine_votes.not_open += 1;
        }
    }

    /// Checks that an honest host sends no vote with a bad signature, or for a seal that is not
    /// open yet.
    pub(crate) fn check_forwarded_vote(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        vote: &Vote,
    ) {
        if !host.honest {
            return;
        }
        let name = format!("a vote for seal {} view {}", vote.index, vote.view);
        if !self.has_valid_signature(vote) {
            let what = format!("passes on {name} that its voter has not signed");
            self.blame(time, index, what);
        }
        if !is_for_open_or_older_seal(vote, self.seals.next_seal_index(index)) {
            self.blame(time, index, format!("passes on {name}, which is not open"));
        }
    }

    fn has_valid_signature(&self, vote: &Vote) -> bool {
        vote.is_signed(&self.participants.network, &self.participants.verifier)
    }

    /// How many voters have been heard to vote in a step of a view.
    pub(crate) fn count_voters_in_step(&self, index: SealIndex, view: u32, step: Step) -> usize {
        let positions = self.votes.sent_values.keys();
        positions
            .filter(|&&(_, its_index, its_view, its_step)| {
                (its_index, its_view, its_step) == (index, view, step)
            })
            .count()
    }

    /// Checks a vote that a host has written to its sign state and is about to sign.
    pub(crate) fn on_vote_sign_recorded(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        record: &VoteRecord,
    ) {
        if !host.honest {
            return;
        }
        let key = host.public_key();
        let name = format!("the {:?} of seal {} view {}", record.step, record.index, record.view);
        let of_index =
            (key, record.index, 0, Step::Propose)..(key, record.index + 1, 0, Step::Propose);
        let before =
            self.votes.in_sign_state.range(of_index).next_back().map(|(_, record)| *record);
        if let Some(held) = before.and_then(|before| before.lock) {
            let kept = record.lock.is_some_and(|lock| lock == held || lock.view > held.view);
            if !kept {
                self.blame(time, index, format!("forgets its lock with {name}"));
            }
        }
        let position = (key, record.index, record.view, record.step);
        match self.votes.in_sign_state.insert(position, *record) {
            Some(other) if other.value != record.value => {
                self.blame(time, index, format!("notes a second value for {name}"));
            }
            // The vote is a repetition. Its quorum may have been lost with a restored backup.
            Some(_) => {}
            None if record.step == Step::Commit && !has_stored_quorum(host, record) => {
                let what = format!("notes {name} without the quorum on its disk");
                self.blame(time, index, what);
            }
            // The vote replaces the lock of the instance before, which can then never run again.
            None if record.index > SealIndex(1)
                && tables::seal(&host.disk, record.index - 1).is_none() =>
            {
                let what = format!("notes {name} without the seal before on its disk");
                self.blame(time, index, what);
            }
            None => {}
        }
    }

    /// Checks that a host on a coin's network does not ask for a vote that it could not cast.
    pub(crate) fn on_heartbeat_recorded(&mut self, time: u64, index: usize, host: &Host) {
        // The newest seal may have come in this very event, and not be on disk yet.
        let adopted = host.node().map_or(SealIndex::GENESIS, |node| node.newest_seal().index);
        let open = self.seals.next_seal_index(index).max(adopted + 1);
        let has_voted_ahead = host.disk.signed.vote.is_some_and(|vote| vote.index > open);
        if host.honest && has_voted_ahead && self.participants.network.source == Source::Ledger {
            self.blame(time, index, format!("sends a heartbeat, and cannot vote on seal {open}"));
        }
    }

    /// Checks all votes in a message that a host sends.
    pub(crate) fn on_votes_sent(
        &mut self,
        time: u64,
        index: usize,
        hosts: &[Host],
        message: &PeerMessage,
    ) {
        if let PeerMessage::Proposal(proposal) = message {
            self.on_proposal_sent(time, index, hosts, proposal);
        } else if let PeerMessage::Prepared(quorum) = message {
            self.on_quorum_sent(time, index, hosts, quorum);
        } else {
            message.votes().iter().for_each(|vote| self.on_vote_sent(time, index, hosts, vote));
        }
    }

    fn on_proposal_sent(&mut self, time: u64, index: usize, hosts: &[Host], proposal: &Proposal) {
        let Proposal { vote, checkpoint, prepared } = proposal;
        if vote.value != Some(checkpoint.id()) {
            return;
        }
        if let Some(quorum) = prepared {
            self.on_quorum_sent(time, index, hosts, quorum);
        }
        self.votes.proposed_checkpoints.insert(checkpoint.id(), *checkpoint);
        let prepared_view = prepared.as_ref().map(|quorum| quorum.view);
        let key = (vote.index, vote.view, checkpoint.id());
        self.votes.proposal_quorum_views.entry(key).or_default().insert(prepared_view);
        self.on_vote_sent(time, index, hosts, vote);
    }

    /// Checks each vote of a prepare quorum as if it were sent alone.
    fn on_quorum_sent(&mut self, time: u64, index: usize, hosts: &[Host], quorum: &Quorum) {
        let lists: Vec<Vec<Voter>> =
            self.oracle.voters_of(quorum.checkpoint.index).into_iter().map(<[_]>::to_vec).collect();
        for voters in lists {
            let votes: Vec<Vote> = quorum
                .votes(Step::Prepare, |at: u16| {
                    voters.get(usize::from(at)).map(|voter| voter.public_key)
                })
                .collect();
            votes.iter().for_each(|vote| self.on_vote_sent(time, index, hosts, vote));
        }
    }

    pub(super) fn on_vote_sent(&mut self, time: u64, index: usize, hosts: &[Host], vote: &Vote) {
        let position = (vote.voter, vote.index, vote.view, vote.step);
        let known = self.votes.sent_values.get(&position);
        if known.is_some_and(|values| values.contains(&vote.value))
            || !self.has_valid_signature(vote)
        {
            return;
        }
        let values = self.votes.sent_values.entry(position).or_default();
        values.insert(vote.value);
        let value_count = values.len();
        let is_unguarded = vote.step == Step::Propose && self.oracle.may_propose_twice(vote.index);
        if !self.honest.contains(&vote.voter) || is_unguarded {
            return;
        }
        let name = format!("the {:?} of seal {} view {}", vote.step, vote.index, vote.view);
        if value_count > 1 {
            self.blame(time, index, format!("{name} has two values of one honest voter"));
        }
        let record = self.votes.in_sign_state.get(&position).copied();
        let Some(record) = record.filter(|record| record.value == vote.value) else {
            self.blame(time, index, format!("{name} is sent and not guarded"));
            return;
        };
        let Some(voter) = hosts.iter().position(|host| host.public_key() == vote.voter) else {
            return;
        };
        let Some(value) = vote.value else { return };
        let allowed = match vote.step {
            Step::Propose => Ok(()),
            Step::Prepare => self.may_prepare(&hosts[voter], &record, value),
            Step::Commit => self.may_commit(&hosts[voter], &record, value),
        };
        if let Err(why) = allowed {
            self.blame(time, voter, format!("votes in {name} {why}"));
        }
    }

    /// Lines 22 and 28 of Tendermint's algorithm: a prepare needs a proposal of its view that the
    /// voter's lock allows, and that matches the voter's chain or has an earlier prepare quorum.
    fn may_prepare(
        &self,
        host: &Host,
        record: &VoteRecord,
        value: Hash,
    ) -> Result<(), &'static str> {
        let mut proposed =
            self.votes.proposal_quorum_views.get(&(record.index, record.view, value)).cloned();
        // The host's own proposal counts even if it had no peer to send it to.
        if self.may_have_proposed(host, record, value) {
            let views = (0..record.view).map(Some).chain([None]);
            proposed.get_or_insert_default().extend(views);
        }
        let proposed = proposed.ok_or("for what nobody has proposed")?;
        let lock_allows_value = record.lock.is_none_or(|lock| lock.value == value);
        let mut why = "against its lock";
        if lock_allows_value && proposed.contains(&None) {
            let position = (host.public_key(), record.index, record.view, Step::Prepare);
            if self.votes.valid_prepares.get(&position) == Some(&true) {
                return Ok(());
            }
            why = "for a fresh value that it may not prepare";
        }
        for view in proposed.iter().copied().flatten().filter(|view| *view < record.view) {
            let lists = self.oracle.voters_of(record.index);
            let has_quorum = lists.iter().any(|voters| {
                self.votes.has_prepare_quorum(record.index, view, value, voters, None)
            });
            let unlocked = record.lock.is_none_or(|lock| lock.value == value || lock.view <= view);
            if (has_quorum && unlocked) || lists.is_empty() {
                return Ok(());
            }
        }
        Err(why)
    }

    /// Whether the host may itself have proposed `value` in the view of `record`. After the switch
    /// its sign state does not tell, so it is enough that it is the proposer.
    fn may_have_proposed(&self, host: &Host, record: &VoteRecord, value: Hash) -> bool {
        let key = host.public_key();
        if self.oracle.may_propose_twice(record.index) {
            let mut befores = self.oracle.seals_at(record.index.previous());
            return befores.any(|before| self.oracle.proposer(before, record.view) == Some(key));
        }
        let own = self.votes.in_sign_state.get(&(key, record.index, record.view, Step::Propose));
        own.is_some_and(|own| own.value == Some(value))
    }

    /// Line 36 of Tendermint's algorithm: a commit needs a prepare quorum and a lock.
    /// `on_vote_sign_recorded` checks that the quorum is on disk.
    fn may_commit(
        &self,
        host: &Host,
        record: &VoteRecord,
        value: Hash,
    ) -> Result<(), &'static str> {
        let knows_voters = !self.oracle.voters_of(record.index).is_empty();
        if knows_voters && !self.is_prepared(host, record.index, record.view, value) {
            return Err("without two thirds of the prepares");
        }
        if record.lock.is_none_or(|lock| (lock.view, lock.value) != (record.view, value)) {
            return Err("without a lock");
        }
        Ok(())
    }

    /// Whether more than two thirds have prepared a value in a view. The prepare of `host` counts
    /// even if nobody was there to hear it.
    fn is_prepared(&self, host: &Host, index: SealIndex, view: u32, value: Hash) -> bool {
        let key = host.public_key();
        let own_prepare = self.votes.in_sign_state.get(&(key, index, view, Step::Prepare));
        let has_prepared = own_prepare.is_some_and(|prepare| prepare.value == Some(value));
        let own = has_prepared.then_some(key);
        let lists = self.oracle.voters_of(index);
        lists.iter().any(|voters| self.votes.has_prepare_quorum(index, view, value, voters, own))
    }

    /// The round that a host has stored as prepared for its next seal, if the voters have really
    /// prepared it.
    pub(crate) fn prepared_round(&self, index: usize, host: &Host) -> Option<Round> {
        let Quorum { checkpoint, view, .. } =
            host.disk.prepare_quorum(self.seals.next_seal_index(index))?;
        self.is_prepared(host, checkpoint.index, view, checkpoint.id()).then_some(checkpoint.round)
    }
}

/// Whether the prepare quorum that a commit rests on, or a later one, is on disk.
fn has_stored_quorum(host: &Host, record: &VoteRecord) -> bool {
    record.value.is_none_or(|value| {
        host.disk.prepare_quorum(record.index).is_some_and(|quorum| {
            quorum.view > record.view
                || (quorum.view == record.view && quorum.checkpoint.id() == value)
        })
    })
}

/// Whether a vote is for the seal with index `newest` or for an older one.
fn is_for_open_or_older_seal(vote: &Vote, newest: SealIndex) -> bool {
    // Genesis is seal 0, and nobody votes for it.
    (SealIndex(1)..=newest).contains(&vote.index)
}
