//! Controls with which a scenario switches off hosts, splits the network and drops votes at a
//! moment that it chooses. A fault plan (`injection.rs`) draws such moments from the seed.

use std::net::IpAddr;
use std::rc::Rc;

use hypernode_core::coin::restarts::stored_restarts;
use hypernode_core::contract::event::{Blame, Input, Output, PeerId};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::seal::Step;

use super::World;
use super::injection::paths_across;
use crate::host::ScheduledCrash;
use crate::network::other_end;

/// The longest time for which a blackout keeps a host down.
const BLACKOUT_MS_MAX: u64 = 5_000;

/// A rule that drops the votes of one step while the connections stay open.
#[derive(Debug, Clone)]
pub(crate) struct VoteDropRule {
    pub index: SealIndex,
    pub step: Step,
    /// For each host, whether the votes sent to it are dropped.
    pub to: Vec<bool>,
    /// For how long votes are dropped, counted from `since`.
    pub for_ms: u64,
    /// When the first matching vote was sent.
    pub since: Option<u64>,
}

impl World {
    /// Cuts a host's power. It stays off until it is started again.
    pub(crate) fn switch_off(&mut self, host: usize) {
        self.trace.record_world_action(self.now, host, "off");
        self.hosts[host].should_run = false;
        if self.hosts[host].supervisor.is_some() {
            self.kill(host, true);
        }
    }

    /// The owner switches a host off. No fault's end and no healing starts it again.
    pub(crate) fn unplug(&mut self, host: usize) {
        self.hosts[host].is_unplugged = true;
        self.switch_off(host);
    }

    pub(crate) fn plug_in(&mut self, host: usize) {
        self.hosts[host].is_unplugged = false;
        self.start_at(host, self.now);
    }

    /// The owner moves a host's database away, and starts the node again.
    pub(crate) fn replace_database(&mut self, host: usize) {
        self.restart(host, 1_000);
        self.hosts[host].disk.wipe();
        self.checks.seals.halted.remove(&host);
    }

    /// The owner presses the button with which a running node fetches the chain again. The shell
    /// carries its trust lists and restarts over.
    pub(crate) fn fetch_chain_again(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let lists = host.node().into_iter().flat_map(|node| node.stored_lists()).cloned();
        let lists = lists.map(Box::new).map(Input::TrustList);
        let restarts = stored_restarts(&host.disk).into_iter().map(Box::new).map(Input::Restart);
        host.recovery_state = lists.chain(restarts).collect();
        host.last_vote_on_lost_chain = host.disk.signed.vote.map(|vote| vote.index);
        self.replace_database(index);
    }

    /// Cuts the power of all running hosts at once. Each starts again within `BLACKOUT_MS_MAX`.
    pub(crate) fn black_out(&mut self) {
        for host in 0..self.hosts.len() {
            if self.hosts[host].supervisor.is_some() {
                self.switch_off(host);
                let at = self.now + self.rng.below(BLACKOUT_MS_MAX);
                self.start_at(host, at);
            }
        }
    }

    /// Ends a host's process, and starts it again after `after_ms`.
    pub(crate) fn restart(&mut self, host: usize, after_ms: u64) {
        self.trace.record_world_action(self.now, host, "restart");
        if self.hosts[host].supervisor.is_some() {
            self.kill(host, false);
        }
        self.start_at(host, self.now + after_ms);
    }

    /// The operator stops a node, which says goodbye to its peers. It stays off until it is started
    /// again.
    pub(crate) fn stop(&mut self, host: usize) {
        self.trace.record_world_action(self.now, host, "stop");
        self.record_member_down(host, true);
        self.hosts[host].should_run = false;
        self.deliver(host, Input::Stopping, 0);
        let now = self.hosts[host].clock.now(self.now);
        if let Some(farewell) = self.hosts[host].node().and_then(|node| node.farewell(now)) {
            self.send(host, &self.net.connections(host), Rc::new(farewell));
        }
        self.send(
            host,
            &self.net.connections(host),
            Rc::new(PeerMessage::Bye(ByeReason::Stopping)),
        );
        for peer in self.net.connections(host) {
            self.close(peer, Blame::None);
        }
        self.kill(host, false);
    }

    /// Freezes a host's process, as SIGSTOP or a stalled disk does. Its connections stay open.
    pub(crate) fn freeze(&mut self, host: usize) {
        self.trace.record_world_action(self.now, host, "freeze");
        self.hosts[host].frozen_inputs.get_or_insert_default();
    }

    /// Lets a frozen process go on. It reads one connection after the other, so it does not see
    /// their frames in the order in which they came.
    pub(crate) fn thaw(&mut self, host: usize) {
        self.trace.record_world_action(self.now, host, "thaw");
        let mut waiting = self.hosts[host].frozen_inputs.take().unwrap_or_default();
        let shuffle = self.rng.next_u64();
        waiting.sort_by_key(|(input, _)| connection_of(input).map(|peer| peer.0 ^ shuffle));
        for (input, frame) in waiting {
            self.deliver(host, input, frame);
        }
    }

    /// Takes a host's internet connection down or up. The host keeps running, and no node is
    /// notified.
    pub(crate) fn set_internet_down(&mut self, host: usize, is_dead: bool) {
        if self.hosts[host].is_internet_down == is_dead {
            return;
        }
        self.hosts[host].is_internet_down = is_dead;

        let sides: Vec<_> = (0..self.hosts.len()).map(|other| usize::from(other == host)).collect();
        if is_dead {
            self.record_member_down(host, false);
            self.partition(&sides, false);
        } else {
            self.heal_partition(&sides);
            self.record_member_up(host);
        }
    }

    /// Sends a message from a host to all its peers, bypassing its node.
    pub(crate) fn broadcast(&mut self, host: usize, message: PeerMessage) {
        let peers = self.ready_peers(host);
        self.apply_outputs(host, vec![Output::Send { peers, message: Rc::new(message) }]);
    }

    /// Gives a host a new IP address. Its old connections fall silent, and neither end is notified.
    pub(crate) fn change_address(&mut self, host: usize, ip: IpAddr) {
        self.trace.record_world_action(self.now, host, "move");
        self.hosts[host].endpoint.ip = ip;
        for peer in self.net.connections(host) {
            self.net.drop_frames(peer);
            self.net.drop_frames(other_end(peer));
        }
        for peer in self.net.relayed_by(host) {
            self.net.drop_frames(peer);
        }
    }

    pub(crate) fn schedule_crash(&mut self, host: usize, crash: ScheduledCrash) {
        self.hosts[host].crash = Some(crash);
    }

    /// Partitions the network. `sides` has the side of each host. If `resets` is set, connections
    /// across the partition end at once and lose their frames in flight. Otherwise they time out.
    pub(crate) fn partition(&mut self, sides: &[usize], resets: bool) {
        self.trace.record_world_action(self.now, 0, "split");
        let paths = paths_across(sides);
        self.cut_paths(&paths);
        if resets {
            self.reset_paths(&paths);
        }
    }

    /// Heals a partition that `partition` has made.
    pub(crate) fn heal_partition(&mut self, sides: &[usize]) {
        self.trace.record_world_action(self.now, 0, "rejoin");
        self.heal_paths(&paths_across(sides));
    }

    /// Drops the votes of one step to the hosts in `to`, for `for_ms` from the first vote on.
    pub(crate) fn drop_votes(&mut self, index: SealIndex, step: Step, to: Vec<bool>, for_ms: u64) {
        self.vote_drop_rules.push(VoteDropRule { index, step, to, for_ms, since: None });
    }

    /// Whether a scenario drops this message on the connection `peer`.
    pub(super) fn should_drop(&mut self, message: &PeerMessage, peer: PeerId) -> bool {
        if self.vote_drop_rules.is_empty() {
            return false;
        }
        let to = self.net.remote_host(peer);
        let now = self.now;
        let mut lost = 0;
        for rule in &mut self.vote_drop_rules {
            let votes = count_matching_votes(message, rule);
            if votes == 0 {
                continue;
            }
            let since = *rule.since.get_or_insert(now);
            if rule.to[to] && now < since + rule.for_ms {
                lost += votes;
            }
        }
        self.votes_lost += lost;
        lost > 0
    }
}

/// The connection from which an input was read.
fn connection_of(input: &Input) -> Option<PeerId> {
    let (Input::Received { peer, .. } | Input::Disconnected { peer, .. }) = input else {
        return None;
    };
    Some(*peer)
}

/// Counts the votes in a message that match `rule`, including those in a prepare quorum.
fn count_matching_votes(message: &PeerMessage, rule: &VoteDropRule) -> u64 {
    let mut quorum = None;
    if let PeerMessage::Prepared(prepared) = message {
        quorum = Some(&**prepared);
    }
    if let PeerMessage::Proposal(proposal) = message {
        quorum = proposal.prepared.as_ref();
    }
    let in_quorum = match quorum {
        Some(quorum) if quorum.checkpoint.index == rule.index && rule.step == Step::Prepare => {
            quorum.signatures.len()
        }
        Some(_) | None => 0,
    };
    let single = message
        .votes()
        .iter()
        .filter(|vote| vote.index == rule.index && vote.step == rule.step)
        .count();
    (single + in_quorum) as u64
}
