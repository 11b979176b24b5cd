//! The HTTP port: who gets what, and records for programs.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use serde_json::json;

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::harness::process::{PATIENCE, free_endpoint, text, wait_for};
use crate::harness::village::RunningFriends;

/// Every route that reads, and whether it is open to all.
const READS: [(&str, bool); 31] = [
    ("/", true),
    ("/page/index.html", true),
    ("/health", true),
    ("/metrics", true),
    ("/overview", true),
    ("/overview/days", true),
    ("/v1/status", false),
    ("/v1/history", false),
    ("/v1/peers", false),
    ("/v1/members", false),
    ("/v1/figures", false),
    ("/v1/outages", false),
    ("/v1/line", false),
    ("/v1/watch", false),
    ("/v1/halt", false),
    ("/v1/mempool", false),
    ("/v1/headers", false),
    ("/v1/checkpoint", false),
    ("/v1/round", false),
    ("/v1/blocks", false),
    ("/v1/blocks/1", false),
    ("/v1/blocks/recent", false),
    ("/v1/seals/latest", false),
    ("/v1/addresses/anna", false),
    ("/v1/txs/00", false),
    ("/v1/proofs/00", false),
    ("/v1/records", false),
    ("/v1/records/1", false),
    ("/v1/stream", false),
    ("/v1/health/stream", false),
    ("/v1/unknown", false),
];
/// Every route that changes or signs something.
const WRITES: [&str; 7] = [
    "POST /v1/records",
    "POST /v1/txs",
    "POST /v1/votes",
    "POST /v1/watch",
    "POST /v1/recovery",
    "POST /v1/invitations",
    "GET /v1/invitations/00",
];

struct Port {
    net: RunningFriends,
    at: String,
    /// The header with a token that may write.
    writer: String,
}

impl Port {
    fn start() -> Port {
        let (mut net, at) = (RunningFriends::new(&["anna"]), free_endpoint());
        net.configure("anna", &format!("http = \"{at}\"\nhttp_names = [\"node.example.org\"]"));
        // A stopped node's tokens are in its file.
        let writer = bearer(&net, &["writer", "--write"]);
        net.start("anna");
        net.wait_until_healthy("anna");
        Port { net, at, writer }
    }

    /// Sends a request, and reads the head of the answer.
    fn open(
        &self,
        request: &str,
        headers: &str,
        body: &str,
    ) -> (u16, String, BufReader<TcpStream>) {
        let mut stream = TcpStream::connect(&self.at).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let host = if headers.contains("Host:") {
            String::new()
        } else {
            format!("Host: {}\r\n", self.at)
        };
        let length = body.len();
        let text =
            format!("{request} HTTP/1.0\r\n{host}{headers}Content-Length: {length}\r\n\r\n{body}");
        stream.write_all(text.as_bytes()).unwrap();
        let mut reader = BufReader::new(stream);
        let head: String =
            (&mut reader).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
        (head[9..12].parse().unwrap(), head, reader)
    }

    fn ask(&self, request: &str, body: &str) -> (u16, Value) {
        let (status, _, reader) = self.open(request, &self.writer, body);
        (status, serde_json::from_reader(reader).unwrap())
    }

    fn write(&self, topic: &str, content: usize, query: &str) -> Value {
        let body = json!({"topic": topic, "content": content.to_string()}).to_string();
        let (status, record) = self.ask(&format!("POST /v1/records{query}"), &body);
        assert_eq!(status, 200, "{record}");
        record
    }
}

fn bearer(net: &RunningFriends, words: &[&str]) -> String {
    let said = text(&net.on("anna", &[&["token", "new"], words].concat()));
    format!("Authorization: Bearer {}\r\n", said.lines().last().unwrap())
}

fn contents(answer: &Value) -> Vec<usize> {
    let records = answer["records"].as_array().unwrap().iter();
    records.map(|it| it["content"].as_str().unwrap().parse().unwrap()).collect()
}

/// The id and the content of the next record of a stream.
fn event(stream: &mut BufReader<TcpStream>) -> Option<(String, usize)> {
    let mut id = String::new();
    for line in stream.lines().map(Result::unwrap) {
        if let Some(json) = line.strip_prefix("data: ") {
            let record: Value = serde_json::from_str(json).unwrap();
            assert_eq!(record["sealed"], true);
            return Some((id, record["content"].as_str().unwrap().parse().unwrap()));
        }
        line.strip_prefix("id: ").unwrap_or_default().clone_into(&mut id);
    }
    None
}

#[test]
fn each_route_answers_only_those_who_may_ask() {
    let port = Port::start();
    let (reader, revoked) =
        (bearer(&port.net, &["reader"]), bearer(&port.net, &["old", "--write"]));
    text(&port.net.on("anna", &["token", "revoke", "old"]));
    let (data, quoted) = (
        bearer(&port.net, &["data", "--write-data"]),
        reader.replace("hnt_", "\"hnt_").replace('\r', "\"\r"),
    );
    let with = |header: &str| format!("{}{header}\r\n", port.writer);
    let (host, origin) = (with("Host: evil.example"), with("Origin: http://evil.example"));
    let (null, own) = (with("Origin: null"), with(&format!("Origin: http://{}", port.at)));
    let proxied = with("Host: node.example.org\r\nOrigin: https://node.example.org");
    // For open routes, those that read, those that write data, those that act in the member's name,
    // and those for tokens. 0 stands for being let in.
    let table = [
        ("", [0, 401, 401, 401, 401]),
        (&revoked, [0, 401, 401, 401, 401]),
        (&reader, [0, 0, 403, 403, 403]),
        (&quoted, [0, 0, 403, 403, 403]),
        (&data, [0, 0, 0, 403, 403]),
        (&port.writer, [0, 0, 0, 0, 403]),
        (&own, [0, 0, 0, 0, 403]),
        (&proxied, [0, 0, 0, 0, 403]),
        (&host, [403; 5]),
        (&origin, [403; 5]),
        (&null, [403; 5]),
    ];
    let reads = READS.map(|(path, is_open)| (format!("GET {path}"), usize::from(!is_open)));
    let others = WRITES.map(|it| (it, 2 + usize::from(it != "POST /v1/records"))).into_iter();
    let of_owner = ["GET /v1/tokens", "POST /v1/tokens", "POST /v1/spaces", "POST /v1/snapshots"];
    let others = others.chain(of_owner.map(|it| (it, 4)));
    for (request, kind) in reads.into_iter().chain(others.map(|(it, kind)| (it.to_owned(), kind))) {
        for (headers, answers) in &table {
            let (status, head, _) = port.open(&request, headers, "");
            // The page must learn that it is logged out.
            let due =
                if request == "GET /overview" && *headers == revoked { 401 } else { answers[kind] };
            let is_right = if due == 0 { [200, 400, 404].contains(&status) } else { status == due };
            assert!(
                is_right && (kind > 0 || due > 0 || status == 200),
                "{request} {headers}: {status}"
            );
            assert!(
                head.contains("default-src 'self'") && !head.contains("access-control"),
                "{head}"
            );
        }
    }

    let status = port.net.ask("anna", &["status"]);
    port.write("secret", 7, "?wait=sealed");
    for (path, _) in READS.iter().filter(|(_, is_open)| *is_open).skip(2) {
        let said = std::io::read_to_string(port.open(&format!("GET {path}"), "", "").2).unwrap();
        for private in [
            status["address"].as_str().unwrap(),
            status["public_key"].as_str().unwrap(),
            "secret",
            &port.at[..8],
        ] {
            assert!(!said.contains(private), "{path}: {said}");
        }
    }
    let file = fs::read_to_string(port.net.path("anna/data/tokens.json")).unwrap();
    assert!(file.contains("writer") && !file.contains(&port.writer.trim()[26..]), "{file}");
}

#[test]
fn records_are_found_in_parts_without_a_gap_or_a_repeat() {
    let port = Port::start();
    let topic = |content: usize| ["a/x", "a/y", "b"][content % 3];
    // Two blocks at least, with several records in each.
    for content in 0..12 {
        let record =
            port.write(topic(content), content, if content % 6 == 5 { "?wait=sealed" } else { "" });
        assert_eq!(record["sealed"], content % 6 == 5, "{record}");
    }
    let found = |query: &str| port.ask(&format!("GET /v1/records?{query}"), "").1;
    assert_eq!(contents(&found("last=2&topic=a/x")), [6, 9]);
    assert_eq!(contents(&found("last=3&prefix=a/&sender=Anna")), [7, 9, 10]);
    assert_eq!(contents(&found("from=1&limit=3&prefix=b")), [2, 5, 8]);
    for (first, way, key) in
        [("from=1&limit=5", "limit=5&from", "next"), ("last=5", "last=5&before", "older")]
    {
        let mut parts = vec![found(first)];
        while let Some(last) = parts.last().filter(|it| !it[key].is_null()) {
            parts.push(found(&format!("{way}={}&skip={}", last[key], last["skip"])));
        }
        parts.sort_by_key(|part| contents(part).first().copied());
        assert_eq!(
            parts.iter().flat_map(contents).collect::<Vec<_>>(),
            Vec::from_iter(0..12),
            "{first}"
        );
    }
    for request in [
        "GET /v1/records?lsat=1",
        "GET /v1/records?last=0",
        "GET /v1/records?sender=x",
        "GET /v1/stream?after=x",
        "POST /v1/records?wait=1",
        "POST /v1/records?wiat=sealed",
    ] {
        assert_eq!(port.ask(request, r#"{"content": "99"}"#).0, 400, "{request}");
    }

    let token = port.writer.trim().rsplit(' ').next().unwrap();
    let mut read = Command::new(env!("CARGO_BIN_EXE_hypernode"));
    read.args([
        "read",
        "--last",
        "1",
        "--prefix",
        "a",
        "--sender",
        "anna",
        "--api",
        &format!("http://{}/", port.at),
    ]);
    assert_eq!(read.output().unwrap().status.code(), Some(77));
    assert!(text(&read.env("HYPERNODE_TOKEN", token).output().unwrap()).ends_with("a/y  10\n"));

    stream_goes_on_after_each_event(&port);
    follower_is_not_sent_beyond_an_unsealed_block(&port);
}

fn stream_goes_on_after_each_event(port: &Port) {
    let (mut last_id, mut got) = (String::new(), Vec::new());
    for _ in 0..8 {
        let mut stream = port
            .open("GET /v1/stream?from=1&prefix=a/", &format!("{}{last_id}", port.writer), "")
            .2;
        let (id, content) = event(&mut stream).unwrap();
        last_id = format!("Last-Event-ID: {id}\r\n");
        got.push(content);
    }
    assert_eq!(got, [0, 1, 3, 4, 6, 7, 9, 10]);

    let mut stream = port.open("GET /v1/stream", &bearer(&port.net, &["reader"]), "").2;
    port.write("b", 12, "");
    assert_eq!(event(&mut stream).unwrap().1, 12);
    text(&port.net.on("anna", &["token", "revoke", "reader"]));
    port.write("b", 13, "");
    assert_eq!(event(&mut stream), None, "the stream ends with its token");
}

fn follower_is_not_sent_beyond_an_unsealed_block(port: &Port) {
    let found = |query: &str| port.ask(&format!("GET /v1/records?{query}"), "").1;
    wait_for("two unsealed records in one block", || {
        let number = [14, 15].map(|content| port.write("c", content, ""))[1]["number"].clone();
        let newest = wait_for("their block", || {
            Some(found("last=1")).filter(|it| it["records"][0]["number"] == number)
        });
        let record = &newest["records"][0];
        assert!(
            record["sealed"] == true || newest["follow_from"].as_u64() <= record["height"].as_u64(),
            "{newest}"
        );
        (record["sealed"] == false && newest["skip"] == 1).then_some(())
    });
}

#[test]
fn history_of_the_present_hour_outlives_a_restart() {
    let mut net = RunningFriends::running(&["anna"]);
    let seconds = |net: &RunningFriends| -> u64 {
        let history = net.ask("anna", &["status", "--history"]);
        history["hours"]
            .as_array()
            .unwrap()
            .iter()
            .map(|hour| hour["seconds"].as_u64().unwrap())
            .sum()
    };
    let before = wait_for("a sample", || Some(seconds(&net)).filter(|it| *it > 0));
    net.stop("anna");
    net.start("anna");
    net.wait_until_healthy("anna");
    assert!(seconds(&net) >= before);
    assert!(text(&net.on("anna", &["status", "--history"])).contains(" MB"));
}
