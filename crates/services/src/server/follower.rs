//! Sets up the service `hypernode-follow@`, which writes the ledger of a relative of Bitcoin, and
//! waits until it has caught up.

use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_cli_support::input::join_target::line_failure;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::Coin;
use hypernode_node::api_types::join_line::JoinLineDocument;
use hypernode_node::disk::directory;
use hypernode_node::disk::ledger::LedgerFile;
use hypernode_node::host::clock::sleep;

use super::coin_node::CoinNode;
use super::systemctl;

/// The file that the service writes.
pub const LEDGER_FILE: &str = "/var/lib/hypernode-follow/ledger.db";
const OPTIONS_FILE: &str = "/etc/hypernode-follow.env";
const ENABLED_UNITS: &str = "/etc/systemd/system/multi-user.target.wants";
const ADDRESSES_FILE: &str = "/etc/systemd/system/hypernode-follow@.service.d/coins-node.conf";
const NAME: &str = "hypernode-follow";

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Ten minutes. The service commits a hundred blocks at a time, and Bitcoin's are large.
const POLLS_WITHOUT_BLOCK_MAX: u32 = 1_200;

/// Starts the service, and returns when the ledger has the block that is now the coin's newest.
pub(super) fn start(network: &Network, coin_node: &CoinNode) -> Result<(), CommandError> {
    let coin = Coin::of(network).ok_or_else(|| {
        CommandError::usage("this network names no relative of Bitcoin as its coin")
            .action("give --ledger FILE in place of --coin-user")
    })?;
    let line = JoinLineDocument::new(network).map_err(line_failure)?.line;
    let found = coin_node.find(coin, Some(&line))?;
    if found.height + 1 < network.ledger.first_height {
        let message = format!(
            "the coin's node is at block {}, and the network begins with block {}",
            found.height, network.ledger.first_height
        );
        return Err(CommandError::new(Exit::Later, "coin_node", message).action(
            "see that it runs the right chain, and run this again when it has that block",
        ));
    }

    systemctl::require_plain_word(&found.rpc)?;
    systemctl::require_plain_word(&found.cookie)?;
    let options =
        format!("OPTIONS=--network {line} --rpc {} --cookie {}\n", found.rpc, found.cookie);
    file::replace(Path::new(OPTIONS_FILE), options.as_bytes(), 0o644)?;
    let needs_reload = write_allowed_addresses(Path::new(ADDRESSES_FILE), &found.addresses)?;
    if needs_reload {
        systemctl::run(&["daemon-reload"])?;
    }

    let unit = format!("{NAME}@{}.service", coin_node.user);
    disable_all_but(&unit)?;
    systemctl::run(&["enable", &unit])?;
    systemctl::run(&["restart", &unit])?;

    print_stderr(format_args!("{unit} writes the ledger; waiting for block {}", found.height));
    wait_for_block(network, &unit, found.height)
}

/// The unit reaches only this machine, unless this drop-in names others. Returns whether systemd
/// has to read it again.
fn write_allowed_addresses(drop_in: &Path, addresses: &[IpAddr]) -> Result<bool, CommandError> {
    if addresses.is_empty() {
        let was_there = file::exists(drop_in)?;
        file::remove(drop_in)?;
        return Ok(was_there);
    }

    std::fs::create_dir_all(directory::folder_of(drop_in))
        .map_err(|error| file::write_failure(drop_in, &error))?;
    let words = Vec::from_iter(addresses.iter().map(IpAddr::to_string));
    let text = format!("[Service]\nIPAddressAllow={}\n", words.join(" "));
    file::replace(drop_in, text.as_bytes(), 0o644)?;
    Ok(true)
}

/// Disables the followers of other users, which would take the ledger's directory from this one.
fn disable_all_but(unit: &str) -> Result<(), CommandError> {
    let entries = std::fs::read_dir(ENABLED_UNITS).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| name.starts_with(&format!("{NAME}@")) && name != unit)
        .try_for_each(|name| systemctl::run(&["disable", "--now", &name]))
}

fn wait_for_block(network: &Network, unit: &str, wanted: u64) -> Result<(), CommandError> {
    let mut file = LedgerFile::new(Path::new(LEDGER_FILE));
    let mut follower = LedgerFollower::new(Rc::new(network.clone()));
    let mut progress = Progress::new();
    let mut last_height = 0;
    let mut idle_polls = 0;
    loop {
        // A file that is missing or locked is no fault yet, since the service is just making it.
        follower.receive(&file.read(follower.tip(), POLL_INTERVAL));
        let height = follower.tip().map_or(0, |tip| tip.height);
        progress.show(format_args!("the ledger has block {height} of {wanted} "));

        if systemctl::has_failed(unit) || idle_polls == POLLS_WITHOUT_BLOCK_MAX {
            let log_line = systemctl::last_logged(NAME);
            let message = format!("{unit} does not write the ledger: {log_line}");
            return Err(CommandError::new(Exit::Failed, "follower", message).action(format!(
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sandbox_is_opened_only_while_the_coins_node_is_on_another_machine() {
        let dir = tempfile::tempdir().unwrap();
        let drop_in = dir.path().join("unit.d/coins-node.conf");
        assert!(!write_allowed_addresses(&drop_in, &[]).unwrap());

        let addresses = ["203.0.113.5".parse().unwrap(), "2001:db8::5".parse().unwrap()];
        assert!(write_allowed_addresses(&drop_in, &addresses).unwrap());
        let text = std::fs::read_to_string(&drop_in).unwrap();
        assert_eq!(text, "[Service]\nIPAddressAllow=203.0.113.5 2001:db8::5\n");

        assert!(write_allowed_addresses(&drop_in, &[]).unwrap());
        assert!(!drop_in.exists());
    }
}
