//! The key space behind a server: one that runs on this member, or one that a gateway reaches.

use std::pin::Pin;

use hypernode_kv::messages::{Command, Found, Query};
use hypernode_kv::{Code, Refusal, STORE_QUOTA_BYTES, check_command_length};
use hypernode_runner::ranges::{CallGroup, Epoch, GroupResult, Signature};
use hypernode_runner::{CALL_BYTES_MAX, Error, Quorum, Space, now_ms};
use prost::Message;
use smol::future::FutureExt;

use crate::expiry::{self, Clock};
pub(crate) use crate::memory::MemoryPermit;

/// The size of the large requests that a server reads at once, unless its backend says otherwise.
pub(crate) const REQUEST_MEMORY_BYTES: usize = 6 * 1024 * 1024;

/// The boxed future that the methods of a [`Backend`] return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Refusal>> + 'a>>;

/// How much room a key space takes, and how much it may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Usage {
    /// The size of all keys and values, with their history.
    pub bytes_in_use: u64,
    /// The size of the database's file. It is never less than `bytes_in_use`.
    pub file_bytes: u64,
    /// The value of `bytes_in_use` at which the space is full.
    pub bytes_max: u64,
    /// Whether puts are refused. Members that have stored little may still use a reserve.
    pub is_full: bool,
}

/// The key space that a server serves. The server drops futures that take too long.
pub trait Backend {
    /// Runs a command, and returns its response in protobuf. `key` is an idempotency key.
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> BoxFuture<'a, Vec<u8>>;

    /// Answers a read. A query with watches waits for changes, but may return without any.
    fn query(&self, query: Query) -> BoxFuture<'_, Found>;

    /// Like [`Backend::query`], with a permit that the caller holds until the answer is sent.
    fn query_with_share(&self, query: Query) -> BoxFuture<'_, (Found, MemoryPermit)> {
        Box::pin(async { Ok((self.query(query).await?, MemoryPermit::default())) })
    }

    /// Like [`Backend::query_with_share`], for a client that cannot take more than about
    /// `encoded_bytes` of keys and values. The default ignores that.
    fn query_within(
        &self,
        query: Query,
        _encoded_bytes: usize,
    ) -> BoxFuture<'_, (Found, MemoryPermit)> {
        self.query_with_share(query)
    }

    /// The longest encoded command that the key space takes at present.
    fn call_bytes_max(&self) -> BoxFuture<'_, usize> {
        Box::pin(async { Ok(CALL_BYTES_MAX) })
    }

    /// The size of the large requests that the server may read at once. Each takes about three
    /// times its size until it is answered.
    fn request_memory_bytes(&self) -> usize {
        REQUEST_MEMORY_BYTES
    }

    /// Waits for a permit for a write whose result may have the maximum size.
    fn large_write_permit(&self) -> BoxFuture<'_, MemoryPermit> {
        Box::pin(async { Ok(MemoryPermit::default()) })
    }

    /// Returns how much room the key space takes on this member. It needs no quorum.
    fn usage(&self) -> BoxFuture<'_, Usage> {
        Box::pin(async { Ok(Usage::new(self.query(Query::default()).await?.bytes, 0)) })
    }

    /// Gives the free pages of the database's file back to the file system. The default does
    /// nothing, which suits a backend without such a file.
    fn defragment(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Tells whether this member has a quorum. Without it, requests wait until they time out.
    fn quorum(&self) -> Option<&Quorum> {
        None
    }

    /// Returns how many calls of each gateway have run.
    fn epoch(&self) -> BoxFuture<'_, Epoch>;

    /// Runs the backend's background work until the backend stops, and returns the reason.
    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>>;

    /// Stores a command durably and returns its call number, without waiting for it to run.
    fn accept<'a>(&'a self, _: &'a Command, _: Option<&'a str>) -> BoxFuture<'a, u64> {
        Box::pin(async { Err(unsupported_error("a gateway", "answers before a write is final")) })
    }

    /// Runs the calls of a gateway.
    fn call_numbered(&self, _: CallGroup) -> BoxFuture<'_, GroupResult> {
        Box::pin(async { Err(unsupported_error("a member", "takes the calls of gateways")) })
    }

    /// Runs a group of calls that its gateway has signed.
    fn call_signed(&self, group: CallGroup, _: Signature) -> BoxFuture<'_, GroupResult> {
        self.call_numbered(group)
    }
}

impl Usage {
    pub(crate) fn new(bytes_in_use: u64, file_bytes: u64) -> Usage {
        Usage {
            bytes_in_use,
            file_bytes: file_bytes.max(bytes_in_use),
            bytes_max: STORE_QUOTA_BYTES,
            is_full: bytes_in_use >= STORE_QUOTA_BYTES,
        }
    }
}

/// The space must run [`hypernode_kv::Store`]. [`crate::LocalStore`] also bounds answers' memory.
impl Backend for Space {
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> BoxFuture<'a, Vec<u8>> {
        Box::pin(async move {
            let bytes = command.encoded_len();
            if bytes > CALL_BYTES_MAX {
                check_command_length(bytes, Space::call_bytes_max(self).await?)?;
            }
            match key {
                None => Ok(Space::call(self, command.encode_to_vec()).await?),
                Some(_) => {
                    Err(unsupported_error("a gateway", "takes an Idempotency-Key for the store"))
                }
            }
        })
    }

    fn query(&self, query: Query) -> BoxFuture<'_, Found> {
        Box::pin(async move {
            if query.fresh {
                self.catch_up().await?;
            }
            Ok(self.wait_for(move |state| hypernode_kv::query(state, &query, now_ms())).await?)
        })
    }

    fn quorum(&self) -> Option<&Quorum> {
        Some(Space::quorum(self))
    }

    fn call_bytes_max(&self) -> BoxFuture<'_, usize> {
        Box::pin(async { Ok(Space::call_bytes_max(self).await?) })
    }

    fn usage(&self) -> BoxFuture<'_, Usage> {
        Box::pin(async {
            let bytes_in_use = self.read(|state| Ok(state.bytes())).await?;
            Ok(Usage::new(bytes_in_use, self.file_bytes()?))
        })
    }

    fn defragment(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { Ok(Space::defragment(self).await?) })
    }

    fn epoch(&self) -> BoxFuture<'_, Epoch> {
        Box::pin(async {
            self.catch_up().await?;
            Ok(Space::epoch(self).await?)
        })
    }

    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>> {
        Box::pin(self.stopped().or(expiry::run(self, expiry::new_query_reader(), Clock::start())))
    }

    fn call_numbered(&self, group: CallGroup) -> BoxFuture<'_, GroupResult> {
        Box::pin(async { Ok(Space::call_numbered(self, group).await?) })
    }

    fn call_signed(&self, group: CallGroup, signature: Signature) -> BoxFuture<'_, GroupResult> {
        Box::pin(async { Ok(Space::call_signed(self, group, signature).await?) })
    }
}

fn unsupported_error(who: &str, does: &str) -> Refusal {
    Refusal::new(Code::Unimplemented, format!("only {who} {does}"))
}
