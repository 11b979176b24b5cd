//! What the server does beside keys and values: without a quorum, at its limits, with clients that
//! wait for each other, and for tools that ask about its health.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "servers are threads")]

#[path = "memory/network.rs"]
mod network;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use ct_codecs::{Base64, Encoder};
use network::{Member, Rules};
use serde_json::{Value, json};

const NEEDS_LEADER: &str = "Grpc-Metadata-Hasleader: true\r\n";

/// A request in HTTP/1.0, whose answers come without chunks. Its body can be sent in parts.
struct Call {
    stream: BufReader<TcpStream>,
    status: Option<u16>,
}

impl Call {
    fn open(member: &Member, request: &str, headers: &str, body_bytes: usize) -> Call {
        let mut stream = TcpStream::connect(member.address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        write!(stream, "{request} HTTP/1.0\r\n{headers}Content-Length: {body_bytes}\r\n\r\n")
            .unwrap();
        Call { stream: BufReader::new(stream), status: None }
    }

    fn post(member: &Member, path: &str, headers: &str, body: &Value) -> Call {
        let mut call = Call::open(member, &format!("POST {path}"), headers, body.to_string().len());
        call.send(body);
        call
    }

    fn send(&mut self, message: &Value) {
        self.stream.get_mut().write_all(message.to_string().as_bytes()).unwrap();
    }

    fn line(&mut self) -> String {
        let mut lines = self.stream.by_ref().lines().map(Result::unwrap);
        if self.status.is_none() {
            self.status = Some(lines.next().unwrap()[9..12].parse().unwrap());
            lines.find(String::is_empty).unwrap();
        }
        lines.next().unwrap()
    }

    fn next(&mut self) -> Value {
        let mut message: Value = serde_json::from_str(&self.line()).unwrap();
        message.get_mut("result").map(Value::take).unwrap_or(message)
    }
}

fn ask(member: &Member, method: &str, body: Value) -> Value {
    Call::post(member, &format!("/v3/{method}"), "", &body).next()
}

fn get(member: &Member, path: &str) -> (u16, String) {
    let mut call = Call::open(member, &format!("GET {path}"), "", 0);
    let body = call.line();
    (call.status.unwrap(), body)
}

fn base64(text: impl AsRef<[u8]>) -> String {
    Base64::encode_to_string(text).unwrap()
}

fn put(member: &Member, key: &str, value: &str) -> Value {
    ask(member, "kv/put", json!({ "key": base64(key), "value": base64(value) }))
}

/// Opens a watch on all keys, with these further fields. More requests can be sent on it.
fn watch(member: &Member, headers: &str, mut request: Value) -> Call {
    (request["key"], request["range_end"]) = (base64([0]).into(), base64([0]).into());
    let mut call = Call::open(member, "POST /v3/watch", headers, 1 << 20);
    call.send(&json!({ "create_request": request }));
    assert_eq!(call.next()["created"], true);
    call
}

#[test]
fn member_without_a_quorum_says_so_and_answers_what_needs_none() {
    let [member] = network::start(Rules::AfterSwitch);
    put(&member, "door", "open");
    assert_eq!(get(&member, "/health"), (200, r#"{"health":"true","reason":""}"#.to_owned()));
    assert_eq!(ask(&member, "maintenance/status", json!({}))["leader"], "1");
    let (mut strict, mut patient) =
        (watch(&member, NEEDS_LEADER, json!({})), watch(&member, "", json!({})));

    member.set_quorum(false);
    let interrupted = put(&member, "door", "under way");
    assert_eq!(interrupted["code"], 14);
    assert!(interrupted["message"].as_str().unwrap().contains("timed out"), "{interrupted}");
    let (door, no_leader) = (json!({ "key": base64("door") }), "etcdserver: no leader");
    assert_eq!(strict.next()["message"], no_leader);
    assert_eq!(put(&member, "door", "refused")["message"], no_leader);
    assert_eq!(ask(&member, "kv/range", door.clone())["message"], no_leader);
    let stale = json!({ "key": base64("door"), "serializable": true });
    assert_eq!(ask(&member, "kv/range", stale.clone())["count"], "1");
    assert_eq!(
        Call::post(&member, "/v3/kv/range", NEEDS_LEADER, &stale).next()["message"],
        no_leader
    );
    let status = ask(&member, "maintenance/status", json!({}));
    assert_eq!(
        (&status["leader"], &status["errors"]),
        (&Value::Null, &json!([no_leader, "two voters are off"]))
    );
    let paths = ["/health", "/readyz", "/health?serializable=true", "/livez"];
    assert_eq!(paths.map(|path| get(&member, path).0), [503, 503, 200, 200]);
    let failed = "[-]linearizable_read failed: RAFT NO LEADER".to_owned();
    assert_eq!(get(&member, "/readyz/linearizable_read"), (503, failed));
    let paths = ["/readyz/serializable_read", "/readyz?exclude=linearizable_read"];
    assert_eq!(paths.map(|path| get(&member, path).0), [200, 200]);
    assert!(get(&member, "/v1/kv?key=door").1.contains("too few voters answer"));

    member.set_quorum(true);
    put(&member, "door", "shut");
    let mut values = Vec::new();
    while values.len() < 2 {
        let events = patient.next()["events"].take();
        values.extend(events.as_array().unwrap().iter().map(|it| it["kv"]["value"].clone()));
    }
    assert_eq!(values, ["under way", "shut"].map(base64), "a refused write has no effect");
}

#[test]
fn progress_comes_after_the_events_that_it_covers_and_never_before_the_start() {
    let [member] = network::start(Rules::AfterSwitch);
    // More history than one read takes, so the watch is behind when the request comes.
    let value = "v".repeat(40_000);
    (0..60).for_each(|number| _ = put(&member, &number.to_string(), &value));
    let progress = json!({ "progress_request": {} });
    let mut behind = watch(&member, "", json!({ "start_revision": 2 }));
    behind.send(&progress);
    let mut events = 0;
    let notice = loop {
        let message = behind.next();
        let Some(more) = message["events"].as_array() else { break message };
        events += more.len();
    };
    assert_eq!(
        (events, &notice["header"]["revision"], &notice["watch_id"]),
        (60, &json!("61"), &json!("-1"))
    );

    let mut ahead = watch(&member, "", json!({ "start_revision": 63 }));
    ahead.send(&progress);
    ahead.send(&json!({ "cancel_request": {} }));
    assert_eq!(ahead.next()["canceled"], true);
}

#[test]
fn large_revision_comes_in_fragments_only_to_a_watch_that_asked() {
    let [member] = network::start(Rules::AfterSwitch);
    let value = "v".repeat(40_000);
    (0..60).for_each(|number| _ = put(&member, &number.to_string(), &value));
    let mut whole = watch(&member, "", json!({ "prev_kv": true }));
    let mut split = watch(&member, "", json!({ "prev_kv": true, "fragment": true }));
    ask(&member, "kv/deleterange", json!({ "key": base64([0]), "range_end": base64([0]) }));
    let shape = |it: Value| (it["events"].as_array().unwrap().len(), it["fragment"] == true);
    assert_eq!(shape(whole.next()), (60, false));
    assert_eq!([split.next(), split.next()].map(shape), [(39, true), (21, false)]);
}

#[test]
fn members_have_one_hash_for_a_revision_and_no_alarm() {
    let [first, second] = network::start(Rules::AfterSwitch);
    let step = |number: u32| json!({ "request_put": { "key": base64(number.to_string()) } });
    // More keys than the hash reads at once.
    for hundred in 0..11 {
        let steps = Vec::from_iter((100 * hundred..100 * (hundred + 1)).map(step));
        ask(&first, "kv/txn", json!({ "success": steps }));
    }
    let hash =
        |member, revision| ask(member, "maintenance/hashkv", json!({ "revision": revision }));
    let before = hash(&first, 0);
    assert_eq!(
        (&before["hash_revision"], &before["compact_revision"]),
        (&json!("12"), &json!("-1"))
    );
    put(&second, "999", "the last key");
    assert_eq!(hash(&second, 12)["hash"], before["hash"]);
    assert_ne!(hash(&second, 13)["hash"], before["hash"]);
    ask(&second, "kv/compaction", json!({ "revision": 13 }));
    assert_eq!(hash(&second, 0)["compact_revision"], "13");
    assert_eq!(hash(&second, 12)["code"], 11);

    let alarms = ask(&first, "maintenance/alarm", json!({ "action": "GET" }));
    assert!(alarms["header"].is_object() && alarms["alarms"].is_null(), "{alarms}");
    let snapshot = ask(&first, "maintenance/snapshot", json!({}));
    assert!(snapshot["message"].as_str().unwrap().contains("hypernode db export"));
}

#[test]
fn candidates_lead_in_turn_and_one_that_gives_up_leaves_the_queue() {
    let [first, second] = network::start(Rules::AfterSwitch);
    let mut changes = watch(&first, "", json!({}));
    let mut observer =
        Call::post(&second, "/v3/election/observe", "", &json!({ "name": base64("chief") }));
    let mut next_change = || changes.next()["events"][0].take();
    let mut campaign = |member, lease: u32, name: &str| {
        ask(member, "lease/grant", json!({ "ID": lease, "TTL": 600 }));
        let request = json!({ "name": base64("chief"), "lease": lease, "value": base64(name) });
        let call = Call::post(member, "/v3/election/campaign", "", &request);
        assert_eq!(next_change()["kv"]["value"], base64(name));
        call
    };
    let leader = campaign(&first, 1, "anna").next()["leader"].take();
    assert_eq!(observer.next()["kv"]["value"], base64("anna"));
    let (ben, mut cleo, mut dora) =
        (campaign(&second, 2, "ben"), campaign(&second, 3, "cleo"), campaign(&first, 4, "dora"));
    drop(ben);
    let left = next_change();
    assert_eq!((&left["type"], &left["kv"]["key"]), (&json!("DELETE"), &json!(base64("chief/2"))));
    ask(&first, "lease/revoke", json!({ "ID": 4 }));
    ask(&first, "election/proclaim", json!({ "leader": leader, "value": base64("still anna") }));
    let resigned = ask(&first, "election/resign", json!({ "leader": leader }));

    let won = cleo.next();
    assert_eq!(won["header"]["revision"], resigned["header"]["revision"], "it has waited for anna");
    let seen = [observer.next(), observer.next()].map(|mut it| it["kv"]["value"].take());
    assert_eq!(seen, ["still anna", "cleo"].map(base64));
    ask(&first, "election/resign", json!({ "leader": won["leader"] }));
    assert_eq!(dora.next()["message"], "mutex: session is expired");
}

#[test]
fn connection_beyond_the_limit_is_told_so() {
    let [member] = network::start(Rules::AfterSwitch);
    let _open =
        Vec::from_iter((0..network::CONNECTIONS_MAX).map(|_| watch(&member, "", json!({}))));
    let (status, body) = get(&member, "/version");
    assert!(status == 503 && body.contains("takes 100 connections"), "{status} {body}");
    assert_eq!(get(&member, "/livez").0, 200);
}
