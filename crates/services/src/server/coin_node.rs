//! Finds the node of a relative of Bitcoin on this machine. The wallet tool does the talking.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_core::types::pow::Coin;
use serde::Deserialize;

use super::systemctl;

/// How the follower's unit runs the tool. With `-I`, Python loads no code from the user's home.
const TOOL: [&str; 3] = ["/usr/bin/python3", "-I", "/usr/bin/hypernode-wallet"];

/// What the maintainer has said about the coin's node. For a coin with a name, the user is enough.
#[derive(Debug, Clone)]
pub struct CoinNode {
    /// The user that it runs as.
    pub user: String,
    pub rpc: Option<String>,
    /// An absolute path.
    pub cookie: Option<PathBuf>,
}

/// A coin's node that has answered, runs the right chain, and is in sync.
#[derive(Deserialize)]
pub struct FoundNode {
    pub height: u64,
    pub(super) rpc: String,
    pub(super) cookie: String,
    /// The other machines that a service must reach to talk to it. Empty if it is on this one.
    pub(super) addresses: Vec<IpAddr>,
}

impl CoinNode {
    /// Asks the node as its own user, as the follower will. With a join line, it also fails if the
    /// ledger on this machine was written for another network.
    pub fn find(&self, coin: &Coin, join_line: Option<&str>) -> Result<FoundNode, CommandError> {
        systemctl::require_plain_word(&self.user)?;
        if !Path::new(TOOL[0]).exists() {
            return Err(CommandError::new(
                Exit::Missing,
                "no_python",
                "the wallet tool needs Python",
            )
            .action("run `sudo apt install python3`"));
        }

        let mut command = Command::new("runuser");
        command.arg(format!("--user={}", self.user)).arg("--").args(TOOL);
        command.args(["find-node", "--json", "--coin", &coin.to_string()]);
        if let Some(line) = join_line {
            command.arg("--network").arg(line);
        }
        if let Some(rpc) = &self.rpc {
            command.arg("--rpc").arg(rpc);
        }
        if let Some(cookie) = &self.cookie {
            command.arg("--cookie").arg(cookie);
        }

        let output = command.current_dir("/").stdin(Stdio::null()).output();
        let output = output.map_err(|error| self.failure(&format!("runuser: {error}")))?;
        serde_json::from_slice(&output.stdout).map_err(|_| {
            let stderr = String::from_utf8_lossy(&output.stderr);
            self.failure(stderr.trim().trim_start_matches("error: "))
        })
    }

    fn failure(&self, why: &str) -> CommandError {
        let message =
            format!("the coin's chain cannot be followed as the user {}: {why}", self.user);
        CommandError::new(Exit::Unreachable, "coin_node", message)
            .action("nothing is changed, so you can run this again afterwards")
    }
}
