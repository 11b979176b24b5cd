//! Spaces of several members on a log in memory.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::{Arc, Mutex};

use hypernode_runner::ranges::{CallGroup, GroupResult, Outcome};
use hypernode_runner::{
    CALL_BYTES_MAX, Call, Error, Fault, Log, News, Node, Outlook, Program, Report, Sealed,
    Snapshot, Space, State,
};
use smol::block_on;
use smol::channel::Sender;

#[derive(Default)]
struct Chain {
    records: Vec<(&'static str, String)>,
    keys: BTreeSet<String>,
    followers: Vec<Sender<()>>,
}

/// A log that stores each write but loses the first answer. Its streams break after each record.
#[derive(Clone)]
struct Member(&'static str, Arc<Mutex<Chain>>);

impl Member {
    fn append(&self, texts: &[String]) {
        let mut chain = self.1.lock().unwrap();
        chain.records.extend(texts.iter().map(|text| (self.0, text.clone())));
        chain.followers.clear();
    }
}

impl Log for Member {
    async fn write(&self, _: &str, key: &str, texts: &[String]) -> Result<(), Error> {
        assert!(texts.iter().all(|text| text.len() <= 60 * 1024));
        if !self.1.lock().unwrap().keys.insert(key.to_owned()) {
            return Ok(());
        }
        self.append(texts);
        Err(Error::Unavailable("no answer".to_owned()))
    }

    async fn follow(&self, _: &str, after: Option<&str>, mut take: impl AsyncFnMut(News)) -> Error {
        let next = after.map_or(0, |id| id.parse::<usize>().unwrap() + 1);
        loop {
            let (sender, changed) = smol::channel::bounded(1);
            let record = {
                let mut chain = self.1.lock().unwrap();
                chain.followers.push(sender);
                chain.records.get(next).cloned()
            };
            if let Some((sender, text)) = record {
                let (id, height, is_own) = (next.to_string(), next as u64 + 1, sender == self.0);
                take(News::Record(Sealed {
                    id,
                    height,
                    sender: sender.to_owned(),
                    is_own,
                    time_ms: 1,
                    text,
                }))
                .await;
                return Error::Unavailable("broken".to_owned());
            }
            take(News::Through(next as u64)).await;
            let _ = changed.recv().await;
        }
    }

    /// The voters answer only ben, so anna's reads must write a barrier.
    async fn fresh(&self) -> Result<u64, Error> {
        let height = self.1.lock().unwrap().records.len() as u64;
        (self.0 == "ben").then_some(height).ok_or(Error::Unavailable("no quorum".to_owned()))
    }

    async fn report(&self, _: &Report) -> Result<Outlook, Error> {
        Ok(Outlook::default())
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        panic!("no voter has agreed")
    }

    async fn part(&self, _: &Snapshot, _: u32, _: usize) -> Result<Vec<u8>, Error> {
        panic!("there is no snapshot")
    }
}

/// Appends each call to a text, and returns the text. Some calls go wrong afterwards.
struct Append {
    has_bug: bool,
}

impl Program for Append {
    const NAME: &'static str = "append1";
    const BYTES_MAX: u64 = 100_000;

    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
        let text = [state.get(b"text")?.unwrap_or_default(), call.bytes].concat();
        state.put(b"text", &text)?;
        match call.bytes {
            b"no" => Err(Fault::Refused(b"why".to_vec())),
            b"bug" if self.has_bug => panic!("a bug"),
            _ => Ok(text),
        }
    }
}

fn open(dir: &Path, member: &Member, has_bug: bool) -> Space {
    Space::open(&dir.join(member.0), "test", Append { has_bug }, member.clone()).unwrap()
}

fn members() -> (tempfile::TempDir, Member, Member) {
    let chain = Arc::<Mutex<Chain>>::default();
    (tempfile::tempdir().unwrap(), Member("anna", chain.clone()), Member("ben", chain))
}

fn call(space: &Space, text: &str) -> Result<String, Error> {
    block_on(space.call(text.into())).map(|bytes| String::from_utf8(bytes).unwrap())
}

fn text(space: &Space) -> Vec<u8> {
    block_on(space.catch_up()).unwrap();
    block_on(space.read(|state| Ok(state.get(b"text")?.unwrap_or_default().to_vec()))).unwrap()
}

#[test]
fn each_call_runs_once_at_each_member_also_after_a_restart() {
    let (dir, anna, ben) = members();
    let (one, other) = (open(dir.path(), &anna, false), open(dir.path(), &ben, false));
    assert_eq!(call(&one, "a").unwrap(), "a");
    ben.append(&["no batch".to_owned()]);
    assert_eq!(call(&other, "b").unwrap(), "ab");
    assert!(
        Space::open(&dir.path().join("ben"), "test", Append { has_bug: false }, ben.clone())
            .is_err()
    );
    drop(other);
    assert_eq!(call(&one, "c").unwrap(), "abc");
    assert_eq!(text(&open(dir.path(), &ben, false)), b"abc");
}

#[test]
fn refused_call_and_read_leave_nothing() {
    let (dir, anna, _) = members();
    let space = open(dir.path(), &anna, false);
    let longest = "x".repeat(CALL_BYTES_MAX);
    assert_eq!(call(&space, "no"), Err(Error::Refused(b"why".to_vec())));
    assert_eq!(call(&space, &format!("{longest}x")), Err(Error::TooLong));
    let all = [0; 3].map(|_| call(&space, &longest).map(|text| text.len()));
    assert_eq!(all, [Ok(CALL_BYTES_MAX), Ok(2 * CALL_BYTES_MAX), Err(Error::Full)]);
    block_on(space.read(|state| state.delete(b"text"))).unwrap();
    assert_eq!(text(&space).len(), 2 * CALL_BYTES_MAX);
}

#[test]
fn calls_that_wait_together_share_records_and_get_their_own_results() {
    let (dir, anna, _) = members();
    let (space, executor) = (open(dir.path(), &anna, false), smol::LocalExecutor::new());
    let tasks: Vec<_> = (0..200).map(|byte| executor.spawn(space.call(vec![byte; 400]))).collect();
    for (byte, task) in (0..).zip(tasks) {
        assert_eq!(block_on(executor.run(task)).unwrap().last(), Some(&byte));
    }
    assert!(anna.1.lock().unwrap().records.len() < 20);
}

#[test]
fn program_that_fails_stops_its_own_space_and_goes_on_when_it_is_fixed() {
    let (dir, anna, ben) = members();
    let (good, bad) = (open(dir.path(), &anna, false), open(dir.path(), &ben, true));
    call(&good, "a").unwrap();
    assert_eq!(call(&bad, "bug"), Err(Error::Stopped("its program has panicked".to_owned())));
    assert!(matches!(block_on(bad.read(|_| Ok(()))), Err(Error::Stopped(_))));
    assert!(matches!(call(&bad, "lost"), Err(Error::Stopped(_))));
    assert_eq!(call(&good, "b").unwrap(), "abugb");
    drop(bad);
    assert_eq!(text(&open(dir.path(), &ben, false)), b"abugb");
}

#[test]
fn numbered_calls_run_once_and_in_order_through_any_member() {
    let (dir, anna, ben) = members();
    let spaces = [open(dir.path(), &anna, false), open(dir.path(), &ben, false)];
    let bring = |member: usize, owner, first, calls: &[&str]| {
        let calls = calls.iter().map(|it| it.as_bytes().to_vec()).collect();
        block_on(spaces[member].call_numbered(CallGroup { range: 7, owner, first, calls })).unwrap()
    };
    let done = |texts: &[&str]| {
        GroupResult::All(texts.iter().map(|it| Outcome::Done(it.as_bytes().to_vec())).collect())
    };
    assert_eq!(bring(0, 1, 1, &["b"]), GroupResult::Gap);
    assert_eq!(bring(0, 1, 0, &["a"]), done(&["a"]));
    assert_eq!(bring(1, 1, 0, &["a", "b"]), done(&["a", "ab"]));
    assert_eq!(bring(0, 1, 0, &["a"]), done(&["a"]));
    assert_eq!(bring(1, 2, 2, &["x"]), GroupResult::Taken);
    assert_eq!(bring(1, 1, 1, &["x"]), GroupResult::Used);
    assert_eq!(bring(1, 1, 2, &["no"]), GroupResult::All(vec![Outcome::Refused(b"why".to_vec())]));
    assert_eq!(bring(0, 1, 0, &["a", "b"]), GroupResult::Used);
    assert_eq!(text(&spaces[1]), b"ab");
    assert_eq!(block_on(spaces[1].epoch()).unwrap().ranges, [(7, 3)].into());
}

/// What a read gets from a node that refuses with these errors, and then names the height 7.
#[allow(clippy::disallowed_methods, reason = "the node is another process")]
fn fresh_after(errors: &[&str]) -> Result<Option<u64>, Error> {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("api.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    let error = |more| {
        (503, format!(r#"{{"error":{{"code":"no_quorum","message":"why","action":"do"{more}}}}}"#))
    };
    let answers: Vec<_> =
        errors.iter().map(error).chain([(200, r#"{"height":7}"#.into())]).collect();
    std::thread::spawn(move || {
        for ((status, body), stream) in answers.iter().zip(listener.incoming()) {
            let mut stream = stream.unwrap();
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
            let length = body.len();
            write!(stream, "HTTP/1.1 {status} \r\ncontent-length: {length}\r\n\r\n{body}").unwrap();
        }
    });
    block_on(Node::at(&socket).fresh_if_possible())
}

#[test]
fn read_writes_only_if_the_node_knows_no_other_way() {
    assert_eq!(fresh_after(&[r#","retry_after":1"#; 2]), Ok(Some(7)));
    assert_eq!(fresh_after(&[r#","retry_after":30"#]), Err(Error::Unavailable("why; do".into())));
    // There is no `retry_after` in a large network.
    assert_eq!(fresh_after(&[""]), Ok(None));
}
