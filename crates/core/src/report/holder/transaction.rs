//! The transactions that register and unregister this node, and warnings if what is registered is
//! not what its operator wants. Anybody can register any node, and keep its rewards.

use std::net::{Ipv4Addr, SocketAddrV4};

use serde::{Deserialize, Serialize};

use super::HolderInputs;
use crate::rules::registration::{IpRule, Registration, Verdict};
use crate::rules::registry::Registry;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::endpoint::{Endpoint, is_public};
use crate::types::network::Network;
use crate::types::pow::{COIN, PowAddress, RegistryRequest, RegistryRequestKind, coins};

/// What a registration has in place of an IP and a port.
const NO_ENDPOINT: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// What a holder is told about a registration when the registry has no room.
pub const NETWORK_IS_FULL: &str = "The network is full: it has room for 4,096 members. A \
    registration beyond that earns nothing until a member leaves, and earlier ones get their places first.";

/// The transaction that registers this node, and whether it would be accepted. Amounts are coins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterTransaction {
    /// The owner, who must send it.
    pub from: Option<String>,
    pub operation: String,
    /// Null only on a network of the older form, while the node does not know its IP.
    pub data: Option<String>,
    /// The command that sends it, for a coin whose wallet cannot.
    pub command: Option<String>,
    /// 0.0.0.0 with port 0 stands for none.
    pub ip: Option<Ipv4Addr>,
    pub port: u16,
    /// `given` if the operator has named the IP, and `peers` if the network needs one and the node
    /// has found it out.
    pub ip_source: Option<String>,
    /// What the owner must hold for each unit of weight.
    pub collateral: String,
    pub fee: Option<String>,
    pub balance: Option<String>,
    /// What the owner lacks for weight 1, or for a weight that the fee would cost.
    pub missing: Option<String>,
    pub weight: Option<u8>,
    /// `ok`, `no_ip`, `no_owner`, `no_reward`, `unchecked`, `registry_full`, or the code of its
    /// refusal.
    pub verdict: String,
    pub message: String,
}

/// The transaction that unregisters this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveTransaction {
    pub from: String,
    pub operation: String,
    pub data: String,
}

/// Something about a registration that its holder probably does not want.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    pub code: String,
    pub message: String,
    pub action: String,
}

/// Bismuth's fee for a transaction with this data, in units (`fee_calculate` in its
/// `essentials.py`).
pub fn registration_fee(data: &str) -> i128 {
    COIN / 100 + data.chars().count() as i128 * COIN / 100_000
}

/// Reads a row that registers a node, as the registry of this network would.
pub fn read_registration(
    request: &RegistryRequest,
    network: &Network,
) -> Result<Registration, Verdict> {
    Registry::of(network).read_registration(request)
}

impl RegisterTransaction {
    pub(super) fn would_be_refused(&self) -> bool {
        !matches!(&*self.verdict, "ok" | "no_ip" | "no_owner" | "no_reward" | "unchecked")
    }
}

impl Warning {
    fn new(code: &str, message: String, action: &str) -> Warning {
        Warning { code: code.to_owned(), message, action: action.to_owned() }
    }

    /// The message, followed by the action.
    pub fn text(&self) -> String {
        format!("{} {}", self.message, self.action)
    }
}

impl HolderInputs<'_> {
    pub(super) fn register_transaction(&self) -> RegisterTransaction {
        let intended = self.intended;
        let program = self.network.register_program();
        // We know the owner and the fee only where the coin's wallet sends the registration. On
        // other coins, the transaction itself decides both.
        let is_by_wallet = self.network.registers_by_operation();

        let endpoint = self.endpoint_to_register(None);
        let ip = endpoint.map(|endpoint| *endpoint.ip());
        let ip_source = match ip {
            None => None,
            Some(ip) if self.is_left_out(ip) => None,
            Some(_) if intended.ip.is_some() => Some("given"),
            Some(_) => Some("peers"),
        };

        let option = match &intended.reward {
            Some(reward) if is_by_wallet => format!(",reward={reward}"),
            _ => String::new(),
        };
        let data = endpoint.map(|endpoint| format!("{endpoint}:{}{option}", self.address));

        let from = if is_by_wallet { intended.owner.clone() } else { None };
        let fee = if is_by_wallet { data.as_deref().map(registration_fee) } else { None };
        let balance = if is_by_wallet { self.owner_balance() } else { None };
        let rules = Registry::of(self.network);
        let missing = balance.zip(fee).map(|(balance, fee)| {
            let weight = i128::from(rules.weight_of(balance).unwrap_or(1));
            weight * i128::from(self.network.collateral()) * COIN + fee - balance
        });

        let transaction = RegisterTransaction {
            from,
            operation: RegistryRequestKind::Register.operation().to_owned(),
            command: program.zip(data.as_ref()).map(|(program, data)| format!("{program} {data}")),
            data,
            ip,
            port: endpoint.map_or(self.port, |endpoint| endpoint.port()),
            ip_source: ip_source.map(str::to_owned),
            collateral: self.network.collateral().to_string(),
            fee: fee.map(coins),
            balance: balance.map(coins),
            missing: missing.filter(|units| *units > 0).map(coins),
            weight: balance.zip(fee).and_then(|(balance, fee)| rules.weight_of(balance - fee)),
            verdict: String::new(),
            message: String::new(),
        };

        let (verdict, message) = match self.judge(&transaction) {
            ("ok" | "unchecked", _) if self.is_full(0) => {
                ("registry_full", NETWORK_IS_FULL.to_owned())
            }
            judged => judged,
        };
        RegisterTransaction { verdict: verdict.to_owned(), message, ..transaction }
    }

    /// The IP and port for a registration that follows `present`. The coin's chain keeps them for
    /// ever, beside the holder's coins, so the node adds none of its own unless the network needs it.
    pub(super) fn endpoint_to_register(
        &self,
        present: Option<&Registered>,
    ) -> Option<SocketAddrV4> {
        let registered = present.map(|entry| SocketAddrV4::new(entry.ip, entry.port));
        if !self.is_ip_a_hint() {
            let own_ip = self.intended.ip.or(self.observed_ip);
            return registered.or(own_ip.map(|ip| SocketAddrV4::new(ip, self.port)));
        }

        Some(match self.intended.ip {
            Some(ip) if ip.is_unspecified() => NO_ENDPOINT,
            Some(ip) => SocketAddrV4::new(ip, self.port),
            None => registered
                .filter(|endpoint| self.is_in_network_file(*endpoint))
                .unwrap_or(NO_ENDPOINT),
        })
    }

    /// Whether the maintainer has published this endpoint for our node, as a founder or a reader.
    fn is_in_network_file(&self, endpoint: SocketAddrV4) -> bool {
        let founders =
            self.network.founders.iter().map(|founder| (founder.public_key, founder.endpoint));
        let readers =
            self.network.readers().iter().map(|reader| (reader.key, reader.host.endpoint()));
        let listed = Endpoint { ip: (*endpoint.ip()).into(), port: endpoint.port() };
        founders.chain(readers).any(|published| published == (self.status.public_key, Some(listed)))
    }

    pub(super) fn leave_transaction(&self, entry: &Registered) -> Option<LeaveTransaction> {
        self.network.registers_by_operation().then(|| LeaveTransaction {
            from: self.text_of(&entry.owner),
            operation: RegistryRequestKind::Unregister.operation().to_owned(),
            data: format!("{}:{}", entry.endpoint(), entry.address),
        })
    }

    pub(super) fn warnings(
        &self,
        entry: Option<&Registered>,
        transaction: Option<&RegisterTransaction>,
    ) -> Vec<Warning> {
        let Some(entry) = entry else {
            let ip = transaction.and_then(|transaction| transaction.ip);
            return Vec::from_iter(ip.and_then(|ip| self.warn_of_private_ip(ip)));
        };

        let mut warnings = Vec::new();
        let owner = self.text_of(&entry.owner);
        let reward = self.text_of(&entry.reward);
        if let Some(given) = &self.intended.owner
            && self.network.read_given_address(given) != Some(entry.owner)
        {
            let message = format!(
                "This node is registered by {owner}, not by {given}, and its rewards go to {reward}."
            );
            let action = "If that address is yours, give it as the owner. If not, somebody else \
                          was first: set the node up again with a new key, and register that.";
            warnings.push(Warning::new("owner_differs", message, action));
        }

        if let Some(given) = &self.intended.reward
            && self.network.read_given_address(given) != Some(entry.reward)
        {
            let message = format!("The rewards of this node go to {reward}, not to {given}.");
            let action = "To change that, end the registration and register again.";
            warnings.push(Warning::new("reward_differs", message, action));
        }

        let public_ip = self.observed_ip.filter(|ip| is_public((*ip).into()));
        if let Some(ip) = public_ip.or(self.intended.ip)
            && ip != entry.ip
            && !self.is_ip_a_hint()
        {
            let message = format!("This node is registered at {}, but is now at {ip}.", entry.ip);
            let action = "Members still find it, and it earns as before. Only newcomers dial the \
                          old IP. To change that, end the registration and register again.";
            warnings.push(Warning::new("ip_differs", message, action));
        }

        let refusal = self.facts().and_then(|facts| facts.refusal.as_ref());
        if let Some(row) = refusal
            && row.height >= entry.since
        {
            let mut message = self.describe_refusal(row);
            let mut parts = row.data.split([':', ',']);
            if let Some(node) =
                parts.find_map(|part| Address::parse(part, self.network.prefix()).ok())
            {
                let which = if node == self.address { "this" } else { "another" };
                message += &format!(" It was for {which} node, {node}.");
            }
            let action = "This node stays registered as it is.";
            warnings.push(Warning::new("row_refused", message, action));
        }

        warnings
    }

    fn is_ip_a_hint(&self) -> bool {
        IpRule::of(self.network) == IpRule::Hint
    }

    /// Whether this IP in a registration means that it names none.
    fn is_left_out(&self, ip: Ipv4Addr) -> bool {
        self.is_ip_a_hint() && ip.is_unspecified()
    }

    pub(super) fn owner_balance(&self) -> Option<i128> {
        let owner: PowAddress = self.network.address_forms().read(self.intended.owner.as_ref()?)?;
        let view = self.view.as_ref().filter(|view| view.is_balance_agreed)?;
        (view.report.question.owner == Some(owner)).then_some(view.report.balance)
    }

    /// A warning if the internet cannot reach the IP that is about to be registered.
    fn warn_of_private_ip(&self, ip: Ipv4Addr) -> Option<Warning> {
        // A network on one machine, such as a devnet, needs no public address.
        let mut founders = self.network.founders.iter().filter_map(|founder| founder.endpoint);
        let is_on_one_machine =
            ip.is_loopback() && founders.any(|endpoint| endpoint.ip.is_loopback());
        if is_public(ip.into()) || is_on_one_machine || self.is_left_out(ip) {
            return None;
        }

        let message = format!("{ip} is a private address, which the internet cannot reach.");
        let action = if self.is_ip_a_hint() {
            "Leave the IP empty, since the network needs none."
        } else {
            "Give the public IP that your router shows."
        };
        Some(Warning::new("ip_private", message, action))
    }

    /// Whether the ledger would accept the transaction: a code and a sentence.
    fn judge(&self, transaction: &RegisterTransaction) -> (&'static str, String) {
        let RegisterTransaction { ip, from, balance, missing, weight, .. } = transaction;
        let is_by_wallet = self.network.registers_by_operation();
        let reward = self.intended.reward.as_deref().unwrap_or_default();
        if self.coin().is_some_and(|coin| coin.script_of(reward).is_err()) {
            return ("no_reward", "Give the address for your rewards.".to_owned());
        }
        if is_by_wallet && from.is_none() {
            return ("no_owner", "Give the owner's PoW address, to have it checked.".to_owned());
        }

        let Some(ip) = *ip else {
            let message = "This node does not know its public IPv4 address yet. Wait until it has \
                           peers, or give the one that your router shows.";
            return ("no_ip", message.to_owned());
        };
        if self.network.is_main() && !is_public(ip.into()) && !self.is_left_out(ip) {
            return ("bad_ip", format!("It would be refused: {ip} is not a public address."));
        }

        let Some(report) = self.view.as_ref().map(|view| &view.report) else {
            let mut message = format!("It cannot be checked. {}", self.why_no_view());
            if self.has_only_ipv6 {
                message += " This node has only IPv6, and reaches no reader that lacks it.";
            }
            return ("unchecked", message);
        };
        if self.is_view_stale() {
            return ("unchecked", "It cannot be checked, because the ledger is stale.".to_owned());
        }
        let is_ip_checked = self.is_ip_a_hint() || report.question.ip == Some(ip);
        if !is_ip_checked || (is_by_wallet && balance.is_none()) {
            return ("unchecked", "It is being checked.".to_owned());
        }

        let first = self.network.ledger.first_height;
        let newest = report.tip.height;
        if newest < first.saturating_sub(1) {
            let why = format!("registrations count from block {first}, and the newest is {newest}");
            return refusal_verdict("too_early", &why);
        }
        if is_by_wallet && let Some(other) = report.facts.other_node {
            return refusal_verdict(
                "sender_taken",
                &format!("the owner has registered {other} already"),
            );
        }
        if report.facts.is_ip_taken {
            return refusal_verdict("ip_taken", &format!("another member is registered at {ip}"));
        }

        // `weight` is what the balance covers after the fee, and `missing` what the fee or the
        // collateral still lacks. Both are `None` where the balance is not checked.
        match (weight, missing) {
            (None, None) if self.coin().is_some() => ("ok", "You can send it now.".to_owned()),
            (None, None) => ("ok", "Run the command where your wallet is.".to_owned()),
            (None, Some(missing)) => {
                let why = format!("{missing} coins are missing for the collateral and the fee");
                refusal_verdict("no_collateral", &why)
            }
            (Some(weight), None) => ("ok", format!("It would be accepted with weight {weight}.")),
            (Some(weight), Some(missing)) => {
                let advice = format!("The fee costs you one weight: add {missing} coins first.");
                ("ok", format!("It would be accepted with weight {weight}. {advice}"))
            }
        }
    }
}

/// The code and the sentence for a transaction that the ledger would refuse.
fn refusal_verdict(code: &'static str, why: &str) -> (&'static str, String) {
    (code, format!("It would be refused: {why}."))
}
