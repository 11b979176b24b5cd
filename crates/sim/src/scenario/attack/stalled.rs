//! A fifth of the members forge a private chain while sealing stalls for 200 rounds
//! (`docs/protocol.md` §6, §9). Jurors are drawn from the last seal, so the attackers get no more
//! slots on their private chain than on the public one, and the public chain stays the better one.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::tables;
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::{HEADERS_MAX, PeerMessage, Tip};
use hypernode_core::types::point::{Point, SealRef};

use crate::checks::Violation;
use crate::participants::{NetworkKind, Participants};
use crate::scenario::runner::{self, Observations};
use crate::script::{Script, ScriptContext, drop_sends};
use crate::world::World;

#[cfg(test)]
mod outage;

/// The first round that is not sealed in time.
const STALL_ROUND: u64 = 3;
const STALLED_ROUNDS: u64 = 200;
/// The private chain forks off this many rounds into the stall. Earlier blocks would have to reveal
/// secrets.
const FORK_DELAY_ROUNDS: u64 = 2;
/// For how many rounds the private chain is published before voting resumes.
const PUBLISH_TO_RESUME_ROUNDS: u64 = 2;
const RESUMED_ROUNDS: u64 = 3;

/// What became of a private chain.
#[derive(Debug)]
pub struct PrivateChain {
    pub honest: u64,
    /// The number of unsealed rounds when the private chain was published.
    pub stalled: u64,
    /// The number of blocks in the private chain.
    pub private: u64,
    /// The number of public blocks in the rounds of the private chain.
    pub public: u64,
    /// The number of slots that belonged to the attackers while they forged in private.
    pub slots: u64,
    /// Why the private chain is invalid, if it is.
    pub fault: Option<&'static str>,
    /// The number of honest hosts that received the last header of the private chain.
    pub received: u64,
    pub followed: u64,
    /// Whether every honest host kept the same anchor after the private chain was published.
    pub same_anchor: bool,
    /// How often an honest host was asked for the current juror.
    pub asked: u64,
    /// How often an honest host named another juror than the public chain draws.
    pub drawn_otherwise: u64,
    /// The rounds from the return of the votes until all honest hosts had sealed.
    pub resumed_within: u64,
    pub seals: u64,
    pub violations: Vec<Violation>,
}

/// Neither sends nor receives votes for a while. If the node received them, it could complete a
/// certificate and publish that.
#[derive(Clone, Copy)]
struct VoteWithholder {
    from: u64,
    until: u64,
}

impl VoteWithholder {
    fn withholds(&self, message: &PeerMessage, context: &ScriptContext) -> bool {
        let is_vote = !message.votes().is_empty() || matches!(message, PeerMessage::Prepared(_));
        is_vote && (self.from..self.until).contains(&context.view.time)
    }
}

impl Script for VoteWithholder {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        self.withholds(message, context)
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        drop_sends(outputs, |message| self.withholds(message, context));
    }
}

/// The attackers' chain from height 1 on. It is empty until they publish it.
type PublishedChain = Rc<RefCell<Vec<SignedHeader>>>;

/// Claims the private chain as its own best one, and serves it to whoever asks.
struct ChainServer {
    vote_withholder: VoteWithholder,
    chain: PublishedChain,
    tip_announced_to: BTreeSet<PeerId>,
}

impl ChainServer {
    fn answer(&self, message: &PeerMessage) -> Option<PeerMessage> {
        let chain = self.chain.borrow();
        if let PeerMessage::Find { request, locator } = message {
            let point = *locator.iter().find(|point| has_point(&chain, point))?;
            return Some(PeerMessage::Intersect { request: *request, point });
        }
        if let PeerMessage::WantHeaders { request, above } = message {
            let at = chain.iter().position(|header| header.header.previous == above.hash)?;
            let headers = chain[at..].iter().take(HEADERS_MAX).cloned().collect();
            return Some(PeerMessage::Headers { request: *request, headers });
        }
        let PeerMessage::WantBodies { request, points } = message else { return None };
        let bodies: Vec<_> = points
            .iter()
            .take_while(|point| has_point(&chain, point))
            .map(|_| Vec::new())
            .collect();
        (!bodies.is_empty()).then_some(PeerMessage::Bodies { request: *request, bodies })
    }
}

fn has_point(chain: &[SignedHeader], point: &Point) -> bool {
    chain.iter().any(|header| header.point() == *point)
}

impl Script for ChainServer {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        self.vote_withholder.withholds(message, context) || self.answer(message).is_some()
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        self.vote_withholder.tamper(outputs, context);
        if let Some((peer, request)) = context.received
            && let Some(answer) = self.answer(request)
        {
            outputs.push(Output::Send { peers: vec![peer], message: Rc::new(answer) });
        }
        let Some(last) = self.chain.borrow().last().cloned() else { return };
        // From now on the attacker announces nothing of the public chain.
        outputs.retain(|output| !announces_tip(output));
        let fields = &last.header;
        let new = context.ready.iter().filter(|peer| !self.tip_announced_to.contains(peer));
        let peers: Vec<_> = new.copied().collect();
        if !peers.is_empty() {
            self.tip_announced_to.extend(&peers);
            let Header { round, slot, seal, .. } = *fields;
            // Claim more than the real weight, or nobody would ask for the chain.
            let weight = u64::from(u32::MAX);
            let tip = Tip { point: last.point(), round, slot, weight, seal, forger: None };
            outputs.push(Output::Send { peers, message: Rc::new(PeerMessage::Tip(tip)) });
        }
    }
}

fn announces_tip(output: &Output) -> bool {
    let Output::Send { message, .. } = output else { return false };
    matches!(**message, PeerMessage::Tip(_) | PeerMessage::NewBlock { .. })
}

/// Forges a chain on `root` with a block in each slot of `rounds` that belongs to one of `keys`.
fn forge_private_chain(
    world: &mut World,
    keys: &[SecretKey],
    root: Point,
    rounds: std::ops::Range<u64>,
) -> Vec<SignedHeader> {
    let participants = world.participants.clone();
    let Participants { network, verifier, .. } = &*participants;
    let seal = world.checks.oracle.seal_named_by(&root.hash);
    let mut chain: Vec<SignedHeader> = Vec::new();
    let mut parent = root;
    for (round, slot, juror) in slot_jurors(world, root, rounds) {
        let Some(key) = keys.iter().find(|key| key.public() == juror) else { continue };
        let header = Header {
            height: parent.height.next(),
            round,
            slot,
            timestamp: network.clock.start_of(round, slot).plus(network.clock.slot_ms / 5),
            previous: parent.hash,
            messages_root: messages_root(&[]),
            seal,
            reveal: None,
            forger: juror,
        };
        let signed = header.sign(key, network, verifier);
        parent = signed.point();
        world.checks.oracle.add_block(&signed, &[]);
        chain.push(signed);
    }
    chain
}

/// The juror of each slot of `rounds` on the chain of `tip`.
fn slot_jurors(
    world: &mut World,
    tip: Point,
    rounds: std::ops::Range<u64>,
) -> Vec<(Round, Slot, PublicKey)> {
    let participants = world.participants.clone();
    let mut slots = Vec::new();
    for round in rounds.map(Round) {
        let draw = world.checks.oracle.draw(&tip.hash, round).expect("its seal is known");
        for (slot, juror) in (0..).map(Slot).zip(&draw.jurors) {
            slots.push((round, slot, participants.key_of(juror).public()));
        }
    }
    slots
}

/// Asks every honest host in the middle of each slot who the juror is. Returns the numbers of
/// questions and of wrong answers.
fn count_juror_polls_and_errors(
    world: &mut World,
    tip: Point,
    rounds: std::ops::Range<u64>,
) -> (u64, u64) {
    let clock = world.participants.network.clock;
    let mut asked = 0;
    let mut wrong = 0;
    for (round, slot, juror) in slot_jurors(world, tip, rounds) {
        world.run_until(
            world.round_start_time(round.0) + clock.slot_ms * (2 * u64::from(slot.0) + 1) / 2,
        );
        for host in world.honest_hosts() {
            let said = world.status(host).and_then(|status| status.juror);
            asked += 1;
            wrong += u64::from(said != Some(juror));
        }
    }
    (asked, wrong)
}

/// The seals that honest hosts would draw a round from.
fn honest_anchors(world: &World, round: Round) -> BTreeSet<SealRef> {
    let tips = world.honest_hosts().map(|host| world.checks.tips[host].hash);
    tips.map(|tip| world.checks.oracle.anchor(&tip, round)).collect()
}

/// Runs a network in which a fifth of the members forge in private, and another fifth withhold
/// their votes for 200 rounds. Then the private chain is published.
///
/// The network has rules 1, because today's rules allow no chain this long without a seal. The
/// tests in `outage` cover private chains under today's rules.
pub fn private_chain(seed: &str, nodes: usize) -> PrivateChain {
    let mut spec = runner::short_slot_spec(nodes, 4).with_kind(NetworkKind::Rules1);
    // Short slots keep 200 rounds fast. The long activity window keeps the private forgers in the
    // draw.
    (spec.slot_seconds, spec.activity_rounds) = (4, 1_000);
    let participants = runner::find_participants(seed, &spec, |_| true);
    let fifth = nodes / 5;
    let (mut world, notes) = runner::observed_world(seed, participants.clone(), fifth);
    let publish_round = STALL_ROUND + STALLED_ROUNDS;
    let resume_round = publish_round + PUBLISH_TO_RESUME_ROUNDS;
    let slot_ms = participants.network.clock.slot_ms;
    let until = world.round_start_time(resume_round);
    let shown = PublishedChain::default();
    for host in 0..fifth {
        let vote_withholder = VoteWithholder { from: world.settled_start_time(STALL_ROUND), until };
        let server = ChainServer {
            vote_withholder,
            chain: shown.clone(),
            tip_announced_to: BTreeSet::new(),
        };
        world.make_attacker(host, Box::new(server));
        // Until then the attacker is offline, and only its key is used.
        world.start_at(host, world.round_start_time(publish_round - 1));
        world.make_attacker(fifth + host, Box::new(vote_withholder));
    }
    world.run_until(world.round_start_time(publish_round) - slot_ms / 2);
    let tip = world.honest_tip().expect("somebody is honest");
    let anchors_before = honest_anchors(&world, Round(publish_round));
    let sealed = world.checks.seals.newest_adopted(nodes - 1).map_or(0, |seal| seal.round.0);
    let rounds = STALL_ROUND + FORK_DELAY_ROUNDS..publish_round;
    let oracle = &world.checks.oracle;
    let root = oracle.last_before(&tip.hash, Round(rounds.start)).map(|block| block.point);
    let root = root.expect("rounds went by");
    let public = oracle.ancestors(&tip.hash).filter(|block| block.round.0 >= rounds.start).count();
    let keys = &participants.keys[..fifth];
    let chain = forge_private_chain(&mut world, keys, root, rounds.clone());
    let owned = slot_jurors(&mut world, tip, rounds)
        .iter()
        .filter(|(.., owner)| keys.iter().any(|key| key.public() == *owner))
        .count();
    let shared_blocks = world.checks.oracle.chain(&root.hash);
    let disk = &world.hosts[nodes - 1].disk;
    let shared_headers =
        shared_blocks.iter().filter_map(|block| tables::header(disk, &block.point));
    let whole = shared_headers.map(|stored| stored.header).chain(chain.iter().cloned()).collect();
    *shown.borrow_mut() = whole;
    let (asked, drawn_otherwise) =
        count_juror_polls_and_errors(&mut world, tip, publish_round..resume_round);
    let same_anchor =
        anchors_before.len() == 1 && honest_anchors(&world, Round(resume_round)) == anchors_before;
    world.run_until(until);
    // A round has four forging slots and the seal slot.
    let round_ms = 5 * slot_ms;
    while world.now < until + 10 * round_ms && !world.all_have_sealed(Round(publish_round)) {
        world.run_until(world.now + slot_ms);
    }
    let resumed_within = (world.now - until).div_ceil(round_ms);
    runner::finish_and_check(&mut world, resume_round + RESUMED_ROUNDS);

    let notes = notes.borrow();
    let private_tip = chain.last().map(SignedHeader::hash);
    let hashes: Vec<BlockHash> = chain.iter().map(SignedHeader::hash).collect();
    let followed = hashes.iter().filter_map(|hash| notes.followed.get(hash)).flatten();
    let followed: BTreeSet<usize> = followed.copied().collect();
    PrivateChain {
        honest: world.honest_hosts().count() as u64,
        stalled: publish_round - 1 - sealed,
        private: chain.len() as u64,
        public: public as u64,
        slots: owned as u64,
        fault: private_tip
            .and_then(|hash| world.checks.oracle.get(&hash))
            .and_then(|block| block.fault),
        received: Observations::count_honest(
            private_tip.and_then(|hash| notes.headers.get(&hash)),
            &world,
        ),
        followed: Observations::count_honest(Some(&followed), &world),
        same_anchor,
        asked,
        drawn_otherwise,
        resumed_within,
        seals: runner::honest_seals(&world).len().saturating_sub(1) as u64,
        violations: world.checks.violations.clone(),
    }
}
