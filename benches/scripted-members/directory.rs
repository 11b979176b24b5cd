//! The peer records of all members (`docs/protocol/18-discovery.md`).

use std::collections::BTreeMap;

use hypernode_core::types::hash::hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::peer_record::{
    AddressMessage, BUCKETS, PeerRecord, PortState, RECORDS_MAX,
};

use crate::coin::{Coin, endpoint};

pub struct Directory {
    records: BTreeMap<PublicKey, PeerRecord>,
    digests: [u32; BUCKETS],
}

impl Directory {
    pub fn new(coin: &Coin) -> Directory {
        let sign = |number: usize| {
            let (hosts, time) = (vec![HostPort::Ip(endpoint(number))], coin.network.clock.origin);
            PeerRecord::sign(&coin.keys[number], hosts, time, &coin.network, &coin.verifier)
        };
        let mut directory = Directory { records: BTreeMap::new(), digests: [0; BUCKETS] };
        directory.add(coin.scripted().map(sign));
        directory
    }

    pub fn summary(&self, coin: &Coin) -> PeerMessage {
        PeerMessage::Addresses(AddressMessage::Summary {
            yours: coin.node.ip,
            digests: self.digests,
        })
    }

    pub fn answer(&mut self, message: AddressMessage) -> Vec<AddressMessage> {
        match message {
            AddressMessage::Summary { digests, .. } => {
                let differs = |it: &usize| ![0, self.digests[*it]].contains(&digests[*it]);
                let buckets = (0..BUCKETS).filter(differs).map(|it| 1 << it).sum();
                (buckets != 0).then_some(AddressMessage::Want { buckets }).into_iter().collect()
            }
            AddressMessage::Want { buckets } => {
                let wanted = self.records.values().filter(|it| buckets >> it.bucket() & 1 == 1);
                let wanted: Vec<PeerRecord> = wanted.cloned().collect();
                wanted.chunks(RECORDS_MAX).map(|it| AddressMessage::Records(it.to_vec())).collect()
            }
            AddressMessage::Records(mut records) => {
                let held = &self.records;
                records
                    .retain(|it| held.get(&it.key).is_none_or(|old| old.signed_at < it.signed_at));
                if !records.is_empty() {
                    self.add(records.into_iter());
                }
                Vec::new()
            }
            AddressMessage::Probe(at) => vec![AddressMessage::Probed(at, PortState::Open)],
            AddressMessage::Probed(..) => Vec::new(),
        }
    }

    fn add(&mut self, records: impl Iterator<Item = PeerRecord>) {
        self.records.extend(records.map(|it| (it.key, it)));
        let mut buckets: [Vec<u8>; BUCKETS] = Default::default();
        for record in self.records.values() {
            let time = record.signed_at.0.to_be_bytes();
            buckets[record.bucket()].extend(record.key.0.iter().chain(&time));
        }
        self.digests = buckets.map(|bytes| {
            let [a, b, c, d, ..] = hash("records", &[&bytes]).0;
            if bytes.is_empty() { 0 } else { u32::from_be_bytes([a, b, c, d]) }
        });
    }
}
