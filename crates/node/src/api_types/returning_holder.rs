//! Keeps a board that has lost its chain from asking for a registration that it may have.
//!
//! A board that comes from a backup, or fetches its chain again, knows only the network file at
//! first. There it is no member, just like a new board. But a second registration would be refused,
//! and still cost a fee. The backup cannot tell either, since it may be older than the registration.

use hypernode_core::contract::status::Status;
use hypernode_core::report::holder::{HolderStatus, Stage};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::sign::UnprovenReason;

/// Takes the transaction out of the answers, until a seal or a fresh ledger says that it is needed.
pub(crate) fn withhold_registration(holder: &mut HolderStatus, status: &Status) {
    let signed = &status.sign_state;
    let is_restored = signed.reason == Some(UnprovenReason::Missing);
    let has_signed = signed.vote.is_some() || signed.block.is_some();
    let lacks_chain = status.seal.index == SealIndex::GENESIS || status.sync.behind;
    let may_be_registered = match holder.registration.stage {
        Stage::Unknown => is_restored || (has_signed && lacks_chain),
        Stage::NotSent | Stage::Founder => is_restored && holder.ledger.fresh != Some(true),
        _ => false,
    };
    if !may_be_registered {
        return;
    }

    let registration = &mut holder.registration;
    registration.stage = Stage::Unknown;
    registration.cause = Some("restored".to_owned());
    registration.title = "This board is restored".to_owned();
    registration.message =
        "It keeps the registration that its key has, and shows it once the network has answered."
            .to_owned();
    registration.next = Some("There is nothing to send.".to_owned());
    holder.transaction = None;
    holder.why_no_earnings = None;
    holder.warnings.clear();
}
