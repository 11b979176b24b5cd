//! Counts the members that say they hold a snapshot.
//!
//! A snapshot is agreed once members with more than two thirds of the weight hold it. Then it is
//! correct, and honest members with more than a third keep it. The weights come from the registry
//! that the block names, so a newcomer reaches the same result.

use std::collections::BTreeSet;

use crate::contract::pruned;
use crate::contract::snapshot::{self, AgreedSnapshot, Snapshot};
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::rules::quorum::exceeds_two_thirds;
use crate::types::codec;
use crate::types::hash::hash;
use crate::types::key::PublicKey;
use crate::types::network::{Network, Source};
use crate::types::point::Point;
use crate::types::tx::{Body, Tx};

/// Counts the claims to hold a snapshot in a sealed block. Counting a block twice changes nothing.
pub(crate) fn count_snapshot_holders(
    db: &mut Overlay,
    network: &Network,
    point: &Point,
    messages: &[Tx],
) {
    // On a ledger network old registries are not kept.
    if network.source != Source::Members {
        return;
    }
    for message in messages {
        if let Body::Record(record) = &message.body
            && record.topic == snapshot::TOPIC
            && let Some(snapshot) = Snapshot::parse(&record.content)
            && snapshot.height <= point.height
        {
            add_holder(db, network, point, message.sender, snapshot);
        }
    }
}

fn add_holder(
    db: &mut Overlay,
    network: &Network,
    point: &Point,
    holder: PublicKey,
    snapshot: Snapshot,
) {
    let key = snapshot::snapshot_row_key(&snapshot.topic, snapshot.height);
    let is_agreed = db.get(Table::OwnRecords, &RowKind::Snapshot.key(&key)).is_some();
    if is_agreed {
        return;
    }
    let Some(stored) = tables::header(db, point) else { return };
    let header = stored.header.header;
    let Some((_, registry)) = pruned::seal_and_registry(db, network, header.seal.index) else {
        return;
    };

    let digest = hash("snapshot", &[&codec::encode(&snapshot)]).0;
    let mut holders: Vec<PublicKey> =
        pruned::get(db, RowKind::Holders, &digest).unwrap_or_default();
    if !holders.contains(&holder) {
        holders.push(holder);
    }

    let addresses: BTreeSet<_> = holders.iter().map(|holder| network.address_of(holder)).collect();
    let holding = registry.iter().filter(|member| addresses.contains(&member.address));
    let held_weight = holding.map(|member| u64::from(member.weight)).sum();
    let total_weight = registry.iter().map(|member| u64::from(member.weight)).sum();
    if exceeds_two_thirds(held_weight, total_weight) {
        db.delete(Table::OwnRecords, RowKind::Holders.key(&digest));
        pruned::put(db, RowKind::Snapshot, &key, &AgreedSnapshot { snapshot, since: header.round });
    } else {
        pruned::put(db, RowKind::Holders, &digest, &holders);
    }
}
