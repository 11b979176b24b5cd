//! Brings friends together again after a new internet address (`docs/protocol.md` §26).
//!
//! When the only open port moves, nobody can dial anybody, so the new address must travel outside
//! the network: by a DNS name, as a *letter* in a mailbox on an ntfy server, or as a signed
//! *address card* that one owner sends to another. Flags, JSON keys and texts call that a "line".
//! `search.rs` decides when the mailbox is used, and `task.rs` does it. `risk.rs` warns beforehand,
//! `roll_call.rs` tells a closed port from an outage, and `routes.rs` serves the page and the
//! command.
//!
//! A node names the hosts of its record, and its outer IPv4 address if that differs. It learns that
//! by STUN (RFC 8489), or else from the router's port mapping. The answer of a STUN server never
//! goes into a record. A hint ends with the member's next record. It has no date, since a clock may
//! be wrong after a power cut, and an old one that somebody repeats costs only dials.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::PeerMessage;
use smol::Task;

use crate::http::api::app::{App, AppContext};
use crate::http::api::route::Route;
use crate::settings::mailbox::{MailboxChoice, URL_BYTES_MAX};

mod letter;
mod risk;
mod roll_call;
mod routes;
mod search;
mod task;

/// The state that the task and the routes share.
#[derive(Default)]
pub(crate) struct ReconnectApp {
    /// What each connected member has said about its mailbox.
    choices: RefCell<BTreeMap<PeerId, MailboxChoice>>,
    /// Why the mailbox does not work in the present search.
    error: RefCell<Option<String>>,
}

impl App for ReconnectApp {
    fn routes(&self) -> Vec<Route> {
        routes::routes()
    }

    fn start(self: Rc<Self>, context: &AppContext) -> Vec<Task<()>> {
        let search = task::run(self, Rc::clone(&context.handle), context.frames.clone());
        vec![context.executor.spawn(search)]
    }

    /// Notes which mailbox a peer uses. A newcomer may say so before we know that it is a member.
    fn on_message(&self, node: &Node, _now: Now, peer: PeerId, message: &PeerMessage) {
        let PeerMessage::Mailbox(url) = message else { return };
        let choice = if url.len() <= URL_BYTES_MAX {
            MailboxChoice::parse(url).unwrap_or(MailboxChoice::Off)
        } else {
            MailboxChoice::Off
        };

        let connected = node.ready_peers();
        let mut choices = self.choices.borrow_mut();
        choices.insert(peer, choice);
        choices.retain(|peer, _| connected.contains(peer));
    }
}
