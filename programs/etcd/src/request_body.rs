//! Buffers the body of a request, within a bound on the memory of all requests.
//!
//! A request may have 2 MiB, and thousands may be in progress. So a large one is read only once it
//! has a permit for its size, which it keeps until it is answered. Until then its bytes wait at the
//! client. If too many wait, or for too long, it is refused.

use std::rc::Rc;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hypernode_http::timeout;
use hypernode_kv::{Code, Refusal};
use smol::lock::Semaphore;

use crate::memory::{MemoryPermit, MemoryPool};

/// The longest gRPC message that etcd reads: its largest write, and 512 KiB.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The longest body of a request. The longest message fits, even in JSON.
const REQUEST_BYTES_MAX: usize = 3 * 1024 * 1024;
/// A request of up to this size needs no permit.
pub(crate) const SMALL_REQUEST_BYTES: usize = 64 * 1024;
/// The most requests that wait for a permit.
const WAITING_REQUESTS_MAX: u32 = 128;
/// HTTP/2's window of a stream, which bounds what a waiting request has sent us.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 64 * 1024;
/// HTTP/2's window of a connection. The requests that wait must not be able to fill it, or they
/// would block those that they wait for.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = (WAITING_REQUESTS_MAX + 16) * STREAM_WINDOW_BYTES;
/// The most values in a large JSON request. A small object takes hundreds of bytes once parsed.
const JSON_VALUES_MAX: usize = 65_536;

const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// A client with a permit must send something this often, since others may wait for it.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may take to send all of a large request.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// The memory for the large requests of one server.
pub(crate) struct RequestMemory {
    pool: MemoryPool,
    waiting_places: Semaphore,
}

/// The body of a request, and the bytes of it that have arrived and are not decoded yet.
pub(crate) struct RequestBody {
    pub unread: Vec<u8>,
    incoming: Incoming,
    memory: Rc<RequestMemory>,
    permit: MemoryPermit,
}

impl RequestMemory {
    /// Memory for large requests with bodies of `bytes` together.
    pub(crate) fn new(bytes: usize) -> RequestMemory {
        let waiting_places = Semaphore::new(WAITING_REQUESTS_MAX as usize);
        RequestMemory { pool: MemoryPool::new(bytes, SMALL_REQUEST_BYTES), waiting_places }
    }

    async fn reserve(&self, bytes: usize) -> Option<MemoryPermit> {
        let _place = self.waiting_places.try_acquire()?;
        timeout(PERMIT_TIMEOUT, self.pool.reserve(bytes)).await
    }
}

impl RequestBody {
    pub(crate) fn new(incoming: Incoming, memory: Rc<RequestMemory>) -> RequestBody {
        RequestBody { unread: Vec::new(), incoming, memory, permit: MemoryPermit::default() }
    }

    /// Whether the body is known to be too long to read without a permit.
    pub(crate) fn is_large(&self) -> bool {
        self.unread.len() as u64 + self.incoming.size_hint().lower() > SMALL_REQUEST_BYTES as u64
    }

    /// Appends the next piece to `unread`. Returns false at the end. It is safe to cancel.
    pub(crate) async fn read_more(&mut self) -> Result<bool, Refusal> {
        let Some(frame) = self.incoming.frame().await else { return Ok(false) };
        let frame =
            frame.map_err(|error| Refusal::new(Code::InvalidArgument, error.to_string()))?;
        self.unread.extend_from_slice(&frame.into_data().unwrap_or_default());
        Ok(true)
    }

    /// Reads the body to its end. Returns false if it is longer than `REQUEST_BYTES_MAX`.
    pub(crate) async fn read_to_end(&mut self) -> Result<bool, Refusal> {
        while !self.is_large() {
            if !self.read_more().await? {
                return Ok(true);
            }
        }
        let length = match self.incoming.size_hint().exact() {
            Some(remaining) => {
                usize::try_from(remaining.saturating_add(self.unread.len() as u64)).ok()
            }
            None => Some(REQUEST_BYTES_MAX),
        };
        let result = match length {
            Some(length) if length <= REQUEST_BYTES_MAX => {
                self.read_large(length + 1).await.map(|()| self.unread.len() <= length)
            }
            Some(_) | None => Ok(false),
        };
        if result != Ok(true) {
            self.discard().await;
        }
        result
    }

    /// Waits for a permit, and reads until `unread` has `bytes` or the body ends.
    pub(crate) async fn read_large(&mut self, bytes: usize) -> Result<(), Refusal> {
        let Some(permit) = self.memory.reserve(bytes).await else {
            return Err(Refusal::with_etcd_prefix(Code::ResourceExhausted, "too many requests"));
        };
        self.permit = permit;
        self.unread.reserve_exact(bytes.saturating_sub(self.unread.len()));
        let read = async {
            while self.unread.len() < bytes {
                let Some(result) = timeout(STALL_TIMEOUT, self.read_more()).await else {
                    return Err(slow_client_error());
                };
                let has_more = result?;
                if !has_more {
                    break;
                }
            }
            Ok(())
        };
        timeout(UPLOAD_TIMEOUT, read).await.ok_or_else(slow_client_error)?
    }

    /// Refuses a JSON text in `unread` that would take too much memory once it is parsed.
    pub(crate) fn check_json_value_count(&self) -> Result<(), Refusal> {
        let mut values = 0;
        let mut is_in_string = false;
        let mut is_escaped = false;
        for byte in &self.unread {
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => is_in_string = !is_in_string,
                b',' | b'[' if !is_in_string => values += 1,
                b'{' if !is_in_string => values += 2,
                _ => {}
            }
        }
        if values > JSON_VALUES_MAX {
            let message = "too many operations in txn request";
            return Err(Refusal::with_etcd_prefix(Code::InvalidArgument, message));
        }
        Ok(())
    }

    /// Throws the body away. A client of HTTP/1 reads our refusal only after it has sent all.
    async fn discard(&mut self) {
        self.unread = Vec::new();
        self.permit = MemoryPermit::default();
        timeout(STALL_TIMEOUT, async { while let Some(Ok(_)) = self.incoming.frame().await {} })
            .await;
    }
}

fn slow_client_error() -> Refusal {
    Refusal::new(Code::Unavailable, "the client sends its request too slowly")
}
