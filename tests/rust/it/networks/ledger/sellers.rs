//! A payout waits for its ledger, and pays a seller only for the rounds before the sale.

use hypernode_core::types::pow::{coins, units_of_decimal};
use serde_json::Value;

use super::coin::{Coin, MAIN, Mining, OTHER, owner};
use crate::harness::mesh::{ANNA, EVE, key};

/// Anna pays. The others read the second ledger, so the list is stuck if only hers grows.
fn launch() -> Coin {
    let lines = format!("readers = [\"{}@127.1.0.1\"]\n[rules]\n", key(ANNA).public());
    let ledgers = [Some(MAIN), Some(OTHER), Some(OTHER), Some(OTHER), Some(OTHER), None];
    Coin::launch_with(ledgers, &lines)
}

#[test]
fn payout_waits_for_a_block_after_its_period() {
    let mut coin = launch();
    coin.pass_seals(2);
    let last = coin.mesh.status(ANNA).seal.round.0;
    let pay = format!("rewards --amount 1 --from 0 --to {last} --payout whole");

    coin.refuses(ANNA, &pay, "ledger_behind");
    assert_eq!(coin.mesh.on(ANNA, &Vec::from_iter(pay.split(' '))).status.code(), Some(75));
    assert_eq!(coin.says(ANNA, "rewards --amount 1 --from 0 --payout early")["to"], last - 1);
    coin.pass_sealed_round();
    assert_eq!(coin.says(ANNA, &pay)["to"], last);

    coin.mining = Mining::Stalled;
    coin.pass_seals(10);
    coin.refuses(ANNA, "rewards --amount 1 --from 0 --payout stale", "ledger_behind");
}

#[test]
fn seller_on_a_stuck_list_loses_only_the_later_rounds_and_its_board_shows_the_rest() {
    let mut coin = launch();
    coin.pass_seals(3);
    coin.mining = Mining::Forked;
    coin.pow("pay", &["--from", &owner(EVE), "--to", "shop", "--amount", "200"]);
    let sold_after = coin.mesh.status(ANNA).seal.round.0;
    coin.pass_seals(9);
    coin.pass_sealed_round();

    let payout = coin.says(ANNA, "rewards --per-round 5 --from 0 --payout paid");
    let rounds = payout["to"].as_u64().unwrap() + 1;
    let (sellers, others): (Vec<&Value>, Vec<&Value>) = payout["rewards"]
        .as_array()
        .unwrap()
        .iter()
        .partition(|it| it["reward_address"] == owner(EVE));
    let amount = |it: &Value| coins(units_of_decimal(it["amount"].as_str().unwrap()).unwrap());

    // The sale is mined in the next round. Two more registries have the seller, and three rounds
    // are for leaving.
    let paid_rounds = (sold_after + 1) + 2 + 3;
    assert_eq!(payout["sold"][0], coin.mesh.address(EVE).to_string());
    assert_eq!(amount(sellers[0]), paid_rounds.to_string(), "{payout}");
    assert!(others.iter().all(|it| amount(it) == rounds.to_string()), "{payout}");

    let file = payout["file"].as_str().unwrap().replace(".csv", ".json");
    let report =
        coin.says(ANNA, &format!("rewards --announce {file} --transaction {}", "7".repeat(64)));
    assert_eq!(report["except"][0], owner(EVE));
    coin.pass_seals(2);
    let list = coin.says(EVE, "payouts");
    assert!(list["total"] == amount(sellers[0]) && list["is_complete"] == true, "{list}");
}
