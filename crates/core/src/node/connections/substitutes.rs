//! Finds members that answer when those of the dial list do not (`docs/protocol.md` §18).
//!
//! Most ports of a coin's network are closed, so a dial list of eight may have no open one. The node
//! then goes on down the ranking from which the list was drawn, which nobody can steer, until enough
//! members answer. These *substitutes* count like the list for forging and health.
//!
//! The members that answered in one round are the substitutes of the next round. Whenever a member
//! of the new dial list answers, the oldest substitute is dropped. So a node seldom searches, and
//! the lottery still renews its peers.
//!
//! At a launch only the founders are active, so the readers become everybody's substitutes. The
//! readers are busy enough without that. So a node with a reader among its substitutes tries some
//! candidates in each round to replace it. This is called *relief*.

#[cfg(test)]
mod tests;

use crate::p2p::peers::{Peer, Peers};
use crate::types::clock::Monotonic;
use crate::types::endpoint::subnet;
use crate::types::key::PublicKey;

/// How many members should answer, unless forging needs more.
const WANTED: usize = 4;
/// How many members must answer for the rest of the round after a member has closed our connection
/// for lack of room. If we kept looking for `WANTED`, boards would evict each other without end
/// where open ports are scarce.
const WANTED_WHEN_CROWDED: usize = 2;
/// How long the drawn members have to answer before a search begins.
const SEARCH_DELAY_MS: u64 = 2_000;
/// The time between two candidates. It grows fourfold each time that all have been tried.
const CANDIDATE_GAP_MIN_MS: u64 = 250;
const CANDIDATE_GAP_MAX_MS: u64 = 60_000;
/// How often the gap between candidates grows at most. By then it has long reached
/// `CANDIDATE_GAP_MAX_MS`, and further growth would overflow.
const GAP_GROWTHS_MAX: u32 = 8;
/// The most candidates that are dialled at once.
const TRIALS_MAX: usize = 8;
/// A candidate is given up after this time, even if some of its hosts are untried.
const TRIAL_MS_MAX: u64 = 60_000;

/// How many candidates are tried in a round to replace readers. With one port in ten open, that
/// finds three.
const RELIEF_CANDIDATES_MAX: usize = 32;

/// The substitutes of a node, and its search for more.
#[derive(Default)]
pub(super) struct Substitutes {
    /// The members that have answered, oldest first. A lost one stays until it is replaced, since the
    /// fault may be in our own line.
    pub kept: Vec<PublicKey>,
    /// The candidates that are being dialled, and when each is given up.
    pub trials: Vec<(PublicKey, Monotonic)>,
    /// The network's readers, which are replaced first.
    pub readers: Vec<PublicKey>,
    search: Option<Search>,
    is_crowded: bool,
    /// Whether this round's candidates for replacing readers have been tried.
    has_tried_relief: bool,
    /// Whether all candidates have been tried, and too few have answered.
    pub is_exhausted: bool,
}

struct Search {
    /// The candidates that are left, the next one last.
    untried: Vec<PublicKey>,
    /// How often we have begun to go through all candidates.
    passes: u32,
    /// How many candidates have had their turn.
    turns: usize,
    next_trial_at: Monotonic,
    was_alone: bool,
}

impl Substitutes {
    /// Keeps the connected members of the old dial list as substitutes. Call it before the peers
    /// get a new dial list.
    pub(super) fn begin_round(&mut self, peers: &Peers) {
        let drawn = peers.ready().filter(|peer| peer.on_dial_list);
        self.kept.extend(drawn.filter_map(|peer| peer.key));
        self.search = None;
        self.is_crowded = false;
        self.has_tried_relief = false;
    }

    /// When `tick` has work even if no connection changes.
    pub(super) fn due(&self) -> Option<Monotonic> {
        let search = self.search.as_ref()?;
        let waits_for_trials = self.trials.len() >= TRIALS_MAX
            || (search.untried.is_empty() && !self.trials.is_empty());
        let next_trial = (!waits_for_trials).then_some(search.next_trial_at);
        let trial_ends = self.trials.iter().map(|(_, until)| *until);
        trial_ends.chain(next_trial).min()
    }

    /// Keeps the candidates that have answered, lets surplus substitutes go, and picks the next
    /// candidate. `needed` members must be connected for forging. `rank` lists the candidates.
    pub(super) fn tick(
        &mut self,
        now: Monotonic,
        peers: &Peers,
        needed: usize,
        rank: impl FnOnce() -> Vec<PublicKey>,
    ) {
        let wanted = WANTED.max(needed + 1).min(peers.dial_list().count());
        let drawn = peers.ready().filter(|peer| peer.on_dial_list).count();

        self.is_crowded |= self.kept.iter().any(|key| peers.is_full(key));
        self.kept.retain(|key| !peers.is_full(key));
        self.trials.retain(|(key, until)| {
            if peers.member(key).is_some() {
                self.kept.push(*key);
                return false;
            }
            now < *until && !peers.has_tried(key)
        });

        // Readers count as the oldest, so they are the first to go.
        self.kept.sort_by_key(|key| !self.readers.contains(key));
        let connected = drawn + self.keep_newest(peers, wanted.saturating_sub(drawn));
        let enough = if self.is_crowded { WANTED_WHEN_CROWDED.max(needed) } else { wanted };
        if connected < enough.min(wanted) {
            self.search(now, peers, rank);
            return;
        }

        self.is_exhausted = false;
        if self.goes_on_relieving() {
            self.search(now, peers, rank);
        } else {
            self.trials.clear();
            self.search = None;
        }
    }

    /// Whether to search although enough members are connected, because some of them are readers.
    fn goes_on_relieving(&mut self) -> bool {
        if let Some(search) = &self.search
            && search.passes > 0
        {
            let is_nobody_left = search.untried.is_empty() && self.trials.is_empty();
            self.has_tried_relief |= is_nobody_left || search.turns > RELIEF_CANDIDATES_MAX;
        }

        let keeps_reader = self.kept.iter().any(|key| self.readers.contains(key));
        keeps_reader && !self.is_crowded && !self.has_tried_relief
    }

    /// Keeps the `most` newest connected substitutes, one for each subnet, and fills up with lost
    /// ones. Returns how many are connected.
    fn keep_newest(&mut self, peers: &Peers, most: usize) -> usize {
        let mut connected = Vec::new();
        let mut lost = Vec::new();
        let mut subnets = Vec::new();
        for key in self.kept.iter().rev() {
            if peers.dial_list().any(|listed| listed == *key) {
                continue;
            }
            match peers.with_key(key).map(|peer: &Peer| subnet(peer.endpoint.ip)) {
                Some(subnet) if subnets.contains(&subnet) => {}
                Some(subnet) => {
                    subnets.push(subnet);
                    connected.push(*key);
                }
                None if lost.contains(key) => {}
                None => lost.push(*key),
            }
        }

        let connected_count = connected.len().min(most);
        self.kept = connected.into_iter().chain(lost).take(most).collect();
        self.kept.reverse();
        connected_count
    }

    /// Begins a search if none is running, and tries the next candidate when its time has come.
    fn search(&mut self, now: Monotonic, peers: &Peers, rank: impl FnOnce() -> Vec<PublicKey>) {
        let is_alone = peers.masternodes().next().is_none();
        // Dials that failed while we reached nobody say nothing about the others' ports, so the
        // search begins anew once a member is connected.
        if !is_alone && self.search.as_ref().is_some_and(|search| search.was_alone) {
            self.search = None;
            self.is_exhausted = false;
        }

        let search = self.search.get_or_insert(Search {
            untried: Vec::new(),
            passes: 0,
            turns: 0,
            next_trial_at: now.plus(SEARCH_DELAY_MS),
            was_alone: is_alone,
        });
        search.was_alone = is_alone;

        if now < search.next_trial_at || self.trials.len() >= TRIALS_MAX {
            return;
        }

        if search.untried.is_empty() {
            // The next pass begins only when the last trials of this one have ended.
            if !self.trials.is_empty() {
                return;
            }
            let has_tried_everybody = search.passes > 0;
            self.is_exhausted |= has_tried_everybody;
            search.passes += 1;
            search.untried = rank();
            search.untried.retain(|key| peers.dial_list().all(|listed| listed != *key));
            search.untried.reverse();
        }

        let failed_passes = (search.passes - 1).min(GAP_GROWTHS_MAX);
        let gap_ms = CANDIDATE_GAP_MIN_MS * peers.patience(now) * 4_u64.pow(failed_passes);
        search.next_trial_at = now.plus(gap_ms.min(CANDIDATE_GAP_MAX_MS));

        search.turns += 1;
        let Some(candidate) = search.untried.pop() else { return };
        if !self.kept.contains(&candidate) {
            self.trials.push((candidate, now.plus(TRIAL_MS_MAX)));
        }
    }
}
