//! What a space needs of a node, and what it tells it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The agreed order of records, and the way to the other members. [`Node`](crate::Node) is the real one.
#[allow(async_fn_in_trait, reason = "its futures stay on the thread that has made them")]
pub trait Log: Send + 'static {
    /// Has these texts written in their order. With the same key they are written once, however often this is called.
    async fn write(&self, topic: &str, key: &str, texts: &[String]) -> Result<(), Error>;

    /// Hands over each sealed record of a topic after the one with this id, or from the first on. Ends only when it fails, and with
    /// [`Error::Gone`] if old records are missing. [`Error::Stopped`] stops the space.
    async fn follow(&self, topic: &str, after: Option<&str>, take: impl AsyncFnMut(News)) -> Error;

    /// The same, with what a space must know about the chain. A log that does not tell it never makes the switch.
    async fn follow_chain(
        &self,
        topic: &str,
        after: Option<&str>,
        mut take: impl AsyncFnMut(Delivery),
    ) -> Error {
        self.follow(topic, after, async |news| take(Delivery::News(news)).await).await
    }

    /// Which block is final at a height.
    async fn locate(&self, _height: u64) -> Result<Location, Error> {
        Ok(Location::Unknown)
    }

    /// A height above which no block was final anywhere before this call.
    async fn fresh(&self) -> Result<u64, Error>;

    /// The same, or nothing if the voters cannot be asked although they run. Only then does a read write a record in its place.
    async fn fresh_if_possible(&self) -> Result<Option<u64>, Error> {
        Ok(self.fresh().await.ok())
    }

    /// Says how the space is.
    async fn report(&self, report: &Report) -> Result<Outlook, Error>;

    /// Tells all members that this one holds a snapshot.
    async fn hold(&self, snapshot: &Snapshot) -> Result<(), Error>;

    /// Fetches a part of a snapshot, counted from 0. `source` picks the member that is asked.
    async fn part(&self, snapshot: &Snapshot, number: u32, source: usize)
    -> Result<Vec<u8>, Error>;
}

/// What following a topic brings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum News {
    Record(Sealed),
    /// All records up to this height have come, and this member has no later ones yet.
    Through(u64),
}

/// What following a topic brings, with what is newer than [`News`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Delivery {
    News(News),
    /// The height of the switch. It comes before any record above that height.
    Switch(u64),
    /// The hash of the block whose records come next.
    Block {
        height: u64,
        hash: String,
    },
}

/// What a log has at a height.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Location {
    /// The hash of a final block.
    Block(String),
    /// Its newest final block is at this lower height.
    NodeIsLower(u64),
    /// The block is pruned, or the log cannot tell.
    Unknown,
}

/// A record that is final.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sealed {
    /// Its place in the order, the same at each member.
    pub id: String,
    /// Of its block.
    pub height: u64,
    /// The public key of its writer, in hex.
    pub sender: String,
    /// Whether this member has written it.
    pub is_own: bool,
    /// The time of its block, in Unix milliseconds.
    pub time_ms: u64,
    pub text: String,
}

/// A file with the state of a space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub topic: String,
    /// It stands for all records below this height, which are so many.
    pub height: u64,
    pub records: u64,
    /// Its length, and its hash in hex.
    pub bytes: u64,
    pub root: String,
}

/// How a space is on this member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub topic: String,
    pub phase: Phase,
    /// Why it has stopped, or what it waits for.
    pub reason: Option<String>,
    /// Of the last record that was run.
    pub height: u64,
    /// Of all keys and values.
    pub bytes: u64,
    /// The last comparison since the process has started.
    pub agreement: Option<Agreement>,
    /// The height at which its state has last differed from the others', and was replaced.
    pub recovered_at: Option<u64>,
}

/// What a space does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// It fetches a snapshot, or runs older calls.
    #[default]
    Starting,
    Running,
    Stopped,
}

/// The root of the state at a height, and the public keys of the members that have written the same or another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agreement {
    pub height: u64,
    pub root: String,
    pub same: Vec<String>,
    pub other: Vec<String>,
}

/// What a node knows that its spaces need.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outlook {
    /// The weight of each voter, by its public key in hex.
    pub voters: BTreeMap<String, u64>,
    /// The weight of all members, if snapshots can be agreed on this network.
    pub members_weight: Option<u64>,
    /// How often a changed state is compared.
    pub beat_ms: u64,
    /// The newest snapshots that enough members hold, the newest first.
    pub snapshots: Vec<Snapshot>,
}
