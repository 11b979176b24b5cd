//! Members have addresses that change and ports that are closed, and hostile members lie about both
//! (`docs/protocol.md` §18). A test causes events, and checks who is connected and which addresses
//! were dialled.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::status::Status;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::peer_record::{AddressMessage, PeerRecord, PortState};

use crate::honest_network::honest_network;
use crate::participants::{NetworkKind, NetworkSpec};
use crate::router::Router;
use crate::script::{Script, ScriptContext};
use crate::traffic::Traffic;
use crate::world::World;

/// A network of hosts with changing addresses. Host 0 has a dynamic DNS name.
pub struct Homes {
    world: World,
    founder_dns_name: HostPort,
    address_changes: u16,
    /// How often each address was dialled.
    dial_counts: Rc<RefCell<BTreeMap<IpAddr, u64>>>,
}

/// Answers every port probe with the same state, and reports a wrong address to every peer.
struct Liar(PortState);

impl Script for Liar {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        matches!(message, PeerMessage::Addresses(AddressMessage::Probe(_)))
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        for output in outputs.iter_mut() {
            let Output::Send { message, .. } = output else { continue };
            if let PeerMessage::Addresses(AddressMessage::Summary { digests, .. }) = **message {
                let yours = [10, 255, 66, 66].into();
                *message =
                    Rc::new(PeerMessage::Addresses(AddressMessage::Summary { yours, digests }));
            }
        }
        if let Some((peer, &PeerMessage::Addresses(AddressMessage::Probe(endpoint)))) =
            context.received
        {
            let message = Rc::new(PeerMessage::Addresses(AddressMessage::Probed(endpoint, self.0)));
            outputs.push(Output::Send { peers: vec![peer], message });
        }
    }
}

impl Homes {
    /// Creates a network whose hosts are about to start. A round has `slots` forging slots.
    pub fn new(kind: NetworkKind, nodes: usize, (slots, slot_seconds): (u32, u64)) -> Homes {
        let mut world = honest_network(
            "homes",
            &NetworkSpec { kind, slots, slot_seconds, ..NetworkSpec::new(nodes) },
        );
        let founder_dns_name: HostPort =
            "anna.example.org:6969".parse().expect("it is a name with a port");
        world.hosts[0].public_host = Some(founder_dns_name.clone());
        let dial_counts = Rc::<RefCell<BTreeMap<IpAddr, u64>>>::default();
        let counted = dial_counts.clone();
        world.event_observer = Some(Box::new(move |event| {
            for output in event.outputs {
                if let Output::Dial { endpoint } | Output::DialMember { endpoint } = output {
                    *counted.borrow_mut().entry(endpoint.ip).or_default() += 1;
                }
            }
        }));
        Homes { world, founder_dns_name, address_changes: 0, dial_counts }
    }

    /// Runs the network for `seconds`. Panics if a rule of the protocol is broken.
    pub fn pass(&mut self, seconds: u64) {
        self.world.run_until(self.world.now + seconds * 1000);
        assert_eq!(self.world.checks.violations, []);
    }

    /// A host gets a new address. Its connections fall silent, and nobody is told.
    pub fn change_address(&mut self, host: usize) {
        self.address_changes += 1;
        let [high, low] = self.address_changes.to_be_bytes();
        let ip = [10, 128 + high, low, 1].into();
        self.world.change_address(host, ip);
        if host == 0
            && let Some(name) = self.founder_dns_name.name()
        {
            self.world.names.insert(name.clone(), vec![ip]);
        }
    }

    /// Opens or closes the port of a host. Hole punching does not get through a closed one.
    pub fn set_port_open(&mut self, host: usize, is_open: bool) {
        self.world.hosts[host].router = if is_open { Router::Open } else { Router::Random };
    }

    /// A host loses its power.
    pub fn switch_off(&mut self, host: usize) {
        self.world.switch_off(host);
    }

    /// A host has power again.
    pub fn switch_on(&mut self, host: usize) {
        self.world.start_at(host, self.world.now);
    }

    /// Makes a host report wrong addresses to its peers, and answer every port probe with `claim`.
    pub fn corrupt(&mut self, host: usize, claim: PortState) {
        self.world.make_attacker(host, Box::new(Liar(claim)));
    }

    /// Signs a peer record with these addresses, with the key and the current time of `host`.
    pub fn record(&self, host: usize, hosts: Vec<HostPort>) -> PeerRecord {
        let host = &self.world.hosts[host];
        let participants = &self.world.participants;
        let now = host.clock.now(self.world.now).wall;
        PeerRecord::sign(&host.key, hosts, now, &participants.network, &participants.verifier)
    }

    /// Sends an address message from a host to all its peers, bypassing its node.
    pub fn say(&mut self, host: usize, message: AddressMessage) {
        self.world.broadcast(host, PeerMessage::Addresses(message));
    }

    /// The true endpoint of a host.
    pub fn endpoint(&self, host: usize) -> Endpoint {
        self.world.hosts[host].endpoint
    }

    /// The status of a host that runs.
    pub fn status(&self, host: usize) -> Status {
        self.world.status(host).expect("the host runs")
    }

    /// How many members a host that runs is connected with, not counting relayed connections.
    pub fn count_direct_members(&self, host: usize) -> usize {
        (0..self.world.hosts.len())
            .filter(|to| self.world.relay_between(host, *to) == Some(None))
            .count()
    }

    /// How often an address was dialled since this was last asked, by all hosts together.
    pub fn take_dials(&mut self, ip: IpAddr) -> u64 {
        self.dial_counts.borrow_mut().remove(&ip).unwrap_or(0)
    }

    /// The bytes of messages about addresses that a host has received so far, on average.
    pub fn address_bytes(&self) -> u64 {
        let kind = PeerMessage::Addresses(AddressMessage::Want { buckets: 0 }).kind();
        let all =
            Traffic::sum(&self.world.traffic).received.get(&kind).map_or(0, |count| count.bytes);
        all / self.world.hosts.len() as u64
    }
}
