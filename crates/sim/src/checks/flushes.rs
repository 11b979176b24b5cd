//! Checks that a host signs, acknowledges and sends its records only after its disk is flushed.
//! Otherwise a power cut could undo writes that others already rely on
//! (`docs/protocol/13-storage.md`).

use hypernode_core::contract::event::{Answer, Output};
use hypernode_core::contract::tables::{DbView, Table};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::tx::{Body, Tx};

use super::InvariantChecker;
use crate::host::Host;

impl InvariantChecker {
    /// Checks an output that a host is about to carry out.
    pub(crate) fn check_flushed_before(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        output: &Output,
    ) {
        if !host.honest || host.disk.unflushed_count() == 0 {
            return;
        }

        if let Output::Send { message, .. } = output
            && let PeerMessage::Messages(list) = &**message
        {
            self.check_records_flushed(time, index, host, list);
        }

        let what = if matches!(output, Output::Guard(_)) {
            "signs"
        } else if matches!(output, Output::Reply { answer, .. } if is_acknowledgement(answer)) {
            "acknowledges"
        } else {
            return;
        };
        self.blame(time, index, format!("{what} before its disk is flushed"));
    }

    /// Checks the messages that a host sends, whether it was asked for them or pushes them.
    pub(crate) fn check_records_flushed(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        list: &[Tx],
    ) {
        if host.honest && has_unflushed_record(host, list) {
            self.blame(time, index, "sends a record before its disk is flushed");
        }
    }
}

fn is_acknowledgement(answer: &Answer) -> bool {
    matches!(
        answer,
        Answer::Submitted(Ok(_))
            | Answer::Acknowledged(Ok(()))
            | Answer::Written(Ok(_))
            | Answer::WrittenAll(Ok(_))
    )
}

/// Whether a list has a record of the host whose number a power cut would make free again.
fn has_unflushed_record(host: &Host, list: &[Tx]) -> bool {
    list.iter().filter(|tx| tx.sender == host.public_key()).any(|tx| {
        let Body::Record(record) = &tx.body else { return false };
        let key = record.number.to_be_bytes();
        // A row that begins with 0 has no text. After a restore, it is made for a record that the
        // node has found in a block.
        let has_text =
            host.disk.get(Table::Outbox, &key).is_some_and(|row| row.first() != Some(&0));
        has_text && host.disk.is_unflushed_new_row(Table::Outbox, &key)
    })
}
