//! `heights`: which chains a node and its peers are on.

use std::collections::BTreeMap;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_core::contract::status::PeerStatus;
use hypernode_core::types::clock::Height;
use hypernode_core::types::point::Point;
use hypernode_node::api_types::PeersDocument;
use hypernode_units::number::format_count;
use serde::Serialize;

/// Show how many chains are out there: the tips of a node and of its peers, and whether they lie on
/// one chain.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "heights")]
pub(crate) struct Heights {}

#[derive(Serialize)]
struct Answer {
    /// The number of chains: ours, and one for each tip that is known to be on a fork.
    chains: usize,
    /// The distinct tips, highest first.
    tips: Vec<Tip>,
    /// How many peers have not announced a tip.
    unknown: usize,
}

/// A tip, and who has it.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Tip {
    height: Height,
    hash: String,
    place: Place,
    ours: bool,
    masternodes: usize,
    observers: usize,
}

/// Where a tip lies, seen from our chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Place {
    /// The tip is the same as ours.
    Tip,
    /// A block below our tip.
    Behind,
    /// Higher than ours; whose chain it is on, we do not know yet.
    Ahead,
    /// Another block than ours at this height.
    Fork,
    /// So far behind that our block of this height is pruned.
    Pruned,
}

impl Heights {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let peers: PeersDocument = api.fetch_json("/v1/peers")?;
        // Our tip is fetched after the peers', so that a block that arrives in between is not taken
        // for a fork.
        let own = api.status()?.tip.point;
        let answer = Answer::new(own, &peers.peers, |height| api.point_at(height))?;
        out.report(global.json, "heights", &answer, &answer.text())
    }
}

impl Answer {
    /// Groups the peers by their tips, the highest first. `our_block_at` looks into our own chain.
    fn new(
        own: Point,
        peers: &[PeerStatus],
        mut our_block_at: impl FnMut(Height) -> Result<Option<Point>, CommandError>,
    ) -> Result<Answer, CommandError> {
        let mut tips: BTreeMap<Point, (usize, usize)> = BTreeMap::from([(own, (0, 0))]);
        for peer in peers {
            let Some(tip) = peer.tip else { continue };
            let (masternodes, observers) = tips.entry(tip).or_default();
            if peer.masternode {
                *masternodes += 1;
            } else {
                *observers += 1;
            }
        }

        let mut all = Vec::new();
        for (point, (masternodes, observers)) in tips.into_iter().rev() {
            let place = if point == own {
                Place::Tip
            } else if point.height > own.height {
                Place::Ahead
            } else {
                match our_block_at(point.height) {
                    Ok(block) if block == Some(point) => Place::Behind,
                    Ok(_) => Place::Fork,
                    Err(failure) if failure.has_code("pruned") => Place::Pruned,
                    Err(failure) => return Err(failure),
                }
            };
            all.push(Tip {
                height: point.height,
                hash: point.hash.to_string(),
                place,
                ours: point == own,
                masternodes,
                observers,
            });
        }

        let forks = all.iter().filter(|tip| tip.place == Place::Fork).count();
        let unknown = peers.iter().filter(|peer| peer.tip.is_none()).count();
        Ok(Answer { chains: 1 + forks, tips: all, unknown })
    }

    fn text(&self) -> String {
        let mut table = Table::new(&[">height", "tip", ">members", ">observers", ""]);
        for Tip { height, hash, place, masternodes, observers, .. } in &self.tips {
            let place = match place {
                Place::Tip => "this node",
                Place::Behind => "behind, on the same chain",
                Place::Ahead => "ahead of this node",
                Place::Pruned => "behind, where this node has pruned",
                Place::Fork => "another chain",
            };
            let masternodes = masternodes.to_string();
            let observers = observers.to_string();
            let hash = hash.chars().take(16).collect();
            table.add_row(vec![height.to_string(), hash, masternodes, observers, place.to_owned()]);
        }

        let mut text = format_count(self.chains as u64, "chain");
        if self.unknown > 0 {
            let peers = format_count(self.unknown as u64, "peer");
            text += &format!("; of {peers} it is not known");
        }
        format!("{text}\n\n{}", table.render())
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::{BlockHash, Hash};

    use super::*;

    fn point(height: u64, byte: u8) -> Point {
        Point { height: Height(height), hash: BlockHash(Hash([byte; 32])) }
    }

    fn peer(tip: Option<Point>, masternode: bool) -> PeerStatus {
        PeerStatus {
            peer: 1,
            endpoint: "127.0.0.1:1".to_owned(),
            dialled: true,
            public_key: None,
            address: None,
            name: None,
            version: None,
            masternode,
            tip,
            round_trip_ms: None,
            clock_offset_ms: None,
            connected_ms: 0,
            bytes_received: 0,
            unanswered: 0,
            early_blocks: 0,
        }
    }

    #[test]
    fn tips_are_classified_by_our_blocks_at_their_heights() {
        let peers = [
            peer(Some(point(9, 9)), true),
            peer(Some(point(8, 8)), true),
            peer(Some(point(8, 8)), false),
            peer(Some(point(8, 7)), true),
            peer(Some(point(10, 1)), true),
            peer(None, true),
        ];
        let ours = |height: Height| Ok(Some(point(height.0, u8::try_from(height.0).unwrap())));
        let answer = Answer::new(point(9, 9), &peers, ours).expect("all is known");
        let found: Vec<_> = answer
            .tips
            .iter()
            .map(|tip| (tip.height.0, tip.place, tip.masternodes, tip.observers))
            .collect();
        let expected = [
            (10, Place::Ahead, 1, 0),
            (9, Place::Tip, 1, 0),
            (8, Place::Behind, 1, 1),
            (8, Place::Fork, 1, 0),
        ];
        assert_eq!(found, expected);
        assert_eq!((answer.chains, answer.unknown), (2, 1));
        assert!(answer.text().starts_with("2 chains; of 1 peer it is not known\n"));
        let alone = Answer::new(point(9, 9), &[], ours).expect("all is known");
        assert_eq!((alone.chains, alone.tips.len()), (1, 1));
    }
}
