//! The commands: arguments in, data on standard output, messages on standard error, an exit code
//! back.
//!
//! Each group of the help is a folder, and each command a file in it. Rules of the protocol are in
//! the core, and jobs that run unattended are in `services`.

use std::ffi::OsString;

use argh::{ArgsInfo, CommandInfoWithArgs, EarlyExit, FromArgs, SubCommandInfo};
use hypernode_cli_support::error::{CommandError, CommandResult};
pub use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::home;
use hypernode_cli_support::side_command::Invocation;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_units::date;

use crate::side_products::{SIDE_PRODUCTS, left_out};
use command_line::CommandLine;
use maintain::migrate;
use tools::suggest::suggest;

mod chain;
mod command_line;
mod fallback;
mod freshness;
pub(crate) mod health;
mod input;
pub mod maintain;
mod member_names;
mod members;
pub(crate) mod records;
mod start;
mod taken_options;
mod tools;

/// A proof-of-stake masternode for small boards. Start with `hypernode devnet`: a private network
/// on this machine.
#[derive(FromArgs, ArgsInfo, Debug)]
struct Arguments {
    #[argh(subcommand)]
    command: Command,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
#[allow(clippy::large_enum_variant, reason = "only one exists")]
enum Command {
    Devnet(start::devnet::Devnet),
    Invite(start::invite::Invite),
    Join(start::join::Join),
    Setup(start::setup::Setup),
    Init(start::init::Init),
    Run(start::run::Run),
    Status(health::status::StatusCommand),
    Maintainer(health::maintainer::Maintainer),
    Duties(health::duties::Duties),
    Replay(health::replay::Replay),
    Round(chain::round::Round),
    Members(members::command::Members),
    Outages(members::outages::Outages),
    Watch(health::watch::Watch),
    Page(health::page::Page),
    Token(maintain::token::Token),
    Rewards(members::rewards::Rewards),
    Payouts(members::payouts::Payouts),
    Notice(members::notice::Notice),
    Write(records::write::Write),
    Read(records::read::Read),
    Stamp(records::stamp::Stamp),
    Verify(records::verify::Verify),
    Peers(health::peers::Peers),
    Reconnect(health::reconnect::Reconnect),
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
    Repair(maintain::repair::Repair),
    Archive(maintain::archive::Archive),
    SignState(maintain::sign_state::SignState),
    Halt(maintain::halt::Halt),
    Update(maintain::update::UpdateCommand),
    FirstBoot(maintain::first_boot::FirstBoot),
    Man(tools::man::Man),
    Completions(tools::completions::Completions),
    Version(tools::version::Version),
}

/// Runs the command that the arguments name; they come without the name of the program.
pub fn run(arguments: impl Iterator<Item = OsString>) -> Exit {
    let arguments: Result<Vec<String>, OsString> = arguments.map(OsString::into_string).collect();
    let Ok(arguments) = arguments else {
        print_stderr("hypernode: arguments are text in UTF-8");
        return Exit::Usage;
    };

    let arguments = join_printed_times(expand_home(arguments));
    let mut words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    // People expect these options to work, although `version` is a command here.
    if let Some(first) = words.first_mut()
        && matches!(*first, "--version" | "-V")
    {
        *first = "version";
    }

    let mut out = Output::stdout();
    if matches!(
        words[..],
        ["help" | "--help" | "-h", "--all" | "-a" | "all", ..] | ["--all", "--help"]
    ) {
        let printed = out.line(tools::help::full_text()).and_then(|()| out.flush());
        return match printed {
            Ok(()) => Exit::Done,
            Err(failure) => report_failure(&failure, false, &mut out),
        };
    }

    // The line is read before argh sees it, and again after each step that changes its words.
    let mut line = CommandLine::read(command_tree(), &words);
    let asks_devnet = fallback::asks_devnet(&line);
    if asks_devnet {
        words = [&["--config", fallback::DEVNET_NODE], &words[..]].concat();
        line = CommandLine::read(command_tree(), &words);
    }

    let names = member_names::read(&line, out.is_terminal());
    if !line.wants_json {
        out.write_for_people(names.clone());
    }
    let words = member_names::replace_by_addresses(&words, &line, &names);
    let line = CommandLine::read(command_tree(), &words);

    // The words are reordered only if argh does not accept them as typed. An early exit with the
    // status `Ok` means that argh has found a request for help.
    let parsed = parse(&words).or_else(|early| match early.status {
        Ok(()) if !line.has_help_as_argument() => Err(early),
        Ok(()) | Err(()) => parse(&line.words_in_argh_order()),
    });
    let parsed = parsed.and_then(|command| Ok((command, GlobalOptions::parse(&line.global)?)));

    let (json, outcome) = match parsed {
        Ok((command, global)) => {
            let json = line.wants_json || line.command_words() == ["follow"];
            if asks_devnet {
                let node = fallback::DEVNET_NODE;
                print_stderr(format_args!("asking {node}; name another node with --config"));
            }

            let outcome =
                migrate::refuse_old_files(&line).and_then(|()| command(&global, &mut out));
            let outcome = freshness::add_caveat(outcome, &line.command_words(), &global, &mut out);
            let outcome = outcome.map_err(|failure| fallback::point_to_devnet(failure, &line));
            let config = if global.api.is_none() { global.config() } else { None };
            let outcome = outcome.map_err(|failure| fallback::name_start_command(failure, config));
            (json, outcome.map_err(|failure| suggest_for_unknown_member(failure, &line)))
        }
        Err(early) => (line.wants_json, help_or_usage_error(&early, &line, &mut out)),
    };

    // What was written before a failure is data too.
    let outcome = outcome.and_then(|exit| out.flush().map(|()| exit));
    outcome.unwrap_or_else(|failure| report_failure(&failure, json, &mut out))
}

/// All commands with their options, those of the side products too.
fn command_tree() -> CommandInfoWithArgs {
    let mut tree = Arguments::get_args_info();
    for side in SIDE_PRODUCTS.commands {
        tree.commands.push(SubCommandInfo { name: side.name, command: (side.info)() });
    }
    tree
}

/// Has argh read the words, as those of a side product's command or else of our own.
fn parse(words: &[&str]) -> Result<Invocation, EarlyExit> {
    // argh turns `help COMMAND` into `COMMAND help`, but only for the commands that it knows.
    let (name, rest) = match words {
        ["help" | "--help", name, rest @ ..] => (*name, [&["help"], rest].concat()),
        [name, rest @ ..] => (*name, rest.to_vec()),
        [] => ("", Vec::new()),
    };
    if let Some(command) = SIDE_PRODUCTS.find_command(name) {
        return (command.parse)(&rest);
    }

    let Arguments { command } = Arguments::from_args(&["hypernode"], words)?;
    Ok(Box::new(|global, out| command.run(global, out)))
}

/// Expands `~` in the arguments, except in the text of a record, a key or a value.
fn expand_home(mut arguments: Vec<String>) -> Vec<String> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if !words.iter().any(|word| word.contains("~/")) {
        return arguments;
    }

    let command = CommandLine::read(command_tree(), &words).command_words();
    let is_text = command == ["write"] || SIDE_PRODUCTS.syntax(&command).dash_advice.is_some();

    for at in 0..arguments.len() {
        let follows_node_option = at > 0 && matches!(&*arguments[at - 1], "--config" | "--api");
        let names_node = arguments[at].starts_with("--config")
            || arguments[at].starts_with("--api")
            || follows_node_option;
        if (!is_text || names_node)
            && let Some(word) = home::expand_argument(&arguments[at])
        {
            arguments[at] = word;
        }
    }
    arguments
}

/// Joins the two words of a printed time that was pasted after an option without quotes.
fn join_printed_times(arguments: Vec<String>) -> Vec<String> {
    let options = ["--at", "--from", "--last", "--mute", "--since", "--start", "--to", "--until"];
    let mut joined: Vec<String> = Vec::new();
    for word in arguments {
        let may_be_time = word.contains(':') && !joined.iter().any(|earlier| earlier == "--");
        match &mut joined[..] {
            [.., option, day]
                if may_be_time
                    && options.contains(&option.as_str())
                    && date::parse_unix_range(&format!("{day} {word}")).is_some() =>
            {
                *day = format!("{day} {word}")
            }
            _ => joined.push(word),
        }
    }
    joined
}

/// Prints the help, or reports a usage error, when argh has not returned a command.
fn help_or_usage_error(
    early: &EarlyExit,
    line: &CommandLine<'_>,
    out: &mut Output,
) -> CommandResult {
    let text = early.output.trim_end();
    let command = line.command_words();

    // argh also exits early for `--help`, and then its status is `Ok`.
    if early.status.is_ok() {
        let text = if command.is_empty() {
            tools::help::SHORT_TEXT.to_owned()
        } else {
            taken_options::add_to_help(&command, text)
        };
        return out.line(text).map(|()| Exit::Done);
    }

    let unknown = text.strip_prefix("Unrecognized argument: ");
    if command.is_empty()
        && let Some(name) = unknown
        && SIDE_PRODUCTS.missing_commands.contains(&name)
    {
        return Err(left_out::failure(name));
    }

    let is_dash_in_text = text.contains("argument: -") && !text.contains("argument: --");
    let dash_advice = SIDE_PRODUCTS.syntax(&command).dash_advice;
    let help = match command.first() {
        _ if is_dash_in_text && let Some(advice) = dash_advice => advice.to_owned(),
        Some(&"write") if text.contains("argument: -") => {
            "put -- before a text that begins with a dash: hypernode write -- -5.3".to_owned()
        }
        Some(_) => format!("see `hypernode {} --help`", command.join(" ")),
        None => "see `hypernode --help`".to_owned(),
    };
    let help = unknown.and_then(|word| suggest_for_unknown_word(word, line)).unwrap_or(help);

    let message = if command.is_empty() && line.last_argument().is_none() {
        "expected a command".to_owned()
    } else {
        reword_usage_error(text)
    };
    Err(CommandError::new(Exit::Usage, "usage", message).action(help))
}

fn suggest_for_unknown_word(word: &str, line: &CommandLine<'_>) -> Option<String> {
    let (command, first) = line.locate(word);
    // In `members admitt ben`, argh takes the typo for a name and complains about the next word.
    if command == ["members"] && !word.starts_with('-') {
        return suggest(&command, first.unwrap_or(word));
    }
    suggest(&command, word)
}

/// `members` takes a mistyped subcommand for a name, so only the node's answer reveals the typo.
fn suggest_for_unknown_member(failure: CommandError, line: &CommandLine<'_>) -> CommandError {
    let is_unknown = failure.has_code("no_member") && line.command_words() == ["members"];
    if is_unknown
        && let Some(name) = line.last_argument()
        && let Some(advice) = suggest(&["members"], name)
    {
        return failure.action(advice);
    }
    failure
}

/// Shortens an error message of argh, and puts it into the style of our own.
fn reword_usage_error(text: &str) -> String {
    if let Some(message) = reword_invalid_value(text) {
        return message;
    }
    if let Some(names) = text.strip_prefix("One of the following subcommands must be present:") {
        let names: Vec<&str> = names.split_whitespace().filter(|name| *name != "help").collect();
        return format!("expected a command: {}", names.join(", "));
    }

    let text = if text.ends_with("'.") { &text[..text.len() - 1] } else { text };
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_lowercase().chain(letters).collect(),
        None => String::new(),
    }
}

/// `NAME: WHY`, if argh's message is about the value of an option or of an argument.
fn reword_invalid_value(text: &str) -> Option<String> {
    let (kind, rest) = text.strip_prefix("Error parsing ")?.split_once(" '")?;
    let (name, rest) = rest.split_once('\'')?;
    let (_, why) = rest.split_once("': ")?;
    matches!(kind, "option" | "positional argument").then(|| format!("{name}: {why}"))
}

fn report_failure(failure: &CommandError, json: bool, out: &mut Output) -> Exit {
    let exit = failure.exit();
    if exit == Exit::Done {
        return exit;
    }
    if json {
        // A reader that has gone does not change how the command ended.
        let _ = out.verbatim(failure.json()).and_then(|()| out.flush());
    } else {
        let _ = out.flush();
        print_stderr(failure.line());
    }
    exit
}

impl Command {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self {
            Command::Devnet(command) => command.run(global, out),
            Command::Invite(command) => command.run(global, out),
            Command::Join(command) => command.run(global, out),
            Command::Setup(command) => command.run(out),
            Command::Init(command) => command.run(global, out),
            Command::Run(command) => command.run(global),
            Command::Status(command) => command.run(global, out),
            Command::Maintainer(command) => command.run(global, out),
            Command::Duties(command) => command.run(global, out),
            Command::Replay(command) => command.run(global, out),
            Command::Round(command) => command.run(global, out),
            Command::Members(command) => command.run(global, out),
            Command::Outages(command) => command.run(global, out),
            Command::Watch(command) => command.run(global, out),
            Command::Page(command) => command.run(global, out),
            Command::Token(command) => command.run(global, out),
            Command::Rewards(command) => command.run(global, out),
            Command::Payouts(command) => command.run(global, out),
            Command::Notice(command) => command.run(global, out),
            Command::Write(command) => command.run(global, out),
            Command::Read(command) => command.run(global, out),
            Command::Stamp(command) => command.run(global, out),
            Command::Verify(command) => command.run(global, out),
            Command::Peers(command) => command.run(global, out),
            Command::Reconnect(command) => command.run(global, out),
            Command::Heights(command) => command.run(global, out),
            Command::Block(command) => command.run(global, out),
            Command::Blocks(command) => command.run(global, out),
            Command::Headers(command) => command.run(global, out),
            Command::Seal(command) => command.run(global, out),
            Command::Mempool(command) => command.run(global, out),
            Command::Tx(command) => command.run(global, out),
            Command::Follow(command) => command.run(global, out),
            Command::Ping(command) => command.run(global, out),
            Command::Check(command) => command.run(global, out),
            Command::Registry(command) => command.run(global, out),
            Command::PowLedger(command) => command.run(global, out),
            Command::Address(command) => command.run(global, out),
            Command::Clock(command) => command.run(global, out),
            Command::Key(command) => command.run(global, out),
            Command::Network(command) => command.run(global, out),
            Command::Config(command) => command.run(out),
            Command::Repair(command) => command.run(global, out),
            Command::Db(command) => command.run(global, out),
            Command::Archive(command) => command.run(global, out),
            Command::SignState(command) => command.run(out),
            Command::Halt(command) => command.run(global, out),
            Command::Update(command) => command.run(out),
            Command::FirstBoot(command) => command.run(out),
            Command::Man(command) => command.run(out),
            Command::Completions(command) => command.run(out),
            Command::Version(command) => command.run(global, out),
        }
    }
}
