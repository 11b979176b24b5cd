//! Members that are registered on a PoW ledger join and leave. The ledger rolls back, stands still,
//! lags, is missing, or differs. Blocks and seals go on throughout, and all nodes agree.

mod alerts;
mod coin;
mod holders;
mod keepers;
mod maintainer;
mod notices;
mod options;
mod payer;
mod payouts;
mod reports;
mod sellers;

use std::collections::BTreeSet;

use hypernode_core::retention::policy::Keep;
use serde_json::json;

use crate::harness::mesh::{ANNA, BEN, CLEO, DORA, EVE, FAY, Mesh};
use crate::harness::process::text;
use coin::{CONTROLLER, Coin, MAIN, Mining, OTHER, owner};

/// Dora reads a copy of the ledger, and eve has none. Fay runs, but is not registered yet.
fn coin_with_newcomer() -> Coin {
    let mut coin =
        Coin::launch([Some(MAIN), Some(MAIN), Some(MAIN), Some(OTHER), None, Some(MAIN)]);
    assert_eq!(coin.mesh.ask(EVE, &["status"])["ledger"]["state"], "none");
    coin.mesh.open(FAY, Keep::All);
    coin
}

/// All nodes come to one newest block, and none has halted or seen anybody sign twice.
fn assert_agreement(coin: &mut Coin) {
    coin.pass_until("one tip", |mesh| {
        (BEN..=FAY).all(|node| mesh.status(node).tip.point == mesh.status(ANNA).tip.point)
    });
    for status in (ANNA..=FAY).map(|node| coin.mesh.status(node)) {
        assert_eq!((status.halt, status.evidence_count), (None, 0));
    }
}

#[test]
fn registrations_follow_a_ledger_that_two_of_five_lack() {
    let mut coin = coin_with_newcomer();
    // While the copy is old, only three of five know the registration. Seals go on without it.
    coin.mining = Mining::MainOnly;
    coin.register(FAY, &owner(FAY));
    coin.pass_seals(3);
    assert_eq!(coin.mesh.ask(ANNA, &["status"])["ledger"]["registered"], 6);
    assert!(!coin.mesh.status(FAY).masternode);
    coin.mining = Mining::Copied;
    coin.pass_until_masternode(FAY, true);
    coin.pass_until("blocks of both", |mesh| {
        [BEN, FAY].iter().all(|it| mesh.status(*it).duties.forged > 0)
    });

    coin.pow("pay", &["--from", &owner(BEN), "--to", "shop", "--amount", "200"]);
    coin.pass_until_masternode(BEN, false);

    coin.pow(
        "unregister",
        &["--sender", CONTROLLER, "--data", &(coin.data(CLEO) + ",reason=test")],
    );
    coin.pass_until_masternode(CLEO, false);

    // Somebody else takes dora's node over, in one block.
    let (taker, address) = ("7".repeat(56), coin.mesh.address(DORA).to_string());
    coin.pow("unregister", &["--sender", &owner(DORA), "--data", &coin.data(DORA)]);
    coin.register(DORA, &taker);
    coin.pass_until("the new owner", |mesh| {
        mesh.ask(ANNA, &["address", &address])["registered"]["owner"] == *taker
    });
    coin.pass_seals(2);
    assert_agreement(&mut coin);
    assert_each_owner_is_paid(&mut coin.mesh, &taker);
    assert_leaver_is_paid_in_any_periods(&mut coin.mesh);
}

/// Owners who have left get their part, at nodes with and without a ledger.
fn assert_each_owner_is_paid(mesh: &mut Mesh, taker: &str) {
    let last = mesh.status(EVE).seal.round.0.to_string();
    let mut csv =
        |node, from| text(&mesh.on(node, &["rewards", "--from", from, "--to", &last, "--csv"]));
    let all = csv(ANNA, "0");
    assert!((ANNA..=FAY).all(|node| all.contains(&owner(node))), "{all}");
    assert_eq!(csv(ANNA, "2020-01-01"), all);
    let rounds_of = |owner: &str| -> u64 {
        let line = all.lines().find(|line| line.contains(owner)).unwrap();
        line.split(',').nth(3).unwrap().parse().unwrap()
    };
    assert!(rounds_of(taker) < rounds_of(&owner(DORA)), "the new owner gets no old round: {all}");
    assert_eq!(csv(EVE, "0"), all.replace(&owner(FAY), ""), "only a ledger has this text");
}

/// The last rounds of ben, who has left, are in no reading, but in the blocks.
fn assert_leaver_is_paid_in_any_periods(mesh: &mut Mesh) {
    let (last, ben) = (mesh.status(ANNA).seal.round.0, json!(mesh.address(BEN)));
    let headers = mesh.ask(ANNA, &["headers", "--start", "1", "--count", "200"]);
    let forged =
        headers["headers"].as_array().unwrap().iter().filter(|it| it["forger_address"] == ben);
    let forged: BTreeSet<u64> = forged.map(|it| it["round"].as_u64().unwrap()).collect();
    let mut paid_rounds = |from: u64, to: u64| -> u64 {
        let answer =
            mesh.ask(ANNA, &["rewards", "--from", &from.to_string(), "--to", &to.to_string()]);
        let list = answer["rewards"].as_array().into_iter().flatten();
        list.filter(|it| it["address"] == ben).map(|it| it["rounds"].as_u64().unwrap()).sum()
    };
    let each: Vec<u64> = (0..=last).map(|round| paid_rounds(round, round)).collect();
    let all = paid_rounds(0, last);
    assert_eq!(each.iter().sum::<u64>(), all, "{each:?}");
    assert!(all >= forged.len() as u64 && !forged.is_empty(), "{each:?} {forged:?}");
    assert_eq!(each.last(), Some(&0), "it has left");
}

#[test]
fn registrations_follow_a_ledger_that_rolls_back_and_stalls() {
    let mut coin = coin_with_newcomer();
    // A registration is sealed, and then the ledger rolls it back.
    let before = coin.height();
    coin.register(FAY, &owner(FAY));
    coin.pass_until_masternode(FAY, true);
    coin.pow("rollback", &["--blocks", &(coin.height() - before).to_string()]);
    coin.pass_until_masternode(FAY, false);

    // The ledger stalls for three rounds. A new registration has to wait, and seals go on.
    coin.mining = Mining::Stalled;
    coin.register(FAY, &owner(FAY));
    coin.pass_seals(3);
    assert!(!coin.mesh.status(FAY).masternode);
    coin.mining = Mining::Copied;
    coin.pass_until_masternode(FAY, true);
    assert_agreement(&mut coin);
}

#[test]
fn two_differing_ledgers_of_five_only_delay_registry_changes() {
    let mut coin = Coin::launch([MAIN, MAIN, MAIN, OTHER, OTHER, MAIN].map(Some));
    coin.mesh.open(FAY, Keep::All);
    coin.mining = Mining::Forked;
    coin.register(FAY, &owner(FAY));
    // A node tells of the difference only until it accepts the next proposal.
    coin.step_ms = 500;
    for node in [DORA, EVE] {
        coin.pass_until("a word on the difference", |mesh| {
            json!(mesh.status(node).ledger)["proposed"] == "differs"
        });
        assert_eq!(coin.mesh.ask(node, &["status"])["ledger"]["proposed"], "differs");
    }
    coin.pass_seals(3);
    assert!(!coin.mesh.status(FAY).masternode, "60 % are not enough");
    // Once both ledgers agree, the registration comes into force.
    coin.mining = Mining::Copied;
    coin.pass_until_masternode(FAY, true);
    assert_agreement(&mut coin);
}
