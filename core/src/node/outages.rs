//! Joins the record of outages with presence and with the connections.
//!
//! While this node is cut off, `Presence::away` names nobody new. `Presence::suspected` then names the members that are away if our
//! own line works, and `Presence::is_unknown` all that do not answer.

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::extension::outage::OutageMessage;

impl Node {
    /// A peer says something about outages.
    pub(super) fn receive_outage(&mut self, _: &mut EventContext, _: PeerId, it: &OutageMessage) {
        match *it {}
    }
}
