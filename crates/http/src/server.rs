//! The HTTP server: accepts connections, bounds their number and memory, and speaks HTTP/1.

use std::cell::{Cell, OnceCell, RefCell};
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

use http_body_util::Full;
use hyper::body::{Body, Buf, Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use smol::io::{AsyncRead, AsyncWrite};
use smol::lock::Semaphore;
use smol::{LocalExecutor, Task, Timer};
use smol_hyper::rt::{FuturesIo, SmolTimer};

/// A connection younger than this is not evicted, so a burst of clients only waits a moment.
const EVICTION_GRACE: Duration = Duration::from_millis(250);
const EVICTION_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How many connections beyond a listener's limit may stay open so that they can be sent a
/// refusal, and how long each may take.
const REFUSED_CONNECTIONS_MAX: usize = 64;
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The open connections of one listener, the oldest first. Dropping the last clone closes them.
#[derive(Clone, Default)]
pub struct Connections(Rc<RefCell<Vec<Entry>>>);

type Entry = (Rc<Connection>, Task<()>);

/// The state of one connection, which its handler sets and the server's limits read.
#[derive(Default)]
pub struct Connection {
    /// Whether the request waits for us, in which case the connection is not evicted.
    pub is_request_queued: Cell<bool>,
    /// Set if the connection is long-lived, like a stream. It then counts towards a limit that the
    /// handler keeps with this reference, and not towards the listener's.
    pub long_lived_permit: OnceCell<Rc<()>>,
    /// Who has connected: a Unix user id, or a digest of an IP address.
    client_id: u32,
    /// The length of the answer, which stays in memory until the client has read it.
    answer_bytes: Cell<usize>,
    accepted_at: Option<Instant>,
    listener_connections: Weak<RefCell<Vec<Entry>>>,
}

impl Connections {
    /// Runs `serve` in a task for each stream that `next` accepts, until that fails. `next` also
    /// names the user who has connected.
    ///
    /// Beyond `max` connections, the user who has the most loses their oldest connection. So one
    /// user's idle connections cannot lock another user out.
    #[allow(clippy::disallowed_methods, reason = "the age of a connection needs a clock")]
    pub async fn accept<'a, S, F: Future<Output = ()> + 'a>(
        &self,
        executor: &Weak<LocalExecutor<'a>>,
        max: usize,
        next: impl AsyncFn() -> io::Result<(S, u32)>,
        serve: impl Fn(S, Rc<Connection>) -> F,
    ) -> io::Result<Infallible> {
        loop {
            let (stream, client_id) = next().await?;
            while !self.try_make_room(max) {
                Timer::after(EVICTION_POLL_INTERVAL).await;
            }
            let connection = Rc::new(Connection {
                client_id,
                accepted_at: Some(Instant::now()),
                listener_connections: Rc::downgrade(&self.0),
                ..Connection::default()
            });
            if let Some(executor) = executor.upgrade() {
                let task = executor.spawn(serve(stream, Rc::clone(&connection)));
                self.0.borrow_mut().push((connection, task));
            }
            smol::future::yield_now().await;
        }
    }

    /// Closes all connections, and waits until their tasks have ended.
    pub async fn close(&self) {
        for (_, task) in self.0.take() {
            task.cancel().await;
        }
    }

    fn try_make_room(&self, max: usize) -> bool {
        let mut all = self.0.borrow_mut();
        all.retain(|(_, task)| !task.is_finished());
        let counted = all.iter().map(|(connection, _)| {
            let counts_here = connection.long_lived_permit.get().is_none();
            (connection.client_id, usize::from(counts_here))
        });
        let held: Vec<_> = counted.collect();
        if held.iter().map(|(_, count)| count).sum::<usize>() < max {
            return true;
        }
        let at = index_to_evict(&held);
        let Connection { accepted_at, is_request_queued, .. } = &*all[at].0;
        let may_evict = accepted_at.is_some_and(|at| at.elapsed() >= EVICTION_GRACE)
            && !is_request_queued.get();
        if may_evict {
            drop(all.remove(at));
        }
        may_evict
    }
}

impl Connection {
    /// Reserves memory for an answer, so that the listener's unread answers stay within
    /// `total_max`. Evicts connections of users who hold more. Returns false if this user holds the
    /// most: a clear refusal is better than cutting off an answer that they may be reading.
    pub fn reserve_answer(&self, bytes: usize, total_max: usize) -> bool {
        let Some(all) = self.listener_connections.upgrade() else { return false };
        let mut all = all.borrow_mut();
        all.retain(|(_, task)| !task.is_finished());
        loop {
            let unread = all
                .iter()
                .map(|(connection, _)| (connection.client_id, connection.answer_bytes.get()));
            let held: Vec<_> = unread.chain([(self.client_id, bytes)]).collect();
            if held.iter().map(|(_, bytes)| bytes).sum::<usize>() <= total_max {
                self.answer_bytes.set(bytes);
                return true;
            }
            let at = index_to_evict(&held);
            if held[at].0 == self.client_id {
                return false;
            }
            drop(all.remove(at));
        }
    }
}

/// Like [`Connections::accept`] for a port whose clients keep their connections open: beyond `max`
/// new clients wait, and nobody is evicted. An error is passed to `warn`, and retried after a
/// pause.
pub async fn accept_without_eviction<'a, S, F: Future<Output = ()> + 'a>(
    executor: Weak<LocalExecutor<'a>>,
    max: usize,
    next: impl AsyncFn() -> io::Result<S>,
    serve: impl Fn(S) -> F,
    warn: impl Fn(io::Error),
) -> ! {
    let connections = Connections::default();
    let permits = Arc::new(Semaphore::new(max));
    let next = async || {
        let permit = permits.acquire_arc().await;
        let stream = next().await?;
        // Nobody is evicted, so all clients can share one id.
        let client_id = 0;
        Ok(((permit, serve(stream)), client_id))
    };
    let hold_permit = |(permit, serving): (_, F), _| async move {
        serving.await;
        drop(permit);
    };
    loop {
        let Err(error) = connections.accept(&executor, usize::MAX, &next, hold_permit).await;
        warn(error);
        Timer::after(Duration::from_secs(1)).await;
    }
}

/// Like [`Connections::accept`] for a port whose clients keep their connections open, so nobody is
/// evicted. Beyond `max`, `serve` is told to refuse the client, and has a moment to say why. When
/// many are being refused, further ones are just closed. No client is left waiting.
///
/// An error is passed to `warn`, and retried after a pause.
pub async fn accept_or_refuse<'a, S, F: Future<Output = ()> + 'a>(
    executor: Weak<LocalExecutor<'a>>,
    max: usize,
    next: impl AsyncFn() -> io::Result<S>,
    serve: impl Fn(S, bool) -> F,
    warn: impl Fn(io::Error),
) -> ! {
    let served = Arc::new(Semaphore::new(max));
    let refused = Arc::new(Semaphore::new(REFUSED_CONNECTIONS_MAX));
    loop {
        let stream = match next().await {
            Ok(stream) => stream,
            Err(error) => {
                warn(error);
                Timer::after(Duration::from_secs(1)).await;
                continue;
            }
        };
        let (permit, is_refused) = match served.try_acquire_arc() {
            Some(permit) => (Some(permit), false),
            None => (refused.try_acquire_arc(), true),
        };
        if let Some(permit) = permit
            && let Some(executor) = executor.upgrade()
        {
            let serving = Box::pin(serve(stream, is_refused));
            let task = async move {
                if is_refused {
                    crate::timeout(REFUSAL_TIMEOUT, serving).await;
                } else {
                    serving.await;
                }
                drop(permit);
            };
            executor.spawn(task).detach();
        }
        smol::future::yield_now().await;
    }
}

/// Answers the HTTP/1 requests on a stream. A client has `head_timeout` to send each head, and
/// `configure` sets the port's other limits.
pub async fn serve_http1<B: Body<Error = Infallible> + 'static>(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    head_timeout: Duration,
    configure: fn(&mut http1::Builder) -> &mut http1::Builder,
    respond: impl AsyncFn(Request<Incoming>) -> Response<B>,
) -> hyper::Result<()> {
    let respond = &respond;
    let respond = |request| -> AnyResponse<'_, B::Data> {
        Box::pin(async move {
            Ok(respond(request).await.map(|body| Box::pin(body) as AnyBody<B::Data>))
        })
    };
    serve_erased(&mut stream, head_timeout, configure, &respond).await
}

trait AnyStream: AsyncRead + AsyncWrite + Unpin {}
impl<S: AsyncRead + AsyncWrite + Unpin> AnyStream for S {}
type AnyBody<D> = Pin<Box<dyn Body<Data = D, Error = Infallible>>>;
type AnyResponse<'a, D> =
    Pin<Box<dyn Future<Output = Result<Response<AnyBody<D>>, Infallible>> + 'a>>;

/// Takes trait objects, so that ports share one copy of hyper's server.
async fn serve_erased<'a, D: Buf + 'static>(
    stream: &mut dyn AnyStream,
    head_timeout: Duration,
    configure: fn(&mut http1::Builder) -> &mut http1::Builder,
    respond: &dyn Fn(Request<Incoming>) -> AnyResponse<'a, D>,
) -> hyper::Result<()> {
    let mut http = http1::Builder::new();
    configure(http.timer(SmolTimer::new()).header_read_timeout(head_timeout));
    http.serve_connection(FuturesIo::new(stream), service_fn(respond)).await
}

/// A response whose body is in memory.
pub type FullResponse = Response<Full<Bytes>>;

/// Builds a response with this status, media type and body.
pub fn response(status: StatusCode, media_type: &'static str, body: Bytes) -> FullResponse {
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

/// Picks the oldest connection of the user who holds the most, given the user of each connection
/// and the amount that it holds.
fn index_to_evict(held: &[(u32, usize)]) -> usize {
    let holders = held.iter().enumerate().filter(|(_, (_, amount))| *amount > 0);
    // Among equals `max_by_key` takes the last, which after the reversal is the oldest.
    let oldest = holders.rev().max_by_key(|(_, (user, _))| total_held_by(*user, held));
    oldest.map_or(0, |(index, _)| index)
}

fn total_held_by(user: u32, held: &[(u32, usize)]) -> usize {
    held.iter().filter(|(holder, _)| *holder == user).map(|(_, amount)| amount).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_with_most_connections_loses_the_oldest() {
        for (users, index) in [(&[7, 0, 5, 5, 5, 7][..], 2), (&[0, 5], 0), (&[5, 0, 5], 0)] {
            let held: Vec<_> = users.iter().map(|user| (*user, 1)).collect();
            assert_eq!(index_to_evict(&held), index, "{users:?}");
        }
    }

    #[test]
    fn unread_answers_are_bounded_at_the_cost_of_the_user_who_has_most() {
        let (executor, Connections(all)) = (LocalExecutor::new(), Connections::default());
        let connect = |(client_id, bytes)| {
            let it = Rc::new(Connection {
                client_id,
                listener_connections: Rc::downgrade(&all),
                ..Default::default()
            });
            all.borrow_mut().push((Rc::clone(&it), executor.spawn(std::future::pending())));
            it.reserve_answer(bytes, 100)
        };
        assert_eq!([(5, 25), (7, 0), (7, 24), (7, 25), (7, 26)].map(connect), [true; 5]);
        assert_eq!([(7, 20), (5, 20)].map(connect), [false, true]);
        let left: Vec<_> = all.borrow().iter().map(|it| it.0.answer_bytes.get()).collect();
        assert_eq!(left, [25, 0, 25, 26, 0, 20]);
    }

    #[test]
    fn without_eviction_a_further_client_waits_until_one_has_gone() {
        let (accepted, (hang_up, hung_up)) = (Cell::new(0), smol::channel::unbounded::<()>());
        let executor = Rc::new(LocalExecutor::new());
        let next = async || Ok(accepted.replace(accepted.get() + 1));
        let serve = |_| async { hung_up.recv().await.unwrap() };
        let accepting = accept_without_eviction(Rc::downgrade(&executor), 2, next, serve, drop);
        let _task = executor.spawn(accepting);
        for expected in [2, 3] {
            while executor.try_tick() {}
            assert_eq!(accepted.get(), expected);
            hang_up.try_send(()).unwrap();
        }
    }
}
