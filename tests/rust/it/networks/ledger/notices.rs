//! The readers post notices and polls, holders answer, and every board counts for itself.

use std::collections::BTreeMap;

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::rng::Rng;
use serde_json::{Value, json};

use super::coin::{Coin, MAIN, owner};
use super::keepers::{KEYS, launch_with_readers};
use crate::harness::mesh::{ANNA, BEN, CLEO, DORA, EVE, FAY, key};
use crate::harness::process::text;

const ANSWERS: &str = "--answer Yes --answer No --answer Later";

impl Coin {
    /// Posts on one reader, confirms on another, and returns the id once all boards have it.
    fn publish(&mut self, words: &str) -> String {
        let posted = self.says(ANNA, &format!("notice post {words}"));
        let id = posted["postings"][0]["id"].as_str().unwrap_or_else(|| panic!("{posted}"));
        self.pass_seals(2);

        self.says(BEN, &format!("notice confirm {id}"));
        self.pass_seals(2);
        id.to_owned()
    }

    /// The texts in a board's status.
    fn shown(&mut self, node: usize) -> Value {
        let notices = self.says(node, "status")["notices"].take();
        notices.as_array().unwrap().iter().map(|it| it["text"].clone()).collect()
    }
}

#[test]
fn notice_is_shown_while_two_of_three_readers_stand_behind_it() {
    let mut coin = launch_with_readers(3);
    coin.refuses(EVE, "notice post Hello", "not_reader");
    coin.refuses(ANNA, "notice post --until 1s Hello", "bad_notice");
    coin.refuses(ANNA, "notice post --answer Yes Hello", "bad_notice");

    let id = coin.says(ANNA, "notice post Fork.example.org")["postings"][0]["id"].take();
    let id = id.as_str().unwrap();
    coin.says(ANNA, &format!("notice confirm {id}"));
    coin.pass_seals(2);
    let copy = coin.says(ANNA, "read --topic hypernode.notice --last 1")["content"].take();
    coin.says(EVE, &format!("write --topic hypernode.notice {}", copy.as_str().unwrap()));
    coin.pass_seals(2);
    assert!((ANNA..=EVE).all(|node| coin.shown(node) == json!([])), "one reader, and a holder");
    assert_eq!(coin.says(EVE, "notice")["postings"], json!([]));

    coin.says(BEN, "notice post Fork.example.org");
    coin.pass_seals(2);
    assert!((ANNA..=EVE).all(|node| coin.shown(node) == json!(["Fork[.]example[.]org"])));
    assert!(text(&coin.mesh.on(EVE, &["status"])).contains("The maintainers say: Fork[.]"));

    coin.refuses(CLEO, &format!("notice withdraw {id}"), "not_posted");
    coin.says(BEN, &format!("notice withdraw {id}"));
    coin.pass_seals(2);
    assert_eq!(coin.shown(EVE), json!([]));
}

#[test]
fn poll_outlasts_an_added_reader_and_the_keepers_read_what_old_boards_need() {
    let mut coin = launch_with_readers(3);
    coin.add_ledger(DORA, MAIN);
    let poll = coin.publish(&format!("--until 30m {ANSWERS} Fork?"));

    let change = format!("--add-reader {}@127.1.0.4 --no-visit", key(DORA).public());
    let warnings = coin.says(EVE, &format!("network trust {change}"))["warnings"].to_string();
    assert!(warnings.contains(&format!("hypernode notice confirm {poll}")), "{warnings}");

    coin.signs(ANNA, &format!("network trust {KEYS} {change}"), 0);
    coin.pass_seals(2);
    assert!((ANNA..=EVE).all(|node| coin.shown(node) == json!(["Fork?"])));

    let state = |said: Value| said["notices"][0]["own_answer_state"].clone();
    assert_eq!(state(coin.says(EVE, "notice answer Yes")), "saved");
    coin.pass_seals(2);
    assert_eq!(state(coin.says(EVE, "notice")), "sealed");
    assert_eq!(coin.says(EVE, "notice answer Yes")["outcome"]["is_repeat"], true);
}

#[test]
fn post_names_changed_words_and_a_declined_notice_no_longer_waits() {
    let mut coin = launch_with_readers(3);
    let posted = text(&coin.mesh.on(ANNA, &["notice", "post", "Send co\u{200c}ins"]));
    assert!(posted.contains("were removed") && posted.contains("Changed: coins"), "{posted}");
    coin.pass_seals(2);

    let waits = |coin: &mut Coin| coin.says(BEN, "maintainer").to_string().contains("notice_waits");
    assert!(waits(&mut coin));
    let id = coin.says(BEN, "notice")["postings"][0]["id"].take();
    let id = id.as_str().unwrap();
    coin.says(BEN, &format!("notice decline {id}"));
    assert!(!waits(&mut coin));
    coin.refuses(ANNA, &format!("notice decline {id}"), "not_waiting");
}

#[test]
fn only_reader_cannot_post() {
    launch_with_readers(1).refuses(ANNA, "notice post Hello", "one_reader");
}

/// The test's own count. It notes each member's running counter of shares at every seal, so a member
/// that has left keeps its last one.
#[derive(Default)]
struct Tally {
    shares: BTreeMap<usize, u64>,
    answers: BTreeMap<usize, usize>,
}

impl Tally {
    fn note_shares(&mut self, coin: &Coin) {
        let engine = coin.mesh.engine(ANNA);
        let figures = &engine.node().unwrap().sealed_state().figures;
        let counters =
            (ANNA..=FAY).filter_map(|it| Some((it, figures.of(&coin.mesh.address(it))?.shares)));
        self.shares.extend(counters);
    }

    fn sums(&self) -> [u64; 3] {
        let mut sums = [0; 3];
        for (node, answer) in &self.answers {
            sums[answer - 1] += self.shares.get(node).unwrap_or(&0);
        }
        sums
    }
}

/// What happens while a poll is open.
#[derive(Debug, Clone, Copy)]
enum Trouble {
    Sale,
    NewRewardAddress,
    Newcomer,
    Pruning,
    Reboot,
    Restart,
    ReplacedReader,
}

fn cause(coin: &mut Coin, trouble: Trouble, poll: &str) {
    match trouble {
        Trouble::Sale => {
            coin.pow("pay", &["--from", &owner(EVE), "--to", "shop", "--amount", "200"])
        }
        Trouble::NewRewardAddress => {
            coin.pow("unregister", &["--sender", &owner(DORA), "--data", &coin.data(DORA)]);
            coin.register(DORA, &"7".repeat(56));
        }
        Trouble::Newcomer => coin.register(FAY, &owner(FAY)),
        Trouble::Pruning | Trouble::Reboot => {
            let is_pruning = matches!(trouble, Trouble::Pruning);
            let (node, keep) = if is_pruning { (DORA, Keep::For(1)) } else { (CLEO, Keep::All) };
            coin.mesh.close(node);
            coin.mesh.open(node, keep);
        }
        Trouble::Restart => {
            [CLEO, DORA].iter().for_each(|it| coin.mesh.close(*it));
            coin.pass_stall();
            coin.signs(ANNA, &format!("network restart {KEYS}"), 0);
            coin.pass_seals(2);
            [CLEO, DORA].iter().for_each(|it| coin.mesh.open(*it, Keep::All));
            coin.pass_seals(2);
        }
        Trouble::ReplacedReader => {
            let [ben, dora] = [BEN, DORA].map(|it| key(it).public());
            let change = format!("--remove {ben} --add-reader {dora}@127.1.0.4 --no-visit");
            coin.signs(ANNA, &format!("network trust {KEYS} {change}"), 0);
            coin.pass_seals(2);
            assert_eq!(coin.shown(ANNA), json!([]), "what a removed reader has written is void");
            coin.says(CLEO, &format!("notice confirm {poll}"));
        }
    }
    coin.pass_seals(2);
}

#[test]
fn boards_that_count_a_poll_agree_with_an_independent_sum_through_drawn_troubles() {
    for seed in hypernode_seeds::seeds(0..10) {
        let mut rng = Rng::from_text(&format!("poll {seed}"));
        let mut coin = launch_with_readers(3);
        coin.add_ledger(DORA, MAIN);
        coin.mesh.open(FAY, Keep::All);
        // So that members have different shares, one is away for a while.
        let away = [CLEO, DORA, EVE][rng.index(3)];
        coin.mesh.close(away);
        coin.pass_seals(2 + rng.index(3) as u64);
        coin.mesh.open(away, Keep::All);
        coin.pass_seals(2);

        let mut tally = Tally::default();
        tally.note_shares(&coin);
        let poll = coin.publish(&format!("--until 30m {ANSWERS} Fork?"));
        use Trouble::{NewRewardAddress, Newcomer, Pruning, Reboot, ReplacedReader, Restart, Sale};
        let mut troubles =
            vec![Sale, NewRewardAddress, Newcomer, Pruning, Reboot, Restart, ReplacedReader];
        while !troubles.is_empty() {
            for _ in 0..3 {
                let (node, answer) = (rng.index(6), 1 + rng.index(3));
                if is_sure_to_stay(&mut coin, node) {
                    let said = coin.says(node, &format!("notice answer {answer}"));
                    assert_eq!(said["notices"][0]["own_answer"], answer, "seed {seed}: {said}");
                    tally.answers.insert(node, answer);
                }
            }
            coin.pass_seals(1);
            cause(&mut coin, troubles.swap_remove(rng.index(troubles.len())), &poll);
        }

        coin.pass_until("the end", |mesh| {
            mesh.ask(ANNA, &["notice"])["notices"][0]["result"]["is_final"] == true
        });
        coin.refuses(ANNA, &format!("notice answer --poll {poll} 1"), "poll_ended");
        coin.says(ANNA, &format!("write --topic hypernode.poll/{poll} 3"));
        coin.pass_seals(2);
        coin.mesh.close(DORA);
        coin.mesh.open(DORA, Keep::For(1));

        let expected = json!([tally.sums(), tally.shares.values().sum::<u64>()]);
        for node in ANNA..=FAY {
            let shown = coin.says(node, "notice")["notices"][0].take();
            if node == DORA {
                assert!(shown["result"].is_null() && shown["why_no_result"].is_string(), "{shown}");
            } else {
                let counted = json!([shown["result"]["shares"], shown["result"]["all_shares"]]);
                assert_eq!(counted, expected, "seed {seed}, node {node}");
            }
        }
    }
}

/// Whether a node is a member, and will be one until a record that it writes now is in a block.
fn is_sure_to_stay(coin: &mut Coin, node: usize) -> bool {
    coin.mesh.status(node).masternode
        && coin.says(node, "status")["holder"]["registration"]["stage"] == "active"
}
