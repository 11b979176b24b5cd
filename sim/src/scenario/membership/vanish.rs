//! A member loses its power, and gets it back. Then the network is cut in two for two minutes. Who notices, how soon, and who is called away wrongly
//! (`docs/protocol.md` §15)?

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::Effect;
use hypernode_core::contract::note::Note;

use crate::checks::Violation;
use crate::scenario::honest_network::{honest_network, small};

const MINUTE_MS: u64 = 60_000;
/// The host that loses its power.
const VICTIM: usize = 0;

/// What came of it. Times are virtual milliseconds since the power went or came, or the cut.
#[derive(Debug)]
pub struct Vanished {
    /// When the first and the last of the others called it away.
    pub noticed_ms: (u64, u64),
    /// When the last of the others knew that it was back.
    pub back_ms: u64,
    /// How often somebody was called away who was there.
    pub false_alarms: usize,
    /// In the smaller part of the cut network: how many hosts called somebody away, although their own line was to blame.
    pub misled: usize,
    pub violations: Vec<Violation>,
}

/// A host calls somebody away, or back.
struct Call {
    time: u64,
    by: usize,
    is_away: bool,
    is_victim: bool,
}

/// Runs it with so many hosts. All lines lose `loss` of 1,000 packets, for an hour before anything happens.
pub fn vanish(seed: &str, nodes: usize, loss: u64) -> Vanished {
    let mut world = honest_network(seed, &small(nodes));
    let seen: Rc<RefCell<Vec<Call>>> = Rc::default();
    let (noted, victim) = (seen.clone(), world.participants.keys[VICTIM].public());
    world.event_observer = Some(Box::new(move |event| {
        for effect in event.effects {
            let note = |is_away, member| {
                let (time, by, is_victim) = (event.time, event.host, member == victim);
                noted.borrow_mut().push(Call { time, by, is_away, is_victim });
            };
            if let Effect::Note(Note::MemberAway { member, .. }) = effect {
                note(true, *member);
            } else if let Effect::Note(Note::MemberBack { member, .. }) = effect {
                note(false, *member);
            }
        }
    }));
    world.net.trouble.iter_mut().for_each(|trouble| trouble.loss += loss);
    let off = world.start_of(0) + 60 * MINUTE_MS;
    world.run_until(off);
    world.switch_off(VICTIM);
    let on = off + 10 * MINUTE_MS;
    world.run_until(on);
    world.start_at(VICTIM, on);
    let cut = on + 10 * MINUTE_MS;
    world.run_until(cut);
    // The victim is with the many. In a network cut into halves nobody could say whose line it is.
    let few = nodes * 2 / 5;
    world.split(&(0..nodes).map(|host| usize::from(host >= nodes - few)).collect(), true);
    world.run_until(cut + 2 * MINUTE_MS);
    let seen = seen.borrow();
    let of_victim = |is_away: bool, from: u64| {
        let is_meant = move |it: &&Call| it.is_victim && it.is_away == is_away;
        let found = seen.iter().filter(is_meant).filter(move |it| (from..cut).contains(&it.time));
        found.map(move |it| it.time - from)
    };
    let count = of_victim(true, off).count();
    assert_eq!(count, nodes - 1, "each of the others notices once");
    let is_wrong = |it: &&Call| it.is_away && it.time < cut && !(it.is_victim && it.time >= off);
    let is_misled = |it: &&Call| it.is_away && it.time >= cut && it.by >= nodes - few;
    Vanished {
        noticed_ms: (
            of_victim(true, off).min().unwrap_or(0),
            of_victim(true, off).max().unwrap_or(0),
        ),
        back_ms: of_victim(false, on).max().unwrap_or(0),
        false_alarms: seen.iter().filter(is_wrong).count(),
        misled: seen.iter().filter(is_misled).count(),
        violations: world.checks.violations,
    }
}
