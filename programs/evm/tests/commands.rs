//! The commands, as far as they need no node. `tests/system/test_evm.py` has the rest.

use std::process::Command;

/// Runs the program, and returns its exit code and its standard error.
fn run(words: &[&str]) -> (Option<i32>, String) {
    let done = Command::new(env!("CARGO_BIN_EXE_hypernode-evm")).args(words).output();
    let done = done.expect("the program is built");
    (done.status.code(), String::from_utf8_lossy(&done.stderr).into_owned())
}

#[test]
fn mistakes_are_named() {
    let fund = |fund| ["new", "one", "--chain-id", "7", "--fund", fund];
    let cases: [(&[&str], &str); 7] = [
        (&["new", "one", "--chain-id", "0"], "expected a number from 1"),
        (&["--listen", "here"], "write IP:PORT"),
        (&["--allow-origin", "*"], "name one site"),
        (&fund("0x12=1"), "40 hex digits"),
        (&fund("0xf39fd6e51aad88F6F4ce6aB8827279cffFb92266=1"), "mistyped"),
        (&fund("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266=-1ether"), "whole number of wei"),
        (&fund("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"), "ADDRESS=AMOUNT"),
    ];
    for (words, reason) in cases {
        let (code, said) = run(words);
        assert!(code == Some(2) && said.contains(reason), "{words:?}: {code:?}, {said}");
    }
}

#[test]
fn without_a_node_it_says_where_to_name_one() {
    let (code, said) = run(&["--api", "/nowhere/api.sock"]);
    assert!(code == Some(1) && said.contains("--api names the socket"), "{code:?}, {said}");
}

#[test]
fn fixtures_leave_out_a_case_that_calls_the_blob_precompile() {
    let (dir, word) = (tempfile::tempdir().unwrap(), "22".repeat(32));
    let run_case = |precompile: u8| {
        // Any signature belongs to some account. The expected root is wrong, so the case never
        // passes.
        let tx = format!("0xf86080808301000094{precompile:040x}80801ba0{word}a0{word}");
        let case = serde_json::json!({ "one": {
            "pre": {},
            "env": {
                "currentNumber": "1", "currentTimestamp": "1", "currentGasLimit": "100000", "currentBaseFee": "0",
                "currentDifficulty": "0", "currentRandom": "0", "currentCoinbase": "00".repeat(20),
            },
            "post": { "Cancun": [{ "txbytes": tx, "hash": word, "logs": word }] },
        }});
        std::fs::write(dir.path().join("one.json"), case.to_string()).unwrap();
        run(&["fixtures", dir.path().to_str().unwrap()]).0
    };
    assert_eq!([run_case(10), run_case(9)], [Some(0), Some(1)]);
}

#[test]
fn fixtures_fail_without_a_case_and_with_a_wrong_one() {
    let dir = tempfile::tempdir().unwrap();
    let fixtures = || run(&["fixtures", dir.path().to_str().unwrap()]);
    assert!(fixtures().1.contains("no case"));
    let (sender, hash) = ("11".repeat(20), "22".repeat(32));
    let expected = format!(r#"{{"Cancun": {{"sender": "0x{sender}", "hash": "0x{hash}"}}}}"#);
    let case = format!(r#"{{"one": {{"txbytes": "0xc0", "result": {expected}}}}}"#);
    std::fs::write(dir.path().join("one.json"), case).unwrap();
    assert_eq!(fixtures(), (Some(1), "hypernode-evm: some cases have failed\n".to_owned()));
}
