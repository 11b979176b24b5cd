//! The store that runs on this member, as a server uses it: with the timers of its leases, and a bound on the memory of answers.
//!
//! The size of an answer is known only when it is made. So a read first tries with little room, which nearly always is enough. If not,
//! it waits for one of a few larger places, and holds that until its client has taken the answer.

use std::pin::Pin;
use std::sync::Arc;

use hypernode_kv::messages::{Command, Found, Query};
use hypernode_kv::{ANSWER_BYTES_MAX, Reader, Refusal};
use hypernode_runner::ranges::{Epoch, Numbered, Ran, Signature};
use hypernode_runner::{Error, Space};
use smol::future::FutureExt;
use smol::lock::Semaphore;

use crate::backend::{Backend, Later, Share};
use crate::expiry::{self, Clock};

/// The room that every read has, and that of a medium place.
const SMALL_BYTES: usize = 32 * 1024;
const MEDIUM_BYTES: usize = 1024 * 1024;
/// So many writes that may return many keys are under way. From the switch on their fuel lasts for only a few large answers at once.
const WRITES_MAX: usize = 8;

/// A key space of [`hypernode_kv::Store`] on this member.
pub struct LocalStore {
    space: Space,
    reader: Arc<Reader>,
    clock: Clock,
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// For writes that may return many keys. Each is held until its seal, and mostly for a short answer, so reads do not wait for these.
    writes: Arc<Semaphore>,
}

impl LocalStore {
    /// Answers that are not small get about `answer_bytes` together, half of it for the largest ones. There is always room for one.
    pub fn new(space: Space, answer_bytes: usize) -> LocalStore {
        let places = |bytes: usize| Arc::new(Semaphore::new((answer_bytes / 2 / bytes).max(1)));
        let (medium, large) = (places(MEDIUM_BYTES), places(ANSWER_BYTES_MAX));
        let writes = Arc::new(Semaphore::new(WRITES_MAX));
        LocalStore { space, reader: expiry::reader(), clock: Clock::start(), medium, large, writes }
    }

    async fn read(&self, query: &Arc<Query>, room: usize) -> Result<Found, Refusal> {
        let (query, reader, clock) = (Arc::clone(query), Arc::clone(&self.reader), self.clock);
        Ok(self.space.wait_for(move |state| reader.query(state, &query, clock.now(), room)).await?)
    }
}

impl Backend for LocalStore {
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> Later<'a, Vec<u8>> {
        Backend::call(&self.space, command, key)
    }

    fn query(&self, query: Query) -> Later<'_, Found> {
        Box::pin(async { Ok(self.query_with_share(query).await?.0) })
    }

    fn query_with_share(&self, query: Query) -> Later<'_, (Found, Share)> {
        Box::pin(async move {
            if query.fresh {
                self.space.catch_up().await?;
            }
            let query = Arc::new(query);
            let (mut found, mut share) = (self.read(&query, SMALL_BYTES).await, Share::default());
            for (places, room) in [(&self.medium, MEDIUM_BYTES), (&self.large, ANSWER_BYTES_MAX)] {
                if found.as_ref().is_err_and(Refusal::is_answer_too_large) {
                    drop(share);
                    share = Share::of(places.acquire_arc().await);
                    found = self.read(&query, room).await;
                }
            }
            Ok((found?, share))
        })
    }

    fn large_share(&self) -> Later<'_, Share> {
        Box::pin(async { Ok(Share::of(self.writes.acquire_arc().await)) })
    }

    fn epoch(&self) -> Later<'_, Epoch> {
        Backend::epoch(&self.space)
    }

    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>> {
        Box::pin(self.space.stopped().or(expiry::run(
            &self.space,
            Arc::clone(&self.reader),
            self.clock,
        )))
    }

    fn call_numbered(&self, group: Numbered) -> Later<'_, Ran> {
        Backend::call_numbered(&self.space, group)
    }

    fn call_signed(&self, group: Numbered, signature: Signature) -> Later<'_, Ran> {
        Backend::call_signed(&self.space, group, signature)
    }
}
