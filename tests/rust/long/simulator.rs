//! `hypernode sim` on a network in which half of the voters are Byzantine.

use crate::harness::cli::{good, json};

#[test]
fn simulation_reports_views_and_halts_in_json() {
    // After a change of the rules, another seed may be needed to break agreement.
    let line = "sim --json --seed 42 --nodes 4 --rounds 4 --faults byzantine=2";
    let said = json(&good(&line.split(' ').collect::<Vec<_>>()));
    let count = |key: &str| said[key].as_u64().unwrap();
    assert!(
        count("violations") == 0 && count("views") > count("seals") && count("halted") > 0,
        "{said}"
    );
}
