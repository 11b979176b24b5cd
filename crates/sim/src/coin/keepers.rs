//! What the keepers of the restart keys do in a drawn run: they replace readers and keys, and bring
//! the seals back as `way_out.rs` describes.
//!
//! The keepers take their time, and pass a file from one keeper to the next. While the faults last,
//! mishaps occur too: a node loses its power just when it should pass a restart on, or two keepers
//! each send a restart. Once all is healed, two runs of their command must be enough.

use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::trust_list::SignedList;
use hypernode_core::types::rng::Rng;

use super::ROUND_MS;
use super::attendance::Attendance;
use super::commands::{
    Call, FORCE, REPEAT, Signed, TRUST, first_keys, later_keys, node_of, replace_keys,
    running_hosts,
};
use super::log::Log;
use super::need::is_restart_needed;
use super::readers::let_stopped_readers_sign;
use super::way_out::{Remedy, WayOut, advises_restart};
use crate::world::World;

/// The keepers run the first few nodes that are switched on.
const KEEPERS: usize = 3;
/// Slow keepers follow the advice to restart only after so many rounds. A quick restart would hide
/// that the voters could have sealed.
const SLOW_KEEPERS_ROUNDS: u64 = 4;

pub(super) struct Keepers {
    way_out: WayOut,
    /// The keys with which they sign.
    keys: Vec<SecretKey>,
    /// No keeper looks at a node before this time.
    away_until: u64,
    /// What the first keeper has signed, on its way to the second.
    half_signed: Option<Remedy>,
    is_slow: bool,
    /// Since when some node has advised a restart.
    advised_since: Option<u64>,
    /// The lists that were sent, oldest first.
    lists: Vec<SignedList>,
    wanted_reader: Option<usize>,
    wants_new_keys: bool,
    /// Whether they want to void a restart that may have stayed at one node.
    wants_to_void: bool,
    /// The keepers' nodes that have lost their power, each with the time at which it comes back.
    power_cuts: Vec<(usize, u64)>,
    /// From this time on, the keepers make no more mistakes.
    careful_from: u64,
    /// When their command has sent something.
    pub runs: Vec<u64>,
    /// Whether they have kept a restart of replaced keys, because no other chain could go on.
    pub has_used_may_halt: bool,
    rng: Rng,
}

impl Keepers {
    pub(super) fn new(careful_from: u64, is_slow: bool, mut rng: Rng) -> Keepers {
        Keepers {
            way_out: WayOut::new(rng.index(KEEPERS)),
            keys: first_keys(),
            away_until: 0,
            half_signed: None,
            is_slow,
            advised_since: None,
            lists: Vec::new(),
            wanted_reader: None,
            wants_new_keys: false,
            wants_to_void: false,
            power_cuts: Vec::new(),
            careful_from,
            runs: Vec::new(),
            has_used_may_halt: false,
            rng,
        }
    }

    /// Lets the keepers replace the first reader by this host.
    pub(super) fn want_reader(&mut self, host: usize) {
        self.wanted_reader = Some(host);
    }

    /// Lets the keepers replace two of their three keys.
    pub(super) fn want_new_keys(&mut self) {
        self.wants_new_keys = true;
    }

    pub(super) fn keys(&self) -> &[SecretKey] {
        &self.keys
    }

    pub(super) fn have_new_keys(&self) -> bool {
        self.keys[0].public() != first_keys()[0].public()
    }

    /// Whether a node of theirs is still off.
    pub(super) fn is_busy(&self) -> bool {
        !self.power_cuts.is_empty()
    }

    /// Lets one keeper look at a node, and run at most one command that signs.
    pub(super) fn act(&mut self, world: &mut World, attendance: &Attendance, log: &mut Log) {
        let now = world.now;
        for (host, _) in self.power_cuts.iter().filter(|(_, at)| *at <= now) {
            log.tell(now, format!("host {host} has power again"));
            world.plug_in(*host);
        }
        self.power_cuts.retain(|(_, at)| *at > now);

        let nodes = Vec::from_iter(running_hosts(world).take(KEEPERS));
        if now < self.away_until || nodes.is_empty() {
            return;
        }
        self.away_until = now + self.rng.below(ROUND_MS / 2);

        let host = nodes[self.rng.index(nodes.len())];
        if now >= self.careful_from {
            let_stopped_readers_sign(world, host, log);
        }
        if let Some(remedy) = self.half_signed.take() {
            self.sign_and_send(world, remedy, host, attendance, log);
            return;
        }
        if self.repeat_list(world, host, log) {
            return;
        }
        if self.change_trust(world, host, log) {
            return;
        }
        if self.hesitate(world) {
            return;
        }
        self.half_signed = self.way_out.find(world, &self.keys);
    }

    /// Returns whether slow keepers still leave the advice to restart aside.
    fn hesitate(&mut self, world: &World) -> bool {
        let is_advised = self.is_slow && advises_restart(world);
        if !is_advised {
            self.advised_since = None;
            return false;
        }
        let since = *self.advised_since.get_or_insert(world.now);
        world.now < since + SLOW_KEEPERS_ROUNDS * ROUND_MS
    }

    /// Sends a list again beside a node that has missed it. Returns whether it sent a list.
    fn repeat_list(&self, world: &mut World, host: usize, log: &mut Log) -> bool {
        let number = node_of(world, host).network().list_number();
        let Some(missed) = self.lists.iter().find(|signed| signed.list.number > number) else {
            return false;
        };

        // The node refuses any other list, and gets it from its peers.
        let is_next = missed.list.number == number + 1
            && (node_of(world, host).halted().is_none() || self.is_lost(world, host, missed));
        if is_next {
            log.count("lists_repeated");
            log.tell(world.now, format!("list {} is repeated at host {host}", missed.list.number));
            Signed::List(missed.clone()).send(world, host);
        }
        is_next
    }

    /// Whether a list has reached no node that runs, and the command repeats it beside this host.
    fn is_lost(&self, world: &World, host: usize, list: &SignedList) -> bool {
        let mut numbers =
            running_hosts(world).map(|host| node_of(world, host).network().list_number());
        numbers.all(|number| number < list.list.number)
            && Call::new(host, &self.keys, REPEAT).check_repeat(world, list).is_ok()
    }

    /// Sends a trust list with the changes that the keepers want, if their node allows it. Returns
    /// whether it sent the list.
    fn change_trust(&mut self, world: &mut World, host: usize, log: &mut Log) -> bool {
        let is_wanted = self.wanted_reader.is_some() || self.wants_new_keys || self.wants_to_void;
        if !is_wanted || world.now >= self.careful_from {
            return false;
        }

        let mut keys = self.keys.clone();
        if self.wants_new_keys {
            keys.extend(later_keys());
        }
        let signed = Call::new(host, &keys, TRUST).trust(world, |list| {
            if let Some(reader) = self.wanted_reader {
                list.readers[0] = world.participants.reader(reader);
            }
            if self.wants_new_keys {
                replace_keys(list, &later_keys());
            }
        });
        let Ok(signed) = signed else { return false };

        if self.wanted_reader.take().is_some() {
            log.count("reader_lists");
        }
        if self.wants_new_keys {
            self.wants_new_keys = false;
            log.count("keys_replaced");
            self.keys = later_keys();
        }
        if self.wants_to_void {
            self.wants_to_void = false;
            log.count("restarts_voided");
        }
        self.send(world, host, &signed, "network trust", log);
        true
    }

    /// The second keeper signs beside `host`. If that node refuses, the first keeper's node decides.
    fn sign_and_send(
        &mut self,
        world: &mut World,
        remedy: Remedy,
        host: usize,
        attendance: &Attendance,
        log: &mut Log,
    ) {
        let mut hosts = [host, remedy.host].into_iter();
        let accepted = hosts.find_map(|host| {
            world.hosts[host].node()?;
            let call = Call::new(host, &self.keys, remedy.consent);
            Some((host, call.restart(world, Some(&remedy.signed)).ok()?))
        });
        let Some((host, signed)) = accepted else { return };

        self.runs.push(world.now);
        self.has_used_may_halt |= remedy.consent.may_halt;
        self.away_until = world.now + 2 * ROUND_MS + self.rng.below(ROUND_MS);
        let command = remedy.command();
        if matches!(signed, Signed::List(_)) {
            log.count("reuniting_lists");
            self.send(world, host, &signed, command, log);
            return;
        }

        log.count("restarts");
        if !is_restart_needed(world, attendance, remedy.host) {
            let what = "gets a restart, although a quorum of its voters has long been able to seal";
            world.checks.blame(world.now, remedy.host, what);
        }
        let may_slip = world.now < self.careful_from;
        if may_slip && self.rng.one_in(4) {
            self.send_rival(world, host, log);
        }
        self.send(world, host, &signed, command, log);
        if may_slip && self.rng.one_in(3) {
            self.lose_power(world, host, log);
        }
    }

    /// Another keeper has not heard that `first` is about to send a restart, and leaves it out.
    fn send_rival(&mut self, world: &mut World, first: usize, log: &mut Log) {
        let Some(host) = running_hosts(world).find(|host| *host != first) else { return };
        let without = [world.participants.address(first)];
        let call = Call { without: &without, ..Call::new(host, &self.keys, FORCE) };
        if let Ok(signed) = call.restart(world, None) {
            log.count("rival_restarts");
            self.send(world, host, &signed, "a rival network restart", log);
        }
    }

    /// A node goes off before it has passed a restart on. Only some keepers remember to void that.
    fn lose_power(&mut self, world: &mut World, host: usize, log: &mut Log) {
        if world.hosts[host].disk.flush().is_err() {
            return;
        }
        log.count("late_restarts");
        log.tell(world.now, format!("host {host} loses its power"));
        world.unplug(host);
        let back_at = world.now + self.rng.below(12 * ROUND_MS);
        self.power_cuts.push((host, back_at));
        self.wants_to_void = self.rng.one_in(2);
    }

    fn send(&mut self, world: &mut World, host: usize, signed: &Signed, how: &str, log: &mut Log) {
        log.tell(world.now, format!("{how} at host {host} sends {signed}"));
        signed.send(world, host);
        if let Signed::List(list) = signed {
            self.lists.push(list.clone());
        }
    }
}
