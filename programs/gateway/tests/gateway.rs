//! A gateway in front of real servers of the store, on lines that lose requests or answers.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "servers and lines are threads")]

#[path = "../../etcd/tests/memory/network.rs"]
mod network;

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use hypernode_gateway::messages::{
    Command, PutRequest, PutResponse, Query, RangeRequest, RequestOp,
};
use hypernode_gateway::{Error, Gateway, Options, Refusal, Server, Ticket};
use prost::Message;
use smol::Timer;
use smol::future::FutureExt;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// What the lines to all members lose.
#[derive(Clone, Copy, PartialEq)]
enum Loss {
    Nothing,
    Requests,
    Answers,
    EverySecondAnswer,
}

struct Lines {
    loss: Loss,
    answers: usize,
    lost_answers: usize,
}

/// Two members, each behind a proxy that loses what `lines` says.
struct Network {
    members: [network::Member; 2],
    proxies: [SocketAddr; 2],
    lines: Arc<Mutex<Lines>>,
    directory: TempDir,
}

impl Network {
    fn start(loss: Loss) -> Network {
        Network::start_with(network::Rules::AfterSwitch, loss)
    }

    fn start_with(rules: network::Rules, loss: Loss) -> Network {
        let members = network::start(rules);
        let lines = Arc::new(Mutex::new(Lines { loss, answers: 0, lost_answers: 0 }));
        let proxies = members.each_ref().map(|it| start_proxy(it.address, lines.clone()));
        Network { members, proxies, lines, directory: tempfile::tempdir().unwrap() }
    }

    fn lose(&self, loss: Loss) {
        self.lines.lock().unwrap().loss = loss;
    }

    fn lost_answers(&self) -> usize {
        self.lines.lock().unwrap().lost_answers
    }

    fn open(&self, name: &str) -> Gateway {
        open(&self.directory.path().join(name), &self.proxies)
    }

    fn copy_directory(&self, from: &str, to: &str) {
        let [from, to] = [from, to].map(|name| self.directory.path().join(name));
        fs::create_dir(&to).unwrap();
        for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), to.join(file.file_name())).unwrap();
        }
    }

    /// What was appended to a prefix, in the order of its revisions. Both members must have the
    /// same.
    fn appended(&self, prefix: &str) -> Vec<String> {
        let range = RangeRequest {
            key: prefix.into(),
            range_end: format!("{prefix}~").into(),
            ..RangeRequest::default()
        };
        let txn = RequestOp { request_range: Some(range), ..RequestOp::default() }.into();
        let query = Query { fresh: true, txn: Some(txn), ..Query::default() };
        let [first, second] = self.members.each_ref().map(|member| {
            let reader = open(&self.directory.path().join("reader"), &[member.address]);
            let mut found = finish(reader.read(&query)).unwrap().txn.unwrap();
            found.responses.remove(0).response_range.unwrap().kvs
        });
        assert_eq!(first, second);
        first.into_iter().map(|kv| String::from_utf8(kv.value).unwrap()).collect()
    }
}

fn open(dir: &Path, members: &[SocketAddr]) -> Gateway {
    Gateway::open(options(dir, members)).unwrap()
}

fn options(dir: &Path, members: &[SocketAddr]) -> Options {
    let nodes = members.iter().map(|it| Server::Tcp(it.to_string(), None)).collect();
    let space = "default".to_owned();
    Options { dir: dir.to_owned(), nodes, space, coordinator: Vec::new() }
}

fn start_proxy(member: SocketAddr, lines: Arc<Mutex<Lines>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming() {
            let (client, lines) = (client.unwrap(), lines.clone());
            thread::spawn(move || {
                // A gateway that is closed breaks its connection.
                let _ = forward(&client, member, &lines);
                client.shutdown(Shutdown::Both)
            });
        }
    });
    address
}

/// A gateway makes one request on each connection. When the answer begins, the member has run the
/// request.
fn forward(mut client: &TcpStream, member: SocketAddr, lines: &Mutex<Lines>) -> io::Result<()> {
    if lines.lock().unwrap().loss == Loss::Requests {
        return Ok(());
    }
    let mut member = TcpStream::connect(member)?;
    let (mut from, mut to) = (client.try_clone()?, member.try_clone()?);
    thread::spawn(move || {
        let _ = io::copy(&mut from, &mut to);
        to.shutdown(Shutdown::Both)
    });
    let mut first_byte = [0];
    member.read_exact(&mut first_byte)?;
    {
        let mut lines = lines.lock().unwrap();
        lines.answers += 1;
        let is_odd = lines.answers % 2 == 1;
        if lines.loss == Loss::Answers || lines.loss == Loss::EverySecondAnswer && is_odd {
            lines.lost_answers += 1;
            return Ok(());
        }
    }
    client.write_all(&first_byte)?;
    io::copy(&mut member, &mut client).map(drop)
}

/// Fails instead of hanging, since a gateway tries for ever.
fn finish<T>(work: impl Future<Output = T>) -> T {
    smol::block_on(work.or(async {
        Timer::after(TIMEOUT).await;
        panic!("no result within {TIMEOUT:?}")
    }))
}

/// Each time that this command runs it makes a new key, so a repeat cannot hide.
fn append(gateway: &Gateway, prefix: &str, n: u64, key: Option<&str>) -> Result<Ticket, Refusal> {
    let put = PutRequest { key: prefix.into(), value: n.to_string().into(), ..Default::default() };
    finish(gateway.submit(&Command { append: Some(put), ..Command::default() }, key))
}

/// Waits until a write is final, and returns its revision.
fn revision(ticket: Result<Ticket, Refusal>) -> i64 {
    let response = finish(ticket.unwrap().result()).unwrap();
    PutResponse::decode(&response[..]).unwrap().header.unwrap().revision
}

fn texts(numbers: Range<u64>) -> Vec<String> {
    numbers.map(|it| it.to_string()).collect()
}

#[test]
fn writes_run_once_and_in_order_although_answers_are_lost() {
    let network = Network::start(Loss::EverySecondAnswer);
    let gateway = network.open("gateway");
    let mut revisions = Vec::new();
    for first in (0..50).step_by(10) {
        let tickets: Vec<_> = (first..first + 10).map(|n| append(&gateway, "a", n, None)).collect();
        revisions.extend(tickets.into_iter().map(revision));
    }
    assert!(network.lost_answers() >= 5);
    assert_eq!(revisions, Vec::from_iter(revisions[0]..revisions[0] + 50));
    assert_eq!(network.appended("a"), texts(0..50));
}

#[test]
fn two_gateways_each_keep_their_own_order() {
    let network = Network::start(Loss::EverySecondAnswer);
    let (one, other) = (network.open("one"), network.open("other"));
    let both = |n| [append(&one, "a", n, None), append(&other, "b", n, None)];
    for ticket in (0..20).flat_map(both).collect::<Vec<_>>() {
        revision(ticket);
    }
    assert_eq!([network.appended("a"), network.appended("b")], [texts(0..20), texts(0..20)]);
}

#[test]
fn writes_that_never_left_run_after_a_reopen() {
    let network = Network::start(Loss::Requests);
    let gateway = network.open("gateway");
    (0..5).for_each(|n| assert_eq!(append(&gateway, "a", n, None).unwrap().number, n));
    drop(gateway);
    assert_eq!(network.appended("a"), texts(0..0));

    network.lose(Loss::Nothing);
    revision(append(&network.open("gateway"), "a", 5, None));
    assert_eq!(network.appended("a"), texts(0..6));
}

#[test]
fn write_that_ran_without_an_answer_is_not_repeated_after_a_reopen() {
    let network = Network::start(Loss::Nothing);
    let gateway = network.open("gateway");
    let first = revision(append(&gateway, "a", 0, None));
    network.lose(Loss::Answers);
    append(&gateway, "a", 1, Some("unanswered")).unwrap();
    finish(async {
        while network.lost_answers() < 2 {
            Timer::after(Duration::from_millis(10)).await;
        }
    });
    append(&gateway, "a", 2, None).unwrap();
    drop(gateway);
    assert_eq!(network.appended("a"), texts(0..2));

    network.lose(Loss::Nothing);
    let gateway = network.open("gateway");
    assert_eq!(revision(append(&gateway, "a", 1, Some("unanswered"))), first + 1);
    revision(append(&gateway, "a", 3, None));
    assert_eq!(network.appended("a"), texts(0..4));
}

#[test]
fn repeated_idempotency_key_gets_the_first_result() {
    let network = Network::start(Loss::Requests);
    let gateway = network.open("gateway");
    let waiting = [(); 2].map(|()| append(&gateway, "a", 0, Some("key")));
    network.lose(Loss::Nothing);
    let [first, repeated] = waiting.map(revision);
    assert_eq!(repeated, first);
    drop(gateway);

    // Now only the journal can know the result.
    network.lose(Loss::Requests);
    assert_eq!(revision(append(&network.open("gateway"), "a", 0, Some("key"))), first);
    assert_eq!(network.appended("a"), texts(0..1));
}

#[test]
fn idempotency_key_of_another_write_is_refused() {
    let network = Network::start(Loss::Nothing);
    let gateway = network.open("gateway");
    revision(append(&gateway, "a", 0, Some("key")));
    let refusal = append(&gateway, "a", 7, Some("key")).err().unwrap();
    assert!(refusal.message.contains("used for another request"), "{refusal:?}");
    revision(append(&gateway, "a", 1, Some("another key")));
    assert_eq!(network.appended("a"), texts(0..2));
}

#[test]
fn refused_write_does_not_hold_up_the_next() {
    let network = Network::start(Loss::EverySecondAnswer);
    let gateway = network.open("gateway");
    let put = PutRequest { key: "a".into(), lease: 7, ..PutRequest::default() };
    let refused = finish(gateway.submit(&Command { put: Some(put), ..Command::default() }, None));
    revision(append(&gateway, "a", 0, None));
    let refusal = finish(refused.unwrap().result()).unwrap_err();
    assert_eq!(refusal.message, "etcdserver: requested lease not found");
    assert_eq!(network.appended("a"), texts(0..1));
}

#[test]
fn copied_directory_stops_at_its_first_write_and_the_original_goes_on() {
    let network = Network::start(Loss::Nothing);
    revision(append(&network.open("original"), "a", 0, None));
    network.copy_directory("original", "copy");
    let (original, copy) = (network.open("original"), network.open("copy"));
    revision(append(&original, "a", 1, None));

    let ticket = append(&copy, "a", 99, None).unwrap();
    let why = finish(copy.stopped());
    assert!(matches!(&why, Error::Stopped(text) if text.contains("a copy, a backup")), "{why}");
    assert!(finish(ticket.result()).is_err());
    revision(append(&original, "a", 2, None));
    assert_eq!(network.appended("a"), texts(0..3));
}

#[test]
fn restored_directory_does_not_pass_an_old_result_off_as_that_of_a_new_write() {
    for writes_before in 0..2 {
        let network = Network::start(Loss::Nothing);
        let original = network.open("original");
        (0..writes_before).for_each(|n| _ = revision(append(&original, "a", n, None)));
        drop(original);
        network.copy_directory("original", "backup");
        revision(append(&network.open("original"), "a", 7, Some("monday")));

        let restored = network.open("backup");
        assert!(finish(append(&restored, "a", 7, Some("tuesday")).unwrap().result()).is_err());
        assert!(finish(restored.stopped()).to_string().contains("a copy, a backup"));
    }
}

#[test]
fn backup_from_before_the_switch_moves_its_range_back_only_with_consent() {
    let network = Network::start_with(network::Rules::BeforeSwitch, Loss::Requests);
    let original = network.open("original");
    // These calls need two groups, and the members remember only the last.
    append(&original, "a", 0, None).unwrap();
    let fill = |gateway: &Gateway, key| finish(gateway.put(b"k", &[0; 30_000], Some(key)));
    fill(&original, "one").and(fill(&original, "two")).unwrap();
    drop(original);
    network.copy_directory("original", "backup");
    network.lose(Loss::Nothing);
    revision(fill(&network.open("original"), "two"));
    network.members[0].switch();
    revision(append(&network.open("another"), "b", 0, None));
    assert_eq!(network.appended("a"), ["0"]);

    assert!(finish(network.open("backup").stopped()).to_string().contains("a copy, a backup"));
    assert_eq!(network.appended("a"), ["0"]);
    let backup = options(&network.directory.path().join("backup"), &network.proxies);
    revision(fill(&Gateway::open_and_reclaim_range(backup).unwrap(), "two"));
    assert_eq!(network.appended("a"), ["0", "0"]);
}

#[test]
fn large_value_runs_once_between_short_ones_although_answers_are_lost() {
    let network = Network::start(Loss::Nothing);
    let (gateway, value) = (network.open("gateway"), vec![b'v'; 1_500_000]);
    finish(finish(gateway.put(b"first", &value, None)).unwrap().result()).unwrap();
    network.lose(Loss::EverySecondAnswer);
    let put = |value: &[u8]| finish(gateway.put(b"k", value, None)).unwrap();
    let revisions = [put(b"short"), put(&value), put(b"short"), put(&value)].map(|ticket| {
        PutResponse::decode(&finish(ticket.result()).unwrap()[..]).unwrap().header.unwrap().revision
    });
    assert!(revisions.windows(2).all(|it| it[1] == it[0] + 1), "{revisions:?}");
    network.lose(Loss::Nothing);
    assert!(network.lost_answers() > 0 && finish(gateway.get(b"k")).unwrap() == Some(value));
}

#[test]
fn large_value_before_the_switch_is_refused_and_holds_up_nothing() {
    let ([member], dir) = (network::start(network::Rules::BeforeSwitch), TempDir::new().unwrap());
    let gateway = open(dir.path(), &[member.address]);
    let refusal = finish(gateway.put(b"k", &vec![0; 50_000], None)).err().unwrap();
    assert!(refusal.message.contains("rules of version 0.3"), "{refusal:?}");
    finish(finish(gateway.put(b"k", b"short", None)).unwrap().result()).unwrap();
}
