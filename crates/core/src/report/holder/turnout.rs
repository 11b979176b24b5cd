//! Counts the voters that run, for the margin of the quorum.
//!
//! That takes several passes over the members, and a card's light asks for the node's health all
//! day. So the count is cached until the seal changes, or what this node knows beyond the seal.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::HolderInputs;
use crate::coin::registry::payees::LargePayee;
use crate::report::held_back::is_held_back;
use crate::rules::beats::Beats;
use crate::rules::voters;
use crate::types::checkpoint::Voter;
use crate::types::clock::Round;
use crate::types::key::PublicKey;
use crate::types::memo::Memo;
use crate::types::point::SealRef;

/// What the holder's answers keep of their passes over all members.
#[derive(Default)]
pub(crate) struct CachedCounts {
    turnout: Memo<Exceptions, Turnout>,
    /// The tickets of all members in a round.
    pub(super) tickets: Memo<(SealRef, Round), u64>,
    pub large_payees: Memo<SealRef, Vec<LargePayee>>,
}

/// The key of the cached count: a seal, and the members whose state the seal does not show.
#[derive(PartialEq)]
struct Exceptions {
    seal: SealRef,
    down: Vec<PublicKey>,
    /// The voided members that run. Blocks take no heartbeats of them.
    voided: Vec<PublicKey>,
    not_voting: Vec<PublicKey>,
}

/// The voters, by whether they were heard lately.
pub(super) struct Turnout {
    pub weight: u64,
    pub heard: RunningVoters,
    /// The voters that were not heard, and are not known to be down.
    pub unheard: Vec<Voter>,
    pub missing_weight: Option<u64>,
}

/// Sums over voters that run.
#[derive(Clone, Copy, Default)]
pub(super) struct RunningVoters {
    /// How many of them vote, their weight, and that of the heaviest.
    pub count: u64,
    pub weight: u64,
    pub heaviest: u64,
    /// How many more run, but do not vote.
    pub mute: u64,
}

impl HolderInputs<'_> {
    pub(super) fn turnout(&self) -> Rc<Turnout> {
        let HolderInputs { presence, status, .. } = self;
        let own = [status.public_key];
        let not_voting = self.mute.iter().chain(&own).filter(|key| self.would_not_vote(key));

        let voided = self.voided_that_run();
        let exceptions = Exceptions {
            seal: self.seal,
            down: presence.doubtful().filter(|key| presence.is_down(key)).copied().collect(),
            voided: voided.clone(),
            not_voting: not_voting.copied().collect(),
        };
        self.counts.turnout.get(exceptions, || self.count_turnout(&self.heard_lately(&voided)))
    }

    /// Sums up the voters that were heard lately, and the voters that are back although no seal
    /// shows that yet.
    pub(super) fn running_voters(&self, turnout: &Turnout) -> RunningVoters {
        let back = turnout.unheard.iter().filter(|voter| (self.is_back)(&voter.public_key));
        back.fold(turnout.heard, |sums, voter| self.add_running(sums, voter))
    }

    /// The voters that [`Self::running_voters`] does not count.
    pub(crate) fn missing_voters(&self) -> Vec<Voter> {
        let heard = self.heard_lately(&self.voided_that_run());
        let voters = self.state.voters.iter().filter(|Voter { public_key: key, .. }| {
            let runs = heard.contains(key) || (!self.presence.is_down(key) && (self.is_back)(key));
            !runs || self.would_not_vote(key)
        });
        voters.copied().collect()
    }

    fn voided_that_run(&self) -> Vec<PublicKey> {
        let HolderInputs { state, presence, .. } = self;
        let voided = state.voids.iter().filter_map(|address| {
            let at = state.heard.binary_search_by(|member| member.address.cmp(address)).ok()?;
            let key = state.heard[at].public_key;
            (*address == self.address || presence.is_there(&key)).then_some(key)
        });
        voided.collect()
    }

    fn count_turnout(&self, present: &BTreeSet<PublicKey>) -> Turnout {
        let state = self.state;
        let (heard, mut unheard): (Vec<Voter>, Vec<Voter>) =
            state.voters.iter().partition(|voter| present.contains(&voter.public_key));
        unheard.retain(|voter| !self.presence.is_down(&voter.public_key));

        Turnout {
            weight: state.voters.iter().map(|voter| u64::from(voter.weight)).sum(),
            heard: heard
                .iter()
                .fold(RunningVoters::default(), |sums, voter| self.add_running(sums, voter)),
            unheard,
            missing_weight: voters::missing_weight(self.network, state, &|key: &PublicKey| {
                present.contains(key)
            }),
        }
    }

    fn add_running(&self, mut sums: RunningVoters, voter: &Voter) -> RunningVoters {
        if self.would_not_vote(&voter.public_key) {
            sums.mute += 1;
        } else {
            sums.count += 1;
            sums.weight += u64::from(voter.weight);
            sums.heaviest = sums.heaviest.max(voter.weight.into());
        }
        sums
    }

    fn would_not_vote(&self, voter: &PublicKey) -> bool {
        if *voter == self.status.public_key {
            is_held_back(self.status) || self.seals_until_vote.is_some()
        } else {
            self.mute.binary_search(voter).is_ok()
        }
    }

    /// The members that have shown lately that they run. In a large network we are connected with
    /// few of them, but the chain has the heartbeats of all. A heartbeat may slip into the next
    /// round.
    fn heard_lately(&self, voided_that_run: &[PublicKey]) -> BTreeSet<PublicKey> {
        let HolderInputs { state, presence, .. } = self;
        // Between beats, nobody has to send a heartbeat.
        let last_beat =
            Round(state.round.0 - state.round.0 % Beats::of(state, self.network).rounds());
        let since = last_beat.min(state.round.previous());

        let heard = state.heard.iter().filter(|member| {
            if state.is_void(&member.address) {
                return voided_that_run.contains(&member.public_key);
            }
            // Founders count as heard at genesis, whether or not they have ever run.
            member.last_round >= since
                && state.figures.of(&member.address).is_some_and(|figures| figures.rounds > 0)
        });
        // Among thousands, sorting them first is several times as fast as inserting each.
        heard.map(|member| member.public_key).filter(|key| !presence.is_down(key)).collect()
    }
}
