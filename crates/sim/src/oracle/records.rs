//! The oracle's rules for the order and size of records (`docs/protocol.md` §7).

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::rules::sealed::Writer;
use hypernode_core::types::clock::Round;
use hypernode_core::types::codec;
use hypernode_core::types::header::Header;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::tx::{Body, Tx};

use super::{CheckedBlock, Oracle};

/// The topic under which simulated clients write calls to a program.
pub(crate) const CALLS_TOPIC: &str = "sim:calls";

/// A record of a block.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ChainRecord {
    pub sender: PublicKey,
    pub number: u64,
    /// The round of the message that carries the record.
    pub round: Round,
    pub bytes: u64,
    pub text: String,
    /// Whether the record is a program call, which may be pruned once a snapshot covers it.
    pub is_program_call: bool,
}

/// The record that a message carries, if any.
pub(crate) fn record_of(message: &Tx) -> Option<ChainRecord> {
    let Body::Record(record) = &message.body else { return None };
    Some(ChainRecord {
        is_program_call: record.topic == CALLS_TOPIC,
        sender: message.sender,
        number: record.number,
        round: message.round,
        bytes: codec::encode(message).len() as u64,
        text: record.content.clone(),
    })
}

/// Counts each member's records on a chain. Simulated networks start without records.
pub(crate) fn count_records_by_writer(chain: &[&CheckedBlock]) -> Vec<Writer> {
    let mut counts: BTreeMap<PublicKey, u64> = BTreeMap::new();
    for record in chain.iter().flat_map(|block| &block.records) {
        *counts.entry(record.sender).or_default() += 1;
    }
    counts.into_iter().map(|(public_key, last)| Writer { public_key, last }).collect()
}

impl Oracle {
    /// Checks that each sender's records are numbered without gaps, and fit its quota for the
    /// round.
    pub(super) fn check_records(
        &self,
        header: &Header,
        messages: &[Tx],
    ) -> Result<(), &'static str> {
        let records: BTreeSet<ChainRecord> = messages.iter().filter_map(record_of).collect();
        if records.is_empty() {
            return Ok(());
        }
        let chain = self.chain(&header.previous);
        for record in &records {
            let is_of_sender = |other: &&ChainRecord| other.sender == record.sender;
            let before = chain.iter().flat_map(|block| &block.records).filter(is_of_sender).count();
            let own =
                records.iter().filter(is_of_sender).filter(|other| other.number <= record.number);
            if record.number != (before + own.clone().count()) as u64 {
                return Err("with a record out of its order");
            }
            let of_round = chain.iter().filter(|block| block.round == header.round);
            let earlier = of_round.flat_map(|block| &block.records).filter(is_of_sender);
            let bytes: u64 = earlier.chain(own).map(|counted| counted.bytes).sum();
            let listing = self.listing_of(header);
            let anchor = self.anchor_on(&header.previous, record.round, listing);
            let sealed = self.seals.get(&anchor.checkpoint).ok_or("on an unknown anchor")?;
            let address = self.network.address_of(&record.sender);
            let mut members = sealed.state.registry.iter().chain(&sealed.state.leaving);
            let weight = members.find(|hn| hn.address == address).map_or(0, |hn| hn.weight);
            if bytes > u64::from(weight) * u64::from(sealed.state.parameters.record_bytes) {
                return Err("with more records of a member than it may write");
            }
        }
        Ok(())
    }
}
