//! The ways into an existing network: an invitation, the file of a public network, a cold key, and
//! a backup. Each may be repeated for a node that is complete.

use std::io::ErrorKind;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::cold_file::ColdKeyFile;
use hypernode_cli_support::input::config::{Layers, PORT};
use hypernode_cli_support::input::invitation::Invitation;
use hypernode_cli_support::input::{file, network_file, secret};
use hypernode_cli_support::text::output::{escape_path, print_stderr};
use hypernode_core::types::cold_key::ColdAnswer;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::{HostPort, PEERS_MAX};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use hypernode_node::disk::backup_file::Backup;
use hypernode_node::net::tcp;
use hypernode_node::settings::SettingKey;

use super::cold_key::{Takeover, reclaim_membership};
use super::invitation::{JoinAnswer, ask_members};
use super::outcome::{JoinStanding, NodeOutcome};
use super::{NewNode, NodeOptions, default_listen, wildcard_endpoint};

impl NewNode {
    /// Makes key and directories. Fails if the node exists, and belongs to another network.
    pub fn prepare_to_join(
        options: NodeOptions,
        network_id: Hash,
    ) -> Result<NewNode, CommandError> {
        let node = NewNode::prepare(options)?;
        if node.config_existed {
            let layers = Layers::read(Some(&node.config))?;
            if layers.network()?.id() != network_id {
                let message = "this node belongs to another network";
                return Err(CommandError::new(Exit::Failed, "exists", message)
                    .action("choose another place with --dir, and another port with --listen"));
            }
            if node.options.contact.is_some()
                && layers.value(SettingKey::Contact, |settings| settings.contact)?
                    != node.options.contact
            {
                print_stderr(format_args!(
                    "the contact is not changed, since this node exists already: set it in {}",
                    escape_path(&node.config)
                ));
            }
        }
        Ok(node)
    }

    /// Asks the members to admit the node under `name`.
    pub fn join_invited(
        &self,
        invitation: &Invitation,
        name: Name,
    ) -> Result<JoinStanding, CommandError> {
        let JoinAnswer { name_and_is_taken, network } =
            ask_members(invitation, self.public_key, name)?;
        let is_member = name_and_is_taken.is_none();
        self.finish_among_friends(&network, &invitation.endpoints, is_member)?;
        let (name, name_is_taken) = name_and_is_taken.unwrap_or((name, false));
        Ok(JoinStanding { name_is_taken, ..self.standing(&network, Some(name), is_member) })
    }

    /// Completes the node, or updates its network file if it exists. Nobody has to be asked: the
    /// owner registers the node on the PoW ledger afterwards.
    pub fn join_public(
        &self,
        network: &Network,
        peer: Option<HostPort>,
    ) -> Result<NodeOutcome, CommandError> {
        let mut updated = false;
        if self.config_existed {
            updated = update_network_file(self, network)?;
            if peer.is_some() {
                print_stderr(format_args!(
                    "the peer is not added, since this node exists already: set `peers` in {}",
                    escape_path(&self.config)
                ));
            }
        } else {
            let listen = default_listen(network, &self.public_key);
            let file = self.write_network(network)?;
            self.finish(network, &file, listen, peer.as_slice())?;
        }

        let standing = self.standing(network, None, self.is_founder(network));
        let address = network.address_of(&self.public_key);
        Ok(NodeOutcome::JoinedPublic { standing, address, updated })
    }

    /// Fails if a new node could not start because its port is taken, as by a Python Hypernode. Once
    /// the configuration is written, `--listen` no longer helps.
    pub fn check_port(&self, network: &Network) -> Result<(), CommandError> {
        let at = self.options.listen.unwrap_or_else(|| default_listen(network, &self.public_key));
        if self.config_existed {
            return Ok(());
        }
        let is_taken = tcp::bind(at).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
        if !is_taken {
            return Ok(());
        }

        let message = format!("another program has port {}, perhaps another node", at.port);
        let port = at.port.checked_add(2).unwrap_or(PORT);
        let other = if at.ip.is_unspecified() {
            port.to_string()
        } else {
            Endpoint { port, ..at }.to_string()
        };
        Err(CommandError::new(Exit::Failed, "listen", message)
            .action(format!("to run beside it, choose a free port, as with --listen {other}")))
    }

    /// Has the members vote the node into the place of the cold key's owner.
    pub fn reclaim(
        &self,
        file: &ColdKeyFile,
        peer: Option<HostPort>,
        takeover: Takeover,
    ) -> Result<(JoinStanding, ColdAnswer), CommandError> {
        let network = &file.network;
        let peers = list_peers(peer, &file.peers);
        let founders =
            network.founders.iter().filter_map(|founder| founder.endpoint).map(HostPort::Ip);
        let mut hosts = peers.clone();
        let listed = network.peers.iter().cloned().chain(founders);
        hosts.extend(listed.filter(|host| !peers.contains(host)).take(PEERS_MAX));
        let answer = reclaim_membership(file, &hosts, &secret::read(&self.key)?, takeover)?;
        let is_member = answer.cold.board == self.public_key;
        self.finish_among_friends(network, &peers, is_member)?;
        Ok((self.standing(network, answer.cold.name, is_member), answer))
    }

    /// Makes a node that takes the place of a lost board, from the text of its cold key's file.
    pub fn restore_by_cold_key(
        options: NodeOptions,
        text: &str,
        peer: Option<HostPort>,
    ) -> Result<(NewNode, NodeOutcome), CommandError> {
        let file = ColdKeyFile::parse_pasted(text).map_err(|why| unreadable(&why))?;
        let node = NewNode::prepare_to_join(options, file.network.id())?;
        node.reclaim(&file, peer, Takeover::UnlessNeeded)?;
        Ok((node, NodeOutcome::Restored { restored: file.network.name }))
    }

    /// Makes a node with the key in a decrypted backup. Asks nobody, since the other members may be
    /// unable to accept connections.
    pub fn restore_key(
        options: NodeOptions,
        text: &str,
        peer: Option<HostPort>,
    ) -> Result<(NewNode, NodeOutcome), CommandError> {
        let backup = Backup::from_json(text.as_bytes())
            .ok_or_else(|| unreadable("it is no decrypted backup"))?;
        let network =
            Network::parse(&backup.network).map_err(|error| unreadable(&error.to_string()))?;
        let key = secret::parse(&backup.key, "the backup")?;
        let mut node = NewNode::prepare_to_join(options, network.id())?;
        if !node.config_existed {
            node.install_used_key(&key, &network)?;
            // The contact comes with the backup's settings.
            node.options.contact = None;
            let file = node.write_network(&network)?;
            let peers = list_peers(peer, &backup.peers);
            node.finish(&network, &file, wildcard_endpoint(backup.port), &peers)?;
        }
        Ok((node, NodeOutcome::Restored { restored: network.name }))
    }

    fn finish_among_friends(
        &self,
        network: &Network,
        peers: &[HostPort],
        is_member: bool,
    ) -> Result<(), CommandError> {
        if self.config_existed {
            return Ok(());
        }
        if is_member {
            // A copy of the key may have joined on another board since the last try.
            self.mark_key_as_used()?;
        }
        let file = self.write_network(network)?;
        self.finish(network, &file, wildcard_endpoint(PORT), peers)
    }

    fn standing(&self, network: &Network, name: Option<Name>, member: bool) -> JoinStanding {
        JoinStanding {
            network: network.name.clone(),
            id: network.id().to_string(),
            config: self.config.clone(),
            public_key: self.public_key,
            name,
            member,
            name_is_taken: false,
        }
    }
}

/// Lists the peer that the owner has named first, since the stored peers may have moved.
fn list_peers(named: Option<HostPort>, stored: &[HostPort]) -> Vec<HostPort> {
    named.iter().chain(stored).take(PEERS_MAX).cloned().collect()
}

/// Gives an existing node a newer file of its network, and says whether that has changed anything.
fn update_network_file(node: &NewNode, given: &Network) -> Result<bool, CommandError> {
    let Some(path) = Layers::read(Some(&node.config))?.network_file() else { return Ok(false) };
    let Some(text) = network_file::updated(&path, given)? else { return Ok(false) };
    let old = path.with_extension("old.toml");
    std::fs::copy(&path, &old).map_err(|error| file::write_failure(&old, &error))?;
    file::replace_keeping_mode(&path, &text)?;
    print_stderr(format_args!("the old network file is {} now", escape_path(&old)));
    Ok(true)
}

fn unreadable(why: &str) -> CommandError {
    CommandError::new(Exit::Configuration, "key_format", format!("this file cannot be used: {why}"))
        .action("choose another copy of it on the setup page")
}
