//! The released JSON documents of the API.

use std::collections::BTreeMap;

use hypernode_core::contract::status::Status;
use hypernode_core::contract::tables::Reader;
use hypernode_core::monitor::health::{self, Verdict};
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::types::clock::{Height, Round, Timestamp};
use hypernode_core::types::compact::CollectTree;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use crate::documents::{PageRequest, RecordSearch, RoundWithOutcomes};
use crate::shell::engine::Failure;
use crate::shell::host::process;

pub use crate::documents::{
    AccountDocument, AwayDocument, BlockDocument, BlocksDocument, ColdKeyDocument,
    DecisionDocument, Document, ENDPOINTS_MAX, Evidence, FigureDocument, FiguresDocument,
    FoundDocument, HaltDocument, HeaderDocument, HeadersDocument, Invitation, InvitationDocument,
    ListingDocument, MemberDocument, MemberState, MembersDocument, MempoolDocument, NewRecord,
    NoticeDocument, PeersDocument, ProofDocument, RecentDocument, RecordDocument, RecordsDocument,
    RequestDocument, SealDocument, SentDocument, SentNotice, SlotDocument, SlotState, TxDocument,
    TxIdDocument, VoteError, VoteOrder, VoterDocument, WantedDecision, WatchDocument, WatchOrder,
    one_time_key,
};

/// The health and status of the node and its process (`hypernode.status/1`).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StatusDocument {
    #[serde(flatten)]
    pub verdict: Verdict,
    #[serde(default)]
    pub version: String,
    pub refused_connections: BTreeMap<String, u64>,
    pub open_files_max: Option<u64>,
    #[serde(default)]
    pub bytes_written: Option<u64>,
    #[serde(default)]
    pub process_ms: u64,
    #[serde(flatten)]
    pub status: Option<Status>,
}

impl StatusDocument {
    /// The status of a node, or why there is none. `process_ms` is the age of this process.
    pub fn new(
        status: Result<Status, &Failure>,
        refused: &BTreeMap<&'static str, u64>,
        process_ms: u64,
    ) -> StatusDocument {
        StatusDocument {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            verdict: verdict(status.as_ref().map_err(|failure| *failure)),
            refused_connections: refused
                .iter()
                .map(|(code, count)| ((*code).to_owned(), *count))
                .collect_tree(),
            open_files_max: process::open_files_max(),
            bytes_written: process::bytes_written(),
            process_ms,
            status: status.ok(),
        }
    }
}

/// The health of a node with this status, or with this failure of its storage. Its document is
/// `hypernode.health/1`.
pub fn verdict(status: Result<&Status, &Failure>) -> Verdict {
    match status {
        Ok(status) => health::judge(status),
        Err(failure) => Verdict::storage_failed(&failure.cause, failure.action),
    }
}

/// The schedule of a round, and the blocks of its slots (`hypernode.round/1`).
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundDocument {
    pub round: Round,
    pub starts_at: Timestamp,
    /// The end of the round's last forging slot, after which the round is sealed.
    pub forged_until: Timestamp,
    pub ends_at: Timestamp,
    /// The index of the seal from which jurors and tests are drawn; null if its state is pruned.
    pub drawn_from: Option<u64>,
    /// Whether a round seal has closed it, so that it gets no more blocks.
    pub sealed: bool,
    pub blocks: u32,
    /// Slots that needed a block and got none.
    pub missed: u32,
    pub slots: Vec<SlotDocument>,
}

impl RoundDocument {
    /// Describes a round as this node sees it at the time `now`.
    pub fn at(
        db: &dyn Reader,
        (node, network): (&Node, &Network),
        now: Timestamp,
        round: Round,
    ) -> RoundDocument {
        let judged = RoundWithOutcomes::describe(db, node, network, now, round);
        RoundDocument {
            round,
            starts_at: judged.starts_at,
            forged_until: judged.forged_until,
            ends_at: judged.ends_at,
            drawn_from: judged.drawn_from,
            sealed: judged.sealed,
            blocks: judged.blocks,
            missed: judged.missed,
            slots: judged.slots.into_iter().map(|slot| slot.facts).collect(),
        }
    }
}

impl RecordsDocument {
    /// The records in the blocks from a height on, of all topics or of one. By default those of the
    /// last 1,000 blocks, and the newest.
    pub fn search(
        db: &dyn Reader,
        node: &Node,
        topic: Option<&str>,
        from: Option<Height>,
    ) -> RecordsDocument {
        let filter = Filter { topic: topic.map(str::to_owned), ..Filter::default() };
        RecordSearch::new(db, node, &filter).search_forward(from, PageRequest::default()).document
    }
}
