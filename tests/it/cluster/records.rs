//! Members write and read, with commands and over the API.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use super::*;

/// Posts a record with an idempotency key. Returns the status code and the answer.
pub fn post(socket: &Path, key: &str, body: &str) -> (u16, Value) {
    let mut stream = UnixStream::connect(socket).expect("the node listens");
    let length = body.len();
    write!(
        stream,
        "POST /v1/records HTTP/1.1\r\nHost: x\r\nIdempotency-Key: {key}\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers in text");
    let status = answer.get(9..12).and_then(|code| code.parse().ok()).expect("a status");
    let (_, json) = answer.split_once("\r\n\r\n").expect("a body");
    (status, serde_json::from_str(json).expect("JSON"))
}

#[test]
fn members_write_and_all_read_the_same_in_one_order() {
    let mut net = Devnet::start(&["--nodes", "3", "--slot", "1s", "--slots", "3", "--no-records"]);
    net.wait_for_height(1, 1);
    let configs = [net.config(1), net.config(2), net.config(3)];
    let ask = |node: usize, words: &[&str]| {
        hypernode(&[words, &["--config", &configs[node - 1]]].concat())
    };
    // A node accepts writes only when it has caught up.
    let write = |node: usize, words: &[&str]| {
        let command = [&["write", "--json"], words].concat();
        wait_for("a node that is ready", || {
            let answer = json(&ask(node, &command));
            (answer["error"]["code"] != "not_ready").then_some(answer)
        })
    };
    let first = write(1, &["--topic", "weather", "--wait", "rain", "again"]);
    assert_eq!((&first["number"], &first["sealed"]), (&1.into(), &true.into()), "{first}");
    assert_eq!(first["schema"], "hypernode.record/1");
    for number in 2..=5 {
        assert_eq!(write(1, &["--number", &number.to_string(), "x"])["number"], number);
    }
    let again = write(1, &["--number", "1", "--topic", "weather", "rain again"]);
    assert_eq!((&again["number"], &again["height"]), (&1.into(), &first["height"]));
    assert_eq!(write(1, &["--number", "1", "sun"])["error"]["code"], "number_taken");
    assert_eq!(write(1, &["--number", "9", "sun"])["error"]["code"], "gap");
    assert_eq!(write(1, &[&"x".repeat(60 * 1024 + 1)])["error"]["code"], "too_long");
    assert_eq!(write(2, &["--wait", "\u{1b}[2Jhello"])["number"], 1);

    let socket = net.dir.join("node-2/api.sock");
    let (status, answer) = post(&socket, "a", r#"{"content":"once"}"#);
    assert_eq!((status, &answer["number"]), (200, &2.into()), "{answer}");
    assert_eq!(post(&socket, "a", r#"{"content":"once"}"#).1["number"], 2);
    let (status, answer) = post(&socket, "a", r#"{"content":"other"}"#);
    assert_eq!((status, &answer["error"]["code"]), (422, &"key_used".into()));
    assert_eq!(write(2, &["--wait", "last"])["number"], 3);

    let read = |node| -> Vec<String> {
        let lines = text(&ask(node, &["read", "--from", "1", "--json"]));
        let record = |line: &str| serde_json::from_str::<Value>(line).expect("JSON");
        let records = lines.lines().map(record).filter(|record| record["sealed"] == true);
        records
            .map(|it| format!("{} {} {}", it["sender_name"], it["number"], it["content"]))
            .collect()
    };
    let all = net.wait("all records", |_| Some(read(3)).filter(|list| list.len() == 8));
    let of_first: Vec<&String> = all.iter().filter(|line| line.starts_with("\"node-1\"")).collect();
    assert!(of_first.iter().zip(1..).all(|(line, number)| line.contains(&format!(" {number} "))));
    net.wait("the same everywhere", |_| (read(1) == all && read(2) == all).then_some(()));

    let weather = text(&ask(3, &["read", "--topic", "weather"]));
    assert!(weather.ends_with("node-1 1  weather  rain again\n"), "{weather}");
    let screen = text(&ask(3, &["read"]));
    assert!(screen.contains("\\u{1b}[2Jhello") && !screen.contains('\u{1b}'), "{screen}");
}

#[test]
fn list_is_written_whole_and_once_or_not_at_all() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2", "--no-records"]);
    net.wait_for_height(1, 1);
    let socket = net.dir.join("node-1/api.sock");
    let list = |texts: &[&str]| {
        let records = texts.iter().map(|text| serde_json::json!({ "content": text }));
        records.collect::<Value>().to_string()
    };
    let numbers = |key: &str, body: &str| post(&socket, key, body).1["numbers"].clone();
    let code = |key: &str, body: &str| post(&socket, key, body).1["error"]["code"].clone();
    let first = list(&["a", "b", "a"]);
    let written =
        wait_for("a node that is ready", || Some(numbers("1", &first)).filter(Value::is_array));
    assert_eq!(written, serde_json::json!([1, 2, 3]));
    assert_eq!(numbers("1", &first), written);

    assert_eq!(code("1", &list(&["a", "other", "a", "d"])), "key_used");
    assert_eq!(code("2", &list(&["d", ""])), "empty");
    assert_eq!(code("2", r#"[{"content":"d","number":5}]"#), "gap");
    assert_eq!(code("2", r#"[{"content":"d"}, {"content":"e","number":4}]"#), "bad_record");
    assert_eq!(
        code("2", r#"[{"content":"d","number":3}, {"content":"e","number":4}]"#),
        "number_taken"
    );
    assert_eq!(numbers("3", r#"[{"content":"a","number":3}]"#)[0], 3);
    assert_eq!(code("2", "[]"), "empty");
    assert_eq!(code("2", &list(&["x"; 1_001])), "too_many");
    let many = numbers("2", &format!("\u{feff} {}", list(&["x"; 900])));
    assert_eq!((&many[0], &many[899]), (&4.into(), &903.into()), "nothing was written in between");
    net.wait("the seal of the last", |_| {
        (post(&socket, "2", &list(&["x"; 900])).1["sealed"] == true).then_some(())
    });
}
