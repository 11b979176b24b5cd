//! What a scenario about one attack adds to a world: a scripted attacker, and an event observer.
//!
//! A script stands between a node of the shipped code and the network, like the wrapper of a Byzantine host, but does one
//! thing, at the moment that the scenario is about. An event observer sees what every host receives and does, and changes
//! nothing.

use hypernode_core::contract::event::step::Output;
use hypernode_core::contract::event::{Effect, Event, PeerId};

use super::host_view::HostView;

/// What a villain does besides its node.
pub trait Script {
    /// Whether its node is not to hear of this: what others repeat of signatures that only the script has made would
    /// tell the node that its key signs elsewhere.
    fn hides(&mut self, _event: &Event, _scene: &Scene) -> bool {
        false
    }

    /// What the host does instead of what its node asked for.
    fn bend(&mut self, event: &Event, effects: Vec<Effect>, scene: &Scene) -> Vec<Effect>;
}

/// What a script sees.
pub struct Scene<'a> {
    pub view: HostView<'a>,
    /// The peers that have proven who they are.
    pub ready: Vec<PeerId>,
}

/// What an event observer sees: an event of a host, and what the host is about to do.
pub struct ObservedEvent<'a> {
    /// Virtual milliseconds.
    pub time: u64,
    pub host: usize,
    pub outputs: &'a [Output],
    /// The input as a script sees it: `Wake` stands for all that is no event.
    pub event: &'a Event,
    /// Those of the outputs that are effects.
    pub effects: &'a [Effect],
}

/// Is called with every event of every host.
pub type EventObserver = Box<dyn FnMut(&ObservedEvent)>;
