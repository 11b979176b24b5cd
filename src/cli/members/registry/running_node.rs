//! What the `registry` commands get from a running node.

use std::fs;
use std::path::Path;
use std::time::Duration;

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::text::output::Output;
use hypernode_core::coin::registry::ledger::LedgerExtract;
use hypernode_core::contract::status::LedgerState;
use hypernode_core::report::holder::{HolderStatus, Stage};
use hypernode_core::types::network::Network;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{GivenChange, LedgerDocument, MasternodeDocument};
use hypernode_node::host::clock::{SystemClock, sleep};

use super::replay::{Replay, ReplayExtent, newest_block, replay};
use super::wallet_steps::{LEAVE_PATH, WalletSteps, WantedSteps};
use crate::cli::health::status::{Lines, holder};

const POLL_PAUSE: Duration = Duration::from_millis(100);
/// A node looks at its ledger at least every 5 s, and readers answer sooner.
const POLLS_MAX: usize = 80;

/// What a command needs to know besides who is registered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted<'a> {
    Registry,
    AllRows,
    BalanceOf(&'a str),
}

/// Asks the node that follows a ledger, or else reads the whole file.
pub(super) fn fetch_or_replay(
    global: &GlobalOptions,
    path: &Path,
    network: &Network,
    extent: ReplayExtent,
    wanted: Wanted<'_>,
) -> Result<Replay, CommandError> {
    match fetch_replay(global, path, network, extent, wanted) {
        Some(fetched) => Ok(fetched),
        None => replay(path, network, extent),
    }
}

/// Takes a replay from the node of the configuration. `None` unless that node runs, follows this
/// file for this network, and still has all that is wanted.
fn fetch_replay(
    global: &GlobalOptions,
    path: &Path,
    network: &Network,
    extent: ReplayExtent,
    wanted: Wanted<'_>,
) -> Option<Replay> {
    let layers = Layers::read(global.config()).ok()?;
    let configured = fs::canonicalize(layers.ledger()?).ok()?;
    if configured != fs::canonicalize(path).ok()? {
        return None;
    }

    let api = global.client().ok()?;
    wait_until_read(&api, path)?;

    let mut options = Vec::new();
    match extent {
        ReplayExtent::Everything => {}
        ReplayExtent::Height(height) => options.push(format!("height={height}")),
        ReplayExtent::Round(round) => options.push(format!("round={round}")),
    }
    if let Wanted::BalanceOf(owner) = wanted {
        options.push(format!("owner={owner}"));
    }
    let url = format!("/v1/ledger?{}", options.join("&"));
    let LedgerDocument { network_id, extract } = api.fetch_json(url.trim_end_matches('?')).ok()?;
    let lacks_wanted_rows = wanted == Wanted::AllRows && !extract.complete;
    if network_id != network.id() || lacks_wanted_rows {
        return None;
    }

    let registry = extract.registry(network)?;
    let LedgerExtract { rows, dropped, height, .. } = extract;
    Some(Replay { registry, rows, dropped, height, registry_may_change: false })
}

/// Gives the node the values of its registration, and prints the transaction that it then shows.
/// Exits with 1 if that would be refused.
pub(super) fn prepare_registration(
    api: &ApiClient,
    change: &GivenChange,
    wanted: &WantedSteps,
    global: &GlobalOptions,
    out: &mut Output,
) -> CommandResult {
    // This comes first, so that a command that is refused has changed nothing.
    if let Some(option) = wanted.first_option() {
        let before: MasternodeDocument = api.fetch_json("/v1/masternode")?;
        if before.coin_wallet().is_none() {
            let message = format!("{option} is for a network whose file names its `coin`");
            return Err(CommandError::usage(message).action("leave it out"));
        }
    }
    if wanted.leave && (wanted.weight.is_some() || change.reward.is_some()) {
        return Err(CommandError::usage("--leave excludes --weight and --reward"));
    }
    if change.owner.is_some() || change.reward.is_some() || change.ip.is_some() {
        api.post("/v1/masternode", change).map_err(name_bad_option)?;
    }

    let (text, document) = fetch_when_checked(api)?;
    // This may refuse the options, and so comes before any advice.
    let wallet_steps = WalletSteps::find(api, &document, wanted)?;
    if global.json && wanted.leave {
        out.line(api.fetch_text(LEAVE_PATH)?)?;
    } else if global.json {
        out.line(text)?;
    } else {
        let now = SystemClock::start().now().wall;
        let mut lines = Lines::new(out.style());
        holder::add_standing(&mut lines, &document.status.registration);
        holder::add_registration(&mut lines, &document, now, global.config());
        out.line(lines.render().trim_end())?;
        print_how_to_leave(&document, out)?;
        if let Some(steps) = wallet_steps {
            steps.print(out)?;
        }
    }
    Ok(if is_well(&document.status) { Exit::Done } else { Exit::Failed })
}

/// The holder's answers, as text and parsed. The node needs a moment to check new values against
/// the ledger. Without a fresh ledger it cannot check them, so waiting would not help.
fn fetch_when_checked(api: &ApiClient) -> Result<(String, MasternodeDocument), CommandError> {
    let mut pauses = 0;
    loop {
        let text = api.fetch_text("/v1/masternode")?;
        let document: MasternodeDocument = api::parse(&text)?;

        let holder = &document.status;
        let is_unchecked = holder
            .transaction
            .as_ref()
            .is_some_and(|transaction| transaction.verdict == "unchecked");
        let is_checking = is_unchecked && holder.ledger.fresh == Some(true);
        if !is_checking || pauses == POLLS_MAX {
            return Ok((text, document));
        }

        sleep(POLL_PAUSE);
        pauses += 1;
    }
}

fn print_how_to_leave(document: &MasternodeDocument, out: &mut Output) -> Result<(), CommandError> {
    if let Some(leave) = &document.status.leave {
        let operation = plain(&leave.operation);
        out.line(format_args!("to leave  send {operation} from the owner, with the data"))?;
        out.verbatim(format_args!("          {}", plain(&leave.data)))?;
        if let Some(link) = &document.link {
            out.line(format_args!("or link   {}", plain(link)))?;
        }
    }
    Ok(())
}

/// Whether the command should succeed. A missing owner or reward address is no refusal, since the
/// output says how to give it. There is no transaction while the ledger has a registration of this
/// node, and then its stage decides.
fn is_well(holder: &HolderStatus) -> bool {
    match &holder.transaction {
        Some(transaction) => {
            matches!(&*transaction.verdict, "ok" | "unchecked" | "no_owner" | "no_reward")
        }
        None => !matches!(holder.registration.stage, Stage::Ending | Stage::Ended),
    }
}

/// Says which option has the value that the node has refused.
fn name_bad_option(failure: CommandError) -> CommandError {
    let options = [("bad_owner", "--owner"), ("bad_reward", "--reward"), ("bad_ip", "--ip")];
    match options.into_iter().find(|(code, _)| failure.has_code(code)) {
        Some((_, option)) => failure.after(option),
        None => failure,
    }
}

/// Waits until the node has the file's newest block. `None` if it does not get there soon.
fn wait_until_read(api: &ApiClient, path: &Path) -> Option<()> {
    let height_at_start = newest_block(path)?.height;
    for _ in 0..POLLS_MAX {
        let ledger = api.status().ok()?.ledger?;
        let file_height = newest_block(path)?.height;
        let node_height = ledger.height?;
        let is_current = (height_at_start..=file_height).contains(&node_height);
        match ledger.state {
            LedgerState::Following if is_current => return Some(()),
            LedgerState::Following | LedgerState::Reading => sleep(POLL_PAUSE),
            LedgerState::Fault if ledger.code.as_deref() == Some("locked") => sleep(POLL_PAUSE),
            LedgerState::None | LedgerState::Fault | LedgerState::Damaged => break,
        }
    }
    None
}
