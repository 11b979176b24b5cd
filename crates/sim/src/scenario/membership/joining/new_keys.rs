//! Nodes start with a key that existed before, as one from `key new` does, and without a sign
//! state. A newcomer must sign at once, and a key that may have voted must not
//! (`docs/protocol/13-storage.md`).

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::{SealIndex, Slot};
use hypernode_core::types::sign::{ProtectionState, SignState, UnprovenReason};

use super::*;

impl JoiningNetwork {
    /// Four founders that keep no old blocks, so that a host with an empty disk has to jump.
    fn pruning(seed: &str) -> JoiningNetwork {
        let mut village = JoiningNetwork::new(seed, 4, 1);
        for host in 0..4 {
            village.world.hosts[host].retention.keep = Keep::For(0);
            village.world.restart(host, SECOND_MS);
        }
        village.world.run_until(village.world.round_start_time(6) + SECOND_MS);
        village
    }

    fn has_jumped(&self, host: usize) -> bool {
        self.world.status(host).unwrap().kept.is_some_and(|kept| kept.first_seal > SealIndex(0))
    }

    /// Switches a host off, and gives it an empty disk with a blank sign state of this protection.
    fn replace_disk(&mut self, host: usize, protection: ProtectionState) {
        self.world.switch_off(host);
        // The simulator overrides the sign state of any other host, as an attacker would.
        self.world.hosts[host].honest = true;
        self.world.checks.unproven_sign_state_hosts.insert(host);
        self.world.hosts[host].disk.wipe();
        self.world.hosts[host].disk.signed = SignState { protection, ..SignState::default() };
    }

    fn switch_on(&mut self, host: usize) {
        self.world.start_at(host, self.world.now);
        self.run_for_ms(1);
    }

    /// All `founders` vote for a host, which need not run. Returns when the first has the seal.
    fn admit(&mut self, founders: usize, host: usize) {
        let key = self.world.participants.keys[host].public();
        let member = self.world.participants.network.address_of(&key);
        self.world.checks.expect_member(key);
        self.decide(founders, Decision::Admit { member, name: name(host), weight: 1 });
    }

    fn decide(&mut self, founders: usize, decision: Decision) {
        for voter in 0..founders {
            self.world.vote(voter, self.world.round().unwrap_or_default(), decision, true);
        }
        let until = self.world.now + 4 * ROUND_MS;
        assert!(run_while(&mut self.world, until, 100, |world| {
            !world.hosts[0].node().unwrap().sealed_state().is_decided(&decision)
        }));
    }

    fn protection(&self, host: usize) -> ProtectionState {
        self.world.hosts[host].disk.signed.protection
    }

    /// Waits until a host is one of `voters` voters, and has signed a vote.
    fn wait_for_first_vote(&mut self, host: usize, voters: usize) {
        self.wait_for_voter_count(voters);
        self.world.write_texts(1, self.world.round().unwrap(), 1);
        self.run_for_ms(3 * ROUND_MS);
        assert!(self.world.hosts[host].disk.signed.vote.is_some());
    }

    /// Writes a record through a host, and returns whether it is sealed within `rounds`.
    fn writes_within(&mut self, host: usize, rounds: u64) -> bool {
        let key = self.node(host).public_key();
        let before = self.node(1).sealed_state().last_record(&key);
        self.world.write_texts(host, self.world.round().unwrap(), 1);
        self.run_for_ms(rounds * ROUND_MS);
        self.node(1).sealed_state().last_record(&key) > before
    }

    /// Asserts that a host has caught up, and signs nothing for five rounds.
    fn assert_keeps_listening(&mut self, host: usize) {
        self.run_for_ms(5 * ROUND_MS);
        assert_eq!(self.world.status(host).unwrap().standing, Some(Standing::Member));
        assert_eq!(self.protection(host), ProtectionState::New);
    }
}

#[test]
fn new_key_that_runs_before_its_admission_votes_as_early_as_one_from_join() {
    for seed in ["a", "b", "c"] {
        let mut village = JoiningNetwork::running(seed, 4, 1);
        village.replace_disk(4, ProtectionState::New);
        village.switch_on(4);
        village.run_for_ms(10 * SECOND_MS);
        assert_eq!(village.protection(4), ProtectionState::New);
        village.admit(4, 4);
        village.run_for_ms(10 * SECOND_MS);
        assert_eq!(village.protection(4), ProtectionState::Proven, "seed {seed}");
        assert!(village.writes_within(4, 2), "seed {seed}");
        assert_eq!(village.wait_for_voter_count(5), Round(8), "seed {seed}");
    }
}

#[test]
fn new_key_that_starts_after_its_admission_signs_at_once_with_one_voter_off() {
    for (idle_rounds, jumps) in [(8, false), (305, true)] {
        let mut village = if jumps {
            JoiningNetwork::pruning("later")
        } else {
            JoiningNetwork::running("later", 4, 1)
        };
        village.replace_disk(4, ProtectionState::New);
        village.admit(4, 4);
        village.run_for_ms(idle_rounds * ROUND_MS);
        village.world.switch_off(3);
        village.switch_on(4);
        village.run_for_ms(20 * SECOND_MS);
        assert_eq!(village.protection(4), ProtectionState::Proven, "{idle_rounds} rounds");
        assert_eq!(village.has_jumped(4), jumps);
        assert!(village.writes_within(4, 2), "{idle_rounds} rounds");
        assert_eq!(village.world.checks.violations, []);
    }
}

#[test]
fn new_key_waits_until_a_quorum_confirms_that_no_seal_is_missing() {
    let mut village = JoiningNetwork::running("quorum", 4, 1);
    village.replace_disk(4, ProtectionState::New);
    village.admit(4, 4);
    village.run_for_ms(5 * ROUND_MS);
    (2..4).for_each(|host| village.world.switch_off(host));
    village.switch_on(4);
    village.assert_keeps_listening(4);
    village.switch_on(2);
    village.run_for_ms(ROUND_MS);
    assert_eq!(village.protection(4), ProtectionState::Proven);
}

/// To the node, a peer that lacks the later seals looks just like one that keeps them back.
#[test]
fn voter_that_lost_its_disk_is_no_newcomer_although_its_only_peer_shows_it_as_one() {
    let mut village = JoiningNetwork::running("withheld", 7, 1);
    village.world.switch_off(7);
    village.admit(7, 7);
    village.run_for_ms(4 * ROUND_MS);
    village.world.switch_off(0);
    village.switch_on(7);
    let until = village.world.now + 8 * ROUND_MS;
    assert!(run_while(&mut village.world, until, SECOND_MS, |world| {
        world.hosts[7].disk.signed.vote.is_none()
    }));

    village.replace_disk(7, ProtectionState::New);
    let sides = [0, 1, 1, 1, 1, 1, 1, 0];
    village.world.partition(&sides, true);
    [0, 7].into_iter().for_each(|host| village.switch_on(host));
    village.assert_keeps_listening(7);
    assert!(village.node(7).sealed_state().active_at(&village.node(7).address()).is_none());

    village.world.heal_partition(&sides);
    village.run_for_ms(3 * ROUND_MS);
    assert_eq!(village.protection(7), ProtectionState::Unproven(UnprovenReason::Missing));
    assert_eq!(village.world.checks.violations, []);
}

#[test]
fn voter_that_lost_its_disk_listens_although_a_jump_shows_it_no_signature() {
    let mut village = JoiningNetwork::pruning("jump");
    village.admit(4, 4);
    village.wait_for_first_vote(4, 5);
    village.replace_disk(4, ProtectionState::New);
    village.world.run_until(village.world.round_start_time(305));
    village.switch_on(4);
    village.assert_keeps_listening(4);
    assert!(village.has_jumped(4));
}

#[test]
fn key_that_was_dropped_and_admitted_again_signs_only_after_all_that_it_has_signed() {
    let mut village = JoiningNetwork::pruning("back");
    village.admit(4, 4);
    village.wait_for_first_vote(4, 5);
    let member = village.node(4).address();
    let old = village.world.hosts[4].disk.signed;
    village.replace_disk(4, ProtectionState::New);
    village.decide(4, Decision::Drop { member });
    village.world.run_until(village.world.round_start_time(305));
    village.admit(4, 4);
    village.switch_on(4);
    village.run_for_ms(20 * SECOND_MS);
    assert_eq!(village.protection(4), ProtectionState::Proven);
    assert!(!village.world.hosts[4].disk.signed.is_free(Round(9), Slot(0)));
    village.wait_for_first_vote(4, 5);
    let new = village.world.hosts[4].disk.signed;
    assert!(new.vote.unwrap().index > old.vote.unwrap().index);
    assert_eq!(village.world.checks.violations, []);
}

#[test]
fn newcomer_listens_in_full_if_its_operator_has_asked_for_that() {
    let mut village = JoiningNetwork::running("waiting", 4, 1);
    village.replace_disk(4, ProtectionState::Waiting);
    village.switch_on(4);
    village.admit(4, 4);
    village.run_for_ms(5 * ROUND_MS);
    assert_eq!(village.protection(4), ProtectionState::Waiting);
}
