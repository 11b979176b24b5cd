//! The interface between a key space and its node, and the values that pass through it.

use std::collections::BTreeMap;

use hypernode_spaces::error::Error;
use hypernode_spaces::phase::Phase;
use serde::{Deserialize, Serialize};

/// The replicated log of records, as a key space uses it. [`Node`](crate::Node) implements it.
#[allow(async_fn_in_trait, reason = "its futures stay on the thread that has made them")]
pub trait Log: Send + 'static {
    /// Writes one record for each text, in order. A repeat with the same `key` writes nothing.
    async fn write(&self, topic: &str, key: &str, texts: &[String]) -> Result<(), Error>;

    /// Streams the sealed records of a topic, after the id `after` or from the start. Returns only
    /// on failure: [`Error::Gone`] if records were pruned, [`Error::Stopped`] to stop the space.
    async fn follow(
        &self,
        topic: &str,
        after: Option<&str>,
        deliver: impl AsyncFnMut(News),
    ) -> Error;

    /// Like [`Log::follow`], but also delivers block hashes and the height of the switch (§22).
    /// With this default, the key space keeps the rules from before the switch.
    async fn follow_chain(
        &self,
        topic: &str,
        after: Option<&str>,
        mut deliver: impl AsyncFnMut(ChainStreamItem),
    ) -> Error {
        self.follow(topic, after, async |news| deliver(ChainStreamItem::News(news)).await).await
    }

    /// Which block is final at a height.
    async fn locate(&self, _height: u64) -> Result<FinalBlockLookup, Error> {
        Ok(FinalBlockLookup::Unknown)
    }

    /// Returns a height that covers every block that was final on any member before this call.
    async fn fresh(&self) -> Result<u64, Error>;

    /// Like [`Log::fresh`], but returns `None` if the voters are running and cannot be asked. A
    /// linearizable read then writes a barrier instead.
    async fn fresh_if_possible(&self) -> Result<Option<u64>, Error> {
        Ok(self.fresh().await.ok())
    }

    /// Asks the voters once, and fails if too few answer. Voters that run and cannot be asked count
    /// as answering. [`Error::Refused`] says that the node does not ask them for another reason, as
    /// while it joins. With this default, the quorum is never lost.
    async fn check_quorum(&self) -> Result<(), Error> {
        Ok(())
    }

    /// How much this member may write in the present round, or `None` if the log cannot tell.
    async fn quota(&self) -> Result<Option<Quota>, Error> {
        Ok(None)
    }

    /// Reports the key space's status to the node, which answers with the voters and snapshots.
    async fn report(&self, report: &Report) -> Result<Outlook, Error>;

    /// Tells all members that this one holds a snapshot.
    async fn hold(&self, snapshot: &Snapshot) -> Result<(), Error>;

    /// Fetches a part of a snapshot, counted from 0. `source` picks the member that is asked.
    async fn part(&self, snapshot: &Snapshot, number: u32, source: usize)
    -> Result<Vec<u8>, Error>;
}

/// An item of the stream that [`Log::follow`] delivers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum News {
    /// The next final record.
    Record(Sealed),
    /// All records up to this height have come, and this member has no later ones yet.
    Through(u64),
}

/// An item of the stream that [`Log::follow_chain`] delivers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChainStreamItem {
    /// What [`Log::follow`] delivers too.
    News(News),
    /// The height above which the rules of 0.3 apply. It comes before any record above it.
    Switch(u64),
    /// The hash of the block whose records come next.
    Block {
        /// The block's height.
        height: u64,
        /// The block's hash, in hex.
        hash: String,
    },
}

/// The answer to the question which block is final at a height.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FinalBlockLookup {
    /// The hash of a final block.
    Block(String),
    /// The node has not reached the height yet. Its newest final block is at this one.
    NodeIsLower(u64),
    /// The block is pruned, or the log cannot tell.
    Unknown,
}

/// A member's quota of records in the present round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Quota {
    /// The size of the whole quota.
    pub bytes: u64,
    /// How much of it no block has used yet.
    pub bytes_left: u64,
    /// The size of the member's records that are in no block yet.
    pub bytes_waiting: u64,
}

impl Quota {
    /// A quota for which no record is waiting.
    pub fn new(bytes: u64, bytes_left: u64) -> Quota {
        Quota { bytes, bytes_left, bytes_waiting: 0 }
    }

    /// How much a new record may take without waiting for the next round.
    pub(crate) fn bytes_free(self) -> u64 {
        self.bytes_left.saturating_sub(self.bytes_waiting)
    }
}

/// A record that is final.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sealed {
    /// Identifies the record's position in the log. It is the same on every member.
    pub id: String,
    /// The height of the record's block.
    pub height: u64,
    /// The public key of its writer, in hex.
    pub sender: String,
    /// Whether this member has written it.
    pub is_own: bool,
    /// The time of its block, in Unix milliseconds.
    pub time_ms: u64,
    /// The record's content.
    pub text: String,
}

/// Describes a file that holds the whole state of a key space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The topic of the key space.
    pub topic: String,
    /// The snapshot covers all records below this height.
    pub height: u64,
    /// The number of records that it covers.
    pub records: u64,
    /// The length of the file.
    pub bytes: u64,
    /// The hash of the file, in hex.
    pub root: String,
}

/// The status of a key space on this member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The topic of the key space.
    pub topic: String,
    /// What the key space is doing.
    pub phase: Phase,
    /// Why the key space has stopped, or what it is waiting for.
    pub reason: Option<String>,
    /// The block height of the last record that was run.
    pub height: u64,
    /// The total size of all keys and values.
    pub bytes: u64,
    /// The latest comparison of state roots since this process started.
    pub agreement: Option<Agreement>,
    /// The height at which its state has last differed from the others', and was replaced.
    pub recovered_at: Option<u64>,
}

/// A comparison of our state root with those of the other members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agreement {
    /// The height at which the states were compared.
    pub height: u64,
    /// Our state root.
    pub root: String,
    /// The public keys of the members that agree.
    pub same: Vec<String>,
    /// The public keys of the members that disagree.
    pub other: Vec<String>,
}

/// The node's answer to a status report: what a key space needs to know about the network.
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
