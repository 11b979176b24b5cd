//! A forger withholds its block until the round is sealed without it (`docs/protocol.md` §8). The
//! seal closes the round, so the block must stay out of the chain. Yet a peer that publishes or
//! relays the block must not be punished.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::note::Note;
use hypernode_core::contract::tables;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::Step;
use hypernode_core::types::tx::Tx;

use crate::checks::Violation;
use crate::participants::NetworkKind;
use crate::scenario::runner::{self, Observations};
use crate::script::{Script, ScriptContext, drop_sends};

/// Rounds of a run.
const ROUNDS: u64 = 5;

/// When a withheld block is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// When its forger has the certificate of the round without it.
    Sealed,
    /// When its forger hears the first commit for the round without it. Some hosts then follow the
    /// block until they learn of the seal, and relay it to hosts that have the seal.
    Committed,
}

/// What became of blocks that came too late.
#[derive(Debug)]
pub struct LateBlocks {
    pub honest: u64,
    /// The number of withheld blocks that were published.
    pub shown: u64,
    /// How often an honest host refused a late block because its round was sealed.
    pub refused: u64,
    pub held: u64,
    /// How often an honest host followed a late block until it learned of the seal.
    pub followed: u64,
    /// How often honest hosts disconnected or banned a peer for misbehaviour.
    pub charges: u64,
    /// The number of late blocks in the final chain.
    pub in_chain: u64,
    /// The late blocks after which the next round began on the sealed block instead.
    pub went_on: u64,
    pub rounds: u64,
    pub sealed: u64,
    pub violations: Vec<Violation>,
}

/// The withheld blocks that were published, with their rounds and bodies.
type PublishedBlocks = Rc<RefCell<Vec<(Point, Round, Vec<Tx>)>>>;

struct Withholder {
    own_key: PublicKey,
    publish_when: Moment,
    held: Option<WithheldBlock>,
    published: PublishedBlocks,
}

struct WithheldBlock {
    point: Point,
    round: Round,
    announcement: Rc<PeerMessage>,
    body: Option<Vec<Tx>>,
}

impl Withholder {
    /// Whether the attacker sends this message. It withholds its block of a round's last slot.
    fn should_send(&mut self, message: &PeerMessage, context: &ScriptContext) -> bool {
        if let PeerMessage::NewBlock { header, .. } = message {
            let fields = &header.header;
            let point = header.point();
            let is_last_slot = fields.slot.0 + 1 == context.view.participants.network.clock.slots;
            // Skip the last round, since the run would end before the consequences show.
            let is_last_round = fields.round.0 + 1 == ROUNDS;
            if fields.forger != self.own_key || !is_last_slot || is_last_round {
                return true;
            }
            if self.held.as_ref().is_none_or(|held| held.point != point) {
                let announcement = Rc::new(message.clone());
                self.held =
                    Some(WithheldBlock { point, round: fields.round, announcement, body: None });
            }
            return false;
        }
        let held = self.held.as_ref().map(|held| held.point);
        if let PeerMessage::Tip(tip) = message {
            return Some(tip.point) != held;
        }
        if let PeerMessage::Headers { headers, .. } = message {
            return held.is_none() || headers.iter().all(|header| Some(header.point()) != held);
        }
        // The attacker's own votes would reveal the withheld block.
        !message.votes().iter().any(|vote| vote.voter == self.own_key)
    }

    /// Whether this event is the moment to publish the withheld block of `round`.
    fn should_publish(&self, context: &ScriptContext, outputs: &[Output], round: Round) -> bool {
        match self.publish_when {
            Moment::Sealed => outputs.iter().any(|output| {
                matches!(output, Output::Note(Note::Sealed { round: of, .. }) if *of == round)
            }),
            Moment::Committed => {
                let Some((_, message)) = context.received else { return false };
                let mut votes = message.votes().iter();
                votes.any(|vote| vote.step == Step::Commit && vote.value.is_some())
            }
        }
    }
}

impl Script for Withholder {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        let PeerMessage::WantBodies { points, .. } = message else { return false };
        self.published.borrow().iter().any(|(point, ..)| points.contains(point))
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        let should_publish = self
            .held
            .as_ref()
            .is_some_and(|held| self.should_publish(context, outputs, held.round));
        drop_sends(outputs, |message| !self.should_send(message, context));
        if let Some(held) = &mut self.held
            && held.body.is_none()
        {
            held.body = tables::body(context.view.disk, &held.point);
        }
        if should_publish && let Some(held) = self.held.take() {
            let body = held.body.unwrap_or_default();
            self.published.borrow_mut().push((held.point, held.round, body));
            outputs.push(Output::Send { peers: context.ready.clone(), message: held.announcement });
        }
        if let Some((peer, PeerMessage::WantBodies { request, points })) = context.received {
            let shown = self.published.borrow();
            let body = shown.iter().find(|(point, ..)| points.first() == Some(point));
            if let Some((.., body)) = body {
                let answer = PeerMessage::Bodies { request: *request, bodies: vec![body.clone()] };
                outputs.push(Output::Send { peers: vec![peer], message: Rc::new(answer) });
            }
        }
    }
}

/// Runs seven members. The last forger of round 0 withholds each block that it forges in a last
/// slot, until the round is sealed without it.
pub fn late_block(seed: &str, kind: NetworkKind, publish_when: Moment) -> LateBlocks {
    let spec = runner::short_slot_spec(7, 7).with_kind(kind);
    let participants = runner::find_participants(seed, &spec, |_| true);
    let last_slot = Slot(participants.network.clock.slots - 1);
    let plan = participants.round_plan_from_genesis(Round(0));
    let attacker = (0..spec.nodes)
        .find(|host| plan.juror(last_slot) == Some(&participants.address(*host)))
        .expect("every slot has a juror");
    let (mut world, notes) = runner::observed_world(seed, participants.clone(), 0);
    let shown = PublishedBlocks::default();
    let own_key = participants.keys[attacker].public();
    world.make_attacker(
        attacker,
        Box::new(Withholder { own_key, publish_when, held: None, published: shown.clone() }),
    );
    runner::finish_and_check(&mut world, ROUNDS);

    let notes = notes.borrow();
    let shown = shown.borrow();
    let seals = runner::honest_seals(&world);
    let chain = world.honest_tip().map(|tip| world.checks.oracle.chain(&tip.hash));
    let chain = chain.unwrap_or_default();
    let mut result = LateBlocks {
        honest: world.honest_hosts().count() as u64,
        shown: shown.len() as u64,
        refused: 0,
        held: 0,
        followed: 0,
        charges: notes.count_punishments(&world),
        in_chain: 0,
        went_on: 0,
        rounds: ROUNDS,
        sealed: seals.len().saturating_sub(1) as u64,
        violations: world.checks.violations.clone(),
    };
    for (point, round, _) in shown.iter() {
        let refusers = notes.refused.get(&(point.hash, "round_sealed"));
        result.refused += Observations::count_honest(refusers, &world);
        result.held += Observations::count_honest(notes.stored.get(&point.hash), &world);
        result.followed += Observations::count_honest(notes.followed.get(&point.hash), &world);
        result.in_chain += chain.iter().filter(|block| block.point == *point).count() as u64;
        if let Some(sealed) = seals.iter().find(|seal| seal.closes(*round))
            && let Some(next) = chain.iter().find(|block| block.round > *round)
            && next.previous == sealed.block
            && sealed.block != point.hash
        {
            result.went_on += 1;
        }
    }
    result
}
