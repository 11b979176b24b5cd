//! Wherever the voters are when a trouble ends, they seal, although they hear each other only through
//! others and some have restarted (`docs/protocol.md` §10).

use super::cluster::{Cluster, Coin, Position, ROUND_MS};
use crate::types::message::PeerMessage;
use crate::types::rng::Rng;
use crate::types::seal::{Step, Vote};

const STEPS: [Step; 3] = [Step::Propose, Step::Prepare, Step::Commit];
/// The steps of views 0 to 2.
const POSITIONS: usize = 9;

/// Where the voters are when a trouble ends, and how they go on from there.
#[derive(Debug)]
struct Stall {
    positions: Vec<Position>,
    /// The proposals of earlier views get lost.
    first_proposed_view: u32,
    restarted: Vec<bool>,
    /// A voter without a link stays off.
    links: Vec<(usize, usize)>,
    is_polling: bool,
}

struct Placed<'a> {
    cluster: Cluster<'a>,
    /// The last votes that reach each voter: those of its own step, by voters that are in a later
    /// view, or in the last one.
    last_heard: Vec<(usize, Vote)>,
}

fn position(number: usize) -> Position {
    (u32::try_from(number / 3).unwrap(), STEPS[number % 3])
}

/// Whether honest voters can be in these positions. A voter commits only after a quorum has prepared,
/// and a view begins only after a quorum has committed in the one before.
fn is_reachable(coin: &Coin, positions: &[Position]) -> bool {
    let has_quorum = |position: Position| coin.is_quorum(|voter| positions[voter] >= position);
    positions.iter().all(|&(view, step)| {
        (view == 0 || has_quorum((view - 1, Step::Commit)))
            && (step != Step::Commit || has_quorum((view, Step::Prepare)))
    })
}

/// The latest position of the votes in a message.
fn position_in(message: &PeerMessage) -> Option<Position> {
    let PeerMessage::Prepared(quorum) = message else {
        return message.votes().iter().map(|vote| (vote.view, vote.step)).max();
    };
    Some((quorum.view, Step::Prepare))
}

fn is_proposal_before(message: &PeerMessage, view: u32) -> bool {
    matches!(message, PeerMessage::Proposal(it) if it.vote.view < view)
}

impl Stall {
    /// Lets the voters run, all connected, and pauses each as soon as it is in its position.
    fn place<'a>(&self, coin: &'a Coin, mut is_lost: impl FnMut() -> bool) -> Placed<'a> {
        let mut cluster = Cluster::new(coin, self.is_polling);
        for one in 0..self.positions.len() {
            (0..one).for_each(|other| cluster.connect(one, other));
        }

        let (mut last_heard, last_view) = (Vec::new(), self.positions.iter().max().unwrap().0);
        let mut arrives = |to: usize, message: &PeerMessage| {
            let own = self.positions[to];
            let is_heard =
                |vote: &Vote| self.positions[coin.voter_of(vote)].0 > own.0 || own.0 == last_view;
            if let PeerMessage::Vote(vote) = message {
                last_heard.extend(
                    ((vote.view, vote.step) == own && is_heard(vote)).then_some((to, *vote)),
                );
            }

            position_in(message) < Some(own)
                && !is_proposal_before(message, self.first_proposed_view)
                && !is_lost()
        };
        while let Some(voter) = cluster.step(ROUND_MS / 4, &mut arrives) {
            if cluster.position(voter) >= Some(self.positions[voter]) {
                cluster.set_paused(voter, true);
            }
        }

        last_heard.retain(|(to, _)| !self.restarted[*to]);
        Placed { cluster, last_heard }
    }

    /// Lets placed voters go on over the links, and returns how long it takes them to decide.
    fn resolve(&self, Placed { mut cluster, last_heard }: Placed) -> u64 {
        cluster.disconnect(|_| true);
        for (voter, is_restarted) in self.restarted.iter().enumerate() {
            is_restarted.then(|| cluster.restart(voter));
            cluster.set_paused(voter, !self.is_linked(voter));
        }

        last_heard.into_iter().for_each(|(to, vote)| cluster.deliver(to, vote));
        let start = cluster.now;
        while cluster.step(start + 100, |_, _| true).is_some() {}
        self.links.iter().for_each(|(one, other)| cluster.connect(*one, *other));

        let is_sealed = cluster.run_until_decided(start + ROUND_MS);
        let stuck_at = Vec::from_iter((0..self.positions.len()).map(|it| cluster.position(it)));
        assert!(is_sealed, "stuck at {stuck_at:?} after {self:?}");
        cluster.now - start
    }

    fn is_linked(&self, voter: usize) -> bool {
        self.links.iter().any(|(one, other)| voter == *one || voter == *other)
    }
}

/// Every stall of three voters. Among so few, a star is a line.
fn stalls_of_three(coin: &Coin) -> Vec<Stall> {
    let placements = (0..POSITIONS.pow(3))
        .map(|number| [1, POSITIONS, POSITIONS.pow(2)].map(|it| position(number / it % POSITIONS)));

    let mut stalls = Vec::new();
    for positions in placements.filter(|it| is_reachable(coin, it)) {
        let last_view = positions.iter().max().unwrap().0;
        for (middle, choices) in (0..3).flat_map(|middle| (0..32).map(move |it| (middle, it))) {
            let is_chosen = |bit: usize| choices >> bit & 1 == 1;
            stalls.push(Stall {
                positions: positions.to_vec(),
                first_proposed_view: last_view + u32::from(is_chosen(3)),
                restarted: (0..3).map(is_chosen).collect(),
                links: vec![((middle + 1) % 3, middle), ((middle + 2) % 3, middle)],
                is_polling: is_chosen(4),
            });
        }
    }
    stalls
}

#[test]
fn three_voters_seal_from_every_placement() {
    // The whole search takes minutes. This stride has no factor in common with its loops.
    let stride = if hypernode_seeds::is_full_run() { 1 } else { 211 };

    for weights in [[1, 2, 2], [1, 2, 3], [1, 1, 3]] {
        let coin = Coin::new(&weights, "three");
        let stalls = stalls_of_three(&coin);

        let mut longest_ms = 0;
        for stall in stalls.iter().step_by(stride) {
            let placed = stall.place(&coin, || false);
            let reached = Vec::from_iter((0..3).flat_map(|voter| placed.cluster.position(voter)));
            assert_eq!(reached, stall.positions, "{weights:?}: {stall:?}");
            longest_ms = longest_ms.max(stall.resolve(placed));
        }
        let count = stalls.len().div_ceil(stride);
        println!("weights {weights:?}: {count} stalls, the longest for {longest_ms} ms");
    }
}

fn draw_stall_of_five(coin: &Coin, rng: &mut Rng) -> Stall {
    let mut placements =
        std::iter::repeat_with(|| [(); 5].map(|()| position(rng.index(POSITIONS))));
    let positions = placements.find(|it| is_reachable(coin, it)).unwrap().to_vec();

    let mut order = [0, 1, 2, 3, 4];
    (1..5).rev().for_each(|at| order.swap(at, rng.index(at + 1)));
    let is_star = rng.one_in(2);
    let running = if coin.is_quorum(|voter| voter != order[4]) && rng.one_in(2) { 4 } else { 5 };

    Stall {
        positions,
        first_proposed_view: rng.below_u32(4),
        restarted: (0..5).map(|_| rng.one_in(2)).collect(),
        links: (1..running)
            .map(|at| (order[at], order[if is_star { 0 } else { at - 1 }]))
            .collect(),
        is_polling: rng.one_in(2),
    }
}

#[test]
fn five_voters_seal_from_drawn_placements() {
    let coins = [[1, 1, 1, 3, 3], [1, 1, 2, 3, 3], [1, 2, 3, 3, 3], [1, 1, 1, 1, 3]];
    let coins = coins.map(|weights| Coin::new(&weights, "five"));

    let mut longest_ms = 0;
    for seed in hypernode_seeds::seeds(0..2_000) {
        let mut rng = Rng::from_text(&format!("five {seed}"));
        let coin = &coins[rng.index(coins.len())];
        let (stall, placed) = loop {
            // Losses leave some voters locked and others not. They may also end in a decision.
            let (stall, loss_percent) = (draw_stall_of_five(coin, &mut rng), 30 * rng.below(2));
            let placed = stall.place(coin, || rng.below(100) < loss_percent);
            if placed.cluster.decided.is_empty() {
                break (stall, placed);
            }
        };

        println!("seed {seed}: weights {:?}", coin.weights);
        longest_ms = longest_ms.max(stall.resolve(placed));
    }
    println!("the longest stall took {longest_ms} ms");
}

/// Voters 0 and 1 are two views behind the one between them, which keeps none of their votes. They
/// hold the commit of voter 3 in their view, but need its later vote to follow.
#[test]
fn voters_that_are_far_behind_get_later_votes_than_the_commits_that_they_hold() {
    let coin = Coin::new(&[1, 1, 2, 3, 3], "five");
    for is_polling in [false, true] {
        let mut stall = Stall {
            positions: [2, 2, 7, 7, 7].map(position).to_vec(),
            first_proposed_view: 3,
            restarted: vec![false; 5],
            links: vec![(0, 2), (1, 2), (3, 2)],
            is_polling,
        };

        let mut placed = stall.place(&coin, || false);

        // Voter 4 is off. Of its votes, voters 0 and 1 have missed the commit, and voter 2 has lost all.
        placed.last_heard.retain(|(_, vote)| coin.voter_of(vote) == 3);
        stall.restarted[2] = true;
        stall.resolve(placed);
    }
}

/// Voters 3 and 4 are in view 0, and need each other's votes. The two between them are in view 1.
#[test]
fn votes_of_the_view_before_cross_two_members_that_have_left_it() {
    let coin = Coin::new(&[1, 1, 1, 3, 3], "five");
    for is_polling in [false, true] {
        let stall = Stall {
            positions: [4, 4, 2, 2, 2].map(position).to_vec(),
            first_proposed_view: 2,
            restarted: vec![true; 5],
            links: vec![(3, 0), (0, 1), (4, 1)],
            is_polling,
        };
        stall.resolve(stall.place(&coin, || false));
    }
}
