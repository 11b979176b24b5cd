//! The TOML file of a network: reading it, checking every bound, writing it.
//!
//! A file without the table `[rules]` is of the *older form* (`genesis_rules.rs`). It has its
//! profile and its trusted keys as comments, because earlier releases refuse unknown keys.

use std::collections::BTreeSet;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use toml::Value;
use toml::value::{Date, Datetime, Offset};

use super::bounds::{BoundsResult, OutOfBoundsError, check_parameters, out_of_bounds_error};
use super::genesis_rules::GenesisRules;
use super::listed::{self, LISTED_CHECKPOINTS_MAX, Listed};
use super::trust_list::ListMark;
use super::{
    Constants, DEFAULT_COLLATERAL, Founder, LEDGER_DEPTH_PLUS_STEP_MAX, LedgerRules, Network,
    Parameter, Parameters, Profile, RECORD_QUOTA_CEILING, RULES_2_RECORD_BYTES_MAX, SLOTS_MAX,
    SWITCH_HEIGHT_PARAMETER_ID, Setting, Source,
};
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::clock::{Clock, Round, Timestamp};
use crate::types::codec;
use crate::types::endpoint::Endpoint;
use crate::types::hash::{Hash, hash};
use crate::types::host_port::{HostPort, PEERS_MAX};
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::pow::AddressForms;
use crate::types::pow::coin::Coin;
use crate::types::toml_size;

/// The longest definition of a network, in bytes: 4,096 founders of 55 bytes, and 1 KiB for the
/// rest.
pub(crate) const DEFINITION_BYTES_MAX: usize = REGISTRY_MAX * 55 + 1024;
/// Longest name of a network, in bytes.
const NETWORK_NAME_BYTES_MAX: usize = 32;
/// The latest origin: the start of the year 10000. Up to there no calculation in milliseconds
/// overflows.
const ORIGIN_UNIX_SECONDS_MAX: u64 = 253_402_300_800;
/// The largest collateral, in coins. Three times as much still fits into one row of the ledger.
const COLLATERAL_MAX: u64 = 30_000_000_000;

/// The file as written, before its bounds are checked.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct NetworkFile {
    name: String,
    /// When round 0 begins, in Unix seconds.
    #[serde(deserialize_with = "deserialize_origin")]
    origin: u64,
    slot_seconds: u64,
    slots: u32,
    seal_slots: u32,
    #[serde(default)]
    first_round: Round,
    source: Source,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "deserialize_peers")]
    peers: Vec<HostPort>,
    /// The name of the profile. The older form has this and the next three keys as comments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "deserialize_words"
    )]
    readers: Vec<String>,
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "deserialize_words"
    )]
    restart_keys: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    register_with: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    coin: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rules: Option<GenesisRules>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    trust_list: Option<ListMark>,
    #[serde(default)]
    constants: Constants,
    #[serde(default)]
    parameters: Parameters,
    /// The table `[ledger]`, which a valid file has exactly if `source` is the PoW ledger.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ledger: Option<LedgerTable>,
    #[serde(default)]
    founders: Vec<Founder>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    checkpoint: Vec<listed::Entry>,
}

/// What all nodes of a network must share. The identity of the network is its hash, so nothing in
/// it can ever change.
#[derive(Serialize, Deserialize)]
struct NetworkDefinition {
    name: String,
    origin: u64,
    slot_seconds: u64,
    slots: u32,
    seal_slots: u32,
    first_round: Round,
    source: DefinedSource,
    constants: Constants,
    /// The parameters at genesis. Nodes that differed in one would disagree on the first block.
    parameters: Parameters,
    ledger: Option<LedgerRules>,
    founders: Vec<(PublicKey, Option<Name>, u8)>,
}

/// What is wrong with a network file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NetworkError {
    /// The text is not TOML, or a key is unknown, missing or of the wrong type. `why` is in the
    /// words of the parser.
    #[error("{}{why}", line_prefix(*.line))]
    Syntax { line: Option<usize>, why: String },
    /// A value is out of its bounds. If the key belongs to a list, `item` is the position in it,
    /// from 0.
    #[error("{key}{}: {why}", item_suffix(*.item))]
    Value { key: &'static str, item: Option<usize>, why: String },
}

fn line_prefix(line: Option<usize>) -> String {
    line.map(|line| format!("line {line}: ")).unwrap_or_default()
}

fn item_suffix(item: Option<usize>) -> String {
    item.map(|item| format!(", number {}", item + 1)).unwrap_or_default()
}

impl Network {
    /// A network like this one that begins with the settings of a profile. It has another id.
    pub fn with_todays_rules(&self, profile: Profile) -> Result<Network, NetworkError> {
        let mut settings = profile.settings_to_vote_for();
        settings.push(profile.beat_rounds_setting(&self.clock));
        let mut network = self.clone();
        for Setting { parameter, value } in &settings {
            if let Some(known) = Parameter::of(*parameter)
                && let Ok(value) = u32::try_from(*value)
            {
                network.parameters.set(known, value);
            }
        }

        let has_ledger = self.source == Source::Ledger;
        if has_ledger {
            settings.retain(|setting| setting.parameter != super::PRIVATE);
        }
        let rules = GenesisRules::from_settings(&settings);
        // Among friends the revision changes nothing, so it is left out.
        network.genesis_rules = Some(if has_ledger { rules.with_newest_revision() } else { rules });
        network.profile = Some(profile);
        validate(to_file(&network))
    }

    /// A new network with today's rules, changed so that only its members can read.
    pub fn with_private_records(&self) -> Result<Network, NetworkError> {
        let genesis_rules = self.genesis_rules.map(GenesisRules::with_private_records);
        validate(to_file(&Network { genesis_rules, ..self.clone() }))
    }

    /// Reads a network from the text of its file, and checks every bound.
    pub fn parse(text: &str) -> Result<Network, NetworkError> {
        toml_size::check(text)
            .map_err(|error| NetworkError::Syntax { line: None, why: error.to_string() })?;
        let file: NetworkFile = toml::from_str(text).map_err(|error| syntax_error(text, &error))?;
        let profile = Profile::from_file_text(text)
            .map_err(|error| value_error("Rules 2 for", error.to_string()))?;
        let mut network = validate(file)?;
        // The comments count in both forms, since scripts append them to a new file.
        network.profile = network.profile.or(profile);
        network.read_trusted_keys(text)?;
        if network.trust_list.is_none() {
            network.trust_list = ListMark::from_comments(text);
        }
        network.read_register_command(text);
        Ok(network)
    }

    /// The text that `parse` reads back as this network.
    pub fn to_toml(&self) -> String {
        let text = toml::to_string(&to_file(self)).expect("a network is plain data");
        if self.genesis_rules.is_some() {
            return text;
        }
        self.profile.map(Profile::line).unwrap_or_default()
            + &self.trusted_key_lines()
            + &self.trust_list.as_ref().map(ListMark::to_comment).unwrap_or_default()
            + &self.register_command_line()
            + &text
    }

    /// This network with one more listed checkpoint. Fails if a file could not list it beside the
    /// others.
    pub fn with_checkpoint(&self, listed: &Listed) -> Result<Network, NetworkError> {
        let mut network = self.clone();
        let at = self
            .checkpoints
            .partition_point(|other| other.checkpoint.index < listed.checkpoint.index);
        network.checkpoints.insert(at, listed.clone());
        check_listed_checkpoints(&to_file(&network))?;
        Ok(network)
    }

    /// A network from its definition: the bytes of which its id is the hash.
    pub fn from_definition(bytes: &[u8]) -> Result<Network, NetworkError> {
        let definition: NetworkDefinition = codec::decode(bytes, DEFINITION_BYTES_MAX)
            .map_err(|error| NetworkError::Syntax { line: None, why: error.to_string() })?;
        let founders = definition.founders.into_iter().map(|(public_key, name, weight)| Founder {
            public_key,
            name,
            weight,
            endpoint: None,
        });
        let rules = definition.source.genesis_rules()?;
        let (source, addresses, collateral) = definition.source.to_file_values();

        validate(NetworkFile {
            name: definition.name,
            origin: definition.origin,
            slot_seconds: definition.slot_seconds,
            slots: definition.slots,
            seal_slots: definition.seal_slots,
            first_round: definition.first_round,
            source,
            constants: definition.constants,
            parameters: definition.parameters,
            ledger: definition.ledger.map(|rules| LedgerTable::new(rules, addresses, collateral)),
            founders: founders.collect(),
            rules,
            peers: Vec::new(),
            kind: None,
            readers: Vec::new(),
            restart_keys: Vec::new(),
            trust_list: None,
            register_with: None,
            coin: None,
            checkpoint: Vec::new(),
        })
    }

    /// Encodes all that the network's nodes must share. Endpoints and checkpoints are left out.
    pub fn definition(&self) -> Vec<u8> {
        let names_all_addresses =
            self.address_forms == AddressForms::All && !has_implied_address_forms(self);
        if let Some(rules) = self.genesis_rules {
            let source = DefinedSource::WithRules {
                source: self.source,
                has_all_addresses: names_all_addresses,
                coins: self.collateral,
                later_parameters: rules.defined_values(),
            };
            return encode_definition(self, source);
        }
        let source = match self.source {
            Source::Members => DefinedSource::Members,
            Source::Ledger if self.collateral != DEFAULT_COLLATERAL => {
                DefinedSource::LedgerWithCollateral {
                    has_all_addresses: names_all_addresses,
                    coins: self.collateral,
                }
            }
            Source::Ledger if names_all_addresses => DefinedSource::LedgerWithAllAddresses,
            Source::Ledger => DefinedSource::Ledger,
        };
        encode_definition(self, source)
    }
}

/// Whether a network accepts `Bis1` addresses although its definition does not say so.
fn has_implied_address_forms(network: &Network) -> bool {
    let may_imply = network.source == Source::Ledger
        && network.collateral == DEFAULT_COLLATERAL
        && network.genesis_rules.is_none()
        && network.founders.is_empty();
    if !may_imply {
        return false;
    }

    let id = hash("network", &[&encode_definition(network, DefinedSource::Ledger)]);
    implies_all_addresses(id)
}

fn encode_definition(network: &Network, source: DefinedSource) -> Vec<u8> {
    let file = to_file(network);
    let founders =
        file.founders.iter().map(|founder| (founder.public_key, founder.name, founder.weight));
    codec::encode(&NetworkDefinition {
        name: file.name,
        origin: file.origin,
        slot_seconds: file.slot_seconds,
        slots: file.slots,
        seal_slots: file.seal_slots,
        first_round: file.first_round,
        source,
        constants: file.constants,
        parameters: file.parameters,
        ledger: file.ledger.map(LedgerTable::rules),
        founders: founders.collect(),
    })
}

fn to_file(network: &Network) -> NetworkFile {
    let mut file = NetworkFile {
        rules: network.genesis_rules,
        kind: None,
        readers: Vec::new(),
        restart_keys: Vec::new(),
        trust_list: None,
        register_with: None,
        coin: network.coin.as_ref().map(ToString::to_string),
        name: network.name.clone(),
        origin: network.clock.origin.0 / 1000,
        slot_seconds: network.clock.slot_ms / 1000,
        slots: network.clock.slots,
        seal_slots: network.clock.seal_slots,
        first_round: network.first_round,
        source: network.source,
        constants: network.constants.clone(),
        parameters: network.parameters,
        ledger: (network.source == Source::Ledger).then(|| {
            LedgerTable::new(network.ledger.clone(), network.address_forms, network.collateral)
        }),
        peers: network.peers.clone(),
        founders: network.founders.clone(),
        checkpoint: network.checkpoints.iter().map(listed::Entry::from).collect(),
    };

    // A file of the older form has these as comments, which `to_toml` writes.
    if network.genesis_rules.is_some() {
        file.kind = network.profile.map(|profile| profile.name().to_owned());
        file.readers = network.readers.iter().map(ToString::to_string).collect();
        file.restart_keys = network.restart_keys.iter().map(ToString::to_string).collect();
        file.trust_list = network.trust_list.clone();
        file.register_with = network.register_command.clone();
    }
    file
}

/// Checks every value of a file against its bounds, and builds the network.
fn validate(file: NetworkFile) -> Result<Network, NetworkError> {
    check_bounds(&file).map_err(|bound| bounds_error(None, bound))?;
    check_founders(&file.founders)?;
    check_listed_checkpoints(&file)?;
    if file.peers.len() > PEERS_MAX {
        let why = format!("{} are given, and {PEERS_MAX} are possible", file.peers.len());
        return Err(NetworkError::Value { key: "peers", item: None, why });
    }

    let clock = Clock {
        origin: Timestamp::from_secs(file.origin),
        slot_ms: file.slot_seconds * 1000,
        slots: file.slots,
        seal_slots: file.seal_slots,
    };
    if let Some(rules) = file.rules {
        rules.check(&clock, file.source).map_err(|bound| bounds_error(None, bound))?;
    }
    let coin = parse_coin(&file).map_err(|why| value_error("coin", why.to_owned()))?;
    let profile = file
        .kind
        .as_deref()
        .map(Profile::from_name)
        .transpose()
        .map_err(|error| value_error("kind", error.to_string()))?;

    let mut network = Network {
        id: Default::default(),
        name: file.name,
        clock,
        first_round: file.first_round,
        source: file.source,
        constants: file.constants,
        parameters: file.parameters,
        address_forms: file.ledger.as_ref().map(|table| table.addresses).unwrap_or_default(),
        collateral: file.ledger.as_ref().map_or(DEFAULT_COLLATERAL, LedgerTable::collateral),
        ledger: file.ledger.map(LedgerTable::rules).unwrap_or_default(),
        founders: file.founders,
        peers: file.peers,
        checkpoints: file.checkpoint.into_iter().map(Listed::from).collect(),
        parameters_known: SWITCH_HEIGHT_PARAMETER_ID + 1,
        profile,
        genesis_rules: file.rules,
        readers: Vec::new(),
        restart_keys: Vec::new(),
        trust_list: file.trust_list,
        register_command: None,
        coin,
    };

    network.parse_trusted_keys(&file.readers, &file.restart_keys)?;
    if let Some(command) = &file.register_with {
        network.set_register_command(command)?;
    }
    if has_implied_address_forms(&network) {
        network.address_forms = AddressForms::All;
    }

    network.id = hash("network", &[&network.definition()]);
    Ok(network)
}

/// Checks the values at the top of a file, and in its tables of constants, parameters and ledger.
fn check_bounds(file: &NetworkFile) -> BoundsResult {
    check_definition_bounds(file)?;
    check_form(file)?;
    let quota_max =
        if file.rules.is_some() { RULES_2_RECORD_BYTES_MAX } else { RECORD_QUOTA_CEILING };
    check_parameters(&file.parameters, quota_max)?;
    check_constants(&file.constants, &file.parameters)?;
    check_ledger(file)
}

fn parse_coin(file: &NetworkFile) -> Result<Option<Coin>, &'static str> {
    if file.coin.is_some() && (file.rules.is_none() || file.source != Source::Ledger) {
        return Err("only for a file with the tables [rules] and [ledger]; remove it");
    }
    file.coin.as_deref().map(str::parse).transpose()
}

fn syntax_error(text: &str, error: &toml::de::Error) -> NetworkError {
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.map(|before| before.matches('\n').count() + 1);
    NetworkError::Syntax { line, why: error.message().trim_end().to_owned() }
}

fn value_error(key: &'static str, why: String) -> NetworkError {
    NetworkError::Value { key, item: None, why }
}

/// `item` is the position in its list of the table that has the value.
fn bounds_error(item: Option<usize>, bound: OutOfBoundsError) -> NetworkError {
    NetworkError::Value { key: bound.key, item, why: bound.why }
}

/// Whether a network can have this name.
pub fn is_name(name: &str) -> bool {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    is_plain && (1..=NETWORK_NAME_BYTES_MAX).contains(&name.len())
}

/// Refuses the newer keys in a file of the older form, which must stay readable for the members
/// that have not updated.
fn check_form(file: &NetworkFile) -> BoundsResult {
    if file.rules.is_some() {
        return Ok(());
    }

    let keys = [
        (file.kind.is_some(), "kind", "# Rules 2 for: KIND"),
        (!file.readers.is_empty(), "readers", "# Ledger reader: PUBLIC-KEY@HOST"),
        (!file.restart_keys.is_empty(), "restart_keys", "# Restart key: PUBLIC-KEY"),
        (file.trust_list.is_some(), "trust_list", "# Trust list: NUMBER DIGEST RESTARTS"),
        (file.register_with.is_some(), "register_with", "# Register with: COMMAND"),
    ];
    match keys.into_iter().find(|(is_given, ..)| *is_given) {
        Some((_, key, comment)) => out_of_bounds_error(
            key,
            format!(
                "only for a file with a table [rules]. On a new network, add that table; a coin's \
                 also needs `revision = 1` in it. A running network would get another id by it, so \
                 replace this key there by a comment of the form `{comment}`"
            ),
        ),
        None => Ok(()),
    }
}

fn check_definition_bounds(file: &NetworkFile) -> BoundsResult {
    if !is_name(&file.name) {
        return out_of_bounds_error(
            "name",
            format!("expected 1 to {NETWORK_NAME_BYTES_MAX} letters, digits or dashes"),
        );
    }
    if file.origin > ORIGIN_UNIX_SECONDS_MAX {
        return out_of_bounds_error("origin", "later than the year 9999");
    }
    if !(1..=86_400).contains(&file.slot_seconds) {
        return out_of_bounds_error("slot_seconds", "expected 1 to 86400");
    }
    if !(1..=SLOTS_MAX).contains(&file.slots) {
        return out_of_bounds_error("slots", format!("expected 1 to {SLOTS_MAX}"));
    }
    if !(1..=SLOTS_MAX).contains(&file.seal_slots) {
        return out_of_bounds_error("seal_slots", format!("expected 1 to {SLOTS_MAX}"));
    }
    if file.founders.len() > REGISTRY_MAX {
        return out_of_bounds_error("founders", format!("at most {REGISTRY_MAX} are possible"));
    }
    Ok(())
}

fn check_founders(founders: &[Founder]) -> Result<(), NetworkError> {
    let mut seen = SeenFounders::default();
    for (item, founder) in founders.iter().enumerate() {
        seen.check_and_add(founder).map_err(|bound| bounds_error(Some(item), bound))?;
    }
    Ok(())
}

/// What the founders that were checked so far have, and no other founder may have.
#[derive(Default)]
struct SeenFounders {
    keys: BTreeSet<PublicKey>,
    names: BTreeSet<Name>,
    endpoints: BTreeSet<Endpoint>,
}

impl SeenFounders {
    fn check_and_add(&mut self, founder: &Founder) -> BoundsResult {
        let Founder { public_key, name, weight, endpoint } = *founder;
        if !(1..=3).contains(&weight) {
            return out_of_bounds_error("founders.weight", format!("{weight} is not 1, 2 or 3"));
        }
        if endpoint.is_some_and(|endpoint| endpoint.port == 0) {
            return out_of_bounds_error("founders.endpoint", "0 is no port");
        }

        if !self.keys.insert(public_key) {
            return out_of_bounds_error(
                "founders.public_key",
                format!("{public_key} is there twice"),
            );
        }
        if let Some(name) = name
            && !self.names.insert(name)
        {
            return out_of_bounds_error("founders.name", format!("{name} is there twice"));
        }
        if let Some(endpoint) = endpoint
            && !self.endpoints.insert(endpoint)
        {
            return out_of_bounds_error("founders.endpoint", format!("{endpoint} is there twice"));
        }
        Ok(())
    }
}

fn check_listed_checkpoints(file: &NetworkFile) -> Result<(), NetworkError> {
    if file.checkpoint.len() > LISTED_CHECKPOINTS_MAX {
        let why = format!("at most {LISTED_CHECKPOINTS_MAX} are possible");
        return Err(value_error("checkpoint", why));
    }
    let mut before = None;
    for (item, entry) in file.checkpoint.iter().enumerate() {
        listed::check_entry(entry, before, file.first_round, file.constants.prefix)
            .map_err(|bound| bounds_error(Some(item), bound))?;
        if let Some(parameters) = &entry.parameters {
            check_constants(&file.constants, parameters)
                .map_err(|bound| bounds_error(Some(item), bound))?;
        }
        before = Some(entry);
    }
    Ok(())
}

/// Checks that no constant asks for more than a parameter allows.
fn check_constants(constants: &Constants, parameters: &Parameters) -> BoundsResult {
    if constants.messages_min > parameters.messages_max {
        return out_of_bounds_error("constants.messages_min", "more than messages_max");
    }
    if constants.senders_min > parameters.messages_max {
        return out_of_bounds_error("constants.senders_min", "more than messages_max");
    }
    if !(1..=16).contains(&constants.test_kinds.len()) {
        return out_of_bounds_error("constants.test_kinds", "expected 1 to 16 kinds");
    }
    if constants.forge_peers_min > parameters.dial_count {
        return out_of_bounds_error("constants.forge_peers_min", "more than dial_count");
    }
    Ok(())
}

fn check_ledger(file: &NetworkFile) -> BoundsResult {
    let ledger = match (&file.ledger, file.source) {
        (None, Source::Members) => return Ok(()),
        (Some(_), Source::Members) => {
            return out_of_bounds_error("ledger", "only for source = \"ledger\"");
        }
        (None, Source::Ledger) => return out_of_bounds_error("source", "needs a table [ledger]"),
        (Some(ledger), Source::Ledger) => ledger,
    };

    let controller = &ledger.controller;
    let is_lower_hex = controller.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if controller.len() != 56 || !is_lower_hex {
        return out_of_bounds_error("ledger.controller", "expected 56 lower-case hex digits");
    }
    if !(1..=COLLATERAL_MAX).contains(&ledger.collateral()) {
        return out_of_bounds_error(
            "ledger.collateral",
            format!("expected 1 to {COLLATERAL_MAX} coins"),
        );
    }
    if ledger.step == 0 {
        return out_of_bounds_error("ledger.step", "expected at least 1");
    }
    if ledger.depth.saturating_add(ledger.step) > LEDGER_DEPTH_PLUS_STEP_MAX as u64 {
        return out_of_bounds_error("ledger.depth", "with the step more than 4096 blocks");
    }
    if ledger.first_height == 0 {
        return out_of_bounds_error("ledger.first_height", "heights start at 1");
    }
    Ok(())
}

/// The ids of `main` and `test` without founders. They take all addresses, although their
/// definitions do not say so: nodes have stored these ids, and as nothing is sealed without
/// founders, no seal can contradict the rule.
const FOUNDERLESS_NETWORK_IDS: [&str; 2] = [
    "0a3179ffbe7fad3623c96671879e967558fe1ea393134791cd247e89d4f45cb0",
    "43e610d0ec38ca0d2855c88f5aca9fa8c2265498d05d6b626fc24512e4101d2c",
];

/// The table `[ledger]` of a network file, before its values are checked.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LedgerTable {
    pub depth: u64,
    pub step: u64,
    pub first_height: u64,
    pub controller: String,
    #[serde(default, skip_serializing_if = "is_hex")]
    pub addresses: AddressForms,
    /// The default is never written, because releases up to 0.3.0 refuse this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "deserialize_collateral")]
    pub collateral: Option<u64>,
}

/// A network's `Source`, `AddressForms`, collateral and later parameters as one value, so that
/// older definitions keep their encoding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DefinedSource {
    Members,
    Ledger,
    LedgerWithAllAddresses,
    LedgerWithCollateral {
        has_all_addresses: bool,
        coins: u64,
    },
    WithRules {
        source: Source,
        has_all_addresses: bool,
        coins: u64,
        later_parameters: Vec<Setting>,
    },
}

impl LedgerTable {
    fn new(rules: LedgerRules, addresses: AddressForms, collateral: u64) -> LedgerTable {
        let LedgerRules { depth, step, first_height, controller } = rules;
        let collateral = (collateral != DEFAULT_COLLATERAL).then_some(collateral);
        LedgerTable { depth, step, first_height, controller, addresses, collateral }
    }

    fn collateral(&self) -> u64 {
        self.collateral.unwrap_or(DEFAULT_COLLATERAL)
    }

    fn rules(self) -> LedgerRules {
        let LedgerTable { depth, step, first_height, controller, .. } = self;
        LedgerRules { depth, step, first_height, controller }
    }
}

impl DefinedSource {
    /// Splits this into the values of the keys `source`, `addresses` and `collateral`.
    fn to_file_values(&self) -> (Source, AddressForms, u64) {
        match *self {
            DefinedSource::Members => (Source::Members, AddressForms::Hex, DEFAULT_COLLATERAL),
            DefinedSource::Ledger => (Source::Ledger, AddressForms::Hex, DEFAULT_COLLATERAL),
            DefinedSource::LedgerWithAllAddresses => {
                (Source::Ledger, AddressForms::All, DEFAULT_COLLATERAL)
            }
            DefinedSource::LedgerWithCollateral { has_all_addresses, coins } => {
                (Source::Ledger, address_forms(has_all_addresses), coins)
            }
            DefinedSource::WithRules { source, has_all_addresses, coins, .. } => {
                (source, address_forms(has_all_addresses), coins)
            }
        }
    }

    fn genesis_rules(&self) -> Result<Option<GenesisRules>, NetworkError> {
        let DefinedSource::WithRules { later_parameters, .. } = self else { return Ok(None) };
        let rules = GenesisRules::from_settings(later_parameters);
        if rules.defined_values() != *later_parameters {
            return Err(value_error("rules", "they need a newer version".to_owned()));
        }
        Ok(Some(rules))
    }
}

fn address_forms(has_all_addresses: bool) -> AddressForms {
    if has_all_addresses { AddressForms::All } else { AddressForms::Hex }
}

/// Whether the network with this id accepts `Bis1` addresses without saying so.
fn implies_all_addresses(id: Hash) -> bool {
    FOUNDERLESS_NETWORK_IDS.contains(&id.to_string().as_str())
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_hex(forms: &AddressForms) -> bool {
    *forms == AddressForms::Hex
}

const ORIGIN_FORMAT_HINT: &str =
    "origin: expected Unix seconds, or a date with time and zone, such as 2027-01-01T18:00:00Z";

/// Reads Unix seconds or a date. A date needs a time zone, so that all members read it alike.
fn deserialize_origin<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let seconds = match Value::deserialize(deserializer)? {
        Value::Integer(seconds) => Some(seconds),
        Value::Datetime(moment) => unix_seconds(moment),
        Value::String(text) => match text.parse() {
            Ok(seconds) => Some(seconds),
            Err(_) => text.parse().ok().and_then(unix_seconds),
        },
        Value::Float(_) | Value::Boolean(_) | Value::Array(_) | Value::Table(_) => None,
    };
    seconds
        .and_then(|seconds| u64::try_from(seconds).ok())
        .ok_or_else(|| Error::custom(ORIGIN_FORMAT_HINT))
}

/// Reads whole coins, also in quotes. A fraction is refused, since `1.000` may mean a thousand.
fn deserialize_collateral<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<u64>, D::Error> {
    let coins = match Value::deserialize(deserializer)? {
        Value::Integer(coins) => u64::try_from(coins).ok(),
        Value::String(text) => text.trim().parse().ok(),
        Value::Datetime(_)
        | Value::Float(_)
        | Value::Boolean(_)
        | Value::Array(_)
        | Value::Table(_) => None,
    };
    match coins {
        Some(coins) => Ok(Some(coins)),
        None => Err(Error::custom("collateral: expected whole coins, such as 1000")),
    }
}

/// Reads a list of hosts, or one string with commas between them.
fn deserialize_peers<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<HostPort>, D::Error> {
    let texts = deserialize_words(deserializer)
        .map_err(|_| Error::custom("peers: expected hosts in quotes"))?;
    HostPort::typed_list(&texts.join(",")).map_err(|why| Error::custom(format!("peers: {why}")))
}

/// Reads a list of texts, or one text with commas between them.
fn deserialize_words<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let texts: Option<Vec<&str>> = match &value {
        Value::Array(list) => list.iter().map(Value::as_str).collect(),
        single => single.as_str().map(|text| vec![text]),
    };
    let texts = texts.ok_or_else(|| Error::custom("expected a list of texts in quotes"))?;
    let words = texts.iter().flat_map(|text| text.split(',')).map(str::trim);
    Ok(words.filter(|word| !word.is_empty()).map(str::to_owned).collect())
}

fn unix_seconds(moment: Datetime) -> Option<i64> {
    let time = moment.time?;
    let days = days_since_1970(moment.date?);
    let offset = match moment.offset? {
        Offset::Z => 0,
        Offset::Custom { minutes } => i64::from(minutes),
    };
    let minutes = (days * 24 + i64::from(time.hour)) * 60 + i64::from(time.minute) - offset;
    Some(minutes * 60 + i64::from(time.second.unwrap_or(0)))
}

/// Years are counted from March here, so that a leap day is the last of its year.
fn days_since_1970(Date { year, month, day }: Date) -> i64 {
    let year = i64::from(year) - i64::from(month <= 2);
    let month = (i64::from(month) + 9) % 12;
    let days_of_years = year * 365 + year / 4 - year / 100 + year / 400;
    days_of_years + (153 * month + 2) / 5 + i64::from(day) - 719_469
}

#[cfg(test)]
mod tests;
