//! Estimates what a holder will get of the next payout.
//!
//! The shares of the sealed rounds are known. For the rest of the period, the estimate assumes that
//! those who run now go on, and that the holder's own board does.

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::node::Node;
use hypernode_core::types::address::Address;

use super::payout::parse_payee;
use crate::figures::FiguresDocument;
use crate::plan::ExpectedPeriod;
use crate::tracker::HolderView;

/// The significant digits of an estimate. More would promise too much.
const DIGITS: u32 = 3;

/// An amount of shares or of weight: that of the holder's reward address, and that of all members.
#[derive(Debug, Clone, Copy, Default)]
struct Portion {
    own: u64,
    all: u64,
}

/// Estimates the holder's part of the payout for `period`, in the coin's smallest units. `None` if
/// the holder earns nothing, or the plan names no amount.
pub fn estimate_part(
    view: &HolderView<'_>,
    period: &ExpectedPeriod,
    departures: &mut Departures,
) -> Option<u64> {
    let sealed_until = view.node.sealed_state().round.min(period.to);
    let rounds_left = period.to.0 - sealed_until.max(period.from.previous()).0.min(period.to.0);
    let rounds_done = sealed_until.next().0.saturating_sub(period.from.0);

    let weight = find_running_weight(view);
    let earned = match rounds_done {
        0 => Portion::default(),
        _ => read_shares(view, period, departures)
            .unwrap_or_else(|| guess_shares(view, weight, rounds_done, period)),
    };
    project(period.units?, earned, weight, rounds_left)
}

fn find_running_weight(view: &HolderView<'_>) -> Portion {
    let mut weight = Portion::default();
    for entry in &view.node.sealed_state().registry {
        let is_this_board = entry.address == view.node.address();
        if is_this_board || was_heard_lately(view.node, &entry.address) {
            weight.all += u64::from(entry.weight);
            if Some(entry.reward) == view.reward {
                weight.own += u64::from(entry.weight);
            }
        }
    }
    weight
}

/// The shares of the period's sealed rounds. `None` if the database began after its start.
fn read_shares(
    view: &HolderView<'_>,
    period: &ExpectedPeriod,
    departures: &mut Departures,
) -> Option<Portion> {
    let ledger = view.node.ledger().registry();
    let to = view.node.sealed_state().round.min(period.to);
    let figures = FiguresDocument::read_with_leavers(
        view.db,
        view.network,
        ledger,
        period.from,
        to,
        departures,
    )?;
    if figures.from > period.from.max(view.network.first_round) {
        return None;
    }

    let node = view.node.address().to_string();
    let mut shares = Portion::default();
    for payee in figures.into_payees() {
        let reward = payee.reward.as_deref().and_then(parse_payee);
        let is_own = payee.address == node || (reward.is_some() && reward == view.reward);
        shares.all += payee.shares;
        if is_own {
            shares.own += payee.shares;
        }
    }
    Some(shares)
}

/// Assumes that the others have run all the time, and each own board since it became a member.
fn guess_shares(
    view: &HolderView<'_>,
    weight: Portion,
    rounds_done: u64,
    period: &ExpectedPeriod,
) -> Portion {
    let state = view.node.sealed_state();
    let rounds_after = state.round.0.saturating_sub(period.to.0);

    let mut own = 0;
    for entry in state.registry.iter().filter(|entry| Some(entry.reward) == view.reward) {
        let rounds = state.figures.of(&entry.address).map_or(0, |figures| figures.rounds);
        own += u64::from(entry.weight) * rounds.saturating_sub(rounds_after).min(rounds_done);
    }
    Portion { own, all: own + (weight.all - weight.own) * rounds_done }
}

fn project(units: u64, earned: Portion, weight: Portion, rounds_left: u64) -> Option<u64> {
    let own = u128::from(earned.own.saturating_add(weight.own.saturating_mul(rounds_left)));
    let all = u128::from(earned.all.saturating_add(weight.all.saturating_mul(rounds_left)));

    let part = u64::try_from((u128::from(units) * own).checked_div(all)?).ok()?;
    (part > 0).then(|| round_roughly(part))
}

/// Rounds to three significant digits.
pub(super) fn round_roughly(units: u64) -> u64 {
    let digits = units.checked_ilog10().map_or(0, |log| log + 1);
    let step = 10_u64.pow(digits.saturating_sub(DIGITS));
    units.saturating_add(step / 2) / step * step
}

/// Whether a member was heard in one of the last two sealed rounds. Two count, since a heartbeat
/// may slip into the next round.
pub fn was_heard_lately(node: &Node, address: &Address) -> bool {
    let state = node.sealed_state();
    // Founders count as heard at genesis, whether or not they have ever run.
    let has_run = state.figures.of(address).is_some_and(|figures| figures.rounds > 0);
    has_run
        && state
            .active_at(address)
            .is_some_and(|activity| activity.last_round >= state.round.previous())
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Round;

    use super::*;
    use crate::fixture::{ANNA, BEN, Board, CLEO, DORA, Mesh, address, reward};

    #[test]
    fn newcomer_is_promised_only_the_rounds_that_are_left() {
        let weight = Portion { own: 1, all: 10 };
        let half_a_week_of_others = Portion { own: 0, all: 9 * 84 };

        assert_eq!(project(1_900, half_a_week_of_others, weight, 84), Some(100));
        assert_eq!(project(1_900, Portion::default(), weight, 168), Some(190));
        assert_eq!(project(1_900, half_a_week_of_others, weight, 0), None);
        assert_eq!(project(u64::MAX, Portion::default(), Portion::default(), u64::MAX), None);
    }

    #[test]
    fn estimate_has_three_digits() {
        assert_eq!([0, 7, 1_234, 99_960].map(round_roughly), [0, 7, 1_230, 100_000]);
    }

    fn period(from: u64, to: u64, units: u64) -> ExpectedPeriod {
        ExpectedPeriod { from: Round(from), to: Round(to), units: Some(units) }
    }

    fn estimate(board: &Board, holder: u8, period: &ExpectedPeriod) -> Option<u64> {
        estimate_part(&board.view(Some(reward(holder))), period, &mut Departures::default())
    }

    #[test]
    fn period_that_has_not_begun_is_shared_by_the_weights_that_run() {
        let (before_cleo_stops, later) = (Board::after(10, BEN), Board::after(13, BEN));

        assert_eq!(estimate(&before_cleo_stops, BEN, &period(20, 29, 700)), Some(300));
        assert_eq!(estimate(&later, BEN, &period(20, 29, 700)), Some(525));
    }

    #[test]
    fn own_board_is_assumed_to_run_also_while_it_is_off() {
        assert_eq!(estimate(&Board::after(13, CLEO), CLEO, &period(20, 29, 700)), Some(300));
    }

    #[test]
    fn period_that_has_ended_is_shared_by_its_own_shares() {
        let board = Board::after(13, BEN);
        assert_eq!(estimate(&board, BEN, &period(7, 10, 260)), Some(100));
    }

    #[test]
    fn running_period_adds_the_rounds_that_are_left_to_the_shares_so_far() {
        // Ben and Dora have 19 of 38 shares, and get 3 of 4 in each of the 3 rounds that are left.
        let board = Board::after(13, BEN);
        assert_eq!(estimate(&board, BEN, &period(7, 16, 500)), Some(280));
    }

    #[test]
    fn board_without_a_reward_address_counts_only_its_own_shares() {
        let board = Board::after(13, BEN);
        let part =
            estimate_part(&board.view(None), &period(7, 10, 260), &mut Departures::default());
        assert_eq!(part, Some(80));
    }

    #[test]
    fn new_database_assumes_that_the_others_have_run_all_the_time() {
        let mut board = Board::after(13, BEN);
        board.db.forget_figures(0..10);

        // Of the rounds 5 to 12, Ben has run in 8, Dora in 4 and Anna in 8. Cleo is off by now.
        assert_eq!(estimate(&board, BEN, &period(5, 12, 280)), Some(200));
        assert_eq!(estimate(&board, BEN, &period(5, 13, 320)), Some(230));

        // For Anna, Dora is one of the others, and so counts for all 8 rounds.
        let of_anna = board.copy_for(ANNA, &[ANNA]);
        assert_eq!(estimate(&of_anna, ANNA, &period(5, 12, 320)), Some(80));
    }

    #[test]
    fn plan_without_an_amount_gives_no_estimate() {
        let period = ExpectedPeriod { units: None, ..period(7, 16, 0) };
        assert_eq!(estimate(&Board::after(13, BEN), BEN, &period), None);
    }

    #[test]
    fn member_was_heard_lately_until_it_has_missed_two_rounds() {
        let was_heard =
            |round, member| was_heard_lately(&Board::after(round, ANNA).node, &address(member));

        assert_eq!([10, 11, 12].map(|round| was_heard(round, CLEO)), [true, true, false]);
        assert_eq!([8, 9].map(|round| was_heard(round, DORA)), [false, true]);
    }

    #[test]
    fn founder_that_has_never_run_was_not_heard() {
        assert!(!was_heard_lately(&Mesh::lone(0).anna().node, &address(ANNA)));
    }
}
