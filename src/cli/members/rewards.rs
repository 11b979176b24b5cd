//! `rewards`: shares a sum among the masternodes, by their weight and by the rounds in which they were there.

use std::cmp::Reverse;
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Round;
use hypernode_core::types::name::{Name, title};
use serde::Serialize;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::Api;
use crate::cli::text::number::whole;
use crate::cli::text::output::Output;
use crate::cli::text::table::Table;
use crate::shell::http::document::FiguresDocument;

/// Amounts have eight decimals, as on the PoW ledger.
const DECIMALS: usize = 8;
/// What is shared if nothing else is said: the result is in percent.
const HUNDRED: u64 = 100 * 10_u64.pow(8);

/// Share a sum among the masternodes: by weight, and by the rounds in which each was there. All nodes compute the same amounts.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rewards")]
pub struct Rewards {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// first round that counts
    #[argh(option, from_str_fn(whole))]
    pub from: u64,

    /// last round that counts; it must be sealed
    #[argh(option, from_str_fn(whole))]
    pub to: u64,

    /// what is shared, such as 1250.5; 100 otherwise, so that the shares are in percent
    #[argh(option, from_str_fn(amount), default = "HUNDRED")]
    pub amount: u64,

    /// print lines with commas, for spreadsheets and programs that pay
    #[argh(switch)]
    pub csv: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Answer {
    /// The rounds that were counted.
    from: Round,
    to: Round,
    amount: String,
    rewards: Vec<Reward>,
}

#[derive(Serialize)]
struct Reward {
    name: Option<Name>,
    address: String,
    /// Null where there is no PoW ledger, and for who has left it.
    reward_address: Option<String>,
    /// In how many rounds it was there.
    rounds: u64,
    amount: String,
}

impl Rewards {
    /// Prints who gets how much.
    pub fn run(self, out: &mut Output) -> Outcome {
        if self.from > self.to {
            return Err(Failure::usage("--from is after --to"));
        }
        if self.csv && self.json {
            return Err(Failure::usage("--csv and --json exclude each other"));
        }
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        let path = format!("/v1/figures?from={}&to={}", self.from, self.to);
        let FiguresDocument { from, to, rounds, members } = api.value(&path)?;
        if from > to {
            let message = format!(
                "rounds {} to {} were sealed together with rounds before them",
                self.from, self.to
            );
            return Err(Failure::new(Exit::Failed, "sealed_together", message)
                .action("begin earlier: the seal counts for all of them"));
        }
        let shares: Vec<u64> = members.iter().map(|member| member.shares).collect();
        if shares.iter().all(|share| *share == 0) {
            let message = "nobody was there in these rounds, so there is nobody to share with";
            return Err(Failure::new(Exit::Failed, "nobody", message));
        }
        let rewards = members.into_iter().zip(split(self.amount, &shares));
        let rewards = rewards.map(|(member, amount)| Reward {
            name: member.name,
            address: member.address,
            reward_address: member.reward,
            rounds: member.rounds,
            amount: text(amount),
        });
        let mut rewards: Vec<Reward> = rewards.collect();
        rewards.sort_by_key(|reward| (reward.name, reward.address.clone()));
        // On a network without a PoW ledger nobody has such an address.
        let has_addresses = rewards.iter().any(|reward| reward.reward_address.is_some());
        let unknown = rewards.iter().find(|it| it.reward_address.is_none() && it.rounds > 0);
        if let Some(reward) = unknown.filter(|_| has_addresses && self.csv) {
            let who = title(reward.name, &reward.address);
            let message = format!(
                "{who} has left the registry since, so its reward address is not known any more"
            );
            return Err(Failure::new(Exit::Failed, "no_address", message)
                .action("find it with `hypernode registry explain`, and pay by the amounts that this command prints without --csv"));
        }
        if self.json {
            out.json("rewards", &Answer { from, to, amount: text(self.amount), rewards })?;
        } else if self.csv {
            out.line("name,address,reward_address,rounds,amount")?;
            for Reward { name, address, reward_address, rounds, amount } in &rewards {
                let name = name.map(|name| name.to_string()).unwrap_or_default();
                let to = reward_address.as_deref().unwrap_or_default();
                out.line(format_args!("{name},{address},{to},{rounds},{amount}"))?;
            }
        } else {
            let mut table = Table::new(&["member", ">rounds", ">amount", "to"]);
            for Reward { name, address, reward_address, rounds, amount } in &rewards {
                let to = reward_address.clone().unwrap_or_else(|| "-".to_owned());
                table.row(vec![title(*name, address), rounds.to_string(), amount.clone(), to]);
            }
            out.line(format_args!(
                "{} shared for rounds {from} to {to}, of which {rounds} have blocks\n\n{}",
                text(self.amount),
                table.text()
            ))?;
        }
        Ok(Exit::Done)
    }
}

/// Splits a sum in these proportions so that the parts add up to it exactly. What is left over after rounding down goes, one unit each, to
/// those who lost most by it.
fn split(total: u64, shares: &[u64]) -> Vec<u64> {
    let all: u128 = shares.iter().map(|share| u128::from(*share)).sum();
    if all == 0 {
        return vec![0; shares.len()];
    }
    let product = |share: &u64| u128::from(total) * u128::from(*share);
    let small = |number: u128| u64::try_from(number).expect("a part of a u64");
    let mut parts: Vec<u64> = shares.iter().map(|share| small(product(share) / all)).collect();
    let left = total - parts.iter().sum::<u64>();
    let mut order: Vec<usize> = (0..shares.len()).collect();
    order.sort_by_key(|at| (Reverse(product(&shares[*at]) % all), *at));
    for at in order.into_iter().take(usize::try_from(left).unwrap_or(usize::MAX)) {
        parts[at] += 1;
    }
    parts
}

/// An amount from its text, in its smallest units.
fn amount(text: &str) -> Result<u64, String> {
    let (coins, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let error =
        || format!("{text:?} is no amount with at most {DECIMALS} decimals, such as 1250.5");
    if decimals.is_empty() || decimals.len() > DECIMALS {
        return Err(error());
    }
    let coins = whole(coins).map_err(|_| error())?;
    let decimals = whole(&format!("{decimals:0<DECIMALS$}")).map_err(|_| error())?;
    let units = coins.checked_mul(10_u64.pow(8)).and_then(|units| units.checked_add(decimals));
    units.filter(|units| *units > 0).ok_or_else(error)
}

/// An amount as text.
fn text(units: u64) -> String {
    let coin = 10_u64.pow(8);
    format!("{}.{:0DECIMALS$}", units / coin, units % coin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_add_up_to_the_sum() {
        assert_eq!(split(100, &[1, 1, 1]), [34, 33, 33]);
        assert_eq!(split(10, &[0, 3, 1]), [0, 8, 2]);
        for total in [1, 7, HUNDRED, u64::MAX] {
            for shares in
                [vec![1], vec![1, 2, 3, 5, 7, 11], vec![u64::MAX, 1, u64::MAX / 3], vec![5; 499]]
            {
                let parts = split(total, &shares);
                assert_eq!(parts.iter().sum::<u64>(), total, "{shares:?}");
            }
        }
    }

    #[test]
    fn amounts_have_eight_decimals() {
        for (text_of, units) in [("1", 100_000_000), ("0.00000001", 1), ("1250.5", 125_050_000_000)]
        {
            assert_eq!(amount(text_of), Ok(units));
        }
        assert_eq!((text(1), text(HUNDRED)), ("0.00000001".into(), "100.00000000".into()));
        for bad in ["", "0", "-1", "1.", ".5", "1.000000001", "1e3", "999999999999999"] {
            assert!(amount(bad).is_err(), "{bad:?}");
        }
    }
}
