//! What a scenario about one attack adds to a world: a scripted attacker, and an event observer.
//!
//! A script stands between a node of the shipped code and the network, like the wrapper of a
//! Byzantine host, but does one thing, at the moment that the scenario is about. An event observer
//! sees what every host receives and does, and changes nothing.

use hypernode_core::contract::event::{Input, Output, PeerId};
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::PeerMessage;

use super::disk::Disk;
use super::network::Net;
use super::oracle::Oracle;
use super::participants::Participants;

/// Changes what a host receives and sends, to play the attacker of a scenario.
pub(crate) trait Script {
    /// Whether to keep a message from the node. For example, a node that saw a signature made by
    /// its script would conclude that its key is in use elsewhere.
    fn hides(&mut self, _from: PeerId, _message: &PeerMessage, _context: &ScriptContext) -> bool {
        false
    }

    /// Changes the node's outputs into those that the host carries out.
    fn tamper(&mut self, _: &mut Vec<Output>, _context: &ScriptContext) {}
}

/// What a Byzantine wrapper or a script can read of its host and of the world.
pub(crate) struct HostView<'a> {
    pub participants: &'a Participants,
    pub disk: &'a Disk,
    pub oracle: &'a Oracle,
    pub net: &'a Net,
    pub now: Now,
    /// The true time, in virtual milliseconds.
    pub time: u64,
}

/// What a script sees.
pub(crate) struct ScriptContext<'a> {
    pub view: HostView<'a>,
    /// The peers that have proven who they are.
    pub ready: Vec<PeerId>,
    /// The message of this event, and its sender.
    pub received: Option<(PeerId, &'a PeerMessage)>,
}

/// What an event observer sees: an event of a host, and what the host is about to do.
pub(crate) struct ObservedEvent<'a> {
    /// The true time, in virtual milliseconds.
    pub time: u64,
    pub host: usize,
    pub outputs: &'a [Output],
    /// The input of the node. The packed votes that an attacker receives are unpacked.
    pub event: &'a Input,
}

/// A callback that sees every event of every host.
pub(crate) type EventObserver = Box<dyn FnMut(&ObservedEvent)>;

/// Drops the outputs that send a message for which `is_dropped` holds.
pub(crate) fn drop_sends(
    outputs: &mut Vec<Output>,
    mut is_dropped: impl FnMut(&PeerMessage) -> bool,
) {
    outputs.retain(|output| !matches!(output, Output::Send { message, .. } if is_dropped(message)));
}
