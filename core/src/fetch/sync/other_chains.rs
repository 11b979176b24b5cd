//! Fetching the chain of a member that is not on the way to our target (`docs/protocol.md` §12).
//!
//! `bodies.rs` fetches one chain at a time, the target, and chooses it by the weight of its headers. That alone is not enough. After an
//! outage, a hostile juror can sign ever new chains through the missed slots, all heavier than the honest one, and keep their bodies
//! back. One of them would always be the target. Honest nodes on different forks would never come together, and nothing would be sealed.
//!
//! But an honest member has all the bodies of the chain that it shows. So beside the target we ask one member at a time for its own
//! chain, if that is better than ours. The member is drawn at random, because weights and failure scores can both be made to look good.
//! We need the headers of its chain first. `headers.rs` fetches them, and `Lottery` sees to it that each member gets a turn there.

use super::bodies::{Purpose, RANGE_MAX};
use super::{Sync, SyncInputs};
use crate::blocks::chain::{Chain, Entry};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::{Peer, Peers};

impl Sync {
    /// Asks a member for the lowest bodies that we lack of its own chain, unless such a request is open already.
    pub(super) fn ask_for_other_chain(
        &mut self,
        ctx: &mut EventContext,
        inputs: &SyncInputs,
        peers: &mut Peers,
    ) {
        let chain = inputs.chain;
        let is_open = self.bodies.values().any(|it| it.purpose() == Purpose::OtherChain);
        // While a sealed block is missing, no other chain matters.
        if is_open || self.bodies.len() >= self.asked_max || chain.awaits_seal() {
            return;
        }
        let members = peers.ready().filter(|peer| peer.masternode && self.is_idle(peer));
        let offers: Vec<_> =
            members.filter_map(|peer| Some((peer.id, self.offer_of(ctx, peer, chain)?))).collect();
        if offers.is_empty() {
            return;
        }
        let target = self.target.and_then(|target| chain.entry(&target));
        let towards_target = target.map_or(Vec::new(), |target| chain.lacking(target));
        let mut others = Vec::new();
        for (peer, end) in offers {
            let lacking = self.bodies_to_fetch(ctx.now.mono, end, inputs);
            // If the highest of them is on the way to the target, all are, and `bodies.rs` fetches them.
            if lacking.last().is_some_and(|highest| !towards_target.contains(highest)) {
                others.push((peer, lacking));
            }
        }
        if !others.is_empty() {
            let (peer, mut points) = others.swap_remove(peers.draw_evenly(others.len()));
            points.truncate(RANGE_MAX);
            self.request_bodies(ctx, peer, points, Purpose::OtherChain);
        }
    }

    /// The last header that we have of a peer's chain, if that chain lacks bodies, is worth fetching, and is not the target.
    fn offer_of<'a>(&self, ctx: &EventContext, peer: &Peer, chain: &'a Chain) -> Option<&'a Entry> {
        let request = self.headers.as_ref().filter(|request| request.peer == peer.id);
        // If its request for headers waits for bodies, those are the ones that we need. We may not have its tip yet.
        let paused_at = request.and_then(|request| request.paused_at());
        let end = paused_at.or(peer.tip.map(|tip| tip.point))?;
        let end = chain.entry(&end.hash).filter(|it| !it.full && Some(end.hash) != self.target)?;
        // A long chain comes a window at a time, and its first window may be lighter than ours. We learn whether the whole is better only
        // if we fetch these bodies, and so make room for the next headers.
        (paused_at.is_some() || chain.is_better_than_ours(end, &ctx.db)).then_some(end)
    }
}
