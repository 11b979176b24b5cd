//! The JSON documents of the API. Each is one object that names its schema, with keys in snake_case
//! and null for what is unknown. Within one version of a schema, keys may only be added.
//!
//! The server and its clients use the same types.
//!
//! May import: `settings`.

use hypernode_core::contract::status::{
    BannedPeer, EndedPeer, PeerStatus, PoolEntry, UnreachedMember,
};
use hypernode_core::contract::tables::{self, DbView, StoredHeader};
use hypernode_core::node::MemberConnectivity;
use hypernode_core::rules::names::Names;
use hypernode_core::types::block::genesis;
use hypernode_core::types::clock::{Height, Round, Slot, Timestamp};
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::key::{PublicKey, Signature};
use hypernode_core::types::name::Name;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::tx::{Body, Tx};
use serde::{Deserialize, Serialize};

mod attendance;
mod bis_link;
pub mod change;
mod delegation;
mod halt;
mod history;
mod invitation;
pub mod join_line;
pub mod keepers;
pub mod labelled_text;
mod line;
mod listing;
pub mod maintainer;
mod masternode;
mod member_list;
mod member_state;
mod members;
mod names;
mod outages;
mod overview;
pub mod pasted;
mod port;
mod presence;
pub(crate) mod public_list;
mod reconnect;
pub mod restore;
pub(crate) mod returning_holder;
mod round;
mod seal;
mod search;
mod space;
mod stamp;
mod status;
mod tokens;
mod turns;
mod vote;
pub mod wallet;
mod watch;

pub(crate) use attendance::Attendance;
pub use bis_link::bis_link;
pub use delegation::DelegatedRequest;
pub use delegation::DelegationDocument;
pub use halt::Evidence;
pub use halt::HaltDocument;
pub use history::HistoryDocument;
pub use history::HistoryRow;
pub use invitation::ENDPOINTS_MAX;
pub(crate) use invitation::EncodedInvitation;
pub use invitation::EndedInvitations;
pub use invitation::Invitation;
pub use invitation::InvitationChange;
pub use invitation::InvitationDocument;
pub use invitation::one_time_key;
pub use line::LineDocument;
pub use line::VerdictDocument;
pub use listing::ListingDocument;
pub use listing::RecoveryRequest;
pub use masternode::GivenChange;
pub(crate) use masternode::GivenDocument;
pub use masternode::LedgerDocument;
pub use masternode::MasternodeDocument;
pub use masternode::SharesDocument;
pub use member_list::MemberOrder;
pub(crate) use member_list::MemberQuery;
pub use member_state::MemberState;
pub use members::ColdKeyDocument;
pub use members::DecisionDocument;
pub use members::MemberDocument;
pub use members::MembersDocument;
pub use members::RequestDocument;
pub use names::MemberNames;
pub use names::display_name;
pub use outages::OutageDocument;
pub use outages::OutagesDocument;
pub use outages::UnattributedOutageDocument;
pub(crate) use overview::{
    OverviewCache, OverviewDocument, TrafficEvent, TrafficKind, redact_for_public,
};
pub(crate) use port::PortDocument;
pub(crate) use presence::DaysDocument;
pub use reconnect::ReconnectChange;
pub use reconnect::ReconnectDocument;
pub use round::RoundDocument;
pub use round::SlotDocument;
pub use round::SlotOutcome;
pub use round::SlotState;
pub use seal::SealDocument;
pub use seal::VoterDocument;
pub use search::AccountDocument;
pub use search::FoundDocument;
pub use search::MessageStage;
pub use search::SentDocument;
pub use search::TraceStep;
pub use space::ADVICE_TO_WRITE;
pub use space::RootDocument;
pub use space::SpaceDocument;
pub use stamp::{Verified, stamp_record};
pub use status::HealthEvent;
pub use status::StatusDocument;
pub use status::TaskReport;
pub use tokens::NewToken;
pub use tokens::Token;
pub use tokens::TokenRequest;
pub use tokens::TokensDocument;
pub use turns::TurnsDocument;
pub use vote::BallotRequest;
pub(crate) use vote::VoteError;
pub use vote::WantedDecision;
pub use vote::find_member;
pub use watch::AwayDocument;
pub use watch::KnownCauses;
pub use watch::NoticeDocument;
pub use watch::OwnerDocument;
pub use watch::SentNotice;
pub use watch::WatchDocument;
pub use watch::WatchRequest;

/// A JSON object with an added key `schema`, which names its format and version.
#[derive(Debug, Serialize)]
pub struct Document<T> {
    schema: &'static str,
    #[serde(flatten)]
    body: T,
}

/// The node's current, ended and missing connections (`hypernode.peers/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct PeersDocument {
    pub peers: Vec<PeerStatus>,
    /// The last 64 connections that ended and the last 64 that were refused, newest first.
    pub ended: Vec<EndedPeer>,
    /// Banned peers, the newest ban first: the last 64.
    pub banned: Vec<BannedPeer>,
    /// The members that the node dials and is not connected with.
    pub unreached: Vec<UnreachedMember>,
    /// What the node knows about reachability.
    pub reach: MemberConnectivity,
}

/// The messages that wait for a block (`hypernode.mempool/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct MempoolDocument {
    pub messages: Vec<PoolEntry>,
}

/// Confirms that a submitted message is stored on disk (`hypernode.tx/1`).
#[derive(Debug, Serialize)]
pub struct TxIdDocument {
    pub id: TxId,
}

/// A list of block headers of the best chain (`hypernode.headers/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct HeadersDocument {
    pub headers: Vec<HeaderDocument>,
}

/// `hypernode.recent/1`: valid blocks as they came in, on whatever fork, oldest first.
#[derive(Debug, Serialize, Deserialize)]
pub struct RecentDocument {
    pub blocks: Vec<RecentBlock>,
}

/// A valid block that came in or that we made, on whatever fork.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentBlock {
    #[serde(flatten)]
    pub point: Point,
    pub round: Round,
    pub slot: Slot,
    pub forger: PublicKey,
    pub forger_name: Option<Name>,
    /// The number of messages in the block.
    pub messages: u32,
}

/// One page of blocks with their messages (`hypernode.blocks/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct BlocksDocument {
    pub blocks: Vec<BlockDocument>,
    /// If not all requested blocks fit, the height to pass as `start` for the next page.
    pub next: Option<Height>,
}

/// A block with its messages (`hypernode.block/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct BlockDocument {
    #[serde(flatten)]
    pub header: HeaderDocument,
    pub messages: Vec<TxDocument>,
}

/// A block of the best chain without its messages. Genesis has only a height and a hash.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct HeaderDocument {
    pub height: Height,
    pub hash: Option<BlockHash>,
    /// The chain's weight at this block: the distinct forgers of each round, summed over rounds.
    pub weight: u64,
    pub round: Option<Round>,
    pub slot: Option<Slot>,
    pub timestamp: Option<Timestamp>,
    pub previous: Option<BlockHash>,
    pub messages_root: Option<Hash>,
    pub seal: Option<SealRef>,
    pub reveal: Option<Hash>,
    pub forger: Option<PublicKey>,
    pub forger_address: Option<String>,
    pub forger_name: Option<Name>,
    pub signature: Option<Signature>,
}

/// A message of a block.
#[derive(Debug, Serialize, Deserialize)]
pub struct TxDocument {
    pub id: TxId,
    pub kind: String,
    pub round: Round,
    pub sender: PublicKey,
    pub sender_address: String,
    pub sender_name: Option<Name>,
    pub body: Body,
    pub signature: Signature,
}

impl<T: Serialize> Document<T> {
    /// Labels `body` with a schema, such as `hypernode.status/1`.
    pub fn new(schema: &'static str, body: T) -> Document<T> {
        Document { schema, body }
    }

    /// Encodes the document as one line of JSON, with a newline.
    pub fn to_json(&self) -> Vec<u8> {
        let mut json = serde_json::to_vec(self).expect("documents are plain data with text keys");
        json.push(b'\n');
        json
    }
}

impl HeaderDocument {
    /// Reads the header at a height of the best chain. Returns `None` above the tip.
    pub fn at(db: &dyn DbView, names: Names<'_>, height: Height) -> Option<HeaderDocument> {
        if height == Height(0) {
            let hash = Some(genesis(names.network).hash);
            return Some(HeaderDocument { height, hash, ..HeaderDocument::default() });
        }
        let hash = tables::main_record(db, height)?.hash;
        let stored = tables::header(db, &Point { height, hash })?;
        let header = &stored.header.header;
        let (forger_address, forger_name) = hypernode_core::search::past_names::address_and_name_at(
            db,
            names,
            &stored,
            &header.forger,
        );
        Some(HeaderDocument {
            height,
            hash: Some(hash),
            weight: stored.weight,
            round: Some(header.round),
            slot: Some(header.slot),
            timestamp: Some(header.timestamp),
            previous: Some(header.previous),
            messages_root: Some(header.messages_root),
            seal: Some(header.seal),
            reveal: header.reveal,
            forger: Some(header.forger),
            forger_address: Some(forger_address),
            forger_name,
            signature: Some(stored.header.signature),
        })
    }
}

impl BlocksDocument {
    /// Bytes of JSON after which an answer takes no further block.
    const ANSWER_JSON_BYTES_MAX: usize = 1024 * 1024;

    /// As many of these blocks as one answer holds, and at least one.
    pub fn of(all: impl Iterator<Item = BlockDocument>) -> BlocksDocument {
        let mut blocks = Vec::new();
        let mut bytes = 0;
        for block in all {
            if bytes >= Self::ANSWER_JSON_BYTES_MAX {
                return BlocksDocument { blocks, next: Some(block.header.height) };
            }
            bytes += serde_json::to_vec(&block).map_or(0, |json| json.len());
            blocks.push(block);
        }
        BlocksDocument { blocks, next: None }
    }
}

impl BlockDocument {
    /// Reads the block at a height of the best chain, with its messages.
    pub fn at(db: &dyn DbView, names: Names<'_>, height: Height) -> Option<BlockDocument> {
        let header = HeaderDocument::at(db, names, height)?;
        let point = Point { height, hash: header.hash? };
        let messages = if height == Height(0) { Vec::new() } else { tables::body(db, &point)? };
        let stored = tables::header(db, &point);
        let messages = messages
            .into_iter()
            .map(|tx| TxDocument::new(tx, db, names, stored.as_ref()))
            .collect();
        Some(BlockDocument { header, messages })
    }
}

impl TxDocument {
    /// `block` holds the message, and gives the name of a sender that has left since.
    fn new(tx: Tx, db: &dyn DbView, names: Names<'_>, block: Option<&StoredHeader>) -> TxDocument {
        let (sender_address, sender_name) = match block {
            Some(block) => hypernode_core::search::past_names::address_and_name_at(
                db, names, block, &tx.sender,
            ),
            None => names.of(&tx.sender),
        };
        TxDocument {
            id: tx.id(),
            kind: tx.body.kind().to_owned(),
            round: tx.round,
            sender: tx.sender,
            sender_address,
            sender_name,
            body: tx.body,
            signature: tx.signature,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_with_large_blocks_ends_early_and_says_where_to_go_on() {
        let answer = |bytes: usize| {
            let block = |height| {
                let (height, forger_address) = (Height(height), Some("x".repeat(bytes)));
                let header = HeaderDocument { height, forger_address, ..HeaderDocument::default() };
                BlockDocument { header, messages: Vec::new() }
            };
            let answer = BlocksDocument::of((10..74).map(block));
            (answer.blocks.len(), answer.next)
        };
        assert_eq!(answer(100), (64, None));
        assert_eq!(answer(BlocksDocument::ANSWER_JSON_BYTES_MAX / 2), (2, Some(Height(12))));
        assert_eq!(answer(BlocksDocument::ANSWER_JSON_BYTES_MAX * 2), (1, Some(Height(11))));
    }
}
