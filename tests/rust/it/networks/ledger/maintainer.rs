//! The maintainer's screen on three readers: anna, ben and cleo.

use hypernode_core::contract::event::Input;
use hypernode_core::retention::policy::Keep;
use serde_json::{Value, json};

use super::coin::{Coin, MAIN};
use crate::harness::mesh::{ANNA, BEN, CLEO, DORA, EVE, key};
use crate::harness::process::{failure, text};

fn launch() -> Coin {
    let reader = |node: usize| format!("{}@127.1.0.{}", key(node).public(), node + 1);
    let readers = [ANNA, BEN, CLEO].map(reader);
    let lines =
        format!("readers = {readers:?}\nrestart_keys = [\"{}\"]\n[rules]\n", key(20).public());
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

#[track_caller]
fn find_step<'a>(screen: &'a Value, code: &str) -> &'a str {
    let need = screen["needs"].as_array().unwrap().iter().find(|need| need["code"] == code);
    need.unwrap_or_else(|| panic!("no {code}: {screen}"))["step"].as_str().unwrap()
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
    assert!(find_step(&screen, "reader_silent").contains("`hypernode network serve`"));
    assert!(list_titles(&screen, "no_plan").is_empty());

    let shown = text(&coin.mesh.on(BEN, &["maintainer"]));
    assert!(shown.find("The reader cleo").unwrap() < shown.find("owed").unwrap(), "{shown}");
}

#[test]
fn standstill_names_the_missing_voters_and_the_return_of_one_ends_it() {
    let mut coin = launch();
    coin.mesh.ask(ANNA, &["rewards", "--every", "2", "--from", "0", "--amount", "20"]);
    coin.pass_seals(2);
    assert!(coin.mesh.ask(BEN, &["maintainer"])["missing_voters"].is_null());

    coin.mesh.close(DORA);
    coin.pass_seals(3);
    let thin = coin.mesh.ask(BEN, &["maintainer"]);
    assert!(find_step(&thin, "quorum_thin").starts_with("Missing: dora (weight 1). Put off"));

    coin.mesh.close(EVE);
    coin.pass_until("a standstill", |mesh| mesh.status(BEN).seal.age_rounds >= Some(4));
    let screen = coin.mesh.ask(BEN, &["maintainer"]);
    assert!(screen["headline"].as_str().unwrap().starts_with("The network stands still"));
    assert_eq!(screen["needs"][0]["title"], "Too many voters are missing", "{screen}");
    assert_eq!(screen["missing_voters"]["weight_to_return"], 1);
    assert_eq!(screen["next_payout"]["is_delayed"], true);

    let step = screen["needs"][0]["step"].as_str().unwrap();
    let advice = ["any one of them is enough", "network serve", "network restart"];
    for part in ["dora (weight 1)", "eve (weight 1)"].into_iter().chain(advice) {
        assert!(step.contains(part), "{part}: {step}");
    }
    let shown = text(&coin.mesh.on(BEN, &["maintainer"]));
    assert!(!screen["needs"].to_string().contains(&coin.mesh.address(EVE).to_string()));
    assert_eq!(shown.matches("stands still").count(), 1);

    let plan = coin.mesh.on(ANNA, &["rewards", "--every", "0"]);
    assert!(text(&plan).contains("No seal can come at present"));

    coin.mesh.open(EVE, Keep::All);
    coin.pass_seals(1);
    assert_eq!(coin.mesh.ask(BEN, &["maintainer"])["next_payout"]["is_delayed"], false);
}

#[test]
fn reader_that_has_just_started_blames_nobody_and_gives_no_all_clear() {
    let mut coin = launch();
    coin.mesh.ask(ANNA, &["rewards", "--every", "100", "--from", "0", "--amount", "20"]);
    coin.pass_seals(2);
    coin.mesh.close(BEN);
    coin.pass_seals(4);
    coin.mesh.close(CLEO);
    coin.mesh.open(BEN, Keep::All);
    coin.mesh.handle(BEN, Input::Contact(Some("mailto:ben@example.invalid".to_owned())));
    coin.read_ledger(BEN);

    let screen = coin.mesh.ask(BEN, &["maintainer"]);
    assert_eq!(screen["headline"], "It is not known yet whether anything needs you", "{screen}");
    assert_eq!(screen["quorum"]["state"], "unknown");
    let shown = text(&coin.mesh.on(BEN, &["maintainer"]));
    assert!(!shown.contains("does not answer") && !shown.contains("is behind"), "{shown}");

    let members = coin.mesh.on(BEN, &["members"]);
    assert!(String::from_utf8_lossy(&members.stderr).contains("may be out of date"));

    coin.pass_until("the verdict on cleo", |mesh| {
        !list_titles(&mesh.ask(BEN, &["maintainer"]), "reader_silent").is_empty()
    });
}

#[test]
fn founder_keeps_its_name_after_it_has_registered() {
    let mut coin = launch();

    assert!(text(&coin.mesh.on(BEN, &["status"])).contains("ben on "));
    assert!(text(&coin.mesh.on(BEN, &["members"])).contains("ben (you)"));
}
