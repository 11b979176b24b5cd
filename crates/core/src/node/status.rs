//! Collects the status of the node from its parts, for commands and the API.

use std::collections::BTreeSet;

use super::Node;
use super::members::SwitchStatus;
use crate::contract::registry_status::RegistryStatus;
use crate::contract::status::{
    BeatStatus, ClockStatus, FreshReadError, RulesStatus, Status, TipStatus, UpdateStatus,
};
use crate::fetch::fresh;
use crate::rules::beats::Beats;
use crate::types::clock::{Monotonic, Now, Slot};
use crate::types::key::PublicKey;
use crate::types::name::{Name, title};

/// How many pieces of evidence a status lists.
const EVIDENCE_SHOWN_MAX: usize = 64;
/// How many leaving members a status names.
const LEAVING_MEMBERS_SHOWN_MAX: usize = 16;
/// For this long after a start, missing voters are assumed to be still connecting.
const STARTUP_CONNECT_GRACE_MS: u64 = 20_000;

impl Node {
    /// The state of a node at this moment.
    pub fn status(&self, now: Now) -> Status {
        let Node { replica, storage, signing, connections, availability, members, .. } = self;
        let at = replica.network.clock.at(now.wall);
        Status {
            network: replica.network.name.clone(),
            address: replica.own_address.to_string(),
            name: replica.names().at(&replica.own_address),
            public_key: replica.key.public(),
            applicants: self.applicants(now),
            masternode: replica.is_masternode(),
            standing: Some(replica.blocks.membership_status()),
            leaving: self.leaving_members(),
            alerts: Some(availability.watchers().status(
                now,
                availability.presence(),
                replica.names(),
            )),
            time: now.wall,
            uptime_ms: now.mono.since(replica.started_at),
            slot_ms: replica.network.clock.slot_ms,
            round_ms: replica.network.clock.round_ms(),
            round: at.map(|(round, _)| round),
            slot: at.map(|(_, slot)| slot),
            seal_slot: at.is_some_and(|(_, slot)| !replica.network.clock.is_forging(slot)),
            juror: replica.blocks.present_juror(now),
            tip: self.tip_status(),
            seal: signing
                .consensus()
                .status(now, replica.chain(), &|voter| self.is_running(voter, now)),
            ledger: members
                .ledger()
                .status(at.map(|(round, _)| round), signing.consensus().registry_mismatch()),
            sync: replica.blocks.sync().status(
                replica.chain(),
                storage.is_behind(replica, now.mono),
                now.mono.since(availability.progress().last_progress_at),
            ),
            rules: self.rules_status(now),
            beats: self.beat_status(now.mono),
            kept: Some(storage.status(replica)),
            disk: None,
            peers: self.peer_counts(now.mono),
            ports: connections.reachability().status(),
            wrong_name: connections.reachability().host_name_mismatch(),
            unreached: self.unreached(),
            unreached_peers: replica.peers.unreached_entry_points(),
            mempool: replica.blocks.mempool().status(),
            duties: signing.schedule().status(now.wall, &replica.network, replica.chain()),
            clock: self.clock_status(now),
            sign_state: signing.double_sign().status(signing.sign_state()),
            halt: replica.blocks.halt().status(),
            update: self.software_update_status(now),
            refused_signature: signing.schedule().refused_signature_count(),
            evidence: replica.blocks.evidence().list(
                replica.chain().state(),
                replica.names(),
                EVIDENCE_SHOWN_MAX,
            ),
            evidence_count: u64::try_from(replica.blocks.evidence().count()).unwrap_or(u64::MAX),
            seal_conflicts: replica.blocks.conflicts().list(),
            chain_tips: u32::try_from(replica.chain().tip_count()).unwrap_or(u32::MAX),
            refused_blocks: replica
                .blocks
                .refused_blocks()
                .iter()
                .map(|(code, count)| ((*code).to_owned(), *count))
                .collect(),
        }
    }

    /// How this node learns who is registered. `None` on a network without a PoW ledger.
    pub fn registry_status(&self, now: Now) -> Option<RegistryStatus> {
        let has_ledger = !self.replica.is_membership_by_vote();
        has_ledger.then(|| self.members.registry.status(&self.replica, now))
    }

    /// Which version of the rules holds. `None` if peers do not serve this non-member, so that its
    /// state is out of date.
    pub fn rules_status(&self, now: Now) -> Option<RulesStatus> {
        self.members.rules_status(&self.replica, &self.storage, now)
    }

    /// How far the network is on its way to the switch (§22). `None` under rules 1.
    pub fn rule_switch_status(&self, now: Now) -> Option<SwitchStatus> {
        self.members.switch_status(&self.replica, now)
    }

    /// Why a fresh read has just failed.
    pub fn fresh_read_failure(&self, now: Now) -> FreshReadError {
        let replica = &self.replica;
        let voters = replica.blocks.certificates().electorate();
        let members = replica.member_peers().filter_map(|peer| peer.key);
        let connected: BTreeSet<PublicKey> = members.chain([replica.key.public()]).collect();
        if fresh::is_quorum(voters, connected.iter()) {
            return FreshReadError::NoAnswer;
        }

        if now.mono.since(replica.started_at) < STARTUP_CONNECT_GRACE_MS {
            return FreshReadError::Connecting;
        }
        if replica.sealed_state().rule_set().has_rules_2()
            && self.availability.lacks_online_quorum(replica)
        {
            return FreshReadError::VotersAway;
        }

        let presence = self.availability.presence();
        let keys = voters.voters().iter().map(|voter| &voter.public_key);
        let maybe_running = keys.filter(|key| {
            let is_silent = presence.away(key).is_some() || presence.is_state_unknown(key);
            connected.contains(key) || (!presence.was_lost_lately(key, now.mono) && !is_silent)
        });
        if fresh::is_quorum(voters, maybe_running) {
            FreshReadError::NotConnected
        } else {
            FreshReadError::Connecting
        }
    }

    /// Whether a voter is known to be running. In a large network we are connected with few
    /// of them. The others must have sent a heartbeat since the first unsealed round has ended.
    fn is_running(&self, voter: &PublicKey, now: Now) -> bool {
        let replica = &self.replica;
        let is_in_sight = replica.peers.is_small_network()
            || replica.peers.member(voter).is_some()
            || *voter == replica.key.public();

        let present = replica.voting_round(now);
        let unsealed = replica.chain().seals().certified_round_seal().round.next();
        let mut rounds =
            [present, present.previous()].into_iter().filter(|round| *round > unsealed);

        self.availability.is_answering(replica, voter, now.mono)
            && (is_in_sight || rounds.any(|round| replica.has_heartbeat(voter, round)))
    }

    /// The names of those who want to join, if we can vote on them and have not done so.
    fn applicants(&self, now: Now) -> Vec<Name> {
        if !self.replica.is_eligible_sender() {
            return Vec::new();
        }
        let declined = self.declined_applicants(now);
        let requests = self.join_requests().map(|invited| &invited.request);
        let unanswered = requests.filter(|request| {
            !self.is_for_admitting(&request.applicant) && !declined.contains(&request.applicant)
        });
        unanswered.map(|request| request.name).collect()
    }

    fn leaving_members(&self) -> Vec<String> {
        let leaving = self.replica.sealed_state().leaving.iter().take(LEAVING_MEMBERS_SHOWN_MAX);
        let names = self.replica.names();
        leaving
            .map(|member| title(names.at(&member.address), &member.address.to_string()))
            .collect()
    }

    /// Whether this version is too old for the rounds to come.
    fn software_update_status(&self, now: Now) -> Option<UpdateStatus> {
        let state = self.replica.sealed_state();
        if let Some(parameter) = state.unknown_parameter(&self.replica.network) {
            let (round, _) = self.replica.network.clock.at(now.wall)?;
            // The next round has the parameter as soon as a block of this one names the seal.
            let first = if self.replica.knows_rules_of(round) { round.next() } else { round };
            let since = Some(self.replica.network.clock.start_of(first, Slot(0)));
            return Some(UpdateStatus { parameter, since });
        }
        let parameter = state.unknown_parameter_wanted(&self.replica.network)?;
        Some(UpdateStatus { parameter, since: None })
    }

    fn clock_status(&self, now: Now) -> ClockStatus {
        let replica = &self.replica;
        let distrust = self.signing.timekeeper().distrust();
        ClockStatus {
            trusted: distrust.is_none(),
            distrust,
            synchronised: now.synchronised,
            peers_offset_ms: replica.peers.clock_offset_ms(now),
            behind: replica.peers.is_clock_behind(now),
        }
    }

    fn tip_status(&self) -> TipStatus {
        let tip = self.replica.chain().tip();
        TipStatus {
            point: tip.point,
            round: tip.at.map(|(round, _)| round),
            slot: tip.at.map(|(_, slot)| slot),
            weight: tip.weight,
            seal: tip.seal.index,
        }
    }

    fn beat_status(&self, now: Monotonic) -> Option<BeatStatus> {
        let Node { replica, signing, availability, .. } = self;
        let beat_rounds = Beats::decided(replica.sealed_state(), &replica.network)?.rounds();
        let waiting = replica.blocks.mempool().oldest_waiting_round();
        let unsealed = availability.progress().unsealed_since;
        let waiting_since = waiting.into_iter().chain(unsealed).min();
        Some(BeatStatus {
            beat_rounds,
            waiting_since,
            awaits_vote: signing
                .wake_heartbeats()
                .has_not_voted_since_start(signing.sign_state().vote),
            lacks_voters: !availability.has_answering_quorum(replica, now),
        })
    }
}
