//! Tells our watchers the owner's second contact and time zone, and the board's name, and keeps
//! those of the members that we watch (§15).
//!
//! May import: no other application.

use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::extension::ExtensionMessage;
use hypernode_core::types::network::Source;
use smol::channel::Sender;

use super::AppFrame;
use crate::shell::http::api::{NodeHandle, WatchedOwners};

/// Sends the preferences once on each connection with a watcher, and again when they change.
pub(super) async fn exchange(handle: Rc<NodeHandle>, frames: Sender<AppFrame>) {
    let (mut informed, mut sent) = (Vec::new(), None);
    loop {
        handle.ticker.next_idle().await;
        let watchers = handle.engine().node().map_or(Vec::new(), |node| {
            handle.settings.watched.borrow_mut().save(node, handle.now().mono);
            connected_watchers(node)
        });
        let preferences = list_frames(&handle);
        if sent.as_ref() != Some(&preferences) {
            informed.clear();
        }
        for peer in watchers.iter().filter(|peer| !informed.contains(*peer)) {
            for frame in &preferences {
                // Sending fails only when the driver has stopped.
                let _ = frames.send((*peer, frame.clone())).await;
            }
        }
        (informed, sent) = (watchers, Some(preferences));
    }
}

fn list_frames(handle: &NodeHandle) -> Vec<ExtensionMessage> {
    let preferences = handle.settings.own_preferences().for_watchers();
    let mut frames = vec![ExtensionMessage::Preferences(preferences)];

    // Among friends, that frame would displace the verdicts about our line.
    if handle.engine().network().source == Source::Ledger {
        let settings = handle.settings.in_force();
        frames.push(WatchedOwners::board_name_frame(settings.board_name.as_deref()));
    }
    frames
}

fn connected_watchers(node: &Node) -> Vec<PeerId> {
    let request = node.watchers().own_request();
    let members = node.connected_members().filter(|_| request.contact.is_some());
    members.filter(|(_, key)| request.watchers.contains(key)).map(|(peer, _)| peer).collect()
}
