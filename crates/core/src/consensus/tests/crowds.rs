//! Stalls on a network of a real coin's shape, where a few light open ports pass on the votes of many
//! boards, and an answer cannot hold all of them.

use super::cluster::{Cluster, Coin, ROUND_MS};
use crate::consensus::VOTERS_FOR_BATCHES_MIN;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::message::PeerMessage;
use crate::types::rng::Rng;
use crate::types::seal::Step;

/// How many peers a node finds, unless the open ports are full.
const DIALS: usize = 4;

/// Light open ports, and heavier boards that are connected only with some of those.
struct Crowd {
    coin: Coin,
    /// The first voters are the open ports.
    open_ports: usize,
    /// Who has dialled whom.
    links: Vec<(usize, usize)>,
}

impl Crowd {
    fn draw(voters: usize, open_ports: usize, board_dials: usize, rng: &mut Rng) -> Crowd {
        let weight = |at| if at < open_ports { 1 } else { [1, 2, 3, 3, 3, 3][rng.index(6)] };
        let coin = Coin::new(&Vec::from_iter((0..voters).map(weight)), "crowd");

        let mut links = Vec::new();
        for voter in 0..voters {
            let mut ports = Vec::from_iter(0..open_ports.min(voter));
            let dials = if voter < open_ports { DIALS } else { board_dials };
            for _ in 0..dials.min(ports.len()) {
                links.push((voter, ports.swap_remove(rng.index(ports.len()))));
            }
        }
        Crowd { coin, open_ports, links }
    }

    fn start(&self, is_polling: bool) -> Cluster<'_> {
        let mut cluster = Cluster::new(&self.coin, is_polling);
        cluster.open_ports = self.open_ports;
        self.links.iter().for_each(|(one, other)| cluster.connect(*one, *other));
        cluster
    }

    /// Lets all views before `view` fail, and returns once so many open ports have voted in that one.
    /// The boards are slow, and stop before they do.
    fn fail_until(&self, cluster: &mut Cluster, view: u32, ports_ahead: usize) {
        let has_voted = |cluster: &Cluster, at| cluster.position(at) > Some((view, Step::Propose));
        let is_proposal = |message: &PeerMessage| matches!(message, PeerMessage::Proposal(_));

        while let Some(voter) = cluster.step(2 * ROUND_MS, |_, message| !is_proposal(message)) {
            if voter >= self.open_ports {
                let has_entered = cluster.position(voter) >= Some((view, Step::Propose));
                has_entered.then(|| cluster.set_paused(voter, true));
            } else if (0..self.open_ports).filter(|it| has_voted(cluster, *it)).count()
                >= ports_ahead
            {
                return;
            }
        }
        panic!("the open ports do not reach view {view}");
    }

    /// Restarts some voters. The first `running` ones go on, and the others stay off.
    fn resume(&self, cluster: &mut Cluster, restarts: impl Fn(usize) -> bool, running: usize) {
        let is_cut = |voter: usize| restarts(voter) || voter >= running;
        cluster.disconnect(is_cut);
        for voter in 0..self.coin.weights.len() {
            restarts(voter).then(|| cluster.restart(voter));
            cluster.set_paused(voter, voter >= running);
        }

        for &(one, other) in &self.links {
            if (is_cut(one) || is_cut(other)) && one.max(other) < running {
                cluster.connect(one, other);
            }
        }
    }

    /// How many of the first voters it takes for a quorum, in which each of them is needed.
    fn smallest_quorum(&self) -> usize {
        (0..).find(|count| self.coin.is_quorum(|voter| voter < *count)).unwrap()
    }
}

#[test]
fn crowd_seals_after_drawn_restarts() {
    let voters = if hypernode_seeds::is_full_run() { 300 } else { 30 };

    for seed in hypernode_seeds::seeds(0..20) {
        let mut rng = Rng::from_text(&format!("crowd {seed}"));
        let (open_ports, dials) = ([3, voters / 10][rng.index(2)], 1 + rng.index(DIALS));
        let crowd = Crowd::draw(voters, open_ports, dials, &mut rng);
        let mut cluster = crowd.start(voters >= VOTERS_FOR_BATCHES_MIN || rng.one_in(2));
        crowd.fail_until(&mut cluster, 1 + rng.below_u32(2), 1 + rng.index(open_ports));

        let percents = [[0, 50, 100][rng.index(3)], [70, 100][rng.index(2)]];
        let restarts = |voter| rng.below(100) < percents[usize::from(voter >= open_ports)];
        let restarted = Vec::from_iter((0..voters).map(restarts));
        let running = [crowd.smallest_quorum(), voters][rng.index(2)];
        crowd.resume(&mut cluster, |voter| restarted[voter], running);

        let start = cluster.now;
        assert!(cluster.run_until_decided(start + ROUND_MS), "seed {seed}");
        let seconds = (cluster.now - start) / 1_000;
        println!("seed {seed}: {running} run, {dials} dials to {open_ports} ports, {seconds} s");
    }
}

/// Runs until a voter decides, for an hour at most. Returns the bytes that the mean voter has sent.
fn measure(what: &str, cluster: &mut Cluster, voters: usize) -> u64 {
    let (start, sent_before) = (cluster.now, cluster.bytes_sent);
    cluster.run_until_decided(start + ROUND_MS);

    let (ms, bytes) = (cluster.now - start, (cluster.bytes_sent - sent_before) / voters as u64);
    println!("{what}: {ms} ms, {bytes} bytes for each of {voters} voters");
    bytes
}

/// With `TEST_SCALE=100` this has a full registry. `--nocapture` shows what each view costs.
#[test]
fn stall_costs_about_as_much_as_its_views() {
    let voters = usize::try_from(hypernode_seeds::scaled(410)).unwrap().min(REGISTRY_MAX);
    let crowd = Crowd::draw(voters, voters / 10, DIALS, &mut Rng::from_text("costs"));
    let ordinary = measure("an ordinary seal", &mut crowd.start(true), voters);

    let mut cluster = crowd.start(true);
    crowd.fail_until(&mut cluster, 1, crowd.open_ports);
    println!("the failed view: {} bytes for each", cluster.bytes_sent / voters as u64);

    crowd.resume(&mut cluster, |voter| voter >= crowd.open_ports, voters);
    let recovery = measure("the seal after all boards have restarted", &mut cluster, voters);
    assert!(!cluster.decided.is_empty() && recovery < 3 * ordinary);
}

#[test]
fn lasting_standstill_brings_no_vote_twice() {
    const VOTERS: usize = 40;
    let crowd = Crowd::draw(VOTERS, VOTERS / 10, DIALS, &mut Rng::from_text("standstill"));
    let mut cluster = crowd.start(true);
    crowd.fail_until(&mut cluster, 1, crowd.open_ports);
    crowd.resume(&mut cluster, |voter| voter >= crowd.open_ports, VOTERS / 2);
    assert!(!cluster.run_until_decided(cluster.now + ROUND_MS));

    let (end, mut requests) = (cluster.now + ROUND_MS, 0);
    let mut is_no_answer = |_, message: &PeerMessage| {
        requests += usize::from(matches!(message, PeerMessage::WantVotes { .. }));
        assert!(!matches!(message, PeerMessage::Votes(_)), "{message:?}");
        true
    };
    while cluster.step(end, &mut is_no_answer).is_some() {}
    assert!(requests > VOTERS);
}
