//! The figures of the screen. `tests/rust/it/networks/ledger/maintainer.rs` has whole networks.

use hypernode_core::node::MissingVoter;
use hypernode_core::types::clock::Round;
use hypernode_core::types::key::PublicKey;
use hypernode_rewards::plan::{ExpectedPayout, NextPayoutDocument, PayoutPlan, PlanStep};
use serde_json::json;

use super::*;

const HOUR_MS: u64 = 3_600_000;

/// 100 coins for every ten rounds.
fn plan() -> PayoutPlan {
    PayoutPlan { rounds: 10, amount: Some("100".to_owned()), ..PayoutPlan::default() }
}

/// Rounds 0 to 9 are paid.
fn facts(plan: PayoutPlan, sealed_round: u64) -> PayoutFacts {
    let next = NextPayoutDocument {
        plan,
        to: Round(19),
        due_at: Timestamp(0),
        overdue_at: Timestamp(0),
        is_overdue: false,
        message: String::new(),
    };
    PayoutFacts {
        unit: "LTC".to_owned(),
        planned: Some(next),
        expected: None,
        first_unpaid_round: Some(Round(10)),
        sealed_round: Some(Round(sealed_round)),
        is_behind: false,
        earnings: None,
    }
}

#[track_caller]
fn assert_owed(facts: &PayoutFacts, amount: Option<&str>, ended_periods: Option<u64>) {
    let owed = facts.describe_owed(Timestamp(0));
    assert_eq!((owed.amount.as_deref(), owed.ended_periods), (amount, ended_periods));
}

#[test]
fn debt_grows_with_each_sealed_round_and_counts_the_periods_that_are_over() {
    assert_owed(&facts(plan(), 9), Some("0"), Some(0));
    assert_owed(&facts(plan(), 18), Some("90"), Some(0));
    assert_owed(&facts(plan(), 19), Some("100"), Some(1));
    assert_owed(&facts(plan(), 41), Some("320"), Some(3));
}

#[test]
fn each_round_is_owed_at_the_price_of_its_time() {
    let step = |amount: Option<&str>, block_share: Option<&str>| PayoutPlan {
        then: vec![PlanStep {
            from: Round(15),
            amount: amount.map(str::to_owned),
            per_round: None,
            block_share: block_share.map(str::to_owned),
        }],
        ..plan()
    };
    let per_round = PayoutPlan { amount: None, per_round: Some("0.5".to_owned()), ..plan() };

    assert_owed(&facts(step(Some("50"), None), 19), Some("75"), Some(1));
    assert_owed(&facts(per_round, 14), Some("2.5"), Some(0));
    assert_owed(&facts(step(None, Some("20")), 14), Some("50"), Some(0));
    assert_owed(&facts(step(None, Some("20")), 19), None, Some(1));
}

/// The plan shares the block rewards, and the timer has counted these parts.
fn facts_with_share(sealed_round: u64, parts: &[(u64, u64, &str)]) -> PayoutFacts {
    let plan = PayoutPlan { amount: None, block_share: Some("90".to_owned()), ..plan() };
    let parts =
        parts.iter().map(|(from, to, amount)| json!({"from": from, "to": to, "amount": amount}));
    let status = json!({"parts": Vec::from_iter(parts), "read_at": 0});
    let expected =
        ExpectedPayout { due_at: Timestamp(0), is_overdue: false, is_planned: true, amount: None };
    PayoutFacts {
        earnings: Some(serde_json::from_value(status).unwrap()),
        expected: Some(expected),
        ..facts(plan, sealed_round)
    }
}

#[test]
fn share_of_the_rewards_is_owed_as_the_timer_has_counted_it_without_what_is_reported() {
    let facts = facts_with_share(23, &[(0, 9, "7"), (10, 19, "1.50000000"), (20, 22, "0.25")]);

    assert_owed(&facts, Some("1.75"), Some(1));
    let message = facts.describe_owed(Timestamp(0)).message;
    assert!(
        message.contains("for rounds 10 to 22. Later rounds are not counted yet."),
        "{message}"
    );
    assert_eq!(facts.describe_next(Timestamp(0), false).amount.as_deref(), Some("1.5"));
}

#[test]
fn share_of_a_running_period_is_owed_but_is_not_the_next_payout() {
    let facts = facts_with_share(12, &[(10, 12, "0.5")]);

    assert_owed(&facts, Some("0.5"), Some(0));
    assert_eq!(facts.describe_next(Timestamp(0), false).amount, None);
}

#[test]
fn share_is_unknown_if_the_count_is_old_or_damaged_or_lacks_the_first_unpaid_round() {
    for parts in [&[][..], &[(0, 9, "7")], &[(5, 12, "7")], &[(11, 12, "7")], &[(10, 12, "many")]] {
        assert_owed(&facts_with_share(12, parts), None, Some(0));
    }
    let facts = facts_with_share(12, &[(10, 12, "0.5")]);
    assert_eq!(facts.describe_owed(Timestamp(3 * HOUR_MS)).amount, None);
}

#[test]
fn debt_is_unknown_without_a_plan_and_while_the_node_catches_up() {
    assert_owed(&PayoutFacts { planned: None, ..facts(plan(), 19) }, None, None);
    assert_owed(&PayoutFacts { is_behind: true, ..facts(plan(), 19) }, None, None);
}

#[test]
fn balance_is_unknown_if_it_is_old_or_no_number() {
    let shown = |balance: &str, hours: u64| {
        let reading = WalletReading { balance: balance.to_owned(), periods: Some(3), read_at: 0 };
        let wallet = TimerWallet::Read(reading).describe("LTC", Timestamp(hours * HOUR_MS));
        (wallet.balance, wallet.periods)
    };

    assert_eq!(shown("350.50000000", 2), (Some("350.5".to_owned()), Some(3)));
    assert_eq!(shown("350.50000000", 3), (None, None));
    assert_eq!(shown("1\nhypernode_healthy 1", 0), (None, None));
}

#[test]
fn strangers_cannot_lengthen_the_list_of_versions_and_no_weight_is_lost() {
    let mut census = Census { weight_without_version: 7, ..Census::default() };
    census.weight_by_version.extend((1..=100).map(|it| (it, 1)));
    census.weight_by_version.insert(version::OLDEST_PEER, 50);

    let listed = list_versions(&census);
    let weight_of = |version: &str| listed.iter().find(|it| it.version == version).unwrap().weight;
    assert_eq!((listed.len(), listed[0].weight), (VERSIONS_MAX + 2, 50));
    assert_eq!(["other", "unknown"].map(weight_of), [93, 7]);
}

#[test]
fn ports_of_which_nobody_has_told_are_unknown_and_not_closed() {
    let ports = count_ports(&Census { members: 4_096, ..Census::default() });

    assert_eq!((ports.open, ports.closed, ports.unknown), (0, 0, 4_096));
    assert!(ports.message.starts_with("No member has told"));
}

#[test]
fn payout_that_is_due_in_a_standstill_is_delayed_and_its_period_is_over() {
    let due_at = Timestamp(HOUR_MS);
    let mut facts = facts(plan(), 15);
    facts.planned.as_mut().unwrap().due_at = due_at;
    facts.expected =
        Some(ExpectedPayout { due_at, is_overdue: false, is_planned: true, amount: None });

    assert!(facts.describe_owed(Timestamp(0)).message.ends_with("not over yet."));
    assert!(facts.describe_next(Timestamp(0), true).message.contains("if seals go on by then"));
    assert!(!facts.describe_next(Timestamp(0), true).is_delayed);

    assert!(facts.describe_owed(due_at).message.contains("is over, but not sealed"));
    assert!(facts.describe_next(due_at, true).is_delayed);
    assert!(!facts.describe_next(due_at, false).is_delayed);
}

/// The screen's part about missing voters with these weights, none of which is a founder.
fn missing(weights: &[u64], total_weight: u64) -> MissingVotersDocument {
    let mut voters = Vec::new();
    for (index, weight) in (0_u16..).zip(weights) {
        let mut key = [7; 32];
        key[..2].copy_from_slice(&index.to_be_bytes());
        voters.push(MissingVoter {
            public_key: PublicKey(key),
            weight: *weight,
            is_running: false,
        });
    }
    MissingVotersDocument::new(&Network::test(), &voters, total_weight).unwrap()
}

#[test]
fn exactly_two_thirds_of_the_weight_are_not_enough() {
    assert_eq!(missing(&[1], 4).weight_to_return, 0);
    assert_eq!(missing(&[1], 3).weight_to_return, 1);
    assert_eq!(missing(&[3, 3], 9).weight_to_return, 4);
    assert!(!missing(&[1], 4).message.contains("seal"));
}

#[test]
fn screen_says_whose_return_is_enough() {
    assert!(missing(&[1], 3).message.ends_with("votes again."));
    assert!(missing(&[1, 3], 10).message.ends_with("any one of them is enough."));
    assert!(missing(&[1, 1], 3).message.ends_with("All of them must return."));

    let uneven = missing(&[1, 3, 1], 10);
    let heaviest = &uneven.voters[0].name;
    assert!(uneven.message.contains(&format!("The return of {heaviest} is enough, or")));
}

#[test]
fn thousands_of_missing_voters_take_a_few_lines() {
    let mut weights = vec![1; 2_000];
    weights[1_500..1_510].fill(3);
    let document = missing(&weights, 4_116);

    assert_eq!((document.count, document.weight_to_return), (2_000, 649));
    assert!(document.voters.iter().all(|voter| voter.weight == 3));
    assert!(document.message.contains("and 1994 more voters (weight 2002)"));
    assert!(document.message.ends_with("at least 629 of them."));
    assert!(document.message.len() < 350, "{}", document.message);
}
