//! Many leases on one stream, as etcd's Go client keeps them alive.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "servers are threads")]

#[path = "memory/network.rs"]
mod network;

use hyper::Request;
use hypernode_runner::http::Server;
use serde_json::{Deserializer, Value, json};

#[test]
fn keep_alives_of_one_stream_share_records_and_each_gets_its_answer() {
    let [member] = network::start(network::Rules::AfterSwitch);
    let server = Server::Tcp(member.address.to_string(), None);
    let post = |path: &str, body: String| {
        smol::block_on(server.fetch((Request::post(path), body.into()))).unwrap().1
    };
    for id in 1..=50 {
        post("/v3/lease/grant", json!({ "ID": id, "TTL": 600 }).to_string());
    }
    member.slow_down();
    let ids = || (1..=51).cycle().take(3 * 51);
    let answers =
        post("/v3/lease/keepalive", ids().map(|id| json!({ "ID": id }).to_string()).collect());
    let answers = Deserializer::from_slice(&answers).into_iter::<Value>().map(Result::unwrap);
    let mut answers: Vec<_> =
        answers.map(|it| json!([it["result"]["ID"], it["result"]["TTL"]])).collect();
    let expected = ids().map(|id| json!([id.to_string(), (id <= 50).then_some("600")]));
    let mut expected = Vec::from_iter(expected);
    [&mut answers, &mut expected].into_iter().for_each(|list| list.sort_by_key(Value::to_string));
    assert_eq!(answers, expected);
    // One after another they would take 153 records.
    let height = smol::block_on(server.fetch((Request::get("/v1/kv/epoch"), "".into()))).unwrap().1;
    assert!(serde_json::from_slice::<Value>(&height).unwrap()["height"].as_u64() < Some(50 + 51));
}
