//! Tries every short sequence of what can go wrong around a restart, and checks that each has a way
//! out (`docs/maintainer/restart.md`).
//!
//! Four members run the shipped core. A cut has divided them into two pairs, and seals have stopped.
//! Then come three [`Step`]s. Afterwards the cut ends, a keeper does what the command says, and
//! owners take the step that their boards offer. Soon all four must vote on one chain again,
//! after at most two runs of the command, and that chain must not be a thief's.
//!
//! The checks of every simulation run too, so nobody may sign twice, or halt without a cause.

use std::rc::Rc;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::rng::Rng;

use super::commands::{
    Call, TRUST_ALONE, first_keys, later_keys, node_of, replace_keys, running_hosts, says,
};
use super::log::Log;
use super::strays::{Author, Strays};
use super::way_out::WayOut;
use super::{RUNS_AFTER_HEALING_MAX, lasting_trouble, standstill};
use crate::honest_network::{WARM_UP_MS, all_sealed_round, round_ms};
use crate::ledger::LedgerView;
use crate::participants::{NetworkSpec, Participants};
use crate::world::World;

/// Any three are a quorum, and no two are. One can be spared, so members regain their votes.
const STAKES: [u64; MEMBERS] = [2, 2, 2, 1];
const MEMBERS: usize = 4;
/// The members on the far side of the first cut, one bit for each.
const FIRST_CUT: u8 = 0b0110;
const SLOT_SECONDS: u64 = 10;
const SLOTS: u32 = 4;
/// How long [`Step::Rounds`] lasts: enough for seals to stall, or for several to be made.
const ROUNDS_PER_STEP: u64 = 4;
/// For how long somebody who wants to send a restart asks a node that is not ready.
const ROUNDS_OF_ASKING: u64 = 3;
/// How long the way out may take.
const ROUNDS_TO_SETTLE_MAX: u64 = 40;
/// So many rounds in a row must be sealed, with all four as voters.
const SETTLED_ROUNDS: u64 = 2;

const STEPS_PER_SEQUENCE: u32 = 3;
/// Eight ways to cut, the rounds, and four commands beside each member.
const STEP_KINDS: u64 = 8 + 1 + 4 * MEMBERS as u64;
/// How many sequences there are, including those with a step that the node refuses.
pub const SEQUENCES: u64 = STEP_KINDS.pow(STEPS_PER_SEQUENCE);

/// One thing that happens.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// The network is now divided so, with one bit for each member on the far side. 0 is no cut.
    Cut(u8),
    Rounds,
    /// The keepers force a restart beside this member, which is cut off before it can pass it on.
    Restart(usize),
    /// The keepers send a list beside this member. Their first one replaces their keys.
    List(usize),
    /// Replaced keys make this member the only voter. If the keys are not replaced yet, that
    /// happens first, beside a member on the other side of the cut.
    Thief(usize),
    /// Keepers who have heard of no other list send one with the first keys, beside this member.
    /// Beside an odd member, it replaces those by keys of their own.
    RivalList(usize),
}

/// How a sequence has ended.
#[derive(Debug)]
pub enum Outcome {
    /// A node has refused one of the steps, so the sequence is as good as a shorter one.
    Impossible,
    /// The way out took so many runs of the keepers' command, and so many new databases.
    Solved { runs: usize, new_databases: u64 },
    /// The story of the sequence, and what was violated.
    Failed(Vec<String>),
}

struct Trial {
    world: World,
    /// The side of each member.
    sides: Vec<usize>,
    /// The keys that the keepers hold. They destroy those that a list has replaced.
    keys: Vec<SecretKey>,
    strays: Strays,
    log: Log,
}

/// Runs the sequence with this number, which is below [`SEQUENCES`].
pub fn try_sequence(number: u64) -> Outcome {
    let kinds =
        (0..STEPS_PER_SEQUENCE).rev().map(|place| number / STEP_KINDS.pow(place) % STEP_KINDS);
    let steps = Vec::from_iter(kinds.map(Step::numbered));
    // Neighbouring sequences differ only in one member. So the keeper's node is drawn, which keeps
    // it independent of that member.
    let keeper_home = Rng::from_text(&number.to_string()).index(MEMBERS);
    try_steps(&steps, keeper_home)
}

/// Takes the steps, and then lets a keeper find the way out who begins beside the member `home`.
fn try_steps(steps: &[Step], home: usize) -> Outcome {
    let mut trial = Trial::stalled();
    for step in steps {
        trial.log.tell(trial.world.now, format!("step {step:?}"));
        let is_taken = trial.take(*step);
        if !is_taken && trial.world.checks.violations.is_empty() {
            return Outcome::Impossible;
        }
    }

    let runs = trial.find_way_out(WayOut::new(home));
    trial.strays.check_thief_has_lost(&mut trial.world);

    let violations = &trial.world.checks.violations;
    if violations.is_empty() {
        let new_databases = trial.log.counts.get("new_databases").copied().unwrap_or(0);
        return Outcome::Solved { runs, new_databases };
    }
    trial.log.tell_statuses(&trial.world);
    let mut story = trial.log.story(&[]);
    story.extend(violations.iter().map(ToString::to_string));
    Outcome::Failed(story)
}

impl Step {
    fn numbered(kind: u64) -> Step {
        let kind = u8::try_from(kind).expect("there are few kinds");
        match kind {
            // Member 0 is always on the near side.
            0..8 => Step::Cut(kind << 1),
            8 => Step::Rounds,
            9..13 => Step::Restart(usize::from(kind - 9)),
            13..17 => Step::List(usize::from(kind - 13)),
            17..21 => Step::Thief(usize::from(kind - 17)),
            _ => Step::RivalList(usize::from(kind - 21)),
        }
    }
}

impl Trial {
    /// Four members that have sealed with their stakes, and have then been divided for three rounds.
    fn stalled() -> Trial {
        let spec = NetworkSpec {
            slots: SLOTS,
            slot_seconds: SLOT_SECONDS,
            tests_per_slot: 0,
            ..NetworkSpec::new(MEMBERS)
        };
        let mut rng = Rng::from_text("search");
        let participants = Participants::new(&spec, &mut rng).into_public(MEMBERS, &[0, 1, 2]);
        let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
        let mut world = World::new(Rc::new(participants), Vec::new(), start, rng.fork("world"));
        for (host, stake) in STAKES.into_iter().enumerate() {
            world.ledger.register(host, stake);
            world.hosts[host].ledger_view = LedgerView::True;
            world.start_at(host, 0);
        }
        world.start_mining(SLOT_SECONDS * 1_000);
        world.run_until(world.round_start_time(2));

        let mut trial = Trial {
            world,
            sides: vec![0; MEMBERS],
            keys: first_keys(),
            strays: Strays::default(),
            log: Log::default(),
        };
        trial.cut(FIRST_CUT);
        trial.run_rounds(3);
        trial
    }

    /// Returns false if a node refuses the step.
    fn take(&mut self, step: Step) -> bool {
        match step {
            Step::Cut(far) => {
                self.cut(far);
                self.run_rounds(1);
                true
            }
            Step::Rounds => {
                self.run_rounds(ROUNDS_PER_STEP);
                true
            }
            Step::Restart(host) => {
                let is_sent = self.send_restart(host, Author::HastyKeeper, &self.keys.clone());
                let mut sides = self.sides.clone();
                sides[host] = 2 + host;
                self.divide(sides);
                self.run_slot();
                is_sent
            }
            Step::List(host) => self.send_next_list(host),
            Step::RivalList(host) => {
                let new_keys = [6, 7].map(|byte| SecretKey::from_seed([byte; 32]));
                let new_keys = if host % 2 == 1 { &new_keys[..] } else { &[] };
                if node_of(&self.world, host).network().list_number() != 0 {
                    return false;
                }
                self.send_list(host, &first_keys(), new_keys)
            }
            Step::Thief(host) => {
                let is_sent = self.send_stolen_restart(host);
                self.run_slot();
                is_sent
            }
        }
    }

    /// Lets a thief send a restart beside `host`. If the keepers still hold their first keys, they
    /// replace them before that, on the other side of the cut.
    fn send_stolen_restart(&mut self, host: usize) -> bool {
        if self.holds(&first_keys()) {
            let far = (0..MEMBERS).find(|other| self.sides[*other] != self.sides[host]);
            let Some(far) = far else { return false };
            if !self.send_next_list(far) {
                return false;
            }
        }
        self.send_restart(host, Author::Thief, &first_keys())
    }

    fn holds(&self, keys: &[SecretKey]) -> bool {
        self.keys.iter().any(|key| key.public() == keys[0].public())
    }

    fn send_restart(&mut self, host: usize, author: Author, keys: &[SecretKey]) -> bool {
        let until = self.world.now + ROUNDS_OF_ASKING * round_ms(&self.world);
        while !self.strays.send(&mut self.world, host, author, keys, &mut self.log) {
            if self.world.now >= until {
                return false;
            }
            self.run_slot();
        }
        true
    }

    fn send_next_list(&mut self, host: usize) -> bool {
        if self.holds(&later_keys()) {
            self.send_list(host, &self.keys.clone(), &[])
        } else {
            self.send_list(host, &first_keys(), &later_keys())
        }
    }

    /// Sends a list that puts `new_keys` in the place of the first keys, unless there are none.
    fn send_list(&mut self, host: usize, keys: &[SecretKey], new_keys: &[SecretKey]) -> bool {
        let signers = [keys, new_keys].concat();
        let signed = Call::new(host, &signers, TRUST_ALONE).trust(&self.world, |list| {
            // Lists from different members must differ.
            list.readers.rotate_left(host % 3);
            if !new_keys.is_empty() {
                replace_keys(list, new_keys);
            }
        });
        let Ok(signed) = signed else { return false };

        self.log.tell(self.world.now, format!("network trust at host {host} sends {signed}"));
        signed.send(&mut self.world, host);
        if !new_keys.is_empty() {
            self.strays.note_new_keys_have_signed(&signed);
        }
        if !new_keys.is_empty() && !self.holds(new_keys) {
            self.keys
                .retain(|held| first_keys().iter().all(|first| first.public() != held.public()));
            self.keys.extend_from_slice(new_keys);
        }
        self.run_slot();
        true
    }

    /// Ends the cut, and lets the keeper and the owners follow the advice of their nodes. Returns
    /// how often the keeper's command has sent something.
    fn find_way_out(&mut self, mut keeper: WayOut) -> usize {
        self.log.tell(self.world.now, format!("healed; the keeper is at host {}", keeper.home));
        self.cut(0);
        self.run_rounds(1);

        let mut runs = 0;
        let mut good_rounds = 0;
        let mut next_look_round = 0;
        for round in 0..ROUNDS_TO_SETTLE_MAX {
            self.run_rounds(1);
            self.press_buttons();

            if round >= next_look_round
                && let Some(remedy) = keeper.find(&mut self.world, &self.keys)
            {
                let host = remedy.host;
                let signed = &remedy.signed;
                self.log.tell(
                    self.world.now,
                    format!("{} at host {host} sends {signed}", remedy.command()),
                );
                signed.send(&mut self.world, host);
                runs += 1;
                next_look_round = round + 2;
            }

            good_rounds = if self.find_trouble().is_none() { good_rounds + 1 } else { 0 };
            if good_rounds == SETTLED_ROUNDS || runs > RUNS_AFTER_HEALING_MAX {
                break;
            }
        }

        let failure = if runs > RUNS_AFTER_HEALING_MAX {
            Some(format!("needs {runs} runs of the command"))
        } else {
            self.find_trouble().map(|trouble| format!("has no way out: {trouble}"))
        };
        if let Some(failure) = failure {
            self.world.checks.report_violation(self.world.now, None, failure);
        }
        runs
    }

    fn press_buttons(&mut self) {
        for host in 0..MEMBERS {
            if says(&self.world, host, "restart_voided") {
                self.log.count("new_databases");
                self.log.tell(self.world.now, format!("host {host} fetches the chain again"));
                self.world.fetch_chain_again(host);
            } else if says(&self.world, host, "trust_differs") {
                self.paste_newest_line(host);
            }
        }
    }

    /// The keepers publish the file of their newest list, and its line.
    fn paste_newest_line(&mut self, host: usize) {
        let networks =
            running_hosts(&self.world).map(|other| node_of(&self.world, other).network());
        let newest = networks.max_by_key(|network| network.list_number()).cloned();
        self.log.tell(self.world.now, format!("host {host} gets the newest join line"));
        self.world.hosts[host].network = newest;
        self.world.restart(host, 1_000);
    }

    fn find_trouble(&self) -> Option<String> {
        let world = &self.world;
        let last_round = world.round()?.0 - 1;
        (0..MEMBERS).find_map(|host| {
            let Some(node) = world.hosts[host].node() else {
                return Some(format!("host {host} does not run"));
            };
            let trouble = if let Some(text) = lasting_trouble(world, host) {
                format!("says: {text}")
            } else if !all_sealed_round(world, [host], last_round) {
                let reasons = world.verdict(host)?.reasons;
                format!("has no recent seal, and says: {reasons:?}")
            } else if node.sealed_state().voters.len() < MEMBERS {
                "has a seal in which not all members vote".to_owned()
            } else {
                return None;
            };
            Some(format!("host {host} {trouble}"))
        })
    }

    fn cut(&mut self, far: u8) {
        self.divide((0..MEMBERS).map(|host| usize::from(far >> host & 1)).collect());
    }

    fn divide(&mut self, sides: Vec<usize>) {
        // The new cut comes first, so that nothing slips through between the two.
        self.world.partition(&sides, true);
        self.world.heal_partition(&self.sides);
        self.sides = sides;
    }

    fn run_slot(&mut self) {
        self.world.run_until(self.world.now + SLOT_SECONDS * 1_000);
    }

    fn run_rounds(&mut self, rounds: u64) {
        self.world.run_until(self.world.now + rounds * round_ms(&self.world));
        standstill::check_words(&mut self.world);
    }
}

/// The whole search takes long, so the mutants of the rules are sought with these sequences.
#[cfg(test)]
mod tests {
    use super::Step::{Cut, List, Restart, RivalList, Rounds, Thief};
    use super::*;

    fn assert_solved(steps: &[Step], home: usize) {
        let outcome = try_steps(steps, home);
        assert!(matches!(outcome, Outcome::Solved { .. }), "{outcome:#?}");
    }

    #[test]
    fn thief_loses_although_the_keepers_node_follows_its_restart() {
        assert_solved(&[Cut(0b1100), Thief(1), Cut(0b0110)], 2);
    }

    #[test]
    fn restart_that_the_others_have_sealed_past_has_a_way_out() {
        assert_solved(&[Cut(0b1000), Restart(3), Cut(0b0100)], 2);
    }

    #[test]
    fn voided_restart_does_not_bring_back_the_blocks_that_an_earlier_one_has_dropped() {
        assert_solved(&[Restart(3), Restart(1), Restart(3)], 1);
    }

    #[test]
    fn node_that_has_halted_over_a_voided_restart_keeps_its_blocks() {
        assert_solved(&[Cut(0b1100), Restart(2), Rounds], 3);
    }

    #[test]
    fn nodes_follow_the_new_keys_although_their_own_list_has_kept_the_old_ones() {
        assert_solved(&[List(1), RivalList(0), Thief(3)], 2);
    }

    #[test]
    fn two_lists_with_different_new_keys_have_a_way_out() {
        assert_solved(&[List(0), RivalList(1), Restart(2)], 3);
    }

    #[test]
    fn board_that_has_voted_far_ahead_does_not_stop_the_winners() {
        assert_solved(&[Thief(1), Cut(0b1100), Rounds], 0);
    }
}
