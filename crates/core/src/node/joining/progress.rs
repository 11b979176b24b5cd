//! Reports on the progress of admissions. A member tells newcomers how far their admission has
//! come, and a newcomer asks its peers about its own (`docs/protocol/05-registry.md`).
//!
//! A node that is no member asks each peer once. A member reports only on the key that the peer has
//! proven in its hello, and again whenever the report changes. The newcomer may have no blocks, so
//! it tells members from strangers by the registry of its newest certificate.
//!
//! Of several reports the newcomer shows the one with the latest stage. A member can lie to it, but
//! that admits nobody. A request is *declined* when the voters that have not said no hold two
//! thirds of the weight or less, or after a revocation. While seals stall, the unsealed vote of a
//! member that is off is missed after two rounds.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::Joining;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::Standing;
use crate::friends::admission::{AdmissionForecast, AdmissionProgress, UnsealedBallot};
use crate::node::availability::Availability;
use crate::node::members::Members;
use crate::node::replica::Replica;
use crate::node::signing::Signing;
use crate::p2p::peers::Peer;
use crate::types::address::Address;
use crate::types::clock::{Monotonic, Now, Round, Slot};
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::join::{JoinMessage, JoinReport, JoinStage};
use crate::types::name::title;
use crate::types::tx::{Body, Statement, Subject, TxKey};
use crate::validator::slot_schedule::FORGE_UNTIL_SLOT_PERCENT;

/// Reports are computed at most this often, however many events strangers cause.
const JOIN_REPORT_INTERVAL_MS: u64 = 1_000;

/// The reports on admissions that we exchange with peers. Both maps hold only connected peers.
#[derive(Default)]
pub(super) struct JoinReports {
    /// The peers that have asked about their admission, each with the last report that we sent it.
    sent: BTreeMap<PeerId, Option<JoinReport>>,
    /// The peers that we have asked about our admission, each with its last report.
    received: BTreeMap<PeerId, Option<JoinReport>>,
    /// The earliest time at which the reports are computed again.
    next_refresh_at: Monotonic,
    /// Whether something may have changed since the last review.
    is_stale: bool,
}

impl Joining {
    /// When the reports must be computed again, if that had to be postponed.
    pub(in crate::node) fn due(&self) -> Option<Monotonic> {
        self.join_reports.is_stale.then_some(self.join_reports.next_refresh_at)
    }

    pub(in crate::node) fn own_admission(&self, replica: &Replica) -> Option<AdmissionProgress> {
        if !is_newcomer(replica) {
            return None;
        }

        let own = replica.key.public();
        let registry = replica.blocks.membership().certified();
        let title_of = |address: &Address| {
            title(registry.get(address).copied().flatten(), &address.to_string())
        };
        if registry.contains_key(&replica.own_address) {
            let report = JoinReport::with_stage(JoinStage::Admitted);
            return Some(AdmissionProgress::new(own, &report, title_of));
        }

        let reports = self.join_reports.received.iter().filter_map(|(peer, report)| {
            let sender = replica.peers.get(*peer)?.address?;
            let report = report.as_ref()?;
            registry.contains_key(&sender).then_some((sender, report))
        });
        let best =
            reports.max_by_key(|(_, report)| (report.stage, report.yes.len() + report.no.len()));
        let Some((member, report)) = best else {
            let report = JoinReport::with_stage(JoinStage::Unknown);
            return Some(AdmissionProgress::new(own, &report, title_of));
        };

        Some(AdmissionProgress {
            told_by: Some(title_of(&member)),
            ..AdmissionProgress::new(own, report, title_of)
        })
    }

    /// Handles a peer's question or report about the progress of a request to join.
    pub(in crate::node) fn on_join_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        from: PeerId,
        message: &JoinMessage,
    ) {
        let Some(key) = replica.peers.get(from).and_then(|peer| peer.key) else { return };
        match message {
            JoinMessage::Ask if replica.is_membership_by_vote() => {
                self.join_reports.sent.entry(from).or_default();
            }
            JoinMessage::Ask => {}
            JoinMessage::Report(report) => {
                if let Some(last_report) = self.join_reports.received.get_mut(&from) {
                    *last_report = Some(report.clone());
                }
            }
            JoinMessage::Declined { invitation } => self.on_decline(ctx, replica, invitation, key),
        }
    }

    fn on_decline(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        invitation: &PublicKey,
        sender: PublicKey,
    ) {
        let voters = &replica.sealed_state().voters;
        if !voters.iter().any(|voter| voter.public_key == sender) {
            return;
        }
        self.join_requests.record_decline(invitation, sender);

        // A member without a vote takes over the voters' answer. Otherwise the request would open
        // again as soon as that member gets a vote.
        let own = replica.key.public();
        let has_vote = voters.iter().any(|voter| voter.public_key == own);
        if !has_vote && self.join_requests.is_outvoted(invitation, voters) {
            self.join_requests.decline(&mut ctx.db, invitation);
        }
    }

    /// Sends a member the open requests, the revocations, and our operator's refusals, which it
    /// forgets at each restart.
    pub(in crate::node) fn greet(&self, ctx: &mut EventContext, member: &Peer) {
        self.join_requests.greet(ctx, member);
        for request in self.join_requests.contested() {
            if self.join_requests.is_declined(&request.invitation) {
                self.send_decline(ctx, request.invitation, vec![member.id]);
            }
        }
    }

    /// The applicants whose requests need no answer from our operator any more, because the
    /// operator or too many voters have declined them.
    pub(in crate::node) fn declined_applicants(
        &self,
        stage_of: impl Fn(PublicKey) -> JoinStage,
    ) -> Vec<PublicKey> {
        let mut declined = Vec::new();
        for request in self.join_requests.contested() {
            // An applicant may have asked again, with another invitation.
            let newest = self.join_requests.undecided_request(&request.applicant);
            if newest != Some(request) {
                continue;
            }

            let is_declined = match stage_of(request.applicant) {
                JoinStage::Declined => true,
                JoinStage::Waiting => self.join_requests.is_declined(&request.invitation),
                _ => false,
            };
            if is_declined {
                declined.push(request.applicant);
            }
        }
        declined
    }

    /// Asks new peers about our own admission, and tells those who have asked us what has changed.
    pub(in crate::node) fn settle(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        signing: &Signing,
        availability: &Availability,
        members: &Members,
    ) {
        let reports = &mut self.join_reports;
        let peers = &replica.peers;
        reports.sent.retain(|peer, _| peers.get(*peer).is_some());
        reports.received.retain(|peer, _| peers.get(*peer).is_some());
        reports.is_stale = false;
        if is_newcomer(replica) {
            self.ask_for_reports(ctx, replica);
        } else {
            self.join_reports.received.clear();
            self.send_reports(ctx, replica, signing, availability, members);
        }
    }

    /// If our operator has declined a request to join, tells the members in `to`, so that they can
    /// inform the applicant.
    pub(super) fn send_decline(
        &self,
        ctx: &mut EventContext,
        invitation: PublicKey,
        to: Vec<PeerId>,
    ) {
        if self.join_requests.is_declined(&invitation) {
            ctx.out.broadcast(to, PeerMessage::JoinProgress(JoinMessage::Declined { invitation }));
        }
    }

    fn ask_for_reports(&mut self, ctx: &mut EventContext, replica: &Replica) {
        for peer in replica.peers.ready().map(|peer| peer.id) {
            if let Entry::Vacant(entry) = self.join_reports.received.entry(peer) {
                entry.insert(None);
                send(ctx, peer, JoinMessage::Ask);
            }
        }
    }

    fn send_reports(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        signing: &Signing,
        availability: &Availability,
        members: &Members,
    ) {
        // A peer needs no more reports once it knows that it is admitted, and we treat it as a
        // member.
        let waiting = self.join_reports.sent.iter().filter_map(|(id, told)| {
            let peer = replica.peers.get(*id)?;
            let is_told = told.as_ref().is_some_and(|report| report.stage == JoinStage::Admitted);
            if is_told && peer.masternode {
                return None;
            }
            Some((*id, peer.key?))
        });
        let (peers, keys): (Vec<PeerId>, Vec<PublicKey>) = waiting.unzip();

        // While we lack sealed blocks, our reports would be out of date.
        if peers.is_empty() || replica.chain().is_behind() {
            return;
        }
        if ctx.now.mono < self.join_reports.next_refresh_at {
            self.join_reports.is_stale = true;
            return;
        }

        self.join_reports.next_refresh_at = ctx.now.mono.plus(JOIN_REPORT_INTERVAL_MS);
        let reports = self.reports_on(replica, signing, availability, members, &keys, ctx.now);
        for (peer, report) in peers.into_iter().zip(reports) {
            let told = self.join_reports.sent.entry(peer).or_default();
            if told.as_ref() != Some(&report) {
                *told = Some(report.clone());
                send(ctx, peer, JoinMessage::Report(report));
            }
        }
    }

    /// Forecasts for each key whether and when it will be admitted.
    pub(in crate::node) fn reports_on(
        &self,
        replica: &Replica,
        signing: &Signing,
        availability: &Availability,
        members: &Members,
        keys: &[PublicKey],
        now: Now,
    ) -> Vec<JoinReport> {
        let round = replica.voting_round(now).max(replica.network.first_round);
        let round_to_seal = next_round_to_seal(replica, round);
        let ballots = self.pending_ballots(replica, signing, members, round, now);
        let forecast = AdmissionForecast::new(
            &replica.network,
            replica.sealed_state(),
            round_to_seal,
            &ballots,
        );

        let can_seal = !availability.lacks_online_quorum(replica);
        let own = replica.key.public();
        let reports = keys.iter().map(|key| {
            forecast.report(key, &self.join_requests, &own, |round| {
                can_seal.then(|| replica.chain().seals().sealable_at(round))
            })
        });
        reports.collect()
    }

    /// The ballots of the voters for this round and the one before, and what we will send next.
    fn pending_ballots(
        &self,
        replica: &Replica,
        signing: &Signing,
        members: &Members,
        round: Round,
        now: Now,
    ) -> Vec<UnsealedBallot> {
        let sealed = replica.chain().sealed();
        let own = replica.key.public();
        let next_block =
            if has_block_left_in_round(replica, round, now) { round } else { round.next() };

        let mut coming = Vec::new();
        for voter in &sealed.state.voters {
            for ballot_round in [round.previous(), round] {
                coming.extend(unsealed_ballot(replica, voter.public_key, ballot_round, next_block));
            }
        }

        if signing.is_blocked(replica) {
            return coming;
        }

        // The chain accepts one ballot of ours per round, so votes that are not on this round's
        // ballot follow in the next round.
        if unsealed_ballot(replica, own, round, next_block).is_none() {
            let decisions = members.ballot().full_ballot(sealed, round, &replica.network);
            coming.push(UnsealedBallot { round: next_block, member: own, decisions });
        }
        let decisions = members.ballot().decisions();
        coming.push(UnsealedBallot { round: round.next(), member: own, decisions });
        coming
    }
}

/// A member's ballot for a round, if we hold one that no seal has counted yet. `next_block` is the
/// round of the next block that can take a waiting message.
fn unsealed_ballot(
    replica: &Replica,
    member: PublicKey,
    round: Round,
    next_block: Round,
) -> Option<UnsealedBallot> {
    let statement = Statement { round, sender: member, subject: Subject::Ballot };
    let (tx, is_in_chain) = replica.blocks.mempool().by_key(&TxKey::Statement(statement))?;
    let Body::Ballot(decisions) = &tx.body else { return None };
    if is_in_chain && replica.chain().sealed().checkpoint.closes(round) {
        return None;
    }

    // A ballot that came too late for the seal of its round is sent again.
    let round = if is_in_chain { round } else { next_block };
    Some(UnsealedBallot { round, member, decisions: decisions.clone() })
}

fn send(ctx: &mut EventContext, to: PeerId, message: JoinMessage) {
    ctx.out.broadcast(vec![to], PeerMessage::JoinProgress(message));
}

fn is_newcomer(replica: &Replica) -> bool {
    replica.is_membership_by_vote()
        && matches!(replica.blocks.membership_status(), Standing::Observer | Standing::Former)
}

/// The round that the next round seal will close. It is the one before the present `round` until
/// the voters have agreed on that.
fn next_round_to_seal(replica: &Replica, round: Round) -> Round {
    let sealed = &replica.chain().sealed().checkpoint;
    if sealed.closes(round) {
        return round.next();
    }
    match replica.chain().tip().at {
        Some((tip_round, _)) if tip_round.next() == round && !sealed.closes(tip_round) => tip_round,
        _ => round,
    }
}

/// Whether a block of this round can still take a message that waits now.
fn has_block_left_in_round(replica: &Replica, round: Round, now: Now) -> bool {
    let clock = &replica.network.clock;
    let last_slot = Slot(clock.slots.saturating_sub(1));
    let is_forged = replica.chain().tip().at >= Some((round, last_slot));
    if is_forged {
        return false;
    }
    let forging_ms = clock.slot_ms * FORGE_UNTIL_SLOT_PERCENT / 100;
    now.wall < clock.start_of(round, last_slot).plus(forging_ms)
}
