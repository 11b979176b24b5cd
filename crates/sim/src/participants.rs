//! The participants of a simulation: the default network, the keys of its founders, and those of
//! hosts that are not registered.

use std::fmt::Write;
use std::net::Ipv4Addr;
use std::rc::Rc;

use hypernode_core::rules::plan::{Plan, Plans};
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::validity::Rules;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Round;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, SecretKey, Verifier};
use hypernode_core::types::network::{LedgerReader, Network, Profile};
use hypernode_core::types::rng::Rng;

/// Start of round 0 in simulated networks, Unix time in seconds.
pub(crate) const ORIGIN_UNIX_SECONDS: u64 = 1_700_000_000;
/// Port of all hosts.
const PORT: u16 = 6969;
const OLDER_RULES_ONE_IN: u64 = 10;

/// A network and the keys of its hosts, with what they share in a simulation.
pub(crate) struct Participants {
    pub network: Rc<Network>,
    /// Founders in the order of the network's list, then later members, then strangers.
    pub keys: Vec<SecretKey>,
    /// How many hosts are no strangers.
    pub nodes: usize,
    pub plans: Plans,
    /// The anchor of genesis.
    pub anchor: Rc<Anchor>,
    /// A cache of signature checks, which all hosts share.
    pub verifier: Verifier,
}

/// What a simulated network is made for, and so with which rules it begins. The first four have
/// today's rules, as `hypernode network new` and `hypernode devnet` write them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkKind {
    /// The members are registered on a PoW ledger. The network is public, and has no pace.
    Coin,
    /// The members admit each other. The network is private, and has a pace of a second.
    Friends,
    /// Like `Friends`, with blocks as fast as possible.
    Programs,
    /// The network has a pace, and blocks in every round.
    Devnet,
    /// A stored network whose file has no table `[rules]`. It keeps rules 1 until its operators vote.
    Rules1,
    /// Like `Rules1`, with members that are registered on a PoW ledger.
    CoinOfRules1,
    /// Like `Rules1`, but the file names a profile, for which the founders vote by themselves.
    Upgrading(Profile),
}

impl NetworkKind {
    /// The two kinds that each scripted attack and fault meets.
    pub const BOTH: [NetworkKind; 2] = [NetworkKind::Coin, NetworkKind::Friends];

    /// A coin for an even number and friends for an odd one, so that a test can split its cases.
    pub fn alternating(number: u64) -> NetworkKind {
        if number.is_multiple_of(2) { NetworkKind::Coin } else { NetworkKind::Friends }
    }

    /// Whether a drawn network keeps the older rules. Stored networks go on, so a few do.
    pub(crate) fn draw_is_older(rng: &mut Rng) -> bool {
        rng.one_in(OLDER_RULES_ONE_IN)
    }

    fn has_ledger(self) -> bool {
        matches!(self, NetworkKind::Coin | NetworkKind::CoinOfRules1)
    }

    /// The profile whose settings hold from genesis on. The older kinds have none.
    fn genesis_profile(self) -> Option<Profile> {
        match self {
            NetworkKind::Coin => Some(Profile::Ledger),
            NetworkKind::Friends => Some(Profile::Friends),
            NetworkKind::Programs => Some(Profile::Programs),
            NetworkKind::Devnet => Some(Profile::Devnet),
            NetworkKind::Rules1 | NetworkKind::CoinOfRules1 | NetworkKind::Upgrading(_) => None,
        }
    }
}

/// What may differ between simulated networks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NetworkSpec {
    pub kind: NetworkKind,
    pub nodes: usize,
    pub strangers: usize,
    pub slot_seconds: u64,
    pub slots: u32,
    pub seal_slots: u32,
    pub dial_count: u32,
    pub forge_peers_min: u32,
    /// Whether members have random weights from 1 to 3, instead of 1.
    pub has_random_weights: bool,
    pub activity_rounds: u32,
    pub voting_rounds: u32,
    /// The most messages in a block.
    pub messages_max: u32,
    pub tests_per_slot: u32,
    /// The quota of a member. The kinds with a pace have that of their profile instead.
    pub record_bytes: u32,
    /// Whether an idle network forges in every round, also where its profile would skip short ones.
    pub beats_every_round: bool,
    /// Whether the network file has the endpoint of each founder, or only that of the first.
    pub lists_all_endpoints: bool,
}

impl NetworkSpec {
    /// A coin's network like the main one: 19 forging slots and one seal slot, of 180 s each.
    pub(crate) fn new(nodes: usize) -> NetworkSpec {
        NetworkSpec {
            kind: NetworkKind::Coin,
            nodes,
            strangers: 0,
            slot_seconds: 180,
            slots: 19,
            seal_slots: 1,
            dial_count: 8,
            forge_peers_min: 0,
            has_random_weights: false,
            activity_rounds: 3,
            voting_rounds: 168,
            messages_max: 1_000,
            tests_per_slot: 10,
            record_bytes: 1_000,
            beats_every_round: false,
            lists_all_endpoints: true,
        }
    }

    pub(crate) fn with_kind(self, kind: NetworkKind) -> NetworkSpec {
        NetworkSpec { kind, ..self }
    }

    /// Draws the nodes' weights without advancing `rng`.
    pub(crate) fn weights(&self, rng: &Rng) -> Vec<u64> {
        let mut rng = rng.clone().fork("weights");
        (0..self.nodes)
            .map(|_| if self.has_random_weights { 1 + rng.below(3) } else { 1 })
            .collect()
    }
}

/// The address of a host: each in an address block of its own.
pub(crate) fn ip(host: usize) -> Ipv4Addr {
    let [_, high, middle, low] = u32::try_from(host).expect("few hosts").to_be_bytes();
    Ipv4Addr::new(10 + high, middle, low, 1)
}

/// Where a host listens.
pub(crate) fn endpoint(host: usize) -> Endpoint {
    Endpoint { ip: ip(host).into(), port: PORT }
}

/// The restart keys of each public network.
pub(crate) fn restart_keys() -> [SecretKey; 3] {
    [1, 2, 3].map(|byte| SecretKey::from_seed([byte; 32]))
}

pub(crate) fn random_bytes(rng: &mut Rng) -> [u8; 32] {
    let mut bytes = [0; 32];
    for part in bytes.chunks_mut(8) {
        part.copy_from_slice(&rng.next_u64().to_be_bytes());
    }
    bytes
}

impl Participants {
    /// Draws keys and weights, and makes the network of them.
    pub(crate) fn new(spec: &NetworkSpec, rng: &mut Rng) -> Participants {
        let weights = spec.weights(rng);
        let hosts = 0..spec.nodes + spec.strangers;
        let keys: Vec<SecretKey> = hosts.map(|_| SecretKey::from_seed(random_bytes(rng))).collect();
        let founders = keys.iter().zip(weights).enumerate();
        let founders = founders.map(|(host, (key, weight))| (key.public(), weight, endpoint(host)));
        let network = build_network(spec, founders);
        let network = Rc::new(network);
        let anchor = Rc::new(Anchor::genesis(&network));
        Participants {
            plans: Plans::new(network.clone(), anchor.clone()),
            anchor,
            network,
            keys,
            nodes: spec.nodes,
            verifier: Verifier::default(),
        }
    }

    /// The same participants on another network, whose file has `new` in place of each `old`.
    pub(crate) fn with_edited_file(self, edits: &[(&str, String)]) -> Participants {
        let mut text = self.network.to_toml();
        for (old, new) in edits {
            assert!(text.contains(old), "the network file lacks {old}");
            text = text.replace(old, new);
        }
        let network = Rc::new(Network::parse(&text).expect("the edits keep it valid"));
        let anchor = Rc::new(Anchor::genesis(&network));
        Participants { plans: Plans::new(network.clone(), anchor.clone()), network, anchor, ..self }
    }

    /// Gives a network with a ledger these readers, and restart keys. The first `members` hosts may
    /// register, and are honest although they are no founders.
    pub(crate) fn into_public(self, members: usize, readers: &[usize]) -> Participants {
        let mut network = Network::clone(&self.network);
        network
            .set_readers(readers.iter().map(|host| self.reader(*host)).collect())
            .expect("they differ");
        network
            .set_restart_keys(restart_keys().map(|key| key.public()).to_vec())
            .expect("they differ");
        Participants { network: Rc::new(network), nodes: members, ..self }
    }

    /// What a host's registration names. Where a coin's rules allow that, only the founders and the
    /// host after them have typed an address.
    pub(crate) fn registered_endpoint(&self, host: usize) -> (Ipv4Addr, u16) {
        let is_typed =
            !self.network.begins_with_todays_rules() || host <= self.network.founders.len();
        if is_typed { (ip(host), PORT) } else { (Ipv4Addr::UNSPECIFIED, 0) }
    }

    /// A host as a network file or a trust list names a reader.
    pub(crate) fn reader(&self, host: usize) -> LedgerReader {
        LedgerReader::new(self.keys[host].public(), HostPort::Ip(endpoint(host)))
    }

    /// The rules that the hosts follow.
    pub(crate) fn rules(&self) -> Rules<'_> {
        Rules { network: &self.network, plans: &self.plans, verifier: &self.verifier }
    }

    /// The plan of a round whose anchor is genesis.
    pub(crate) fn round_plan_from_genesis(&self, round: Round) -> Rc<Plan> {
        self.plans.of(&self.anchor, round)
    }

    /// The member address of a host.
    pub(crate) fn address(&self, host: usize) -> Address {
        self.network.address_of(&self.keys[host].public())
    }

    /// The secret key of the host with this member address.
    pub(crate) fn key_of(&self, address: &Address) -> &SecretKey {
        let host = (0..self.keys.len()).find(|host| self.address(*host) == *address);
        &self.keys[host.expect("members are participants")]
    }

    /// The host that has this key.
    pub(crate) fn host_of(&self, key: &PublicKey) -> Option<usize> {
        self.keys.iter().position(|own| own.public() == *key)
    }
}

fn build_network(
    spec: &NetworkSpec,
    founders: impl Iterator<Item = (PublicKey, u64, Endpoint)>,
) -> Network {
    let NetworkSpec { slot_seconds, slots, seal_slots, dial_count, forge_peers_min, .. } = spec;
    let NetworkSpec { activity_rounds, voting_rounds, messages_max, kind, .. } = spec;
    let NetworkSpec { tests_per_slot, record_bytes, .. } = spec;
    let voting_rounds = voting_rounds.max(activity_rounds);
    let source = if kind.has_ledger() { "ledger" } else { "members" };
    let mut text = format!(
        r#"name = "sim"
origin = {ORIGIN_UNIX_SECONDS}
slot_seconds = {slot_seconds}
slots = {slots}
seal_slots = {seal_slots}
source = "{source}"

[constants]
clock = "local"
forge_peers_min = {forge_peers_min}

[parameters]
messages_max = {messages_max}
activity_rounds = {activity_rounds}
voting_rounds = {voting_rounds}
tests_per_slot = {tests_per_slot}
dial_count = {dial_count}
record_bytes = {record_bytes}
"#
    );
    if kind.has_ledger() {
        let controller = "0".repeat(56);
        write!(
            text,
            "[ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\ncontroller = \"{controller}\"\n"
        )
        .expect("a string takes all");
    }
    if let NetworkKind::Upgrading(profile) = kind {
        text.push_str(&profile.line());
    }
    for (host, (key, weight, endpoint)) in founders.enumerate() {
        writeln!(text, "[[founders]]\npublic_key = \"{key}\"\nweight = {weight}")
            .expect("a string takes all");
        if host == 0 || spec.lists_all_endpoints {
            writeln!(text, "endpoint = \"{endpoint}\"").expect("a string takes all");
        }
    }
    let network = Network::parse(&text).expect("the text above is a network");
    let Some(profile) = kind.genesis_profile() else { return network };

    let network = network.with_todays_rules(profile).expect("profiles fit all networks");
    if spec.beats_every_round { with_a_beat_in_every_round(&network) } else { network }
}

fn with_a_beat_in_every_round(network: &Network) -> Network {
    let text = network.to_toml();
    let line = text.lines().find(|line| line.starts_with("beat_rounds = "));
    let line = line.expect("today's rules name their beats");
    Network::parse(&text.replace(line, "beat_rounds = 1")).expect("any clock allows that")
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn default_network_is_a_coin_with_the_newest_revision_and_friends_are_private() {
        let rules = |spec: NetworkSpec| {
            let network = Participants::new(&spec, &mut Rng::from_text("cast")).network;
            network.genesis_rules().map(|it| (it.revision(), it.is_private()))
        };
        let spec = NetworkSpec::new(4);

        assert_eq!(rules(spec), Some((1, false)));
        assert_eq!(rules(spec.with_kind(NetworkKind::Friends)), Some((0, true)));
        assert_eq!(rules(spec.with_kind(NetworkKind::Rules1)), None);
    }

    #[test]
    fn network_lists_founders_in_order_of_hosts() {
        let mut spec = NetworkSpec::new(300);
        spec.strangers = 2;
        spec.has_random_weights = true;
        let participants = Participants::new(&spec, &mut Rng::from_text("cast"));
        assert_eq!(participants.network.founders.len(), 300);
        for (host, founder) in participants.network.founders.iter().enumerate() {
            assert_eq!(participants.host_of(&founder.public_key), Some(host));
            assert_eq!(founder.endpoint, Some(endpoint(host)));
        }
    }
}
