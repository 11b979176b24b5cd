//! `members gone`: goes on without voters that will never come back (`docs/friends/recovery.md`).
//!
//! Without them no seal can come, so nothing can be decided by votes. Instead, each owner who stays
//! runs this command. Every node computes the same checkpoint, which names the new voters, and the
//! command lists it in the network file.

use std::path::Path;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::{file, network_file};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::name::title;
use hypernode_core::types::network::Source;
use hypernode_node::api_types::{ListingDocument, RecoveryRequest};
use hypernode_node::host::clock::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many rounds to wait for the node to forge the block that the checkpoint needs.
const CHECKPOINT_WAIT_ROUNDS_MAX: u64 = 8;
const RELOAD_TIMEOUT_SECONDS: u32 = 120;

/// Go on without members that will never come back, when no round can be sealed without them.
/// Everybody who stays gives this command with the same names. Be sure that they are gone: if they
/// do the same, there are two networks.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "gone")]
pub(crate) struct Gone {
    /// names or addresses of all who are gone
    #[argh(positional)]
    pub members: Vec<String>,
}

impl Gone {
    /// Adds the recovery checkpoint to the network file, and has the node reload it.
    pub(crate) fn run(
        self,
        api: &ApiClient,
        config: Option<&Path>,
        json: bool,
        out: &mut Output,
    ) -> CommandResult {
        api.require_local()?;
        let gone =
            self.members.iter().flat_map(|word| word.split(',')).filter(|who| !who.is_empty());
        let request = RecoveryRequest { gone: gone.map(str::to_owned).collect() };
        if request.gone.is_empty() {
            return Err(CommandError::usage(
                "who is gone? `hypernode status` says which voters are not heard",
            ));
        }

        let Some(path) = Layers::read(config)?.network_file() else {
            return Err(CommandError::new(
                Exit::Configuration,
                "network",
                "this network is built in, and has no file",
            )
            .action("see \"List a checkpoint\" in the manual"));
        };
        let network = network_file::load_file(&path)?;
        if !network.restart_keys().is_empty() {
            let message =
                "this network has restart keys, and a checkpoint of your own would split it";
            return Err(CommandError::new(Exit::Failed, "has_restart_keys", message).action(
                "wait for its maintainers to run `hypernode network restart`; if the keys are lost, delete their lines from the network file first",
            ));
        }

        let text = request_checkpoint(api, &request)?;
        let listing: ListingDocument = api::parse(&text)?;
        file::replace_keeping_mode(&path, &network_file::with_checkpoint(&path, &listing)?)?;
        api.reload()?;
        wait_for_seal(api, listing.index)?;

        if json {
            out.line(text)?;
            return Ok(Exit::Done);
        }

        let voters: Vec<String> =
            listing.electorate.iter().map(|voter| title(voter.name, &voter.address)).collect();
        let index = listing.index;
        let id = listing.id;
        let gone = request.gone.join(" ");
        out.line(format_args!(
            "This node goes on from seal {index}, with the id {id}. The voters are {}.",
            voters.join(", ")
        ))?;
        if voters.len() > 1 {
            out.line(format_args!("Each of the others runs `sudo hypernode members gone {gone}`, and must see the same id. Then rounds are sealed again."))?;
        }

        match network.source {
            Source::Members => out.line("After that, remove who is gone with `hypernode members drop`, and renew your proofs.")?,
            Source::Ledger => out.line(format_args!(
                "The blocks after round {} are dropped, and their rounds earn no rewards. Those who are gone stay registered, but do not vote or earn. Renew your proofs.",
                listing.round
            ))?,
        }
        Ok(Exit::Done)
    }
}

/// The checkpoint as JSON. The node may need some rounds before it has the block for it.
fn request_checkpoint(api: &ApiClient, request: &RecoveryRequest) -> Result<String, CommandError> {
    let mut answer = api.post("/v1/recovery", request);
    let polls_max = CHECKPOINT_WAIT_ROUNDS_MAX * api.status()?.round_ms / 1000;
    for poll in 0..polls_max {
        let Err(failure) = &answer else { break };
        if !failure.has_code("not_ready") {
            break;
        }
        if poll == 0 {
            print_stderr(format_args!("{}; waiting for it", failure.message()));
        }
        sleep(POLL_INTERVAL);
        answer = api.post("/v1/recovery", request);
    }
    answer
}

fn wait_for_seal(api: &ApiClient, index: SealIndex) -> Result<(), CommandError> {
    for _ in 0..RELOAD_TIMEOUT_SECONDS {
        if api.status().is_ok_and(|status| status.seal.adopted >= index) {
            return Ok(());
        }
        sleep(POLL_INTERVAL);
    }
    Err(CommandError::new(
        Exit::Later,
        "not_ready",
        "the network file lists the new seal, but the node has not taken it",
    )
    .action("its log says why; restart it"))
}
