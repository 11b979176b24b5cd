//! The connections of one listener: how many there may be, and whose is closed when there are more.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use hypernode_core::types::clock::Monotonic;
use smol::io::{AsyncRead, AsyncWrite};
use smol::{LocalExecutor, Task, Timer};

use super::access::Door;
use super::exchange::{self, BODY_BYTES_MAX, Place};
use super::service::Service;
use crate::shell::http::client::ANSWER_BYTES_MAX;

/// Connections served at once, beside those that wait for seals. When there are more, the oldest of the user who has most is closed. An
/// answer takes milliseconds, so it is one whose client sends nothing or does not read, and no other user's program must keep the owner
/// from asking how the node is.
pub const CONNECTIONS_MAX: usize = 32;
/// Bytes of all answers that clients have not read yet: as much as our own client takes in one.
pub const UNREAD_BYTES_MAX: usize = ANSWER_BYTES_MAX;
/// An answer up to this length always has room: it needs no more memory than was set aside for the request, which is gone by then.
const SHORT_ANSWER_BYTES: usize = BODY_BYTES_MAX;
/// A connection has so long before it is closed to make room. So many clients at once wait a moment, and none is cut off.
const GRACE_MS: u64 = 250;
const GRACE_STEP: Duration = Duration::from_millis(2);

/// Those being served, the oldest first.
#[derive(Clone, Default)]
pub struct Connections(Rc<RefCell<Vec<Connection>>>);

struct Connection {
    /// Who has connected: a user of this machine as the kernel says, or a digest of an IP address.
    user: u32,
    place: Rc<Place>,
    accepted: Monotonic,
    serving: Task<()>,
}

impl Connections {
    /// Waits until another connection may be taken, and closes one if it must.
    pub async fn make_place(&self, service: &Service) {
        while !self.try_make_place(service.context.clock.now().mono) {
            Timer::after(GRACE_STEP).await;
        }
    }

    fn try_make_place(&self, now: Monotonic) -> bool {
        let mut all = self.0.borrow_mut();
        all.retain(|connection| !connection.serving.is_finished());
        let held: Vec<_> =
            all.iter().map(|it| (it.user, usize::from(!it.place.is_long()))).collect();
        if held.iter().map(|it| it.1).sum::<usize>() < CONNECTIONS_MAX {
            return true;
        }
        let at = gives_way(&held);
        let is_old = now.since(all[at].accepted) >= GRACE_MS && !all[at].place.is_queued.get();
        if is_old {
            all.remove(at);
        }
        is_old
    }

    /// Serves a client.
    pub fn serve<S>(
        &self,
        executor: &LocalExecutor<'static>,
        service: &Rc<Service>,
        (stream, user): (S, u32),
        door: Door,
    ) where
        S: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        let place = Rc::new(Place::default());
        let (own, all) = (Rc::clone(&place), Rc::downgrade(&self.0));
        let (accepted, service) = (service.context.clock.now().mono, Rc::clone(service));
        let serving = executor.spawn(async move {
            let may_send = |bytes| {
                let is_room =
                    all.upgrade().is_some_and(|all| make_room(&mut all.borrow_mut(), user, bytes));
                own.answer_bytes.set(if is_room { bytes } else { 0 });
                is_room
            };
            exchange::run(stream, &service, (&door, &own), may_send).await;
        });
        self.0.borrow_mut().push(Connection { user, place, accepted, serving });
    }

    /// Ends them all.
    pub async fn close(&self) {
        for connection in self.0.take() {
            connection.serving.cancel().await;
        }
    }
}

/// Makes room for an answer to this user, by closing connections of users who have more unread than he. Returns false if it is he who
/// has most: a clear refusal is better than cutting off an answer that he may be reading. A short answer always has room.
fn make_room(connections: &mut Vec<Connection>, user: u32, bytes: usize) -> bool {
    connections.retain(|connection| !connection.serving.is_finished());
    loop {
        let unread = connections.iter().map(|it| (it.user, it.place.answer_bytes.get()));
        let held: Vec<_> = unread.chain([(user, bytes)]).collect();
        let all_bytes: usize = held.iter().map(|it| it.1).sum();
        if bytes <= SHORT_ANSWER_BYTES || all_bytes <= UNREAD_BYTES_MAX {
            return true;
        }
        let at = gives_way(&held);
        if held[at].0 == user {
            return false;
        }
        connections.remove(at);
    }
}

/// The place of the connection that is closed, given the user of each and how much it holds: the oldest of the user who holds most.
fn gives_way(held: &[(u32, usize)]) -> usize {
    let of = |user: u32| held.iter().filter(|it| it.0 == user).map(|it| it.1).sum::<usize>();
    let holders = held.iter().enumerate().filter(|(_, (_, amount))| *amount > 0);
    holders.rev().max_by_key(|(_, (user, _))| of(*user)).map_or(0, |(at, _)| at)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn user_with_most_connections_loses_the_oldest_of_his() {
        for (users, place) in [(&[7, 0, 5, 5, 5, 7][..], 2), (&[0, 5], 0), (&[5, 0, 5], 0)] {
            let held: Vec<_> = users.iter().map(|user| (*user, 1)).collect();
            assert_eq!(gives_way(&held), place, "{users:?}");
        }
    }

    #[test]
    fn unread_answers_are_bounded_at_the_cost_of_the_user_who_has_most() {
        let executor = LocalExecutor::new();
        let quarter = UNREAD_BYTES_MAX / 4;
        let connect = |(user, bytes)| {
            let serving = executor.spawn(std::future::pending());
            let place = Rc::new(Place { answer_bytes: Cell::new(bytes), ..Place::default() });
            Connection { user, place, accepted: Monotonic(0), serving }
        };
        let held = [(5, quarter), (7, 0), (7, quarter), (7, quarter), (7, quarter)];
        let mut connections = Vec::from(held.map(connect));
        assert!(!make_room(&mut connections, 7, quarter), "he has most");
        assert!(make_room(&mut connections, 7, 100), "a short answer");
        assert_eq!(connections.len(), held.len());
        assert!(make_room(&mut connections, 5, quarter));
        let left: Vec<_> =
            connections.iter().map(|it| (it.user, it.place.answer_bytes.get())).collect();
        assert_eq!(left, [held[0], held[1], held[3], held[4]]);
    }
}
