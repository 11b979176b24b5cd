//! Saves the second contacts, time zones and board names of the members that we watch (§15).

use std::rc::Rc;

use crate::http::api::NodeHandle;

pub(super) async fn keep_saved(handle: Rc<NodeHandle>) {
    loop {
        handle.ticker.next_idle().await;
        if let Ok(node) = handle.engine().node() {
            handle.settings.watched.borrow_mut().save(node, handle.now().mono);
        }
    }
}
