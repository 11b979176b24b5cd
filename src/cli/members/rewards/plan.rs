//! `rewards --every` and `--plan`: announce how the maintainers pay, and show what is announced.

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::clock::Round;
use hypernode_core::types::pow::coins;
use hypernode_rewards::amount::parse_amount;
use hypernode_rewards::announced::AnnouncementsDocument;
use hypernode_rewards::plan::{PayoutPlan, PlanStep, STEPS_MAX};
use hypernode_units::date::format_in_words;
use hypernode_units::number::format_count;

use super::announce::{fetch_announcements, fetch_as_reader, print_promise};
use super::{PeriodBound, Rewards, parse_round};
use crate::cli::freshness::Lag;

/// The value of one `--then`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LaterStep {
    from: Round,
    value: String,
    /// `None` for a bare number, which means coins.
    unit: Option<StepUnit>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StepUnit {
    Coins,
    Percent,
}

impl LaterStep {
    fn is_share(&self) -> bool {
        self.unit == Some(StepUnit::Percent)
    }
}

/// Tells the boards to expect a payout every `rounds` rounds, or none if that is 0.
pub(super) fn announce(
    options: &Rewards,
    rounds: u32,
    api: &ApiClient,
    is_json: bool,
    out: &mut Output,
) -> CommandResult {
    let mut plan = make_plan(options, rounds)?;
    let announced = fetch_as_reader(api)?;
    plan.ticker = plan.ticker.or(announced.ticker.clone());

    api.post("/v1/records", &plan.to_record())?;
    if is_json {
        out.json("rewards.plan", &plan)?;
    } else if rounds == 0 {
        print_promise("expect no payout", api, out)?;
    } else {
        let unit = plan.ticker.as_deref().unwrap_or(&announced.unit);
        let text = plan.describe(unit);
        print_promise(&format!("expect {text}"), api, out)?;
        print_dates(&plan, unit, &announced, out)?;
    }
    Ok(Exit::Done)
}

fn make_plan(options: &Rewards, rounds: u32) -> Result<PayoutPlan, CommandError> {
    require_units(options)?;
    let plan = PayoutPlan {
        first_round: round_of(options.from)?,
        rounds: rounds.into(),
        amount: options.amount.map(|amount| coins(amount.into())),
        per_round: options.per_round.map(|amount| coins(amount.into())),
        earliest_end: round_of(options.to)?,
        block_share: options.block_share.clone(),
        then: make_steps(&options.then, options.per_round.is_some())?,
        ticker: options.ticker.clone(),
    };

    let prices = [&plan.amount, &plan.per_round, &plan.block_share].into_iter().flatten().count();
    let is_incomplete = rounds > 0 && (options.from.is_none() || prices == 0);
    if prices > 1 || is_incomplete {
        let message = "--every needs --from, and one of --amount, --per-round and --block-share";
        return Err(CommandError::usage(message));
    }
    if let Some(step) = plan.then.first().filter(|step| step.from <= plan.first_round) {
        let message =
            format!("--then names round {}, so the first price would never be paid", step.from);
        return Err(CommandError::usage(message).action("name a round after --from"));
    }
    Ok(plan)
}

/// The round that `--from` or `--to` names, or round 0 without that option.
fn round_of(bound: Option<PeriodBound>) -> Result<Round, CommandError> {
    match bound {
        None => Ok(Round(0)),
        Some(PeriodBound::Round(round)) => Ok(Round(round)),
        Some(PeriodBound::Time(..)) => {
            Err(CommandError::usage("with --every, --from and --to take rounds"))
        }
    }
}

/// Fails if a plan with a percentage has a `--then` without a unit. Its bare number could be meant
/// as coins or as another percentage.
fn require_units(options: &Rewards) -> Result<(), CommandError> {
    let has_share = options.block_share.is_some() || options.then.iter().any(LaterStep::is_share);
    if !has_share {
        return Ok(());
    }
    let Some(LaterStep { from, value, .. }) = options.then.iter().find(|step| step.unit.is_none())
    else {
        return Ok(());
    };
    Err(CommandError::usage(format!(
        "--then {from}={value} has no unit, and this plan has a percentage"
    ))
    .action(format!("write {from}={value}% or {from}={value}coins")))
}

fn make_steps(given: &[LaterStep], is_per_round: bool) -> Result<Vec<PlanStep>, CommandError> {
    if given.len() > STEPS_MAX {
        return Err(CommandError::usage(format!("--then can be given at most {STEPS_MAX} times")));
    }
    if is_per_round && given.iter().any(LaterStep::is_share) {
        return Err(CommandError::usage("with --per-round, --then takes coins and no percentage"));
    }

    let mut steps = Vec::new();
    for step in given {
        let is_amount = !step.is_share() && !is_per_round;
        steps.push(PlanStep {
            from: step.from,
            amount: is_amount.then(|| step.value.clone()),
            per_round: is_per_round.then(|| step.value.clone()),
            block_share: step.is_share().then(|| step.value.clone()),
        });
    }
    steps.sort_by_key(|step| step.from);

    match steps.windows(2).find(|pair| pair[0].from == pair[1].from) {
        Some(twice) => {
            Err(CommandError::usage(format!("--then names round {} twice", twice[0].from)))
        }
        None => Ok(steps),
    }
}

pub(super) fn show(api: &ApiClient, is_json: bool, out: &mut Output) -> CommandResult {
    let announced = fetch_announcements(api)?;
    let state = &announced.state;
    if is_json {
        out.json("rewards.announced_plan", state)?;
        return Ok(Exit::Done);
    }

    match &state.plan {
        Some(plan) => {
            out.line(format_args!("The maintainers plan {}.", plan.describe(&announced.unit)))?;
            print_dates(plan, &announced.unit, &announced, out)?;
            if announced.is_fetching {
                out.line("This node still fetches old records, so there may be a newer plan.")?;
            }
        }
        None if announced.is_fetching => {
            out.line("This node still fetches old records, so it may not know the plan yet.")?;
        }
        None if Lag::of(api).is_some() => out.line("This node knows no plan for payouts yet.")?,
        None if state.reader.is_some() => out.line("The plan for payouts has ended.")?,
        None => out.line("No plan for payouts is announced.")?,
    }
    if let Some(reader) = &state.reader {
        let writer = if state.is_own { "This node" } else { reader };
        let doubt = if state.is_by_reader { "" } else { ", and is no longer a reader" };
        out.line(format_args!("{writer} has announced that{doubt}."))?;
    }

    if let Some(round) = state.first_unpaid_round {
        out.line(format_args!("The next payout begins with round {round}."))?;
    }
    if state.reports_to_repeat > 0 {
        out.line(format_args!(
            "New boards lack {} of a former reader. Run `hypernode rewards --repeat` on a reader.",
            format_count(state.reports_to_repeat as u64, "report")
        ))?;
    }
    if let Some(obstacle) = &state.obstacle {
        out.line(format_args!("No payout can be made here: {obstacle}."))?;
    }
    Ok(Exit::Done)
}

/// Prints the date on which each step of the plan begins, so that a mistyped round stands out.
fn print_dates(
    plan: &PayoutPlan,
    unit: &str,
    announced: &AnnouncementsDocument,
    out: &mut Output,
) -> Result<(), CommandError> {
    let first = describe_round(plan.first_round, announced);
    out.line(format_args!("The first period begins with {first}."))?;
    for step in &plan.then {
        let from = describe_round(step.from, announced);
        out.line(format_args!("From {from}: {}.", step.describe(unit)))?;
    }
    Ok(())
}

fn describe_round(round: Round, announced: &AnnouncementsDocument) -> String {
    format!("round {round}, at {}", format_in_words(announced.start_of(round)))
}

/// Parses a percentage, with or without its sign.
pub(super) fn parse_percentage(text: &str) -> Result<String, String> {
    // Amounts have eight decimals, of which a percentage may use two.
    if let Ok(units) = parse_amount(text.strip_suffix('%').unwrap_or(text))
        && units <= 100 * 10_u64.pow(8)
        && units.is_multiple_of(10_u64.pow(6))
    {
        return Ok(coins(units.into()));
    }
    Err(format!("{text:?} is no percentage above 0 and up to 100, with at most 2 decimals"))
}

pub(super) fn parse_step(text: &str) -> Result<LaterStep, String> {
    let Some((round, value)) = text.split_once('=') else {
        return Err(format!("{text:?} is no step such as 8400=350coins or 8400=90%"));
    };

    let from = parse_round(round)?;
    if value.ends_with('%') {
        let value = parse_percentage(value)?;
        return Ok(LaterStep { from, value, unit: Some(StepUnit::Percent) });
    }

    let (number, unit) = match value.strip_suffix("coins") {
        Some(number) => (number.trim_end(), Some(StepUnit::Coins)),
        None => (value, None),
    };
    Ok(LaterStep { from, value: coins(parse_amount(number)?.into()), unit })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plan(words: &str) -> Result<PayoutPlan, String> {
        let words = Vec::from_iter("--every 168 --from 0".split(' ').chain(words.split(' ')));
        let options = <Rewards as argh::FromArgs>::from_args(&["rewards"], &words);
        make_plan(&options.map_err(|it| it.output)?, 168).map_err(|it| it.line())
    }

    #[test]
    fn plan_has_its_steps_in_order_and_no_amount_for_a_block_share() {
        let plan =
            plan("--block-share 12.50 --then 900=90% --then 400=3.5coins --ticker LTC").unwrap();
        let expected = json!({
            "first_round": 0, "rounds": 168, "earliest_end": 0, "ticker": "LTC",
            "amount": null, "per_round": null, "block_share": "12.5",
            "then": [
                {"from": 400, "amount": "3.5", "per_round": null, "block_share": null},
                {"from": 900, "amount": null, "per_round": null, "block_share": "90"},
            ],
        });
        assert_eq!(json!(plan), expected);
    }

    #[test]
    fn later_coins_are_for_each_round_if_the_first_are() {
        let step = plan("--per-round 4 --then 400=2").unwrap().then.remove(0);
        assert_eq!((step.amount, step.per_round.as_deref()), (None, Some("2")));
    }

    #[test]
    fn unclear_plan_is_refused() {
        for words in [
            "--ticker LTC",
            "--amount 1 --block-share 5",
            "--block-share 95 --then 9=90",
            "--amount 1 --then 9=90% --then 12=80",
            "--block-share 100.01",
            "--block-share 0.005",
            "--per-round 1 --then 9=5%",
            "--amount 1 --then 9=2 --then 9=3",
            "--amount 1 --then 1799159711=2",
            "--amount 1 --ticker =1+1",
        ] {
            assert!(plan(words).is_err(), "{words}");
        }
    }
}
