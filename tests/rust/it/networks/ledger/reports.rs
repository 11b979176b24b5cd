//! The plan and the reports of payouts outlive their reader, and one report cannot erase others.

use hypernode_core::retention::policy::Keep;
use serde_json::{Value, json};

use super::coin::Coin;
use super::keepers::{KEYS, launch};
use crate::harness::mesh::{ANNA, BEN, CLEO, EVE, FAY, key};
use crate::harness::process::text;

impl Coin {
    /// Writes the payout of one coin for some rounds, and returns its published file.
    fn write_payout(&mut self, from: u64, to: u64) -> String {
        let words = format!("rewards --amount 1 --from {from} --to {to} --payout paid-{from}-{to}");
        let file = self.says(ANNA, &words)["file"].as_str().unwrap().replace(".csv", ".json");
        self.mesh.dir(ANNA).join(file).display().to_string()
    }

    /// The rounds and the times of the rows in a board's list.
    fn list_rows(&mut self, node: usize) -> Vec<Value> {
        let list = self.says(node, "payouts");
        let describe =
            |it: &Value| json!([it["from"], it["to"], it["reported_at"], it["mined_at"]]);
        list["payouts"].as_array().unwrap().iter().map(describe).collect()
    }
}

fn announce(file: &str) -> String {
    format!("rewards --announce {file} --transaction {}", "7".repeat(64))
}

#[test]
fn record_that_overlaps_other_reports_is_refused_also_before_their_seal() {
    let mut coin = launch();
    coin.pass_seals(2);
    let [first, bonus] = [(0, 1), (0, 2)].map(|(from, to)| coin.write_payout(from, to));

    let mined_at = coin.mesh.now().wall.0 / 1000;
    for wrong in [2027, mined_at * 2] {
        coin.refuses(ANNA, &format!("{} --mined-at {wrong}", announce(&first)), "usage");
    }
    coin.refuses(ANNA, announce(&first).strip_suffix('7').unwrap(), "usage");

    coin.says(ANNA, &format!("{} --mined-at {mined_at}", announce(&first)));
    coin.refuses(ANNA, &announce(&bonus), "overlaps");
    coin.pass_seals(2);
    coin.refuses(ANNA, &format!("rewards --announce {bonus} --withdraw"), "overlaps");
    let rows = coin.list_rows(EVE);
    assert_eq!(rows[0][3], mined_at * 1000);

    coin.says(ANNA, &format!("{} --at-least 0.5", announce(&first)));
    coin.pass_seals(2);
    assert_eq!(coin.list_rows(EVE), rows, "a correction keeps the dates");

    coin.says(ANNA, "rewards --withdraw --from 0 --to 1");
    coin.says(ANNA, &format!("{} --mined-at {}", announce(&first), mined_at + 1));
    coin.pass_seals(2);
    assert_eq!(coin.list_rows(EVE)[0][3], (mined_at + 1) * 1000);
}

#[test]
fn plan_and_reports_of_a_replaced_reader_stay_and_reach_a_new_board_by_a_repeat() {
    let mut coin = launch();
    coin.pass_seals(2);
    let file = coin.write_payout(0, 1);
    coin.says(ANNA, &announce(&file));
    coin.says(ANNA, "rewards --every 2 --from 0 --block-share 90 --ticker BIS");
    coin.pass_seals(2);
    let (rows, before) = (coin.list_rows(EVE), coin.says(BEN, "rewards --plan"));
    assert!(before["is_by_reader"] == true && before["obstacle"].is_string(), "{before}");

    let [anna, ben] = [ANNA, BEN].map(|it| key(it).public());
    let change = format!("--remove {anna} --add-reader {ben}@127.1.0.2 --no-visit");
    coin.signs(BEN, &format!("network trust {KEYS} {change}"), 0);
    coin.pass_seals(2);
    let withdrawal = r#"{"withdrawn_from":0,"withdrawn_to":9}"#;
    coin.says(ANNA, &format!("write --topic payout {withdrawal}"))["number"].as_u64().unwrap();
    coin.mesh.close(EVE);
    coin.mesh.open(EVE, Keep::Auto);
    coin.pass_seals(2);

    let after = coin.says(BEN, "rewards --plan");
    assert_eq!((&after["plan"], &after["record"]), (&before["plan"], &before["record"]));
    let state = ["is_by_reader", "first_unpaid_round", "reports_to_repeat", "obstacle"];
    assert_eq!(json!(state.map(|it| &after[it])), json!([false, 2, 1, null]));
    assert_eq!(coin.list_rows(EVE), rows, "a former reader can withdraw nothing");
    let next = coin.says(EVE, "payouts")["next"].take();
    assert!(next["is_planned"] == true && next["amount"].is_null(), "{next}");

    let written = [(); 2].map(|()| coin.says(BEN, "rewards --repeat")["written"].take());
    assert_eq!(written, [1, 0]);
    coin.says(BEN, "rewards --every 0");
    coin.mesh.open(FAY, Keep::All);
    coin.pass_seals(3);

    let announced = coin.says(FAY, "rewards --plan");
    assert!(announced["plan"].is_null() && announced["first_unpaid_round"] == 2, "{announced}");
    assert_eq!(coin.says(FAY, "payouts")["unit"], "BIS");
    assert_eq!(coin.list_rows(EVE), rows);
    assert!(
        text(&coin.mesh.on(EVE, &["payouts", "--layout", "koinly"])).contains(",0.2,BIS,reward,")
    );
}

#[test]
fn reader_that_cannot_pay_says_why() {
    let mut coin = launch();
    coin.mesh.open(FAY, Keep::All);
    let [cleo, fay] = [CLEO, FAY].map(|it| key(it).public());
    let change = format!("--add-reader {cleo}@127.1.0.3 --add-reader {fay}@127.1.0.6 --no-visit");
    let warnings =
        coin.signs(BEN, &format!("network trust {KEYS} {change}"), 0)["warnings"].to_string();
    assert_eq!(warnings.matches("is not registered").count(), 1, "{warnings}");
    coin.pass_seals(2);

    coin.refuses(FAY, "rewards --every 0", "not_registered");
    coin.refuses(CLEO, "rewards --amount 1 --from 0 --payout paid", "no_ledger");
    assert!(coin.says(CLEO, "rewards --plan")["obstacle"].as_str().unwrap().contains("no ledger"));
    assert!(coin.has_reason(CLEO, "reader_without_ledger"));
    assert!(!coin.has_reason(ANNA, "reader_without_ledger"));
    assert_eq!(coin.says(CLEO, "status")["health"], "healthy", "an updater would go back");
}
