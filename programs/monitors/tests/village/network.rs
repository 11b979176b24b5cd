//! The connections between boards. They behave like TCP: frames keep their order, wait while a
//! line is dead, and each end notices a dead peer only after up to a minute.

use std::collections::{BTreeMap, VecDeque};

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::rng::Rng;

/// All pairs of boards.
pub struct Network {
    pairs: Vec<Pair>,
    last_id: u64,
    rng: Rng,
}

#[derive(Default)]
struct Pair {
    ends: [End; 2],
    /// Since when the two boards cannot reach each other.
    broken_since: Option<u64>,
    /// When a dial that is under way will succeed.
    connects_at: Option<u64>,
}

#[derive(Default)]
struct End {
    board: usize,
    peer: Option<PeerId>,
    /// How long this end keeps a connection over which nothing arrives.
    patience_ms: u64,
    /// The frames on their way to this end, each with its earliest time of arrival.
    inbox: VecDeque<(u64, Vec<u8>)>,
}

/// A frame that has reached a board.
pub struct Arrival {
    pub from: usize,
    pub to: usize,
    pub peer: PeerId,
    pub frame: Vec<u8>,
}

impl Network {
    pub fn new(board_count: usize, rng: Rng) -> Network {
        let pairs = (0..board_count).flat_map(|one| (0..one).map(move |other| [other, one]));
        let pairs = pairs.map(|boards| Pair {
            ends: boards.map(|board| End { board, ..End::default() }),
            ..Pair::default()
        });
        Network { pairs: pairs.collect(), last_id: 0, rng }
    }

    /// The boards that this one believes to be connected.
    pub fn peers_of(&self, board: usize) -> BTreeMap<usize, PeerId> {
        let peer = |Pair { ends, .. }: &Pair| {
            let side = ends.iter().position(|end| end.board == board)?;
            Some((ends[1 - side].board, ends[side].peer?))
        };
        self.pairs.iter().filter_map(peer).collect()
    }

    pub fn send(&mut self, now: u64, from: usize, peer: PeerId, frame: Vec<u8>) {
        let mut ends = self.pairs.iter_mut().flat_map(|pair| &mut pair.ends);
        if let Some(end) = ends.find(|end| end.board != from && end.peer == Some(peer)) {
            end.inbox.push_back((now + 10 + self.rng.below(120), frame));
        }
    }

    /// Drops a board's ends of its connections, and all that it has not yet got onto the line.
    pub fn on_power_cut(&mut self, board: usize) {
        for pair in &mut self.pairs {
            if let Some(side) = pair.ends.iter().position(|end| end.board == board) {
                pair.ends[side].peer = None;
                pair.ends.iter_mut().for_each(|end| end.inbox.clear());
            }
        }
    }

    pub fn next_arrival_at(&self) -> Option<u64> {
        let working = self.pairs.iter().filter(|pair| pair.broken_since.is_none());
        working.flat_map(|pair| &pair.ends).filter_map(|end| Some(end.inbox.front()?.0)).min()
    }

    /// Makes and drops connections, and returns the frames that arrive now.
    pub fn advance(&mut self, now: u64, is_online: impl Fn(usize) -> bool) -> Vec<Arrival> {
        let mut arrivals = Vec::new();
        for pair in &mut self.pairs {
            if !pair.ends.iter().all(|end| is_online(end.board)) {
                let broken_ms = now - *pair.broken_since.get_or_insert(now);
                pair.connects_at = None;
                for end in pair.ends.iter_mut().filter(|end| broken_ms >= end.patience_ms) {
                    end.peer = None;
                }
            } else if pair.ends.iter().all(|end| end.peer.is_some()) {
                pair.broken_since = None;
                pair.deliver(now, &mut arrivals);
            } else if now >= *pair.connects_at.get_or_insert_with(|| now + self.rng.below(8_000)) {
                self.last_id += 1;
                (pair.connects_at, pair.broken_since) = (None, None);
                for end in &mut pair.ends {
                    end.peer = Some(PeerId(self.last_id));
                    end.patience_ms = 30_000 + self.rng.below(30_000);
                    end.inbox.clear();
                }
            }
        }
        arrivals
    }
}

impl Pair {
    fn deliver(&mut self, now: u64, arrivals: &mut Vec<Arrival>) {
        for side in 0..2 {
            let (from, end) = (self.ends[1 - side].board, &mut self.ends[side]);
            while end.inbox.front().is_some_and(|(at, _)| *at <= now) {
                let (_, frame) = end.inbox.pop_front().expect("it has a first frame");
                let peer = end.peer.expect("the pair is connected");
                arrivals.push(Arrival { from, to: end.board, peer, frame });
            }
        }
    }
}
