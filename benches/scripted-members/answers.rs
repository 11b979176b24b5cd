//! How a scripted peer answers the node's requests.

use hypernode_core::types::block::genesis;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_core::types::message::{
    BODIES_BYTES_MAX, HEADERS_MAX, PeerMessage, SEALS_BYTES_MAX, SEALS_MAX,
};
use hypernode_core::types::point::Point;
use hypernode_core::types::watch::{LifeSign, WatchMessage};
use serde::Serialize;

use crate::chain::Chain;
use crate::coin::{Coin, NODE};

/// The answer that follows from the chain and the keys, if the message is such a request.
pub fn answer(
    coin: &Coin,
    chain: &Chain,
    message: &PeerMessage,
    now: Timestamp,
) -> Option<PeerMessage> {
    let is_known = |it: &Point| *it == genesis(&coin.network) || chain.block_at(it).is_some();
    let position = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    Some(match *message {
        PeerMessage::Ping { nonce } => PeerMessage::Pong { nonce, clock: now },
        PeerMessage::Want(ref ids) => PeerMessage::Messages(
            ids.iter().filter_map(|id| chain.messages.get(id)).cloned().collect(),
        ),
        PeerMessage::Find { request: 0, ref locator } => {
            let block = chain.blocks.last().filter(|it| *locator == [it.header.point()])?;
            PeerMessage::NewBlock {
                header: block.header.clone(),
                ids: chain.last_block_ids.clone(),
            }
        }
        PeerMessage::Find { request, ref locator } => {
            match locator.iter().copied().find(is_known) {
                Some(point) => PeerMessage::Intersect { request, point },
                None => PeerMessage::Gone { request },
            }
        }
        PeerMessage::WantHeaders { request, above } if is_known(&above) => {
            let blocks = chain.blocks.iter().skip(position(above.height.0)).take(HEADERS_MAX);
            PeerMessage::Headers { request, headers: blocks.map(|it| it.header.clone()).collect() }
        }
        PeerMessage::WantBodies { request, ref points } if points.iter().all(is_known) => {
            let bodies = points.iter().filter_map(|it| Some(&chain.block_at(it)?.messages));
            PeerMessage::Bodies { request, bodies: take_fitting(bodies, BODIES_BYTES_MAX) }
        }
        PeerMessage::WantSeals { request, after } => {
            let seals = chain.seals.iter().skip(position(after.0)).take(SEALS_MAX);
            PeerMessage::Seals { request, seals: take_fitting(seals, SEALS_BYTES_MAX) }
        }
        PeerMessage::WantHeaders { request, .. }
        | PeerMessage::WantBodies { request, .. }
        | PeerMessage::WantAncestors { request, .. }
        | PeerMessage::WantState { request, .. }
        | PeerMessage::WantPast { request, .. } => PeerMessage::Gone { request },
        PeerMessage::Watch(ref watch) => {
            let WatchMessage::Search { member, .. } = **watch else { return None };
            let key = coin.keys[NODE + 1..].iter().find(|key| key.public() == member)?;
            let sign = LifeSign::sign((key, &coin.network, &coin.verifier), now, false, false);
            PeerMessage::Watch(Box::new(WatchMessage::LifeSign(sign)))
        }
        _ => return None,
    })
}

/// As many of the first items as fit into a frame with this limit.
fn take_fitting<'a, T: Serialize + Clone + 'a>(
    items: impl Iterator<Item = &'a T>,
    limit: usize,
) -> Vec<T> {
    // The request's number and the length of the list take at most this.
    let mut bytes = 10;
    let fits = |item: &&T| {
        bytes += codec::encode(item).len();
        bytes <= limit
    };
    items.take_while(fits).cloned().collect()
}
