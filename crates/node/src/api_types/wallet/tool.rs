//! The steps for our wallet tool, and for a command that the network file names.

use super::ReleaseAddress;
use super::coin_terms::{COOKIE_FILE, RPC_PORT};
use super::recipe::{Recipe, RecipeStep};

/// How a holder runs the file of the release. A download is not executable.
pub(crate) const TOOL: &str = "python3 hypernode-wallet";
const RELEASE_FILES: [&str; 3] = ["hypernode-wallet", "release.toml", "release.toml.minisig"];
/// The name under which the oldest network files call the tool.
const FIRST_NAME: &str = "bitcoin_ledger.py";
const RUN_LABEL: &str = "Run this where your wallet is";

/// How to get the tool, and to check it. A node never serves it, since it gets the wallet's login.
pub(crate) fn list_download_steps(release: Option<&ReleaseAddress>) -> Vec<RecipeStep> {
    let [tool, description, signatures] = RELEASE_FILES;
    let mut download = RecipeStep::new(format!(
        "Download `{tool}`, `{description}` and `{signatures}` from the coin's release into one \
         folder. The coin's own site links to it. The tool needs Python 3.11 or later."
    ));
    let mut check = "Check them. One of the publishers' keys on the coin's own site must fit as \
                     KEY, and the sum must be the `wallet_sha256` in release.toml."
        .to_owned();

    if let Some(ReleaseAddress { url, keys }) = release {
        download.links = RELEASE_FILES.map(|name| format!("{url}/{name}")).into();
        for key in keys {
            check += &format!(" This board knows `{key}`.");
        }
    }
    let command = "minisign -Vm release.toml -P KEY && sha256sum hypernode-wallet";
    vec![download, RecipeStep::new(check).with_line("verify", "Run this in that folder", command)]
}

/// The steps around a command of our tool, which `registers` or else leaves.
pub(crate) fn make_tool_recipe(command: &str, registers: bool) -> Recipe {
    let prepare = "Put `server=1` into the desktop wallet's .conf file, and restart it. If it has a \
                   passphrase, type `walletpassphrase \"PASSPHRASE\" 300` into its console.";
    let effect = if registers { "keeps it locked" } else { "makes it free to spend" };
    let mut run = format!(
        "The collateral stays in your wallet, where the tool {effect}. `--dry-run` shows the fee \
         first. For a cold wallet, add `--psbt FILE`."
    );
    if command.contains(RPC_PORT) {
        run += &format!(" Replace {RPC_PORT} by the wallet's RPC port.");
    }
    if command.contains(COOKIE_FILE) {
        run += &format!(" Replace {COOKIE_FILE} by the path of its .conf file.");
    }

    Recipe {
        wallet: "tool".to_owned(),
        title: "Our tool (needs Python)".to_owned(),
        needs_tool: true,
        network_file_name: find_network_file(command).map(str::to_owned),
        registers,
        steps: vec![
            RecipeStep::new(prepare),
            RecipeStep::new(run).with_line("command", RUN_LABEL, command),
        ],
    }
}

/// The steps around a command that the network file names, which may or may not be our tool.
pub(crate) fn make_program_recipe(command: &str) -> Recipe {
    let has_first_name = command.contains(FIRST_NAME);
    let needs_tool = has_first_name || command.contains("hypernode-wallet");

    let mut steps = Vec::new();
    if has_first_name {
        steps.push(RecipeStep::new(format!("Rename the tool to `{FIRST_NAME}`.")));
    }
    let text = if needs_tool {
        "It needs `server=1` in the wallet's .conf file. Where needed, `--rpc` and `--cookie` name \
         the wallet's port and that file."
    } else {
        "The coin's maintainers have named this command."
    };
    steps.push(RecipeStep::new(text).with_line("command", RUN_LABEL, command));

    Recipe {
        wallet: "tool".to_owned(),
        title: "The coin's own command".to_owned(),
        needs_tool,
        network_file_name: Some(find_network_file(command).unwrap_or("coin.toml").to_owned()),
        registers: false,
        steps,
    }
}

/// The name of the network file that a command reads, without its folder.
fn find_network_file(command: &str) -> Option<&str> {
    command.split([' ', '=', '/']).find(|word| word.ends_with(".toml"))
}
