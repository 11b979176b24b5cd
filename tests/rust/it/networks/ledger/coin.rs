//! A mesh of five founders that are registered on a PoW ledger, which gets a block in each slot.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use hypernode_core::contract::event::Input;
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::types::clock::{Slot, Timestamp};
use hypernode_node::disk::ledger::{DummyLedger, LedgerFile};

use crate::harness::mesh::{ANNA, EVE, FAY, Mesh, PATIENCE_ROUNDS, Timing};
use crate::harness::process::{hypernode, text};

/// The ledger to which transactions are sent.
pub const MAIN: &str = "main.db";
/// A second ledger, which begins as a copy of the first.
pub const OTHER: &str = "other.db";
pub const CONTROLLER: &str = "cccccccccccccccccccccccccccccccccccccccccccccccccccccccc";
/// So long that no read is cut short, however busy the machine is.
const READ_BUDGET: Duration = Duration::from_secs(3_600);

/// What happens to the ledgers in each slot.
#[derive(Clone, Copy, PartialEq)]
pub enum Mining {
    /// The main ledger grows, and the other one is a copy of it.
    Copied,
    MainOnly,
    /// Each ledger gets blocks of its own.
    Forked,
    Stalled,
}

pub struct Coin {
    pub mining: Mining,
    /// How often `pass_until` looks. A slot must be a multiple of it.
    pub step_ms: u64,
    /// The ledger of each node that has one.
    files: BTreeMap<usize, LedgerFile>,
    pub mesh: Mesh,
}

/// The PoW address that registers a node. That of fay is too long for a registry's entry.
pub fn owner(node: usize) -> String {
    match node {
        FAY => "Bis11ts5cGHRMjfxG9eshT2sSaFBTofqkFbRCYSB6KtyQ3gfFiGaVW".to_owned(),
        _ => (node + 1).to_string().repeat(56),
    }
}

impl Coin {
    /// `ledgers` says which ledger each founder reads, and which the newcomer fay.
    pub fn launch(ledgers: [Option<&str>; 6]) -> Coin {
        Coin::launch_with(ledgers, "")
    }

    /// Like [`Coin::launch`], with more lines above the tables of the network file.
    pub fn launch_with(ledgers: [Option<&str>; 6], lines: &str) -> Coin {
        Coin::launch_with_timing(ledgers, Timing::usual(), lines)
    }

    /// Like [`Coin::launch_with`], with another start or with slots of another length.
    pub fn launch_with_timing(ledgers: [Option<&str>; 6], timing: Timing, lines: &str) -> Coin {
        let settings = format!(
            "source = \"ledger\"\n{lines}[ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\n\
             controller = \"{CONTROLLER}\"\naddresses = \"all\"\n"
        );
        let mut coin = Coin {
            mining: Mining::Copied,
            step_ms: 10_000,
            files: BTreeMap::new(),
            mesh: Mesh::story_with_timing(5, timing, &settings),
        };
        let files = (0..)
            .zip(ledgers)
            .filter_map(|(node, name)| Some((node, LedgerFile::new(&coin.path(name?)))));
        coin.files = files.collect();
        let origin = coin.mesh.now().wall;
        let before = |seconds: u64| Timestamp(origin.0 - 1_000 * seconds);
        DummyLedger::create(&coin.path(MAIN), before(8)).unwrap();
        (ANNA..=EVE).for_each(|node| coin.register(node, &owner(node)));
        (1..8).rev().for_each(|seconds| coin.mine(MAIN, before(seconds)));
        coin.pass_seals(1);
        coin
    }

    /// From now on, this node reads a ledger.
    pub fn add_ledger(&mut self, node: usize, ledger: &str) {
        self.files.insert(node, LedgerFile::new(&self.path(ledger)));
    }

    fn path(&self, ledger: &str) -> PathBuf {
        self.mesh.folder.path().join(ledger)
    }

    /// Runs `pow-ledger` on the main ledger.
    pub fn pow(&self, action: &str, arguments: &[&str]) {
        let file = self.path(MAIN).display().to_string();
        text(&hypernode(&[&["pow-ledger", action, &file], arguments].concat()));
    }

    /// The text of a node's registration.
    pub fn data(&self, node: usize) -> String {
        format!("{}:{}", self.mesh.endpoint(node), self.mesh.address(node))
    }

    /// An owner gets the collateral, and registers a node.
    pub fn register(&self, node: usize, owner: &str) {
        self.pow("pay", &["--to", owner, "--amount", "10001"]);
        self.pow("register", &["--owner", owner, "--data", &self.data(node)]);
    }

    pub fn height(&self) -> i64 {
        DummyLedger::open(&self.path(MAIN)).unwrap().height().unwrap()
    }

    fn mine(&self, ledger: &str, at: Timestamp) {
        DummyLedger::open(&self.path(ledger)).unwrap().mine("miner", at).unwrap();
    }

    /// Mines the blocks of a slot, and has all nodes read them.
    fn begin_slot(&mut self) {
        let now = self.mesh.now().wall;
        match self.mining {
            Mining::Copied => {
                self.mine(MAIN, now);
                fs::copy(self.path(MAIN), self.path("draft")).unwrap();
                fs::rename(self.path("draft"), self.path(OTHER)).unwrap();
            }
            Mining::MainOnly => self.mine(MAIN, now),
            Mining::Forked => [MAIN, OTHER].iter().for_each(|it| self.mine(it, now)),
            Mining::Stalled => {}
        }
        self.mesh.running().into_iter().for_each(|node| self.read_ledger(node));
    }

    /// Has a node read its ledger to the end.
    pub fn read_ledger(&mut self, node: usize) {
        let Some(file) = self.files.get_mut(&node) else { return };
        let mut is_at_end = false;
        while !is_at_end {
            let news =
                file.read(self.mesh.engine(node).node().unwrap().ledger().tip(), READ_BUDGET);
            assert!(!matches!(news, LedgerNews::Fault(_)), "{news:?}");
            is_at_end = matches!(news, LedgerNews::Blocks { end: true, .. });
            self.mesh.handle(node, Input::Ledger(news));
        }
    }

    /// Like [`Mesh::pass_until`], while the ledgers grow.
    #[track_caller]
    pub fn pass_until(&mut self, what: &str, mut is_so: impl FnMut(&mut Mesh) -> bool) {
        let end = self.mesh.now().wall.plus(PATIENCE_ROUNDS * self.mesh.network.clock.round_ms());
        while !is_so(&mut self.mesh) {
            assert!(self.mesh.now().wall < end, "{what}: not within {PATIENCE_ROUNDS} rounds");
            self.pass_step();
        }
    }

    /// Runs for `step_ms`.
    pub fn pass_step(&mut self) {
        if self.mesh.now().mono.0.is_multiple_of(self.mesh.network.clock.slot_ms) {
            self.begin_slot();
        }
        self.mesh.pass_ms(self.step_ms);
    }

    #[track_caller]
    pub fn pass_seals(&mut self, count: u64) {
        let index = self.mesh.status(ANNA).seal.index + count;
        self.pass_until("seals", |mesh| mesh.status(ANNA).seal.index >= index);
    }

    /// Runs until the ledger has a block after the newest seal's round, which a payout needs.
    pub fn pass_sealed_round(&mut self) {
        let clock = self.mesh.network.clock;
        let end = clock.start_of(self.mesh.status(ANNA).seal.round.next(), Slot(0));
        self.pass_until("the next round", |mesh| mesh.now().wall >= end.plus(clock.slot_ms));
    }

    /// Runs until a seal makes a node a masternode, or no longer one.
    #[track_caller]
    pub fn pass_until_masternode(&mut self, node: usize, is: bool) {
        self.pass_until("a change of the registry", |mesh| mesh.status(node).masternode == is);
    }
}
