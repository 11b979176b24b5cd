//! Applies the options of `network trust` to a list.

use hypernode_cli_support::error::CommandError;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::network::trust_list::TrustList;

use super::Trust;

impl Trust {
    pub(super) fn has_changes(&self) -> bool {
        let Trust { add_reader, add_key, add_host, remove, restart, .. } = self;
        add_reader.len() + add_key.len() + add_host.len() + remove.len() + restart.len() > 0
    }

    pub(super) fn edit(&self, list: &mut TrustList, network: &Network) -> Result<(), CommandError> {
        for text in &self.remove {
            remove(list, text.trim(), network)?;
        }

        for reader in &self.add_reader {
            list.readers.retain(|known| known.key != reader.key);
            list.readers.push(reader.clone());
        }

        for text in &self.add_key {
            list.restart_keys.push(parse_key(text).ok_or_else(|| {
                CommandError::usage(format!("--add-key: {text:?} is no public key"))
                    .action("`hypernode key show FILE` prints its 64 hex digits")
            })?);
        }

        for text in &self.add_host {
            let host = HostPort::typed(text)
                .map_err(|why| CommandError::usage(format!("--add-host: {why}")))?;
            list.hosts.retain(|known| *known != host);
            list.hosts.push(host);
        }

        list.restarts.extend(&self.restart);
        Ok(())
    }
}

/// Removes every entry with this public key, host or name. Fails if there is none, since a typo
/// must not leave a stolen key on the list.
fn remove(list: &mut TrustList, text: &str, network: &Network) -> Result<(), CommandError> {
    let founder = network
        .founders
        .iter()
        .find(|founder| founder.name.is_some_and(|name| name.as_str().eq_ignore_ascii_case(text)));
    let key = parse_key(text.split_once('@').map_or(text, |(key, _)| key))
        .or(founder.map(|founder| founder.public_key));
    let host = HostPort::typed(text).ok();

    let before = list.clone();
    list.readers.retain(|reader| Some(reader.key) != key && Some(&reader.host) != host.as_ref());
    list.restart_keys.retain(|known| Some(*known) != key);
    list.hosts.retain(|known| Some(known) != host.as_ref());
    if *list == before {
        return Err(CommandError::usage(format!("--remove: {text:?} is not on the list"))
            .action("copy a whole key or host from `hypernode network trust`"));
    }
    Ok(())
}

fn parse_key(text: &str) -> Option<PublicKey> {
    text.trim().to_ascii_lowercase().parse().ok()
}
