//! What releases have stored beside their databases opens today, and holds what
//! `tests/released/record` has put there.
//! The state of `evm1` of 0.2.0 is opened by `programs/evm/src/chain/released.rs`.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::network::Network;
use hypernode_node::disk::lmdb::Store;
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::disk::sign_state_mirror;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::http::client;
use hypernode_rewards::payout::{PayoutReport, Withdrawal};
use hypernode_rewards::plan::PayoutPlan;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::answers::lost_values;
use super::old_node::{OldCore, OldNode, get};
use crate::harness::process::{free_endpoint, wait_for};
use crate::harness::released::{
    PUBLIC_0_4_0, PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0, kept, read_json,
};

const RELEASES: [&str; 7] = ["0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"];
/// The releases that have a journal and a login.
const SINCE_0_3_0: [&str; 6] = ["0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"];
/// The releases that have a backup file, exported monitors and verdicts.
const SINCE_0_4_0: [&str; 5] = ["0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"];
/// The releases that have second copies of small files.
const SINCE_0_5_0: [&str; 4] = ["0.5.0", "0.6.0", "0.7.0", "0.8.0"];
const STORE: &str = "node/data/programs/kv1-default";

/// The HTTP status and the JSON with which a TCP port answers. A request with a body is a POST.
fn request(server: &str, path: &str, header: &str, body: &str) -> (u16, Value) {
    let mut stream = wait_for("the port", || TcpStream::connect(server).ok());
    let (method, length) = (if body.is_empty() { "GET" } else { "POST" }, body.len());
    let head =
        format!("Host: {server}\r\nConnection: close\r\nContent-Length: {length}\r\n{header}");
    write!(stream, "{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Waits for the last write of the recording, and then looks at the first.
fn assert_store_is_whole(node: &OldNode) {
    wait_for("the last key", || {
        let listed = node.json("kv list --config node --stale window");
        (listed["keys"][0]["value"] == "open").then_some(())
    });
    let first = node.json("kv get --config node --stale --revision 2 door");
    assert_eq!(first["value"], "shut", "{first}");
}

#[test]
fn export_and_archive_of_the_release_make_a_database_with_its_records_and_keys() {
    for release in RELEASES {
        for command in ["db import export.zst", "archive restore archive"] {
            let mut node = OldNode::of(release);
            let before = node.json("db check --config node");
            fs::remove_dir_all(node.dir.join("node/data/chain")).unwrap();
            fs::remove_dir_all(node.dir.join(STORE)).unwrap();
            fs::create_dir(node.dir.join(STORE)).unwrap();
            node.json(&format!("{command} --config node"));
            let after = node.json("db check --config node");
            assert_eq!(after["sealed_height"], before["sealed_height"], "{command}");
            node.start();
            let greeting = node.json("read --config node --topic greeting");
            assert_eq!(greeting["content"], "Grüße from the release", "{command}: {greeting}");
            assert_store_is_whole(&node);
        }
    }
}

#[test]
fn store_starts_from_a_snapshot_of_the_release() {
    for release in RELEASES {
        let mut node = OldNode::of(release);
        fs::remove_file(node.dir.join(STORE).join("data.mdb")).unwrap();
        node.start();
        assert_store_is_whole(&node);
        // It could also have run all calls again.
        wait_for("the snapshot in the log", || {
            let log = fs::read_to_string(node.dir.join("log")).unwrap();
            log.contains("kv1:default starts from the snapshot").then_some(())
        });
    }
}

#[test]
fn tokens_of_the_release_allow_what_they_did() {
    for release in RELEASES {
        let (mut node, port) = (OldNode::of(release), free_endpoint());
        node.start_with(&[("HYPERNODE_HTTP", &port)]);
        // The record is broken, so 400 says that the token has passed.
        for (name, expected) in
            [("reader", [200, 403]), ("writer", [200, 400]), ("revoked", [401, 401])]
        {
            let token = fs::read_to_string(node.dir.join(format!("{name}.token"))).unwrap();
            let header = format!("Authorization: Bearer {}", token.trim());
            let statuses = ["", "{"].map(|body| request(&port, "/v1/records", &header, body).0);
            assert_eq!(statuses, expected, "{name}");
        }
    }
}

#[test]
fn gateway_knows_the_done_and_the_waiting_write_in_a_journal_of_the_release() {
    for release in RELEASES {
        let (mut node, [port, nobody]) = (OldNode::of(release), [free_endpoint(), free_endpoint()]);
        node.spawn(&format!("gateway --dir gateway --listen {port} --nodes http://{nobody}"), &[]);
        let post =
            |path, key, body| request(&port, path, &format!("Idempotency-Key: {key}"), body).1;
        // No member answers, so only the journal can know these.
        let done = post("/v1/kv/put", "done", r#"{"key": "gate", "value": "open"}"#);
        assert_eq!(done["revision"], 5, "{done}");
        let record = r#"{"topic": "gate", "content": "waits", "wait": "stored"}"#;
        let numbers =
            ["new", "waiting"].map(|key| post("/v1/kv/records", key, record)["number"].take());
        assert_eq!(numbers, [json!(2), json!(1)]);
    }
}

#[test]
fn last_record_of_a_killed_node_is_read_from_its_journal() {
    for release in SINCE_0_3_0 {
        let mut node = OldNode::of(release);
        node.start();
        let last = node.json("read --config node --topic last");
        assert_eq!(last["content"], "only in the journal", "{last}");
    }
}

#[test]
fn export_and_archive_of_the_release_bring_their_snapshot() {
    for (release, name) in [
        ("0.3.0", "snapshot-23"),
        ("0.4.0", "snapshot-49"),
        ("0.5.0", "snapshot-47"),
        ("0.6.0", "snapshot-46"),
        ("0.7.0", "snapshot-23"),
        ("0.8.0", "snapshot-49"),
    ] {
        for command in ["db import export.zst", "archive restore archive"] {
            let node = OldNode::of(release);
            let snapshot = node.dir.join(STORE).join(name);
            let before = fs::read(&snapshot).unwrap();
            fs::remove_dir_all(node.dir.join("node/data")).unwrap();
            node.json(&format!("{command} --config node"));
            assert_eq!(fs::read(&snapshot).unwrap(), before, "{command}");
        }
    }
}

#[test]
fn password_and_login_of_the_release_still_work() {
    for release in SINCE_0_3_0 {
        let (mut node, port) = (OldNode::of(release), free_endpoint());
        node.start_with(&[("HYPERNODE_HTTP", &port)]);
        let token = fs::read_to_string(node.dir.join("login.token")).unwrap();
        let header = format!("Authorization: Bearer {}", token.trim());
        let (_, settings) = request(&port, "/v1/settings", &header, "");
        assert_eq!(settings["contact"], "mailto:owner@example.invalid", "{settings}");
        let body = r#"{"password": "the password of the release"}"#;
        let (status, answer) = request(&port, "/login", "Content-Type: application/json", body);
        assert_eq!(status, 200, "{answer}");
    }
}

#[test]
fn monitors_of_the_release_keep_their_secrets_and_their_files_are_understood() {
    for (release, count, secret) in [
        ("0.3.0", 3, "c10fac686d3bf56e16e5d256684aa31e"),
        ("0.4.0", 6, "292e0e7dc80a54117dd797c0e4b362b0"),
        ("0.5.0", 6, "1d491dbcd6ac2758e0e3dd5ea692c4c9"),
        ("0.6.0", 6, "0743f891bc335f98275fb183807bd35e"),
        ("0.7.0", 6, "02c4489cb161f58ec0221617b6505304"),
        ("0.8.0", 6, "ee17ef40e39a1c7c6369abd2a1569c71"),
    ] {
        let mut node = OldNode::of(release);
        node.start();
        let monitors = wait_for("the monitors", || {
            let answer = get(&node.socket(), "/v1/monitors")?;
            answer["monitors"].as_array().filter(|it| it.len() == count).cloned()
        });
        assert_eq!(monitors[0]["ping_path"], format!("/ping/{secret}"));
        assert_eq!(monitors[1]["target"], "tcp://127.0.0.1:9");
        // Their history ages, so it cannot be compared. A file that is not understood is moved aside.
        for file in fs::read_dir(node.dir.join("node/data/monitors")).unwrap() {
            let name = file.unwrap().file_name();
            assert!(!name.to_string_lossy().contains("damaged"), "{name:?}");
        }
    }
}

/// Outages are forgotten after 90 days, so this opens the core at the time of the recording.
#[test]
fn outage_of_the_release_keeps_its_times_and_its_cause() {
    for (release, times) in [
        ("0.3.0", (1_798_716_818_456, 1_798_716_818_508)),
        ("0.4.0", (1_798_844_203_437, 1_798_844_203_624)),
        ("0.5.0", (1_798_974_275_326, 1_798_974_275_655)),
        ("0.6.0", (1_799_082_060_794, 1_799_082_060_856)),
        ("0.7.0", (1_799_167_560_672, 1_799_167_560_767)),
        ("0.8.0", (1_799_515_988_695, 1_799_515_989_047)),
    ] {
        let old = OldNode::of(release);
        let OldCore { node, now, .. } = &old.open_core();
        let own = node.sealed_state().registered(&node.address());
        let stop = node.outages(*now, own.into_iter()).next().unwrap().1.outages()[0];
        assert_eq!(stop.cause.name(), "stopped");
        assert_eq!((stop.from.0, stop.to.unwrap().0), times);
    }
}

/// Sets a board up in the directory `new`, and gives it the backup file in each of these ways.
fn restore_backup(old: &mut OldNode, ways: &[&str]) {
    let [port, listen] = [free_endpoint(), free_endpoint()];
    old.spawn(&format!("setup --dir new --http {port} --listen {listen}"), &[]);
    let header = "Content-Type: application/json";
    let link = wait_for("the link", || {
        Some(old.read("log").split_once("#token=")?.1.split_once('\n')?.0.to_owned())
    });
    let with_link = format!("{header}\r\nAuthorization: Bearer {link}");
    let (_, login) =
        request(&port, "/claim", &with_link, r#"{"password": "that of the new board"}"#);
    let header = format!("{header}\r\nAuthorization: Bearer {}", login["token"].as_str().unwrap());

    let (file, password) = (old.read("node.hnbackup"), "the password of the release");
    for way in ways {
        let order = json!({"file": file, "password": password, "way": way});
        let (status, answer) = request(&port, "/setup/restore", &header, &order.to_string());
        assert_eq!(status, 200, "{way}: {answer}");
    }
}

#[test]
fn backup_file_of_the_release_brings_keys_settings_and_monitors_to_a_new_board() {
    for release in SINCE_0_4_0 {
        let mut old = OldNode::of(release);
        // The first way unlocks the cold key. It makes no node, because no member answers.
        restore_backup(&mut old, &["cold_key", "same_key"]);

        let settings =
            wait_for("the new node", || get(&old.dir.join("new/api.sock"), "/v1/settings"));
        assert_eq!(settings["second_contact"], "mailto:second@example.invalid", "{settings}");
        assert_eq!(old.read("new/key.pem"), old.read("node/key.pem"));
        assert!(old.read("new/data/restore.json").contains("X-Secret: of the release"));
        // Each board notes a digest of every part of the file: the old one as it wrote it, and the new
        // one as it read it.
        let [written, read] =
            ["node", "new"].map(|it| read_json(&old.dir.join(it).join("data/backup.json")));
        assert_eq!(lost_values(&written, &read), [""; 0]);
    }
}

#[test]
fn monitors_that_the_release_has_exported_are_those_of_its_node() {
    for release in SINCE_0_4_0 {
        let mut node = OldNode::of(release);
        node.start();
        let imported = node.json("monitor import --config node monitors.toml");
        let monitors = imported["monitors"].as_array().unwrap();
        assert_eq!(monitors.iter().map(|it| &it["outcome"]).collect::<Vec<_>>(), ["unchanged"; 6]);
        // The import would also change nothing if both the file and the chain had lost a setting.
        let exported = node.json("monitor export --config node --secrets");
        let parse = |text: &str| text.parse::<toml::Table>().unwrap();
        assert_eq!(parse(exported["text"].as_str().unwrap()), parse(&node.read("monitors.toml")));
    }
}

#[test]
fn payouts_of_the_release_are_computed_alike_and_continued() {
    // The second payout has the rounds that the restart has sealed.
    for (release, id, periods) in [
        (PUBLIC_0_4_0, "db060c04", [(0, 3), (4, 9)]),
        (PUBLIC_0_5_0, "43a3c0e3", [(0, 2), (3, 8)]),
        (PUBLIC_0_6_0, "681618e5", [(0, 2), (3, 8)]),
        (PUBLIC_0_7_0, "9a6a20b5", [(0, 2), (3, 8)]),
        (PUBLIC_0_8_0, "7c42304a", [(0, 1), (2, 7)]),
    ] {
        let mut node = OldNode::of(release);
        // A payout needs a block after its period, and the recorded ledger may end before that.
        node.json("pow-ledger mine ledger.db");
        node.start();
        let pay = "rewards --config node --amount 700 --payout";
        for (from, to) in periods {
            node.json(&format!("{pay} again --from {from} --to {to}"));
            let [old, new] = ["payouts", "again"].map(|it| format!("{it}/payout-{id}-{from}-{to}"));
            assert_eq!(node.read(&format!("{new}.csv")), node.read(&format!("{old}.csv")));
            let [old, new] = [old, new].map(|it| read_json(&node.dir.join(it + ".json")));
            assert_eq!(lost_values(&old, &new), [""; 0]);
        }
        let first_unpaid = periods[1].1 + 1;
        if release != PUBLIC_0_4_0 {
            // The record of paid rounds must suffice without the payouts' files.
            fs::create_dir(node.dir.join("tidied")).unwrap();
            let record = node.read("payouts/.paid-rounds");
            fs::write(node.dir.join("tidied/.paid-rounds"), record).unwrap();
            assert_eq!(node.json(&format!("{pay} tidied"))["from"], first_unpaid);
        }
        assert_eq!(node.json(&format!("{pay} payouts"))["from"], first_unpaid);
    }
}

/// A report that is not understood is skipped, so the board would only show no payout.
#[test]
fn payout_that_the_release_has_reported_is_shown_with_the_part_of_this_node() {
    for (release, last_round) in [(PUBLIC_0_6_0, 2), (PUBLIC_0_7_0, 2), (PUBLIC_0_8_0, 1)] {
        let mut node = OldNode::of(release);
        node.start();

        let holder = wait_for("the holder's figures", || get(&node.socket(), "/v1/masternode"));
        let expected = json!({
            "from": 0,
            "to": last_round,
            "amount": "700",
            "at_least": "0.5",
            "transactions": ["a".repeat(56), "b".repeat(56)],
            "except": ["3".repeat(56)],
            "received": "233.33333334",
        });
        assert_eq!(lost_values(&expected, &holder["shares"]["last_payout"]), [""; 0]);
    }
}

/// Every field of the book has a default, so a renamed one would be lost without an error.
#[test]
fn book_of_payouts_keeps_its_values_when_it_is_written_again() {
    for release in [PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let mut node = OldNode::of(release);
        let [book, restored] =
            ["payouts.json", "payouts-restored.json"].map(|it| node.dir.join("node/data").join(it));
        let released = read_json(&book);

        // The node adds this empty book to its own, and writes the result. Without its database, it
        // cannot work a lost entry out again.
        fs::write(&restored, json!({"network_id": released["network_id"]}).to_string()).unwrap();
        fs::remove_dir_all(node.dir.join("node/data/chain")).unwrap();
        node.start();
        wait_for("the list of payouts", || get(&node.socket(), "/v1/payouts"));

        assert!(!restored.exists());
        assert_eq!(lost_values(&released, &read_json(&book)), [""; 0]);
    }
}

#[test]
fn backup_file_of_the_release_brings_the_book_of_payouts_to_a_new_board() {
    for release in [PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let mut old = OldNode::of(release);
        restore_backup(&mut old, &["same_key"]);
        wait_for("the list of payouts", || get(&old.dir.join("new/api.sock"), "/v1/payouts"));

        let [written, read] =
            ["node", "new"].map(|it| read_json(&old.dir.join(it).join("data/payouts.json")));
        assert_eq!(lost_values(&written, &read), [""; 0]);
    }
}

/// The plan pays 700 coins for six rounds of four seconds, and its next payout is for rounds 3 to 14.
/// That of 0.8.0 pays half as much from round 9 on.
#[test]
fn plan_that_the_release_has_announced_says_when_the_next_payout_is_expected() {
    for (release, amount) in [(PUBLIC_0_7_0, "1400"), (PUBLIC_0_8_0, "1050")] {
        let mut node = OldNode::of(release);
        node.start();

        let clock = Network::parse(&node.read("network.toml")).unwrap().clock;
        let end_of_round_14 = clock.origin.plus(15 * 4_000);
        let expected = json!({"is_planned": true, "amount": amount, "due_at": end_of_round_14});
        let payouts = wait_for("the list of payouts", || get(&node.socket(), "/v1/payouts"));
        assert_eq!(lost_values(&expected, &payouts["next"]), [""; 0], "{payouts}");
    }
}

/// Reads the content of a record as today's type, and writes it again.
fn assert_keeps_values<T: Serialize + DeserializeOwned>(record: &Value) {
    let content = record["content"].as_str().unwrap();
    let released: Value = serde_json::from_str(content).unwrap();
    let today: T = serde_json::from_str(content).unwrap();
    assert_eq!(lost_values(&released, &json!(today)), [""; 0], "{content}");
}

/// The fields that 0.8.0 has added are optional, so a renamed one would be lost without an error.
#[test]
fn plans_and_reports_on_the_chain_of_the_release_keep_their_values() {
    let mut node = OldNode::of(PUBLIC_0_8_0);
    node.start();

    let plans = get(&node.socket(), "/v1/records?topic=payout-plan").unwrap();
    let [with_block_share, with_dates] = &plans["records"].as_array().unwrap()[..] else {
        panic!("{plans}");
    };
    assert_keeps_values::<PayoutPlan>(with_block_share);
    assert_keeps_values::<PayoutPlan>(with_dates);

    let reports = get(&node.socket(), "/v1/records?topic=payout").unwrap();
    let [first, second, correction, withdrawal] = &reports["records"].as_array().unwrap()[..]
    else {
        panic!("{reports}");
    };
    for report in [first, second, correction] {
        assert_keeps_values::<PayoutReport>(report);
    }
    assert_keeps_values::<Withdrawal>(withdrawal);
}

#[test]
fn change_that_the_release_has_begun_goes_on_and_the_board_keeps_its_name() {
    for release in [PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let mut node = OldNode::of(release);
        let path = node.dir.join("node/data/settings.json");
        let released = read_json(&path);
        node.start();

        let holder = wait_for("the holder's figures", || get(&node.socket(), "/v1/masternode"));
        let expected = json!({"kind": "reward", "is_begun": true, "reward": "4".repeat(56)});
        assert_eq!(lost_values(&expected, &holder["change"]), [""; 0]);

        // The node writes the file again, and so drops whatever it has not understood.
        client::post(&node.socket(), "/v1/settings", None, br#"{"time_zone": "UTC"}"#).unwrap();
        assert_eq!(
            lost_values(&released, &read_json(&path)),
            [r#".time_zone was null, and is "UTC""#]
        );
    }
}

/// With the first file, the node has to verify the list in its database.
#[test]
fn trust_list_of_the_release_is_in_force_with_the_network_file_from_before_and_after_it() {
    for release in [PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0] {
        for file in ["network.toml", "listed.toml"] {
            let mut node = OldNode::of(release);
            fs::copy(node.dir.join(file), node.dir.join("node/network.toml")).unwrap();
            node.start();
            let sent = node.json("network trust --config node --file list.json --out again.toml");
            let parse = |name| Network::parse(&node.read(name)).unwrap().to_toml();
            assert_eq!(sent["in_force"], 1, "{file}: {sent}");
            assert_eq!(parse("again.toml"), parse("listed.toml"), "{file}");
        }
    }
}

#[test]
fn damaged_files_are_restored_from_the_copies_of_the_release() {
    for release in SINCE_0_5_0 {
        let mut node = OldNode::of(release);
        let names = ["settings.json", "login.json", "backup.json", "monitors/secrets.json"];
        let paths = names.map(|name| format!("node/data/{name}"));
        for path in &paths {
            // The file is still valid JSON, so only its checksum shows the damage.
            fs::write(node.dir.join(path), node.read(path).replacen('\n', " ", 1)).unwrap();
        }
        node.start();
        for path in &paths {
            let released = fs::read_to_string(kept(release).join(path)).unwrap();
            wait_for(&format!("the repair of {path}"), || {
                (node.read(path) == released).then_some(())
            });
        }
    }
}

#[test]
fn damaged_key_is_repaired_from_the_copy_of_the_release() {
    for release in ["0.6.0", "0.7.0", "0.8.0"] {
        let mut node = OldNode::of(release);
        let released = node.read("node/key.pem");
        fs::write(node.dir.join("node/key.pem"), vec![0; released.len()]).unwrap();

        let listen = free_endpoint();
        let environment = [("HYPERNODE_LISTEN", &listen[..]), ("HYPERNODE_LIVES_WITH", "")];
        node.spawn("run --rescue --config node", &environment);

        wait_for("the node", || get(&node.socket(), "/v1/status"));
        assert_eq!(node.read("node/key.pem"), released);
    }
}

/// The node's network file is older than the list, so only `way-back.json` can know it.
#[test]
fn way_back_of_the_release_keeps_the_trust_list_without_the_database() {
    for release in [PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let node = OldNode::of(release);
        fs::remove_dir_all(node.dir.join("node/data/chain")).unwrap();

        let trusted_by = |options: &str| {
            let line = node.json(&format!("network line {options}"))["line"].take();
            let summary = node.json(&format!("join --check {}", line.as_str().unwrap()));
            // The first two groups are the readers and the restart keys.
            summary["trust"].as_array().unwrap()[..2].to_vec()
        };
        assert_eq!(trusted_by("--config node"), trusted_by("listed.toml"));
        assert_ne!(trusted_by("--config node"), trusted_by("node/network.toml"));
    }
}

/// A mirror that is not understood counts as empty, so the node would start without an error.
#[test]
fn mirror_in_a_database_of_the_release_says_what_its_sign_state_does() {
    // These nodes were stopped cleanly, so their mirrors are up to date.
    for release in [PUBLIC_0_4_0, PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let old = OldNode::of(release);
        let signed = SignStateFile::look(&old.dir.join("node/sign")).unwrap();
        let store = Store::open(&old.dir.join("node/data"), signed.network_id, 64 << 20).unwrap();
        let stored = store.mirrored_sign_state().unwrap().unwrap();
        let mirror = sign_state_mirror::decode(&stored, signed.public_key);
        assert!(mirror.block.is_some() && mirror.vote.is_some(), "{release}: {mirror:?}");
        assert_eq!((mirror.block, mirror.vote), (signed.state.block, signed.state.vote));
    }
}

/// Adds to all times in a file of verdicts, and returns the verdicts.
fn shift_verdicts(file: &mut Value, shift_ms: i64) -> Vec<Value> {
    if file.get("kind").is_some() {
        for key in ["from", "to"] {
            file[key] = json!(file[key].as_i64().unwrap() + shift_ms);
        }
        return vec![file.clone()];
    }
    match file {
        Value::Array(all) => all.iter_mut().flat_map(|it| shift_verdicts(it, shift_ms)).collect(),
        Value::Object(all) => {
            all.values_mut().flat_map(|it| shift_verdicts(it, shift_ms)).collect()
        }
        _ => Vec::new(),
    }
}

/// A node lists only the verdicts of the last week, so this moves them to yesterday.
#[test]
fn verdicts_of_the_release_are_listed_and_its_last_mark_gives_another() {
    for release in SINCE_0_4_0 {
        let mut node = OldNode::of(release);
        let path = node.dir.join("node/data/line/verdicts.json");
        let mut file = read_json(&path);
        let yesterday = i64::try_from(SystemClock::start().now().wall.0 - DAY_MS).unwrap();
        let shift_ms = yesterday - file["own"][0]["from"].as_i64().unwrap();
        let stored = shift_verdicts(&mut file, shift_ms);
        for kind in ["stopped", "power_off", "line_down"] {
            assert!(stored.iter().any(|it| it["kind"] == kind), "{kind}");
        }
        fs::write(&path, file.to_string()).unwrap();
        // With a contact, the node would send mails about these outages.
        fs::remove_file(node.dir.join("node/data/settings.json")).unwrap();

        node.start();
        let line = wait_for("the verdicts", || get(&node.socket(), "/v1/line"));
        for verdict in &stored {
            let mut listed = line["verdicts"].as_array().unwrap().iter();
            assert!(
                listed.any(|it| lost_values(verdict, it).is_empty()),
                "{verdict} is not in {line}"
            );
        }

        // The mark is that of a running node in another boot. Where the kernel's boot id is hidden, the
        // node may take that for a crash.
        node.stop();
        let added = read_json(&path)["own"][file["own"].as_array().unwrap().len()].clone();
        assert!(added["kind"] == "power_off" || added["kind"] == "stopped", "{added}");
    }
}
