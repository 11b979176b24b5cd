//! Sets up a simulated public network, and reads its results.

use std::rc::Rc;

use hypernode_core::contract::event::Input;
use hypernode_core::contract::registry_status::RegistryStatus;
use hypernode_core::contract::tables;
use hypernode_core::node::{Node, RestartRefusal, Standstill};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::message::restart::Restart;
use hypernode_core::types::rng::Rng;

use crate::honest_network::{START_WINDOW_MS, WARM_UP_MS, adopted_seal_index, seal_of, state_of};
use crate::ledger::LedgerView;
use crate::participants::{NetworkKind, NetworkSpec, Participants, restart_keys};
use crate::world::World;

/// The first hosts are the servers, then come the boards, and last is a board that joins later.
pub(super) const SERVERS: usize = 3;
pub(super) const READERS: [usize; SERVERS] = [0, 1, 2];
pub(super) const MEMBERS: usize = 12;
pub(super) const NEWCOMER: usize = MEMBERS;
pub(super) const HOSTS: usize = MEMBERS + 1;
/// A board that always runs, and whose disk is read for results.
pub(super) const WITNESS: usize = 4;
const POW_BLOCK_INTERVAL_MS: u64 = 20_000;

pub(super) struct Stage {
    pub(super) seed: String,
    pub(super) world: World,
}

impl Stage {
    /// A network that has run until all twelve members vote.
    pub(super) fn launched(seed: &str) -> Stage {
        let mut rng = Rng::from_text(seed);
        let mut stage = Stage::new(seed, participants(HOSTS, &mut rng), MEMBERS, &mut rng);
        stage.run_rounds(4);
        assert!((0..MEMBERS).all(|host| stage.votes(host)), "{seed}");
        stage
    }

    /// A network before its first round, whose first `members` hosts register and start.
    pub(super) fn new(
        seed: &str,
        participants: Participants,
        members: usize,
        rng: &mut Rng,
    ) -> Stage {
        let participants = Rc::new(participants);
        let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
        let mut world = World::new(participants, Vec::new(), start, rng.fork("world"));
        for host in 0..members {
            world.ledger.register(host, 1);
            let start_time = rng.below(START_WINDOW_MS);
            world.start_at(host, start_time);
        }
        world.hosts[..SERVERS].iter_mut().for_each(|host| host.ledger_view = LedgerView::True);
        world.start_mining(POW_BLOCK_INTERVAL_MS);
        Stage { seed: seed.to_owned(), world }
    }

    /// Runs until just before the end of a later round, when that should be sealed.
    pub(super) fn run_rounds(&mut self, rounds: u64) {
        let end = self.world.round_start_time(self.round() + rounds + 1);
        self.run_for(end - 3_000 - self.world.now);
    }

    pub(super) fn run_for(&mut self, ms: u64) {
        self.world.run_until(self.world.now + ms);
        assert_eq!(self.world.checks.violations, [], "{}", self.seed);
    }

    pub(super) fn start_newcomer(&mut self) {
        self.world.ledger.register(NEWCOMER, 1);
        self.world.start_at(NEWCOMER, self.world.now);
    }

    /// The restart that a host drafts, signed by two of the three keys.
    pub(super) fn signed_restart(
        &self,
        host: usize,
        is_forced: bool,
    ) -> Result<Restart, RestartRefusal> {
        let node = self.node(host);
        let machine = &self.world.hosts[host];
        let now = machine.clock.now(self.world.now);
        let standstill = Standstill::find(node, &[], is_forced, now)?;
        let mut restart = standstill.examine(None, &machine.disk)?;
        restart_keys()[1..].iter().for_each(|key| restart.sign(key, node.network()));
        standstill.examine(Some(&restart), &machine.disk)
    }

    /// Hands a restart to a host, without asking again whether it is still needed.
    pub(super) fn submit(&mut self, host: usize, restart: &Restart) {
        let expected = self.world.checks.oracle.add_listed_checkpoint(&restart.to_listed());
        assert_eq!(expected, Some(restart.checkpoint), "{}", self.seed);
        self.world.deliver(host, Input::Restart(Box::new(restart.clone())), 0);
    }

    pub(super) fn round(&self) -> u64 {
        self.world.round().map_or(0, |round| round.0)
    }

    pub(super) fn round_ms(&self) -> u64 {
        self.world.participants.network.clock.round_ms()
    }

    pub(super) fn running(&self) -> impl Iterator<Item = usize> {
        (0..HOSTS).filter(|host| self.world.hosts[*host].node().is_some())
    }

    pub(super) fn node(&self, host: usize) -> &Node {
        self.world.hosts[host].node().expect("it runs")
    }

    pub(super) fn registry_status(&self, host: usize) -> RegistryStatus {
        let now = self.world.hosts[host].clock.now(self.world.now);
        self.node(host).registry_status(now).expect("the network has a ledger")
    }

    pub(super) fn state(&self) -> SealedState {
        state_of(&self.world, WITNESS).expect("a round is sealed")
    }

    pub(super) fn votes(&self, host: usize) -> bool {
        self.state()
            .voters
            .iter()
            .any(|voter| voter.public_key == self.world.hosts[host].public_key())
    }

    /// Whether the present round is sealed, with the registry that the true ledger gives for it.
    pub(super) fn is_registry_current(&self) -> bool {
        let state = self.state();
        state.round.0 == self.round()
            && state.registry == self.world.ledger.registry_for_seal(state.round)
    }

    /// The view in which the newest seal was decided.
    pub(super) fn newest_seal_view(&self) -> u32 {
        let newest = tables::last_seal(&self.world.hosts[WITNESS].disk).ok().flatten();
        newest.map_or(0, |stored| stored.seal.certificate.view)
    }

    /// Checks that no rule was broken, and that all hosts that go on have the same seals.
    pub(super) fn check(&mut self) {
        let world = &self.world;
        let going_on: Vec<usize> =
            self.running().filter(|host| !world.checks.seals.halted.contains(host)).collect();
        let newest = going_on
            .iter()
            .map(|host| adopted_seal_index(world, *host))
            .max()
            .unwrap_or(SealIndex::GENESIS);
        for index in SealIndex(1).through(newest) {
            let mut seals: Vec<_> =
                going_on.iter().filter_map(|host| seal_of(world, *host, index)).collect();
            seals.dedup();
            assert!(seals.len() <= 1, "{}: seal {index}", self.seed);
        }
        if world.checks.seals.halted.is_empty() {
            self.world.check_disks();
        }
        assert_eq!(self.world.checks.violations, [], "{}", self.seed);
    }
}

pub(super) fn participants(hosts: usize, rng: &mut Rng) -> Participants {
    let is_older = NetworkKind::draw_is_older(rng);
    let spec = NetworkSpec {
        strangers: hosts - SERVERS,
        slots: 5,
        slot_seconds: 30,
        tests_per_slot: 1,
        kind: if is_older { NetworkKind::CoinOfRules1 } else { NetworkKind::Coin },
        ..NetworkSpec::new(SERVERS)
    };
    Participants::new(&spec, rng).into_public(hosts, &READERS)
}
