//! What drivers can ask a node, apart from its status. Nothing here changes the node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::rc::Rc;

use super::Node;
use crate::coin::registry::ledger::LedgerFollower;
use crate::contract::event::{IdempotencyKey, PeerId, RestoreProgress};
use crate::contract::pruned;
use crate::contract::status::PoolEntry;
use crate::contract::tables::{self, DbView};
use crate::finality::halt::HaltRecord;
use crate::friends::admission::AdmissionProgress;
use crate::friends::join_requests::StoredJoinRequest;
use crate::homes::delegation::Delegation;
use crate::homes::outages::History;
use crate::homes::presence::Presence;
use crate::homes::watchers::Watchers;
use crate::p2p::peers::{MemberIps, Peer};
use crate::records::index::RecordIndex;
use crate::records::proofs;
use crate::rules::decisions::{self, Ballots};
use crate::rules::names::Names;
use crate::rules::plan::Plan;
use crate::rules::proof::Proof;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Height, Now, Round, Slot, Timestamp};
use crate::types::cold_key::ColdKey;
use crate::types::hash::TxId;
use crate::types::host_port::HostPort;
use crate::types::invitation::{INVITATION_MS, OpenInvitation, Voucher};
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::name::title;
use crate::types::network::{Listed, Parameter};
use crate::types::point::SealRef;
use crate::types::tx::Tx;
use crate::types::watch::WatchMessage;
use crate::validator::forging::has_quorum_alone;

/// The longest definition of a network that is sent to a newcomer, in bytes. It must fit into a
/// frame of the usual size, which is too small for more than 1,000 founders.
const NETWORK_DEFINITION_BYTES_MAX: usize = 60_000;

impl Node {
    /// Our public key.
    pub fn public_key(&self) -> PublicKey {
        self.replica.key.public()
    }

    /// The address of our key.
    pub fn address(&self) -> Address {
        self.replica.own_address
    }

    /// The names of the members, for output that people read.
    pub fn names(&self) -> Names<'_> {
        self.replica.names()
    }

    /// The state of the newest seal whose block our chain has.
    pub fn sealed_state(&self) -> &SealedState {
        self.replica.sealed_state()
    }

    /// The height of the newest adopted seal. Blocks up to this height are final.
    pub fn sealed_height(&self) -> Height {
        self.replica.sealed_height()
    }

    /// The height of the best chain's last block.
    pub fn tip_height(&self) -> Height {
        self.replica.chain().tip().point.height
    }

    /// The newest round seal whose block our chain has.
    pub fn newest_seal(&self) -> SealRef {
        self.replica.chain().sealed().seal
    }

    /// Why we have halted, with the evidence.
    pub fn halted(&self) -> Option<&HaltRecord> {
        self.replica.blocks.halt().record()
    }

    /// The plan of a round, computed with `seal` as its anchor. `None` if we do not hold the state
    /// at that seal.
    pub fn plan(&self, seal: &SealRef, round: Round) -> Option<Rc<Plan>> {
        self.replica.chain().plan_from(seal, round)
    }

    /// Whether a round with this anchor is a beat, in which even an idle network forges. `None` if
    /// that is no longer known.
    pub fn is_beat(&self, anchor: &SealRef, round: Round) -> Option<bool> {
        self.replica.chain().seals().is_beat(anchor, round)
    }

    /// Whether a past slot needed a block. `None` unless this node was connected at the time, and
    /// has run since.
    pub fn was_block_needed(&self, round: Round, slot: Slot) -> Option<bool> {
        self.signing.schedule().was_block_needed(self.replica.network.clock.start_of(round, slot))
    }

    /// When the vote on the seal of a round begins, by the present rules.
    pub fn voting_starts_at(&self, round: Round) -> Timestamp {
        self.replica.chain().seals().sealable_at(round)
    }

    /// Messages waiting for a block, at most `limit`.
    pub fn mempool(&self, limit: usize) -> Vec<PoolEntry> {
        self.replica.blocks.mempool().list(self.replica.names(), limit)
    }

    /// A message that waits for a block, by its id.
    pub fn waiting(&self, id: &TxId) -> Option<&Tx> {
        self.replica.blocks.mempool().waiting_tx(id)
    }

    /// Proves that the block at `height` holds a message. `None` if it does not, or if no seal
    /// covers the block yet.
    pub fn prove(&self, db: &dyn DbView, height: Height, id: &TxId) -> Option<Proof> {
        proofs::prove(
            db,
            &self.replica.network,
            self.replica.chain().seals().adopted(),
            (height, id),
        )
    }

    /// Like [`Node::prove`], but uses the first seal above the block if its voters vouch for a
    /// time.
    pub fn prove_with_time(&self, db: &dyn DbView, height: Height, id: &TxId) -> Option<Proof> {
        let adopted_index = self.replica.chain().seals().adopted().index;
        if let Some(seal) = proofs::first_seal_covering(db, height, adopted_index)
            && seal.vouched_time().is_some()
            && let Some(proof) = proofs::prove(db, &self.replica.network, &seal, (height, id))
        {
            return Some(proof);
        }
        self.prove(db, height, id)
    }

    /// The index that says which blocks hold records.
    pub fn record_index(&self) -> &RecordIndex {
        self.storage.record_index()
    }

    /// Topic and content of a record of ours that no seal covers yet.
    pub fn ordered_record(&self, number: u64) -> Option<&(String, String)> {
        self.records.own_records().text_of(number)
    }

    /// The number, topic and content of each record of ours that no seal covers yet.
    pub fn unsealed_records(&self) -> impl Iterator<Item = (u64, &str, &str)> {
        self.records.own_records().unsealed_texts()
    }

    /// Whether the write that was given this number is final.
    pub fn is_sealed_record(&self, db: &dyn DbView, number: u64) -> bool {
        self.records.is_number_final(&self.replica, db, number)
            && !self.records.own_records().is_displaced(number)
    }

    /// Whether the write that was given this number has expired, and will never be sealed.
    pub fn is_expired_record(&self, db: &dyn DbView, number: u64) -> bool {
        let own = self.records.own_records();
        own.is_expiring(number)
            && own.is_displaced(number)
            && self.records.is_number_final(&self.replica, db, number)
    }

    /// The present number of the record that was submitted with an idempotency key.
    pub fn record_number_of(&self, key: &IdempotencyKey) -> Option<u64> {
        self.records.own_records().number_of(key)
    }

    /// The highest number that this node has given to a record. A driver keeps it outside the
    /// database, for `Input::LastRecordNumber`. `None` while the node takes no writes because its
    /// database was lost or restored.
    pub fn last_record_number(&self) -> Option<u64> {
        (!self.records.is_recovering()).then(|| self.records.last_used_number(&self.replica))
    }

    /// This node's quota of records in bytes, and how much of it no block of this round has used.
    pub fn record_quota(&self, now: Now) -> (u64, u64) {
        self.records.quota(&self.replica, now)
    }

    /// The size of this node's records that are in no block yet.
    pub fn waiting_record_bytes(&self) -> u64 {
        self.records.waiting_bytes(&self.replica)
    }

    /// Whether the end of the quota is kept for urgent calls, such as the renewals of leases.
    pub fn is_quota_reserved(&self, now: Now) -> bool {
        self.records.is_quota_reserved(now.mono)
    }

    /// Whether the records of this node wait because disk space is short, here or at other members.
    pub fn are_own_records_refused(&self) -> bool {
        self.reserve.are_own_records_refused(&self.replica)
    }

    /// Whether this node can seal without any other, so that no other may have its final writes.
    pub fn has_quorum_alone(&self) -> bool {
        has_quorum_alone(self.replica.sealed_state(), &self.replica.key.public())
    }

    /// What our key waits for, if it comes from a backup file and may not sign yet.
    pub fn restore_progress(&self) -> Option<RestoreProgress> {
        self.signing.restore_progress()
    }

    /// The keys of the boards that this one has replaced by a cold key, oldest first.
    pub fn former_keys(&self) -> &[PublicKey] {
        self.members.seats().former_keys(&self.public_key())
    }

    /// Whether this node is a member that has caught up, and knows all records of its own key and
    /// of [`Node::former_keys`].
    pub fn knows_own_past(&self) -> bool {
        self.replica.is_eligible_sender()
            && self.records.has_caught_up()
            && !self.records.is_recovering()
            && self.members.has_read_cold_orders(&self.replica)
    }

    /// Whether older records or blocks are being fetched.
    pub fn is_fetching_past(&self) -> bool {
        self.storage.backfill().status() != (None, None)
    }

    /// The display names of the connected members that claim to have all blocks from `height` on.
    pub fn holders(&self, height: Height) -> impl Iterator<Item = String> {
        let holders = self.replica.peers.ready().filter(|peer| {
            peer.masternode
                && peer.has_blocks_from.is_none_or(|floor| !pruned::may_lack_block(floor, height))
        });
        let keys: BTreeSet<_> = holders.filter_map(|peer| peer.key).collect();
        keys.into_iter().map(|key| self.replica.display_name(&key))
    }

    /// A checkpoint for the network file, with which operators can go on when too many voters are
    /// gone for good (§2). It is about the last block up to `round`. Its voters are the masternodes
    /// that were heard since `seen_since`.
    pub fn listing(
        &self,
        round: Round,
        seen_since: Round,
        settings: &[(Parameter, u32)],
        db: &dyn DbView,
    ) -> Option<Listed> {
        self.replica.chain().listing(round, seen_since, settings, db)
    }

    /// A checkpoint with which the network continues without the members in `gone`. Every node
    /// computes the same one, whenever it is asked: it seals the first round with blocks after the
    /// last seal. `None` until that round is over.
    ///
    /// If a block beside our chain has a prepare quorum for a quick seal, the checkpoint seals that
    /// one, since a client may have been told that it is final (§24).
    pub fn listing_without(&self, gone: &[Address], now: Now, db: &dyn DbView) -> Option<Listed> {
        let chain = self.replica.chain();
        let prepared = self.signing.consensus().prepared_checkpoint().filter(|checkpoint| {
            let point = checkpoint.point();
            checkpoint.is_quick()
                && !chain.is_main(&point, db)
                && chain.round_of_full(&point, db).is_some()
        });
        let (round, point) = match prepared {
            Some(checkpoint) => (checkpoint.round, checkpoint.point()),
            None => {
                let first = chain.main_at(chain.sealed().checkpoint.height.next(), db)?;
                let round = tables::header(db, &first)?.header.header.round;
                (round, chain.last_before(round.next(), db)?.point)
            }
        };

        if now.wall < chain.seals().sealable_at(round) {
            return None;
        }

        let state = self.replica.sealed_state();
        let network = &self.replica.network;
        chain.checkpoint_with_new_voters(
            point,
            |member| !gone.contains(&member.address) && state.may_send(&member.address, network),
            &[],
            db,
        )
    }

    /// The peers that have proven who they are.
    pub fn ready_peers(&self) -> Vec<PeerId> {
        self.replica.peers.ready().map(|peer| peer.id).collect()
    }

    /// Whether a peer has proven to be a masternode.
    pub fn is_masternode_peer(&self, peer: PeerId) -> bool {
        self.replica.is_masternode_peer(peer)
    }

    /// The members that are connected with this node.
    pub fn connected_members(&self) -> impl Iterator<Item = (PeerId, PublicKey)> {
        self.replica.member_peers().filter_map(|peer| Some((peer.id, peer.key?)))
    }

    /// The member at the other end of a connection, also if that is a visit.
    pub fn member_at(&self, peer: PeerId) -> Option<PublicKey> {
        self.replica.member_key(peer)
    }

    /// The IP addresses of the members.
    pub fn member_ips(&self) -> &MemberIps {
        self.replica.peers.member_ips()
    }

    /// The hosts at which this node can be reached, as far as it knows.
    pub fn own_hosts(&self) -> Vec<HostPort> {
        self.connections.own_hosts(&self.replica)
    }

    /// One host of each connected member.
    pub fn other_hosts(&self) -> Vec<HostPort> {
        let keys = self.replica.member_peers().filter_map(|peer| peer.key);
        keys.filter_map(|key| self.connections.address_book().hosts_of(&key).first().cloned())
            .collect()
    }

    /// The present IP addresses of a member. If it is connected directly, that connection's address
    /// replaces the published ones of the same IP version.
    pub fn ips_of(&self, member: &Registered) -> Vec<IpAddr> {
        let mut ips = self.connections.address_book().ips_of(member);
        let peer = self.replica.peers.ready().find(|peer| peer.address == Some(member.address));
        if let Some(endpoint) = peer.and_then(Peer::direct_endpoint) {
            ips.retain(|ip| ip.is_ipv4() != endpoint.ip.is_ipv4());
            ips.insert(0, endpoint.ip);
        }
        ips
    }

    /// Which members are up, as far as this node knows.
    pub fn presence(&self) -> &Presence {
        self.availability.presence()
    }

    /// The members that alert our owner when this node is down.
    pub fn watchers(&self) -> &Watchers {
        self.availability.watchers()
    }

    /// The alerts that this node has delegated to its readers, and those delegated to it.
    pub fn delegation(&self) -> &Delegation {
        self.availability.delegation()
    }

    /// The message that the driver sends to all peers before a clean stop, so that nobody takes the
    /// stop for a failure. `None` if we are not a member.
    pub fn farewell(&self, now: Now) -> Option<PeerMessage> {
        if !self.replica.is_masternode() {
            return None;
        }
        let sign = self.availability.presence().farewell(now, self.replica.identity());
        Some(PeerMessage::Watch(Box::new(WatchMessage::LifeSign(sign))))
    }

    /// The history of outages of each of these members. A node that was never a member knows none.
    pub fn outages<'a>(
        &'a self,
        now: Now,
        members: impl Iterator<Item = &'a Registered>,
    ) -> impl Iterator<Item = (&'a Registered, History)> {
        let review = self.availability.outages().review(now);
        let state = self.replica.sealed_state();
        members.map(move |member| {
            let figures_since =
                state.figures.of(&member.address).map_or(state.round, |figures| figures.since);
            // A new board has new figures, but its member's outages go on.
            let cold = self.members.cold_key_of(&member.address);
            let seated_since = cold.and_then(|cold| self.members.seats().first_round(&cold.key));
            let joined_in = seated_since.map_or(figures_since, |round| round.min(figures_since));
            let joined_at = self.replica.network.clock.start_of(joined_in, Slot(0));
            let mut history = review.history(&member.address, joined_at);
            self.availability.discard_unproven_presence(&self.replica, member, now, &mut history);
            (member, history)
        })
    }

    /// What is known of the PoW ledger.
    pub fn ledger(&self) -> &LedgerFollower {
        self.members.ledger()
    }

    /// The ballots of all members in the newest sealed state, and our own as it is now.
    pub fn ballots(&self, now: Now) -> Ballots {
        let Node { replica, members, .. } = self;
        let state = replica.sealed_state();
        let mut ballots: Ballots =
            state.ballots.iter().map(|ballot| (ballot.member, ballot.choices.clone())).collect();
        let round = replica.network.clock.at(now.wall).map_or(state.round, |(round, _)| round);
        let mut own = members.ballot().decisions();
        own.extend(members.ballot().full_ballot(replica.chain().sealed(), round, &replica.network));
        own.sort();
        own.dedup();
        decisions::cast(&mut ballots, replica.key.public(), round, &own);
        ballots
    }

    /// A member's cold key. `None` if the member has none, or if we lack old records.
    pub fn cold_key_of(&self, member: &Address) -> Option<&ColdKey> {
        self.members.cold_key_of(member)
    }

    /// Signs a voucher that invites whoever has the secret half of this one-time key. `None` if we
    /// are not a member, if a PoW ledger decides membership, or if the network's definition is too
    /// long to send.
    pub fn invite(&self, invitation: &PublicKey, now: Now) -> Option<Voucher> {
        let may_invite = self.replica.is_membership_by_vote()
            && self.replica.sealed_state().registered(&self.replica.own_address).is_some()
            && self.replica.network.definition().len() <= NETWORK_DEFINITION_BYTES_MAX;
        if !may_invite {
            return None;
        }

        let until = now.wall.plus(INVITATION_MS);
        let id = self.replica.network.id();
        Some(Voucher::sign(&self.replica.key, invitation, until, &id, &self.replica.verifier))
    }

    /// Our own invitations that can still be used, or whose requests are open.
    pub fn open_invitations(&self, db: &dyn DbView, now: Now) -> Vec<OpenInvitation> {
        self.joining.join_requests().open_invitations(&self.replica.key.public(), db, now.wall)
    }

    /// The open requests to join.
    pub fn join_requests(&self) -> impl Iterator<Item = &StoredJoinRequest> {
        self.joining.join_requests().list()
    }

    /// The applicants whose requests to join were declined, either by our operator or by so many
    /// voters that the rest cannot admit them.
    pub fn declined_applicants(&self, now: Now) -> Vec<PublicKey> {
        self.joining.declined_applicants(|key| self.admissions(&[key], now)[0].stage)
    }

    /// Who has asked to join with an invitation.
    pub fn applicant_of(&self, invitation: &PublicKey) -> Option<PublicKey> {
        self.joining.join_requests().applicant(invitation)
    }

    /// Whether our operator has voted to admit the owner of a key.
    pub fn is_for_admitting(&self, key: &PublicKey) -> bool {
        self.members.admission_vote(&self.replica, key).is_some()
    }

    /// The progress of our own request to join. `None` if we are a member, or if a PoW ledger
    /// decides membership.
    pub fn own_admission(&self) -> Option<AdmissionProgress> {
        self.joining.own_admission(&self.replica)
    }

    /// The progress of these keys' requests to join, as we would report it to their owners.
    pub fn admissions(&self, keys: &[PublicKey], now: Now) -> Vec<AdmissionProgress> {
        let Node { replica, signing, availability, members, .. } = self;
        let reports = self.joining.reports_on(replica, signing, availability, members, keys, now);
        let progress = keys.iter().zip(reports).map(|(key, report)| {
            AdmissionProgress::new(*key, &report, |address| {
                title(replica.names().at(address), &address.to_string())
            })
        });
        progress.collect()
    }
}
