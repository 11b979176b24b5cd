//! The API through the client of the commands: good and bad requests.

use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;

use hyper::header::RETRY_AFTER;
use hypernode_core::contract::tables::{Batch, Table};
use hypernode_core::finality::halt::{HaltReason, HaltRecord};
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::block::genesis;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Round, SealIndex, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::tx::{Body as TxBody, Tx};
use hypernode_core::types::{codec, hex};
use serde_json::Value;

use super::*;
use crate::engine::EngineParts;
use crate::engine::tests::parts;
use crate::http::client;

/// The API's view of a node that is opened from `parts`.
pub(super) fn context(parts: EngineParts, submissions: Sender<Submission>) -> ApiContext {
    let clock = Rc::new(SystemClock::start());
    let engine = Rc::new(RefCell::new(Engine::open(parts, clock.now()).expect("it opens")));
    ApiContext { engine, clock, refused: FailedConnections::default(), submissions }
}

/// Serves the API, answering each submission with the next of `answers`, while a client in a thread
/// of its own asks.
fn serve<T: Send + 'static>(
    answers: Vec<Option<Answer>>,
    client: impl FnOnce(&Path) -> T + Send + 'static,
) -> T {
    serve_with(&Batch::default(), answers, client)
}

fn serve_with<T: Send + 'static>(
    batch: &Batch,
    answers: Vec<Option<Answer>>,
    client: impl FnOnce(&Path) -> T + Send + 'static,
) -> T {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("api.sock");
    let executor = Rc::new(LocalExecutor::new());
    let (submissions, submitted) = smol::channel::bounded::<Submission>(1);
    let mut parts = parts(dir.path(), dir.path());
    parts.store.persist(batch.clone()).expect("there is room");
    let listener = bind(&path).expect("the directory is ours");
    let mode = std::fs::metadata(&path).expect("it is made").permissions().mode();
    assert_eq!(mode & 0o777, 0o660);
    let api = Api::start(&executor, listener, &path, context(parts, submissions));
    let core = executor.spawn(async move {
        for answer in answers {
            let submission = submitted.recv().await.expect("the API lives");
            if let Some(answer) = answer {
                submission.answer.send(answer).await.expect("the client waits");
            }
        }
    });
    let (done, result) = smol::channel::bounded(1);
    let socket = path.clone();
    #[allow(clippy::disallowed_methods, reason = "commands are other processes and block")]
    let thread = std::thread::spawn(move || done.send_blocking(client(&socket)));
    let result = smol::block_on(executor.run(async {
        let result = result.recv().await;
        api.stop().await;
        drop(core);
        result
    }));
    assert!(!path.exists(), "the socket goes with the API");
    thread.join().expect("the client does not panic").expect("we wait for it");
    result.expect("the client answers")
}

/// The status and the JSON of an answer.
fn parse(answer: Result<client::Answer, client::ClientError>) -> (u16, Value) {
    let answer = answer.expect("it answers");
    (answer.status, serde_json::from_slice(&answer.body).expect("all answers are JSON"))
}

fn get(path: &'static str) -> (u16, Value) {
    parse(serve(Vec::new(), move |socket| client::get(socket, path)))
}

fn code(of: &Value) -> &str {
    for field in ["message", "action"] {
        assert!(of["error"][field].as_str().is_some_and(|text| !text.is_empty()), "{of}");
    }
    of["error"]["code"].as_str().expect("errors have a code")
}

fn tx() -> Tx {
    let body = TxBody::Heartbeat { version: 1, commitment: Hash::default(), seal_tag: 1 };
    let key = SecretKey::from_seed([1; 32]);
    Tx::sign(Round(1), body, &key, &Network::test(), &Verifier::default())
}

fn post(answers: Vec<Option<Answer>>, body: impl Into<Vec<u8>>) -> (u16, Value) {
    let body = body.into();
    parse(serve(answers, move |socket| client::post(socket, "/v1/txs", None, &body)))
}

#[test]
fn invalid_request_is_answered_with_its_error() {
    for (path, status, is) in [
        ("/page/nothing", 404, "not_found"),
        ("/v1/nothing", 404, "not_found"),
        ("/v1/txs", 405, "method_not_allowed"),
        ("/v1/blocks/1", 404, "not_found"),
        ("/v1/blocks/18446744073709551615", 404, "not_found"),
        ("/v1/blocks/18446744073709551616", 400, "bad_height"),
        ("/v1/blocks/+1", 400, "bad_height"),
        ("/v1/blocks/", 400, "bad_height"),
        ("/v1/blocks/1?x=1", 400, "bad_query"),
        ("/v1/headers?start=-1", 400, "bad_query"),
        ("/v1/headers?start=1&start=2", 400, "bad_query"),
        ("/v1/headers?count=513", 400, "bad_query"),
        ("/v1/headers?count=0", 400, "bad_query"),
        ("/v1/mempool?limit=10001", 400, "bad_query"),
        ("/v1/blocks/recent?count=257", 400, "bad_query"),
        ("/v1/seals/1", 404, "not_found"),
        ("/v1/seals/18446744073709551615", 404, "not_found"),
        ("/v1/seals/18446744073709551616", 400, "bad_index"),
        ("/v1/seals/-1", 400, "bad_index"),
        ("/v1/seals/", 400, "bad_index"),
        ("/v1/seals/newest", 400, "bad_index"),
        ("/v1/seals/latest?index=1", 400, "bad_query"),
        ("/v1/blocks?count=65", 400, "bad_query"),
        ("/v1/blocks?height=1", 400, "bad_query"),
        ("/v1/round?round=-1", 400, "bad_query"),
        ("/v1/round?slot=1", 400, "bad_query"),
        ("/v1/round?round=18446744073709551615", 404, "not_found"),
        ("/v1/addresses/", 400, "length"),
        ("/v1/addresses/x?to=1", 400, "bad_query"),
        ("/v1/txs/", 400, "bad_id"),
        ("/v1/txs/00", 400, "bad_id"),
        ("/v1/checkpoint", 400, "bad_query"),
        ("/v1/checkpoint?round=1", 400, "bad_query"),
        ("/v1/checkpoint?round=1&seen_since=0&x=1", 400, "bad_query"),
        ("/v1/checkpoint?round=1&seen_since=0", 404, "not_found"),
        ("/v1/checkpoint?round=18446744073709551615&seen_since=0", 404, "not_found"),
    ] {
        let (found, json) = get(path);
        assert_eq!((found, code(&json)), (status, is), "{path}");
    }
    for path in ["/v1/status", "/v1/seals/1"] {
        let answer = serve(Vec::new(), move |socket| client::post(socket, path, None, b""));
        assert_eq!(answer.expect("it answers").status, 405, "{path}");
    }
}

#[test]
fn genesis_is_answered_as_block_with_height_and_hash_only() {
    let (status, json) = get("/v1/blocks/0");
    assert_eq!((status, &json["schema"]), (200, &Value::from("hypernode.block/1")));
    let hash = genesis(&Network::test()).hash;
    assert_eq!((&json["height"], &json["hash"]), (&Value::from(0), &Value::from(hash.to_string())));
    assert!(json["forger"].is_null());
    let (status, json) = get("/v1/headers?start=0&count=512");
    assert_eq!((status, json["headers"].as_array().map(Vec::len)), (200, Some(1)));
    let (status, json) = get("/v1/headers?start=18446744073709551615");
    assert_eq!((status, json["headers"].as_array().map(Vec::len)), (200, Some(0)));
}

#[test]
fn round_without_blocks_has_slots_that_were_missed() {
    let (status, json) = get("/v1/round?round=0");
    assert_eq!((status, &json["schema"]), (200, &Value::from("hypernode.round/1")));
    let clock = Network::test().clock;
    let slots = json["slots"].as_array().expect("slots");
    assert_eq!(slots.len(), clock.slots as usize);
    assert!(slots.iter().all(|slot| slot["state"] == "missed" && slot["height"].is_null()));
    assert_eq!((&json["missed"], &json["blocks"]), (&clock.slots.into(), &0.into()));
    assert_eq!((&json["drawn_from"], &json["sealed"]), (&0.into(), &false.into()));
}

#[test]
fn unknown_message_is_not_found_and_searched_range_is_told() {
    let path = format!("/v1/txs/{}?from=5", "00".repeat(32));
    let (status, json) = get(path.leak());
    assert_eq!((status, &json["found"], &json["next"]), (200, &Value::Null, &Value::Null));
    assert_eq!((&json["from"], &json["to"]), (&5.into(), &4.into()));
    let address = Network::test().address_of(&SecretKey::from_seed([1; 32]).public());
    let (status, json) = get(format!("/v1/addresses/{address}").leak());
    assert_eq!((status, &json["address"]), (200, &address.to_string().into()));
    assert_eq!((&json["registered"], &json["active"]), (&Value::Null, &false.into()));
    assert_eq!((&json["from"], &json["to"], &json["next"]), (&1.into(), &0.into(), &Value::Null));
}

#[test]
fn seal_0_is_genesis() {
    let (status, latest) = get("/v1/seals/latest");
    assert_eq!((status, &latest["schema"]), (200, &Value::from("hypernode.seal/1")));
    let hash = hypernode_core::types::block::genesis(&Network::test()).hash;
    assert_eq!((&latest["index"], &latest["block"]), (&0.into(), &hash.to_string().into()));
    assert!(latest["certificate"].is_null());
    assert_eq!(get("/v1/seals/0"), (200, latest));
}

#[test]
fn each_health_has_its_status_code() {
    use hypernode_core::report::health::Health;
    let all = [
        (Health::Healthy, 200),
        (Health::Starting, 206),
        (Health::Syncing, 206),
        (Health::Degraded, 503),
        (Health::Halted, 503),
        (Health::StorageFailed, 503),
    ];
    for (health, code) in all {
        assert_eq!(answer::status_code(health).as_u16(), code, "{health:?}");
    }
}

#[test]
fn health_is_answered_with_its_status_code_and_reasons() {
    let (status, json) = get("/health");
    assert_eq!(
        (status, &json["health"]),
        (206, &"starting".into()),
        "it knows nothing yet: {json}"
    );
    let (status, json) = get("/v1/halt");
    assert_eq!((status, &json["halted"], &json["evidence"]), (200, &false.into(), &Value::Null));

    let point = genesis(&Network::test());
    let (height, block, state) = (point.height, point.hash, Hash([1; 32]));
    let (history, registry, signers, voters) = (state, state, state, state);
    let checkpoint = Checkpoint {
        index: SealIndex(1),
        round: Round(9),
        height,
        block,
        history,
        state,
        registry,
        signers,
        voters,
    };
    let certificate = Box::new(Quorum::new(checkpoint, 0, &[]));
    let reason = HaltReason::State { certificate, ours: Hash([2; 32]) };
    let record = HaltRecord { at: Timestamp(5), reason, voters: vec![] };
    let entry = ((Table::Halt, b"halt".to_vec()), Some(codec::encode(&record)));
    let batch = Batch([entry].into());
    let paths = ["/health", "/v1/halt", "/v1/status", "/v1/halt?x=1"];
    let ask = |path| parse(serve_with(&batch, Vec::new(), move |socket| client::get(socket, path)));
    let [(health, why), (halt, evidence), (status, shown), (bad, error)] = paths.map(ask);
    assert_eq!((health, &why["health"]), (503, &"halted".into()));
    let reason = &why["reasons"][0];
    assert_eq!(reason["code"], "halted");
    assert!(reason["text"].as_str().is_some_and(|text| text.contains("seal 1")), "{why}");
    assert_eq!((halt, &evidence["evidence"]["code"]), (200, &"state_differs".into()));
    assert_eq!(evidence["evidence"]["state"], "02".repeat(32));
    assert_eq!((status, &shown["health"]), (200, &"halted".into()));
    assert_eq!(shown["halt"]["index"], 1);
    assert_eq!((bad, code(&error)), (400, "bad_query"));
}

#[test]
fn submitted_message_is_answered_by_the_core() {
    let text = hex::encode(&codec::encode(&tx()));
    let accepted = Answer::Submitted(Ok(tx().id()));
    let (status, json) = post(vec![Some(accepted)], format!(" {text}\n"));
    assert_eq!((status, &json["id"]), (200, &Value::from(tx().id().to_string())));
    let accepted = Answer::Submitted(Ok(tx().id()));
    assert_eq!(post(vec![Some(accepted)], format!("\"{text}\"")).0, 200);
    let refused = Answer::Submitted(Err(Refusal::Unregistered));
    let (status, json) = post(vec![Some(refused)], text.clone());
    assert_eq!((status, code(&json)), (422, "unregistered"));
    let (status, json) = post(vec![None], text);
    assert_eq!((status, code(&json)), (503, "storage_failed"), "no answer is no success");
}

#[test]
fn undecodable_message_is_refused_before_the_core() {
    let text = hex::encode(&codec::encode(&tx()));
    for (body, status, is) in [
        (String::new(), 400, "bad_tx"),
        ("no hex".to_owned(), 400, "bad_hex"),
        (text[1..].to_owned(), 400, "bad_hex"),
        (text[2..].to_owned(), 400, "bad_tx"),
        (format!("{text}00"), 400, "bad_tx"),
        ("0".repeat(BODY_BYTES_MAX), 400, "bad_tx"),
        ("0".repeat(BODY_BYTES_MAX + 1), 413, "too_large"),
        ("0".repeat(8 * 1024 * 1024), 413, "too_large"),
    ] {
        let length = body.len();
        let (found, json) = post(Vec::new(), body);
        assert_eq!((found, code(&json)), (status, is), "{length} bytes");
    }
}

#[test]
fn body_that_announces_a_terabyte_is_refused_by_each_route_before_it_arrives() {
    let paths = route::all(&[]).filter(|route| route.method == "POST").map(|route| route.path);
    let paths = Vec::from_iter(paths);
    serve(Vec::new(), move |socket| {
        for path in paths {
            let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
            let head = format!("POST {path} HTTP/1.1\r\ncontent-length: {}\r\n\r\n", 1_u64 << 40);
            stream.write_all(head.as_bytes()).expect("it reads");
            let answer = std::io::read_to_string(stream).expect("text");
            assert!(answer.starts_with("HTTP/1.1 413"), "{path}: {answer}");
        }
    });
}

#[test]
fn health_stream_is_served_when_other_streams_have_taken_all_their_places() {
    let statuses = serve(Vec::new(), |socket| {
        let open = |path: &str| {
            let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
            write!(stream, "GET {path} HTTP/1.1\r\n\r\n").expect("it reads");
            let mut start = [0; 12];
            stream.read_exact(&mut start).expect("it answers");
            (stream, String::from_utf8_lossy(&start[9..]).into_owned())
        };
        let _streams = Vec::from_iter((0..260).map(|_| open("/v1/stream")));
        [open("/v1/stream").1, open("/v1/health/stream").1]
    });
    assert_eq!(statuses, ["503", "200"]);
}

#[test]
fn head_is_answered_like_get_without_the_body() {
    let [get, head] = ["GET", "HEAD"].map(|method| {
        serve(Vec::new(), move |socket| {
            let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
            write!(stream, "{method} /v1/seals/0 HTTP/1.0\r\n\r\n").expect("it reads");
            std::io::read_to_string(stream).expect("text")
        })
    });
    let length =
        format!("content-length: {}\r\n", get.split_once("\r\n\r\n").expect("a head").1.len());
    assert!(
        head.contains(" 200 ") && head.contains(&length) && head.ends_with("\r\n\r\n"),
        "{head}"
    );
}

#[test]
fn page_with_a_slash_at_the_end_leads_to_the_page() {
    let answer = serve(Vec::new(), move |socket| {
        let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
        write!(stream, "GET /masternodes/?from=chat HTTP/1.0\r\n\r\n").expect("it reads");
        std::io::read_to_string(stream).expect("text")
    });

    assert!(answer.contains(" 301 "), "{answer}");
    assert!(answer.contains("location: ../masternodes\r\n"), "{answer}");
}

#[test]
fn public_list_that_is_off_is_a_page_for_people_and_an_error_for_programs() {
    let page = serve(Vec::new(), |socket| {
        let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
        write!(stream, "GET /masternodes HTTP/1.0\r\n\r\n").expect("it reads");
        std::io::read_to_string(stream).expect("text")
    });
    let (status, figures) = get("/overview/masternodes");

    assert!(page.contains(" 404 ") && page.contains("content-type: text/html"), "{page}");
    assert_eq!((status, code(&figures)), (404, "not_found"));
}

#[test]
fn time_to_wait_is_in_a_header_too() {
    let error = ApiError { retry_after: Some(7), ..ApiError::not_found("nothing") };
    assert_eq!(exchange::error_response(&error).headers()[RETRY_AFTER], "7");
}

#[test]
fn endless_request_head_is_refused() {
    let answer = serve(Vec::new(), |socket| {
        let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
        let head = format!("GET /health HTTP/1.1\r\nx: {}", "y".repeat(HEAD_BYTES_MAX));
        stream.write_all(head.as_bytes()).expect("it reads");
        let mut answer = Vec::new();
        // The end may be a reset, since not all was read; the answer comes before it.
        let _ = stream.read_to_end(&mut answer);
        answer
    });
    assert!(answer.starts_with(b"HTTP/1.1 431"), "{}", String::from_utf8_lossy(&answer));
}

#[test]
fn silent_clients_do_not_block_others() {
    let status = serve(Vec::new(), |socket| {
        let connect = |_| std::os::unix::net::UnixStream::connect(socket);
        let idle: Result<Vec<_>, _> = (0..CONNECTIONS_MAX + 8).map(connect).collect();
        let answer = client::get(socket, "/health").map(|answer| answer.status);
        idle.map(|idle| (idle.len(), answer.ok()))
    });
    assert_eq!(status.expect("it accepts them"), (CONNECTIONS_MAX + 8, Some(206)));
}

#[test]
fn socket_in_use_or_other_file_is_not_replaced() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let long = dir.path().join("x".repeat(120));
    assert!(matches!(bind(&long), Err(SocketError::TooLong { .. })));
    let file = dir.path().join("file");
    std::fs::write(&file, "kept").expect("the directory is ours");
    assert!(matches!(bind(&file), Err(SocketError::NoSocket { .. })));
    assert_eq!(std::fs::read(&file).expect("it is there"), b"kept");
    let path = dir.path().join("api.sock");
    let listener = bind(&path).expect("there is none yet");
    assert!(matches!(bind(&path), Err(SocketError::InUse { .. })));
    drop(listener);
    bind(&path).expect("the one there is a leftover");
}

#[test]
fn request_is_refused_at_once_when_the_core_is_gone() {
    let dir = tempfile::tempdir().unwrap();
    let (submissions, submitted) = smol::channel::bounded(1);
    drop(submitted);
    let context = context(parts(dir.path(), dir.path()), submissions);

    let request = hypernode_core::contract::event::Request::Submit(Box::new(tx()));
    let answer = smol::block_on(smol::future::poll_once(answer::ask_core(&context, request)));
    std::assert_matches!(answer, Some(Err(_)));
}
