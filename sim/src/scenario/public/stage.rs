//! Sets up a simulated public network, feeds its servers their ledgers, and reads its results.

use std::rc::Rc;

use hypernode_core::contract::event::step::{Input, Output};
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::contract::registry_status::RegistryStatus;
use hypernode_core::contract::tables;
use hypernode_core::node::{Node, RestartRefusal};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::checkpoint::registry_digest;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::codec;
use hypernode_core::types::extension::ExtensionMessage;
use hypernode_core::types::extension::reading::ReadingMessage;
use hypernode_core::types::extension::restart::Restart;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::{LedgerReader, Network, Profile};
use hypernode_core::types::rng::Rng;

use super::coin::{self, Coin};
use crate::honest_network::{START_WINDOW_MS, WARM_UP_MS, adopted_seal_index, seal_of, state_of};
use crate::participants::{NetworkSpec, Participants, endpoint};
use crate::world::World;

/// The first hosts are the servers, then come the boards, and last is a board that joins later.
pub(super) const SERVERS: usize = 3;
pub(super) const MEMBERS: usize = 12;
pub(super) const NEWCOMER: usize = MEMBERS;
pub(super) const HOSTS: usize = MEMBERS + 1;
/// A board that always runs, and whose disk is read for results.
pub(super) const WITNESS: usize = 4;
const POW_BLOCK_INTERVAL_MS: u64 = 20_000;
/// How many blocks a late ledger lacks: those of more than a round.
const LATE_BLOCKS: usize = 12;

/// What a host finds in its ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LedgerView {
    True,
    Late,
    /// The host gets no further block. A board has never had one.
    Frozen,
    Forked,
    /// The ledger is frozen, and the host sends made-up readings and registries.
    Lying,
}

pub(super) struct Stage {
    pub(super) seed: String,
    pub(super) world: World,
    pub(super) coin: Coin,
    pub(super) views: [LedgerView; HOSTS],
    next_block_at: u64,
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
        let mut world = World::new(participants.clone(), Vec::new(), start, rng.fork("world"));
        participants.keys.iter().for_each(|key| world.checks.expect_member(key.public()));
        let mut coin = Coin::new(participants);
        for host in 0..members {
            coin.register(host);
            world.start_at(host, rng.below(START_WINDOW_MS));
        }
        let mut views = [LedgerView::Frozen; HOSTS];
        views[..SERVERS].fill(LedgerView::True);
        Stage { seed: seed.to_owned(), world, coin, views, next_block_at: 0 }
    }

    /// Runs until just before the end of a later round, when that should be sealed.
    pub(super) fn run_rounds(&mut self, rounds: u64) {
        let end = self.world.round_start_time(self.round() + rounds + 1);
        self.run_for(end - 3_000 - self.world.now);
    }

    pub(super) fn run_for(&mut self, ms: u64) {
        let until = self.world.now + ms;
        while self.next_block_at <= until {
            self.world.run_until(self.next_block_at);
            let origin = self.world.participants.network.clock.origin;
            let registry = self.coin.mine(Timestamp(origin.0 - WARM_UP_MS + self.world.now));
            if !self.world.checks.oracle.ledger.contains(&registry) {
                self.world.checks.oracle.ledger.push(registry);
            }
            (0..HOSTS).for_each(|host| self.feed_ledger(host));
            self.next_block_at += POW_BLOCK_INTERVAL_MS;
        }
        self.world.run_until(until);
        assert_eq!(self.world.checks.violations, [], "{}", self.seed);
    }

    pub(super) fn start_newcomer(&mut self) {
        self.coin.register(NEWCOMER);
        self.world.start_at(NEWCOMER, self.world.now);
    }

    /// The restart that a host drafts, signed by two of the three keys.
    pub(super) fn signed_restart(
        &self,
        host: usize,
        is_forced: bool,
    ) -> Result<Restart, RestartRefusal> {
        let (node, machine) = (self.node(host), &self.world.hosts[host]);
        let now = machine.clock.now(self.world.now);
        let mut restart = node.draft_restart(is_forced, now, &machine.disk)?;
        restart_keys()[1..].iter().for_each(|key| restart.sign(key, node.network()));
        node.check_restart(&restart, is_forced, now, &machine.disk).map(|()| restart)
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
        self.state().voters.iter().any(|it| it.public_key == self.world.hosts[host].public_key())
    }

    /// Whether the present round is sealed, with the registry that the true ledger gives for it.
    pub(super) fn is_registry_current(&self) -> bool {
        let state = self.state();
        state.round.0 == self.round() && state.registry == self.coin.registry_for_seal(state.round)
    }

    /// The view in which the newest seal was decided.
    pub(super) fn newest_seal_view(&self) -> u32 {
        let newest = tables::last_seal(&self.world.hosts[WITNESS].disk).ok().flatten();
        newest.map_or(0, |stored| stored.seal.certificate.view)
    }

    /// Checks that no rule was broken, and that all hosts that go on have the same seals.
    pub(super) fn check(&mut self) {
        let world = &self.world;
        let going_on = || self.running().filter(|host| !world.checks.seals.halted.contains(host));
        let newest = going_on().map(|host| adopted_seal_index(world, host)).max().unwrap_or(0);
        for index in 1..=newest {
            let mut seals: Vec<_> =
                going_on().filter_map(|host| seal_of(world, host, index)).collect();
            seals.dedup();
            assert!(seals.len() <= 1, "{}: seal {index}", self.seed);
        }
        if world.checks.seals.halted.is_empty() {
            self.world.check_disks();
        }
        assert_eq!(self.world.checks.violations, [], "{}", self.seed);
    }

    fn feed_ledger(&mut self, host: usize) {
        while let Some(node) = self.world.hosts[host].node() {
            let chain = &self.coin.chain;
            let blocks = match self.views[host] {
                LedgerView::True => chain,
                LedgerView::Late => &chain[..chain.len() - LATE_BLOCKS],
                LedgerView::Forked => &self.coin.fork,
                LedgerView::Frozen => return,
                LedgerView::Lying => return self.lie(host),
            };
            let news = coin::news(blocks, node.ledger().tip());
            let is_last = matches!(news, LedgerNews::Blocks { .. });
            self.world.deliver_ledger_news(host, news);
            if is_last {
                return;
            }
        }
    }

    /// Sends each peer a reading of its own, and wrong entries under the true registry's digest.
    fn lie(&mut self, host: usize) {
        let round = Round(self.round());
        let truth = self.coin.registry_for_seal(round);
        let (digest, entries) = (registry_digest(truth), truth[1..].to_vec());
        let mut outputs = Vec::new();
        for peer in self.node(host).ready_peers() {
            // No other package can build a `Reading`, so this goes through its bytes.
            let fields = (round.next(), 1_u64, None::<Hash>, hash("lie", &[&peer.0.to_be_bytes()]));
            let reading = codec::decode(&codec::encode(&fields), 100).expect("it is a reading");
            let part =
                ReadingMessage::RegistryPart { digest, entries: entries.clone(), is_last: true };
            outputs.extend([ReadingMessage::Readings(vec![reading]), part].map(|it| {
                Output::Send { peers: vec![peer], message: Rc::new(ExtensionMessage::Reading(it)) }
            }));
        }
        self.world.apply_outputs(host, outputs);
    }
}

pub(super) fn restart_keys() -> [SecretKey; 3] {
    [1, 2, 3].map(|byte| SecretKey::from_seed([byte; 32]))
}

pub(super) fn participants(hosts: usize, rng: &mut Rng) -> Participants {
    let spec = NetworkSpec {
        strangers: hosts - SERVERS,
        slots: 5,
        slot_seconds: 30,
        tests_per_slot: 1,
        ledger: true,
        profile: rng.one_in(2).then_some(Profile::Ledger),
        ..NetworkSpec::new(SERVERS)
    };
    with_readers(Participants::new(&spec, rng))
}

/// Makes the servers the readers of a network, and gives it restart keys.
pub(super) fn with_readers(founded: Participants) -> Participants {
    let reader =
        |host: usize| LedgerReader::new(founded.keys[host].public(), HostPort::Ip(endpoint(host)));
    let mut network = Network::clone(&founded.network);
    network.set_readers((0..SERVERS).map(reader).collect()).expect("they differ");
    network.set_restart_keys(restart_keys().map(|key| key.public()).to_vec()).expect("they differ");
    // The boards are no founders, but they are honest.
    Participants { network: Rc::new(network), nodes: HOSTS, ..founded }
}
