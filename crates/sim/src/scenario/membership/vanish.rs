//! A member loses its power, and gets it back. Then the network is cut in two for two minutes. Who
//! notices, how soon, and who is called away wrongly (`docs/protocol.md` §15)?

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::Output;
use hypernode_core::contract::note::Note;

use crate::checks::Violation;
use crate::honest_network::{honest_network, small_spec};
use crate::participants::{NetworkKind, NetworkSpec};

const MINUTE_MS: u64 = 60_000;
/// The host that loses its power.
const VICTIM: usize = 0;

/// The result of [`vanish`].
#[derive(Debug)]
pub struct Vanished {
    /// How long after the power cut the first and the last host reported the member as away.
    pub noticed_ms: (u64, u64),
    /// How long after the restart the last host knew that the member was back.
    pub back_ms: u64,
    /// How often a running member was reported as away before the partition.
    pub false_alarms: usize,
    /// How often a host on the smaller side of the partition reported a member as away, although
    /// its own connection was at fault.
    pub misled: usize,
    pub violations: Vec<Violation>,
}

/// A host's report that a member is away or back.
struct PresenceReport {
    time: u64,
    reporter: usize,
    is_away: bool,
    is_about_victim: bool,
}

/// Runs a network through an hour without outages, a power cut and a partition. Each host loses
/// `loss` of 1,000 packets.
pub fn vanish(seed: &str, kind: NetworkKind, nodes: usize, loss: u64) -> Vanished {
    let spec = NetworkSpec { kind, beats_every_round: false, ..small_spec(nodes) };
    let mut world = honest_network(seed, &spec);
    let seen: Rc<RefCell<Vec<PresenceReport>>> = Rc::default();
    let noted = seen.clone();
    let victim = world.participants.keys[VICTIM].public();
    world.event_observer = Some(Box::new(move |event| {
        for output in event.outputs {
            let (is_away, member) = if let Output::Note(Note::MemberAway { member, .. }) = output {
                (true, *member)
            } else if let Output::Note(Note::MemberBack { member, .. }) = output {
                (false, *member)
            } else {
                continue;
            };
            noted.borrow_mut().push(PresenceReport {
                time: event.time,
                reporter: event.host,
                is_away,
                is_about_victim: member == victim,
            });
        }
    }));
    world.net.impairments.iter_mut().for_each(|impairments| impairments.loss_per_mille += loss);
    let off_at = world.round_start_time(0) + 60 * MINUTE_MS;
    world.run_until(off_at);
    world.switch_off(VICTIM);
    let on_at = off_at + 10 * MINUTE_MS;
    world.run_until(on_at);
    world.start_at(VICTIM, on_at);
    let cut_at = on_at + 10 * MINUTE_MS;
    world.run_until(cut_at);
    // The victim is on the larger side. With equal halves, nobody could tell whose connection has
    // failed.
    let smaller_side = nodes - nodes * 2 / 5..nodes;
    let sides: Vec<_> = (0..nodes).map(|host| usize::from(smaller_side.contains(&host))).collect();
    world.partition(&sides, true);
    world.run_until(cut_at + 2 * MINUTE_MS);
    let seen = seen.borrow();
    let of_victim = seen.iter().filter(|report| report.is_about_victim && report.time < cut_at);
    let noticed = of_victim.clone().filter(|report| report.is_away && report.time >= off_at);
    let noticed_ms = noticed.map(|report| report.time - off_at);
    assert_eq!(noticed_ms.clone().count(), nodes - 1, "each of the others notices once");
    let back = of_victim.filter(|report| !report.is_away && report.time >= on_at);

    let alarms = seen.iter().filter(|report| report.is_away);
    let false_alarms = alarms.clone().filter(|report| {
        let is_justified = report.is_about_victim && report.time >= off_at;
        report.time < cut_at && !is_justified
    });
    let misled =
        alarms.filter(|report| report.time >= cut_at && report.reporter >= smaller_side.start);
    Vanished {
        noticed_ms: (noticed_ms.clone().min().unwrap_or(0), noticed_ms.max().unwrap_or(0)),
        back_ms: back.map(|report| report.time - on_at).max().unwrap_or(0),
        false_alarms: false_alarms.count(),
        misled: misled.count(),
        violations: world.checks.violations,
    }
}
