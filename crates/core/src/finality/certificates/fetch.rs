//! Fetching certificates (`docs/protocol.md` §12).
//!
//! When the tip of a peer shows a newer seal than ours, we ask for the seals after ours: one
//! request at a time, a page in each answer. A newcomer goes from genesis to the newest seal in
//! this way, before it has a block. Each page is asked from a peer drawn by lot
//! (`peers/reliability.rs`), and a page is verified over several events (`verify_page`).
//!
//! A network can split into two halves that seal different blocks. Nobody would notice if each only
//! asked the other for newer seals. So each request begins with our own newest seal, and a peer
//! that has another one for this index shows the conflict. If neither half can seal anything more,
//! no peer ever shows a newer seal. So a peer is also asked when its tip shows another seal for the
//! index of ours.
//!
//! The halves can also end up with different voters. Then we cannot verify the peer's newest
//! certificates, because we do not know who its voters are. So we ask again, each time going back
//! twice as far, until we reach the last seal that both halves share. For the same reason a wrong
//! certificate is provably the peer's fault only after a seal that we have in common.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{AddSealResult, Certificates, Conflict, SealError, SealRelation};
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, SIGNATURES_PER_EVENT_MAX, SignatureConsumer};
use crate::contract::pruned;
use crate::contract::tables::{self, DbView, Table};
use crate::finality::backoff::Backoff;
use crate::p2p::peers::{Lottery, Peer, Peers, answer_ms};
use crate::types::clock::{Monotonic, SealIndex};
use crate::types::codec;
use crate::types::message::{ByeReason, PeerMessage, SEALS_BYTES_MAX, SEALS_MAX};
use crate::types::point::SealRef;
use crate::types::seal::{Seal, Step};

/// Seals checked in one event, however few signatures they have: each costs a hash over the
/// registry and voters it brings.
const SEALS_PER_EVENT_MAX: usize = 16;

/// The state of fetching seals: the open request, the page being verified, and notes on peers.
pub(crate) struct SealFetcher {
    /// How long an answer may take.
    answer_timeout_ms: u64,
    last_request_number: u32,
    request: Option<SealRequest>,
    page: Option<SealPage>,
    peer_lottery: Lottery,
    backoff: Backoff,
    /// Members whom we need not ask for an older seal, because we have asked them already, or
    /// lacked no such seal when they connected.
    already_asked: BTreeSet<(PeerId, OlderSeal)>,
    /// The index of a restart that we follow although it is void. Others may have a certificate for
    /// it, which we would never meet, since we ask only for the seals after ours.
    contested_index: Option<SealIndex>,
    /// How many seals that we already hold are requested again from each peer. The default is 1.
    seal_overlap_by_peer: BTreeMap<PeerId, u64>,
    /// Who sent our last seal. If that is discarded, others are asked first.
    last_seal_sender: Option<PeerId>,
    /// When `tick` has something to do next.
    due: Monotonic,
}

/// A seal at an index that we hold already. Each member is asked only once for its certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OlderSeal {
    /// A listed checkpoint that we have taken without a certificate.
    Uncertified,
    /// The seal of others at the index of a void restart that we follow.
    Contested,
}

/// A request for seals that the peer has not answered yet.
#[derive(Debug)]
struct SealRequest {
    peer: PeerId,
    number: u32,
    /// The seals after this index were asked for.
    after_index: SealIndex,
    sent: Monotonic,
    /// The newest seal that the peer showed. `None` if we ask for a certificate that it need not
    /// have.
    announced_seal_index: Option<SealIndex>,
}

/// The seals of one answer, while they are being verified.
#[derive(Debug)]
struct SealPage {
    from: PeerId,
    /// The seals not checked yet.
    unverified: VecDeque<Seal>,
    /// How many signatures of the first seal in `unverified` are verified.
    verified_signatures: usize,
    /// Whether the peer and we have had a seal in common before these: from there on a wrong one is
    /// the peer's fault.
    has_common_seal: bool,
    /// Whether any seal of the page was new to us.
    has_new_seal: bool,
    /// Whether the page held as many seals as fit, or all that the peer had announced.
    is_complete: bool,
    response_time_ms: u64,
}

/// Where a page stands after the work on one of its seals.
enum PageProgress {
    SealDone,
    /// The seal has more signatures than this event may verify.
    OutOfBudget,
    /// The page is finished, or the rest of it is dropped.
    Ended(CheckedPage),
}

/// What `verify_page` has found out about a page.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CheckedPage {
    pub blamed: Option<(PeerId, ByeReason)>,
    pub conflict: Option<Box<Conflict>>,
}

impl SealFetcher {
    pub(crate) fn new(slot_ms: u64, last_request_number: u32) -> SealFetcher {
        SealFetcher {
            answer_timeout_ms: answer_ms(slot_ms),
            last_request_number,
            request: None,
            page: None,
            peer_lottery: Lottery::new(answer_ms(slot_ms)),
            backoff: Backoff::default(),
            already_asked: BTreeSet::new(),
            contested_index: None,
            seal_overlap_by_peer: BTreeMap::new(),
            last_seal_sender: None,
            due: Monotonic(0),
        }
    }

    pub(crate) fn wake(&mut self) {
        self.due = Monotonic(0);
    }

    /// Asks a peer for the seals after an index.
    fn send_request(
        &mut self,
        ctx: &mut EventContext,
        peer: PeerId,
        after: SealIndex,
        announced_seal_index: Option<SealIndex>,
    ) {
        self.last_request_number = self.last_request_number.wrapping_add(1);
        let number = self.last_request_number;
        ctx.out.send(peer, PeerMessage::WantSeals { request: number, after });
        self.request = Some(SealRequest {
            peer,
            number,
            after_index: after,
            sent: ctx.now.mono,
            announced_seal_index,
        });
    }

    fn give_up_late_request(&mut self, peers: &mut Peers, now: Monotonic) {
        let late_request =
            self.request.take_if(|request| now.since(request.sent) >= self.answer_timeout_ms);
        if let Some(request) = late_request {
            self.penalize_and_back_off(peers, request.peer, now);
        }
    }

    fn ask_everybody_again(&mut self, wanted: OlderSeal) {
        self.already_asked.retain(|(_, asked_for)| *asked_for != wanted);
    }

    /// Counts a failure against a peer, and stops asking it for a while.
    fn penalize_and_back_off(&mut self, peers: &mut Peers, peer: PeerId, now: Monotonic) {
        peers.failed(peer);
        self.backoff.back_off(peer, now, self.answer_timeout_ms);
        self.wake();
    }
}

impl Certificates {
    /// The tip of a peer has changed: it may have a newer seal.
    pub(crate) fn on_tip_moved(&mut self) {
        self.fetch.wake();
    }

    /// Names the index of a voided restart that we follow, so that we look for a seal against it.
    pub(crate) fn set_contested_index(&mut self, index: Option<SealIndex>) {
        if self.fetch.contested_index != index {
            self.fetch.contested_index = index;
            self.fetch.ask_everybody_again(OlderSeal::Contested);
            self.fetch.wake();
        }
    }

    /// Forgets a disconnected peer. Returns whether it owed us an answer.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId) -> bool {
        self.fetch.backoff.remove(peer);
        self.fetch.already_asked.retain(|(asked, _)| *asked != peer);
        self.fetch.seal_overlap_by_peer.remove(&peer);
        self.fetch.wake();
        self.fetch.request.take_if(|request| request.peer == peer).is_some()
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Monotonic {
        self.fetch.due
    }

    /// Whether `verify_page` has something to do.
    pub(crate) fn has_seals_to_verify(&self) -> bool {
        self.fetch.page.is_some()
    }

    /// Asks for newer seals, and takes the listed checkpoint that is next.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        let now = ctx.now.mono;
        if now < self.fetch.due || self.has_seals_to_verify() {
            return;
        }

        self.fetch.due = now.plus(60_000);
        self.fetch.backoff.expire(now, self.last.index);
        self.fetch.give_up_late_request(peers, now);

        if self.fetch.request.is_none() {
            self.ask_or_take_listed(ctx, peers);
        }

        if let Some(request) = &self.fetch.request {
            let deadline = request.sent.plus(self.fetch.answer_timeout_ms);
            self.fetch.due = self.fetch.due.min(deadline);
        }
        if let Some(retry_at) = self.fetch.backoff.next_expiry() {
            self.fetch.due = self.fetch.due.min(retry_at);
        }
    }

    /// Sends the most urgent request. If no peer can supply the next seal and it is listed, takes
    /// it without a certificate.
    fn ask_or_take_listed(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        // A checkpoint that replaces the voters has no certificate that we could ask for.
        let replaces_voters =
            self.next_listed_checkpoint().is_some_and(|listed| listed.voters.is_some());
        if !replaces_voters {
            let has_asked = self.ask_for_contested_seal(ctx, peers);
            if has_asked {
                return;
            }
            let has_asked = self.ask_for_newer_seals(ctx, peers);
            if has_asked {
                return;
            }
        }

        if self.next_listed_checkpoint().is_some() {
            self.store_listed_checkpoint(&mut ctx.db);
            self.fetch.ask_everybody_again(OlderSeal::Uncertified);
        } else {
            self.ask_for_missing_certificate(ctx, peers);
        }
    }

    /// Asks a peer that shows a newer seal, or another one for the index of ours. False when there
    /// is no such peer.
    fn ask_for_newer_seals(&mut self, ctx: &mut EventContext, peers: &mut Peers) -> bool {
        let ours = self.last.seal();
        let fetch = &mut self.fetch;
        let mut useful = Vec::new();
        for peer in peers.ready() {
            let Some(tip) = peer.tip else { continue };
            let is_newer = tip.seal.index > ours.index;
            let is_rival = tip.seal.index == ours.index
                && tip.seal.index > SealIndex::GENESIS
                && tip.seal != ours;
            let is_pruned = peer
                .has_blocks_from
                .is_some_and(|floor| pruned::may_lack_block(floor, self.last.height));
            let is_of_use = (is_newer && !is_pruned) || is_rival;
            if is_of_use && !fetch.backoff.contains(peer.id) {
                useful.push(peer.id);
            }
        }
        let Some(peer) = fetch.peer_lottery.draw(ctx.now.mono, &useful, peers) else {
            return false;
        };

        let promised = peers
            .get(peer)
            .and_then(|peer| peer.tip)
            .map_or(SealIndex::GENESIS, |tip| tip.seal.index);
        let overlap = fetch.seal_overlap_by_peer.get(&peer).copied().unwrap_or(1);
        // If our newest seal is a listed one without a certificate, peers do not have one either,
        // and cannot send it again.
        let overlap = if self.is_last_certified { overlap } else { 0 };
        let after = self.last.index.minus(overlap);
        fetch.send_request(ctx, peer, after, Some(promised));
        true
    }

    /// Asks each member once for the contested seal, as soon as it shows a seal from there on that
    /// we do not hold. False when there is no such member.
    fn ask_for_contested_seal(&mut self, ctx: &mut EventContext, peers: &Peers) -> bool {
        let Some(index) = self.fetch.contested_index else { return false };
        if index == SealIndex::GENESIS || index > self.last.index {
            return false;
        }

        for peer in peers.masternodes() {
            if !self.fetch.already_asked.contains(&(peer.id, OlderSeal::Contested))
                && let Some(tip) = peer.tip
                && tip.seal.index >= index
                && !self.holds_seal(tip.seal, &ctx.db)
            {
                self.fetch.already_asked.insert((peer.id, OlderSeal::Contested));
                self.fetch.send_request(ctx, peer.id, index - 1, None);
                return true;
            }
        }
        false
    }

    fn holds_seal(&self, seal: SealRef, db: &dyn DbView) -> bool {
        self.stored_checkpoint(seal.index, db).is_some_and(|held| held.seal() == seal)
    }

    /// Asks each member once for the certificate of a listed checkpoint that we have taken without
    /// one.
    fn ask_for_missing_certificate(&mut self, ctx: &mut EventContext, peers: &Peers) {
        for peer in peers.ready().filter(|peer| peer.masternode) {
            let is_up_to_date = peer.tip.is_some_and(|tip| tip.seal.index >= self.last.index);
            if !is_up_to_date {
                continue;
            }

            let is_first_time = self.fetch.already_asked.insert((peer.id, OlderSeal::Uncertified));
            if is_first_time && let Some(index) = self.newest_uncertified_index(&ctx.db) {
                self.fetch.send_request(ctx, peer.id, index - 1, None);
                return;
            }
        }
    }

    /// A peer sends seals: they are kept for `verify_page`. Returns whether they were asked for. An
    /// error is the peer's fault.
    pub(crate) fn receive(
        &mut self,
        ctx: &EventContext,
        peers: &mut Peers,
        from: PeerId,
        number: u32,
        seals: &[Seal],
    ) -> Result<bool, ByeReason> {
        self.fetch.wake();
        let asked =
            self.fetch.request.take_if(|request| request.peer == from && request.number == number);
        let Some(request) = asked else {
            // An answer may come after we have given up waiting for it: that is no fault.
            self.fetch.backoff.on_late_answer(from, ctx.now.mono, self.fetch.answer_timeout_ms);
            return Ok(false);
        };

        let mut indices = seals.iter().map(|seal| seal.certificate.checkpoint.index);
        if !indices.clone().is_sorted_by(|one, next| one.checked_add(1) == Some(*next)) {
            return Err(ByeReason::Invalid);
        }
        if indices.next().is_some_and(|first| first != request.after_index.next()) {
            // Request numbers begin anew after a jump, so this may answer an earlier request.
            self.fetch.penalize_and_back_off(peers, from, ctx.now.mono);
            return Ok(false);
        }

        let seals = self.without_voided_chain(seals, peers.get(from), &ctx.db);
        if seals.is_empty() {
            // No reason to blame it: its newest seal may be a listed checkpoint, for which there is
            // no certificate.
            if request.announced_seal_index.is_some() {
                self.fetch.penalize_and_back_off(peers, from, ctx.now.mono);
            }
            return Ok(true);
        }

        // The peer has held nothing back if it has sent all that it showed, or a full answer.
        let last_index = seals.last().map(|seal| seal.certificate.checkpoint.index);
        let is_complete = last_index >= request.announced_seal_index
            || seals.len() == SEALS_MAX
            || codec::encoded_len(&seals) > SEALS_BYTES_MAX / 2;
        let response_time_ms = ctx.now.mono.since(request.sent);
        self.fetch.page = Some(SealPage {
            from,
            unverified: seals.to_vec().into(),
            verified_signatures: 0,
            // All nodes have genesis in common.
            has_common_seal: request.after_index == SealIndex::GENESIS,
            has_new_seal: false,
            is_complete,
            response_time_ms,
        });
        Ok(true)
    }

    /// Leaves out a peer's new seals that rest on a voided restart which we do not follow. If that
    /// restart has our voters, their certificates would hold here too, but their blocks never.
    fn without_voided_chain<'a>(
        &self,
        seals: &'a [Seal],
        peer: Option<&Peer>,
        db: &dyn DbView,
    ) -> &'a [Seal] {
        let Some(voided) = peer.and_then(|peer| peer.void_restart.as_deref()) else { return seals };
        let restart = voided.checkpoint;
        let is_ours = self.fetch.contested_index == Some(restart.index)
            && self.stored_checkpoint(restart.index, db).is_none_or(|held| held == restart);
        if is_ours {
            return seals;
        }

        let first_left_out = restart.index.max(self.last.index + 1);
        &seals[..seals.partition_point(|seal| seal.certificate.checkpoint.index < first_left_out)]
    }

    /// Deletes the seals from an index on, because they lose against a listed checkpoint. Returns
    /// the peer that sent the last of them, which is not asked for a while.
    pub(crate) fn discard_seals_from(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        index: SealIndex,
    ) -> Option<PeerId> {
        for index in index.through(self.last.index) {
            ctx.db.delete(Table::Seals, tables::index_key(index));
        }
        let source = self.fetch.last_seal_sender.take();
        self.fetch.backoff = Backoff::default();
        self.fetch.page = None;
        self.fetch.request = None;
        if let Some(peer) = source {
            self.fetch.penalize_and_back_off(peers, peer, ctx.now.mono);
        }
        self.reload(&ctx.db);
        source
    }

    /// Checks up to `most` signatures of the next seals in one batch, as long as the voters stay
    /// the same. In a small network one certificate has too few signatures for a batch to pay off.
    fn check_signatures_ahead(&self, most: usize) {
        let Some(page) = &self.fetch.page else { return };
        let certificates = page.unverified.iter().map(|seal| &seal.certificate);
        let following = (self.last.index + 1).through(SealIndex::MAX);
        let next_certificates = certificates.zip(following).take_while(|(certificate, index)| {
            certificate.checkpoint.index == *index
                && certificate.checkpoint.signers == self.last.voters
                && certificate.signatures.len() < most
        });
        let votes = next_certificates
            .take(SEALS_PER_EVENT_MAX)
            .flat_map(|(certificate, _)| self.electorate.votes(certificate, Step::Commit));
        let batch = votes.skip(page.verified_signatures).take(most);
        self.verifier.check_ahead(batch.map(|vote| vote.claim(&self.network)));
    }

    /// Checks as much of the last answer as one event may.
    pub(crate) fn verify_page(&mut self, ctx: &mut EventContext, peers: &mut Peers) -> CheckedPage {
        let mut checked = CheckedPage::default();
        let allowed = ctx.budget.left_for(SignatureConsumer::Certificates);
        let mut left = allowed;
        self.check_signatures_ahead(allowed);

        for _ in 0..SEALS_PER_EVENT_MAX {
            let Some(mut page) = self.fetch.page.take() else { break };
            match self.verify_next_seal(ctx, peers, &mut page, &mut left) {
                PageProgress::SealDone => self.fetch.page = Some(page),
                PageProgress::OutOfBudget => {
                    self.fetch.page = Some(page);
                    break;
                }
                PageProgress::Ended(found) => {
                    checked = found;
                    break;
                }
            }
        }

        ctx.budget.spend(allowed - left);
        checked
    }

    /// Checks the first unverified seal of a page, and stores it if it is new. `left` is how many
    /// signatures this event may still verify.
    fn verify_next_seal(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        page: &mut SealPage,
        left: &mut usize,
    ) -> PageProgress {
        let Some(seal) = page.unverified.pop_front() else {
            self.end_page(ctx, peers, page);
            return PageProgress::Ended(CheckedPage::default());
        };

        let relation = match self.classify(&seal, &ctx.db) {
            Ok(relation) => relation,
            Err(why) => {
                // An honest peer may have another history, or may not know which lists have changed
                // at the seal to which it has jumped.
                let is_forged = matches!(why, SealError::Quorum(_));
                let suspect = self.on_invalid_seal(ctx, peers, page);
                let blamed = if is_forged { suspect } else { None };
                return PageProgress::Ended(CheckedPage { blamed, conflict: None });
            }
        };

        let electorate = match &relation {
            SealRelation::Next => &self.electorate,
            SealRelation::Conflict(_, electorate) | SealRelation::Uncertified(electorate) => {
                electorate
            }
            SealRelation::Known => {
                page.has_common_seal = true;
                return PageProgress::SealDone;
            }
            SealRelation::Gap => {
                self.fetch.penalize_and_back_off(peers, page.from, ctx.now.mono);
                return PageProgress::Ended(CheckedPage::default());
            }
        };

        let is_verified = electorate.verify_within_budget(
            &seal.certificate,
            Step::Commit,
            &mut page.verified_signatures,
            left,
            &self.network,
            &self.verifier,
        );
        match is_verified {
            Ok(true) => {
                page.verified_signatures = 0;
                self.accept_from_page(ctx, peers, page, relation, seal)
            }
            Ok(false) => {
                page.unverified.push_front(seal);
                PageProgress::OutOfBudget
            }
            Err(_) => {
                let blamed = self.on_invalid_seal(ctx, peers, page);
                PageProgress::Ended(CheckedPage { blamed, conflict: None })
            }
        }
    }

    /// Takes a seal of a page whose signatures are verified. Only a new seal lets the page go on.
    fn accept_from_page(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        page: &mut SealPage,
        relation: SealRelation,
        seal: Seal,
    ) -> PageProgress {
        match self.accept_verified(&mut ctx.db, relation, seal) {
            AddSealResult::Added => {
                self.fetch.last_seal_sender = Some(page.from);
                page.has_new_seal = true;
                page.has_common_seal = true;
                PageProgress::SealDone
            }
            AddSealResult::Conflict(conflict) => {
                self.fetch.penalize_and_back_off(peers, page.from, ctx.now.mono);
                PageProgress::Ended(CheckedPage { blamed: None, conflict: Some(conflict) })
            }
            // It was the certificate that we lacked. The rest of the page was not needed, but we
            // may lack an older one.
            AddSealResult::Known => {
                self.fetch.ask_everybody_again(OlderSeal::Uncertified);
                self.fetch.wake();
                PageProgress::Ended(CheckedPage::default())
            }
            AddSealResult::Gap | AddSealResult::Refused(_) => {
                PageProgress::Ended(CheckedPage::default())
            }
        }
    }

    /// All seals of a page are checked: the peer is rated by its answer.
    fn end_page(&mut self, ctx: &EventContext, peers: &mut Peers, page: &SealPage) {
        if page.has_new_seal || !page.is_complete {
            peers.rate(
                page.from,
                page.is_complete,
                page.response_time_ms,
                self.fetch.answer_timeout_ms,
            );
        }
        if !page.has_new_seal {
            // Otherwise we might ask the same again and again. It is no fault: others may have sent
            // these seals meanwhile.
            let answer_ms = self.fetch.answer_timeout_ms;
            self.fetch.backoff.on_useless_answer(page.from, ctx.now.mono, answer_ms);
        }
        self.fetch.wake();
    }

    /// A seal is wrong. After a seal that the peer and we have in common this is the peer's fault.
    /// Before that its voters may just be others, and the next request to it goes back twice as
    /// far.
    fn on_invalid_seal(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        page: &SealPage,
    ) -> Option<(PeerId, ByeReason)> {
        // A batch may have been checked ahead, too.
        ctx.budget.note_wasted(page.from, page.verified_signatures + SIGNATURES_PER_EVENT_MAX);
        self.fetch.penalize_and_back_off(peers, page.from, ctx.now.mono);
        if page.has_common_seal {
            return Some((page.from, ByeReason::Invalid));
        }
        let overlap = self.fetch.seal_overlap_by_peer.entry(page.from).or_insert(1);
        *overlap = overlap.saturating_mul(2);
        None
    }
}
