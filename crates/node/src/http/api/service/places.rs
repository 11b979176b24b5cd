//! Limits the number of streams, waiting requests and long bodies. Each takes a place in a pool.
//!
//! The board's light, its alert service and root's commands use the same API as any guest on the
//! port. So each pool has a few places that guests cannot take.

use std::rc::Rc;

use hypernode_http::server::Connection;
use smol::future::FutureExt;
use smol::lock::{Semaphore, SemaphoreGuard};

use crate::http::api::{Access, ApiError};

/// Anybody gets a long-lived connection while there are fewer than this.
const SHARED_PLACES: usize = 256;
/// This many further places are kept for programs on the socket, and as many again for the board's
/// services.
const RESERVED_PLACES: usize = 4;
/// The most long-lived connections, such as streams and writers that wait for a seal.
pub(crate) const LONG_LIVED_CONNECTIONS_MAX: usize = SHARED_PLACES + 2 * RESERVED_PLACES;
/// The most long bodies that are read at the same time. Further clients wait.
pub(crate) const CONCURRENT_LONG_BODIES_MAX: usize = SHARED_LONG_BODIES + 1;
const SHARED_LONG_BODIES: usize = 2;

/// Who asks for a long-lived connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientClass {
    /// A client on the port.
    Guest,
    /// A client on the socket.
    LocalProgram,
    /// A client on the socket that asks what the board's own services ask, such as for its health.
    Service,
}

/// The pools of the API.
pub(crate) struct ConnectionPools {
    /// Each long-lived connection holds a clone, so the reference count gives their number.
    long_lived: Rc<()>,
    long_bodies: Semaphore,
    /// One more long body, for the socket.
    spare_long_body: Semaphore,
    /// Clients that may only read send one long body at a time, so that the owner's page has room.
    readers_turn: Semaphore,
}

/// The right to hold one long body in memory.
pub(crate) struct LongBodyPermit<'a> {
    _place: SemaphoreGuard<'a>,
    _readers_turn: Option<SemaphoreGuard<'a>>,
}

impl ClientClass {
    fn connections_max(self) -> usize {
        match self {
            ClientClass::Guest => SHARED_PLACES,
            ClientClass::LocalProgram => SHARED_PLACES + RESERVED_PLACES,
            ClientClass::Service => LONG_LIVED_CONNECTIONS_MAX,
        }
    }
}

impl ConnectionPools {
    pub(crate) fn new() -> ConnectionPools {
        ConnectionPools {
            long_lived: Rc::new(()),
            long_bodies: Semaphore::new(SHARED_LONG_BODIES),
            spare_long_body: Semaphore::new(1),
            readers_turn: Semaphore::new(1),
        }
    }

    /// Counts a connection as long-lived until it closes. Fails if there are too many of those.
    pub(crate) fn mark_long_lived(
        &self,
        connection: &Connection,
        class: ClientClass,
    ) -> Result<(), ApiError> {
        let count = self.long_lived_count();
        if connection.long_lived_permit.get().is_some() || count < class.connections_max() {
            connection.long_lived_permit.get_or_init(|| Rc::clone(&self.long_lived));
            return Ok(());
        }
        let message = format!("{count} clients have a stream or wait for seals already");
        let error = ApiError::unavailable("busy", message, "close a stream, or try again later");
        Err(ApiError { retry_after: Some(5), ..error })
    }

    pub(crate) fn long_lived_count(&self) -> usize {
        Rc::strong_count(&self.long_lived) - 1
    }

    /// Waits until a client with this access may send a long body.
    pub(crate) async fn wait_for_long_body(&self, access: Access) -> LongBodyPermit<'_> {
        let readers_turn =
            if access <= Access::Read { Some(self.readers_turn.acquire().await) } else { None };
        let place = if access == Access::Owner {
            self.long_bodies.acquire().or(self.spare_long_body.acquire()).await
        } else {
            self.long_bodies.acquire().await
        };
        LongBodyPermit { _place: place, _readers_turn: readers_turn }
    }
}

#[cfg(test)]
mod tests {
    use smol::future::poll_once;

    use super::*;

    fn take_all(places: &ConnectionPools, claimant: ClientClass) -> Vec<Connection> {
        let connections = std::iter::repeat_with(Connection::default);
        connections
            .take_while(|connection| places.mark_long_lived(connection, claimant).is_ok())
            .collect()
    }

    fn take_all_bodies(places: &ConnectionPools, access: Access) -> Vec<LongBodyPermit<'_>> {
        std::iter::from_fn(|| smol::block_on(poll_once(places.wait_for_long_body(access))))
            .collect()
    }

    #[test]
    fn guests_leave_places_for_the_socket_and_both_leave_places_for_the_services() {
        let places = ConnectionPools::new();
        let claimants = [ClientClass::Guest, ClientClass::LocalProgram, ClientClass::Service];

        let taken = claimants.map(|claimant| take_all(&places, claimant));

        assert_eq!(taken.each_ref().map(Vec::len), [256, 4, 4]);
        assert!(
            places.mark_long_lived(&taken[0][0], ClientClass::Guest).is_ok(),
            "it has its place"
        );
    }

    #[test]
    fn stalled_readers_leave_a_long_body_for_the_page_and_both_leave_one_for_the_socket() {
        let places = ConnectionPools::new();
        let clients = [Access::Read, Access::Write, Access::Owner];

        let taken = clients.map(|access| take_all_bodies(&places, access));

        assert_eq!(taken.each_ref().map(Vec::len), [1, 1, 1]);
    }
}
