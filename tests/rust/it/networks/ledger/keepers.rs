//! The keepers of the restart keys sign trust lists and restarts, each beside their own node.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use hypernode_core::contract::event::Input;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::restart::Restart;
use hypernode_core::types::network::Network;
use serde_json::{Value, json};

use super::coin::{Coin, MAIN};
use crate::harness::mesh::{ANNA, BEN, CLEO, DORA, EVE, FAY, Timing, key};
use crate::harness::process::hypernode;
use crate::harness::released::json_in;

/// A machine on which no node runs, until fay's is opened.
const OFFLINE: usize = FAY;
/// The options with which two keepers sign at once.
pub(super) const KEYS: &str = "--key ../1.pem --key ../2.pem";

fn keeper(number: u8) -> SecretKey {
    SecretKey::from_seed([200 + number; 32])
}

/// Anna is the only reader, and ben has a ledger too. The keepers 1 to 3 have the restart keys.
pub(super) fn launch() -> Coin {
    launch_with_readers(1)
}

/// The same, with so many of the first founders as readers.
pub(super) fn launch_with_readers(count: usize) -> Coin {
    launch_with_readers_and_timing(count, Timing::usual())
}

/// The same, with another start or with slots of another length.
pub(super) fn launch_with_readers_and_timing(count: usize, timing: Timing) -> Coin {
    let keys = [1, 2, 3].map(|it| keeper(it).public().to_string());
    let reader = |node| format!("{}@127.1.0.{}", key(node).public(), node + 1);
    let readers = Vec::from_iter((0..count).map(reader));
    let lines = format!("readers = {readers:?}\nrestart_keys = {keys:?}\n[rules]\n");
    let ledgers = std::array::from_fn(|node| (node < count.max(2)).then_some(MAIN));
    let mut coin = Coin::launch_with_timing(ledgers, timing, &lines);
    for number in 1..=4 {
        let path = coin.mesh.folder.path().join(format!("{number}.pem"));
        fs::write(&path, keeper(number).to_pem()).unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
    }
    coin.pass_seals(2);
    coin
}

impl Coin {
    /// The JSON of a command, also if it fails.
    pub(super) fn says(&mut self, node: usize, command: &str) -> Value {
        let words = Vec::from_iter(command.split(' ').chain(["--json"]));
        let output = match self.mesh.running().contains(&node) {
            true => self.mesh.on(node, &words),
            false => self.mesh.run(node, &words),
        };
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
    }

    #[track_caller]
    pub(super) fn refuses(&mut self, node: usize, command: &str, code: &str) {
        let answer = self.says(node, command);
        assert_eq!(answer["error"]["code"], code, "{answer}");
    }

    #[track_caller]
    pub(super) fn signs(&mut self, node: usize, command: &str, missing: u64) -> Value {
        let answer = self.says(node, command);
        assert_eq!(answer["missing_signatures"], missing, "{answer}");
        answer
    }

    /// Runs until just after the start of a later round.
    fn pass_rounds(&mut self, rounds: u64) {
        let round = self.mesh.status(ANNA).round.unwrap().0 + rounds;
        self.pass_until("rounds", |mesh| mesh.status(ANNA).round.unwrap().0 >= round);
    }

    /// Runs until the seal slot of a round in which seals count as stalled.
    pub(super) fn pass_stall(&mut self) {
        self.pass_rounds(3);
        self.pass_until("a seal slot", |mesh| mesh.status(ANNA).seal_slot);
    }

    fn file(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.mesh.folder.path().join(name)).unwrap()).unwrap()
    }

    pub(super) fn has_reason(&mut self, node: usize, code: &str) -> bool {
        self.says(node, "status")["reasons"].as_array().unwrap().iter().any(|it| it["code"] == code)
    }
}

#[test]
fn list_replaces_a_reader_and_a_key_on_all_nodes_and_in_the_join_line() {
    let mut coin = launch();
    let (lost, new, ben) = (keeper(1).public(), keeper(4).public(), key(BEN).public());
    let sign = "network trust --file ../list.json --key";
    let changes =
        format!("--remove {lost} --add-key {new} --remove 127.1.0.1 --add-reader {ben}@127.1.0.2");
    coin.refuses(ANNA, &format!("network trust --remove {new}"), "usage");
    let draft = coin.says(ANNA, &format!("network trust {}", changes.replace("127.1.0.1", "Anna")));
    assert_eq!(draft["list"]["readers"].as_array().map(Vec::len), Some(1), "{draft}");
    assert!(draft["warnings"].to_string().contains("check the new reader's host"), "{draft}");
    coin.refuses(
        ANNA,
        &format!("network trust {changes} --key ../2.pem --key ../3.pem"),
        "unsigned",
    );
    coin.refuses(ANNA, "network trust --remove anna", "no_readers");
    coin.signs(ANNA, "network trust --remove anna --no-readers", 2);
    let unknown = "7".repeat(64);
    coin.refuses(ANNA, &format!("network trust --restart {unknown} --force"), "may_halt");
    coin.signs(ANNA, &format!("network trust --restart {unknown} --may-halt"), 2);
    coin.signs(ANNA, &format!("network trust --add-key {new}"), 3);
    coin.signs(ANNA, &format!("{sign} ../2.pem {changes}"), 2);
    coin.refuses(OFFLINE, &format!("{sign} ../3.pem"), "unchecked");
    coin.signs(OFFLINE, &format!("{sign} ../4.pem --unchecked"), 1);
    let sent = coin.signs(CLEO, &format!("{sign} ../3.pem"), 0);
    assert_eq!(coin.signs(CLEO, &format!("{sign} ../3.pem"), 0)["id"], sent["id"], "a repeat");

    coin.mesh.open(FAY, Keep::All);
    coin.register(FAY, &"6".repeat(56));
    coin.pass_until_masternode(FAY, true);
    for node in ANNA..=FAY {
        let status = coin.mesh.engine(node).node().unwrap().registry_status(coin.mesh.now());
        assert_eq!(Vec::from_iter(status.unwrap().readers.iter().map(|it| it.key)), [ben]);
    }
    coin.refuses(FAY, "network trust --key ../1.pem --key ../2.pem", "not_a_restart_key");

    let line = coin.says(FAY, "invite")["line"].as_str().unwrap().to_owned();
    let folder = coin.mesh.folder.path();
    json_in(folder, &format!("join {line} --no-start --dir new"));
    assert_eq!(json_in(folder, "network show --config new")["trust_list"], 1);
    let [first_file, dir] =
        ["fay/network.toml", "new"].map(|it| folder.join(it).display().to_string());
    let refusal = hypernode(&["join", &first_file, "--no-start", "--dir", &dir]);
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("is older"), "{refusal:?}");
}

#[test]
fn restart_leaves_out_voters_whose_cards_are_copies() {
    let mut coin = launch();
    for node in [DORA, EVE] {
        coin.mesh.close(node);
        let [state, copy] = ["sign/sign-state", "copy"].map(|it| coin.mesh.dir(node).join(it));
        fs::copy(&state, &copy).and_then(|_| fs::rename(copy, state)).unwrap();
        coin.mesh.open(node, Keep::All);
    }
    coin.pass_stall();
    let without = format!("--without {}", coin.mesh.address(CLEO));
    coin.signs(ANNA, &format!("network restart --file ../coup.json --key ../1.pem {without}"), 1);
    let refusal =
        coin.says(BEN, "network restart --file ../coup.json --key ../2.pem")["error"].take();
    assert_eq!(refusal["code"], "leaves_out");
    assert!(refusal["action"].as_str().unwrap().ends_with(&without), "{refusal}");
    coin.signs(BEN, &format!("network restart --file ../coup.json {without}"), 1);
    let without_ben = format!("--without {}", coin.mesh.address(BEN));
    coin.refuses(BEN, &format!("network restart --file ../coup.json {without_ben}"), "keeps_voter");
    coin.refuses(OFFLINE, &format!("network restart --file ../coup.json {without}"), "usage");
    coin.refuses(BEN, "network restart --unchecked", "usage");

    let sent = coin.signs(BEN, "network restart --key ../2.pem --key ../3.pem", 0);
    let lost = sent["votes"]["lost"].as_array().unwrap();
    assert_eq!((&sent["voters"], lost.len()), (&json!(3), 2));
    assert!(lost.iter().any(|it| it["address"] == json!(coin.mesh.address(DORA))));
    coin.pass_seals(6);
}

#[test]
fn restart_that_a_node_refuses_is_not_signed_and_a_list_voids_one_that_is() {
    let mut coin = launch();
    [DORA, EVE].iter().for_each(|it| coin.mesh.close(*it));
    coin.pass_stall();
    let sign = "network restart --file ../restart.json --key";
    coin.signs(ANNA, &format!("{sign} ../1.pem"), 1);
    let half_signed = coin.file("restart.json");
    [DORA, EVE].iter().for_each(|it| coin.mesh.open(*it, Keep::All));
    coin.pass_seals(3);
    coin.refuses(BEN, &format!("{sign} ../2.pem"), "not_stalled");
    assert_eq!(coin.file("restart.json"), half_signed);
    coin.refuses(BEN, "network restart --key ../2.pem", "not_stalled");
    coin.says(BEN, "key new ../stranger.pem");
    coin.refuses(BEN, "network restart --key ../stranger.pem", "not_a_restart_key");

    coin.signs(OFFLINE, &format!("{sign} ../2.pem"), 0);
    coin.signs(BEN, "network trust --key ../1.pem --key ../2.pem", 0);
    coin.pass_rounds(1);
    let restart: Box<Restart> =
        serde_json::from_value(coin.file("restart.json")["restart"].take()).unwrap();
    let listed = restart.to_listed();
    coin.mesh.handle(ANNA, Input::Restart(restart));
    coin.pass_seals(2);
    assert_eq!(coin.mesh.engine(ANNA).network().checkpoints, []);

    // The list's file also takes the restart out of the file of a node that has installed it.
    let folder = coin.mesh.folder.path();
    let first = Network::parse(coin.file("restart.json")["network"].as_str().unwrap()).unwrap();
    fs::write(folder.join("voided.toml"), first.with_checkpoint(&listed).unwrap().to_toml())
        .unwrap();
    fs::write(folder.join("newest.toml"), coin.mesh.engine(ANNA).network().to_toml()).unwrap();
    for (file, checkpoints) in [("voided.toml", 1), ("newest.toml", 0)] {
        json_in(folder, &format!("join {file} --no-start --dir new"));
        let shown = json_in(folder, "network show --config new");
        assert_eq!(shown["checkpoints"].as_array().unwrap().len(), checkpoints);
    }
}

/// Anna and ben follow a restart, and cleo a list that has voided it. Returns the restart's id.
fn divide(coin: &mut Coin) -> String {
    [DORA, EVE].iter().for_each(|it| coin.mesh.close(*it));
    coin.pass_stall();
    let restart = coin.signs(ANNA, &format!("network restart {KEYS}"), 0);
    coin.signs(CLEO, &format!("network trust {KEYS}"), 0);
    coin.pass_stall();
    assert!((ANNA..=CLEO).all(|node| coin.has_reason(node, "trust_divided")));
    restart["id"].as_str().unwrap().to_owned()
}

fn assert_reunited(coin: &mut Coin) {
    coin.mesh.open(DORA, Keep::All);
    coin.pass_seals(3);
    for node in ANNA..=DORA {
        assert!(!coin.has_reason(node, "trust_divided"));
        assert_eq!(coin.mesh.engine(node).network().list_number(), 2);
        assert_eq!(coin.mesh.status(node).seal.index, coin.mesh.status(ANNA).seal.index);
    }
}

#[test]
fn list_that_races_with_a_restart_divides_the_nodes_until_the_next_names_it() {
    let mut coin = launch();
    let id = divide(&mut coin);
    coin.signs(CLEO, "network trust --file ../list.json", 2);
    coin.refuses(ANNA, "network trust --file ../list.json --key ../1.pem", "omits_restart");
    coin.refuses(ANNA, &format!("network trust {KEYS}"), "may_halt");
    assert!(coin.says(ANNA, "network trust")["warnings"].to_string().contains("has voided it"));

    coin.signs(CLEO, &format!("network trust --restart {id} {KEYS}"), 0);
    assert_reunited(&mut coin);
}

#[test]
fn restart_command_reunites_divided_nodes_with_a_list_that_goes_from_keeper_to_keeper() {
    let mut coin = launch();
    let id = divide(&mut coin);
    let refusal = coin.says(CLEO, "network restart")["error"].take();
    assert_eq!(refusal["code"], "divided");
    assert!(refusal["message"].as_str().unwrap().contains("would undo 1 seal"), "{refusal}");

    let without_cleo = format!("network restart --without {}", coin.mesh.address(CLEO));
    coin.refuses(ANNA, &without_cleo, "usage");

    let sign = "network restart --file ../restart.json --key";
    let draft = coin.signs(ANNA, &format!("{sign} ../1.pem"), 1);
    assert_eq!(draft["list"]["restarts"], json!([id]));
    assert_ne!(draft["elsewhere"], json!([]));
    assert!(coin.signs(CLEO, &format!("{sign} ../2.pem"), 0)["network_file"].is_string());
    assert_reunited(&mut coin);
}

#[test]
fn neither_command_brings_back_a_reader_or_key_that_a_rival_list_has_removed() {
    let mut coin = launch_with_readers(2);
    let stolen_reader = key(BEN).public();
    let stolen_key = keeper(3).public();
    coin.signs(ANNA, &format!("network trust {KEYS} --add-host 127.1.0.9"), 0);
    let removal = format!("--remove {stolen_reader} --remove {stolen_key}");
    coin.signs(CLEO, &format!("network trust {KEYS} {removal}"), 0);
    coin.pass_rounds(1);
    assert!(coin.has_reason(ANNA, "trust_divided"));
    let in_force = coin.says(ANNA, "network trust");
    assert_eq!(in_force["list"]["readers"].as_array().map(Vec::len), Some(2), "{in_force}");

    for change in
        [format!("--add-reader {stolen_reader}@127.1.0.2"), format!("--add-key {stolen_key}")]
    {
        coin.refuses(ANNA, &format!("network trust {change} --force --may-halt"), "brings_back");
        coin.says(CLEO, &format!("network trust {change} --force --file ../back.json"));
        coin.refuses(CLEO, "network restart --file ../back.json --key ../1.pem", "adds_key");
        fs::remove_file(coin.mesh.folder.path().join("back.json")).unwrap();
    }

    // The second keeper repeats the whole command of the first.
    let change = "network trust --add-host 127.1.0.8 --file ../change.json";
    let draft = coin.signs(ANNA, change, 2);
    assert_eq!(coin.signs(ANNA, change, 2)["id"], draft["id"]);

    coin.signs(ANNA, &format!("network restart {KEYS}"), 0);
    coin.pass_rounds(1);
    for node in ANNA..=EVE {
        let engine = coin.mesh.engine(node);
        let network = engine.network();
        assert_eq!((network.list_number(), network.readers().len()), (2, 1));
        assert!(
            !network.is_reader(&stolen_reader) && !network.restart_keys().contains(&stolen_key)
        );
    }
}

#[test]
fn list_that_has_reached_only_a_lost_node_is_sent_again_from_its_file() {
    let mut coin = launch();
    (BEN..=EVE).for_each(|node| coin.mesh.close(node));
    coin.pass_rounds(1);
    let change = format!("--remove {} --add-key {}", keeper(1).public(), keeper(4).public());
    let command = format!("network trust {change} {KEYS} --key ../4.pem");
    coin.refuses(ANNA, &command, "alone");
    let sent = coin.signs(ANNA, &format!("{command} --alone --out ../new.toml"), 0);

    coin.mesh.close(ANNA);
    (BEN..=EVE).for_each(|node| coin.mesh.open(node, Keep::All));
    let round = coin.mesh.status(BEN).round.unwrap().0 + 2;
    coin.pass_until("peers", |mesh| mesh.status(BEN).round.unwrap().0 >= round);
    let refusal = coin.says(BEN, "network restart --key ../4.pem")["error"].take();
    assert!(refusal["action"].as_str().unwrap().contains("repeat that list"), "{refusal}");
    coin.signs(BEN, &format!("network trust --file {}", sent["list_file"].as_str().unwrap()), 0);
    assert!(coin.mesh.engine(BEN).network().restart_keys().contains(&keeper(4).public()));
}

#[test]
fn options_for_a_new_list_are_refused_where_the_command_only_shows_the_present_one() {
    let mut coin = launch();
    let switches = "--unchecked --without-added-keys --without-rival-keys --no-visit --no-readers \
                    --alone --force --may-halt";
    for option in switches.split(' ').chain(["--out new.toml"]) {
        coin.refuses(ANNA, &format!("network trust {option}"), "usage");
    }
}
