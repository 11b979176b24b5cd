//! `key cold`: names the key with which the owner can replace the key on the board.

use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::cold_key::{ColdOrder, ORDERS_MAX, Role, TOPIC};
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::{Network, Source};
use serde::Serialize;
use smol::Timer;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::Api;
use crate::cli::input::cold_file::ColdFile;
use crate::cli::input::config::Layers;
use crate::cli::input::{file, secret};
use crate::cli::text::duration::words;
use crate::cli::text::output::{Output, note, shown};
use crate::shell::host::clock::SystemClock;
use crate::shell::http::document::{ColdKeyDocument, MembersDocument, NewRecord};

/// How many rounds the command waits for the seal.
const ROUNDS_MAX: u64 = 10;

/// Make a cold key. With it alone, `hypernode join --cold-key` gives your place to a new board.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "cold")]
pub struct Cold {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// the file of your present cold key, if the new one is to replace it
    #[argh(option)]
    pub old: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the file to make, best on a USB stick
    #[argh(positional)]
    pub file: PathBuf,
}

#[derive(Serialize)]
struct Report<'a> {
    file: &'a Path,
    public_key: PublicKey,
}

impl Cold {
    /// Makes the file before it writes the order, so that the same command goes on after an interruption.
    pub fn run(self, out: &mut Output) -> Outcome {
        let layers = Layers::read(self.config.as_deref())?;
        let network = layers.network()?;
        if network.source == Source::Ledger {
            return Err(failed("ballot", "on this network the PoW ledger says who is registered")
                .action("your PoW key is your cold key: register a new board with it"));
        }
        let (api, board) =
            (Api::choose(None, self.config.as_deref())?, secret::read(&layers.key())?);
        let members: MembersDocument = api.value("/v1/members")?;
        let present = own_cold_key(&members)?;
        let kept = file::is_there(&self.file)?.then(|| ColdFile::read(&self.file)).transpose()?;
        let key = match kept {
            Some(kept) if present.is_some_and(|it| it.public_key == kept.key.public()) => kept.key,
            kept => {
                let old = self.old_key(present)?;
                let peers = [members.others, layers.validate()?.peers].concat();
                let new =
                    kept.map_or_else(|| ColdFile::create(&self.file, &network, &peers), Ok)?;
                if new.network.id() != network.id() {
                    return Err(failed("exists", "this file is the cold key for another network")
                        .action("choose another name"));
                }
                let order = match &old {
                    None => ColdOrder::sign(Role::Board, 1, [&new.key, &board], &network.id()),
                    Some((old, last)) => {
                        ColdOrder::sign(Role::Cold, last + 1, [old, &new.key], &network.id())
                    }
                };
                write(&api, &order, new.key.public(), &network)?;
                new.key
            }
        };
        if self.json {
            out.json("key.cold", &Report { file: &self.file, public_key: key.public() })?;
        } else {
            out.line(format_args!("Your cold key is {}.", key.public()))?;
            out.line(format_args!(
                "Take {} away from this board, and keep it safe: whoever has it can take your place.",
                shown(&self.file)
            ))?;
        }
        Ok(Exit::Done)
    }

    /// The present cold key and the number of its last order, if there is one.
    fn old_key(
        &self,
        present: Option<ColdKeyDocument>,
    ) -> Result<Option<(SecretKey, u64)>, Failure> {
        let old = self.old.as_deref().map(ColdFile::read).transpose()?.map(|it| it.key);
        match (present, old) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(Failure::usage("--old: this member has no cold key yet")),
            (Some(it), _) if it.orders >= ORDERS_MAX => Err(failed(
                "too_many",
                format!(
                    "the cold keys of this member have signed {ORDERS_MAX} orders, which is the limit"
                ),
            )),
            (Some(it), Some(old)) if it.public_key == old.public() => Ok(Some((old, it.orders))),
            (Some(it), _) => Err(has_another(&it)),
        }
    }
}

/// Writes the order, and waits until this key counts.
fn write(api: &Api, order: &ColdOrder, key: PublicKey, network: &Network) -> Result<(), Failure> {
    let record = NewRecord { topic: TOPIC.to_owned(), content: order.to_text(), number: None };
    api.post("/v1/records", &record)?;
    let (clock, round_ms) = (SystemClock::start(), network.clock.round_ms());
    note(format_args!(
        "the key counts when its round is sealed; a round takes {}",
        words(round_ms)
    ));
    loop {
        match own_cold_key(&api.value("/v1/members")?)? {
            Some(it) if it.public_key == key => return Ok(()),
            Some(it) if it.orders >= order.number => return Err(has_another(&it)),
            Some(_) | None => {}
        }
        let is_late = clock.now().mono.0 > ROUNDS_MAX * round_ms;
        if let Some(why) = api.why_no_seal().or(is_late.then(|| "no seal has brought it".into())) {
            let message = format!("the cold key does not count yet: {why}");
            return Err(Failure::new(Exit::Later, "not_sealed", message)
                .action("keep the file, and give the same command again later"));
        }
        smol::block_on(Timer::after(Duration::from_millis(500)));
    }
}

fn own_cold_key(known: &MembersDocument) -> Result<Option<ColdKeyDocument>, Failure> {
    let own = known.members.iter().find(|it| it.address == known.own);
    own.map(|it| it.cold_key).ok_or_else(|| {
        failed("no_member", "this node is no member").action("wait until it is admitted")
    })
}

fn has_another(present: &ColdKeyDocument) -> Failure {
    failed("has_cold_key", format!("this member has the cold key {}", present.public_key)).action(
        "only that key can name another: give its file with --old. If it is lost or not yours, see \"Replace a lost key\" in the manual",
    )
}

fn failed(code: &'static str, message: impl Into<String>) -> Failure {
    Failure::new(Exit::Failed, code, message)
}
