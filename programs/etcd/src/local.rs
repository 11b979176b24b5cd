//! The store that runs on this member, as a server uses it: with the timers of its leases, and a
//! bound on the memory of answers.
//!
//! The size of an answer is known only once it is built. So a read first tries with a small budget,
//! which is nearly always enough. Otherwise it waits for one of a few permits for a larger budget,
//! and holds that until its client has received the answer.

use std::pin::Pin;
use std::sync::Arc;

use hypernode_kv::messages::{Command, Found, Query};
use hypernode_kv::{ANSWER_BYTES_MAX, Reader, Refusal};
use hypernode_runner::ranges::{CallGroup, Epoch, GroupResult, Signature};
use hypernode_runner::{Error, Quorum, Space};
use smol::future::FutureExt;
use smol::lock::Semaphore;

use crate::backend::{Backend, BoxFuture, MemoryPermit};
use crate::expiry::{self, Clock};

/// The memory that an answer may use without a permit.
const SMALL_ANSWER_BYTES: usize = 32 * 1024;
const MEDIUM_ANSWER_BYTES: usize = 1024 * 1024;
/// How many writes that may return many keys can be in flight. After the switch, fuel allows only a
/// few large answers at once anyway.
const LARGE_WRITES_IN_FLIGHT_MAX: usize = 8;

/// A key space of [`hypernode_kv::Store`] on this member.
pub struct LocalStore {
    space: Space,
    reader: Arc<Reader>,
    clock: Clock,
    medium_answer_permits: Arc<Semaphore>,
    large_answer_permits: Arc<Semaphore>,
    /// Permits for writes that may return many keys. They are held until the seal, so they are
    /// separate from those that reads wait for.
    large_write_permits: Arc<Semaphore>,
}

impl LocalStore {
    /// `answer_bytes` is split evenly between medium and large answers. One of each always fits.
    pub fn new(space: Space, answer_bytes: usize) -> LocalStore {
        let permits = |bytes: usize| Arc::new(Semaphore::new((answer_bytes / 2 / bytes).max(1)));
        let (medium_answer_permits, large_answer_permits) =
            (permits(MEDIUM_ANSWER_BYTES), permits(ANSWER_BYTES_MAX));
        let large_write_permits = Arc::new(Semaphore::new(LARGE_WRITES_IN_FLIGHT_MAX));
        LocalStore {
            space,
            reader: expiry::new_query_reader(),
            clock: Clock::start(),
            medium_answer_permits,
            large_answer_permits,
            large_write_permits,
        }
    }

    async fn read(&self, query: &Arc<Query>, bytes_max: usize) -> Result<Found, Refusal> {
        let (query, reader, clock) = (Arc::clone(query), Arc::clone(&self.reader), self.clock);
        Ok(self
            .space
            .wait_for(move |state| reader.query(state, &query, clock.now(), bytes_max))
            .await?)
    }
}

impl Backend for LocalStore {
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> BoxFuture<'a, Vec<u8>> {
        Backend::call(&self.space, command, key)
    }

    fn query(&self, query: Query) -> BoxFuture<'_, Found> {
        Box::pin(async { Ok(self.query_with_share(query).await?.0) })
    }

    fn query_with_share(&self, query: Query) -> BoxFuture<'_, (Found, MemoryPermit)> {
        Box::pin(async move {
            if query.fresh {
                self.space.catch_up().await?;
            }
            let query = Arc::new(query);
            let mut found = self.read(&query, SMALL_ANSWER_BYTES).await;
            let mut share = MemoryPermit::default();
            for (permits, bytes_max) in [
                (&self.medium_answer_permits, MEDIUM_ANSWER_BYTES),
                (&self.large_answer_permits, ANSWER_BYTES_MAX),
            ] {
                if found.as_ref().is_err_and(Refusal::is_answer_too_large) {
                    drop(share);
                    share = MemoryPermit::new(permits.acquire_arc().await);
                    found = self.read(&query, bytes_max).await;
                }
            }
            Ok((found?, share))
        })
    }

    fn large_write_permit(&self) -> BoxFuture<'_, MemoryPermit> {
        Box::pin(async { Ok(MemoryPermit::new(self.large_write_permits.acquire_arc().await)) })
    }

    fn quorum(&self) -> Option<&Quorum> {
        Some(self.space.quorum())
    }

    fn epoch(&self) -> BoxFuture<'_, Epoch> {
        Backend::epoch(&self.space)
    }

    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>> {
        let expire = expiry::run(&self.space, Arc::clone(&self.reader), self.clock);
        Box::pin(self.space.stopped().or(expire))
    }

    fn call_numbered(&self, group: CallGroup) -> BoxFuture<'_, GroupResult> {
        Backend::call_numbered(&self.space, group)
    }

    fn call_signed(&self, group: CallGroup, signature: Signature) -> BoxFuture<'_, GroupResult> {
        Backend::call_signed(&self.space, group, signature)
    }
}
