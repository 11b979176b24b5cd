//! The maintainer's screen on three readers: anna, ben and cleo.

use serde_json::{Value, json};

use super::coin::{Coin, MAIN};
use crate::harness::mesh::{ANNA, BEN, CLEO, EVE, key};
use crate::harness::process::{failure, text};

fn launch() -> Coin {
    let reader = |node: usize| format!("{}@127.1.0.{}", key(node).public(), node + 1);
    let lines = format!("readers = {:?}\n[rules]\n", [ANNA, BEN, CLEO].map(reader));
    let mut coin =
        Coin::launch_with([Some(MAIN), Some(MAIN), Some(MAIN), None, None, None], &lines);
    coin.pass_until("the first registry", |mesh| mesh.status(ANNA).name.is_none());
    coin.pass_seals(2);
    coin
}

fn list_titles(screen: &Value, code: &str) -> Vec<Value> {
    let needs = screen["needs"].as_array().unwrap().iter();
    needs.filter(|it| it["code"] == code).map(|it| it["title"].clone()).collect()
}

#[test]
fn reader_shows_the_debt_and_names_a_dead_reader_and_a_holder_is_sent_to_a_reader() {
    let mut coin = launch();
    let screen = coin.mesh.ask(BEN, &["maintainer"]);
    assert_eq!(list_titles(&screen, "no_plan").len(), 1, "{screen}");
    assert!(screen["owed"]["amount"].is_null() && screen["release"]["expires_at"].is_null());
    assert_eq!(screen["versions"], json!([{"version": env!("CARGO_PKG_VERSION"), "weight": 5}]));
    assert_eq!(failure(&coin.mesh.on(EVE, &["maintainer", "--json"])).0, "not_found");

    coin.mesh.ask(ANNA, &["rewards", "--every", "2", "--from", "0", "--amount", "20"]);
    coin.pass_seals(2);
    coin.mesh.close(CLEO);
    coin.pass_seals(6);

    let screen = coin.mesh.ask(BEN, &["maintainer"]);
    let rounds = coin.mesh.status(BEN).seal.round.0 + 1;
    assert_eq!(screen["owed"]["amount"], (10 * rounds).to_string(), "{screen}");
    assert_eq!(screen["owed"]["ended_periods"], rounds / 2);
    assert_eq!(screen["quorum"]["spare_weight"], 0);
    assert_eq!(list_titles(&screen, "reader_silent"), ["The reader cleo does not answer"]);
    assert!(list_titles(&screen, "no_plan").is_empty());

    let shown = text(&coin.mesh.on(BEN, &["maintainer"]));
    assert!(shown.find("The reader cleo").unwrap() < shown.find("owed").unwrap(), "{shown}");
}

#[test]
fn founder_keeps_its_name_after_it_has_registered() {
    let mut coin = launch();

    assert!(text(&coin.mesh.on(BEN, &["status"])).contains("ben on "));
    assert!(text(&coin.mesh.on(BEN, &["members"])).contains("ben (you)"));
}
