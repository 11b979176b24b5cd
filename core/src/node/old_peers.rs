//! Hides everything of rules 2 from peers that know only rules 1 (`docs/protocol/appendix.md`).
//!
//! Such a peer would ban whoever shows it a quick seal, a further block or a long record. So for it
//! our chain ends at the seal that began rules 2, from which it learns that it needs an update.

use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::{self, Reader, RowKind, Table};
use crate::p2p::peers::Peers;
use crate::types::message::{Message, Tip};
use crate::types::version::FIRST_WITH_RULES_2;

/// Removes from this event's outgoing messages whatever a peer that knows only rules 1 would
/// reject.
pub(super) fn filter_for_old_peers(ctx: &mut EventContext, peers: &Peers, chain: &Chain) {
    if peers.oldest_version_seen() >= FIRST_WITH_RULES_2 {
        return;
    }
    let old = peers.ready().filter(|peer| peer.version < Some(FIRST_WITH_RULES_2));
    let old: Vec<PeerId> = old.map(|peer| peer.id).collect();
    if old.is_empty() || ctx.out.count() == 0 {
        return;
    }

    match chain.has_rules_2() {
        true => {
            let end = tip_at_rule_switch(&ctx.db);
            ctx.out.rewrite_messages_to(&old, |message| truncate_message_to_tip(end, message));
        }
        // While we catch up, we can hold quick seals although our chain has not reached rules 2
        // yet.
        false => ctx.out.rewrite_messages_to(&old, |message| Some(without_quick_seals(message))),
    }
}

/// Our tip at the seal that began rules 2. `None` if we have jumped over the switch, or pruned it.
fn tip_at_rule_switch(db: &dyn Reader) -> Option<Tip> {
    let index = tables::parse(&db.get(Table::OwnRecords, &RowKind::Switch.key(&[]))?)?;
    let seal = *tables::seal(db, index)?.checkpoint();
    let (point, block) = (seal.point(), tables::header(db, &seal.point())?);
    let (slot, weight) = (block.header.header.slot, block.weight);
    Some(Tip { point, round: seal.round, slot, weight, seal: seal.seal(), forger: None })
}

fn without_quick_seals(message: &Rc<Message>) -> Rc<Message> {
    let Message::Seals { request, seals } = &**message else { return message.clone() };
    let seals = seals.iter().take_while(|seal| !seal.certificate.checkpoint.is_quick());
    Rc::new(Message::Seals { request: *request, seals: seals.cloned().collect() })
}

/// Rewrites a message as if our chain ended at `end`. `None` if it would not be sent then.
fn truncate_message_to_tip(end: Option<Tip>, message: &Rc<Message>) -> Option<Rc<Message>> {
    let (index, height) = end.map(|tip| (tip.seal.index, tip.point.height)).unwrap_or_default();
    let edited = match &**message {
        Message::Tip(_) => Message::Tip(end?),
        Message::Seals { request, seals } => {
            let seals = seals.iter().filter(|seal| seal.certificate.checkpoint.index <= index);
            Message::Seals { request: *request, seals: seals.cloned().collect() }
        }
        Message::Headers { request, headers } => {
            let headers = headers.iter().filter(|signed| signed.header.height <= height);
            Message::Headers { request: *request, headers: headers.cloned().collect() }
        }
        Message::Have(_)
        | Message::NewBlock { .. }
        | Message::Proposal(_)
        | Message::Vote(_)
        | Message::Votes(_)
        | Message::Prepared(_) => return None,
        _ => return Some(message.clone()),
    };
    Some(Rc::new(edited))
}
