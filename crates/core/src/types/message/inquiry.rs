//! What a node asks others about its own registration (`docs/protocol/05-registry.md`). The answers
//! are only shown to its owner, and decide nothing.

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::Timestamp;
use crate::types::pow::{LedgerTip, PowAddress, RegistryRequestKind};

/// The longest text in an answer, in bytes. A registration with two options has about 190.
pub(crate) const TEXT_BYTES_MAX: usize = 256;

/// A question about the sender's own registration, or the answer to one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InquiryMessage {
    Ask(Question),
    Reply(Box<Reply>),
}

/// Asks what the ledger says about the key of the sender's hello.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The PoW address that the sender's operator has given as the owner.
    pub(crate) owner: Option<PowAddress>,
    /// The IP that the sender would register.
    pub(crate) ip: Option<Ipv4Addr>,
}

/// The answer to a [`Question`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The IP from which the question came. `None` over IPv6 or a relay.
    pub(crate) seen_at: Option<Ipv4Addr>,
    /// `None` if the node has no ledger, or cannot read it to its end.
    pub(crate) report: Option<LedgerReport>,
}

/// What one ledger says about one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LedgerReport {
    pub question: Question,
    pub tip: LedgerTip,
    pub facts: Facts,
    /// The balance of the question's owner in units, or 0 without one.
    pub balance: i128,
    /// About when a seal takes in the registration, or else its end.
    pub sealed_at: Option<Timestamp>,
}

/// The part of a report that is equal in all ledgers that have the node's rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Facts {
    /// The node's registration after the newest block.
    pub entry: Option<Registered>,
    /// How its last registration ended. `None` while it has one.
    pub ending: Option<Ending>,
    /// The newest refused row since the node was last registered or removed.
    pub refusal: Option<RefusedRow>,
    /// Another node that the question's owner has registered.
    pub other_node: Option<Address>,
    /// Whether a member has the question's IP.
    pub is_ip_taken: bool,
    /// Whether old rows were evicted, so that an ending or a refusal may be missing.
    pub has_forgotten_rows: bool,
    /// The owner and the reward address of `entry` or `ending`, as the ledger writes them.
    /// Where the row has their preimages (`types/pow/coin.rs`), it is these.
    pub address_texts: Option<[String; 2]>,
}

/// The end of a registration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ending {
    pub height: u64,
    pub entry: Registered,
    pub cause: EndCause,
}

/// Why the ledger has ended a registration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EndCause {
    /// The owner's balance fell short of the collateral by this many units.
    Sold {
        missing: i128,
    },
    Unregistered,
    /// The controller has removed the member.
    Removed {
        reason: Option<String>,
    },
}

/// A row that was meant to register or unregister, and did not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RefusedRow {
    pub height: u64,
    pub kind: RegistryRequestKind,
    pub sender: String,
    pub data: String,
    /// The code of the row's verdict, or `too_early` below the network's first height.
    pub code: String,
    /// How many units the sender lacked for weight 1, or 0.
    pub missing: i128,
}

impl InquiryMessage {
    pub(super) fn is_within_limits(&self) -> bool {
        let InquiryMessage::Reply(reply) = self else { return true };
        let Some(LedgerReport { facts, balance, .. }) = &reply.report else { return true };
        let mut texts: Vec<&String> = facts.address_texts.iter().flatten().collect();
        let mut amounts = vec![balance];
        if let Some(row) = &facts.refusal {
            texts.extend([&row.sender, &row.data, &row.code]);
            amounts.push(&row.missing);
        }
        match facts.ending.as_ref().map(|ending| &ending.cause) {
            Some(EndCause::Sold { missing }) => amounts.push(missing),
            Some(EndCause::Removed { reason }) => texts.extend(reason),
            Some(EndCause::Unregistered) | None => {}
        }
        // No ledger reaches this bound on amounts, and sums below it cannot overflow.
        texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX)
            && amounts.iter().all(|amount| amount.unsigned_abs() < 1 << 120)
    }
}

/// Cuts a text to at most `bytes_max` bytes, and marks the cut with an ellipsis.
pub(crate) fn shorten(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(bytes_max - '…'.len_utf8());
    format!("{}…", &text[..end])
}
