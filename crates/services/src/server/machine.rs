//! Decides whether a machine may become a server of a network, and with which key. It has no IO.

use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config;
use hypernode_cli_support::text::output::escape_path;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_node::settings::KEY_FILE;

/// What a machine has already.
pub(super) struct Machine {
    pub key: Option<PublicKey>,
    pub node: Option<ExistingNode>,
}

/// What the machine's configuration says.
pub(super) struct ExistingNode {
    pub network_id: Hash,
    pub network_name: String,
    pub network_file: Option<PathBuf>,
    pub ledger: Option<PathBuf>,
}

impl Machine {
    /// The key with which the server will run. No key is ever made or replaced here: a new one would
    /// not be the founder's, and the replaced one may have no backup.
    pub(super) fn choose_key(
        &self,
        network: &Network,
        ledger: &Path,
        saved_key: Option<PublicKey>,
    ) -> Result<PublicKey, CommandError> {
        if let Some(node) = &self.node {
            node.require_same(network, ledger)?;
        }

        let key = match (self.key, saved_key) {
            (Some(own), Some(saved)) if own != saved => {
                let message = format!("this machine has another key already, {own}");
                return Err(CommandError::new(Exit::Failed, "exists", message).action(format!(
                    "see that this is the right machine. If nobody needs that key, move {KEY_FILE} away"
                )));
            }
            (Some(key), _) => key,
            (None, _) if self.node.is_some() => {
                return Err(CommandError::new(
                    Exit::Missing,
                    "key_missing",
                    "this node has lost its key",
                )
                .action("run `sudo hypernode repair`"));
            }
            (None, Some(key)) => key,
            (None, None) => {
                return Err(CommandError::new(
                    Exit::Missing,
                    "key_missing",
                    "this machine has no key",
                )
                .action(
                    "to replace a server, add --key with the backup of its key. A server that \
                         is no founder gets a new one from `sudo -u hypernode hypernode key new`",
                ));
            }
        };

        if network.restart_keys().contains(&key) {
            return Err(CommandError::usage(
                "this is a restart key, which must not be on a server",
            )
            .action("take the server's own key"));
        }
        Ok(key)
    }
}

impl ExistingNode {
    fn require_same(&self, network: &Network, ledger: &Path) -> Result<(), CommandError> {
        if self.network_id != network.id() {
            let message = format!(
                "this machine's node is of the network {} with the id {}, and the line has the id {}",
                self.network_name,
                self.network_id.short(),
                network.id().short()
            );
            return Err(CommandError::new(Exit::Failed, "exists", message).action(
                "if you have edited the network file, give all servers the new line that \
                 `sudo hypernode network line` prints. Otherwise see that this is the right machine",
            ));
        }

        if self.ledger.as_deref() != Some(ledger) {
            let ledger = escape_path(ledger);
            let message = format!("this machine's node does not read the ledger {ledger}");
            return Err(CommandError::new(Exit::Configuration, "ledger", message).action(format!(
                "correct the option, or set ledger = \"{ledger}\" in {}",
                config::FILE
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: PublicKey = PublicKey([1; 32]);
    const OTHER: PublicKey = PublicKey([2; 32]);
    const LEDGER: &str = "/srv/ledger.db";

    fn node_of(network: &Network, ledger: &str) -> Option<ExistingNode> {
        Some(ExistingNode {
            network_id: network.id(),
            network_name: network.name.clone(),
            network_file: None,
            ledger: Some(ledger.into()),
        })
    }

    fn choose(machine: &Machine, saved_key: Option<PublicKey>) -> Result<PublicKey, String> {
        let key = machine.choose_key(&Network::main(), Path::new(LEDGER), saved_key);
        key.map_err(|failure| failure.code().to_owned())
    }

    #[test]
    fn key_is_never_made_or_replaced() {
        let (blank, with_key) =
            (Machine { key: None, node: None }, Machine { key: Some(OWN), node: None });
        assert_eq!(choose(&blank, None), Err("key_missing".into()));
        assert_eq!(choose(&blank, Some(OWN)), Ok(OWN));
        assert_eq!(choose(&with_key, None), Ok(OWN));
        assert_eq!(choose(&with_key, Some(OWN)), Ok(OWN));
        assert_eq!(choose(&with_key, Some(OTHER)), Err("exists".into()));
    }

    #[test]
    fn existing_node_must_have_its_key_and_the_same_network_and_ledger() {
        let with_node = |node| Machine { key: Some(OWN), node };
        assert_eq!(choose(&with_node(node_of(&Network::main(), LEDGER)), None), Ok(OWN));
        let of_other_network = with_node(node_of(&Network::test(), LEDGER));
        assert_eq!(choose(&of_other_network, None), Err("exists".into()));
        let with_other_ledger = with_node(node_of(&Network::main(), "/other.db"));
        assert_eq!(choose(&with_other_ledger, None), Err("ledger".into()));
        let without_key = Machine { key: None, node: node_of(&Network::main(), LEDGER) };
        assert_eq!(choose(&without_key, Some(OWN)), Err("key_missing".into()));
    }
}
