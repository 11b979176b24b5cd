//! `key cold`: names the key with which the owner can replace the key on the board.

use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::cold_file::{ColdKeyFile, cold_order_limit_failure};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::{file, secret};
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::cold_key::{KeyReplacement, ORDERS_MAX, Role, TOPIC};
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::{Network, Source};
use hypernode_node::api_types::{ColdKeyDocument, MembersDocument};
use hypernode_node::host::clock::{SystemClock, sleep};
use hypernode_units::duration::words;
use serde::Serialize;

/// How many rounds the command waits for the seal.
const SEAL_WAIT_ROUNDS_MAX: u64 = 10;
const RETRY_ADVICE: &str = "keep the file, and give the same command again later";

/// Make a cold key. With it alone, `hypernode join --cold-key` gives your place to a new board.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "cold")]
pub(crate) struct Cold {
    /// the file of your present cold key, if the new one is to replace it
    #[argh(option)]
    pub old: Option<PathBuf>,

    /// the file to make, best on a USB stick
    #[argh(positional)]
    pub file: PathBuf,
}

#[derive(Serialize)]
struct ColdKeyReport<'a> {
    file: &'a Path,
    public_key: PublicKey,
}

impl Cold {
    /// Makes the file before it submits the key replacement, so that the same command can go on
    /// after an interruption.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        // The node is asked first, so that a missing one is reported. Without a configuration, the
        // steps below would take a built-in network.
        let api = global.client()?;
        let members: MembersDocument = api.fetch_json("/v1/members")?;
        let layers = Layers::read(global.config())?;
        let network = layers.network()?;
        if network.source == Source::Ledger {
            return Err(failed("ballot", "on this network the PoW ledger says who is registered")
                .action("your PoW key is your cold key: register a new board with it"));
        }

        let board_key = secret::read(&layers.key())?;
        let present = own_cold_key(&members)?;
        let old = self.old.as_deref().map(ColdKeyFile::read).transpose()?.map(|file| file.key);

        let key = match self.existing_key(&network, &members, old.as_ref())? {
            // An earlier run has finished, so there is nothing to submit.
            Some(kept) if present.is_some_and(|present| present.public_key == kept.public()) => {
                kept
            }
            kept => {
                let old = old_key_and_order_number(present, old)?;
                let peers = [&members.others[..], &layers.settings()?.peers].concat();
                let new = match kept {
                    // An earlier run has made the file, but its order has not taken effect.
                    Some(kept) => kept,
                    None => ColdKeyFile::create(&self.file, &network, &peers)?.key,
                };
                let id = network.id();

                // The board's key can name only the first cold key. Each later one needs the
                // signature of the cold key before it.
                let order = match &old {
                    None => KeyReplacement::sign(Role::Board, 1, [&new, &board_key], &id),
                    Some((old, last_number)) => {
                        KeyReplacement::sign(Role::Cold, last_number + 1, [old, &new], &id)
                    }
                };

                let unused = format!("the key in {} does not count", escape_path(&self.file));
                submit_order_and_wait(&api, &order, new.public(), &network)
                    .map_err(|failure| failure.after(&unused))?;
                new
            }
        };

        if let Some(warning) = members.cold_key_warning() {
            print_stderr(format_args!("warning: {warning}: back up your key, too"));
        }

        if global.json {
            out.json("key.cold", &ColdKeyReport { file: &self.file, public_key: key.public() })?;
        } else {
            out.line(format_args!("Your cold key is {}.", key.public()))?;
            out.line(format_args!(
                "Take {} away from this board, and keep it safe: whoever has it can take your place.",
                escape_path(&self.file)
            ))?;
        }
        Ok(Exit::Done)
    }

    /// The key in the file, if an earlier run of this command has made it.
    fn existing_key(
        &self,
        network: &Network,
        known: &MembersDocument,
        old: Option<&SecretKey>,
    ) -> Result<Option<SecretKey>, CommandError> {
        if !file::exists(&self.file)? {
            return Ok(None);
        }

        let taken = |what: &str| {
            failed("exists", format!("{} exists, and {what}", escape_path(&self.file)))
                .action("choose another name")
        };
        let kept = ColdKeyFile::read(&self.file).map_err(|failure| {
            if failure.has_code("key_format") { taken("is no cold key") } else { failure }
        })?;

        let key = kept.key.public();
        let mut others = known.members.iter().filter(|member| member.address != known.own);
        if kept.network.id() != network.id() {
            Err(taken("is for another network"))
        } else if others.any(|member| member.cold_key.is_some_and(|cold| cold.public_key == key)) {
            Err(taken("is the cold key of another member"))
        } else if old.is_some_and(|old| old.public() == key) {
            Err(taken("holds the old key"))
        } else {
            Ok(Some(kept.key))
        }
    }
}

/// The present cold key and the number of its last order, if there is one.
fn old_key_and_order_number(
    present: Option<ColdKeyDocument>,
    old: Option<SecretKey>,
) -> Result<Option<(SecretKey, u64)>, CommandError> {
    match (present, old) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(CommandError::usage("--old: this member has no cold key yet")),
        (Some(present), _) if present.orders >= ORDERS_MAX => Err(cold_order_limit_failure()),
        (Some(present), Some(old)) if present.public_key == old.public() => {
            Ok(Some((old, present.orders)))
        }
        (Some(present), Some(_)) => {
            Err(cold_key_mismatch_failure(&present).after("--old holds another key"))
        }
        (Some(present), None) => Err(cold_key_mismatch_failure(&present)),
    }
}

/// Writes the order as a record, and waits until `key` is the member's cold key.
fn submit_order_and_wait(
    api: &ApiClient,
    order: &KeyReplacement,
    key: PublicKey,
    network: &Network,
) -> Result<(), CommandError> {
    let record = NewRecord { topic: TOPIC.to_owned(), content: order.to_text(), number: None };
    api.post("/v1/records", &record).map_err(|failure| failure.action(RETRY_ADVICE))?;

    let clock = SystemClock::start();
    let round_ms = network.clock.round_ms();
    print_stderr(format_args!(
        "the key counts when its round is sealed; a round takes {}",
        words(round_ms)
    ));

    loop {
        match own_cold_key(&api.fetch_json("/v1/members")?)? {
            Some(present) if present.public_key == key => return Ok(()),
            Some(present) if present.orders >= order.number => {
                return Err(cold_key_mismatch_failure(&present));
            }
            Some(_) | None => {}
        }

        let is_late = clock.now().mono.0 > SEAL_WAIT_ROUNDS_MAX * round_ms;
        let overdue = is_late.then(|| "no seal has brought it".into());
        if let Some(why) = api.why_no_seal().or(overdue) {
            let message = format!("it is not sealed: {why}");
            return Err(CommandError::new(Exit::Later, "not_sealed", message).action(RETRY_ADVICE));
        }
        sleep(Duration::from_millis(500));
    }
}

fn own_cold_key(known: &MembersDocument) -> Result<Option<ColdKeyDocument>, CommandError> {
    let own = known.members.iter().find(|member| member.address == known.own);
    own.map(|member| member.cold_key).ok_or_else(|| {
        failed("no_member", "this node is no member").action("wait until it is admitted")
    })
}

fn cold_key_mismatch_failure(present: &ColdKeyDocument) -> CommandError {
    failed("has_cold_key", format!("this member has the cold key {}", present.public_key)).action(
        "only that key can name another: give its file with --old. If it is lost or not yours, see docs/friends/members.md#replace-a-lost-key",
    )
}

fn failed(code: &'static str, message: impl Into<String>) -> CommandError {
    CommandError::new(Exit::Failed, code, message)
}
