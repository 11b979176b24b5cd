//! Sets up the service `hypernode-follow@`, which writes the ledger of a relative of Bitcoin, and
//! waits until it has caught up.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use hypernode_base::exit::Exit;
use hypernode_base::failure::Failure;
use hypernode_base::input::file;
use hypernode_base::input::join_target::line_failure;
use hypernode_base::text::output::print_stderr;
use hypernode_base::text::progress::Progress;
use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::Coin;
use hypernode_node::disk::ledger::LedgerFile;
use hypernode_node::documents::join_line::JoinLineDocument;
use hypernode_node::host::clock::sleep;

use super::coin_node::CoinNode;
use super::systemctl;

/// The file that the service writes.
pub const LEDGER_FILE: &str = "/var/lib/hypernode-follow/ledger.db";
const OPTIONS_FILE: &str = "/etc/hypernode-follow.env";
const ENABLED_UNITS: &str = "/etc/systemd/system/multi-user.target.wants";
const NAME: &str = "hypernode-follow";

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Ten minutes. The service commits a hundred blocks at a time, and Bitcoin's are large.
const POLLS_WITHOUT_BLOCK_MAX: u32 = 1_200;

/// Starts the service, and returns when the ledger has the block that is now the coin's newest.
pub(super) fn start(network: &Network, coin_node: &CoinNode) -> Result<(), Failure> {
    let coin = Coin::of(network).ok_or_else(|| {
        Failure::usage("this network names no relative of Bitcoin as its coin")
            .action("give --ledger FILE in place of --coin-user")
    })?;
    let line = JoinLineDocument::new(network).map_err(line_failure)?.line;
    let found = coin_node.find(coin, Some(&line))?;
    if found.height + 1 < network.ledger.first_height {
        let message = format!(
            "the coin's node is at block {}, and the network begins with block {}",
            found.height, network.ledger.first_height
        );
        return Err(Failure::new(Exit::Later, "coin_node", message).action(
            "see that it runs the right chain, and run this again when it has that block",
        ));
    }

    systemctl::require_plain_word(&found.rpc)?;
    systemctl::require_plain_word(&found.cookie)?;
    let options =
        format!("OPTIONS=--network {line} --rpc {} --cookie {}\n", found.rpc, found.cookie);
    file::replace(Path::new(OPTIONS_FILE), options.as_bytes(), 0o644)?;

    let unit = format!("{NAME}@{}.service", coin_node.user);
    disable_all_but(&unit)?;
    systemctl::run(&["enable", &unit])?;
    systemctl::run(&["restart", &unit])?;

    print_stderr(format_args!("{unit} writes the ledger; waiting for block {}", found.height));
    wait_for_block(network, &unit, found.height)
}

/// The services of two users would take the ledger's directory from each other.
fn disable_all_but(unit: &str) -> Result<(), Failure> {
    let entries = std::fs::read_dir(ENABLED_UNITS).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name.starts_with(&format!("{NAME}@")) && name != unit)
        .try_for_each(|name| systemctl::run(&["disable", "--now", &name]))
}

fn wait_for_block(network: &Network, unit: &str, wanted: u64) -> Result<(), Failure> {
    let mut file = LedgerFile::new(Path::new(LEDGER_FILE));
    let mut follower = LedgerFollower::new(Rc::new(network.clone()));
    let mut progress = Progress::new();
    let (mut last_height, mut idle_polls) = (0, 0);
    loop {
        // A file that is missing or locked is no fault yet, since the service is just making it.
        follower.receive(&file.read(follower.tip(), POLL_INTERVAL));
        let height = follower.tip().map_or(0, |tip| tip.height);
        progress.show(format_args!("the ledger has block {height} of {wanted} "));

        if systemctl::has_failed(unit) || idle_polls == POLLS_WITHOUT_BLOCK_MAX {
            let said = systemctl::last_logged(NAME);
            let message = format!("{unit} does not write the ledger: {said}");
            return Err(Failure::new(Exit::Failed, "follower", message).action(format!(
                "`journalctl -t {NAME}` has more; correct that, and run this again"
            )));
        }
        if height >= wanted {
            return Ok(());
        }

        idle_polls = if height == last_height { idle_polls + 1 } else { 0 };
        last_height = height;
        if idle_polls > 0 {
            sleep(POLL_INTERVAL);
        }
    }
}
