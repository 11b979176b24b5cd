//! Collects the outputs of one event, and puts the barriers in front.

use std::rc::Rc;

use super::{Answer, Output, PeerId, RequestId, StopReason};
use crate::contract::note::Note;
use crate::contract::tables::Batch;
use crate::types::endpoint::Endpoint;
use crate::types::host_port::HostName;
use crate::types::key::PublicKey;
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::sign::SignRecord;

/// Collects the outputs that the parts of the node produce during one event.
#[derive(Debug, Default)]
pub struct Outbox {
    sign_record_to_persist: Option<SignRecord>,
    stop: Option<StopReason>,
    outputs: Vec<Output>,
}

impl Outbox {
    /// Sends to one peer.
    pub fn send(&mut self, peer: PeerId, message: PeerMessage) {
        self.broadcast(vec![peer], message);
    }

    pub(crate) fn broadcast(&mut self, peers: Vec<PeerId>, message: PeerMessage) {
        if !peers.is_empty() {
            self.push(Output::Send { peers, message: Rc::new(message) });
        }
    }

    /// Appends an output. It must not be `Guard`, `Persist` or `Stop`, whose order is fixed.
    pub(crate) fn push(&mut self, output: Output) {
        debug_assert!(!matches!(output, Output::Guard(_) | Output::Persist(_) | Output::Stop(_)));
        self.outputs.push(output);
    }

    /// Sends the peer a `Bye` with the reason, and closes the connection.
    pub fn close(&mut self, peer: PeerId, reason: ByeReason) {
        // A release that we refuse cannot read that reason, and would ban us for it.
        let told = if reason == ByeReason::Outdated { ByeReason::Protocol } else { reason };
        self.send(peer, PeerMessage::Bye(told));
        self.push(Output::Close { peer, reason });
    }

    /// How many outputs there are so far; for `frame_bytes_from_output`.
    pub fn count(&self) -> usize {
        self.outputs.len()
    }

    /// The total size in bytes of the frames sent by all outputs after the first `count`.
    pub(crate) fn frame_bytes_from_output(&self, count: usize) -> u64 {
        let sent = self.outputs.iter().skip(count).filter_map(|output| {
            let Output::Send { peers, message } = output else { return None };
            Some(message.to_frame().len() * peers.len())
        });
        sent.sum::<usize>() as u64
    }

    /// Opens a connection.
    pub fn dial(&mut self, endpoint: Endpoint) {
        self.push(Output::Dial { endpoint });
    }

    pub(crate) fn resolve(&mut self, name: HostName, member: Option<PublicKey>) {
        self.push(Output::Resolve { name, member });
    }

    pub(crate) fn reply(&mut self, id: RequestId, answer: Answer) {
        self.push(Output::Reply { id, answer });
    }

    /// Emits a note for the log, the counters and the simulator's checks.
    pub fn note(&mut self, note: Note) {
        self.push(Output::Note(note));
    }

    /// Has a record written to the sign state before anything is sent. An event may write only one,
    /// so it signs only once.
    pub fn guard(&mut self, record: SignRecord) {
        debug_assert!(self.sign_record_to_persist.is_none(), "one event signs once");
        self.sign_record_to_persist = Some(record);
    }

    /// Whether this event writes to the sign state already. Then it may not sign anything any more.
    pub(crate) fn writes_sign_state(&self) -> bool {
        self.sign_record_to_persist.is_some()
    }

    /// Ends the process after this event.
    pub fn stop(&mut self, reason: StopReason) {
        self.stop = Some(reason);
    }

    /// The outputs of the event in their order. What must be on disk comes first, and the end of
    /// the process last.
    pub fn take(&mut self, batch: Batch) -> Vec<Output> {
        let mut outputs = std::mem::take(&mut self.outputs);
        if !batch.is_empty() {
            outputs.insert(0, Output::Persist(batch));
        }
        if let Some(record) = self.sign_record_to_persist.take() {
            outputs.insert(0, Output::Guard(record));
        }
        outputs.extend(self.stop.take().map(Output::Stop));
        outputs
    }
}
