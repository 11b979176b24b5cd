//! The figures of the screen. `tests/it/networks/ledger/maintainer.rs` has whole networks.

use hypernode_core::types::clock::Round;
use hypernode_rewards::plan::{NextPayoutDocument, PayoutPlan, PlanStep};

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
    }
}

#[track_caller]
fn assert_owed(facts: &PayoutFacts, amount: Option<&str>, ended_periods: Option<u64>) {
    let owed = facts.describe_owed();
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
