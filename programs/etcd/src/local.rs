//! The store that runs on this member, as a server uses it: with the timers of its leases, the
//! compaction of its history, and a bound on the memory of answers.
//!
//! The size of an answer is known only once it is built. So a read first tries with a small budget,
//! which is nearly always enough. Otherwise it waits for one of a few permits for a larger budget,
//! and holds that until its client has received the answer.
//!
//! A write that has failed can still enter the log. The store tries for five seconds to hand it to
//! its node, the node sends it for 30 seconds, and what was sent is valid until the end of the next
//! round. On a machine that was suspended, that time counts from when the request is read. Without
//! a quorum, a write that is in the log becomes visible only when the quorum is back.

use std::pin::Pin;
use std::sync::Arc;

use hypernode_kv::messages::{Command, Found, Query};
use hypernode_kv::{ANSWER_BYTES_MAX, AnswerLimit, Code, QueryEngine, Refusal, Retention};
use hypernode_runner::ranges::{CallGroup, Epoch, GroupResult, Signature};
use hypernode_runner::{Error, Quorum, Space};
use smol::future::FutureExt;
use smol::lock::Semaphore;

use crate::backend::{Backend, BoxFuture, REQUEST_MEMORY_BYTES, Usage};
use crate::compaction;
use crate::expiry::{self, Clock};
use crate::memory::{MemoryPermit, MemoryPool};

/// The memory that an answer may use without a permit.
const SMALL_ANSWER_BYTES: usize = 32 * 1024;
const MEDIUM_ANSWER_BYTES: usize = 1024 * 1024;
/// How many writes that may return many keys can be in flight. After the switch, fuel allows only a
/// few large answers at once anyway.
const LARGE_WRITES_IN_FLIGHT_MAX: usize = 8;

/// A key space of [`hypernode_kv::Store`] on this member.
pub struct LocalStore {
    space: Space,
    reader: Arc<QueryEngine>,
    clock: Clock,
    retention: Retention,
    medium_answers: MemoryPool,
    /// Memory in units of `ANSWER_BYTES_MAX`. An answer that needs more takes all of them.
    large_answers: MemoryPool,
    request_memory_bytes: usize,
    /// Permits for writes that may return many keys. They are held until the seal, so they are
    /// separate from those that reads wait for.
    large_write_permits: Arc<Semaphore>,
}

impl LocalStore {
    /// `answer_bytes` is split evenly between medium and large answers. One of each always fits.
    /// Large requests get a quarter of that in addition.
    pub fn new(space: Space, answer_bytes: usize) -> LocalStore {
        LocalStore {
            space,
            reader: expiry::new_query_reader(),
            clock: Clock::start(),
            retention: Retention::Forever,
            medium_answers: MemoryPool::new(answer_bytes / 2, MEDIUM_ANSWER_BYTES),
            large_answers: MemoryPool::new(answer_bytes / 2, ANSWER_BYTES_MAX),
            request_memory_bytes: REQUEST_MEMORY_BYTES.max(answer_bytes / 4),
            large_write_permits: Arc::new(Semaphore::new(LARGE_WRITES_IN_FLIGHT_MAX)),
        }
    }

    /// Makes this server compact the history by age, for all members.
    pub fn with_retention(self, retention: Retention) -> LocalStore {
        LocalStore { retention, ..self }
    }

    /// Tries a read with ever larger budgets, until its answer fits.
    async fn read(
        &self,
        query: Query,
        encoded_bytes: usize,
    ) -> Result<(Found, MemoryPermit), Refusal> {
        let memory_bytes_max = self.large_answers.bytes().min(encoded_bytes.max(ANSWER_BYTES_MAX));
        let query = Arc::new(query);
        let mut permit = MemoryPermit::default();
        let tries = [
            (None, SMALL_ANSWER_BYTES),
            (Some(&self.medium_answers), MEDIUM_ANSWER_BYTES),
            (Some(&self.large_answers), ANSWER_BYTES_MAX),
            (Some(&self.large_answers), memory_bytes_max),
        ];
        for (pool, memory_bytes) in tries {
            if let Some(pool) = pool {
                drop(permit);
                permit = pool.reserve(memory_bytes).await;
            }
            let mut limit = AnswerLimit::new(memory_bytes);
            limit.encoded_bytes = encoded_bytes;
            limit.is_last_try = memory_bytes == memory_bytes_max;
            match self.try_read(&query, limit).await {
                Err(refusal) if refusal.is_answer_too_large() && limit.is_last_try => break,
                Err(refusal) if refusal.is_answer_too_large() => {}
                found => return Ok((found?, permit)),
            }
        }
        let mib = memory_bytes_max.min(encoded_bytes).div_ceil(1 << 20);
        let message = format!("etcdserver: the answer is larger than {mib} MiB: ask with a limit");
        Err(Refusal::new(Code::ResourceExhausted, message))
    }

    async fn try_read(&self, query: &Arc<Query>, limit: AnswerLimit) -> Result<Found, Refusal> {
        let query = Arc::clone(query);
        let engine = Arc::clone(&self.reader);
        let clock = self.clock;
        let found = self
            .space
            .wait_for(move |state| engine.query_within(state, &query, clock.now(), limit));
        Ok(found.await?)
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
        self.query_within(query, usize::MAX)
    }

    fn query_within(
        &self,
        query: Query,
        encoded_bytes: usize,
    ) -> BoxFuture<'_, (Found, MemoryPermit)> {
        Box::pin(async move {
            if query.fresh {
                self.space.catch_up().await?;
            }
            self.read(query, encoded_bytes).await
        })
    }

    fn call_bytes_max(&self) -> BoxFuture<'_, usize> {
        Backend::call_bytes_max(&self.space)
    }

    fn request_memory_bytes(&self) -> usize {
        self.request_memory_bytes
    }

    fn usage(&self) -> BoxFuture<'_, Usage> {
        Backend::usage(&self.space)
    }

    fn defragment(&self) -> BoxFuture<'_, ()> {
        Backend::defragment(&self.space)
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
        let compact = compaction::run(&self.space, self.retention, self.clock);
        Box::pin(self.space.stopped().or(expire).or(compact))
    }

    fn call_numbered(&self, group: CallGroup) -> BoxFuture<'_, GroupResult> {
        Backend::call_numbered(&self.space, group)
    }

    fn call_signed(&self, group: CallGroup, signature: Signature) -> BoxFuture<'_, GroupResult> {
        Backend::call_signed(&self.space, group, signature)
    }
}
