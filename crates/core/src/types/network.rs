//! A network: its identity, its founders, and the parameters that it begins with
//! (`docs/protocol.md` §2).
//!
//! A [`Network`] only comes from [`Network::parse`] or [`Network::from_definition`], which check
//! every bound (`network/file.rs`). So the rest of the code can rely on its values.

use serde::{Deserialize, Serialize};

use super::address::Address;
use super::clock::{Clock, Round, SealIndex};
use super::endpoint::Endpoint;
use super::hash::Hash;
use super::host_port::HostPort;
use super::key::PublicKey;
use super::name::Name;
use super::pow::AddressForms;
use super::pow::coin::Coin;

mod bounds;
pub mod coin_profile;
pub(crate) mod file;
pub(crate) mod genesis_rules;
mod listed;
mod parameter;
mod profile;
mod register_command;
pub mod rival_changes;
mod rule_set;
pub mod trust_list;
pub(crate) mod trusted;

pub use file::{NetworkError, is_name};
pub use genesis_rules::GenesisRules;
pub(crate) use genesis_rules::IDLE_FORGING_PAUSE_MS_MAX;
pub use listed::Listed;
pub use parameter::{
    BEAT_ROUNDS, LATER_PARAMETERS_MAX, PACE_MS, PRIVATE, Parameter, SWITCH_PARAMETER_ID, Setting,
};
pub(crate) use parameter::{
    RECORD_QUOTA_CEILING, RULES_2_RECORD_BYTES_MAX, SWITCH_HEIGHT_PARAMETER_ID,
};
pub use profile::Profile;
pub use rule_set::RuleSet;
pub(crate) use trusted::RESTART_KEYS_MAX;
pub use trusted::{LedgerReader, key_comments};

/// The largest sum of the PoW ledger's `depth` and `step`. A node can take back twice as many
/// blocks of the ledger.
pub(crate) const LEDGER_DEPTH_PLUS_STEP_MAX: usize = 4096;
/// The collateral of a network whose file names none, in coins. It is Bismuth's.
pub(crate) const DEFAULT_COLLATERAL: u64 = 10_000;
/// The most forging slots in a round. A plan and two rounds of blocks must fit into memory.
pub const SLOTS_MAX: u32 = 256;

/// Everything the rules need to know about a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    pub name: String,
    pub clock: Clock,
    pub first_round: Round,
    pub source: Source,
    pub constants: Constants,
    /// The parameters at genesis. Those in force are in the sealed state.
    pub parameters: Parameters,
    pub ledger: LedgerRules,
    pub founders: Vec<Founder>,
    /// Hosts at which a node can look for members. They are not part of the network's identity.
    pub peers: Vec<HostPort>,
    /// Checkpoints that the file lists, by index. They are not part of the network's identity, so
    /// an operator can add some.
    pub checkpoints: Vec<Listed>,
    /// How many parameters this program knows: those with lower numbers. It is not part of the
    /// file. A test sets another number to play an older or a newer version.
    pub parameters_known: u16,
    /// What the network is made for, which is not part of its id. If its file is of the older form,
    /// the founders vote for the settings of this profile.
    pub profile: Option<Profile>,
    /// `None` if the file is of the older form.
    genesis_rules: Option<genesis_rules::GenesisRules>,
    readers: Vec<LedgerReader>,
    restart_keys: Vec<PublicKey>,
    trust_list: Option<trust_list::ListMark>,
    register_command: Option<String>,
    coin: Option<Coin>,
    address_forms: AddressForms,
    collateral: u64,
    id: Hash,
}

/// Where registrations come from (§5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// The members are the founders, and those whom the members have admitted by vote.
    Members,
    /// Owners register their masternodes on the PoW ledger.
    Ledger,
}

/// A masternode that is registered, draws tickets and votes from genesis on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Founder {
    pub public_key: PublicKey,
    /// The founder's name as a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// The founder's weight in votes and in the draw of jurors, from 1 to 3.
    #[serde(default = "default_weight")]
    pub weight: u8,
    /// Where others can try to reach it at first. It is not part of the network's identity, and the
    /// founder may move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<Endpoint>,
}

fn default_weight() -> u8 {
    1
}

/// Values of the rules that can never change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Constants {
    /// First byte of addresses.
    pub prefix: u8,
    pub clock: ClockSource,
    /// The fewest messages that a block may hold. Only 0 is safe against hostile jurors
    /// (`docs/protocol/08-blocks.md`).
    pub messages_min: u32,
    /// The fewest distinct senders of a block's messages. Only 0 is safe against hostile jurors.
    pub senders_min: u32,
    pub test_kinds: Vec<TestKind>,
    /// A juror forges only if this many of the connected members on its dial list have the same tip
    /// (§8).
    pub forge_peers_min: u32,
}

/// Values of the rules that members can change by a decision (§5).
///
/// They are hashed as part of a network's identity and of each sealed state. So once a network
/// runs, this type never gets another field: parameters that later versions add are in
/// `SealedState::later_parameters`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Parameters {
    /// The most messages that a block may hold.
    pub messages_max: u32,
    /// A member that was not heard in this many full seals draws no tickets (§6). There is about
    /// one seal in a round.
    pub activity_rounds: u32,
    /// A member that was not heard in this many full seals loses its vote.
    pub voting_rounds: u32,
    pub tests_per_slot: u32,
    /// How many others each masternode connects to.
    pub dial_count: u32,
    /// How many bytes of records a member may have written in a round, for each unit of its weight
    /// (§7).
    pub record_bytes: u32,
}

/// Which clock a node trusts enough to sign anything (§3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClockSource {
    /// The clock must have been synchronised since the machine booted.
    Synchronised,
    /// Any clock. For networks whose nodes are all on one machine, and so have the same clock.
    Local,
}

/// The kinds of tests that one masternode runs on another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TestKind {
    Ping,
    Tip,
    LedgerSample,
    ChainSample,
    Bandwidth,
}

/// How the PoW ledger is read (§5).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LedgerRules {
    /// How many of the newest blocks do not count yet.
    pub depth: u64,
    /// The last block that counts is rounded down to a multiple of this.
    pub step: u64,
    /// Registrations in ledger blocks below this height are ignored.
    pub first_height: u64,
    /// The PoW address that may unregister any member, as 56 hex digits.
    pub controller: String,
}

impl Network {
    /// The main network, compiled in.
    pub fn main() -> Network {
        Network::parse(include_str!("../../networks/main.toml")).expect("a test parses the file")
    }

    /// The test network, compiled in.
    pub fn test() -> Network {
        Network::parse(include_str!("../../networks/test.toml")).expect("a test parses the file")
    }

    /// Whether it is the main network, where everybody must be reachable from everywhere.
    pub fn is_main(&self) -> bool {
        self.name == "main"
    }

    /// The identity of the network: H("network", definition) (§2).
    pub fn id(&self) -> Hash {
        self.id
    }

    /// Which addresses of the PoW ledger can own a masternode or get its rewards.
    pub fn address_forms(&self) -> AddressForms {
        self.address_forms
    }

    /// How many whole coins an owner must hold for each unit of weight.
    pub fn collateral(&self) -> u64 {
        self.collateral
    }

    /// First byte of this network's addresses.
    pub fn prefix(&self) -> u8 {
        self.constants.prefix
    }

    /// The checkpoint that the network file lists for this seal index, if any.
    pub fn listed(&self, index: SealIndex) -> Option<&Listed> {
        self.checkpoints.iter().find(|listed| listed.checkpoint.index == index)
    }

    /// The address of a key on this network.
    pub fn address_of(&self, key: &PublicKey) -> Address {
        Address::of(key, self.prefix())
    }
}

impl TestKind {
    /// The name used in files and output.
    pub fn name(self) -> &'static str {
        match self {
            TestKind::Ping => "ping",
            TestKind::Tip => "tip",
            TestKind::LedgerSample => "ledger_sample",
            TestKind::ChainSample => "chain_sample",
            TestKind::Bandwidth => "bandwidth",
        }
    }
}

impl Default for Constants {
    /// The defaults suit a small network of friends with nodes at home.
    fn default() -> Constants {
        Constants {
            prefix: 0x7f,
            clock: ClockSource::Synchronised,
            messages_min: 0,
            senders_min: 0,
            test_kinds: vec![
                TestKind::Ping,
                TestKind::Tip,
                TestKind::LedgerSample,
                TestKind::ChainSample,
                TestKind::Bandwidth,
            ],
            forge_peers_min: 1,
        }
    }
}

impl Default for Parameters {
    /// The defaults suit a small network of friends with nodes at home.
    fn default() -> Parameters {
        Parameters {
            messages_max: 1_000,
            activity_rounds: 1,
            voting_rounds: 20,
            tests_per_slot: 2,
            dial_count: 4,
            record_bytes: 65_536,
        }
    }
}

impl Default for LedgerRules {
    /// Placeholder values for a network without a PoW ledger, where they are never read.
    fn default() -> LedgerRules {
        LedgerRules { depth: 0, step: 1, first_height: 1, controller: "0".repeat(56) }
    }
}
