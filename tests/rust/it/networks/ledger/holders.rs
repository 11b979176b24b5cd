//! Holders register without an IPv4 address of their own, and are paid exactly or not at all.

use hypernode_core::contract::event::Input;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};
use hypernode_core::retention::policy::Keep;

use super::coin::{Coin, MAIN, owner};
use crate::harness::mesh::{ANNA, BEN, DORA, EVE, FAY};

/// Eve has no ledger.
fn launch() -> Coin {
    Coin::launch_with(
        [Some(MAIN), Some(MAIN), Some(MAIN), Some(MAIN), None, Some(MAIN)],
        "[rules]\n",
    )
}

#[test]
fn boards_with_a_shared_ip_or_ipv6_or_no_ledger_earn_and_pass_their_tests() {
    let mut coin = launch();
    coin.mesh.open(FAY, Keep::All);
    coin.pow("pay", &["--to", &owner(FAY), "--amount", "10001"]);
    let shared = format!("{}:{}", coin.mesh.endpoint(ANNA), coin.mesh.address(FAY));
    coin.pow("register", &["--owner", &owner(FAY), "--data", &shared]);
    let dora = coin.mesh.address(DORA).to_string();
    coin.pow("unregister", &["--sender", &owner(DORA), "--data", &dora]);
    coin.pow("register", &["--owner", &owner(DORA), "--data", &format!("[2001:db8::4]:7:{dora}")]);
    coin.pass_until("a block of fay", |mesh| mesh.status(FAY).duties.forged > 0);
    coin.pass_seals(2);
    assert_eq!(coin.mesh.ask(EVE, &["address", &dora])["registered"]["endpoint"], "0.0.0.0:7");

    let round = coin.mesh.status(ANNA).seal.round.to_string();
    let shared = coin.mesh.ask(ANNA, &["rewards", "--from", &round, "--amount", "6"]);
    let rewards = shared["rewards"].as_array().unwrap();
    assert!(rewards.iter().all(|it| it["amount"] == "1.00000000"), "{shared}");
    let engine = coin.mesh.engine(ANNA);
    let figures = &engine.node().unwrap().sealed_state().figures;
    let tests = figures.of(&coin.mesh.address(EVE)).unwrap().tests;
    assert!(tests.passed > 0 && tests.failed + tests.disputed == 0, "{tests:?}");
}

#[test]
fn node_that_has_pruned_writes_the_exact_payout_or_none() {
    let mut coin = launch();
    coin.mesh.engine(BEN).set_keep(Keep::For(1));
    coin.pass_seals(6);
    coin.pow("pay", &["--from", &owner(DORA), "--to", "shop", "--amount", "200"]);
    coin.pass_seals(10);
    coin.pass_sealed_round();
    let last = coin.mesh.status(BEN).seal.round.0;
    let is_refused = [0, 2, last - 1].map(|from| {
        let [whole, pruned] = [ANNA, BEN].map(|node| {
            let folder = coin.mesh.dir(node).join(format!("from-{from}"));
            let words = format!("rewards --csv --amount 700 --from {from} --to {last} --payout");
            let words: Vec<&str> = words.split(' ').chain(folder.to_str()).collect();
            let output = coin.mesh.on(node, &words);
            assert_eq!(output.status.success(), folder.read_dir().unwrap().count() > 0);
            output.status.success().then_some(output.stdout)
        });
        assert!(whole.is_some() && (pruned.is_none() || pruned == whole), "from round {from}");
        pruned.is_none()
    });
    assert_eq!(is_refused, [true, true, false]);
}

#[test]
fn node_writes_no_payout_until_it_can_read_its_ledger_again() {
    let mut coin = launch();
    coin.pass_seals(5);
    let folder = coin.mesh.dir(ANNA).join("payouts");
    let pay = ["rewards", "--amount", "700", "--from", "0", "--payout", folder.to_str().unwrap()];

    let fault = LedgerError::Missing("no such file".to_owned());
    coin.mesh.handle(ANNA, Input::Ledger(LedgerNews::Fault(fault)));
    let refused = coin.mesh.on(ANNA, &pay);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("cannot say who has sold"));
    assert_eq!(folder.read_dir().unwrap().count(), 0);

    coin.pass_seals(1);
    assert!(coin.mesh.ask(ANNA, &pay)["file"].is_string());
}
