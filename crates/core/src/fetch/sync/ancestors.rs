//! Fetching the block that has a prepare quorum, when it is on a fork that we do not know
//! (`docs/protocol.md` §12).
//!
//! Voters that have committed to a block are locked on it, and vote for no other. If they are more
//! than a third, that block is the only one that can be sealed. But after a network split,
//! everybody may have gone over to a better chain. A voter that was on the other side has never
//! seen the block, and ordinary sync will not bring it, because sync follows only the best chains
//! of peers. If that voter is needed for a quorum, sealing stops for good.
//!
//! So we ask for the block by its hash. The answer is its header and those of its nearest
//! ancestors. Each header holds the hash of its parent, so nobody can slip in another one.
//! Therefore the limits against a juror's floods need not apply to them (`Chain::add_ancestor`). If
//! they did, that juror could keep the block from us.
//!
//! A header can be checked only when its parent is here, and the fork may be longer than one
//! answer. So we first walk down, and remember only where each answer ended. Once an answer reaches
//! a block that we know, we take its headers, and ask for the earlier answers again on the way up.
//! Then `bodies.rs` fetches their bodies, before those of other chains.
//!
//! The step of a late view (§19) is fetched in the same way. It must be here within the view, so
//! its proposer is asked first, and the body follows from whoever has sent the header.
//!
//! Announcing the fork would not work, since the receiver could not tell it from a flood. Nor would
//! `want headers`, whose answers cannot be checked before the last one has come. A block that is
//! only proposed gets no such treatment, since one proposer could invent any fork.

use std::rc::Rc;

use super::bodies::BodyRequestPurpose;
use super::segments::linked_points;
use super::{RELAY_GRACE_MS, Sync, WINDOW_MAX};
use crate::blocks::chain::{Chain, HeaderVerdict, previous_of};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::header::SignedHeader;
use crate::types::key::PublicKey;
use crate::types::message::{ANCESTORS_MAX, ByeReason, PeerMessage};
use crate::types::point::Point;

/// How far we are with fetching the headers up to one prepared block.
#[derive(Debug, Default)]
pub(crate) struct AncestorSearch {
    /// The prepared block, followed by ever lower ancestors of it that we lack. The last one is
    /// asked for next.
    missing_blocks: Vec<Point>,
    /// The peer that was asked for the last of these points, and the number of the request.
    request: Option<(PeerId, u32)>,
    /// When the next peer is asked, unless a useful answer comes before.
    ask_at: Monotonic,
    /// The member that proposed the block. It is asked first.
    proposer: Option<PublicKey>,
}

impl AncestorSearch {
    /// Lets another member be asked at once if this peer owed the answer.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        if let Some((asked, _)) = self.request
            && asked == peer
        {
            self.request = None;
            self.ask_at = Monotonic(0);
        }
    }

    /// Ends the open request if this answer belongs to it, and returns whether it does.
    pub(crate) fn end_request(&mut self, from: PeerId, number: u32) -> bool {
        let is_answer = self.request == Some((from, number));
        if is_answer {
            self.request = None;
        }
        is_answer
    }
}

impl Sync {
    /// Wakes sync for a new wanted block, and restarts the search at its proposer if one is given.
    pub(crate) fn on_wanted_block(&mut self, block: Option<Point>, proposer: Option<PublicKey>) {
        if proposer.is_some() {
            let missing_blocks = block.into_iter().collect();
            self.ancestors =
                AncestorSearch { missing_blocks, proposer, ..AncestorSearch::default() };
        }
        self.wake();
    }

    /// Asks a member for the next headers, if the prepared block is missing. Its proposer is asked
    /// first, if we know it. We cannot tell who else has the block, so the other members are drawn
    /// at random. Failure scores play no part, because a hostile peer can clear its score with
    /// cheap answers.
    pub(super) fn ask_ancestors(
        &mut self,
        ctx: &mut EventContext,
        chain: &Chain,
        peers: &mut Peers,
    ) {
        let now = ctx.now.mono;
        let prepared = chain.wanted();
        if self.ancestors.missing_blocks.first() != prepared.as_ref() {
            let missing_blocks = prepared.into_iter().collect();
            self.ancestors = AncestorSearch { missing_blocks, ..AncestorSearch::default() };
        }

        // On the way up, the last points of the list have been fetched by now. We ask for the
        // lowest one that is still missing.
        let lowest =
            self.ancestors.missing_blocks.iter().rposition(|point| !chain.knows(point, &ctx.db));
        let Some(lowest) = lowest else { return };
        if now < self.ancestors.ask_at {
            self.due = self.due.min(self.ancestors.ask_at);
            return;
        }

        let members: Vec<PeerId> =
            peers.ready().filter(|peer| peer.masternode).map(|peer| peer.id).collect();
        // A seal that we have not adopted makes this vote obsolete. And headers without bodies stay
        // in memory, so if there are many, their bodies come first.
        let without_body = chain.wanted_entry().map_or(0, |entry| chain.lacking(entry).len());
        if members.is_empty() || chain.awaits_seal() || without_body >= WINDOW_MAX {
            return;
        }

        let proposer = self.ancestors.proposer.take();
        let peer = if let Some(key) = proposer
            && let Some(peer) = peers.ready().find(|peer| peer.key == Some(key))
        {
            peer.id
        } else {
            let drawn = peers.draw_evenly(members.len());
            members[drawn]
        };

        let number = self.next_request_number();
        let search = &mut self.ancestors;
        search.missing_blocks.truncate(lowest + 1);
        search.request = Some((peer, number));
        search.ask_at = now.plus(self.answer_timeout_ms);
        self.due = self.due.min(search.ask_at);
        ctx.out.send(
            peer,
            PeerMessage::WantAncestors { request: number, of: search.missing_blocks[lowest] },
        );
    }

    /// Takes the answer to our request for ancestors. An error is the peer's fault.
    pub(super) fn on_ancestors(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        headers: &[SignedHeader],
        chain: &mut Chain,
    ) -> Result<(), ByeReason> {
        let search = &mut self.ancestors;
        let parent = headers.first().and_then(|first| previous_of(&first.header));
        let points = parent.and_then(|parent| linked_points(&parent, headers)).unwrap_or_default();
        let sent = points.last();
        let asked = search.missing_blocks.last();
        if headers.len() > ANCESTORS_MAX
            || sent.map(|point| point.hash) != asked.map(|point| point.hash)
        {
            return Err(ByeReason::Invalid);
        }
        if sent != asked {
            // A hostile proposer has named a real block with a false height. A peer may find
            // the block by its hash alone.
            return Ok(());
        }

        let highest_known = points.iter().rposition(|point| chain.knows(point, &ctx.db));
        let reaches_known_block =
            highest_known.is_some() || parent.is_some_and(|parent| chain.knows(&parent, &ctx.db));
        if !reaches_known_block {
            // The walk down goes on.
            search.missing_blocks.extend(parent);
        } else {
            for header in &headers[highest_known.map_or(0, |at| at + 1)..] {
                ctx.budget.spend(1);
                let header = Rc::new(header.clone());
                let verdict = chain.add_ancestor(ctx.now, header, &ctx.db);
                if verdict != HeaderVerdict::Added {
                    // Our clock may be behind, for example. Every peer would send the same headers,
                    // so we wait before we ask again.
                    self.wake();
                    return Ok(());
                }
            }
        }
        search.ask_at = ctx.now.mono;

        // A late view seals only the block after the adopted seal, and that block must be here
        // before the view ends. So we ask for its body at once, from the peer that has sent its
        // header.
        if chain.rule_set().late_views_seal_one_block()
            && let Some(block) = chain.wanted_entry()
            && block.point.height == chain.seals().adopted().height.next()
            && !block.stored
            && !self.bodies.contains_key(&from)
        {
            self.request_bodies(ctx, from, vec![block.point], BodyRequestPurpose::OtherChain);
        }

        self.wake();
        Ok(())
    }

    /// A peer answers that it lacks the block, too. That is no fault. The pause is for the case
    /// that nobody has it.
    pub(super) fn on_ancestors_not_found(&mut self, now: Monotonic, from: PeerId, number: u32) {
        let is_answer = self.ancestors.end_request(from, number);
        if is_answer {
            self.ancestors.ask_at = now.plus(RELAY_GRACE_MS);
            self.wake();
        }
    }
}
