//! Checks that nothing leaves a host while a power cut could still take back what it rests on
//! (`docs/protocol/13-storage.md`).

use hypernode_core::contract::event::{Answer, Effect};
use hypernode_core::contract::tables::Table;
use hypernode_core::types::message::Message;
use hypernode_core::types::tx::{Body, Tx};

use super::InvariantChecker;
use crate::host::Host;

impl InvariantChecker {
    /// Checks an effect that a host is about to carry out.
    pub(crate) fn check_flushed_before(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        effect: &Effect,
    ) {
        if !host.honest || host.disk.unflushed_count() == 0 {
            return;
        }
        let what = match effect {
            Effect::Guard(_) => "signs",
            Effect::Reply { answer, .. } if is_acknowledgement(answer) => "acknowledges",
            Effect::Send { message, .. } if has_unflushed_record(host, message) => "sends a record",
            Effect::Reply { .. }
            | Effect::Send { .. }
            | Effect::Persist(_)
            | Effect::Dial { .. }
            | Effect::Resolve { .. }
            | Effect::Close { .. }
            | Effect::Note(_)
            | Effect::Stop(_) => return,
        };
        self.report_violation(time, Some(index), format!("{what} before its disk is flushed"));
    }
}

fn is_acknowledgement(answer: &Answer) -> bool {
    matches!(
        answer,
        Answer::Submitted(Ok(_))
            | Answer::Voted(Ok(()))
            | Answer::Written(Ok(_))
            | Answer::WrittenAll(Ok(_))
    )
}

/// Whether a message has a record of the host whose number a power cut would make free again.
fn has_unflushed_record(host: &Host, message: &Message) -> bool {
    let Message::Messages(list) = message else { return false };
    let is_unflushed = |tx: &Tx| {
        let Body::Record(record) = &tx.body else { return false };
        host.disk.is_unflushed_new_row(Table::Outbox, &record.number.to_be_bytes())
    };
    list.iter().any(|tx| tx.sender == host.public_key() && is_unflushed(tx))
}
