//! `network`: creates or shows a network, checks its file, sets up its servers, or computes a
//! checkpoint for it.

use std::collections::BTreeSet;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::{
    Constants, Founder, GenesisRules, LedgerReader, LedgerRules, Listed, Network as Definition,
    Parameter, Parameters, Source,
};
use hypernode_core::types::pow::{AddressForms, Coin};
use hypernode_node::api_types::ListingDocument;
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;
use hypernode_units::number::parse_unsigned;
use serde::Serialize;

use check::Check;
use line::Line;
use new::New;
use restart::Restart;
use serve::Serve;
use trust::Trust;

mod check;
mod clock_check;
mod keeper;
mod launch_check;
mod ledger_check;
pub(super) mod line;
pub(super) mod new;
mod restart;
mod review;
mod serve;
mod trust;

/// Make a network, show one, or check the file of one.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "network")]
pub(crate) struct Network {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
#[allow(clippy::large_enum_variant, reason = "there is one value, and argh takes no box")]
pub(crate) enum Action {
    New(New),
    Serve(Serve),
    Line(Line),
    Show(Show),
    Check(Check),
    Checkpoint(Checkpoint),
    Restart(Restart),
    Trust(Trust),
}

/// Show the parameters and founders of a network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub(crate) struct Show {
    /// the path of a network file; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,
}

/// Print a checkpoint for the network file, with new voters: the way out when more than a third of
/// the weight is gone for good. A running node computes it from its chain.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "checkpoint")]
pub(crate) struct Checkpoint {
    /// its block is the last one up to the end of this round; what is above it is lost
    #[argh(option, from_str_fn(parse_unsigned))]
    pub round: u64,

    /// its voters are the active members that a block has shown since this round
    #[argh(option, from_str_fn(parse_unsigned))]
    pub seen_since: u64,

    /// another value for a parameter that does harm, such as messages_max=900; may be given again
    #[argh(option)]
    pub parameter: Vec<String>,
}

#[derive(Serialize)]
struct NetworkReport<'a> {
    network: &'a str,
    id: String,
    origin: u64,
    slot_seconds: u64,
    slots: u32,
    seal_slots: u32,
    first_round: u64,
    source: Source,
    founders: &'a [Founder],
    checkpoints: Vec<ListedRow>,
    constants: &'a Constants,
    /// The parameters at genesis. Votes may have changed them since.
    parameters: Parameters,
    /// Null if the file is of the older form.
    rules: Option<GenesisRules>,
    /// Null where the members decide who belongs to the network.
    ledger: Option<&'a LedgerRules>,
    /// Which addresses of the ledger can register; null without one.
    ledger_addresses: Option<AddressForms>,
    /// The coins to hold for each unit of weight; null without a ledger.
    collateral: Option<u64>,
    readers: &'a [LedgerReader],
    restart_keys: &'a [PublicKey],
    /// The number of the trust list that the file stands for, or 0. A node may follow a later one.
    trust_list: u32,
    register_with: Option<&'a str>,
    coin: Option<String>,
}

/// A checkpoint that the network file lists.
#[derive(Serialize)]
struct ListedRow {
    index: SealIndex,
    round: u64,
    height: u64,
    block: String,
    /// The id by which blocks refer to the checkpoint.
    id: String,
    /// The number of voters that the checkpoint appoints, or null if it keeps those of the chain.
    electorate: Option<usize>,
}

impl Network {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::New(new) => new.run(global, out),
            Action::Serve(serve) => serve.run(global, out),
            Action::Line(line) => line.run(global, out),
            Action::Show(show) => show.run(global, out),
            Action::Check(check) => check.run(global, out),
            Action::Checkpoint(checkpoint) => checkpoint.run(global, out),
            Action::Restart(restart) => restart.run(global, out),
            Action::Trust(trust) => trust.run(global, out),
        }
    }
}

impl Show {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let network = global.network_in_force(self.network.as_deref())?;
        if global.json {
            out.json("network.show", &report(&network))?;
        } else {
            print(&network, out)?;
        }
        Ok(Exit::Done)
    }
}

fn report(network: &Definition) -> NetworkReport<'_> {
    let clock = network.clock;
    NetworkReport {
        network: &network.name,
        id: network.id().to_string(),
        origin: clock.origin.0 / 1000,
        slot_seconds: clock.slot_ms / 1000,
        slots: clock.slots,
        seal_slots: clock.seal_slots,
        first_round: network.first_round.0,
        source: network.source,
        founders: &network.founders,
        checkpoints: network.checkpoints.iter().map(checkpoint_row).collect(),
        constants: &network.constants,
        parameters: network.parameters,
        rules: network.genesis_rules(),
        ledger: (network.source == Source::Ledger).then_some(&network.ledger),
        ledger_addresses: (network.source == Source::Ledger).then(|| network.address_forms()),
        collateral: (network.source == Source::Ledger).then(|| network.collateral()),
        readers: network.readers(),
        restart_keys: network.restart_keys(),
        trust_list: network.list_number(),
        register_with: network.register_command(),
        coin: Coin::of(network).map(Coin::to_string),
    }
}

fn checkpoint_row(listed: &Listed) -> ListedRow {
    let checkpoint = &listed.checkpoint;
    ListedRow {
        index: checkpoint.index,
        round: checkpoint.round.0,
        height: checkpoint.height.0,
        block: checkpoint.block.0.to_string(),
        id: checkpoint.id().to_string(),
        electorate: listed.voters.as_ref().map(Vec::len),
    }
}

fn print(network: &Definition, out: &mut Output) -> Result<(), CommandError> {
    let clock = network.clock;
    let slot = words(clock.slot_ms);
    let round = words(clock.round_ms());
    out.line(format_args!("name         {}", network.name))?;
    out.line(format_args!("id           {}", network.id()))?;
    out.line(format_args!("origin       {}", format_to_second(clock.origin)))?;
    let slots = clock.slots;
    let seal_slots = clock.seal_slots;
    out.line(format_args!("round        {slots} + {seal_slots} slots of {slot}: {round}"))?;
    out.line(format_args!("first round  {}", network.first_round))?;
    if let Some(profile) = network.profile {
        out.line(format_args!("kind         {}", profile.name()))?;
    }

    let source = match network.source {
        Source::Members => "the founders, and whom the members admit",
        Source::Ledger => "the PoW ledger",
    };
    out.line(format_args!("registry     {source}"))?;
    if network.founders.is_empty() {
        out.line("founders     none: not launched yet")?;
    }
    for founder in &network.founders {
        let address = network.address_of(&founder.public_key);
        let weight = founder.weight;
        let name = founder.name.map_or_else(String::new, |name| format!("  {name}"));
        let endpoint =
            founder.endpoint.map_or_else(String::new, |endpoint| format!("  {endpoint}"));
        out.line(format_args!("founder      {address}  weight {weight}{name}{endpoint}"))?;
    }

    for reader in network.readers() {
        out.line(format_args!("reader       {reader}"))?;
    }
    for key in network.restart_keys() {
        out.line(format_args!("restart key  {key}"))?;
    }
    if !network.restart_keys().is_empty() {
        let number = network.list_number();
        out.line(format_args!(
            "trust list   {number}; `hypernode network trust` shows the node's newest"
        ))?;
    }

    if let Some(coin) = Coin::of(network) {
        out.line(format_args!("coin         {coin}"))?;
    }
    if let Some(command) = network.register_command() {
        out.verbatim(format_args!("to register  {command}"))?;
    }

    for row in network.checkpoints.iter().map(checkpoint_row) {
        let ListedRow { index, round, height, block, id, electorate } = row;
        let brings = electorate.map_or(String::new(), |count| format!("  brings {count} voters"));
        out.line(format_args!("checkpoint   {index}  {id}{brings}"))?;
        out.line(format_args!("             round {round}, block {height} {block}"))?;
    }

    let tables = [
        ("constants", toml::to_string(&network.constants)),
        ("parameters", toml::to_string(&network.parameters)),
    ];
    let rules = network.genesis_rules().map(|rules| ("rules", toml::to_string(&rules)));
    for (name, table) in rules.into_iter().chain(tables) {
        out.line(format_args!("\n[{name}]"))?;
        out.text(table.expect("they are plain data"))?;
    }

    if network.source == Source::Ledger {
        out.line("\n[ledger]")?;
        out.text(toml::to_string(&network.ledger).expect("they are plain data"))?;
        out.line(format_args!("collateral = {}", network.collateral()))?;
        if network.address_forms() == AddressForms::All {
            out.line("addresses = \"all\"")?;
        }
    }
    Ok(())
}

impl Checkpoint {
    /// Prints the checkpoint as TOML, to be appended to the network file.
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let Checkpoint { round, seen_since, .. } = self;
        let mut path = format!("/v1/checkpoint?round={round}&seen_since={seen_since}");
        let mut named = BTreeSet::new();
        for setting in &self.parameter {
            let name = setting.split_once('=').map_or(setting.as_str(), |(name, _)| name);
            let is_new = named.insert(name);
            if !is_new {
                return Err(CommandError::usage(format!("--parameter names {name} twice")));
            }
            let is_setting = setting.split_once('=').is_some_and(|(name, value)| {
                Parameter::named(name).is_some() && value.parse::<u32>().is_ok()
            });
            if !is_setting {
                let names = Parameter::ALL.map(Parameter::name).join(", ");
                let message =
                    format!("--parameter {setting}: expected NAME=NUMBER; there are {names}");
                return Err(CommandError::usage(message));
            }
            path += &format!("&{setting}");
        }

        if global.json {
            return api.fetch_and_print(&path, out);
        }

        let listing: ListingDocument = api.fetch_json(&path)?;
        let ListingDocument { index, id, electorate, toml, .. } = listing;
        let voters = electorate.len();
        out.verbatim(format_args!("# seal {index}, id {id}, voters: {voters}"))?;
        out.verbatim(toml.trim_end())?;
        Ok(Exit::Done)
    }
}
