//! The key space behind a server: one that runs on this member, or one that a gateway reaches.

use std::pin::Pin;

use hypernode_kv::Refusal;
use hypernode_kv::messages::{Command, Found, Query};
use hypernode_runner::ranges::{Epoch, Numbered, Ran, Signature};
use hypernode_runner::{Error, Space, now_ms};
use prost::Message;
use smol::future::FutureExt;
use smol::lock::SemaphoreGuardArc;

use crate::expiry::{self, Clock};

/// An answer that is to come.
pub type Later<'a, T> = Pin<Box<dyn Future<Output = Result<T, Refusal>> + 'a>>;

/// A part of the memory for answers. It is free again when this is dropped.
#[derive(Default)]
pub struct Share(Option<SemaphoreGuardArc>);

/// What a server needs of a key space. It gives up a wait that takes too long.
pub trait Backend {
    /// Runs a command, and returns its response in protobuf. With the same `key` it runs once.
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> Later<'a, Vec<u8>>;

    /// Reads. With watches it waits for news, and may find none.
    fn query(&self, query: Query) -> Later<'_, Found>;

    /// The same, with the memory that the answer takes until it is sent.
    fn query_with_share(&self, query: Query) -> Later<'_, (Found, Share)> {
        Box::pin(async { Ok((self.query(query).await?, Share::default())) })
    }

    /// Waits for the memory of a result that may be of the largest size.
    fn large_share(&self) -> Later<'_, Share> {
        Box::pin(async { Ok(Share::default()) })
    }

    /// How far the gateways have come.
    fn epoch(&self) -> Later<'_, Epoch>;

    /// Does its own work until it cannot go on, and says why.
    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>>;

    /// Returns as soon as a command is sure to run, with its number.
    fn accept<'a>(&'a self, _: &'a Command, _: Option<&'a str>) -> Later<'a, u64> {
        Box::pin(async { Err(only("a gateway", "answers before a write is final")) })
    }

    /// Runs the calls of a gateway.
    fn call_numbered(&self, _: Numbered) -> Later<'_, Ran> {
        Box::pin(async { Err(only("a member", "takes the calls of gateways")) })
    }

    /// The same for calls that their gateway has signed.
    fn call_signed(&self, group: Numbered, _: Signature) -> Later<'_, Ran> {
        self.call_numbered(group)
    }
}

impl Share {
    /// One that is a place of a semaphore.
    pub fn of(place: SemaphoreGuardArc) -> Share {
        Share(Some(place))
    }

    /// Whether others may be waiting for it.
    pub(crate) fn is_scarce(&self) -> bool {
        self.0.is_some()
    }
}

/// It must run [`hypernode_kv::Store`]. A [`LocalStore`](crate::LocalStore) also bounds the memory of answers.
impl Backend for Space {
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> Later<'a, Vec<u8>> {
        Box::pin(async move {
            match key {
                None => Ok(Space::call(self, command.encode_to_vec()).await?),
                Some(_) => Err(only("a gateway", "takes an Idempotency-Key for the store")),
            }
        })
    }

    fn query(&self, query: Query) -> Later<'_, Found> {
        Box::pin(async move {
            if query.fresh {
                self.catch_up().await?;
            }
            Ok(self.wait_for(move |state| hypernode_kv::query(state, &query, now_ms())).await?)
        })
    }

    fn epoch(&self) -> Later<'_, Epoch> {
        Box::pin(async {
            self.catch_up().await?;
            Ok(Space::epoch(self).await?)
        })
    }

    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>> {
        Box::pin(self.stopped().or(expiry::run(self, expiry::reader(), Clock::start())))
    }

    fn call_numbered(&self, group: Numbered) -> Later<'_, Ran> {
        Box::pin(async { Ok(Space::call_numbered(self, group).await?) })
    }

    fn call_signed(&self, group: Numbered, signature: Signature) -> Later<'_, Ran> {
        Box::pin(async { Ok(Space::call_signed(self, group, signature).await?) })
    }
}

fn only(who: &str, does: &str) -> Refusal {
    Refusal { code: 12, message: format!("only {who} {does}") }
}
