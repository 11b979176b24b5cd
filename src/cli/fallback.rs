//! Falls back to the devnet in the working directory, when no node is named, installed or
//! configured there. That is a guess, so the command says which node it asks.
//!
//! In a directory where anybody may write, such as `/tmp`, only the user's own configuration
//! counts.
//!
//! May import: `command_line`.

use std::fs;
use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::config::{CONFIG_FILE_NAME, Layers, is_trusted_entry};
use hypernode_cli_support::text::output::shell_quote;
use hypernode_node::settings::SettingKey;
use hypernode_services::devnet::files::Kind;
use hypernode_services::rescue;

use super::command_line::CommandLine;
use crate::side_products::SIDE_PRODUCTS;

/// The node of a devnet that commands ask.
pub(crate) const DEVNET_NODE: &str = "devnet/node-1";

/// Whether this command is to ask [`DEVNET_NODE`].
pub(crate) fn asks_devnet(line: &CommandLine<'_>) -> bool {
    let node_options = ["--config", "--api", "--network", "--data-dir"];
    if !line.declares("--config") || node_options.iter().any(|option| line.has(option)) {
        return false;
    }
    let user = rustix::process::geteuid().as_raw();
    if !may_ask_devnet(line) || !has_trusted_devnet(Path::new("."), user) {
        return false;
    }

    // A node needs no file: it may run by the environment, or by the defaults.
    Layers::read(None).is_ok_and(|layers| {
        use SettingKey::{ApiSocket, DataDir, Ledger, Network, Secret};
        let keys = [Network, ApiSocket, DataDir, Secret, Ledger];
        let is_configured =
            layers.file.is_some() || keys.iter().any(|key| layers.raw.get(*key).is_some());
        !is_configured
            && !layers.api_socket().is_ok_and(|socket| socket.try_exists().unwrap_or(true))
    })
}

/// Says how to name the devnet here, if a command that names no node has found none running.
pub(crate) fn point_to_devnet(failure: CommandError, line: &CommandLine<'_>) -> CommandError {
    let is_unnamed = failure.is_not_running() && !line.has("--config") && !line.has("--api");
    if is_unnamed && has_trusted_devnet(Path::new("."), rustix::process::geteuid().as_raw()) {
        return failure
            .action(format!("start it, or name the devnet here: --config {DEVNET_NODE}"));
    }
    failure
}

/// Says how to start the node that `--config` names, since a bare `run` would start another one.
pub(crate) fn name_start_command(failure: CommandError, config: Option<&Path>) -> CommandError {
    let Some(config) = config else { return failure };
    if !failure.is_not_running() || config.starts_with("/etc") {
        return failure;
    }

    if has_devnet_ended(config) {
        return failure.action(format!(
            "its devnet has ended: start that again with `{} --keep`, or leave --keep out for a new one",
            name_devnet_command(config)
        ));
    }
    if rescue::waits_on_its_page(config) {
        // The advice names the page already.
        return failure;
    }
    failure.action(format!("start it with `hypernode run --config {}`", shell_quote(config)))
}

/// The command that has made the devnet of this node.
fn name_devnet_command(config: &Path) -> String {
    let mut command = "hypernode devnet".to_owned();
    let network = Layers::read(Some(config)).and_then(|layers| layers.network());
    match network.map(|network| Kind::of(&network)) {
        Ok(Kind::Coin) => command += " --coin",
        Ok(Kind::Ledger) => command += " --ledger",
        Ok(Kind::Members) | Err(_) => {}
    }

    let node_folder = if config.is_dir() { Some(config) } else { config.parent() };
    let folder = node_folder.and_then(|node| fs::canonicalize(node.join("..")).ok());
    if let Some(folder) = folder
        && !fs::canonicalize("devnet").is_ok_and(|default| default == folder)
    {
        command += &format!(" --dir {}", shell_quote(&folder));
    }
    command
}

fn has_devnet_ended(config: &Path) -> bool {
    let settings = Layers::read(Some(config)).and_then(|layers| layers.settings());
    let devnet_pid = settings.ok().and_then(|settings| settings.lives_with);
    devnet_pid.is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists())
}

/// Whether a command only shows or adds something. One that runs a node, votes, pays, deletes or
/// replaces must be told its node. So must any command that is not listed here.
fn may_ask_devnet(line: &CommandLine<'_>) -> bool {
    match line.command_words()[..] {
        ["status" | "duties" | "peers" | "check" | "members" | "outages"]
        | ["round" | "seal" | "block" | "blocks" | "headers" | "heights" | "tx" | "mempool"]
        | ["address" | "follow" | "clock" | "ping" | "read" | "write" | "verify"]
        | ["maintainer" | "notice" | "payouts"]
        | ["notice", "answer"]
        | ["config" | "halt" | "network" | "sign-state", "show"]
        | ["config", "check"]
        | ["db", "stat"]
        | ["members", "follow"]
        | ["token", "list"] => true,
        ["key", "show"] | ["network", "check" | "line"] => line.last_argument().is_none(),
        ["invite"] => !line.has_own_options(),
        // The devnet's own page advises `page --reset-password`.
        ["page"] => !line.has("--url"),
        ["rewards"] => !line.has("--payout"),
        ["stamp"] => !line.has("--renew"),
        ["registry", _] => {
            !line.has("--address")
                && !line.has("--out")
                && line.value("--ledger").is_none_or(is_in_devnet)
        }
        ref words => SIDE_PRODUCTS.syntax(words).may_ask_devnet,
    }
}

fn is_in_devnet(file: &str) -> bool {
    let paths = fs::canonicalize(file).ok().zip(fs::canonicalize("devnet").ok());
    paths.is_some_and(|(file, devnet)| file.starts_with(devnet))
}

/// Whether `dir` has a devnet that no stranger can have left there.
fn has_trusted_devnet(dir: &Path, user: u32) -> bool {
    let file = dir.join(DEVNET_NODE).join(CONFIG_FILE_NAME);
    let mut entries = file.ancestors().take_while(|entry| *entry != dir);
    file.is_file() && entries.all(|entry| is_trusted_entry(entry, user))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use argh::ArgsInfo;

    use super::*;
    use crate::cli::Arguments;

    #[test]
    fn only_harmless_commands_may_ask_a_devnet() {
        let may = |line: &str| {
            let words = Vec::from_iter(line.split(' '));
            may_ask_devnet(&CommandLine::read(Arguments::get_args_info(), &words))
        };
        for line in ["status --json", "members anna", "registry list", "key show", "page"] {
            assert!(may(line), "{line}");
        }
        assert!(may("page --reset-password"));
        let others = "run,init,db import,key new,halt clear,members gone anna,members leave,\
            kv delete a,invite --revoke,rewards --payout a,key show a,registry list --ledger /";
        others.split(',').for_each(|line| assert!(!may(line), "{line}"));
    }

    #[test]
    fn devnet_of_another_user_does_not_count_where_anybody_can_write() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, node) = (dir.path(), dir.path().join(DEVNET_NODE));
        let owner = fs::metadata(dir).unwrap().uid();
        fs::create_dir_all(&node).unwrap();
        assert!(!has_trusted_devnet(dir, owner));
        fs::write(node.join(CONFIG_FILE_NAME), "").unwrap();
        fs::set_permissions(dir, fs::Permissions::from_mode(0o1777)).unwrap();
        assert!(has_trusted_devnet(dir, owner) && !has_trusted_devnet(dir, owner + 1));
    }
}
