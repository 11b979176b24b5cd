//! The part of the node that takes part in decisions. It follows the PoW ledger and sends our
//! ballot. Besides our operator's votes, the ballot has those that cold keys ask for
//! (`members/cold_keys.rs`), and those for new rules (`members/upgrade.rs`).

mod cold_keys;
mod registry;
mod upgrade;

use super::connections::Connections;
use super::replica::Replica;
use super::signing::Signing;
use super::storage::Storage;
use crate::blocks::chain::ChainChange;
use crate::coin::registry::inquiry::Inquiry;
use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::readers::RegistrySources;
use crate::contract::event::{IntendedRegistration, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::ledger_news::LedgerNews;
use crate::contract::note::Note;
use crate::contract::tables::DbView;
use crate::membership::ballot::BallotKeeper;
use crate::membership::versions::MemberVersions;
use crate::records::index::RecordIndex;
use crate::rules::refusal::Refusal;
use crate::types::block::BlockBody;
use crate::types::clock::Monotonic;
use crate::types::decision::Decision;
use crate::types::key::PublicKey;
use crate::types::message::inquiry::InquiryMessage;
use crate::types::network::{PRIVATE, Setting};
use crate::types::tx::Body;
use cold_keys::ColdKeyReader;
use registry::{RegistryTracker, WantedReaders};
pub use upgrade::SwitchStatus;

/// Owns our ballot, and what we know of the PoW ledger, of cold keys and of the members' versions.
pub(super) struct Members {
    ledger: LedgerFollower,
    pub(super) registry: RegistryTracker,
    ballot: BallotKeeper,
    inquiry: Inquiry,
    versions: MemberVersions,
    cold_keys: ColdKeyReader,
}

impl Members {
    pub(super) fn open(replica: &Replica, recent: &[BlockBody], db: &dyn DbView) -> Members {
        Members {
            ledger: LedgerFollower::new(replica.network.clone()),
            registry: RegistryTracker::new(replica),
            ballot: BallotKeeper::open(replica.key.public(), db),
            inquiry: Inquiry::new(replica.network.clone(), replica.own_address),
            versions: MemberVersions::from_blocks(recent, replica.started_at),
            cold_keys: ColdKeyReader::default(),
        }
    }

    pub(super) fn ledger(&self) -> &LedgerFollower {
        &self.ledger
    }

    pub(super) fn registry_sources(&self) -> RegistrySources<'_> {
        RegistrySources { ledger: &self.ledger, readers: self.registry.readers() }
    }

    /// Keeps up with what the ledger and the readers say about the registry. The readers among
    /// `watchers` are visited in any case.
    pub(super) fn track_registry(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        connections: &mut Connections,
        mut watchers: Vec<PublicKey>,
    ) {
        if replica.is_membership_by_vote() {
            return;
        }

        // Until it has found a member, a node fetches the chain from its readers.
        let wanted = if replica.member_peers().next().is_none() {
            WantedReaders::All
        } else {
            watchers.extend(self.inquiry.readers_to_visit(ctx.now.mono));
            WantedReaders::These(watchers)
        };
        self.registry.settle(ctx, replica, &self.ledger, connections.address_book(), wanted);

        let agreed = self.registry.newest_agreed(replica.voting_round(ctx.now));
        if agreed.is_empty() && self.ledger.is_current() {
            connections.dial_registered(replica, ctx.now.mono, self.ledger.registry().by_owner());
        } else {
            connections.dial_registered(replica, ctx.now.mono, agreed.iter());
        }
    }

    pub(super) fn ballot(&self) -> &BallotKeeper {
        &self.ballot
    }

    pub(super) fn versions(&self) -> &MemberVersions {
        &self.versions
    }

    /// When there are orders of cold keys to read, or a reader to visit.
    pub(super) fn due(
        &self,
        replica: &Replica,
        record_index: &RecordIndex,
        now: Monotonic,
    ) -> Option<Monotonic> {
        if self.has_cold_orders_to_read(replica, record_index) {
            return Some(now);
        }
        self.registry.due()
    }

    /// Applies what the driver has read from the PoW ledger, and reports faults and rollbacks.
    pub(super) fn on_ledger_news(&mut self, ctx: &mut EventContext, news: &LedgerNews) {
        let was_readable = self.is_ledger_readable();
        self.ledger.receive(news);
        self.ledger.observe_growth(ctx.now.mono);
        self.ledger.date_reorganisation(ctx.now.wall);

        let readable = self.is_ledger_readable();
        let height = self.ledger.tip().map_or(0, |tip| tip.height);
        if readable != was_readable {
            ctx.out.note(Note::LedgerState { height, readable });
        }
        if let Some(blocks) = self.ledger.take_undone_block_count() {
            ctx.out.note(Note::LedgerRolledBack { height, blocks });
        }
    }

    fn is_ledger_readable(&self) -> bool {
        !self.ledger.is_unreadable() && self.ledger.damage().is_none()
    }

    /// Continues following the PoW ledger from a summary that an earlier run has stored.
    pub(super) fn resume_ledger(&mut self, summary: &[u8]) {
        self.ledger.resume(summary);
    }

    pub(super) fn inquiry(&self) -> &Inquiry {
        &self.inquiry
    }

    pub(super) fn set_intended_registration(&mut self, intended: IntendedRegistration) {
        self.inquiry.set_intended(intended);
    }

    /// Asks readers and peers about our own registration.
    pub(super) fn inquire(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        connections: &Connections,
    ) {
        if replica.is_membership_by_vote() {
            return;
        }
        let is_member = replica.sealed_state().member(&replica.own_address).is_some();
        self.inquiry.set_readers(self.registry.readers().list().map(|reader| reader.key).collect());
        self.inquiry.tick(ctx, &replica.peers, &self.ledger, is_member, || {
            let (own_ip, _) = connections.own_ipv4_and_port(replica);
            own_ip
        });
    }

    pub(super) fn on_inquiry_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        message: &InquiryMessage,
    ) {
        self.inquiry.on_message(ctx, &mut replica.peers, &self.ledger, from, message);
    }

    /// Reads the members' versions from the heartbeats in blocks that have joined the chain.
    pub(super) fn note_versions(&mut self, now: Monotonic, change: &ChainChange) {
        for block in &change.applied {
            self.versions.on_block_applied(now, &block.body.messages);
        }
    }

    /// Puts our operator's vote for a decision on our ballot, or takes it off.
    pub(super) fn vote_on(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        decision: Decision,
        is_for: bool,
    ) -> Result<(), Refusal> {
        let round = replica.voting_round(ctx.now);
        if !replica.is_eligible_sender() {
            return Err(Refusal::Unregistered);
        }
        self.ballot.vote(ctx, (decision, is_for), round, replica.network.source)
    }

    /// The decision on our ballot that would admit this key, if there is one.
    pub(super) fn admission_vote(&self, replica: &Replica, key: &PublicKey) -> Option<Decision> {
        let address = replica.network.address_of(key);
        self.ballot.decisions().into_iter().find(|decision| match decision {
            Decision::Admit { member, .. } => *member == address,
            Decision::Drop { .. }
            | Decision::Set(_)
            | Decision::Void { .. }
            | Decision::Unvoid { .. } => false,
        })
    }

    /// Sends our ballot as long as the sealed state does not show it.
    pub(super) fn send_ballot(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        storage: &Storage,
        signing: &Signing,
    ) {
        let Some((round, _)) = replica.network.clock.at(ctx.now.wall) else { return };
        if !self.retarget_votes_to_new_keys(ctx, replica, storage) {
            return;
        }

        let sealed = replica.chain().sealed().clone();
        // Votes age by seals, so that a clock that is ahead deletes none.
        self.ballot.follow(
            ctx,
            &sealed,
            round.min(sealed.checkpoint.round.next()),
            &replica.network,
        );

        if !signing.may_sign_message(replica, round) || !replica.is_eligible_sender() {
            return;
        }

        self.check_rule_switch_readiness(replica, ctx.now, round);
        let full_ballot = self.ballot.full_ballot(&sealed, round, &replica.network);
        if let Some(decisions) = self.ballot.ballot_to_send(ctx, &sealed.state, round, full_ballot)
        {
            // Publishing fails if the chain or the mempool has another ballot of ours for this
            // round. This ballot is then sent in the next round.
            let _ = replica.publish(ctx, round, Body::Ballot(decisions));
        }
    }

    /// Whether only members may read records. If we have voted for that, we act as if it were
    /// decided.
    fn is_network_private(&self, replica: &Replica) -> bool {
        let state = replica.sealed_state();
        let round = replica.blocks.round().unwrap_or_default();
        state.is_private()
            || self.ballot.decisions().iter().any(makes_network_private)
            || self.ballot.upgrade.wants_private(state, round, &replica.network)
    }

    /// Whether a peer is served messages, bodies and states.
    pub(super) fn may_read(&self, replica: &Replica, peer: PeerId) -> bool {
        let state = replica.sealed_state();
        let key = replica.peers.get(peer).and_then(|peer| peer.key);
        key.is_some_and(|key| state.may_read(&key, &replica.network))
            || !self.is_network_private(replica)
    }
}

fn makes_network_private(decision: &Decision) -> bool {
    matches!(decision, Decision::Set(Setting { parameter: PRIVATE, value: 1.. }))
}
