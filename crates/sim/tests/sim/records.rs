//! Records under attack: a member that writes too much, and members that want to keep a record out.

use std::collections::BTreeMap;

use hypernode_core::types::tx::Subject;
use hypernode_sim::NetworkKind;
use hypernode_sim::scenario::attack::records::{censored, crowded};

use crate::{env_or, seeds_and_kinds};

#[test]
fn member_that_uses_up_its_share_delays_no_heartbeat_report_ballot_or_seal() {
    for kind in NetworkKind::BOTH {
        let (quiet, busy) = (crowded("share", kind, 0), crowded("share", kind, 200));
        assert_eq!(busy.violations, []);
        assert!(
            busy.records > 40 && busy.refused > 0,
            "{} written, {} refused",
            busy.records,
            busy.refused
        );
        for subject in [Subject::Heartbeat, Subject::TestReports, Subject::Ballot] {
            assert!(quiet.statements.keys().any(|it| it.subject == subject), "{subject:?}");
        }
        if kind == NetworkKind::Coin {
            assert_eq!(busy.statements, quiet.statements, "each is in the same slot");
        }
        // Among friends a busy juror forges early in its slot, so later statements go to the next.
        for (statement, (round, slot)) in &quiet.statements {
            let (busy_round, busy_slot) = busy.statements[statement];
            assert!(busy_round == *round && busy_slot.0 <= slot.0 + 1, "{statement:?}");
        }
        assert!(busy.are_seals_prompt);
    }
}

#[test]
fn hostile_third_keeps_a_record_out_only_while_it_has_half_of_the_jurors() {
    let (nodes, slots) =
        (env_or("NODES", 10).try_into().unwrap(), env_or("SLOTS", 3).try_into().unwrap());
    let mut delays: BTreeMap<(bool, u64), u32> = BTreeMap::new();
    for (seed, kind) in seeds_and_kinds(0..1) {
        let run = censored(&format!("censor {seed}"), kind, nodes, slots, env_or("ROUNDS", 14));
        assert_eq!(run.violations, [], "seed {seed}");
        for (ordered, written) in run.records {
            let Some(due) = run.honest_rounds.range(ordered.next()..).next() else { continue };
            let written = written.unwrap_or_else(|| panic!("seed {seed}: lost in round {ordered}"));
            assert!(
                written <= *due,
                "seed {seed}: ordered in {ordered}, due in {due}, written in {written}"
            );
            *delays.entry((kind == NetworkKind::Coin, written.0 - ordered.0)).or_default() += 1;
        }
    }
    println!("records by whether they are a coin's, and by rounds of delay: {delays:?}");
    // Among friends, the honest two thirds seal a record before any fork can replace its block.
    assert!(
        delays.keys().any(|(is_coin, rounds)| *is_coin && *rounds > 0),
        "the attack has delayed nothing"
    );
}
