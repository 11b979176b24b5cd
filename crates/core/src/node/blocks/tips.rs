//! Tells peers where our chain ends, and notes where theirs do (`docs/protocol.md` §11).

use std::rc::Rc;

use super::Blocks;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::{Now, Round};
use crate::types::header::SignedHeader;
use crate::types::message::{PeerMessage, Tip};
use crate::types::point::Point;

/// While old blocks are fetched, peers hear of our tip only this often.
const TIP_ANNOUNCE_INTERVAL_MS: u64 = 10_000;
/// How long after the seal of a proposer's block the voters are told of our tip.
const VOTERS_TIP_DELAY_MS: u64 = 100;

impl Blocks {
    /// Tells peers when our tip has changed or we hold a newer seal. A masternode sends the block
    /// itself when it follows the tip that it announced last. In all other cases the tip is enough:
    /// whoever lacks the blocks asks for them.
    pub(super) fn announce_tip(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        // Voters that an earlier call has left out (see below) get our tip after a delay.
        let is_delay_over = self.delayed_tip_at.is_some_and(|at| at <= ctx.now.mono);
        if is_delay_over && !self.chain.has_work() {
            self.delayed_tip_at = None;
            let members = peers.masternodes().map(|peer| peer.id).collect();
            ctx.out.broadcast(members, PeerMessage::Tip(self.own_tip(ctx.now)));
        }

        let best = *self.chain.tip();
        let has_new_seal = self.chain.certified_index() != self.announced_seal_index;
        let has_news = best.point != self.announced_tip || has_new_seal;
        if !has_news || self.chain.has_work() {
            return;
        }

        let round = best.at.map_or(Round(0), |(round, _)| round);
        let is_recent = self.round.is_some_and(|present| round.next() >= present);
        // After a standstill our tip is old, too, but then peers need each new seal at once.
        let is_catching_up = !is_recent && (self.sync.is_running() || self.chain.awaits_seal());
        if is_catching_up && ctx.now.mono.since(self.tip_announced_at) < TIP_ANNOUNCE_INTERVAL_MS {
            return;
        }

        let mut to: Vec<PeerId> = peers.ready().map(|peer| peer.id).collect();
        if self.chain.is_proposers_block(&best.point, &ctx.db) && !self.chain.awaits_seal() {
            // The block has come with its proposal. Those who take part in the voting are about to
            // make the same certificate, and would only ask us for it.
            let index = self.chain.certified_index();
            to.retain(|id| {
                let voted_on = peers.get(*id).and_then(|peer| peer.voted_on_seal);
                voted_on.is_none_or(|voted_on| voted_on < index - 1)
            });
            self.delayed_tip_at.get_or_insert(ctx.now.mono.plus(VOTERS_TIP_DELAY_MS));
        } else if let Some(header) = self.header_to_announce(peers)
            && let Some(body) = ctx.db.body(&best.point)
        {
            let ids = body.ids().to_vec();
            let told = self.relay.announce_block(ctx, best.point.hash, &header, ids, peers);
            // Peers that hold the block already must learn that we share their tip, so that they
            // may forge. And all peers must learn of a new seal, since that is how certificates
            // spread.
            to.retain(|peer| has_new_seal || !told.contains(peer));
        }

        self.announced_tip = best.point;
        self.announced_seal_index = self.chain.certified_index();
        self.tip_announced_at = ctx.now.mono;
        let tip = self.own_tip(ctx.now);
        ctx.out.broadcast(to, PeerMessage::Tip(tip));
    }

    /// Notes a peer's new tip, which may show blocks or seals that we lack.
    pub(in crate::node) fn on_tip(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        tip: Tip,
    ) {
        let is_first = peers.get(from).is_some_and(|peer| peer.tip.is_none());
        peers.set_tip(from, tip);
        self.sync.on_tip_moved(from);
        self.certificates.on_tip_moved();

        let Some(peer) = peers.get(from) else { return };
        if is_first && peers.uses_compact_messages() {
            self.announce_mempool(ctx, peers, peer);
        }

        let is_next = tip.point.height == self.chain.tip().point.height.next()
            && self.chain.entry(&tip.point.hash).is_none();
        if is_next && peers.asks_for_announcements(peer) {
            self.relay.ask_for_announcement(ctx, from, tip.point);
        }
    }

    /// Announces a block to a member that asks for that, if it is still our tip.
    pub(in crate::node) fn serve_announcement(
        &self,
        ctx: &mut EventContext,
        to: PeerId,
        requested: &[Point],
    ) {
        if requested == [self.chain.tip().point] {
            self.relay.serve_announcement(ctx, to, &self.chain.tip().point.hash);
        }
    }

    /// Our tip in the form in which we announce it to peers.
    pub(super) fn own_tip(&self, now: Now) -> Tip {
        let best = self.chain.tip();
        let (round, slot) = best.at.unwrap_or_default();
        let forger = self.present_juror(now);
        // A tip promises that the chain goes through the seal that it shows. During a rollback ours
        // may not: then we show the last seal that is on it for sure.
        let seal = if self.chain.is_rolling_back() {
            self.chain.seals().adopted().seal()
        } else {
            self.chain.certified_seal()
        };
        Tip { point: best.point, round, slot, weight: best.weight, seal, forger }
    }

    /// Records an announced block as the peer's tip, which it usually is, until the peer sends its
    /// real tip.
    pub(super) fn record_peer_tip(
        &mut self,
        peers: &mut Peers,
        from: PeerId,
        header: &SignedHeader,
        point: Point,
    ) {
        let fields = &header.header;
        let known_weight = self.chain.entry(&point.hash).map(|entry| entry.weight);
        let weight_above_ours = self.chain.tip().weight + 1;
        let Some(peer) = peers.get(from) else { return };

        // We cannot weigh a chain that we do not know. But the peer prefers it to the one that it
        // showed before.
        let assumed_weight = peer.tip.map_or(0, |tip| tip.weight).max(weight_above_ours);
        let shown_seal =
            peer.tip.map(|tip| tip.seal).filter(|seal| seal.index >= fields.seal.index);

        let tip = Tip {
            point,
            round: fields.round,
            slot: fields.slot,
            weight: known_weight.unwrap_or(assumed_weight),
            seal: shown_seal.unwrap_or(fields.seal),
            forger: peer.tip.and_then(|tip| tip.forger),
        };
        peers.set_tip(from, tip);
    }

    /// The header of our tip, if we should announce that block: we are a masternode, and the block
    /// directly follows the tip that we announced last, or the final block.
    fn header_to_announce(&self, peers: &Peers) -> Option<Rc<SignedHeader>> {
        let entry = self.chain.entry(&self.chain.tip().point.hash)?;
        let parent = entry.header.header.previous;
        // A juror forges on a proposer's block in the very event in which that becomes final, and
        // the voters wait only briefly for its block (§24).
        let follows_proposers = entry.point != self.announced_tip
            && parent == self.chain.seals().adopted().block
            && self.chain.proposers_forge_in(entry.header.header.round);
        let is_next = parent == self.announced_tip.hash || follows_proposers;
        if !is_next || !self.is_masternode(peers) || self.is_offer(&entry.header) {
            return None;
        }
        Some(entry.header.clone())
    }
}
