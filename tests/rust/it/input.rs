//! Files as people save them, and as mails and editors change them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on says so")]

use std::fs;
use std::process::Output;

use crate::harness::cli::{command, json, run, stderr, stdout};
use crate::harness::editors::{put, saved};

fn all_said(output: &Output) -> String {
    stdout(output) + &stderr(output)
}

#[test]
fn network_file_keeps_its_id_however_it_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let check = |bytes: &[u8]| {
        json(&stdout(&run(&["network", "check", "--json", &put(folder.path(), "n", bytes)])))
    };
    let key = "67585e9de61d6e7110f657cd0135f386020cd7cfabeee0fb26ff2cb574391ea5";
    let clean = format!(
        "name = \"n\"\norigin = 1835460000\nslot_seconds = 2\nslots = 3\nseal_slots = 1\nsource = \"members\"\n\
         [[founders]]\nname = \"anna\"\npublic_key = \"{key}\"\n"
    );
    let id = check(clean.as_bytes())["id"].clone();
    assert!(id.is_string());
    let typed = [
        clean.replace("anna", "Anna"),
        clean.replace("1835460000", "2028-02-29T18:00:00Z"),
        clean.replace("1835460000", "\"2028-03-01 03:00:00+09:00\""),
        format!("peers = \"anna.example.org, 203.0.113.1:1\"\n{clean}"),
    ];
    for variant in typed.map(String::into_bytes).into_iter().chain(saved(&clean)) {
        assert_eq!(check(&variant)["id"], id, "{}", String::from_utf8_lossy(&variant));
    }
    for (from, to, list, words) in [
        ("1835460000", "20270101", "warnings", "1970"),
        ("1835460000", "2028-02-29T18:00:00", "errors", "zone"),
        ("slots = 3", "slots = \"3\"", "errors", "expected u"),
        ("\"n\"", "“n”", "errors", "curly quotes"),
    ] {
        let said = check(clean.replace(from, to).as_bytes())[list].to_string();
        assert!(said.contains(words), "{to}: {said}");
    }
}

#[test]
fn configuration_is_read_however_it_is_saved_or_its_mistake_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let config = |action: &str, bytes: &[u8]| {
        let mut command = command(&["config", action, "--config=~/c.toml"]);
        put(folder.path(), "c.toml", bytes);
        all_said(&command.env("HOME", folder.path()).output().unwrap())
    };
    let chain = format!(" {}/chain ", folder.path().display());
    for variant in saved("data_dir = \"~/chain\"\nlisten = 6970\nmemory = \"1 GB\"\n") {
        assert!(config("check", &variant).ends_with(": valid\n"), "{}", config("check", &variant));
        assert!(config("show", &variant).contains(&chain));
    }
    for (text, words) in [
        (&b"port = 6970"[..], "\"listen\""),
        ("peers = “a.example.org”".as_bytes(), "curly quotes"),
        (b"data_dir = \"/srv/J\xfcrgen\"", "line 1 that is not saved in UTF-8"),
        (br#"data_dir = "a\temp""#, "single quotes"),
        (b"data_dir = \"~ben/chain\"", "whole path"),
        (br"{\rtf1\ansi", "formatted document"),
    ] {
        assert!(config("check", text).contains(words), "{}", config("check", text));
    }
    // A node that has kept its database in a directory of this name finds it again.
    fs::create_dir(folder.path().join("~")).unwrap();
    assert!(config("show", b"data_dir = \"~/chain\"").contains("/~/chain"));
}

#[test]
fn file_on_a_card_is_called_right_only_if_it_can_work() {
    let folder = tempfile::tempdir().unwrap();
    let check = |bytes: &[u8]| {
        all_said(&run(&["first-boot", "--check", "--file", &put(folder.path(), "f", bytes)]))
    };
    let right = "[wlan]\nssid = “home”\npassword = 'pass\\word1'\ncountry = \"uk\"\n\
                 [hypernode]\nnetwork = \"village\"\ncontact = \"ntfy.sh/anna\"\n";
    for variant in saved(&right.replace(['“', '”'], "\"")).into_iter().chain([right.into()]) {
        assert_eq!(check(&variant), "The file is right.\n");
    }
    let hash = format!("password = \"{}\"\npassword_encrypted = true", "a".repeat(64));
    for (text, words) in [
        ("[wlan]\nssid = \"home\\net\"", "single quotes"),
        ("[wlan]\nssid = \"home\\office\"", "line 2: missing escaped value"),
        ("[wlan]\nssid = \"x\"\ncountry = \"EN\"", "two letters of a country"),
        ("[wlan]\nssid = \"x\"\nkey_mgmt = \"sae\"", "password is missing"),
        (&format!("[wlan]\nssid = \"x\"\nkey_mgmt = \"sae\"\n{hash}"), "password itself"),
        ("[user]\nname = \"nobody\"", "no account for a person"),
        ("[user]\nname = anna", "line 2: string values must be quoted"),
        ("[hypernode]\nnetwork = \"v\"\nname = \"Jürgen\"", "write juergen"),
        ("[hypernode]\nnetwork = \"v\"\ncontact = \"anna\"", "contact: "),
        ("[update]\nsource = \"/x\"\nkeys = []\nwindow = \"2:05-2:14\"", "never open"),
    ] {
        assert!(check(text.as_bytes()).contains(words), "{text}: {}", check(text.as_bytes()));
    }
}
