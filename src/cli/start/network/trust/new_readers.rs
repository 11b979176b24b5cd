//! Checks the readers that a list adds, so that a mistyped host or a missing registration shows
//! before anybody signs.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::peer_client::{PeerClient, with_peer};
use hypernode_core::types::network::Network;
use hypernode_core::types::network::trust_list::TrustList;
use hypernode_node::api_types::AccountDocument;

/// Fails if another node answers at a reader's host. Silence gives only a warning, since a keeper
/// behind the reader's own router may be unable to reach it.
pub(super) fn visit(list: &TrustList, network: &Network) -> Result<Vec<String>, CommandError> {
    let mut warnings = Vec::new();
    for reader in list.readers.iter().filter(|reader| !network.readers().contains(reader)) {
        let answer =
            with_peer(network.id(), &reader.host, async |peer: &mut PeerClient| Ok(peer.hello.key));
        match answer {
            Ok(key) if key == reader.key => {}
            Ok(key) => {
                let message = format!("the node at {} has another key: {key}", reader.host);
                return Err(CommandError::new(Exit::Failed, "other_node", message).action(
                    "correct --add-reader, or give --no-visit if the reader will move there",
                ));
            }
            Err(failure) => {
                warnings.push(format!("check the new reader's host: {}", failure.message()));
            }
        }
    }
    Ok(warnings)
}

/// A warning for each new reader that is no member. Such a reader can confirm registrations, but
/// writes no records.
pub(super) fn list_unregistered(
    list: &TrustList,
    network: &Network,
    api: &ApiClient,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for reader in list.readers.iter().filter(|reader| !network.readers().contains(reader)) {
        let path = format!("/v1/addresses/{}", network.address_of(&reader.key));
        let account = api.fetch_json::<AccountDocument>(&path);
        if account.is_ok_and(|account| account.registered.is_none()) {
            warnings.push(format!(
                "the new reader at {} is not registered, so it cannot report payouts or tell holders \
                 of outages; register it if it is to pay",
                reader.host
            ));
        }
    }
    warnings
}
