//! `network show|check|checkpoint`: what a network is, what is wrong with the file of one, and what to list in it.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::network::{
    Constants, Founder, LedgerRules, Listed, Network as Subject, Parameters, Source,
};
use hypernode_core::types::pow::AddressForms;
use serde::Serialize;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::choice;
use crate::cli::text::duration::words;
use crate::cli::text::output::Output;
use checkpoint::Checkpoint;
use new::New;
use review::Finding;

mod checkpoint;
mod new;
mod review;

/// Make a network, show one, or check the file of one.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "network")]
pub struct Network {
    #[argh(subcommand)]
    pub action: Action,
}

/// What to do with a network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub enum Action {
    New(New),
    Show(Show),
    Check(Check),
    Checkpoint(Checkpoint),
}

/// Show the parameters and founders of a network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub struct Show {
    /// main, test, or the path of a network file
    #[argh(option)]
    pub network: String,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// Check a network file: errors, and what is allowed but hardly meant, each with its line.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub struct Check {
    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the network file
    #[argh(positional)]
    pub file: PathBuf,
}

#[derive(Serialize)]
struct Report<'a> {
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
    /// Those that the network began with.
    parameters: Parameters,
    /// Null where the members decide who belongs to the network.
    ledger: Option<&'a LedgerRules>,
    /// Which addresses of the ledger can register; null without one.
    ledger_addresses: Option<AddressForms>,
}

/// A listed checkpoint.
#[derive(Serialize)]
struct ListedRow {
    index: u64,
    round: u64,
    height: u64,
    block: String,
    /// The identity that blocks name it by.
    id: String,
    /// How many voters it brings; null when they are those that the chain says.
    electorate: Option<usize>,
}

#[derive(Serialize)]
struct Verdict {
    file: PathBuf,
    valid: bool,
    /// Nodes whose files have the same id are on one network; null while the file is not valid.
    id: Option<String>,
    errors: Vec<Finding>,
    warnings: Vec<Finding>,
}

impl Network {
    /// Whether errors are to be JSON.
    pub fn json(&self) -> bool {
        match &self.action {
            Action::New(New { json, .. })
            | Action::Show(Show { json, .. })
            | Action::Check(Check { json, .. })
            | Action::Checkpoint(Checkpoint { json, .. }) => *json,
        }
    }

    /// Does it.
    pub fn run(self, out: &mut Output) -> Outcome {
        match self.action {
            Action::New(new) => new.run(out),
            Action::Show(show) => show.run(out),
            Action::Check(check) => check.run(out),
            Action::Checkpoint(checkpoint) => checkpoint.run(out),
        }
    }
}

impl Show {
    fn run(self, out: &mut Output) -> Outcome {
        let network = choice::load(&self.network)?;
        if self.json {
            out.json("network.show", &report(&network))?;
        } else {
            print(&network, out)?;
        }
        Ok(Exit::Done)
    }
}

impl Check {
    fn run(self, out: &mut Output) -> Outcome {
        let text = choice::read(&self.file)?;
        let (errors, warnings) = review::review(&text);
        let exit = if errors.is_empty() { Exit::Done } else { Exit::Configuration };
        if self.json {
            let network = Subject::parse(&text).ok();
            let verdict = Verdict {
                file: self.file,
                valid: errors.is_empty(),
                id: network.as_ref().map(|it| it.id().to_string()),
                errors,
                warnings,
            };
            out.json("network.check", &verdict)?;
            return Ok(exit);
        }
        let name = self.file.display();
        let style = out.style();
        let errors = errors.iter().map(|finding| (style.bad("error"), finding));
        let warnings = warnings.iter().map(|finding| (style.warn("warning"), finding));
        for (kind, finding) in errors.chain(warnings) {
            match finding.line {
                Some(line) => out.line(format_args!("{name}:{line}: {kind}: {finding}"))?,
                None => out.line(format_args!("{name}: {kind}: {finding}"))?,
            }
        }
        if let Ok(network) = Subject::parse(&text) {
            let (founders, id) = (network.founders.len(), network.id());
            out.line(format_args!(
                "{name}: valid: network {}, id {id}, founders: {founders}",
                network.name
            ))?;
        }
        Ok(exit)
    }
}

fn report(network: &Subject) -> Report<'_> {
    let clock = network.clock;
    Report {
        network: &network.name,
        id: network.id().to_string(),
        origin: clock.origin.0 / 1000,
        slot_seconds: clock.slot_ms / 1000,
        slots: clock.slots,
        seal_slots: clock.seal_slots,
        first_round: network.first_round.0,
        source: network.source,
        founders: &network.founders,
        checkpoints: network.checkpoints.iter().map(listed_row).collect(),
        constants: &network.constants,
        parameters: network.parameters,
        ledger: (network.source == Source::Ledger).then_some(&network.ledger),
        ledger_addresses: (network.source == Source::Ledger).then(|| network.address_forms()),
    }
}

fn listed_row(listed: &Listed) -> ListedRow {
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

fn print(network: &Subject, out: &mut Output) -> Result<(), Failure> {
    let clock = network.clock;
    let (slot, round) = (words(clock.slot_ms), words(clock.round_ms()));
    out.line(format_args!("name         {}", network.name))?;
    out.line(format_args!("id           {}", network.id()))?;
    out.line(format_args!("origin       {} (unix seconds)", clock.origin.0 / 1000))?;
    let (slots, seal_slots) = (clock.slots, clock.seal_slots);
    out.line(format_args!("round        {slots} + {seal_slots} slots of {slot}: {round}"))?;
    out.line(format_args!("first round  {}", network.first_round))?;
    if let Some(profile) = network.profile {
        out.line(format_args!("rules 2      for {}", profile.name()))?;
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
        let endpoint = founder.endpoint.map_or_else(String::new, |it| format!("  {it}"));
        out.line(format_args!("founder      {address}  weight {weight}{name}{endpoint}"))?;
    }
    for row in network.checkpoints.iter().map(listed_row) {
        let ListedRow { index, round, height, block, id, electorate } = row;
        let brings = electorate.map_or(String::new(), |count| format!("  brings {count} voters"));
        out.line(format_args!("checkpoint   {index}  {id}{brings}"))?;
        out.line(format_args!("             round {round}, block {height} {block}"))?;
    }
    let tables = [
        ("constants", toml::to_string(&network.constants)),
        ("parameters", toml::to_string(&network.parameters)),
    ];
    for (name, table) in tables {
        out.line(format_args!("\n[{name}]"))?;
        out.text(table.expect("they are plain data"))?;
    }
    if network.source == Source::Ledger {
        out.line("\n[ledger]")?;
        out.text(toml::to_string(&network.ledger).expect("they are plain data"))?;
        if network.address_forms() == AddressForms::All {
            out.line("addresses = \"all\"")?;
        }
    }
    Ok(())
}
