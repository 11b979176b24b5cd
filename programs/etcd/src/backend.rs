//! The key space behind a server: one that runs on this member, or one that a gateway reaches.

use std::pin::Pin;

use hypernode_kv::Refusal;
use hypernode_kv::messages::{Command, Found, Query};
use hypernode_runner::ranges::{Epoch, Numbered, Ran};
use hypernode_runner::{Error, Space, now_ms};
use prost::Message;
use smol::future::FutureExt;

use crate::expiry;

/// An answer that is to come.
pub type Later<'a, T> = Pin<Box<dyn Future<Output = Result<T, Refusal>> + 'a>>;

/// What a server needs of a key space. It gives up a wait that takes too long.
pub trait Backend {
    /// Runs a command, and returns its response in protobuf. With the same `key` it runs once.
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> Later<'a, Vec<u8>>;

    /// Reads. With watches it waits for news, and may find none.
    fn query(&self, query: Query) -> Later<'_, Found>;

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
}

/// It must run [`hypernode_kv::Store`].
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
        Box::pin(self.stopped().or(expiry::run(self)))
    }

    fn call_numbered(&self, group: Numbered) -> Later<'_, Ran> {
        Box::pin(async { Ok(Space::call_numbered(self, group).await?) })
    }
}

fn only(who: &str, does: &str) -> Refusal {
    Refusal { code: 12, message: format!("only {who} {does}") }
}
