//! Gathers from the parts of the node all that its health depends on.

use std::rc::Rc;

use super::Node;
use crate::coin::registry::payees::LargePayee;
use crate::contract::status::Status;
use crate::report::facts::{BoardFacts, Facts, SpaceFacts};
use crate::report::holder::{HolderInputs, HolderStatus};
use crate::types::clock::Now;
use crate::types::network::Source;

impl Facts {
    /// All that the core knows at this moment. The shell adds `board`.
    pub fn gather(node: &Node, now: Now) -> Facts {
        let status = node.status(now);
        let has_ledger = node.replica.network.source == Source::Ledger;
        let outdated = node.replica.peers.outdated_members(now.mono);

        Facts {
            calendar: has_ledger.then(|| node.signing.calendar(&node.replica, now)),
            admission: node.own_admission(),
            holder: node.holder_answers(&status),
            lacks_quorum: node.lacks_quorum(&status),
            is_chain_full: node.replica.chain().is_full(),
            seals_until_vote: node.seals_until_vote(&status),
            has_only_ipv6: node.connections.reachability().has_only_ipv6(),
            outdated_members: outdated
                .map(|(key, version)| (node.replica.display_name(&key), version))
                .collect(),
            ports: node.port_facts(),
            reorganisation: node.ledger().reorganisation(),
            space: node.space_facts(),
            trust: node.trust_facts(now),
            restore: node.restore_progress().map(|progress| progress.stage),
            board: BoardFacts::default(),
            status,
        }
    }
}

/// A lone voter needs only moments for a seal, so after this long it is stuck.
const LONE_SEAL_STUCK_MS: u64 = 60_000;

impl Node {
    /// Whether the only member has voted on seals that its database has lost. Nobody else has them, and
    /// its sign state keeps it from making others in their place. Without any seal, a founder cannot
    /// know from its database that it is the only member.
    pub fn has_lost_own_seals(&self, now: Now) -> bool {
        let replica = &self.replica;
        let chain = replica.chain();
        let Some(vote) = self.signing.sign_state().vote else { return false };
        let adopted = chain.seals().adopted().index;
        if vote.index <= adopted {
            return false;
        }

        let registry = &replica.sealed_state().registry;
        let is_only_member = replica.member_peers().next().is_none()
            && registry.iter().all(|member| member.address == replica.own_address);
        if !is_only_member {
            return false;
        }
        if vote.index > adopted + 1 {
            return true;
        }

        let open = self.signing.consensus().status(now, chain, &|_| false).open;
        vote.lock.is_some() && open.is_some_and(|seal| seal.open_ms >= LONE_SEAL_STUCK_MS)
    }

    /// The reward addresses behind which the newest seal has too much of the weight.
    pub fn large_payees(&self) -> Rc<Vec<LargePayee>> {
        let sealed = self.replica.chain().sealed();
        self.holder_counts
            .large_payees
            .get(sealed.seal, || LargePayee::find(&sealed.state.registry))
    }

    /// Whether too few voters answer for a seal, at the moment of a status.
    pub(crate) fn lacks_quorum(&self, status: &Status) -> bool {
        let now = self.replica.started_at.plus(status.uptime_ms);
        !self.availability.has_answering_quorum(&self.replica, now)
    }

    /// How many more seals must come before we can vote again, once we are up to date. A node that
    /// is catching up has also voted on seals that it lacks, but that ends in a moment.
    fn seals_until_vote(&self, status: &Status) -> Option<u64> {
        let replica = &self.replica;
        let ours = replica.chain().certified_seal();
        let is_up_to_date = !replica.chain().is_behind()
            && replica.member_peers().any(|peer| peer.tip.is_some_and(|tip| tip.seal == ours));
        if !status.masternode || !is_up_to_date {
            return None;
        }
        self.signing.seals_until_vote(replica)
    }

    pub(crate) fn space_facts(&self) -> SpaceFacts {
        let evicted_below = self.storage.evicted_below();
        SpaceFacts { evicted_below, ..self.reserve.facts(&self.replica) }
    }

    /// The answers for the holder at the moment of a status. `None` on a network without a ledger.
    pub(crate) fn holder_answers(&self, status: &Status) -> Option<HolderStatus> {
        if self.replica.network.source != Source::Ledger {
            return None;
        }
        let registry = self.registry_status(self.moment_of(status))?;
        Some(self.with_holder_inputs(status, |inputs| HolderStatus::new(inputs, registry)))
    }

    /// Gives `answer` all that the holder's answers are made from, at the moment of a status.
    pub(super) fn with_holder_inputs<T>(
        &self,
        status: &Status,
        answer: impl FnOnce(&HolderInputs) -> T,
    ) -> T {
        let Node { replica, connections, availability, members, .. } = self;
        let now = self.moment_of(status);
        let inquiry = members.inquiry();
        let (own_ip, port) = connections.own_ipv4_and_port(replica);

        let inputs = HolderInputs {
            network: &replica.network,
            address: replica.own_address,
            status,
            seal: replica.chain().sealed().seal,
            state: replica.sealed_state(),
            counts: &self.holder_counts,
            presence: availability.presence(),
            is_back: &|voter| {
                let has_heartbeat =
                    status.round.is_some_and(|round| replica.has_heartbeat(voter, round));
                *voter == status.public_key
                    || replica.peers.member(voter).is_some()
                    || has_heartbeat
            },
            mute: &self.signing.consensus().mute_voters.list(),
            is_refused: &|entry| self.signing.earning().refuses(entry, inquiry.intended(), replica),
            are_heartbeats_lost: self.signing.earning().are_heartbeats_lost(replica),
            is_chain_full: replica.chain().is_full(),
            seals_until_vote: self.seals_until_vote(status),
            intended: inquiry.intended(),
            view: inquiry.view(members.ledger(), now),
            own_tip: members.ledger().readable_tip(),
            is_own_ledger_fresh: members.ledger().is_fresh(now),
            answering_readers: inquiry.answering_readers(now.mono),
            last_seen_height: inquiry.last_seen_height(),
            observed_ip: inquiry.observed_ip(own_ip),
            port,
            has_only_ipv6: connections.reachability().has_only_ipv6(),
        };
        answer(&inputs)
    }
}
