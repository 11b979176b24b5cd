//! The commands: arguments in, data on standard output, messages on standard error, an exit code back.
//!
//! No rule of the protocol lives here. Each group of the help is a folder, and each command a file
//! in it. They share how they read (`input`), write (`text`) and fail (`failure`, `exit`).
//!
//! May import: `shell`, `hypernode_sim`.

use std::ffi::OsString;

use argh::{ArgsInfo, EarlyExit, FromArgs};

use command_line::CommandLine;
pub use exit::Exit;
use failure::{Failure, Outcome};
use maintain::migrate::way_on;
use text::output::{Output, note};

mod chain;
mod command_line;
mod exit;
mod failure;
mod health;
pub mod input;
pub mod maintain;
mod members;
mod records;
mod start;
mod text;
mod tools;

// The paths of release 0.1.0, for programs that were written against it. Our own code uses the
// folders.
#[doc(hidden)]
pub use maintain::{sign_state, update};
#[doc(hidden)]
pub mod config {
    pub use super::input::config::*;
    pub use super::maintain::config as command;
}

/// A proof-of-stake masternode for small boards. Start with `hypernode devnet`: a private network on this machine.
#[derive(FromArgs, ArgsInfo, Debug)]
struct Arguments {
    #[argh(subcommand)]
    command: Command,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
enum Command {
    Devnet(start::devnet::Devnet),
    Invite(start::invite::Invite),
    Join(start::join::Join),
    Init(start::init::Init),
    Run(start::run::Run),
    Status(health::status::Status),
    Duties(health::duties::Duties),
    Replay(health::replay::Replay),
    Round(chain::round::Round),
    Members(members::command::Members),
    Outages(members::outages::Outages),
    Watch(health::watch::Watch),
    Page(health::page::Page),
    Token(maintain::token::Token),
    Rewards(members::rewards::Rewards),
    Write(records::write::Write),
    Read(records::read::Read),
    Stamp(records::stamp::Stamp),
    Verify(records::verify::Verify),
    Kv(records::kv::Kv),
    Gateway(records::gateway::Gateway),
    Peers(health::peers::Peers),
    Heights(chain::heights::Heights),
    Block(chain::block::Block),
    Blocks(chain::block::Blocks),
    Headers(chain::block::Headers),
    Seal(chain::seal::Seal),
    Mempool(chain::mempool::Mempool),
    Tx(chain::tx::Tx),
    Follow(chain::follow::Follow),
    Ping(chain::ping::Ping),
    Check(health::check::Check),
    Registry(members::registry::Registry),
    PowLedger(tools::pow_ledger::PowLedger),
    Address(chain::address::Address),
    Clock(chain::clock::Clock),
    Key(maintain::key::Key),
    Network(start::network::Network),
    Config(maintain::config::Config),
    Db(maintain::db::Db),
    Archive(maintain::archive::Archive),
    SignState(maintain::sign_state::SignState),
    Halt(maintain::halt::Halt),
    Update(maintain::update::Update),
    FirstBoot(maintain::first_boot::FirstBoot),
    Sim(tools::sim::Sim),
    Man(tools::man::Man),
    Completions(tools::completions::Completions),
    Version(tools::version::Version),
}

/// Runs the command that the arguments name; they come without the name of the program.
pub fn run(arguments: impl Iterator<Item = OsString>) -> Exit {
    let arguments: Result<Vec<String>, OsString> = arguments.map(OsString::into_string).collect();
    let Ok(arguments) = arguments else {
        note("hypernode: arguments are text in UTF-8");
        return Exit::Usage;
    };
    let arguments = with_home(arguments);
    let mut words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    // What everybody tries first.
    if let Some(first @ &mut ("--version" | "-V")) = words.first_mut() {
        *first = "version";
    }
    let line = CommandLine::read(Arguments::get_args_info(), &words);
    let parse = |words: &[&str]| Arguments::from_args(&["hypernode"], words);
    // What argh takes as it is typed keeps its meaning.
    let parsed = parse(&words).or_else(|early| match early.status {
        Ok(()) if !line.has_help_as_argument() => Err(early),
        Ok(()) | Err(()) => parse(&line.words()),
    });
    let mut out = Output::stdout();
    let (json, outcome) = match parsed {
        Ok(Arguments { command }) => {
            (command.json(), way_on::check(&line).and_then(|()| command.run(&mut out)))
        }
        Err(early) => (line.wants_json, without_command(&early, &line, &mut out)),
    };
    // What was written before a failure is data too.
    let outcome = outcome.and_then(|exit| out.flush().map(|()| exit));
    outcome.unwrap_or_else(|failure| tell(&failure, json, &mut out))
}

/// Puts the home directory in the place of `~`, but not into the text of a record, a key or a value.
fn with_home(mut arguments: Vec<String>) -> Vec<String> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if !words.iter().any(|word| word.contains("~/")) {
        return arguments;
    }
    let is_text = matches!(
        CommandLine::read(Arguments::get_args_info(), &words).command()[..],
        ["write"] | ["kv", _]
    );
    let names_node = |word: &str| word.starts_with("--config") || word.starts_with("--api");
    for at in 0..arguments.len() {
        if !is_text
            || names_node(&arguments[at])
            || at > 0 && matches!(&*arguments[at - 1], "--config" | "--api")
        {
            if let Some(word) = input::home::in_argument(&arguments[at]) {
                arguments[at] = word;
            }
        }
    }
    arguments
}

/// Help was asked for, or the arguments make no sense.
fn without_command(early: &EarlyExit, line: &CommandLine<'_>, out: &mut Output) -> Outcome {
    let (text, command) = (early.output.trim_end(), line.command());
    if early.status.is_ok() {
        let text = if command.is_empty() { &tools::help::text() } else { text };
        return out.line(text).map(|()| Exit::Done);
    }
    let help = match command.first() {
        Some(&"write") if text.contains("argument: -") => {
            "put -- before a text that begins with a dash: hypernode write -- -5.3".to_owned()
        }
        Some(&"kv") if text.contains("argument: -") && !text.contains("argument: --") => {
            "put -- before a key or value that begins with a dash: hypernode kv put -- cellar -5.3"
                .to_owned()
        }
        Some(_) => format!("see `hypernode {} --help`", command.join(" ")),
        None => "see `hypernode --help`".to_owned(),
    };
    let message = match command.is_empty() && line.last_argument().is_none() {
        true => "expected a command".to_owned(),
        false => complaint(text),
    };
    Err(Failure::new(Exit::Usage, "usage", message).action(help))
}

/// What argh complains about, in our words where its own go round in circles.
fn complaint(text: &str) -> String {
    let invalid = text.strip_prefix("Error parsing ").and_then(|rest| {
        let (kind, rest) = rest.split_once(" '")?;
        let (name, why) = rest.split_once('\'')?;
        let (_, why) = why.split_once("': ")?;
        matches!(kind, "option" | "positional argument").then(|| format!("{name}: {why}"))
    });
    let commands = text.strip_prefix("One of the following subcommands must be present:");
    let missing = commands.map(|names| {
        let names: Vec<&str> = names.split_whitespace().filter(|name| *name != "help").collect();
        format!("expected a command: {}", names.join(", "))
    });
    invalid.or(missing).unwrap_or_else(|| {
        let mut letters = text.strip_suffix("'.").map_or(text, |_| &text[..text.len() - 1]).chars();
        letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
    })
}

fn tell(failure: &Failure, json: bool, out: &mut Output) -> Exit {
    let exit = failure.exit();
    if exit == Exit::Done {
        return exit;
    }
    if json {
        // A reader that has gone does not change how the command ended.
        let _ = out.line(failure.json()).and_then(|()| out.flush());
    } else {
        let _ = out.flush();
        note(failure.line());
    }
    exit
}

impl Command {
    /// Whether the command answers in JSON, errors too.
    fn json(&self) -> bool {
        match self {
            Command::Devnet(devnet) => devnet.json,
            Command::Invite(invite) => invite.json,
            Command::Join(join) => join.json,
            Command::Init(init) => init.json,
            Command::Run(_)
            | Command::Gateway(_)
            | Command::FirstBoot(_)
            | Command::Man(_)
            | Command::Completions(_) => false,
            Command::Status(status) => status.json,
            Command::Duties(duties) => duties.json,
            Command::Replay(replay) => replay.json,
            Command::Round(round) => round.json,
            Command::Members(members) => members.json,
            Command::Outages(outages) => outages.json,
            Command::Watch(watch) => watch.json,
            Command::Page(page) => page.json,
            Command::Token(token) => token.json(),
            Command::Rewards(rewards) => rewards.json,
            Command::Write(write) => write.json,
            Command::Read(read) => read.json,
            Command::Stamp(stamp) => stamp.json,
            Command::Verify(verify) => verify.json,
            Command::Kv(kv) => kv.json(),
            Command::Peers(peers) => peers.json,
            Command::Heights(heights) => heights.json,
            Command::Block(block) => block.json,
            Command::Blocks(blocks) => blocks.json,
            Command::Headers(headers) => headers.json,
            Command::Seal(seal) => seal.json,
            Command::Mempool(mempool) => mempool.json,
            Command::Tx(tx) => tx.json,
            Command::Follow(_) => true,
            Command::Ping(ping) => ping.json,
            Command::Check(check) => check.json,
            Command::Registry(registry) => registry.json(),
            Command::PowLedger(pow_ledger) => pow_ledger.json(),
            Command::Address(address) => address.json,
            Command::Clock(clock) => clock.json,
            Command::Key(key) => key.json(),
            Command::Network(network) => network.json(),
            Command::Config(config) => config.json(),
            Command::Db(db) => db.json(),
            Command::Archive(archive) => archive.json(),
            Command::SignState(sign_state) => sign_state.json(),
            Command::Halt(halt) => halt.json(),
            Command::Update(update) => update.json(),
            Command::Sim(sim) => sim.json,
            Command::Version(version) => version.json,
        }
    }

    fn run(self, out: &mut Output) -> Outcome {
        match self {
            Command::Devnet(devnet) => devnet.run(out),
            Command::Invite(invite) => invite.run(out),
            Command::Join(join) => join.run(out),
            Command::Init(init) => init.run(out),
            Command::Run(run) => run.run(),
            Command::Status(status) => status.run(out),
            Command::Duties(duties) => duties.run(out),
            Command::Replay(replay) => replay.run(out),
            Command::Round(round) => round.run(out),
            Command::Members(members) => members.run(out),
            Command::Outages(outages) => outages.run(out),
            Command::Watch(watch) => watch.run(out),
            Command::Page(page) => page.run(out),
            Command::Token(token) => token.run(out),
            Command::Rewards(rewards) => rewards.run(out),
            Command::Write(write) => write.run(out),
            Command::Read(read) => read.run(out),
            Command::Stamp(stamp) => stamp.run(out),
            Command::Verify(verify) => verify.run(out),
            Command::Kv(kv) => kv.run(out),
            Command::Gateway(gateway) => gateway.run(),
            Command::Peers(peers) => peers.run(out),
            Command::Heights(heights) => heights.run(out),
            Command::Block(block) => block.run(out),
            Command::Blocks(blocks) => blocks.run(out),
            Command::Headers(headers) => headers.run(out),
            Command::Seal(seal) => seal.run(out),
            Command::Mempool(mempool) => mempool.run(out),
            Command::Tx(tx) => tx.run(out),
            Command::Follow(follow) => follow.run(out),
            Command::Ping(ping) => ping.run(out),
            Command::Check(check) => check.run(out),
            Command::Registry(registry) => registry.run(out),
            Command::PowLedger(pow_ledger) => pow_ledger.run(out),
            Command::Address(address) => address.run(out),
            Command::Clock(clock) => clock.run(out),
            Command::Key(key) => key.run(out),
            Command::Network(network) => network.run(out),
            Command::Config(config) => config.run(out),
            Command::Db(db) => db.run(out),
            Command::Archive(archive) => archive.run(out),
            Command::SignState(sign_state) => sign_state.run(out),
            Command::Halt(halt) => halt.run(out),
            Command::Update(update) => update.run(out),
            Command::FirstBoot(first_boot) => first_boot.run(out),
            Command::Sim(sim) => sim.run(out),
            Command::Man(man) => man.run(out),
            Command::Completions(completions) => completions.run(out),
            Command::Version(version) => version.run(out),
        }
    }
}
