//! Voters restart in the middle of a seal, and the network goes on without its keepers
//! (`docs/protocol.md` §10).

use hypernode_core::contract::tables;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::seal::Step;

use super::closed_crowd::launch;
use super::stage::{SERVERS, Stage};
use crate::honest_network::all_sealed_round;
use crate::router::Router;
use crate::script::Script;

/// More than twelve, so that the voters are not all connected to each other.
const VOTERS: usize = 17;

impl Stage {
    /// Runs in small steps until something holds, which must be within two rounds.
    fn run_until(&mut self, holds: impl Fn(&Stage) -> bool) {
        let end = self.world.now + 2 * self.round_ms();
        while !holds(self) {
            assert!(self.world.now < end, "{}", self.seed);
            self.run_for(20);
        }
    }

    fn open_index(&self) -> SealIndex {
        self.world.checks.seals.next_seal_index(0)
    }

    fn has_signed(&self, host: usize, (index, view, step): (SealIndex, u32, Step)) -> bool {
        let vote = self.world.hosts[host].disk.signed.vote;
        vote.is_some_and(|vote| (vote.index, vote.view, vote.step) >= (index, view, step))
    }
}

#[test]
fn voters_that_come_back_rounds_later_seal_the_registry_to_which_they_are_bound() {
    let mut stage = launch("bound", VOTERS, VOTERS, 1);
    let index = stage.open_index();
    let seller = VOTERS - 1;
    stage.world.ledger.sell(seller);
    let index = index.through(index + 2).find(|index| {
        // The commits get lost for a while, so that all are bound before anybody decides.
        stage.world.drop_votes(*index, Step::Commit, vec![true; VOTERS], 2_000);
        stage.run_until(|stage| {
            (0..VOTERS).all(|host| stage.has_signed(host, (*index, 0, Step::Commit)))
        });
        let prepared = stage.world.hosts[0].disk.prepare_quorum(*index).expect("it is locked");
        let sealed = tables::seal(&stage.world.hosts[0].disk, *index - 1).expect("it is sealed");
        prepared.checkpoint.registry != sealed.checkpoint().registry
    });
    let index = index.expect("the sale changes the registry");

    // Meanwhile the coin's chain moves the sale into a later block, so no ledger has that registry
    // for that round any more.
    (0..VOTERS).for_each(|host| stage.world.switch_off(host));
    stage.world.ledger.roll_back(60);
    stage.run_rounds(3);
    (0..VOTERS).for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(3);

    let seal = tables::seal(&stage.world.hosts[0].disk, index).expect("it is sealed").seal;
    assert_eq!(seal.registry.map(|registry| registry.len()), Some(VOTERS - 1));
    assert!(all_sealed_round(&stage.world, 0..seller, stage.round()));
    stage.check();
}

#[test]
fn voters_whose_votes_do_not_arrive_are_not_called_away() {
    let mut stage = launch("unheard", VOTERS, SERVERS, 1);
    for host in SERVERS..VOTERS {
        stage.world.hosts[host].router = Router::Random;
        stage.world.restart(host, 1_000);
    }
    stage.run_rounds(1);

    let board = VOTERS - 1;
    let round_ms = stage.round_ms();
    stage.world.drop_votes(stage.open_index(), Step::Prepare, vec![true; VOTERS], 9 * round_ms);
    (0..SERVERS).for_each(|host| stage.world.make_attacker(host, Box::new(Unchanged)));
    stage.run_rounds(2);
    assert_eq!(stage.node(board).connected_members().count(), SERVERS);
    let reason = stage.world.verdict(board).expect("it runs").reasons.remove(0);
    assert!(
        reason.code == "no_seal" && reason.text.contains("100 % of the weight are running"),
        "{reason:?}"
    );

    (SERVERS..10).for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(2);
    let reason = stage.world.verdict(board).expect("it runs").reasons.remove(0);
    assert!(
        reason.code == "votes_missing" && reason.text.contains("58 % of the weight are heard"),
        "{reason:?}"
    );
}

/// A script makes its host send votes in the form that the world can drop.
struct Unchanged;

impl Script for Unchanged {}
