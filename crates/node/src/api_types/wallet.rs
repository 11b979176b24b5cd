//! What the holder of one of Bitcoin's relatives needs: the steps that register in her wallet, and
//! the registry's addresses as a wallet writes them.
//!
//! | question | file |
//! |---|---|
//! | What does the network say of its coin, and what does a registration hold? | `wallet/coin_terms.rs` |
//! | Which wallets are there? | `wallet/table.rs` |
//! | What are the steps in each? | `wallet/desktop.rs`, `electrum.rs`, `trezor.rs` and `tool.rs` |

use hypernode_core::coin::registry::payees::LargePayee;
use hypernode_core::node::Node;
use hypernode_core::report::facts::Facts;
use hypernode_core::report::holder::HolderStatus;
use hypernode_core::rules::registry::{Registry, WEIGHT_MAX};
use hypernode_core::types::clock::Now;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{Coin, PowAddress};
use serde::{Deserialize, Serialize};

pub use coin_terms::{CoinTerms, shorten_node, tool_options};
pub use recipe::{Blank, Recipe, RecipeStep};
pub use table::describe_needed_wallet;
pub(super) use table::list_recipes;
pub(super) use task::{OldCollateral, Task};
pub(super) use tool::{TOOL, make_program_recipe, make_tool_recipe};

mod coin_terms;
mod desktop;
mod electrum;
mod recipe;
mod table;
mod task;
mod tool;
mod trezor;

/// Stands for a reward address of which this node has only the hash.
pub const UNKNOWN_PAYEE: &str = "an address that this node does not know";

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
    /// How to get the tool, for the recipes that need it.
    #[serde(default)]
    pub tool_steps: Vec<RecipeStep>,
    /// How to register, if the network file has only `register_with`.
    #[serde(default)]
    pub recipes: Vec<Recipe>,
    /// Which wallets can register, and which cannot. Null without `coin`.
    #[serde(default)]
    pub needs: Option<String>,
    /// How to keep the registered collateral from being spent.
    #[serde(default)]
    pub keeping: Option<RecipeStep>,
    /// Why a registration that was sent may not count.
    #[serde(default)]
    pub causes: Vec<String>,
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
    /// The steps in each wallet.
    #[serde(default)]
    pub recipes: Vec<Recipe>,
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
        holder: &HolderStatus,
        reward: &str,
    ) -> Option<WalletDocument> {
        let transaction = holder.transaction.as_ref();
        let Some(terms) = CoinTerms::of(network) else {
            // We do not know this coin's tool, but the network file may name a command for it.
            network.register_command()?;
            let command = transaction.and_then(|transaction| transaction.command.as_deref());
            return Some(WalletDocument {
                network_file: Some(network.to_toml()),
                recipes: Vec::from_iter(command.map(make_program_recipe)),
                ..WalletDocument::default()
            });
        };

        let mut choices = Vec::new();
        if let Some(data) = transaction.and_then(|transaction| transaction.data.as_deref()) {
            for weight in 1..=WEIGHT_MAX {
                choices.extend(WeightChoice::new(&terms, data, weight, reward));
            }
        }

        // Leaving and locking are offered only while there is no registration to send.
        let mut leave_command = None;
        let mut keeping = None;
        if let Some(entry) = &holder.registration.entry
            && transaction.is_none()
        {
            let data = format!("{}:{}:{}", entry.ip, entry.port, holder.address);
            let node = shorten_node(&data);
            leave_command = Some(format!("{TOOL} leave {} {node}", terms.tool_options));
            let collateral = terms.describe_collateral(entry.weight, Some(&entry.owner));
            keeping = Some(desktop::describe_keeping(&terms, &collateral));
        }
        Some(WalletDocument {
            coin: Some(terms.coin.to_string()),
            choices,
            leave_command,
            keeping,
            network_file: terms.needs_network_file.then(|| network.to_toml()),
            needs: Some(describe_needed_wallet(&terms.coin)),
            causes: terms.list_causes(),
            unit: terms.unit,
            ..WalletDocument::default()
        })
    }

    /// Says where the tool is, which the machine knows and not the network.
    pub(crate) fn set_release(&mut self, release: Option<ReleaseAddress>) {
        self.tool_steps = tool::list_download_steps(release.as_ref());
        self.release = release;
    }
}

impl WeightChoice {
    /// `data` is the node's `IP:PORT:ADDRESS`. `None` unless `reward` is an address of the coin.
    fn new(terms: &CoinTerms, data: &str, weight: u8, reward: &str) -> Option<WeightChoice> {
        let new = terms.plan_collateral(data, weight, reward)?;
        let command = format!(
            "{TOOL} register --reward {reward} --weight {weight} {} {}",
            terms.tool_options,
            shorten_node(data)
        );
        Some(WeightChoice {
            weight,
            amount: new.amount.to_string(),
            payload: new.payload.clone(),
            recipes: list_recipes(terms, &Task::Register(new), &command),
            command,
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

#[cfg(test)]
mod tests;
