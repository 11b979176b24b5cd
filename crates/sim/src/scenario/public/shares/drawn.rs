//! Tests of shares on random networks. Each has two holders that sign ahead, a mute voter, forks, a
//! standstill, and a board that is off for so long that it has to jump.
//!
//! `TEST_SCALE=100 cargo sim --lib drawn_holders` runs 200 seeds.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, Request};
use hypernode_core::contract::note::Note;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::tx::{Body, Tx};
use hypernode_core::types::version;

use super::VOTERS;
use crate::honest_network::all_sealed_round;
use crate::oracle::CheckedBlock;
use crate::oracle::heard::tag;
use crate::participants::Participants;
use crate::scenario::public::stage::{HOSTS, Stage, WITNESS};
use crate::script::ObservedEvent;

const MUTE: usize = 5;
const JUMPER: usize = 6;
/// The holders that never run a node.
const LAZY: [usize; 2] = [VOTERS, VOTERS + 1];
/// By the end of this round, all boards have become voters.
const LAUNCH_ROUNDS: u64 = 4;
/// After this many seals, the others have pruned blocks that an absent board lacks.
const SEALS_UNTIL_JUMP: u64 = 14;
/// How long a board may take to connect and catch up after a start, and after a partition.
const START_MS: u64 = 20_000;
const REDIAL_MS: u64 = 75_000;

struct Run {
    stage: Stage,
    rng: Rng,
    beat_rounds: u64,
    /// The times in which a host could not get a heartbeat into a block.
    outages: Vec<(usize, Range<u64>)>,
}

#[test]
fn drawn_holders_earn_only_with_a_node_that_follows_the_chain() {
    for seed in hypernode_seeds::seeds(1..21) {
        let mut run = Run::launched(&format!("holders-{seed}"));
        let off_since = run.stage.world.now;
        let seals = run.seals();
        run.stage.world.switch_off(JUMPER);
        // Once a voter is mute as well, any further trouble stops the seals.
        let mute_from = run.rng.below(3);
        for trouble in 0..3 {
            if trouble == mute_from {
                run.stage.make_mute(MUTE);
            }
            run.run_up_to_rounds(2);
            match run.rng.below(3) {
                0 => run.fork(),
                1 => run.cut_power(1),
                _ => run.cut_power(2),
            }
        }
        run.jump(off_since, seals + SEALS_UNTIL_JUMP);
        run.check_lazy_holders();
        run.check_honest_shares();
        let Run { mut stage, beat_rounds, .. } = run;
        let recent = stage.round() - beat_rounds - 1;
        assert!(
            all_sealed_round(&stage.world, stage.running().filter(|host| *host != MUTE), recent),
            "{}",
            stage.seed
        );
        stage.check();
    }
}

impl Run {
    fn launched(seed: &str) -> Run {
        let mut rng = Rng::from_text(seed).fork("troubles");
        let beat_rounds = [1, 1, 2, 3][rng.index(4)];
        let mut stage = Stage::of_new_form(seed, VOTERS, beat_rounds);
        stage.world.hosts.iter_mut().for_each(|host| host.retention.keep = Keep::For(0));
        for host in LAZY {
            stage.world.ledger.register(host, 1);
            stage.world.checks.mark_dishonest(&stage.world.hosts[host].public_key());
        }
        stage.run_rounds(0);
        let mut run = Run { stage, rng, beat_rounds, outages: Vec::new() };
        run.run_for(LAUNCH_ROUNDS * run.stage.round_ms());
        assert!((0..VOTERS).all(|host| run.stage.votes(host)), "{seed}");
        run
    }

    /// Lets time pass. The lazy holders hand in their messages a second after each round begins.
    fn run_for(&mut self, ms: u64) {
        let until = self.stage.world.now + ms;
        for round in self.stage.round().. {
            let at = self.stage.world.round_start_time(round) + 1_000;
            if at > until {
                break;
            }
            if at > self.stage.world.now {
                self.stage.run_for(at - self.stage.world.now);
                LAZY.into_iter().for_each(|host| self.submit_signed_ahead(host, Round(round)));
            }
        }
        self.stage.run_for(until - self.stage.world.now);
    }

    fn run_up_to_rounds(&mut self, rounds: u64) {
        let ms = self.rng.below(rounds * self.stage.round_ms());
        self.run_for(ms);
    }

    /// The tags that a lazy holder can know before the launch: that of genesis, and a guess.
    fn guesses(&self, host: usize) -> [u16; 2] {
        let Participants { anchor, keys, .. } = &*self.stage.world.participants;
        [tag(&anchor.seal, &keys[host].public()), 96]
    }

    /// Hands two different heartbeats and a ballot to drawn nodes.
    fn submit_signed_ahead(&mut self, host: usize, round: Round) {
        let commitment = Hash::default();
        let heartbeats = self.guesses(host).map(|seal_tag| Body::Heartbeat {
            version: version::OWN,
            commitment,
            seal_tag,
        });
        for body in heartbeats.into_iter().chain([Body::Ballot(Vec::new())]) {
            let Participants { network, keys, verifier, .. } = &*self.stage.world.participants;
            let tx = Tx::sign(round, body, &keys[host], network, verifier);
            self.stage
                .world
                .request_blocking(self.rng.index(VOTERS), Request::Submit(Box::new(tx)));
        }
    }

    /// Splits the network. Both sides forge, and either may have the chain that is sealed.
    fn fork(&mut self) {
        let sides: Vec<usize> = (0..HOSTS).map(|_| self.rng.one_in(3).into()).collect();
        let from = self.stage.world.now;
        self.stage.world.partition(&sides, true);
        self.run_up_to_rounds(3);
        self.stage.world.heal_partition(&sides);
        let until = self.stage.world.now + REDIAL_MS;
        self.outages.extend((0..VOTERS).map(|host| (host, from..until)));
    }

    /// Switches `count` hosts off for up to eight rounds.
    fn cut_power(&mut self, count: usize) {
        let first = self.rng.index(WITNESS + 1 - count);
        let from = self.stage.world.now;
        (first..first + count).for_each(|host| self.stage.world.switch_off(host));
        self.run_up_to_rounds(8);
        (first..first + count).for_each(|host| self.switch_on(host, from));
    }

    fn switch_on(&mut self, host: usize, off_since: u64) {
        let now = self.stage.world.now;
        self.stage.world.start_at(host, now);
        self.outages.push((host, off_since..now + START_MS));
    }

    /// How many round seals the sealed blocks name.
    fn seals(&self) -> u64 {
        self.sealed_chain().chunk_by(|a, b| a.seal == b.seal).count() as u64
    }

    /// Switches the absent board on again once the chain names `seals` round seals.
    fn jump(&mut self, off_since: u64, seals: u64) {
        let round_ms = self.stage.round_ms();
        let deadline = self.stage.round() + 2 * SEALS_UNTIL_JUMP;
        while self.seals() < seals {
            // With a third silent voter, no seal can come until the board is back.
            if LAZY.into_iter().any(|host| self.stage.votes(host) && self.is_lucky(host)) {
                self.switch_on(JUMPER, off_since);
                self.run_for(3 * round_ms);
                return;
            }
            assert!(self.stage.round() < deadline, "{}: seals have stopped", self.stage.seed);
            self.run_for(round_ms);
        }
        let has_jumped = Rc::new(Cell::new(false));
        let flag = has_jumped.clone();
        self.stage.world.event_observer = Some(Box::new(move |event: &ObservedEvent| {
            if event
                .outputs
                .iter()
                .any(|output| matches!(output, Output::Note(Note::Jumped { .. })))
            {
                flag.set(true);
            }
        }));
        self.switch_on(JUMPER, off_since);
        self.run_for(3 * round_ms);
        assert!(has_jumped.get(), "{}: no jump", self.stage.seed);
    }

    /// The sealed blocks as the oracle has read them. It has also checked each seal's figures.
    fn sealed_chain(&self) -> Vec<&CheckedBlock> {
        let checks = &self.stage.world.checks;
        checks.oracle.chain(&checks.seals.newest_adopted(WITNESS).expect("it is launched").block)
    }

    /// Whether a lazy holder has guessed a seal's tag, as one guess in 65,536 does.
    fn is_lucky(&self, host: usize) -> bool {
        let key = self.stage.world.hosts[host].public_key();
        let guesses = self.guesses(host);
        let chain = self.sealed_chain();
        chain.iter().any(|block| {
            block.seal.index > SealIndex::GENESIS && guesses.contains(&tag(&block.seal, &key))
        })
    }

    fn check_lazy_holders(&self) {
        let stage = &self.stage;
        let chain = self.sealed_chain();
        for host in LAZY {
            let key = stage.world.hosts[host].public_key();
            let mut sent =
                chain.iter().flat_map(|block| &block.keys).filter_map(|key| key.statement());
            assert!(
                sent.any(|statement| statement.sender == key),
                "{}: nothing was handed in",
                stage.seed
            );
            let has_nothing = stage.shares(host) == 0 && !stage.votes(host);
            assert!(has_nothing || self.is_lucky(host), "{}", stage.seed);
        }
    }

    /// A board must be heard in each beat that has a block to which it could send its heartbeat.
    fn check_honest_shares(&self) {
        let world = &self.stage.world;
        let chain = self.sealed_chain();
        let slot_ms = world.participants.network.clock.slot_ms;
        for blocks in chain.chunk_by(|a, b| a.round == b.round) {
            let round = blocks[0].round.0;
            if round <= LAUNCH_ROUNDS || round % self.beat_rounds != 0 {
                continue;
            }
            for host in 0..VOTERS {
                // A heartbeat may miss the first block of a round.
                let could_reach_one = blocks.iter().any(|block| {
                    let at = world.round_start_time(round) + u64::from(block.slot.0) * slot_ms;
                    let ends = [Some(host), world.participants.host_of(&block.forger)];
                    let mut outages =
                        self.outages.iter().filter(|(struck, _)| ends.contains(&Some(*struck)));
                    block.slot.0 > 0
                        && outages.all(|(_, span)| span.end < at || at + slot_ms < span.start)
                });
                let key = world.hosts[host].public_key();
                let is_heard =
                    blocks.iter().any(|block| block.forger == key || block.senders.contains(&key));
                assert!(
                    is_heard || !could_reach_one,
                    "{}: host {host} has lost round {round}, with the outages {:?}",
                    self.stage.seed,
                    self.outages
                );
            }
        }
    }
}
