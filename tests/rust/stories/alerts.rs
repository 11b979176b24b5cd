//! `status` and `check` say whether anybody would tell the owner, and held messages arrive later.

use std::os::unix::fs::PermissionsExt;

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::harness::process::{text, wait_for};
use crate::harness::village::RunningFriends;

/// Starts `watch` on a node, with a program that has this text.
fn watch(net: &mut RunningFriends, name: &str, script: &str) {
    let program = format!("{name}-tell");
    fs::write(net.path(&program), format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(net.path(&program), fs::Permissions::from_mode(0o755)).unwrap();
    net.spawn(
        &format!("{name}-watch"),
        name,
        &["watch", "--on-change", &program, "--check-program"],
    );
}

fn wait_for_check(net: &RunningFriends, name: &str, level: &str, words: &str) {
    let is_it =
        |it: &Value| it["level"] == level && it["message"].as_str().unwrap().contains(words);
    wait_for(words, || {
        net.ask(name, &["check"])["findings"].as_array()?.iter().any(is_it).then_some(())
    });
}

#[test]
fn owners_learn_who_cannot_send_and_get_what_was_muted() {
    let mut net = RunningFriends::new(&["anna", "ben", "cleo"]);
    net.configure("anna", "contact = \"anna@example.org\"");
    net.configure("ben", "contact = \"http://127.0.0.1:9/ben\"");
    ["anna", "ben", "cleo"].iter().for_each(|name| net.start(name));
    ["anna", "ben", "cleo"].iter().for_each(|name| net.wait_until_healthy(name));
    assert!(text(&net.on("cleo", &["status"])).contains("alerts    nobody would tell you"));
    wait_for_check(&net, "cleo", "note", "no contact is set");

    text(&net.on("ben", &["watch", "--mute", "1 h"]));
    let no_mail = "[ \"$HN_TO\" != mailto: ] || { echo no account >&2; exit 1; }";
    watch(
        &mut net,
        "ben",
        &format!("{no_mail}\n[ -n \"$1\" ] || echo \"$HN_ADDRESS $HN_TEXT\" >>sent"),
    );
    watch(&mut net, "anna", no_mail);
    wait_for_check(&net, "anna", "warning", "ben cannot send to your contact");
    wait_for_check(&net, "anna", "warning", "this board cannot send a message: no account");

    text(&net.on("anna", &["members", "rename", "cleo", "clara"]));
    net.wait_for_words("ben-watch.log", "anna would like to rename cleo to clara");
    assert!(!Path::new(&net.path("sent")).exists(), "it is muted");
    text(&net.on("ben", &["watch", "--mute", "0s"]));
    net.wait_for_words("sent", "127.0.0.1 anna would like to rename");
}

#[test]
fn member_sees_the_job_of_another_but_can_neither_ping_nor_remove_it() {
    let net = RunningFriends::running(&["anna", "ben"]);
    text(&net.on("anna", &["monitor", "add", "backup", "--job", "1d"]));
    wait_for("the job at ben", || text(&net.on("ben", &["monitor", "list"])).find("backup"));
    assert!(!text(&net.on("ben", &["monitor", "show", "backup"])).contains("/ping/"));
    assert_eq!(net.on("ben", &["monitor", "remove", "backup"]).status.code(), Some(1));
}
