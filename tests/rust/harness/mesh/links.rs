//! The connections of a mesh. They take no time, and lose only what a silenced node sends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hypernode_core::contract::discovery::DialError;
use hypernode_core::contract::event::{Answer, Blame, Input, Output, PeerId};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::hash;

/// The length that is reported for each message, since none is encoded.
const BYTES: u32 = 100;

#[derive(Default)]
pub struct Links {
    /// Where each node listens.
    pub endpoints: Vec<Endpoint>,
    /// What the nodes are still to get, oldest first.
    pub inputs: VecDeque<(usize, Input)>,
    pub silenced: Option<usize>,
    /// The pairs that cannot connect, the lower number first.
    separated: BTreeSet<(usize, usize)>,
    listening: BTreeSet<usize>,
    /// The node at each end of a connection. The two ends differ in their last bit.
    ends: BTreeMap<u64, usize>,
    dial_count: u64,
}

impl Links {
    pub fn new(endpoints: Vec<Endpoint>) -> Links {
        Links { endpoints, ..Links::default() }
    }

    pub fn plug_in(&mut self, node: usize) {
        self.listening.insert(node);
    }

    /// Ends a node's connections, and drops what was on its way to it.
    pub fn unplug(&mut self, node: usize) {
        self.listening.remove(&node);
        let ends = self.ends.iter().filter(|(_, at)| **at == node).map(|(end, _)| *end);
        ends.collect::<Vec<_>>().into_iter().for_each(|end| self.hang_up(end));
        self.inputs.retain(|(to, _)| *to != node);
    }

    /// Ends the connections between two nodes, and lets them make no new one.
    pub fn separate(&mut self, one: usize, other: usize) {
        self.separated.insert((one.min(other), one.max(other)));
        for (end, node) in self.ends.clone() {
            if node == one && self.ends.get(&(end ^ 1)) == Some(&other) {
                self.hang_up(end);
                let lost = Input::Disconnected { peer: PeerId(end), fault: Blame::None };
                self.inputs.push_back((one, lost));
            }
        }
    }

    pub fn reunite(&mut self) {
        self.separated.clear();
    }

    /// Carries out a node's outputs, and returns the answer to a request if one is among them.
    pub fn carry(&mut self, from: usize, outputs: Vec<Output>) -> Option<Answer> {
        let mut reply = None;
        for output in outputs {
            match output {
                Output::Send { .. } if self.silenced == Some(from) => {}
                Output::Send { peers, message } => self.send(&peers, |peer| Input::Received {
                    peer,
                    message: message.clone(),
                    bytes: BYTES,
                }),
                Output::Dial { endpoint }
                | Output::DialMember { endpoint }
                | Output::Punch { endpoint } => self.dial(from, endpoint),
                Output::Close { peer, .. } => self.hang_up(peer.0),
                Output::Reply { answer, .. } => reply = Some(answer),
                // Every port is open, so nobody needs a relay or a name server.
                _ => {}
            }
        }
        reply
    }

    fn send(&mut self, peers: &[PeerId], received: impl Fn(PeerId) -> Input) {
        for end in peers.iter().map(|it| it.0 ^ 1) {
            self.inputs.extend(self.ends.get(&end).map(|to| (*to, received(PeerId(end)))));
        }
    }

    fn dial(&mut self, from: usize, endpoint: Endpoint) {
        let is_target = |to: &&usize| {
            self.endpoints[**to] == endpoint
                && !self.separated.contains(&(from.min(**to), from.max(**to)))
        };
        let Some(&to) = self.listening.iter().find(is_target) else {
            let refused = Input::DialFailed { endpoint, why: DialError::Refused };
            return self.inputs.push_back((from, refused));
        };
        self.dial_count += 1;
        let channel = hash("channel", &[&self.dial_count.to_be_bytes()]);
        let source = Endpoint { port: 1, ..self.endpoints[from] };
        for (node, endpoint, dialled) in [(from, endpoint, true), (to, source, false)] {
            let peer = PeerId(2 * self.dial_count + u64::from(dialled));
            self.ends.insert(peer.0, node);
            let connected = Input::Connected { peer, endpoint, dialled, channel };
            self.inputs.push_back((node, connected));
        }
    }

    fn hang_up(&mut self, end: u64) {
        self.ends.remove(&end);
        let event = Input::Disconnected { peer: PeerId(end ^ 1), fault: Blame::None };
        self.inputs.extend(self.ends.remove(&(end ^ 1)).map(|node| (node, event)));
    }
}
