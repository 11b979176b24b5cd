//! Large values through a server: their limits, many at once, and the room that they leave behind.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "servers and clients are threads")]

#[path = "memory/network.rs"]
mod network;

use ct_codecs::{Base64, Encoder};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hypernode_kv::messages::PutRequest;
use hypernode_runner::http::Server;
use network::{Member, Rules};
use prost::Message;
use serde_json::{Value, json};
use smol::net::TcpStream;
use smol_hyper::rt::FuturesIo;

/// The longest value that etcd takes with a key of one byte.
const VALUE_BYTES_MAX: usize = 1_572_840;

fn ask(member: &Member, path: &str, body: Option<String>) -> (u16, Value) {
    let request = if body.is_some() { Request::post(path) } else { Request::get(path) };
    let server = Server::Tcp(member.address.to_string(), None);
    let (status, answer) =
        smol::block_on(server.fetch((request, body.unwrap_or_default().into()))).unwrap();
    (status.as_u16(), serde_json::from_slice(&answer).unwrap())
}

/// Puts so many zeros with etcd's JSON API.
fn put(member: &Member, key: &str, bytes: usize) -> (u16, Value) {
    let value = "AAAA".repeat(bytes / 3) + ["", "AA==", "AAA="][bytes % 3];
    let body = json!({ "key": Base64::encode_to_string(key).unwrap(), "value": value });
    ask(member, "/v3/kv/put", Some(body.to_string()))
}

#[derive(Clone)]
struct Spawner;

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Spawner {
    fn execute(&self, task: F) {
        smol::spawn(task).detach();
    }
}

/// Sends gRPC messages to methods of `KV`, all at once and on one connection. Returns the status
/// and the message of each.
fn call_at_once(member: &Member, calls: Vec<(&str, Vec<u8>)>) -> Vec<String> {
    let stream = FuturesIo::new(smol::block_on(TcpStream::connect(member.address)).unwrap());
    let (mut sender, connection) = smol::block_on(http2::handshake(Spawner, stream)).unwrap();
    let _connection = smol::spawn(connection);
    let send = |(method, message): (&str, Vec<u8>)| {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        let body = Full::new(Bytes::from([&[0], &length[..], &message].concat()));
        let request = Request::post(format!("http://localhost/etcdserverpb.KV/{method}"));
        let request = request.header("content-type", "application/grpc").body(body).unwrap();
        let response = sender.send_request(request);
        smol::spawn(async {
            let (head, body) = response.await.unwrap().into_parts();
            let body = body.collect().await.unwrap();
            // A refusal has no body, and its status is in the head.
            let field = |name| body.trailers().unwrap_or(&head.headers)[name].to_str().unwrap();
            format!("{} {}", field("grpc-status"), field("grpc-message"))
        })
    };
    let tasks: Vec<_> = calls.into_iter().map(send).collect();
    tasks.into_iter().map(smol::block_on).collect()
}

fn grpc_put(bytes: usize) -> (&'static str, Vec<u8>) {
    let put = PutRequest { key: b"k".into(), value: vec![0; bytes], ..PutRequest::default() };
    ("Put", put.encode_to_vec())
}

#[test]
fn writes_that_wait_for_memory_do_not_block_their_connection() {
    let [member] = network::start(Rules::AfterSwitch);
    assert_eq!(call_at_once(&member, vec![grpc_put(500_000); 40]), ["0 "; 40]);
}

#[test]
fn grpc_has_the_limits_and_the_errors_of_etcd() {
    let [member] = network::start(Rules::AfterSwitch);
    let mut calls = Vec::from([VALUE_BYTES_MAX, VALUE_BYTES_MAX + 1, 2_200_000].map(grpc_put));
    // The decoder would fail at the last byte, and give another reason.
    calls.push(("Txn", [[0x12, 0].repeat(900_000), vec![0xff]].concat()));
    let expected = [
        "0 ",
        "3 etcdserver: request is too large",
        "8 grpc: received message larger than max (2200008 vs. 2097152)",
        "3 etcdserver: too many operations in txn request",
    ];
    assert_eq!(call_at_once(&member, calls), expected);
}

#[test]
fn write_has_the_limits_and_the_errors_of_etcd() {
    let [member] = network::start(Rules::AfterSwitch);
    assert_eq!(put(&member, "k", VALUE_BYTES_MAX).0, 200);
    let error = |bytes| {
        let (status, answer) = put(&member, "k", bytes);
        format!("{status} {} {}", answer["code"], answer["message"].as_str().unwrap())
    };
    assert_eq!(error(VALUE_BYTES_MAX + 1), "400 3 etcdserver: request is too large");
    let larger = "429 8 grpc: received message larger than max";
    assert_eq!(error(2_200_000), format!("{larger} (2200008 vs. 2097152)"));
    assert!(error(9_000_000).starts_with(larger));
    let steps = format!("{{\"success\": [{}{{}}]}}", "{},".repeat(900_000));
    for path in ["/v3/kv/txn", "/v1/kv/txn"] {
        assert!(
            ask(&member, path, Some(steps.clone())).1.to_string().contains("too many operations")
        );
    }
}

#[test]
fn large_write_before_the_switch_is_refused_with_the_reason() {
    let [member] = network::start(Rules::BeforeSwitch);
    let (status, answer) = put(&member, "k", 50_000);
    assert!(status == 400 && answer.to_string().contains("rules of version 0.3"), "{answer}");
    assert_eq!(put(&member, "k", 45_000).0, 200);
}

#[test]
fn large_writes_at_once_all_arrive_and_are_read_in_pages() {
    let [anna, ben] = network::start(Rules::AfterSwitch);
    std::thread::scope(|scope| {
        for (number, member) in (0..8).zip([&anna, &anna, &anna, &ben].into_iter().cycle()) {
            scope.spawn(move || assert_eq!(put(member, &format!("k{number}"), 1_500_000).0, 200));
        }
    });
    let (mut from, mut revision) = (Some("k".to_owned()), 2);
    for number in 0..8 {
        let page = ask(&ben, &format!("/v1/kv?prefix=k&from={}", from.unwrap()), None).1;
        assert_eq!(page["keys"][0]["key"], format!("k{number}"));
        assert_eq!(page["keys"][0]["value_base64"].as_str().unwrap().len(), 2_000_000);
        from = page["next"].as_str().map(str::to_owned);
        let changes = ask(&ben, &format!("/v1/kv/changes?from={revision}"), None).1;
        assert_eq!(changes["changes"][0]["revision"], revision);
        revision = changes["next"].as_i64().unwrap();
    }
    assert_eq!((from, revision), (None, 10));
}

#[test]
fn defragmenting_shrinks_the_file_and_keeps_the_keys() {
    let [member] = network::start(Rules::AfterSwitch);
    let post = |path: &str, body: Value| {
        let (status, answer) = ask(&member, &format!("/v3/{path}"), Some(body.to_string()));
        assert_eq!(status, 200, "{answer}");
        answer
    };
    let file_bytes = || {
        post("maintenance/status", json!({}))["dbSize"].as_str().unwrap().parse::<u64>().unwrap()
    };
    (0..6).for_each(|_| assert_eq!(put(&member, "k", 1_000_000).0, 200));
    put(&member, "k", 3);
    post("kv/compaction", json!({ "revision": 8 }));
    assert!(file_bytes() > 6_000_000);
    post("maintenance/defragment", json!({}));
    assert!(file_bytes() < 200_000);
    assert_eq!(put(&member, "l", 100_000).1["header"]["revision"], "9");
    assert_eq!(ask(&member, "/v1/kv?key=k", None).1["keys"][0]["value"], "\0\0\0");
}
