//! The target of the attacks: a network of honest nodes, one of which is attacked. Checks what must
//! hold during each attack.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::SystemTime;

use hypernode_core::contract::status::Status;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::network::Network;

use super::resources::{ResourceMonitor, ResourceUsage};
use crate::harness::folder::Folder;
use crate::harness::process::wait_for;
use crate::harness::sample::Sample;
use crate::harness::test_node::TestNode;

/// Anonymous memory of the node, in whatever attack: the 32 MiB that may wait for peers, and half
/// of that for all else.
const ANONYMOUS_KIB_MAX: u64 = 48 * 1024;
/// Connections of strangers that a node holds at once: pending handshakes, without a hello,
/// observers, being closed.
const CONNECTIONS_MAX: usize = 256 + 64 + 48 + 64;
/// The node's descriptors for anything but connections of strangers.
const OTHERS_MAX: usize = 64;
/// Lines of the log that an attack may cause.
const LINES_MAX: usize = 60;
/// The log lines that each block may add: its forger, the tip and the seal.
const LINES_PER_BLOCK: usize = 6;
/// The blocks by which the chain must grow during an attack.
const GROWTH: u64 = 2;

/// The network. Its first founder is attacked.
pub struct Target {
    pub sample: Sample,
    members: Vec<TestNode>,
    attacks: u8,
    _folder: Folder,
}

/// What an attack sees.
pub struct Attack<'a> {
    pub target: &'a Target,
    /// The source address, which is unique to this attack.
    pub from: Ipv4Addr,
}

impl Target {
    /// Starts the first `honest` founders of a network that began `rounds` rounds ago.
    pub fn start(place: u8, weights: &[u8], honest: usize, rounds: u64) -> Target {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let [.., high, low] = std::process::id().to_be_bytes();
        let origin = format!("origin = {}", since.as_secs() - rounds * 5);
        let name = format!("name = \"hostile-{place}\"");
        let ip = format!("127.{}.{}.", high % 100 + 100 + place, low);
        let edits = [
            ("name = \"sample\"", name.as_str()),
            ("origin = 1700000000", &origin),
            ("slot_seconds = 2", "slot_seconds = 1"),
            ("slots = 5", "slots = 4"),
            ("127.1.0.", &ip),
            (":6969", ":4209"),
        ];
        let sample = Sample::edited(weights, &edits);
        let folder = Folder::new();
        let mut members = Vec::new();
        for place in 0..honest {
            let dir = folder.path().join(place.to_string());
            let mut member = TestNode::new(dir, &sample.network, &sample.keys()[place]);
            member.log_at("info");
            member.start();
            members.push(member);
        }
        let mut target = Target { sample, members, attacks: 0, _folder: folder };
        target.wait("a block", |status| status.tip.point.height.0 > 0);
        target
    }

    pub fn network(&self) -> &Rc<Network> {
        &self.sample.network
    }

    /// The node that is attacked.
    pub fn node(&self) -> &TestNode {
        &self.members[0]
    }

    /// The endpoint of the attacked node.
    pub fn at(&self) -> Endpoint {
        self.sample.network.founders[0].endpoint.unwrap()
    }

    /// Waits until the status of every honest node satisfies `is_so`.
    pub fn wait(&mut self, what: &str, is_so: impl Fn(&Status) -> bool) {
        for member in &mut self.members {
            member.wait(what, &is_so);
        }
    }

    /// Attacks the node. What the attack returns is held while the chain grows, and then given up.
    pub fn attack<T>(&mut self, name: &str, attack: impl FnOnce(&Attack<'_>) -> T) {
        self.attacks += 1;
        let from = Ipv4Addr::new(127, 77, self.attacks, 1);
        let process = self.node().process();
        let before = ResourceUsage::of(process);
        let lines = self.lines();
        let first = self.height();
        let watch = ResourceMonitor::start(process);
        let held = attack(&Attack { target: self, from });
        let next = self.height();
        self.wait("that the chain goes on", |it| it.tip.point.height.0 >= next + GROWTH);
        let peak = watch.stop();
        drop(held);
        let gone = |figures: &ResourceUsage| figures.sockets <= before.sockets + OTHERS_MAX / 8;
        let after = wait_for("the end of all connections", || {
            Some(ResourceUsage::of(process)).filter(gone)
        });
        let said = self.lines() - lines;
        let grown = self.height() - first;
        println!(
            "{name}: before {before}; peak {peak}; after {after}; {said} lines in {grown} blocks"
        );

        assert!(peak.anonymous_kib <= ANONYMOUS_KIB_MAX, "{name}: {peak}");
        let most = before.descriptors + CONNECTIONS_MAX + OTHERS_MAX;
        assert!(peak.descriptors <= most, "{name}: {peak}");
        let most = LINES_MAX + LINES_PER_BLOCK * usize::try_from(grown).unwrap();
        assert!(said <= most, "{name}: {said} lines: {}", self.node().log());
    }

    fn height(&self) -> u64 {
        let heights = self.members.iter().map(|member| member.status().unwrap().tip.point.height.0);
        heights.max().unwrap()
    }

    fn lines(&self) -> usize {
        self.node().log().lines().count()
    }
}

impl Attack<'_> {
    pub fn network(&self) -> &Rc<Network> {
        self.target.network()
    }

    /// Where the node listens.
    pub fn at(&self) -> Endpoint {
        self.target.at()
    }

    /// Counts this attack's closed connections by reason.
    pub fn ends(&self) -> BTreeMap<String, u64> {
        let mut ends = BTreeMap::new();
        let from = format!("{}:", self.from);
        for end in self.target.node().peers().ended {
            if end.endpoint.starts_with(&from) {
                *ends.entry(end.code).or_default() += end.count;
            }
        }
        ends
    }

    /// Waits until `count` connections are closed, and asserts that all had the reason `code`.
    pub fn wait_for_ends(&self, code: &str, count: u64) {
        let what = format!("{count} of {code}");
        let ends = wait_for(&what, || {
            let ends = self.ends();
            (ends.values().sum::<u64>() >= count).then_some(ends)
        });
        assert_eq!(ends.get(code), Some(&count), "{ends:?}");
    }

    /// Waits until the chain has grown.
    pub fn wait_for_growth(&self) {
        let first = self.target.height();
        wait_for("that the chain goes on", || {
            (self.target.height() >= first + GROWTH).then_some(())
        });
    }
}
