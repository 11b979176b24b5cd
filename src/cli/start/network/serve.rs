//! `network serve`: one command that makes this machine a server of a coin's network.

use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::join_target::JoinTarget;
use hypernode_cli_support::input::{file, secret};
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr, shell_quote};
use hypernode_core::contract::status::LedgerState;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::{ClockSource, Network};
use hypernode_node::disk::key_file::KEY_FILE_BYTES_MAX;
use hypernode_node::host::clock::{SystemClock, sleep};
use hypernode_node::settings::contact::parse_contact;
use hypernode_services::new_node::{absolute, contact_warning};
use hypernode_services::server::coin_node::CoinNode;
use hypernode_services::server::{LedgerSource, Server, ServerOptions, ServerOutcome};
use hypernode_units::date;
use serde::Serialize;

use super::check::{Check, Verdict};
use super::launch_check::launch_time;
use crate::cli::input::contact;

const POLL_PAUSE: Duration = Duration::from_millis(100);
/// A node opens its ledger as soon as it has started.
const POLLS_MAX: usize = 50;

/// Make this machine a server of a coin's network: write its ledger, check the launch, switch
/// updates on, and start the node. It needs the package and sudo, and may be run again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "serve")]
pub(crate) struct Serve {
    /// for one of Bitcoin's relatives: the user that the coin's node runs as
    #[argh(option)]
    pub coin_user: Option<String>,
    /// with --coin-user: the coin's node, as HOST:PORT; by default the coin's usual port
    #[argh(option)]
    pub rpc: Option<String>,
    /// with --coin-user: that node's .conf or .cookie; by default the one in that user's home
    #[argh(option)]
    pub cookie: Option<PathBuf>,
    /// for any other coin: the file of its PoW ledger
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// to replace a dead server: the backup of its key, or - for standard input
    #[argh(option)]
    pub key: Option<PathBuf>,

    /// where you are told when this node fails: a mail address, or a page such as
    /// https://ntfy.sh/a-long-name. Without it you are asked, which keeps it out of the history
    #[argh(option, from_str_fn(parse_contact))]
    pub contact: Option<Contact>,

    /// the join line, or the path of the network file
    #[argh(positional)]
    pub line: String,
}

#[derive(Serialize)]
struct ServeDocument {
    /// Null if the check has kept the node from starting.
    server: Option<ServerOutcome>,
    /// What `network check` says.
    check: Verdict,
}

impl Serve {
    pub(super) fn run(mut self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if global.config.is_some() {
            return Err(CommandError::usage("this command sets up the installed node")
                .action("leave out --config"));
        }
        let JoinTarget::Public(network) = JoinTarget::given(std::slice::from_ref(&self.line))?
        else {
            return Err(CommandError::usage("this is a friend's invitation")
                .action("give it to `hypernode join`"));
        };
        let options = ServerOptions {
            ledger: self.ledger_source()?,
            saved_key: self.key.as_deref().map(read_key).transpose()?,
            contact: self.contact.clone(),
        };

        let mut server = Server::plan((*network).clone(), options)?;
        if self.contact.is_none() && server.is_new() && !global.json {
            self.contact = contact::ask(out)?;
            server.set_contact(self.contact.clone());
        }
        server.prepare_ledger()?;
        let file = server.write_network_file()?;

        let ledger = Some(server.ledger().to_owned());
        let mut check = Check { ledger, strict: false, file: Some(file.clone()) }.judge(global)?;
        check.apply_to_server();
        if !global.json {
            check.print(out)?;
            out.flush()?;
        }

        let server = if check.passes() {
            let outcome = server.start(&file)?;
            require_ledger_is_read(global)?;
            Some(outcome)
        } else {
            None
        };
        let exit = if server.is_some() { Exit::Done } else { Exit::Failed };
        if global.json {
            out.json("network.serve", &ServeDocument { server, check })?;
        } else if let Some(outcome) = &server {
            self.print(outcome, &network, out)?;
        } else {
            print_stderr("the node is not started; correct the errors, and run this again");
        }
        Ok(exit)
    }

    fn ledger_source(&self) -> Result<LedgerSource, CommandError> {
        let coin_node =
            coin_node(self.coin_user.as_deref(), self.rpc.as_deref(), self.cookie.as_deref())?;
        match (coin_node, &self.ledger) {
            (Some(coin_node), None) => Ok(LedgerSource::Follower(coin_node)),
            (None, Some(ledger)) => Ok(LedgerSource::File(absolute(ledger)?)),
            (Some(_), Some(_)) | (None, None) => Err(CommandError::usage(
                "a server needs one ledger",
            )
            .action("give --coin-user USER for a relative of Bitcoin, or else --ledger FILE")),
        }
    }

    fn print(
        &self,
        outcome: &ServerOutcome,
        network: &Network,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let role = match (outcome.founder, outcome.reader) {
            (true, true) => "a founder and a reader",
            (true, false) => "a founder",
            (false, true) => "a reader",
            (false, false) => "neither a founder nor a reader of this line",
        };
        out.line(format_args!("\nThis server runs. Its key {} is {role}.", outcome.public_key))?;

        let now = SystemClock::start().now();
        let launch = launch_time(network);
        if now.wall < launch {
            out.line(format_args!("The network begins on {}.", date::format_to_second(launch)))?;
        }
        if outcome.key_restored {
            out.line(
                "The old server must never run again. This one signs nothing until it has learned \
                 what the key has signed, and `hypernode status` says if it needs you for that.",
            )?;
        }

        if !now.synchronised && network.constants.clock == ClockSource::Synchronised {
            out.line("It signs nothing until a time server has set the clock: sudo timedatectl set-ntp true")?;
        }
        if !outcome.updates {
            out.line("It does not update itself, since its package names no publishers.")?;
        }
        if let Some(warning) = self.contact.as_ref().and_then(contact_warning) {
            out.line(warning)?;
        }
        if !outcome.has_contact {
            out.line("Nobody will tell you when it fails, until you run: sudo hypernode watch --contact -")?;
        }
        Ok(())
    }
}

/// The check has read the ledger as root. The node reads it as another user and in a sandbox, so
/// only the node can tell whether that works.
fn require_ledger_is_read(global: &GlobalOptions) -> Result<(), CommandError> {
    let api = global.client()?;
    let mut fault = None;
    for _ in 0..POLLS_MAX {
        let ledger = match api.status() {
            Ok(status) => status.ledger,
            Err(failure) => {
                let why = failure.message();
                print_stderr(format_args!("warning: the node was started, but {why}"));
                return Ok(());
            }
        };
        let Some(ledger) = ledger else { return Ok(()) };
        if ledger.state != LedgerState::Fault && ledger.height.is_some() {
            return Ok(());
        }

        // A lock ends by itself, and so may a fault from before this command.
        let is_locked = ledger.code.as_deref() == Some("locked");
        fault = if is_locked { None } else { ledger.message };
        sleep(POLL_PAUSE);
    }

    let Some(why) = fault else { return Ok(()) };
    let message = format!("the node runs, but cannot read its ledger: {why}");
    Err(CommandError::new(Exit::Failed, "ledger_unreadable", message).action(
        "let the user hypernode read that file and its folder, which must not be in /tmp. Then run \
         `sudo systemctl restart hypernode`, and this command again",
    ))
}

/// The options `--coin-user`, `--rpc` and `--cookie`, which `network new` has too.
pub(super) fn coin_node(
    user: Option<&str>,
    rpc: Option<&str>,
    cookie: Option<&Path>,
) -> Result<Option<CoinNode>, CommandError> {
    let Some(user) = user else {
        if rpc.is_some() || cookie.is_some() {
            return Err(CommandError::usage("--rpc and --cookie go with --coin-user"));
        }
        return Ok(None);
    };
    let rpc = rpc.map(str::to_owned);
    let cookie = cookie.map(absolute).transpose()?;
    Ok(Some(CoinNode { user: user.to_owned(), rpc, cookie }))
}

/// The command that sets up a server, for a shell. The long join line comes last, so that the
/// options are easy to see.
pub(super) fn command_text(ledger: &LedgerSource, join_line: &str) -> String {
    let mut words = vec!["sudo hypernode network serve".to_owned()];
    match ledger {
        LedgerSource::File(path) => words.push(format!("--ledger {}", shell_quote(path))),
        LedgerSource::Follower(CoinNode { user, rpc, cookie }) => {
            words.push(format!("--coin-user {user}"));
            words.extend(rpc.iter().map(|rpc| format!("--rpc {}", shell_quote(rpc))));
            words.extend(cookie.iter().map(|cookie| format!("--cookie {}", shell_quote(cookie))));
        }
    }
    words.push(join_line.to_owned());
    words.join(" ")
}

/// Reads the backup of a key. Unlike a node's key file, it may have any permissions.
fn read_key(path: &Path) -> Result<SecretKey, CommandError> {
    if path == Path::new("-") {
        return secret::parse(&file::read_stdin(KEY_FILE_BYTES_MAX)?, "standard input");
    }
    secret::parse(&file::read(path, KEY_FILE_BYTES_MAX, "key")?, &escape_path(path))
}
