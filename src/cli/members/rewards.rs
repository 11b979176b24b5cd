//! `rewards`: shares a sum among the masternodes, by their weight and by the rounds in which they
//! were there.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Round;
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::pow::PowAddress;
use serde::Serialize;

use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::api::ApiClient;
use crate::base::text::date;
use crate::base::text::number::parse_unsigned;
use crate::base::text::output::{Output, print_stderr};
use crate::base::text::table::Table;
use crate::shell::http::document::{FigureDocument, FiguresDocument, PeriodDocument};

/// Amounts have eight decimals, as on the PoW ledger.
const DECIMALS: usize = 8;
/// The default amount is 100, so that the shares read as percentages.
const DEFAULT_AMOUNT: u64 = 100 * 10_u64.pow(8);

const PRUNED_WARNING: &str = "this time is pruned, so whole days are counted: a node that keeps all blocks may get other amounts";

/// Share a sum among the members: by weight, and by the rounds in which each was there. All nodes
/// compute the same amounts.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rewards")]
pub(crate) struct Rewards {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// socket of the node or http://HOST:PORT, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// first round that counts, or first day in UTC, as in 2026-12-01
    #[argh(option, from_str_fn(parse_bound))]
    pub from: PeriodBound,

    /// last round that counts, or last day; it must be sealed
    #[argh(option, from_str_fn(parse_bound))]
    pub to: PeriodBound,

    /// what is shared, such as 1250.5; 100 otherwise, so that the shares are in percent
    #[argh(option, from_str_fn(parse_amount), default = "DEFAULT_AMOUNT")]
    pub amount: u64,

    /// print lines with commas, for spreadsheets and programs that pay
    #[argh(switch)]
    pub csv: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// One end of a period. A round belongs to the day on which it begins. Times are Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeriodBound {
    Round(u64),
    /// The start and the exclusive end of a day. For a point in time the two are equal.
    Time(u64, u64),
}

#[derive(Serialize)]
struct Answer {
    /// The first round that was counted.
    from: Round,
    to: Round,
    amount: String,
    rewards: Vec<Reward>,
}

#[derive(Serialize)]
struct Reward {
    name: Option<Name>,
    address: String,
    /// Null where there is no PoW ledger, and for founders.
    reward_address: Option<String>,
    /// The number of rounds in which the member was present.
    rounds: u64,
    amount: String,
}

impl Rewards {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let is_reversed = match (self.from, self.to) {
            (PeriodBound::Round(from), PeriodBound::Round(to)) => from > to,
            (PeriodBound::Time(since, _), PeriodBound::Time(_, until)) => since >= until,
            (PeriodBound::Round(_), PeriodBound::Time(..))
            | (PeriodBound::Time(..), PeriodBound::Round(_)) => false,
        };
        if is_reversed {
            return Err(Failure::usage("--from is after --to"));
        }
        if self.csv && self.json {
            return Err(Failure::usage("--csv and --json exclude each other"));
        }
        let api = ApiClient::from_options(self.api.as_deref(), self.config.as_deref())?;
        let first = match self.from {
            PeriodBound::Round(round) => format!("from={round}"),
            PeriodBound::Time(since, _) => format!("since={since}"),
        };
        let last = match self.to {
            PeriodBound::Round(round) => format!("to={round}"),
            PeriodBound::Time(_, until) => format!("until={until}"),
        };
        let PeriodDocument { figures, left, by_days } =
            api.fetch_json(&format!("/v1/figures?{first}&{last}&left=1"))?;
        let FiguresDocument { from, to, rounds, members } = figures;
        let members = merge_into_payees(members, left);
        by_days.then(|| print_stderr(PRUNED_WARNING));
        let is_quiet = api.status().is_ok_and(|it| it.beats.is_some_and(|it| it.beat_rounds > 1));
        if from > to || is_quiet && rounds == 0 {
            return Err(empty_period_failure(from > to, is_quiet));
        }
        let shares: Vec<u64> = members.iter().map(|member| member.shares).collect();
        if shares.iter().all(|share| *share == 0) {
            let message = "nobody was there in these rounds, so there is nobody to share with";
            return Err(Failure::new(Exit::Failed, "nobody", message));
        }
        let rewards = members.into_iter().zip(split_proportionally(self.amount, &shares));
        let rewards = rewards.map(|(member, amount)| Reward {
            name: member.name,
            address: member.address,
            reward_address: member.reward,
            rounds: member.rounds,
            amount: format_amount(amount),
        });
        let mut rewards: Vec<Reward> = rewards.collect();
        rewards.sort_by_key(|reward| (reward.name, reward.address.clone()));
        warn_of_missing_addresses(&mut rewards);
        if self.json {
            out.json("rewards", &Answer { from, to, amount: format_amount(self.amount), rewards })?;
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
                table.add_row(vec![title(*name, address), rounds.to_string(), amount.clone(), to]);
            }
            let counted = if is_quiet { "are beats with blocks" } else { "have blocks" };
            out.line(format_args!(
                "{} shared for rounds {from} to {to}, of which {rounds} {counted}\n\n{}",
                format_amount(self.amount),
                table.render()
            ))?;
        }
        Ok(Exit::Done)
    }
}

/// Why a period has no figures: it has no seal of its own, or the network is quiet and the period
/// has no beat.
fn empty_period_failure(is_sealed_together: bool, is_quiet: bool) -> Failure {
    let code = if is_sealed_together { "sealed_together" } else { "nobody" };
    if is_quiet {
        let message = "only beats count for rewards, and these rounds have no beat with blocks";
        return Failure::new(Exit::Failed, code, message)
            .action("choose a longer time; `hypernode status` says how often beats come");
    }
    Failure::new(Exit::Failed, code, "these rounds were sealed together with rounds before them")
        .action("begin earlier: the seal counts for all of them")
}

/// Merges the figures into one entry for each member and reward address. Former members that were
/// never present are left out.
fn merge_into_payees(
    members: Vec<FigureDocument>,
    left: Vec<FigureDocument>,
) -> Vec<FigureDocument> {
    let mut payees: BTreeMap<_, FigureDocument> = BTreeMap::new();
    for member in members.into_iter().chain(left.into_iter().filter(|it| it.rounds > 0)) {
        let bytes = bs58::decode(&member.address).into_vec().unwrap_or_default();
        let payee = payees.entry((bytes, member.reward.clone()));
        payee
            .and_modify(|it| {
                (it.rounds, it.shares) = (it.rounds + member.rounds, it.shares + member.shares)
            })
            .or_insert(member);
    }
    payees.into_values().collect()
}

/// Warns about members without a usable reward address, and leaves their address empty.
fn warn_of_missing_addresses(rewards: &mut [Reward]) {
    // On a network without a PoW ledger nobody has such an address.
    let has_addresses = rewards.iter().any(|reward| reward.reward_address.is_some());
    for reward in rewards {
        let who = title(reward.name, &reward.address);
        let shown = reward.reward_address.as_deref().and_then(PowAddress::from_shown);
        if shown.is_some_and(|it| it.is_digest()) {
            reward.reward_address = None;
            print_stderr(format_args!(
                "{who} has a Bis1 reward address, which only the PoW ledger knows: ask a node that has read it"
            ));
        } else if has_addresses && reward.reward_address.is_none() && reward.rounds > 0 {
            print_stderr(format_args!("{who} is a founder, and has no reward address"));
        }
    }
}

/// A round, a day or a moment from its text.
fn parse_bound(text: &str) -> Result<PeriodBound, String> {
    if let Ok(round) = parse_unsigned(text) {
        return Ok(PeriodBound::Round(round));
    }
    let (since, until) = date::parse_unix_range(text).ok_or_else(|| {
        format!(
            "{text:?} is no round, and no date in UTC such as 2026-12-01 or \"2026-12-01 18:00\""
        )
    })?;
    Ok(PeriodBound::Time(since, until))
}

/// Splits a sum in these proportions so that the parts add up to it exactly. What is left over
/// after rounding down goes, one unit each, to those who lost most by it.
fn split_proportionally(total: u64, shares: &[u64]) -> Vec<u64> {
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

/// Parses a decimal amount into its smallest units.
fn parse_amount(text: &str) -> Result<u64, String> {
    let (coins, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let error = || {
        format!("{text:?} is no amount above 0 with at most {DECIMALS} decimals, such as 1250.5")
    };
    if decimals.is_empty() || decimals.len() > DECIMALS {
        return Err(error());
    }
    let coins = parse_unsigned(coins).map_err(|_| error())?;
    let decimals = parse_unsigned(&format!("{decimals:0<DECIMALS$}")).map_err(|_| error())?;
    let units = coins.checked_mul(10_u64.pow(8)).and_then(|units| units.checked_add(decimals));
    units.filter(|units| *units > 0).ok_or_else(error)
}

/// Formats an amount with all eight decimals.
fn format_amount(units: u64) -> String {
    let coin = 10_u64.pow(8);
    format!("{}.{:0DECIMALS$}", units / coin, units % coin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_add_up_to_the_sum() {
        assert_eq!(split_proportionally(100, &[1, 1, 1]), [34, 33, 33]);
        assert_eq!(split_proportionally(10, &[0, 3, 1]), [0, 8, 2]);
        for total in [1, 7, DEFAULT_AMOUNT, u64::MAX] {
            for shares in
                [vec![1], vec![1, 2, 3, 5, 7, 11], vec![u64::MAX, 1, u64::MAX / 3], vec![5; 499]]
            {
                let parts = split_proportionally(total, &shares);
                assert_eq!(parts.iter().sum::<u64>(), total, "{shares:?}");
            }
        }
    }

    #[test]
    fn period_ends_at_a_round_a_day_or_a_moment() {
        let (day, six) = (1_796_083_200, 1_796_148_000);
        assert_eq!(parse_bound("2026"), Ok(PeriodBound::Round(2026)));
        assert_eq!(parse_bound("2026-12-01"), Ok(PeriodBound::Time(day, day + 86_400)));
        for text in ["2026-12-01 18:00", "2026-12-01T18:00:00Z", "2026-12-01 18:00:00+00:00"] {
            assert_eq!(parse_bound(text), Ok(PeriodBound::Time(six, six)), "{text}");
        }
        for bad in ["", "-1", "2026-02-30", "1.12.2026", "2026-12-01T18:00:00+01:00", "1969-01-01"]
        {
            assert!(parse_bound(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn amounts_have_eight_decimals() {
        for (text_of, units) in [("1", 100_000_000), ("0.00000001", 1), ("1250.5", 125_050_000_000)]
        {
            assert_eq!(parse_amount(text_of), Ok(units));
        }
        assert_eq!(
            (format_amount(1), format_amount(DEFAULT_AMOUNT)),
            ("0.00000001".into(), "100.00000000".into())
        );
        for bad in ["", "0", "-1", "1.", ".5", "1.000000001", "1e3", "999999999999999"] {
            assert!(parse_amount(bad).is_err(), "{bad:?}");
        }
    }
}
