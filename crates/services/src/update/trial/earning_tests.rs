//! Trials on a coin's network in virtual time. A round takes an hour, and is sealed in its minute 57.

use serde_json::{Value, json};

use super::super::look::NodeReport;
use super::tests::{Ending, MINUTE_MS, NEW, OLD, look_at, status, trial_after, watch};
use super::*;

/// The round in which the update is installed. It is noon.
const UPDATED_IN: u32 = 10 * 24 + 12;
/// Minutes of a round in which an update is installed: early, and around the seal.
const MINUTES: [u32; 6] = [0, 20, 56, 57, 58, 59];

/// A registered board, and what happens to it. Rounds count from the network's start.
#[derive(Clone, Copy)]
struct Board<'a> {
    /// Its part in each round from that of the update on, and the last letter for all later ones: it
    /// earns by its `h`eartbeat, it `f`orges, it `m`isses the round, or the round has no block (`-`).
    /// Before the update it has earned by its heartbeats.
    rounds: &'a str,
    updated_in: u32,
    /// These rounds get no seal of their own.
    unsealed: (u32, u32),
    is_voter: bool,
}

impl Board<'_> {
    fn with(rounds: &str) -> Board<'_> {
        Board { rounds, updated_in: UPDATED_IN, unsealed: (0, 0), is_voter: false }
    }

    /// The status so many minutes after the round of the update began.
    fn status(&self, version: &str, minute: u32, uptime_minutes: u32) -> Value {
        let now = self.updated_in * 60 + minute;
        let due = (now + 3) / 60 - 1;
        let is_standstill = (self.unsealed.0..self.unsealed.1).contains(&due);
        let sealed = if is_standstill { self.unsealed.0 - 1 } else { due };

        let from = (now / 60 / 24 - 6) * 24;
        let part_in = |round: u32| match round.checked_sub(self.updated_in) {
            Some(since) => self.rounds.chars().take(since as usize + 1).last().unwrap(),
            None => 'h',
        };
        let count = |parts: &str| (from..=sealed).filter(|it| parts.contains(part_in(*it))).count();
        let week = json!({
            "from": from, "to": sealed,
            "rounds": count("hf"), "missed_rounds": count("m"), "blocks": count("f"),
        });

        let mut status =
            status(version, uptime_minutes, &["no_seal"][..usize::from(is_standstill)]);
        status["time"] = json!(u64::from(now) * MINUTE_MS);
        status["round"] = json!(now / 60);
        status["round_ms"] = json!(60 * MINUTE_MS);
        status["seal"] = json!({"index": sealed});
        status["sign_state"] = json!({"vote": {"index": due.min(sealed + 1)}});
        status["holder"] = json!({
            "registration": {"stage": "active", "height": 50, "voting": self.is_voter},
            "shares": {"week": week},
        });
        status
    }

    /// Installs the update in this minute, and watches it. `change` edits the status of each minute
    /// since then.
    fn update(&self, started: u32, change: impl Fn(u32, &mut Value)) -> (u32, Ending, Trial) {
        let mut trial = trial_after(&look_at(&self.status(OLD, started, 999)));
        let (minutes, ending) = watch(&mut trial, |minute| {
            let mut status = self.status(NEW, started + minute, minute);
            change(minute, &mut status);
            look_at(&status)
        });
        (minutes, ending, trial)
    }

    /// How an update in minute 20 ends, and in which minute since its round began.
    fn ending(&self, change: impl Fn(u32, &mut Value)) -> (u32, Ending) {
        let (minutes, ending, _) = self.update(20, change);
        (20 + minutes, ending)
    }
}

fn unchanged(_: u32, _: &mut Value) {}

#[test]
fn version_whose_heartbeats_do_not_count_is_taken_back_whenever_it_is_installed() {
    // The week of the figures loses a day at midnight, which comes in each round of the trial in turn.
    for (hour, started) in (8..13).flat_map(|hour| MINUTES.map(|minute| (hour, minute))) {
        for is_voter in [false, true] {
            // The old version has sent the heartbeat of the first round.
            let board = Board { updated_in: UPDATED_IN + hour, is_voter, ..Board::with("hm") };
            let (minutes, ending, trial) = board.update(started, unchanged);

            let end = if started < 59 { 177 } else { 237 };
            assert_eq!((started + minutes, ending), (end, Ending::GoesBack), "{hour}:{started}");
            assert_eq!(trial.why.as_deref(), Some("the board earned nothing with it"));
        }
    }
}

#[test]
fn good_version_stays_with_the_seal_of_its_first_whole_round() {
    for is_voter in [false, true] {
        assert_eq!(Board { is_voter, ..Board::with("h") }.ending(unchanged), (117, Ending::Stays));
    }
}

#[test]
fn only_whole_rounds_with_blocks_count_and_one_forged_block_proves_nothing() {
    for (rounds, ending) in [
        ("mmh", (177, Ending::Stays)),
        ("hfm", (237, Ending::GoesBack)),
        ("hmfm", (237, Ending::GoesBack)),
        ("f", (177, Ending::Stays)),
        ("hm-h", (237, Ending::Stays)),
        ("hm-", (270, Ending::Stays)),
    ] {
        assert_eq!(Board::with(rounds).ending(unchanged), ending, "{rounds}");
    }
}

#[test]
fn version_is_rejected_only_if_the_board_earns_with_the_old_one() {
    for (rounds, ending) in [
        ("hmmmh", Ending::IsRejected),
        ("hm", Ending::IsTriedAgain),
        ("hmm-", Ending::IsTriedAgain),
    ] {
        let board = Board::with(rounds);
        let (minutes, _, mut trial) = board.update(20, unchanged);

        trial.mark_installed();
        let old = |minute| look_at(&board.status(OLD, 25 + minutes + minute, minute));
        assert_eq!(watch(&mut trial, old).1, ending, "{rounds}");
    }
}

#[test]
fn old_version_need_not_earn_if_the_new_one_has_crashed() {
    let board = Board::with("h");
    let mut trial = trial_after(&look_at(&board.status(OLD, 0, 999)));
    watch(&mut trial, |_| Look::Down);

    trial.mark_installed();
    let old = |minute| look_at(&board.status(OLD, 5 + minute, minute));
    assert_eq!(watch(&mut trial, old), (10, Ending::IsRejected));
}

#[test]
fn good_version_stays_through_a_sale_or_a_new_registration() {
    for (stage, height) in [("ending", 70), ("ended", 70), ("seen", 70), ("counted", 70)] {
        for sold_at in [0, 9, 10, 11, 97, 156, 157] {
            let (_, ending) = Board::with("hm").ending(|minute, status| {
                if minute >= sold_at {
                    status["holder"]["registration"] = json!({"stage": stage, "height": height});
                }
            });
            assert_eq!(ending, Ending::Stays, "{stage} in minute {sold_at}");
        }
    }
}

#[test]
fn good_version_stays_through_a_standstill_that_begins_before_or_after_the_update() {
    for first_unsealed in UPDATED_IN - 2..UPDATED_IN + 2 {
        for (started, is_voter) in MINUTES.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let board =
                Board { unsealed: (first_unsealed, u32::MAX), is_voter, ..Board::with("h") };
            let (minutes, ending, trial) = board.update(started, unchanged);

            assert_eq!((minutes, ending), (250, Ending::Stays), "{first_unsealed}, {started}");
            assert!(!trial.earning.unwrap().has_earned());
        }
    }
}

#[test]
fn voter_owes_no_vote_if_the_seals_had_stopped_before_its_health_showed_that() {
    let board = Board { unsealed: (UPDATED_IN - 1, u32::MAX), is_voter: true, ..Board::with("h") };
    let mut before = board.status(OLD, 0, 999);
    (before["health"], before["reasons"]) = (json!("healthy"), json!([]));

    let mut trial = trial_after(&look_at(&before));
    let ending = watch(&mut trial, |minute| look_at(&board.status(NEW, minute, minute)));
    assert_eq!(ending, (250, Ending::Stays));
}

#[test]
fn seal_that_ends_a_standstill_counts_only_for_the_rounds_after_the_update() {
    let board =
        |rounds| Board { unsealed: (UPDATED_IN - 5, UPDATED_IN + 2), ..Board::with(rounds) };
    let is_unheard = |minute, status: &mut Value| {
        if minute >= 157 {
            status["reasons"] = json!([{"code": "not_heard", "health": "healthy"}]);
        }
    };

    assert_eq!(board("h").ending(unchanged), (177, Ending::Stays));
    assert_eq!(board("hm").ending(is_unheard), (177, Ending::GoesBack));
    // The sums do not say which two of the seal's eight rounds were missed.
    assert_eq!(board("hmmh").ending(unchanged), (237, Ending::Stays));
}

#[test]
fn rounds_without_a_line_or_after_a_restart_of_the_network_are_not_held_against_a_version() {
    let lose_line: fn(&mut Value) = |status| status["peers"]["masternodes"] = json!(0);
    let wait: fn(&mut Value) =
        |status| status["reasons"] = json!([{"code": "vote_ahead", "health": "healthy"}]);

    for trouble in [lose_line, wait] {
        let ending = Board::with("hmmh").ending(|minute, status| {
            if (35..158).contains(&minute) {
                trouble(status);
            }
        });
        assert_eq!(ending, (237, Ending::Stays));
    }
}

#[test]
fn rounds_without_power_are_not_held_against_a_version() {
    let board = Board::with("hmmh");
    let mut trial = trial_after(&look_at(&board.status(OLD, 0, 999)));

    // The board comes back with the time at which it has stopped, until a time server answers.
    let look = |check| match check {
        ..50 => board.status(NEW, check, check),
        50..53 => board.status(NEW, check, check - 49),
        _ => board.status(NEW, check + 130, check - 49),
    };
    assert_eq!(watch(&mut trial, |check| look_at(&look(check))).1, Ending::Stays);
}

#[test]
fn unknown_figures_or_an_unknown_registration_neither_fail_nor_pass_early() {
    for (key, rounds) in [("shares", "h"), ("shares", "hm"), ("registration", "hm")] {
        let ending = Board::with(rounds).ending(|_, status| status["holder"][key] = Value::Null);
        assert_eq!(ending, (270, Ending::Stays), "{key}");
    }
}

#[test]
fn node_that_is_unwell_when_the_time_is_up_has_half_an_hour_to_recover() {
    for (well_again, ending) in [(260, (280, Ending::Stays)), (999, (300, Ending::GoesBack))] {
        let found = Board::with("-").ending(|minute, status| {
            if (100..well_again).contains(&minute) {
                status["reasons"] = json!([{"code": "sync_stuck", "health": "degraded"}]);
            }
        });
        assert_eq!(found, ending);
    }
}

#[test]
fn board_that_did_not_earn_before_need_not_earn() {
    let board = Board::with("m");
    let mut before = board.status(OLD, 0, 999);
    before["holder"]["registration"]["stage"] = json!("counted");

    let mut trial = trial_after(&look_at(&before));
    let ending = watch(&mut trial, |minute| look_at(&board.status(NEW, minute, minute)));
    assert_eq!(ending, (10, Ending::Stays));
}

#[test]
fn counted_rounds_survive_a_power_cut() {
    let (_, _, trial) = Board::with("hm-").update(20, unchanged);
    assert_eq!(toml::from_str(&toml::to_string(&trial).unwrap()), Ok(trial));
}

#[test]
fn earnings_are_read_from_the_recorded_status_of_a_released_node() {
    let file =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/0.8.0/public/answers.jsonl");
    let answers = std::fs::read_to_string(file).unwrap();
    let answers = answers.lines().map(|it| serde_json::from_str::<Value>(it).unwrap());
    let mut statuses = answers.map(|it| it["answer"][0].clone());
    let mut status = statuses.find(|it| it["holder"]["shares"]["week"].is_object()).unwrap();
    let read = |status: &Value| NodeReport::read(status).unwrap().earning.unwrap();

    // Its seals are behind its clock. The next one covers rounds up to two after the present one.
    let mut check = EarningCheck::after(&read(&status)).unwrap();
    check.record(&read(&status), false, MINUTE_MS);
    let to = status["round"].as_u64().unwrap() + 2;
    let week = &mut status["holder"]["shares"]["week"];
    week["missed_rounds"] = json!(to - week["to"].as_u64().unwrap());
    week["to"] = json!(to);
    check.record(&read(&status), false, MINUTE_MS);

    assert_eq!(check.verdict(Some(&read(&status))), Verdict::EarnsNothing);
}
