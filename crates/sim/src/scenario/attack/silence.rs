//! Masternodes try to keep the heartbeats of others from spreading (`docs/protocol.md` §11). A
//! member whose heartbeats reach no block loses first its tickets and then its vote, so silencing
//! others is a way to take over the network.
//!
//! The attackers are registered and forge like everybody. They pass on no message of others, and
//! use announcements, which cost them nothing, to have honest nodes wait for bodies that never
//! come.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::note::Note;
use hypernode_core::types::hash::{TxId, hash};
use hypernode_core::types::message::compact::{CompactMessage, Series};
use hypernode_core::types::message::{IDS_MAX, PeerMessage};

use crate::checks::Violation;
use crate::honest_network::{self, vote_and_slot_percent};
use crate::participants::NetworkKind;
use crate::script::{ObservedEvent, Script, ScriptContext};

/// The attack begins before this round.
const FIRST_ATTACK_ROUND: u64 = 2;
/// Frames with made-up ids that each honest peer gets at first: as many ids as a registry has
/// members.
const INITIAL_FLOOD_FRAMES: usize = 64;
/// The frames of made-up ids that each honest peer gets after every pause.
const REPEAT_FLOOD_FRAMES: usize = 10;
const FLOOD_INTERVAL_MS: u64 = 5_000;

/// How the attackers keep honest nodes waiting for messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trick {
    /// They announce ids that do not exist, and never answer.
    MadeUp,
    /// They announce each real id before those who hold the message can, and never answer.
    Ahead,
    /// They announce each real id first, and answer requests at once with an empty list.
    Empty,
}

/// How well the heartbeats of honest nodes spread during the attack.
#[derive(Debug)]
pub struct Silence {
    /// The number of heartbeats that honest nodes sent.
    pub heartbeats: u64,
    /// The number of honest nodes that each heartbeat should reach.
    pub hosts: u64,
    /// How often a heartbeat did not reach an honest node within a round.
    pub missed: u64,
    /// How often an honest node has asked an attacker for a message, and waited in vain.
    pub baited: u64,
    /// The longest time that a heartbeat took to reach a node.
    pub slowest_ms: u64,
    /// The attackers' share of the voters in percent, before and after the attack.
    pub votes: [Option<u64>; 2],
    pub violations: Vec<Violation>,
}

/// For each message, when each host accepted it. The earliest host is its sender.
type AcceptTimes = Rc<RefCell<BTreeMap<TxId, BTreeMap<usize, u64>>>>;

struct Silencer {
    trick: Trick,
    attacker_count: usize,
    starts_at: u64,
    /// When each peer gets the next made-up ids.
    next_flood_at: BTreeMap<PeerId, u64>,
    fake_id_counter: u64,
    announced: BTreeSet<TxId>,
    /// The messages that were already announced by number, as a coin's network does.
    announced_numbers: BTreeSet<(Series, u16)>,
    baited: Rc<Cell<u64>>,
}

impl Silencer {
    fn victims(&self, context: &ScriptContext) -> Vec<PeerId> {
        let peers = context.ready.iter().copied();
        peers.filter(|peer| context.view.net.remote_host(*peer) >= self.attacker_count).collect()
    }

    fn count_request(&self, from: PeerId, context: &ScriptContext) {
        let is_victim = context.view.net.remote_host(from) >= self.attacker_count;
        self.baited.set(self.baited.get() + u64::from(is_victim));
    }

    fn announce_fake_ids(&mut self) -> Rc<PeerMessage> {
        let ids = (0..IDS_MAX).map(|_| {
            self.fake_id_counter += 1;
            TxId(hash("nothing", &[&self.fake_id_counter.to_be_bytes()]))
        });
        Rc::new(PeerMessage::Have(ids.collect()))
    }

    fn flood(&mut self, victims: &[PeerId], now: u64, outputs: &mut Vec<Output>) {
        for peer in victims {
            let frames = match self.next_flood_at.get(peer) {
                None => INITIAL_FLOOD_FRAMES,
                Some(flood_at) if now < *flood_at => continue,
                Some(_) => REPEAT_FLOOD_FRAMES,
            };
            for _ in 0..frames {
                outputs
                    .push(Output::Send { peers: vec![*peer], message: self.announce_fake_ids() });
            }
            self.next_flood_at.insert(*peer, now + FLOOD_INTERVAL_MS);
        }
    }
}

impl Script for Silencer {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        let is_announcement = matches!(
            message,
            PeerMessage::Have(_) | PeerMessage::Compact(CompactMessage::Have(..))
        );
        context.view.time >= self.starts_at && (is_want(message) || is_announcement)
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        let now = context.view.time;
        if now < self.starts_at {
            return;
        }
        if let Some((peer, message)) = context.received
            && is_want(message)
        {
            self.count_request(peer, context);
        }
        let victims = self.victims(context);
        if self.trick == Trick::MadeUp {
            self.flood(&victims, now, outputs);
            return;
        }
        let Some((peer, message)) = context.received else { return };
        if let PeerMessage::Have(ids) = message {
            let mut new_ids = Vec::new();
            for id in ids {
                let is_new = self.announced.insert(*id);
                if is_new {
                    new_ids.push(*id);
                }
            }
            if !new_ids.is_empty() && !victims.is_empty() {
                outputs.push(Output::Send {
                    peers: victims,
                    message: Rc::new(PeerMessage::Have(new_ids)),
                });
            }
        } else if let PeerMessage::Compact(CompactMessage::Have(series, positions)) = message {
            let known = self.announced_numbers.len();
            self.announced_numbers.extend(positions.iter().map(|at| (*series, at)));
            if self.announced_numbers.len() > known {
                outputs.push(Output::Send { peers: victims, message: Rc::new(message.clone()) });
            }
        } else if is_want(message) && self.trick == Trick::Empty {
            let message = Rc::new(PeerMessage::Messages(Vec::new()));
            outputs.push(Output::Send { peers: vec![peer], message });
        }
    }
}

fn is_want(message: &PeerMessage) -> bool {
    matches!(message, PeerMessage::Want(_) | PeerMessage::Compact(CompactMessage::Want(..)))
}

/// Runs a network in which the first `attackers` members try to silence the others. Each node dials
/// `dials` peers.
pub fn silence(
    seed: &str,
    kind: NetworkKind,
    trick: Trick,
    (nodes, attackers, dials): (usize, usize, u32),
    rounds: u64,
) -> Silence {
    let mut spec = honest_network::small_spec(nodes).with_kind(kind);
    (spec.slots, spec.slot_seconds, spec.dial_count) = (3, 20, dials);
    // Whoever is not heard for two rounds has no vote any more.
    (spec.activity_rounds, spec.voting_rounds) = (1, 2);
    let mut world = honest_network::honest_network(seed, &spec);
    let starts_at = world.round_start_time(FIRST_ATTACK_ROUND) - 5_000;
    let baited = Rc::new(Cell::new(0));
    for host in 0..attackers {
        world.make_attacker(
            host,
            Box::new(Silencer {
                trick,
                attacker_count: attackers,
                starts_at,
                next_flood_at: BTreeMap::new(),
                fake_id_counter: (host as u64) << 40,
                announced: BTreeSet::new(),
                announced_numbers: BTreeSet::new(),
                baited: baited.clone(),
            }),
        );
    }
    let heard = AcceptTimes::default();
    let notes = heard.clone();
    world.event_observer = Some(Box::new(move |seen: &ObservedEvent| {
        for output in seen.outputs {
            let Output::Note(Note::MessageAccepted { id }) = output else { continue };
            notes.borrow_mut().entry(*id).or_default().entry(seen.host).or_insert(seen.time);
        }
    }));
    world.run_until(starts_at);
    let before = vote_and_slot_percent(&world, nodes - 1, attackers).map(|[votes, _]| votes);
    world.run_until(world.round_start_time(FIRST_ATTACK_ROUND + rounds));

    let after = vote_and_slot_percent(&world, nodes - 1, attackers).map(|[votes, _]| votes);
    let honest = nodes - attackers;
    let round_ms = honest_network::round_ms(&world);
    let last_round_start = world.round_start_time(FIRST_ATTACK_ROUND + rounds - 1);
    let mut result = Silence {
        heartbeats: 0,
        hosts: honest as u64 - 1,
        missed: 0,
        baited: baited.get(),
        slowest_ms: 0,
        votes: [before, after],
        violations: world.checks.violations.clone(),
    };
    for times in heard.borrow().values() {
        let Some((sender, sent)) = times.iter().min_by_key(|(_, time)| **time) else { continue };
        if *sender < attackers || *sent < starts_at || *sent >= last_round_start {
            continue;
        }
        let in_time =
            times.iter().filter(|(host, time)| **host >= attackers && **time < sent + round_ms);
        let took: Vec<u64> = in_time.map(|(_, time)| time - sent).collect();
        result.heartbeats += 1;
        result.missed += honest as u64 - took.len() as u64;
        result.slowest_ms = result.slowest_ms.max(took.into_iter().max().unwrap_or(0));
    }
    result
}
