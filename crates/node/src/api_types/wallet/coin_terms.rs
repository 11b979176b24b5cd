//! What the steps of all wallets need to know of a network on one of Bitcoin's relatives.

use std::net::SocketAddrV4;

use hypernode_core::types::address::Address;
use hypernode_core::types::hex;
use hypernode_core::types::network::Network;
use hypernode_core::types::network::coin_profile::{CoinProfile, Console};
use hypernode_core::types::pow::Coin;
use sha2::{Digest, Sha256};

use super::task::{NewCollateral, OldCollateral};
use crate::api_types::join_line;

/// These stand in a command for what the network does not say.
pub(super) const RPC_PORT: &str = "RPC-PORT";
pub(super) const COOKIE_FILE: &str = "COOKIE-FILE";

/// A network's coin, its collateral and its wallet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoinTerms {
    pub(super) coin: Coin,
    pub(super) unit: String,
    pub(super) console: Option<Console>,
    /// The name of the desktop wallet's program without `-Qt`, if it is known.
    pub(super) program: Option<String>,
    /// The options that every command of our tool takes.
    pub(crate) tool_options: String,
    /// Whether those name a network file, since the join line would be too long.
    pub(super) needs_network_file: bool,
    collateral: u64,
    network_name: String,
    prefix: u8,
}

impl CoinTerms {
    /// `None` unless the network names its coin.
    pub fn of(network: &Network) -> Option<CoinTerms> {
        let coin = Coin::of(network)?.clone();
        let profile = CoinProfile::of(network);
        let line = join_line::encode(network).ok();
        let named_program = (coin.to_string() == "dogecoin").then_some("Dogecoin");

        Some(CoinTerms {
            unit: profile.unit().to_owned(),
            console: profile.console,
            program: profile.folder.or(named_program).map(str::to_owned),
            tool_options: tool_options(network, line.as_deref().unwrap_or("coin.toml")),
            needs_network_file: line.is_none(),
            collateral: network.collateral(),
            network_name: network.name.clone(),
            prefix: network.prefix(),
            coin,
        })
    }

    /// An amount with its unit.
    pub(crate) fn show(&self, coins: u64) -> String {
        format!("{coins} {}", self.unit)
    }

    /// What to add to a collateral, so that it can be registered and changed a few times.
    pub(super) fn describe_fees(&self) -> &'static str {
        match self.coin.to_string().as_str() {
            "litecoin" => "0.01 LTC for fees",
            "dogecoin" => "1 DOGE for fees",
            _ => "ten times the fee of a payment",
        }
    }

    /// What a change needs besides the old collateral, as the object of "send".
    pub(super) fn describe_addition(&self, old: &OldCollateral, new: &NewCollateral) -> String {
        let fees = self.describe_fees();
        match new.amount.saturating_sub(old.amount) {
            0 => fees.to_owned(),
            missing => format!("{} and {fees}", self.show(missing)),
        }
    }

    /// Whether the coin has one of these names, or has no name, so that we cannot tell.
    pub(super) fn may_be_one_of(&self, names: &[&str]) -> bool {
        !self.coin.has_name() || names.contains(&self.coin.to_string().as_str())
    }

    /// The registration of the node in `data`, which is `IP:PORT:ADDRESS`. `None` if the reward
    /// address is not one of this coin.
    pub(crate) fn plan_collateral(
        &self,
        data: &str,
        weight: u8,
        reward: &str,
    ) -> Option<NewCollateral> {
        let payload = self.encode_payload(data, weight, reward)?;
        Some(NewCollateral { amount: self.amount_of(weight), payload: hex::encode(&payload) })
    }

    /// A registration that stands. `owner` is its collateral, as far as the board knows that.
    pub(crate) fn describe_collateral(&self, weight: u8, owner: Option<&str>) -> OldCollateral {
        // It goes into a line for the console, so it must be an outpoint and nothing else.
        let outpoint = owner.filter(|text| text.contains(':') && self.coin.read(text).is_some());
        OldCollateral { amount: self.amount_of(weight), outpoint: outpoint.map(str::to_owned) }
    }

    /// Why a registration that was sent may not count. The ledger shows nothing in the first three cases.
    pub(super) fn list_causes(&self) -> Vec<String> {
        let collateral = self.show(self.collateral);
        vec![
            "The wallet said \"Insufficient funds\", and sent nothing. It needs coins for the fee \
             besides the collateral, and a payment to it may need a confirmation first."
                .to_owned(),
            "It is not mined yet. Look in your wallet, and do not send it again while it waits."
                .to_owned(),
            "It lacks the data (OP_RETURN), or the data is cut off or was entered as text. The \
             ledger then shows nothing at all."
                .to_owned(),
            format!(
                "The amount was not exactly {collateral} times the weight. The wallet may have \
                 counted in thousandths, or taken the fee from it."
            ),
            "Two outputs had exactly that amount, such as the collateral and the change."
                .to_owned(),
            "It was sent twice, or a change did not spend the old collateral. Only one \
             registration then counts, and your board names its collateral."
                .to_owned(),
            "In each case you have paid at most a fee. The coins are at the address that you took \
             from your wallet. To try again, repeat the step that sends the registration. If you \
             have locked or frozen those coins, first undo that under coin control or Addresses, \
             and begin with a new address."
                .to_owned(),
        ]
    }

    fn amount_of(&self, weight: u8) -> u64 {
        u64::from(weight) * self.collateral
    }

    /// The payload of a registration (`docs/protocol/ledger.md`).
    fn encode_payload(&self, data: &str, weight: u8, reward: &str) -> Option<Vec<u8>> {
        let (endpoint, node) = data.rsplit_once(':')?;
        let endpoint: SocketAddrV4 = endpoint.parse().ok()?;
        let node = Address::parse(node, self.prefix).ok()?;
        let script = self.coin.script_of(reward).ok()?;

        let tag = Sha256::digest(format!("hypernode {}", self.network_name));
        let key_hash = &node.0[1..21];
        let length = u8::try_from(script.len()).ok()?;
        let mut payload = [&tag[..4], key_hash, &[weight, length], &script].concat();
        if !endpoint.ip().is_unspecified() {
            payload.extend_from_slice(&endpoint.ip().octets());
            payload.extend_from_slice(&endpoint.port().to_be_bytes());
        }
        Some(payload)
    }
}

/// The options that every command of the tool takes. It finds the node of a named coin by itself.
pub fn tool_options(network: &Network, line_or_file: &str) -> String {
    let profile = CoinProfile::of(network);
    let is_named = Coin::of(network).is_some_and(Coin::has_name);

    let rpc = match profile.rpc_port {
        Some(port) => format!("--rpc 127.0.0.1:{port} "),
        None if is_named => String::new(),
        None => format!("--rpc 127.0.0.1:{RPC_PORT} "),
    };
    let login = match profile.folder {
        Some(folder) => format!("--folder {folder} "),
        None if is_named => String::new(),
        None => format!("--cookie {COOKIE_FILE} "),
    };
    format!("{rpc}{login}--network {line_or_file}")
}

/// `IP:PORT:ADDRESS` as the tool takes it. Without an IP, that is the address alone.
pub fn shorten_node(data: &str) -> &str {
    data.strip_prefix("0.0.0.0:0:").unwrap_or(data)
}
