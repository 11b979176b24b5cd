//! Members in different homes, with the default settings of `hypernode network new`. Each has a
//! router of its own, and runs `hypernode watch`. A test causes outages, and looks at who is
//! connected and who was told what. `alarms.rs` checks every message.

use hypernode_core::types::network::Parameters;
use hypernode_core::types::watch::Occasion;

use crate::alarms::Mail;
use crate::checks::Violation;
use crate::honest_network::honest_network;
use crate::participants::{NetworkKind, NetworkSpec};
use crate::router::Router;
use crate::world::World;

/// A network with rounds of a minute. Host 0 is its founder: the others know only that address at
/// first.
pub struct Village {
    pub(crate) world: World,
}

/// Why a member is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutageCause {
    /// The member's board and router have no power.
    PowerCut,
    /// The node runs, but its internet connection is down.
    DeadLine,
    /// Its owner has stopped the node, which has said goodbye.
    Stop,
}

/// How two members are connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    None,
    Direct,
    /// The connection is relayed by this host.
    Relayed(usize),
}

impl OutageCause {
    /// The name used in output.
    pub fn name(self) -> &'static str {
        match self {
            OutageCause::PowerCut => "power cut",
            OutageCause::DeadLine => "dead line",
            OutageCause::Stop => "stop",
        }
    }
}

impl Village {
    /// Creates a network with one member behind each router, about to start.
    pub fn new(seed: &str, routers: &[Router], kind: NetworkKind) -> Village {
        let spec = default_spec(routers.len(), kind);
        let mut world = honest_network(seed, &spec);
        for (host, router) in world.hosts.iter_mut().zip(routers) {
            host.router = *router;
        }
        world.start_watch_clients(0);
        Village { world }
    }

    /// Virtual time, in seconds.
    pub fn now(&self) -> u64 {
        self.world.now / 1000
    }

    /// Runs the network for `seconds`.
    pub fn pass(&mut self, seconds: u64) {
        self.world.run_until(self.world.now + seconds * 1000);
    }

    /// An outage of a host begins.
    pub fn start_outage(&mut self, host: usize, cause: OutageCause) {
        match cause {
            OutageCause::PowerCut => self.world.switch_off(host),
            OutageCause::DeadLine => self.world.set_internet_down(host, true),
            OutageCause::Stop => self.world.stop(host),
        }
    }

    /// The outage of a host ends.
    pub fn end_outage(&mut self, host: usize) {
        self.world.set_internet_down(host, false);
        self.world.start_at(host, self.world.now);
    }

    /// The router of a host behaves differently from now on. Its connections stay.
    pub fn set_router(&mut self, host: usize, router: Router) {
        self.world.hosts[host].router = router;
    }

    /// A client of a host writes a record.
    pub fn write(&mut self, host: usize) {
        self.world.write_texts(host, self.world.round().unwrap_or_default(), 1);
    }

    /// How many records are final at a host that runs.
    pub fn final_record_count(&self, host: usize) -> usize {
        let height = self.world.hosts[host].node().expect("the host runs").sealed_height();
        let chain = self.world.checks.oracle.ancestors(&self.world.checks.tips[host].hash);
        chain.filter(|block| block.point.height <= height).map(|block| block.records.len()).sum()
    }

    /// How one host is connected with another.
    pub fn route(&self, from: usize, to: usize) -> Route {
        match self.world.relay_between(from, to) {
            None => Route::None,
            Some(None) => Route::Direct,
            Some(Some(relay)) => Route::Relayed(relay),
        }
    }

    /// All messages that have reached owners.
    pub fn mails(&self) -> &[Mail] {
        &self.world.alarms.mails
    }

    /// The alerts that the owner of a host has received about that host.
    pub fn told(&self, host: usize) -> Vec<Occasion> {
        let mails = self.mails().iter().filter(|mail| mail.to == host && mail.subject_host == host);
        mails.map(|mail| mail.occasion).collect()
    }

    /// The violations that the checks have found so far.
    pub fn violations(&self) -> &[Violation] {
        &self.world.checks.violations
    }
}

/// A network with the defaults of `hypernode network new`.
pub(crate) fn default_spec(nodes: usize, kind: NetworkKind) -> NetworkSpec {
    let usual = Parameters::default();
    NetworkSpec {
        slot_seconds: 10,
        slots: 5,
        forge_peers_min: 1,
        dial_count: usual.dial_count,
        activity_rounds: usual.activity_rounds,
        voting_rounds: usual.voting_rounds,
        tests_per_slot: usual.tests_per_slot,
        record_bytes: usual.record_bytes,
        kind,
        lists_all_endpoints: false,
        ..NetworkSpec::new(nodes)
    }
}
