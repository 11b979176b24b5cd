//! `registry register`: builds and checks the PoW transaction that registers a member.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::rules::registration::{Registration, Verdict};
use hypernode_core::rules::registry::{COLLATERAL, Scope, WEIGHT_MAX};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{COIN, Order, OrderKind, coins};
use serde::Serialize;
use sha2::{Digest, Sha256};

use super::replay::{ReplayExtent, replay};
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::network_file;
use crate::base::text::number::parse_unsigned;
use crate::base::text::output::Output;

/// Print what to send to the PoW ledger to register a member, and check it. With a ledger also
/// whether it would be accepted.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "register")]
pub(crate) struct Register {
    /// owner of the member: the PoW address that holds the collateral and sends the registration
    #[argh(option)]
    pub owner: String,

    /// address of the member, as `hypernode key show` prints it
    #[argh(option)]
    pub address: String,

    /// where it is reached
    #[argh(option)]
    pub ip: String,

    /// its port; 6969 by default
    #[argh(option, default = "\"6969\".to_owned()")]
    pub port: String,

    /// who is to receive its rewards on the PoW chain; the owner by default
    #[argh(option)]
    pub reward: Option<String>,

    /// the PoW ledger, to check collateral and who has registered
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// main, test, or the path of a network file; main otherwise
    #[argh(option, default = "\"main\".to_owned()")]
    pub network: String,

    /// check against what counts for this round
    #[argh(option, from_str_fn(parse_unsigned))]
    pub round: Option<u64>,

    /// check against the ledger up to this height
    #[argh(option, from_str_fn(parse_unsigned))]
    pub height: Option<u64>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Report {
    network: String,
    /// The address that must send the transaction. The recipient does not matter.
    sender: String,
    operation: &'static str,
    data: String,
    /// Coins to hold for weight 1, 2 and 3 after the fee of the transaction that registers.
    collateral: Vec<String>,
    /// What Bismuth takes for this transaction, in coins.
    fee: String,
    /// `ok`, or the code that the row would get.
    code: &'static str,
    message: String,
    /// The owner's balance, or null if no ledger was given.
    balance: Option<String>,
    /// The weight that the owner's balance gives after the fee.
    weight: Option<u8>,
    /// Set if the fee costs the owner a weight: the coins that would make up for it.
    short_by: Option<String>,
}

impl Register {
    /// Prints the transaction. Exits with 1 if the registration would be refused.
    pub(crate) fn run(mut self, out: &mut Output) -> CommandResult {
        // Copied texts often have spaces around them.
        let texts = [&mut self.owner, &mut self.address, &mut self.ip, &mut self.port];
        texts.into_iter().chain(&mut self.reward).for_each(|text| *text = text.trim().to_owned());
        let extent =
            ReplayExtent::from_args(self.height, self.round)?.unwrap_or(ReplayExtent::Everything);
        let network = network_file::load(&self.network)?;
        let reward = self.reward.as_ref().map(|reward| format!(",reward={reward}"));
        let reward = reward.unwrap_or_default();
        let data = format!("{}:{}:{}{reward}", self.ip, self.port, self.address);
        let (mut balance, mut weight, fee) = (None, None, fee(&data));
        let mut verdict = self.check(&data, &network).err();
        if let (Some(path), Ok(registration)) = (&self.ledger, self.check(&data, &network)) {
            let registry = replay(path, &network, extent)?.registry;
            balance = Some(registry.balance(&registration.owner));
            match registry.judge_after_fee(&registration, fee) {
                Ok(weighs) => weight = Some(weighs),
                Err(why) => verdict = Some(why),
            }
        }
        let verdict = verdict.unwrap_or(Verdict::Ok);
        let has_typo = [Some(&self.owner), self.reward.as_ref()]
            .into_iter()
            .flatten()
            .any(|it| has_bad_checksum(it));
        let message = match verdict {
            Verdict::BadSender | Verdict::BadReward if has_typo => {
                "a Bis1 address is mistyped: its checksum is wrong. Copy it from the wallet"
                    .to_owned()
            }
            Verdict::BadData if self.ip.contains(':') => {
                "it would be refused: --ip takes an IPv4 address alone, and --port the port"
                    .to_owned()
            }
            _ => describe_verdict(verdict, self.ledger.is_some()),
        };
        let report = Report {
            network: network.name,
            sender: self.owner,
            operation: OrderKind::Register.operation(),
            data,
            collateral: (1..=i128::from(WEIGHT_MAX))
                .map(|it| (it * COLLATERAL).to_string())
                .collect(),
            code: verdict.code(),
            fee: coins(fee),
            message,
            short_by: balance.and_then(|balance| collateral_shortfall(balance, fee)).map(coins),
            balance: balance.map(coins),
            weight,
        };
        if self.json {
            out.json("registry.register", &report)?;
        } else {
            print(&report, out)?;
        }
        Ok(if verdict == Verdict::Ok { Exit::Done } else { Exit::Failed })
    }

    /// Validates the registration as far as is possible without a ledger.
    fn check(&self, data: &str, network: &Network) -> Result<Registration, Verdict> {
        let kind = OrderKind::Register;
        let (sender, data) = (self.owner.clone(), data.to_owned());
        let order = Order { height: 0, sender, kind, data };
        let read =
            Registration::read_with(&order, &Scope::new(network).terms, network.address_forms())?;
        // The ledger would take such a reward address, and the rewards would be lost.
        if has_bad_checksum(&self.owner) {
            return Err(Verdict::BadSender);
        }
        if self.reward.as_deref().is_some_and(has_bad_checksum) {
            return Err(Verdict::BadReward);
        }
        Ok(read)
    }
}

/// Bismuth's fee for a transaction with this data, in units (`fee_calculate` in its
/// `essentials.py`).
fn fee(data: &str) -> i128 {
    COIN / 100 + data.chars().count() as i128 * COIN / 100_000
}

/// How many units are missing for the weight that a balance would have without the fee.
fn collateral_shortfall(balance: i128, fee: i128) -> Option<i128> {
    let step = COLLATERAL * COIN;
    let needed = (balance / step).min(i128::from(WEIGHT_MAX)) * step;
    Some(needed + fee - balance).filter(|missing| needed > 0 && *missing > 0)
}

/// Whether it is a `Bis1` address with a wrong checksum. That is SHA-256 for Ed25519 keys, and
/// twice that for ECDSA keys.
fn has_bad_checksum(address: &str) -> bool {
    let bytes = bs58::decode(address).into_vec().unwrap_or_default();
    let is_right = bytes.split_last_chunk::<4>().is_some_and(|(content, checksum)| {
        let once = Sha256::digest(content);
        once.starts_with(checksum) || Sha256::digest(once).starts_with(checksum)
    });
    address.starts_with("Bis1") && !is_right
}

fn describe_verdict(verdict: Verdict, with_ledger: bool) -> String {
    match (verdict, with_ledger) {
        (Verdict::Ok, true) => "it would be accepted".to_owned(),
        (Verdict::Ok, false) => {
            "well formed; with --ledger also collateral and who has registered are checked"
                .to_owned()
        }
        (Verdict::BadAddress, _) => format!("{verdict}: copy it from `hypernode status`"),
        _ => format!("it would be refused: {verdict}"),
    }
}

fn print(report: &Report, out: &mut Output) -> Result<(), Failure> {
    let style = out.style();
    out.line(format_args!("send from    {}", report.sender))?;
    out.line(format_args!("operation    {}", report.operation))?;
    out.line(format_args!("data         {}", report.data))?;
    let collateral = report.collateral.join(", ");
    out.line(format_args!(
        "collateral   hold {collateral} coins for weight 1, 2, 3, after the fee of this transaction"
    ))?;
    out.line(format_args!("fee          {}", report.fee))?;
    if let Some(balance) = &report.balance {
        out.line(format_args!("balance      {balance}"))?;
    }
    if let Some(weight) = report.weight {
        out.line(format_args!("weight       {weight}"))?;
    }
    if let Some(short) = &report.short_by {
        let advice = match report.weight {
            Some(_) => format!("the fee costs you one weight: add {short} coins first"),
            None => format!("after the fee too little is left: add {short} coins first"),
        };
        out.line(format_args!("note         {}", style.bad(advice)))?;
    }
    let message = match report.code {
        "ok" => style.good(&report.message),
        _ => style.bad(format_args!("{} ({})", report.message, report.code)),
    };
    out.line(format_args!("verdict      {message}"))
}
