//! A board adds up what its holder has received, and keeps that when its figures are gone.

use std::fs;

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::pow::{coins, units_of_decimal};
use serde_json::Value;

use super::coin::{Coin, MAIN, owner};
use crate::harness::mesh::{ANNA, EVE, key};
use crate::harness::process::text;

/// Anna is the reader who pays. Eve has no ledger.
struct Story {
    coin: Coin,
    /// What the maintainers have paid to eve's address.
    paid: i128,
}

impl Story {
    fn launch() -> Story {
        let lines = format!("readers = [\"{}@127.1.0.1\"]\n[rules]\n", key(ANNA).public());
        let ledgers = [Some(MAIN), Some(MAIN), Some(MAIN), Some(MAIN), None, None];
        Story { coin: Coin::launch_with(ledgers, &lines), paid: 0 }
    }

    /// Pays and reports the next rounds, and returns the published file.
    fn pay(&mut self) -> String {
        self.coin.pass_seals(2);
        self.coin.pass_sealed_round();
        let folder = self.coin.mesh.dir(ANNA).join("payouts").display().to_string();
        let mut words = vec!["rewards", "--amount", "1.00000003", "--payout", &folder];
        words.extend(["--from", "0"].into_iter().filter(|_| self.paid == 0));
        let payout = self.coin.mesh.ask(ANNA, &words);

        let rewards = payout["rewards"].as_array().unwrap();
        let part = rewards.iter().find(|it| it["reward_address"] == owner(EVE));
        self.paid += part.map_or(0, |it| units_of_decimal(it["amount"].as_str().unwrap()).unwrap());

        let file = payout["file"].as_str().unwrap().replace(".csv", ".json");
        self.announce(&file, &["--transaction", &"7".repeat(64)]);
        file
    }

    fn announce(&mut self, file: &str, options: &[&str]) {
        self.coin.mesh.ask(ANNA, &[&["rewards", "--announce", file], options].concat());
        self.coin.pass_seals(2);
    }

    fn list(&mut self) -> Value {
        self.coin.mesh.ask(EVE, &["payouts"])
    }

    #[track_caller]
    fn assert_total(&mut self, count: u64) {
        let list = self.list();
        assert_eq!(list["total"], coins(self.paid), "{list}");
        assert!(list["count"] == count && list["is_complete"] == true, "{list}");
    }
}

#[test]
fn total_outlives_pruning_and_a_new_database() {
    let mut story = Story::launch();
    story.pay();
    story.pay();
    story.assert_total(2);
    assert!(story.list()["estimate"].is_string());

    // This prunes the start of the next period too, so only the saved counters are left of it.
    story.coin.mesh.engine(EVE).set_keep(Keep::For(1));
    story.coin.pass_seals(8);
    story.coin.mesh.engine(EVE).set_keep(Keep::Auto);
    story.pay();
    story.assert_total(3);

    story.coin.mesh.close(EVE);
    fs::remove_dir_all(story.coin.mesh.dir(EVE).join("data/chain")).unwrap();
    story.coin.mesh.open(EVE, Keep::Auto);
    story.assert_total(3);

    let csv = text(&story.coin.mesh.on(EVE, &["payouts", "--csv"]));
    assert_eq!(csv.lines().filter(|it| it.contains(&owner(EVE))).count(), 3, "{csv}");
}

#[test]
fn withdrawn_report_leaves_the_total_and_an_exception_makes_it_a_lower_bound() {
    let mut story = Story::launch();
    story.pay();
    let first = story.paid;
    let file = story.pay();
    story.assert_total(2);

    story.announce(&file, &["--withdraw"]);
    story.paid = first;
    story.assert_total(1);

    story.announce(&file, &["--transaction", &"8".repeat(64), "--except", &owner(EVE)]);
    let screen = text(&story.coin.mesh.on(EVE, &["payouts"]));
    assert!(screen.contains(&format!("at least {} coins", coins(first))), "{screen}");
}

#[test]
fn board_that_was_off_after_leaving_finds_its_last_payout_behind_many_others() {
    let mut story = Story::launch();
    story.pay();
    story.coin.pow("pay", &["--from", &owner(EVE), "--to", "shop", "--amount", "200"]);
    story.coin.pass_until_masternode(EVE, false);
    story.coin.mesh.close(EVE);

    for _ in 0..8 {
        story.pay();
    }
    story.coin.mesh.open(EVE, Keep::All);
    story.coin.pass_seals(2);
    assert_eq!(story.list()["is_complete"], false, "one step works out only eight parts");
    story.assert_total(2);
}
