//! What the node says about itself: its status, and lists of peers, messages and so on. Commands and API read them.

use std::rc::Rc;

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::status::BeatStatus;
use crate::contract::status::{
    BannedPeer, ClockStatus, EndedPeer, PeerCounts, PeerStatus, PoolEntry, Status, TipStatus,
    UnreachedMember, UpdateStatus,
};
use crate::contract::tables::{self, Reader};
use crate::p2p::peers::MemberAddresses;
use crate::records::index::RecordIndex;
use crate::records::proofs;
use crate::rules::beats::Beats;
use crate::rules::decisions::{self, Ballots};
use crate::rules::names::Names;
use crate::rules::plan::Plan;
use crate::rules::proof::Proof;
use crate::rules::quorum::is_two_thirds;
use crate::rules::sealed::{Heard, SealedState};
use crate::types::address::Address;
use crate::types::checkpoint::Voter;
use crate::types::clock::{Height, Monotonic, Now, Round, Slot};
use crate::types::hash::TxId;
use crate::types::key::PublicKey;
use crate::types::name::title;
use crate::types::network::{Listed, Parameter};
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;
use crate::validator::duty;

/// How many pieces of evidence are listed.
const EVIDENCE_SHOWN_MAX: usize = 64;
const LEAVING_SHOWN_MAX: usize = 16;

/// When the node has last made progress, and since when it is apart from others. `monitor/health.rs` judges from this whether
/// the node is stuck or on a fork of its own.
pub(super) struct Progress {
    /// Our tip, the index of our newest certificate, and whether we lack blocks; and when one of these has changed last.
    position: (Point, u64, bool),
    moved_at: Monotonic,
    /// Since when at most half of the connected masternodes on our dial list share our tip.
    apart_since: Option<Monotonic>,
    /// `Peers::changes` when we last compared our tip with theirs: most events change neither, and this runs after each.
    compared: Option<u64>,
    /// The round of the first block that we have held without a seal.
    unsealed_since: Option<Round>,
}

impl Progress {
    pub(super) fn new(tip: Point, certified: u64, now: Monotonic) -> Progress {
        Progress {
            position: (tip, certified, false),
            moved_at: now,
            apart_since: None,
            compared: None,
            unsealed_since: None,
        }
    }
}

impl Node {
    /// Proves that the block of a height holds a message. Nothing when it does not, or when no seal covers it yet.
    pub fn prove(&self, db: &dyn Reader, height: Height, id: &TxId) -> Option<Proof> {
        proofs::prove(db, &self.network, self.chain.adopted(), (height, id))
    }

    /// The same with the first seal over the block, if its voters vouch for a time. Otherwise with the newest.
    pub fn prove_with_time(&self, db: &dyn Reader, height: Height, id: &TxId) -> Option<Proof> {
        let first = proofs::first_seal_over(db, height, self.chain.adopted().index);
        let timed = first.filter(|seal| seal.vouched_time().is_some());
        let proof = timed.and_then(|seal| proofs::prove(db, &self.network, &seal, (height, id)));
        proof.or_else(|| self.prove(db, height, id))
    }

    /// Which blocks hold records.
    pub fn record_index(&self) -> &RecordIndex {
        &self.record_index
    }

    /// Up to here nothing changes any more: the height of the newest seal that we have adopted.
    pub fn sealed_height(&self) -> Height {
        self.chain.adopted().height
    }

    /// The state of the node at this moment.
    pub fn status(&self, now: Now) -> Status {
        let at = self.network.clock.at(now.wall);
        let distrust = self.timekeeper.distrust();
        Status {
            network: self.network.name.clone(),
            address: self.own.to_string(),
            name: self.names().at(&self.own),
            public_key: self.key.public(),
            applicants: self.applicants(),
            masternode: self.is_masternode(),
            standing: Some(self.standing()),
            leaving: self.leaving(),
            alerts: Some(self.watchers.status(now, &self.presence, self.names())),
            time: now.wall,
            uptime_ms: now.mono.since(self.started),
            slot_ms: self.network.clock.slot_ms,
            round_ms: self.network.clock.round_ms(),
            round: at.map(|(round, _)| round),
            slot: at.map(|(_, slot)| slot),
            seal_slot: at.is_some_and(|(_, slot)| !self.network.clock.is_forging(slot)),
            juror: self.present_juror(now),
            tip: self.tip_status(),
            seal: self.consensus.status(now, &self.chain),
            ledger: self
                .ledger
                .status(at.map(|(round, _)| round), self.consensus.registry_mismatch()),
            sync: self.sync.status(
                &self.chain,
                self.is_behind(now.mono),
                now.mono.since(self.progress.moved_at),
            ),
            rules: self.rules_status(now),
            beats: self.beat_status(),
            kept: Some(self.kept_status()),
            disk: None,
            peers: self.peer_counts(now.mono),
            ports: self.reachability.status(),
            wrong_name: self.reachability.wrong_name(),
            unreached: self.unreached(),
            unreached_peers: self.peers.unreached_entry_points(),
            mempool: self.mempool.status(),
            duties: self.duty.status(now.wall, &self.network, &self.chain),
            clock: ClockStatus {
                trusted: distrust.is_none(),
                distrust,
                synchronised: now.synchronised,
                peers_offset_ms: self.peers.clock_offset_ms(now),
                behind: self.peers.is_clock_behind(now),
            },
            sign_state: self.double_sign.status(&self.signed),
            halt: self.halt.status(),
            update: self.update_status(now),
            refused_signature: self.duty.refused_signature(),
            evidence: self.evidence.list(self.chain.state(), self.names(), EVIDENCE_SHOWN_MAX),
            evidence_count: u64::try_from(self.evidence.count()).unwrap_or(u64::MAX),
            seal_conflicts: self.conflicts.list(),
            chain_tips: u32::try_from(self.chain.tip_count()).unwrap_or(u32::MAX),
            refused_blocks: self
                .refused_blocks
                .iter()
                .map(|(code, count)| ((*code).to_owned(), *count))
                .collect(),
        }
    }

    /// All connections, in the order of their numbers.
    pub fn peers(&self, now: Now) -> Vec<PeerStatus> {
        self.peers.all().map(|peer| peer.status(now, self.names())).collect()
    }

    /// The members that we dial and are not connected with, and why not.
    pub fn unreached(&self) -> Vec<UnreachedMember> {
        self.peers.unreached(self.names())
    }

    /// The peers that have proven who they are.
    pub fn ready_peers(&self) -> Vec<PeerId> {
        self.peers.ready().map(|peer| peer.id).collect()
    }

    /// Whether a peer has proven to be a masternode.
    pub fn is_masternode_peer(&self, peer: PeerId) -> bool {
        self.peers.get(peer).is_some_and(|peer| peer.masternode)
    }

    /// Where masternodes are registered.
    pub fn member_addresses(&self) -> &MemberAddresses {
        self.peers.member_addresses()
    }

    /// The last connections that have ended, and why, the newest first.
    pub fn ended(&self, now: Now) -> Vec<EndedPeer> {
        self.peers.disconnects().status(now.mono, self.names())
    }

    /// The peers banned last, the newest ban first.
    pub fn banned(&self, now: Now) -> Vec<BannedPeer> {
        self.peers.banned(now.mono, self.names())
    }

    /// Messages waiting for a block, at most `limit`.
    pub fn mempool(&self, limit: usize) -> Vec<PoolEntry> {
        self.mempool.list(self.names(), limit)
    }

    /// A checkpoint for the network file, with which operators can go on when too many voters are gone for good (§2). It is
    /// about the last block up to `round`. Its voters are the masternodes that were heard since `seen_since`.
    pub fn listing(
        &self,
        round: Round,
        seen_since: Round,
        settings: &[(Parameter, u32)],
        db: &dyn Reader,
    ) -> Option<Listed> {
        self.chain.listing(round, seen_since, settings, db)
    }

    /// The checkpoint with which all members but these go on, when these are gone for good. Every node computes the same one, whenever it
    /// is asked: it seals the first round with blocks after the last seal. Nothing until that round is over.
    pub fn listing_without(&self, gone: &[Address], now: Now, db: &dyn Reader) -> Option<Listed> {
        let height = self.chain.sealed().checkpoint.height.next();
        let first = tables::header(db, &Point { height, hash: tables::main_hash(db, height)? })?;
        let round = first.header.header.round;
        let state = self.sealed_state();
        let stays =
            |hn: &Heard| !gone.contains(&hn.address) && state.may_send(&hn.address, &self.network);
        let is_over = now.wall >= self.chain.finish_of(round);
        is_over.then(|| self.chain.listing_of(round, stays, &[], db)).flatten()
    }

    /// What people call the members.
    pub fn names(&self) -> Names<'_> {
        Names { network: &self.network, state: Some(self.sealed_state()) }
    }

    /// Our public key.
    pub fn public_key(&self) -> PublicKey {
        self.key.public()
    }

    /// The address of our key.
    pub fn address(&self) -> Address {
        self.own
    }

    /// The plan of a round, if this seal is its anchor. Nothing if we do not have the state at that seal, or no longer.
    pub fn plan(&self, seal: &SealRef, round: Round) -> Option<Rc<Plan>> {
        self.chain.plan_from(seal, round)
    }

    /// The state of the newest seal whose block our chain has.
    pub fn sealed_state(&self) -> &SealedState {
        &self.chain.sealed().state
    }

    /// The ballots of all members in the newest sealed state, and our own as it is now.
    pub fn ballots(&self, now: Now) -> Ballots {
        let state = self.sealed_state();
        let mut ballots: Ballots =
            state.ballots.iter().map(|ballot| (ballot.member, ballot.choices.clone())).collect();
        let round = self.network.clock.at(now.wall).map_or(state.round, |(round, _)| round);
        let mut own = self.ballot.decisions();
        own.extend(self.ballot.whole(self.chain.sealed(), round, &self.network));
        own.sort_unstable();
        own.dedup();
        decisions::cast(&mut ballots, self.key.public(), round, &own);
        ballots
    }

    /// A message that waits for a block, by its id.
    pub fn waiting(&self, id: &TxId) -> Option<&Tx> {
        self.mempool.waiting_tx(id)
    }

    fn leaving(&self) -> Vec<String> {
        let leaving = self.sealed_state().leaving.iter().take(LEAVING_SHOWN_MAX);
        leaving.map(|hn| title(self.names().at(&hn.address), &hn.address.to_string())).collect()
    }

    /// Whether this version is too old for the rounds to come.
    fn update_status(&self, now: Now) -> Option<UpdateStatus> {
        let state = self.sealed_state();
        if let Some(parameter) = state.unknown_parameter(&self.network) {
            let (round, _) = self.network.clock.at(now.wall)?;
            // The next round has the parameter as soon as a block of this one names the seal.
            let first = if self.knows_rules_of(round) { round.next() } else { round };
            let since = Some(self.network.clock.start_of(first, Slot(0)));
            return Some(UpdateStatus { parameter, since });
        }
        let parameter = state.unknown_parameter_wanted(&self.network)?;
        Some(UpdateStatus { parameter, since: None })
    }

    fn tip_status(&self) -> TipStatus {
        let tip = self.chain.tip();
        TipStatus {
            point: tip.point,
            round: tip.at.map(|(round, _)| round),
            slot: tip.at.map(|(_, slot)| slot),
            weight: tip.weight,
            seal: tip.seal.index,
        }
    }

    /// Whether we lack blocks that others have.
    pub(super) fn is_behind(&self, now: Monotonic) -> bool {
        let is_jumping = self.past.jump.is_proven_behind();
        is_jumping
            || self.chain.is_behind()
            || self.chain.expects_bodies(now)
            || self.sync.is_running()
    }

    fn beat_status(&self) -> Option<BeatStatus> {
        let beat_rounds = Beats::decided(&self.chain.sealed().state, &self.network)?.rounds();
        let waiting = self.mempool.waiting().filter_map(|id| Some(self.mempool.get(&id)?.round));
        let unsealed = self.progress.unsealed_since;
        let waiting_since = waiting.chain(unsealed).min();
        Some(BeatStatus {
            beat_rounds,
            waiting_since,
            awaits_vote: self.waking.awaits_vote(self.signed.vote),
            lacks_voters: self.lacks_voters(),
        })
    }

    /// Whether so many voters are known to be missing that the others could not seal.
    pub(super) fn lacks_voters(&self) -> bool {
        let is_connected = |key| self.peers.ready().any(|peer| peer.key == Some(key));
        let (mut here, mut all) = (0, 0);
        for &Voter { public_key: key, weight } in &self.sealed_state().voters {
            let is_missing = self.presence.away(&key).is_some()
                || self.presence.is_stranded(&key)
                || self.presence.cut_off().is_some()
                    && key != self.key.public()
                    && !is_connected(key);
            all += u64::from(weight);
            here += u64::from(weight) * u64::from(!is_missing);
        }
        !is_two_thirds(here, all)
    }

    /// Keeps track of when our chain has last moved, and since when half of the others or more have been on another tip. Runs
    /// after each event.
    pub(super) fn track_progress(&mut self, now: Monotonic) {
        let tip = self.chain.tip().point;
        let round = self
            .chain
            .tip()
            .at
            .map(|(round, _)| round)
            .filter(|_| tip.height > self.chain.sealed().checkpoint.height);
        let is_open =
            |since: &Round| round.is_some() && !self.chain.sealed().checkpoint.closes(*since);
        self.progress.unsealed_since = self.progress.unsealed_since.filter(is_open).or(round);
        let position = (tip, self.chain.certified_index(), self.is_behind(now));
        if self.progress.position != position {
            (self.progress.position, self.progress.moved_at) = (position, now);
            self.progress.compared = None;
        }
        let changes = Some(self.peers.changes());
        if self.progress.compared == changes {
            return;
        }
        self.progress.compared = changes;
        let (connected, sharing) = self.peers.dial_list_sharing(&tip);
        // A newcomer to a private network cannot have the others' tip. That time must not count against it once it is in.
        let is_served = !self.sync.is_refused || self.is_masternode();
        let is_apart = is_served && connected > 0 && sharing * 2 <= connected;
        let since = self.progress.apart_since.unwrap_or(now);
        self.progress.apart_since = is_apart.then_some(since);
    }

    fn peer_counts(&self, now: Monotonic) -> PeerCounts {
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let (dial_list, sharing_tip) = self.peers.dial_list_sharing(&self.chain.tip().point);
        let seals_alone = duty::seals_alone(&self.chain.sealed().state, &self.key.public());
        PeerCounts {
            dialled: count(self.peers.ready().filter(|peer| peer.dialled).count()),
            accepted: count(self.peers.ready().filter(|peer| !peer.dialled).count()),
            masternodes: count(self.peers.ready().filter(|peer| peer.masternode).count()),
            to_dial: self.peers.dial_list_len(),
            dial_list,
            sharing_tip,
            needed: if seals_alone { 0 } else { self.network.constants.forge_peers_min },
            apart_ms: self.progress.apart_since.map(|since| now.since(since)),
            banned: count(self.peers.ban_count()),
            other_network: self.peers.has_met_incompatible(),
        }
    }
}
