//! Reads the list of outages from a member of a [`Village`], so that a test can compare it with the
//! outages that it has caused.

use hypernode_core::homes::outages::OutageCause;
use hypernode_core::types::clock::Timestamp;

use crate::village::Village;

/// An outage as a node lists it, in virtual seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedOutage {
    pub host: usize,
    pub from: u64,
    /// When the outage ended. `None` while it lasts.
    pub to: Option<u64>,
    pub cause: OutageCause,
    /// Whether the outage is confirmed, and both its start and its end are known.
    pub is_certain: bool,
}

impl Village {
    /// The outages that a running host lists, the oldest first.
    pub fn listed_outages(&self, observer: usize) -> Vec<ListedOutage> {
        let world = &self.world;
        let observer = &world.hosts[observer];
        let node = observer.node().expect("the host runs");
        let now = observer.clock.now(world.now);
        let virtual_second =
            |time: Timestamp| world.now.saturating_sub(now.wall.since(time)) / 1000;
        let mut listed = Vec::new();
        for (host, key) in world.participants.keys.iter().enumerate() {
            let address = world.participants.network.address_of(&key.public());
            let histories = node.outages(now, node.sealed_state().member(&address).into_iter());
            for outage in histories.flat_map(|(_, history)| history.outages()) {
                listed.push(ListedOutage {
                    host,
                    from: virtual_second(outage.from),
                    to: outage.to.map(virtual_second),
                    cause: outage.cause,
                    is_certain: outage.confirmed && outage.from_known && outage.to_known,
                });
            }
        }
        listed.sort_by_key(|outage| outage.from);
        listed
    }
}
