//! Runs of small networks whose clients retry, while databases are lost or restored and clocks are
//! set (`docs/protocol.md` §7).
//!
//! Faults at random moments would rarely meet a write that is under way. So each trouble here comes
//! right after a burst of writes, and its host often returns without a line. `clients.rs` has the
//! checks.
//!
//! These runs never destroy the only copy of a seal, and a lone member's clock is ahead for less
//! than a slot.

mod clients;

use std::collections::BTreeMap;

use hypernode_core::contract::event::Input;
use hypernode_core::contract::tables;
use hypernode_core::contract::tables::Table;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{DAY_MS, SealIndex};
use hypernode_core::types::network::Profile;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::sign::VoteRecord;

use super::disk::Disk;
use super::faults::Mix;
use super::honest_network::{round_ms, start_hosts};
use super::participants::{NetworkKind, NetworkSpec};
use super::report::{Options, Report, build_report};
use super::world::World;
use clients::Clients;

const NODE_COUNT_CHOICES: [u32; 6] = [1, 2, 2, 4, 4, 4];
/// One network without a pace, and three with one, of which two have rare beats.
const TODAYS_KINDS: [NetworkKind; 4] =
    [NetworkKind::Coin, NetworkKind::Devnet, NetworkKind::Friends, NetworkKind::Programs];
const OLDER_KINDS: [NetworkKind; 4] = [
    NetworkKind::Rules1,
    NetworkKind::Upgrading(Profile::Ledger),
    NetworkKind::Upgrading(Profile::Friends),
    NetworkKind::Upgrading(Profile::Programs),
];
/// How often the clients act.
const TICK_MS: u64 = 500;
/// All writes must be sealed this long after the last trouble. It is far less than the time between
/// rare beats.
const RECOVERY_MS_MAX: u64 = 600_000;

/// The result of a run with clients that retry.
#[derive(Debug, Clone)]
pub struct RetriesReport {
    /// The general report. The rounds of its options are those with troubles.
    pub report: Report,
    /// How often each kind of trouble and of request has occurred.
    pub counts: BTreeMap<&'static str, u64>,
}

struct Run {
    world: World,
    clients: Clients,
    rng: Rng,
    hosts: Vec<HostFacts>,
    counts: BTreeMap<&'static str, u64>,
}

#[derive(Clone, Default)]
struct HostFacts {
    /// What the shell keeps beside the sign state.
    last_record_number: u64,
    /// The host's last vote when its backup was made. `None` if it has no backup.
    vote_at_backup: Option<Option<VoteRecord>>,
    /// Whether the database was replaced, and the node has not recovered from that yet.
    may_be_recovering: bool,
}

impl RetriesReport {
    /// The command line that repeats this run.
    pub fn command(&self) -> String {
        format!("{} --retries", self.report.options.command())
    }
}

impl Options {
    /// A network of one, two or four members for [`run_retries`].
    pub fn drawn_for_retries(seed: String) -> Options {
        let mut rng = Rng::from_text(&format!("retries {seed}"));
        let nodes = NODE_COUNT_CHOICES[rng.index(NODE_COUNT_CHOICES.len())];
        Options { seed, nodes, rounds: 12 + rng.below_u32(8), faults: Mix::Default }
    }
}

/// Runs a network that has one trouble after another for `options.rounds` rounds. It draws these
/// itself, and ignores `options.faults`.
pub fn run_retries(options: &Options) -> RetriesReport {
    let mut rng = options.rng().fork("with retries");
    let is_older = NetworkKind::draw_is_older(&mut options.rng().fork("form"));
    let kinds = if is_older { OLDER_KINDS } else { TODAYS_KINDS };
    let spec = NetworkSpec {
        slots: 5,
        slot_seconds: [3, 5][rng.index(2)],
        tests_per_slot: 1,
        record_bytes: 1 << 16,
        kind: kinds[rng.index(kinds.len())],
        ..NetworkSpec::new(options.nodes as usize)
    };
    let mut world = start_hosts(&spec, 0..spec.nodes, &mut rng);
    world.start_ledger_of_founders();
    // A third of the networks have not sealed anything when the troubles begin.
    let first = [0, 6, 8][rng.index(3)];
    world.run_until(world.round_start_time(first) + TICK_MS);
    let end = world.round_start_time(first + u64::from(options.rounds));
    let clients = Clients::new(rng.fork("clients"));
    let hosts = vec![HostFacts::default(); spec.nodes];
    let mut run = Run { world, clients, rng, hosts, counts: BTreeMap::new() };
    while run.world.now < end {
        run.cause_trouble();
    }
    run.finish();
    run.counts.extend(run.clients.counts());
    RetriesReport { report: build_report(options, Vec::new(), &run.world), counts: run.counts }
}

/// The checkpoint of the newest seal on a disk.
fn newest_seal(disk: &Disk) -> Option<Checkpoint> {
    let stored = tables::last_seal(disk).ok()??;
    Some(*stored.checkpoint())
}

impl Run {
    fn cause_trouble(&mut self) {
        // Half of the troubles hit the first host, so that one often follows another.
        let host = if self.rng.one_in(2) { 0 } else { self.rng.index(self.hosts.len()) };
        let round_ms = round_ms(&self.world);
        self.clients.add_burst(&mut self.world, host);
        if self.hosts[host].vote_at_backup.is_none() || self.rng.one_in(2) {
            self.world.hosts[host].disk.back_up();
            self.hosts[host].vote_at_backup = Some(self.world.hosts[host].disk.signed.vote);
        }
        self.pass_up_to(&[1, 2_000, round_ms]);
        let loses_line = self.rng.one_in(4);
        self.world.set_internet_down(host, loses_line);
        self.clients.add_burst(&mut self.world, host);
        self.pass_up_to(&[1, 300, 3_000]);
        let name = if self.rng.one_in(4) { self.step_clock(host) } else { self.cut_power(host) };
        *self.counts.entry(name).or_default() += 1;
        self.clients.add_burst(&mut self.world, host);
        self.pass_up_to(&[2_000, round_ms]);
        self.world.set_internet_down(host, false);
        self.pass_up_to(&[round_ms, 4 * round_ms]);
    }

    /// Sets a host's clock to a wrong time, and corrects it a while later.
    fn step_clock(&mut self, host: usize) -> &'static str {
        let size = i64::try_from([100_000, 2 * DAY_MS][self.rng.index(2)]).expect("two days");
        let step = if self.rng.one_in(3) { -size } else { size };
        self.world.step_clock(host, step);
        self.clients.add_burst(&mut self.world, (host + 1) % self.hosts.len());
        // After a slot a lone member would seal the future, and then have to wait for it (§3).
        let clock = self.world.participants.network.clock;
        let is_alone_ahead = self.hosts.len() == 1 && step > 0;
        let limit_ms = if is_alone_ahead { clock.slot_ms - TICK_MS } else { 2 * clock.round_ms() };
        self.pass_up_to(&[limit_ms]);
        self.world.step_clock(host, -step);
        "clock_steps"
    }

    /// Switches a host off and on again, mostly with an empty or an older database.
    fn cut_power(&mut self, host: usize) -> &'static str {
        self.world.switch_off(host);
        self.pass_up_to(&[1_000, 1_000, 5_000, 150_000]);
        let is_replicated = self.is_replicated(host);
        let disk = &mut self.world.hosts[host].disk;
        let facts = &mut self.hosts[host];
        let may_restore =
            facts.vote_at_backup.is_some_and(|vote| is_replicated || vote == disk.signed.vote);
        let restores_before = disk.restore_count;
        let name = match self.rng.below(5) {
            0 | 1 if is_replicated => {
                disk.wipe();
                "lost_databases"
            }
            0..=3 if may_restore => {
                disk.restore();
                facts.vote_at_backup = None;
                "older_databases"
            }
            _ => "power_cuts",
        };
        // A node that has voted before its first block cannot tell its database from a lost one.
        let looks_lost = disk.signed.vote.is_some() && disk.rows(Table::Headers).next().is_none();
        facts.may_be_recovering |= disk.restore_count > restores_before || looks_lost;
        let returns_without_line = self.rng.one_in(2);
        self.world.set_internet_down(host, returns_without_line);
        self.world.hosts[host].should_run = true;
        self.world.start_node(host, self.world.hosts[host].incarnation);
        self.world.deliver(host, Input::LastRecordNumber(facts.last_record_number), 0);
        name
    }

    /// Whether another host has each seal to which this host has committed. If the only copy were
    /// lost, operators would have to list a checkpoint, which the ordinary runs cover.
    fn is_replicated(&self, host: usize) -> bool {
        let hosts = &self.world.hosts;
        let Some(vote) = hosts[host].disk.signed.vote else { return true };
        let committed = vote.index - u64::from(vote.lock.is_none());
        let needed = newest_seal(&hosts[host].disk)
            .map_or(SealIndex::GENESIS, |seal| seal.index)
            .max(committed);
        hosts.iter().any(|other| {
            let Some(node) = other.node() else { return false };
            newest_seal(&other.disk)
                .is_some_and(|seal| seal.index >= needed && node.sealed_height() >= seal.height)
        })
    }

    /// Lets a random time pass, which is below one of these limits.
    fn pass_up_to(&mut self, limits_ms: &[u64]) {
        let limit = limits_ms[self.rng.index(limits_ms.len())];
        let ms = self.rng.below(limit);
        self.pass(ms);
    }

    fn pass(&mut self, ms: u64) {
        let end = self.world.now + ms;
        self.save_last_record_numbers();
        while self.world.now < end {
            self.world.run_until(end.min(self.world.now + TICK_MS));
            self.clients.tick(&mut self.world);
            self.save_last_record_numbers();
        }
    }

    /// Does what the shell does after each event, and checks that no node waits without a cause.
    fn save_last_record_numbers(&mut self) {
        for (host, facts) in self.hosts.iter_mut().enumerate() {
            let Some(node) = self.world.hosts[host].node() else { continue };
            if let Some(number) = node.last_record_number() {
                facts.last_record_number = number;
                facts.may_be_recovering = false;
            } else if !facts.may_be_recovering {
                facts.may_be_recovering = true;
                let what = "takes its database for a restored one";
                self.world.checks.blame(self.world.now, host, what);
            }
        }
    }

    /// Lets all clients ask once more, and compares what they were told with the chain.
    fn finish(&mut self) {
        self.clients.retry_all();
        let deadline = self.world.now + RECOVERY_MS_MAX;
        while !self.clients.are_done() && self.world.now < deadline {
            self.pass(TICK_MS);
        }
        // A second copy of a write may still be on its way.
        self.pass(2 * round_ms(&self.world));
        if !self.world.checks.should_stop() {
            self.clients.check(&mut self.world);
        }
    }
}
