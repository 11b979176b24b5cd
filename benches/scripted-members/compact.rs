//! How peers name messages by number (`docs/protocol/11-wire.md`).

use std::collections::BTreeMap;

use hypernode_core::types::hash::TxId;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::{CompactMessage, Positions, Series, VotersTag};
use hypernode_core::types::tx::{Statement, TxKey};

use crate::chain::Chain;
use crate::gossip::IDS_PER_WANT_MAX;
use crate::peers::Peer;

/// Announces messages of voters.
pub fn announce(peer: &mut Peer, chain: &Chain, ids: impl Iterator<Item = TxId>) {
    let voters = VotersTag::of(&chain.sealed.checkpoint.voters);
    let mut numbers: BTreeMap<Series, Vec<u16>> = BTreeMap::new();
    for id in ids {
        let key = chain.messages[&id].key();
        let Statement { round, sender, subject } = key.statement().expect("there are no records");
        let position = chain.electorate.position(&sender).expect("all members vote");
        numbers.entry(Series { voters, round, subject }).or_default().push(position);
    }

    for (series, positions) in numbers {
        peer.link.send_compact(&CompactMessage::Have(series, Positions::new(positions)));
    }
}

/// Asks the node for those announced messages that the peer lacks.
pub fn fetch(peer: &mut Peer, chain: &Chain, series: Series, positions: &Positions) {
    let is_lacking = |position: &u16| match id_at(chain, &series, *position) {
        Some(id) => peer.lacking.remove(&id),
        None => true,
    };
    let lacking: Vec<u16> = positions.iter().filter(is_lacking).collect();

    for positions in lacking.chunks(IDS_PER_WANT_MAX) {
        peer.link.send_compact(&CompactMessage::Want(series, Positions::new(positions.to_vec())));
    }
}

/// The answer to the node's request.
pub fn deliver(chain: &Chain, series: &Series, positions: &Positions) -> PeerMessage {
    let ids = positions.iter().filter_map(|position| id_at(chain, series, position));
    PeerMessage::Messages(ids.map(|id| chain.messages[&id].clone()).collect())
}

fn id_at(chain: &Chain, series: &Series, position: u16) -> Option<TxId> {
    let sender = chain.electorate.voter(position)?.public_key;
    let statement = Statement { round: series.round, sender, subject: series.subject };
    chain.ids.get(&TxKey::Statement(statement)).copied()
}
