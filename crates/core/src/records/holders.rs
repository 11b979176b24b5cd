//! Counts the members that say they hold a snapshot.
//!
//! A snapshot is agreed once members with more than two thirds of the weight hold it. Then it is
//! correct, and honest members with more than a third keep it. The weights come from the registry
//! that the block names, so a newcomer reaches the same result.

use std::collections::BTreeSet;

use crate::contract::pruned;
use crate::contract::snapshot::{self, AgreedSnapshot, Snapshot};
use crate::contract::tables::{self, Overlay, Reader, RowKind, Table};
use crate::rules::quorum::is_two_thirds;
use crate::types::checkpoint::Registered;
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
    for message in messages.iter().filter(|_| network.source == Source::Members) {
        let Body::Record(record) = &message.body else { continue };
        let said = (record.topic == snapshot::TOPIC).then(|| Snapshot::parse(&record.content));
        if let Some(snapshot) = said.flatten().filter(|it| it.height <= point.height) {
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
) -> Option<()> {
    let key = snapshot::snapshot_row_key(&snapshot.topic, snapshot.height);
    db.get(Table::OwnRecords, &RowKind::Snapshot.key(&key)).is_none().then_some(())?;
    let header = tables::header(db, point)?.header.header;
    let (_, registry) = pruned::seal_and_registry(db, network, header.seal.index)?;

    let digest = hash("snapshot", &[&codec::encode(&snapshot)]).0;
    let mut holders: Vec<PublicKey> =
        pruned::get(db, RowKind::Holders, &digest).unwrap_or_default();
    if !holders.contains(&holder) {
        holders.push(holder);
    }

    let addresses: BTreeSet<_> = holders.iter().map(|it| network.address_of(it)).collect();
    let weight = |it: &Registered| u64::from(it.weight);
    let held = registry.iter().filter(|it| addresses.contains(&it.address)).map(weight).sum();
    if is_two_thirds(held, registry.iter().map(weight).sum()) {
        db.delete(Table::OwnRecords, RowKind::Holders.key(&digest));
        pruned::put(db, RowKind::Snapshot, &key, &AgreedSnapshot { snapshot, since: header.round });
    } else {
        pruned::put(db, RowKind::Holders, &digest, &holders);
    }
    Some(())
}
