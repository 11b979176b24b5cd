//! Tests of `config`: the effective values and their sources, the report of all errors at once, and
//! the example.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::fs;

use serde_json::{Value, json};

use crate::harness::cli::{bad, bad_json, command, good, json, run, stderr, stdout};

const EXAMPLE: &str = include_str!("../../../config/hypernode.toml");

#[test]
fn every_key_is_shown_with_its_value_and_where_it_comes_from() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (config, drop_in) = (path("hypernode.toml"), path("conf.d/10.toml"));
    fs::create_dir(path("conf.d")).unwrap();
    fs::write(&config, "network = \"test\"\nkey = \"key.pem\"\nlog = \"warn\"\n").unwrap();
    fs::write(&drop_in, "# ours\nlog = \"debug\"\n").unwrap();
    let shown = |more: &[&str]| {
        let mut command = command(&[&["config", "show", "--config", &config], more].concat());
        command.env("HYPERNODE_LISTEN", "127.0.0.1:1").env("HYPERNODE_OTHER", "x");
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        stdout(&output)
    };
    let said = json(&shown(&["--json"]));
    assert_eq!(said["schema"], "hypernode.config.show/1");
    assert_eq!(said["file"], config);
    let row = |key: &str| {
        let rows = said["settings"].as_array().unwrap().iter();
        rows.clone().find(|row| row["key"] == key).unwrap().clone()
    };
    let of = |key: &str, value: Value, source: &str, file: Value, line: Value, variable: Value| {
        json!({ "key": key, "value": value, "source": source, "file": file, "line": line,
                "variable": variable })
    };
    let none = Value::Null;
    for expected in [
        of("network", json!("test"), "file", json!(config), json!(1), none.clone()),
        of("key", json!(path("key.pem")), "file", json!(config), json!(2), none.clone()),
        of("log", json!("debug"), "file", json!(drop_in), json!(2), none.clone()),
        of(
            "listen",
            json!("127.0.0.1:1"),
            "environment",
            none.clone(),
            none.clone(),
            json!("HYPERNODE_LISTEN"),
        ),
        of(
            "data_dir",
            json!("/var/lib/hypernode"),
            "built_in",
            none.clone(),
            none.clone(),
            none.clone(),
        ),
        of("ledger", none.clone(), "built_in", none.clone(), none.clone(), none.clone()),
    ] {
        assert_eq!(row(expected["key"].as_str().unwrap()), expected);
    }
    assert!(said["settings"].as_array().unwrap().len() >= 33, "a released key is gone");
    let text = shown(&[]);
    let line = text.lines().find(|line| line.starts_with("log ")).unwrap();
    assert_eq!(
        line.split_whitespace().collect::<Vec<_>>(),
        ["log", "debug", &format!("{drop_in}:2")]
    );
}

#[test]
fn all_configuration_errors_are_reported_at_once_with_their_lines() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("hypernode.toml").to_str().unwrap().to_owned();
    let lines = [
        "netwrok = \"main\"",
        "log = \"loud\"",
        "listen = ",
        "map_size = \"big\"",
        "data_dir = true",
        "map_size = \"1GiB\"",
        "network = \"nowhere.toml\"",
    ];
    fs::write(&config, lines.join("\n")).unwrap();
    let check = ["config", "check", "--config", &config];
    let output = run(&check);
    assert_eq!(output.status.code(), Some(78), "{}", stderr(&output));
    let text = stdout(&output);
    for (line, said) in [
        (1, "error: unknown key \"netwrok\"; the nearest known key is \"network\""),
        (2, "error: log: \"loud\" is not error, warn, info, debug or trace; "),
        (3, "error: "),
        (4, "error: map_size: \"big\" is neither auto nor a size such as 512MiB or 1GiB; "),
        (5, "error: data_dir: the value must be a text in quotes; "),
        (6, "error: duplicate key"),
        (7, "error: network: network file "),
    ] {
        let found =
            text.lines().any(|found| found.starts_with(&format!("{config}:{line}: {said}")));
        assert!(found, "line {line}: {said}\n{text}");
    }
    assert_eq!(text.lines().count(), lines.len(), "{text}");
    let output = run(&[&check[..], &["--json"]].concat());
    assert_eq!((output.status.code(), stderr(&output)), (Some(78), String::new()));
    let said = json(&stdout(&output));
    assert_eq!(
        (&said["schema"], &said["valid"]),
        (&json!("hypernode.config.check/1"), &json!(false))
    );
    let errors = said["errors"].as_array().unwrap();
    assert_eq!(errors.len(), lines.len());
    assert_eq!((&errors[0]["key"], &errors[0]["line"]), (&json!("netwrok"), &json!(1)));
    for error in errors {
        assert!(error["file"] == config && error["action"].is_string(), "{error}");
    }

    fs::write(&config, "network = \"test\"\n").unwrap();
    assert_eq!(good(&check), format!("{config}: valid\n"));
    let wrong = command(&check).env("HYPERNODE_LOG", "loud").output().unwrap();
    assert_eq!(wrong.status.code(), Some(78));
    assert!(stdout(&wrong).starts_with("HYPERNODE_LOG: error: log: "), "{}", stdout(&wrong));
    // A missing file has its own error.
    let missing = ["config", "check", "--config", "/nowhere/hypernode.toml"];
    assert!(bad(66, &missing).contains("hypernode init"));
    assert_eq!(bad_json(66, &[&missing[..], &["--json"]].concat())["code"], "file_missing");
}

#[test]
fn setting_whose_line_was_cut_off_is_shown_and_checked_as_the_node_takes_it() {
    let folder = tempfile::tempdir().unwrap();
    let network = concat!(env!("CARGO_MANIFEST_DIR"), "/config/coin.toml");
    good(&["init", "--network", network, "--dir", folder.path().to_str().unwrap()]);
    let config = folder.path().join("hypernode.toml").to_str().unwrap().to_owned();
    let [show, check] = ["show", "check"].map(|it| ["config", it, "--config", &config, "--json"]);
    let shown_log = || {
        let shown = json(&good(&show));
        let row = shown["settings"].as_array().unwrap().iter().find(|it| it["key"] == "log");
        json!([row.unwrap()["value"], row.unwrap()["source"], shown["problem"].is_string()])
    };

    let without_line = fs::read_to_string(&config).unwrap();
    fs::write(&config, format!("{without_line}log = \"debug\"\n")).unwrap();
    good(&["run", "--rescue", "--install-only", "--config", &config]);
    assert_eq!(shown_log(), json!(["debug", "file", false]));
    good(&check);

    fs::write(&config, &without_line).unwrap();
    assert_eq!(shown_log(), json!(["debug", "last_good", true]));
    assert!(good(&show[..4]).contains("the last good copy"));
    for arguments in [&check[..], &check[..4]] {
        let output = run(arguments);
        assert_eq!(output.status.code(), Some(78));
        assert!(stdout(&output).contains("which set log"), "{}", stdout(&output));
    }

    // The owner follows the advice.
    for copy in ["hypernode.last-good", "hypernode.last-good.copy"] {
        fs::remove_file(folder.path().join(copy)).unwrap();
    }
    assert_eq!(shown_log(), json!(["info", "built_in", false]));
    good(&check);
}

#[test]
fn example_configuration_equals_file_in_repository_and_is_valid() {
    assert_eq!(good(&["config", "example"]), EXAMPLE);
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("hypernode.toml").to_str().unwrap().to_owned();
    fs::write(&config, EXAMPLE).unwrap();
    assert!(good(&["config", "check", "--config", &config]).ends_with(": valid\n"));
    // The example must also be valid with its commented lines enabled.
    let shown = json(&good(&["config", "show", "--config", &config, "--json"]));
    let unset = shown["settings"].as_array().unwrap().iter().filter(|row| row["source"] != "file");
    let whole =
        unset.map(|row| row["key"].as_str().unwrap()).fold(EXAMPLE.to_owned(), |text, key| {
            text.replace(&format!("# {key} ="), &format!("{key} ="))
        });
    fs::write(folder.path().join("network.toml"), include_str!("../../../config/coin.toml"))
        .unwrap();
    // Only UTC is known without tzdata.
    fs::write(&config, whole.replace("Europe/Berlin", "UTC")).unwrap();
    good(&["config", "check", "--config", &config]);
    let shown = json(&good(&["config", "show", "--config", &config, "--json"]));
    for row in shown["settings"].as_array().unwrap() {
        assert_eq!(row["source"], "file", "{row}");
    }
    bad(2, &["config", "example", "x"]);
}

#[test]
fn peers_may_be_a_list_and_a_switch_may_be_a_boolean() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("hypernode.toml");
    fs::write(&path, "peers = [\"anna:1\", \"ben:2\"]\nport_mapping = false\n").unwrap();
    let said = json(&good(&["config", "show", "--config", path.to_str().unwrap(), "--json"]));
    let rows = said["settings"].as_array().unwrap();
    let value = |key: &str| &rows.iter().find(|row| row["key"] == key).unwrap()["value"];
    assert_eq!((value("peers"), value("port_mapping")), (&json!("anna:1, ben:2"), &json!("off")));
}

#[test]
fn configuration_is_found_wherever_it_is_named_and_in_the_present_directory() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("hypernode.toml"), "api_socket = \"here.sock\"\n").unwrap();
    fs::write(folder.path().join("other.toml"), "api_socket = \"other.sock\"\n").unwrap();
    let is_installed = std::path::Path::new(hypernode_cli_support::input::config::FILE).exists();
    for (line, socket) in [
        ("members admit ben --config other.toml --json", "other.sock"),
        ("--json --config=other.toml members admit ben", "other.sock"),
        ("halt --api named.sock --json show", "named.sock"),
        // An installed node comes first, and says nothing about this test.
        ("--json peers", if is_installed { "" } else { "here.sock" }),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let said = stdout(&command(&words).current_dir(&folder).output().unwrap());
        assert!(json(&said).to_string().contains(socket), "{line}: {said}");
    }
    assert!(bad(2, &["--config", "x", "version"]).contains("unrecognized argument: --config"));
}
