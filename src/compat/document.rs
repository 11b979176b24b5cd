//! The released JSON documents of the API.

use std::collections::BTreeMap;

use hypernode_core::contract::status::Status;
use hypernode_core::monitor::health::{self, Verdict};
use hypernode_core::types::compact::CollectTree;
use serde::{Deserialize, Serialize};

use crate::shell::engine::Failure;
use crate::shell::host::process;

pub use crate::documents::{
    AccountDocument, AwayDocument, BlockDocument, BlocksDocument, ColdKeyDocument,
    DecisionDocument, Document, ENDPOINTS_MAX, Evidence, FigureDocument, FiguresDocument,
    FoundDocument, HaltDocument, HeaderDocument, HeadersDocument, Invitation, InvitationDocument,
    ListingDocument, MemberDocument, MemberState, MembersDocument, MempoolDocument, NewRecord,
    NoticeDocument, PeersDocument, ProofDocument, RecentDocument, RecordDocument, RecordsDocument,
    RequestDocument, RoundDocument, SealDocument, SentDocument, SentNotice, SlotDocument,
    SlotState, TxDocument, TxIdDocument, VoteError, VoteOrder, VoterDocument, WantedDecision,
    WatchDocument, WatchOrder, one_time_key,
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
