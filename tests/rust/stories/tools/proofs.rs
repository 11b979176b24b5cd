//! `hypernode verify` and `examples/verify.py` agree about proofs that mails have changed.

use std::fs;
use std::process::Command;

use crate::harness::cli::{good, json, run, stderr, stdout};
use crate::harness::editors::{put, saved};
use crate::harness::released::kept;

fn released(name: &str) -> String {
    kept("0.1.0").join(name).display().to_string()
}

#[test]
fn proof_from_a_mail_is_verified_by_both_programs() {
    let folder = tempfile::tempdir().unwrap();
    let network = released("network.toml");
    let id = json(&good(&["network", "show", "--json", "--network", &network]))["id"].clone();
    let file = put(folder.path(), "a\n\u{1b}[8m", fs::read(released("contract.txt")).unwrap());
    let verify = |proof: &[u8]| {
        let proof = put(folder.path(), "proof", proof);
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/verify.py");
        let python =
            Command::new("python3").args([script, &file, &proof, id.as_str().unwrap()]).output();
        [
            run(&["verify", &file, &proof, "--network", &network]),
            python.expect("python3 is installed"),
        ]
    };
    let proof = fs::read_to_string(released("contract.txt.proof")).unwrap();
    let wrapped = |end: &str| {
        let pieces = proof.lines().flat_map(|line| line.as_bytes().chunks(71));
        pieces.map(|piece| String::from_utf8_lossy(piece) + end).collect::<String>()
    };
    let mails = [
        format!("Hi Ben,\n\n{proof}\n\nAda\n"),
        format!("> {}", wrapped("\n> ")),
        wrapped("=\r\n"),
    ];
    for variant in mails.map(String::into_bytes).into_iter().chain(saved(&proof)) {
        for output in verify(&variant) {
            let said = stdout(&output) + &stderr(&output);
            assert!(output.status.success() && said.contains(r"\u{1b}[8m existed on"), "{said}");
            assert_eq!(said.lines().count(), 2, "{said}");
        }
    }
    let end = proof.len() - 40;
    for damaged in [&proof[..end], &format!("{}x{}", &proof[..end], &proof[end + 1..]), "hello"] {
        assert!(verify(damaged.as_bytes()).iter().all(|output| output.status.code() == Some(1)));
    }
}
