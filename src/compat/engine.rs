//! The released way to drive an engine, which knows only events and effects.

use std::rc::Rc;

use hypernode_core::contract::event::step::Output;
use hypernode_core::contract::event::{Answer, Effect, Event, PeerId, RequestId, StopReason};
use hypernode_core::contract::status::Status;
use hypernode_core::types::clock::Now;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostName;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::{ByeReason, Message};
use hypernode_core::types::network::Network;

use crate::shell::engine::{Engine, EngineError, Failure, StepOutcome};

/// An effect on the network or on an API client. The caller must perform these in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outward {
    Send { peers: Vec<PeerId>, message: Rc<Message> },
    Dial { endpoint: Endpoint },
    Resolve { name: HostName, member: Option<PublicKey> },
    Close { peer: PeerId, reason: ByeReason },
    Reply { id: RequestId, answer: Answer },
}

/// The result of handling one event.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Step {
    pub outward: Vec<Outward>,
    /// Whether the core has failed or was replaced. If so, the caller must drop all connections and
    /// pending requests.
    pub is_lost: bool,
    /// Set if the core asks for the process to stop.
    pub stop: Option<StopReason>,
}

impl Engine {
    /// Passes an event to the core, performs its writes, and returns its effects for peers and
    /// clients. Outputs that [`Outward`] cannot express are dropped.
    pub fn handle(&mut self, now: Now, event: Event) -> Step {
        self.step(now, event.into(), Vec::new()).into()
    }

    /// The core's status, or the failure that keeps it from running.
    pub fn status(&self, now: Now) -> Result<Status, &Failure> {
        self.node_status(now).map(Status::from)
    }

    /// Reopens the core with a new version of the network file.
    pub fn renew(&mut self, network: Rc<Network>, now: Now) -> Result<Step, EngineError> {
        self.replace_network(network, now).map(Step::from)
    }
}

impl From<StepOutcome> for Step {
    fn from(StepOutcome { outward, is_lost, stop }: StepOutcome) -> Step {
        let effects = outward.into_iter().filter_map(Output::into_effect);
        let outward = effects.filter_map(|effect| match effect {
            Effect::Send { peers, message } => Some(Outward::Send { peers, message }),
            Effect::Dial { endpoint } => Some(Outward::Dial { endpoint }),
            Effect::Resolve { name, member } => Some(Outward::Resolve { name, member }),
            Effect::Close { peer, reason } => Some(Outward::Close { peer, reason }),
            Effect::Reply { id, answer } => Some(Outward::Reply { id, answer }),
            Effect::Guard(_) | Effect::Persist(_) | Effect::Note(_) | Effect::Stop(_) => None,
        });
        Step { outward: outward.collect(), is_lost, stop }
    }
}
