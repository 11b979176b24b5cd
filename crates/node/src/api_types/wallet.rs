//! What the holder of one of Bitcoin's relatives needs: the transaction that registers, for any
//! wallet or for our tool, and the registry's addresses as a wallet writes them.

use hypernode_core::coin::registry::payees::LargePayee;
use hypernode_core::node::Node;
use hypernode_core::report::facts::Facts;
use hypernode_core::report::holder::{HolderStatus, RegisterTransaction};
use hypernode_core::rules::registry::{Registry, WEIGHT_MAX};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Now;
use hypernode_core::types::hex;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{Coin, PowAddress};
use hypernode_rewards::unit::unit_of;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::join_line;

/// Stands for a reward address of which this node has only the hash.
pub const UNKNOWN_PAYEE: &str = "an address that this node does not know";
/// How a holder runs the file of the release. A download is not executable.
pub(super) const TOOL: &str = "python3 hypernode-wallet";

/// How to register and to leave on a coin whose wallet is not like Bismuth's.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct WalletDocument {
    /// Null if the network file has only `register_with`.
    pub coin: Option<String>,
    /// What amounts are counted in, such as `BTC`.
    #[serde(default)]
    pub unit: String,
    /// One for each weight, while the node is to be registered and has a reward address.
    pub choices: Vec<WeightChoice>,
    /// The command that unlocks and spends the collateral.
    pub leave_command: Option<String>,
    /// The text of the network file, unless the commands have the join line in its place.
    pub network_file: Option<String>,
    /// Where the tool is. Null if this machine knows no web address of releases.
    #[serde(default)]
    pub release: Option<ReleaseAddress>,
}

/// Where releases are served, each with the file `hypernode-wallet`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReleaseAddress {
    /// The web address of the directory, without a slash at the end.
    pub url: String,
    /// The publishers' public keys of minisign.
    pub keys: Vec<String>,
}

/// The registration with one weight.
#[derive(Debug, Serialize, Deserialize)]
pub struct WeightChoice {
    pub weight: u8,
    /// The coins that exactly one output must hold.
    pub amount: String,
    /// The data of the `OP_RETURN` output, in hex.
    pub payload: String,
    /// The command that makes such a transaction.
    pub command: String,
}

/// Finds the addresses and outpoints whose hashes the registry holds. A node without a ledger
/// knows only its own, from the readers.
pub(crate) struct AddressBook<'a> {
    coin: &'a Coin,
    ledger: &'a Registry,
    known: Vec<(PowAddress, String)>,
}

impl WalletDocument {
    /// Returns `None` if the holder needs no tool, because the coin's wallet can send a registration
    /// as an operation with data, as Bismuth's does.
    pub(crate) fn new(
        network: &Network,
        node: &Address,
        holder: &HolderStatus,
        reward: &str,
    ) -> Option<WalletDocument> {
        let Some(coin) = Coin::of(network) else {
            // We do not know this coin's tool, but the network file may name a command for it.
            network.register_command()?;
            let network_file = Some(network.to_toml());
            return Some(WalletDocument { network_file, ..WalletDocument::default() });
        };

        let line = join_line::encode(network).ok();
        let options = tool_options(coin, line.as_deref().unwrap_or("coin.toml"));

        let mut choices = Vec::new();
        if let Some(transaction) = &holder.transaction
            && let Ok(script) = coin.script_of(reward)
            && let Some(data) = &transaction.data
        {
            for weight in 1..=WEIGHT_MAX {
                let Some(payload) = encode_payload(network, node, weight, &script, transaction)
                else {
                    continue;
                };
                choices.push(WeightChoice {
                    weight,
                    amount: (u64::from(weight) * network.collateral()).to_string(),
                    payload: hex::encode(&payload),
                    command: format!(
                        "{TOOL} register --reward {reward} --weight {weight} {options} {data}"
                    ),
                });
            }
        }

        // Leaving is offered only while there is no registration to send.
        let leave_command = match &holder.registration.entry {
            Some(entry) if holder.transaction.is_none() => {
                Some(format!("{TOOL} leave {options} {}:{}:{node}", entry.ip, entry.port))
            }
            _ => None,
        };
        Some(WalletDocument {
            coin: Some(coin.to_string()),
            unit: unit_of(network).to_owned(),
            choices,
            leave_command,
            network_file: line.is_none().then(|| network.to_toml()),
            release: None,
        })
    }
}

impl<'a> AddressBook<'a> {
    /// `None` unless the network names its coin. `typed` is what somebody is looking for.
    pub(crate) fn new(
        node: &'a Node,
        network: &'a Network,
        now: Now,
        typed: &str,
    ) -> Option<AddressBook<'a>> {
        let coin = Coin::of(network)?;
        let own = Facts::gather(node, now).holder.and_then(|holder| holder.registration.entry);
        let texts = own
            .into_iter()
            .flat_map(|entry| [entry.owner, entry.reward])
            .chain([typed.trim().to_owned()]);
        let known = texts.filter_map(|text| Some((coin.read(&text)?, text))).collect();
        Some(AddressBook { coin, ledger: node.ledger().registry(), known })
    }

    /// The address or outpoint that has this hash, which is in hex.
    pub(crate) fn find(&self, hash: &str) -> Option<String> {
        let hash = PowAddress::parse(hash)?;
        if let Some(text) = self.coin.look_up(self.ledger, &hash) {
            return Some(text);
        }
        self.known.iter().find(|(known, _)| *known == hash).map(|(_, text)| text.clone())
    }
}

/// A sentence about each reward address that has more than a third of the registered weight. If
/// the ledger does not know how the address is written, one of its nodes is named.
pub fn describe_large_payees(
    network: &Network,
    payees: &[LargePayee],
    ledger: &Registry,
) -> Vec<String> {
    let mut sentences = Vec::new();
    for payee in payees {
        let text = wallet_text(network, ledger, &payee.reward, &[]);
        let text = text.unwrap_or_else(|| format!("the reward address of {}", payee.first_node));
        sentences.push(payee.describe(&text));
    }
    sentences
}

/// Reads an owner or a reward address, also in the form of the network's coin.
pub(crate) fn read_wallet_text(network: &Network, text: &str) -> Option<PowAddress> {
    network.address_forms().read(text).or_else(|| Coin::of(network)?.read(text))
}

/// An address of the registry as a wallet writes it. The registry may hold only a hash, which can be
/// turned back only if our ledger or one of the `guesses` has its text.
pub(crate) fn wallet_text(
    network: &Network,
    ledger: &Registry,
    address: &PowAddress,
    guesses: &[&str],
) -> Option<String> {
    let coin = Coin::of(network);
    let is_text_of_address = |text: &str| match coin {
        Some(coin) => coin.read(text) == Some(*address),
        None => network.address_forms().read(text) == Some(*address),
    };

    let known = match coin {
        Some(coin) => coin.look_up(ledger, address),
        None => Some(ledger.text_of(address)).filter(|text| is_text_of_address(text)),
    };
    known.or_else(|| {
        guesses.iter().copied().find(|guess| is_text_of_address(guess)).map(str::to_owned)
    })
}

/// The options that every command of the tool takes. It finds the node of a named coin by itself.
pub fn tool_options(coin: &Coin, line_or_file: &str) -> String {
    let is_named = !coin.to_string().contains(',');
    let node = if is_named { "" } else { "--rpc 127.0.0.1:RPC-PORT --cookie COOKIE-FILE " };
    format!("{node}--network {line_or_file}")
}

/// The payload of a registration (`docs/protocol/ledger.md`).
fn encode_payload(
    network: &Network,
    node: &Address,
    weight: u8,
    script: &[u8],
    transaction: &RegisterTransaction,
) -> Option<Vec<u8>> {
    let tag = Sha256::digest(format!("hypernode {}", network.name));
    let key_hash = &node.0[1..21];
    let length = u8::try_from(script.len()).ok()?;
    let mut payload = [&tag[..4], key_hash, &[weight, length], script].concat();
    if let Some(ip) = transaction.ip.filter(|ip| !ip.is_unspecified()) {
        payload.extend_from_slice(&ip.octets());
        payload.extend_from_slice(&transaction.port.to_be_bytes());
    }
    Some(payload)
}
