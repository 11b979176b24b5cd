//! Networks, keys and messages that tests are made of. Everything follows from fixed names, so that
//! its bytes can be pinned.

use std::rc::Rc;

use hypernode_core::rules::plan::{Plan, Plans};
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::state::ChainState;
use hypernode_core::rules::validity::{BlockContext, IdentifiedTx, Parent, Rules};
use hypernode_core::types::address::Address;
use hypernode_core::types::block::{Block, genesis};
use hypernode_core::types::clock::{Height, Round, Slot, Timestamp};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::header::Header;
use hypernode_core::types::key::{PublicKey, SecretKey, Verifier};
use hypernode_core::types::member_test::{Outcome, TestId, TestReport, TestRole};
use hypernode_core::types::network::Network;
use hypernode_core::types::tx::{Body, Tx};

const HEAD: &str = r#"
name = "sample"
origin = 1700000000
slot_seconds = 2
slots = 5
seal_slots = 1
first_round = 0
source = "members"
"#;

/// What to replace so that a PoW ledger says who is registered.
pub const BY_LEDGER: [(&str, &str); 2] = [
    ("source = \"members\"", "source = \"ledger\""),
    (
        "[constants]",
        "[ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\n\
         controller = \"00000000000000000000000000000000000000000000000000000000\"\n[constants]",
    ),
];

const PARAMETERS: &str = include_str!("../parameters.toml");

/// The secret key of a number.
pub fn key(number: u32) -> SecretKey {
    SecretKey::from_seed(hash("sample key", &[&number.to_be_bytes()]).0)
}

/// A hash that means nothing.
pub fn any_hash(name: &str) -> Hash {
    hash("sample", &[name.as_bytes()])
}

/// The file of a network of founders with these weights; each edit replaces a text that must be
/// there.
pub fn network_text(weights: &[u8], edits: &[(&str, &str)]) -> String {
    let mut text = HEAD.to_owned();
    for (number, weight) in (0..).zip(weights) {
        let (public_key, high, low) = (key(number).public(), number / 250, number % 250 + 1);
        text += &format!(
            "\n[[founders]]\npublic_key = \"{public_key}\"\nweight = {weight}\nendpoint = \"127.1.{high}.{low}:6969\"\n"
        );
    }
    text += PARAMETERS;
    for (from, to) in edits {
        assert!(text.contains(from), "{from:?} is not in the network file");
        text = text.replace(from, to);
    }
    text
}

/// A network with everything that the rules read of it.
pub struct Sample {
    pub network: Rc<Network>,
    pub anchor: Rc<Anchor>,
    pub plans: Plans,
    pub verifier: Verifier,
    keys: Vec<SecretKey>,
}

impl Sample {
    /// Founders with these weights, 5 + 1 slots of 2 s, 2 tests a slot.
    pub fn new(weights: &[u8]) -> Sample {
        Sample::edited(weights, &[])
    }

    /// Like `new`, with these replacements in the network file.
    pub fn edited(weights: &[u8], edits: &[(&str, &str)]) -> Sample {
        Sample::of(weights, &network_text(weights, edits))
    }

    fn of(weights: &[u8], text: &str) -> Sample {
        let network = Rc::new(Network::parse(text).expect("a valid file"));
        let anchor = Rc::new(Anchor::genesis(&network));
        let plans = Plans::new(network.clone(), anchor.clone());
        let keys = (0..).zip(weights).map(|(number, _)| key(number)).collect();
        Sample { network, anchor, plans, verifier: Verifier::default(), keys }
    }

    /// With the keys of more HNs, which are no founders. Their numbers follow those of the
    /// founders.
    pub fn with_others(mut self, count: u32) -> Sample {
        let founders = u32::try_from(self.keys.len()).expect("few founders");
        self.keys.extend((founders..founders + count).map(key));
        self
    }

    /// What the checks read.
    pub fn rules(&self) -> Rules<'_> {
        Rules { network: &self.network, plans: &self.plans, verifier: &self.verifier }
    }

    /// Keys of the founders and of the others, by number.
    pub fn keys(&self) -> &[SecretKey] {
        &self.keys
    }

    /// The key of an address.
    pub fn key_of(&self, address: &Address) -> &SecretKey {
        let own = |key: &&SecretKey| self.network.address_of(&key.public()) == *address;
        self.keys.iter().find(own).expect("the address of one of the keys")
    }

    /// The plan of a round whose anchor is genesis.
    pub fn plan(&self, round: u64) -> Rc<Plan> {
        self.plans.of(&self.anchor, Round(round))
    }

    /// The state of a chain that ends in this round without messages.
    pub fn state(&self, round: u64) -> ChainState {
        ChainState::new(Round(round), self.anchor.seal)
    }

    /// A block of this round that names genesis.
    pub fn block_context(&self, round: u64) -> BlockContext {
        BlockContext { round: Round(round), seal: self.anchor.seal }
    }

    /// An empty header on genesis with a zero key, for code that reads only its round.
    pub fn header(&self, round: u64) -> Header {
        Header {
            height: Height(1),
            round: Round(round),
            slot: Slot(0),
            timestamp: self.time(round, 0),
            previous: genesis(&self.network).hash,
            messages_root: Hash::default(),
            seal: self.anchor.seal,
            reveal: None,
            forger: PublicKey([0; 32]),
        }
    }

    /// The key of the juror of a slot.
    pub fn juror(&self, round: u64, slot: u32) -> &SecretKey {
        let plan = self.plan(round);
        self.key_of(plan.juror(Slot(slot)).expect("a forging slot"))
    }

    /// Genesis, as what a first block builds on.
    pub fn genesis(&self) -> Parent {
        let seal = self.anchor.seal;
        Parent { point: genesis(&self.network), at: None, seal, anchor: seal }
    }

    /// A moment in a slot.
    pub fn time(&self, round: u64, slot: u32) -> Timestamp {
        self.network.clock.start_of(Round(round), Slot(slot)).plus(500)
    }

    /// A message signed by a founder.
    pub fn tx(&self, sender: &SecretKey, round: u64, body: Body) -> Tx {
        Tx::sign(Round(round), body, sender, &self.network, &self.verifier)
    }

    /// The heartbeat of the founder with this number.
    pub fn heartbeat(&self, number: usize, round: u64) -> Tx {
        let body =
            Body::Heartbeat { version: 0x0001_0000, commitment: Hash::default(), seal_tag: 25 };
        self.tx(&self.keys[number], round, body)
    }

    /// The report of a test in the plan, signed by whoever has that part in it.
    pub fn report(&self, round: u64, slot: u32, index: u32, role: TestRole) -> Tx {
        let plan = self.plan(round);
        let id = TestId { slot: Slot(slot), index };
        let test = plan.test(id).expect("a test of the plan");
        let sender = match role {
            TestRole::Tester => &test.tester,
            TestRole::Tested => &test.tested,
        };
        let body =
            Body::TestReports(vec![TestReport { test: id, outcome: Outcome::Passed, took_ms: 42 }]);
        self.tx(self.key_of(sender), round, body)
    }

    /// The block of the slot's juror, with these messages.
    pub fn block(
        &self,
        parent: &Parent,
        state: &ChainState,
        messages: &[Tx],
        at: Timestamp,
    ) -> Block {
        let (round, slot) = self.network.clock.at(at).expect("after the origin");
        let candidates = identified(messages).into_iter();
        let key = self.juror(round.0, slot.0);
        let built = self.rules().build_block(parent, state, candidates, at, key);
        let (block, left_out) = built.expect("enough messages");
        assert_eq!(left_out, Vec::new());
        block
    }
}

/// Messages with their ids.
pub fn identified(messages: &[Tx]) -> Vec<IdentifiedTx> {
    messages.iter().map(|tx| IdentifiedTx { id: tx.id(), tx: tx.clone() }).collect()
}

/// A block of a chain without seals as the parent of the next.
pub fn parent_of(block: &Block) -> Parent {
    let header = &block.header.header;
    let at = Some((header.round, header.slot));
    Parent { point: block.header.point(), at, seal: header.seal, anchor: header.seal }
}
