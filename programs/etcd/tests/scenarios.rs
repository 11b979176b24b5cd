//! Replays the requests in `scenarios/*.txt`, and compares our answers with those that a real etcd
//! gave.
//!
//! Each file begins with an empty store. A step is a request, a line `----`, the answer, and an
//! empty line. Lines that begin with `#` are comments. Keys and values are plain text here, and
//! base64 on the wire. There are three kinds of request:
//!
//! - `PATH JSON` posts to `/v3/PATH` of etcd's JSON API.
//! - `watch NAME JSON` opens a watch with this `create_request`.
//! - `events NAME COUNT` waits for the next events of that watch, or for its end.
//!
//! To add a step, write only its request and run the script `record` beside this file, which fills
//! in etcd's answers.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "servers and clients are threads and processes")]

#[path = "memory/network.rs"]
mod network;

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use ct_codecs::{Base64, Decoder, Encoder};
use serde_json::{Map, Value, json};

const SEPARATOR: &str = "\n----\n";
/// The fields that hold bytes.
const BYTE_FIELDS: [&str; 5] = ["key", "range_end", "value", "keys", "name"];
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn store_answers_as_etcd_did_before_and_after_the_switch() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    // The script that records names one file, and the address of an empty etcd.
    if let (Ok(name), Ok(etcd)) = (std::env::var("RECORD"), std::env::var("ETCD_ADDRESS")) {
        return record(&directory.join(name), etcd.parse().unwrap());
    }
    let files: Vec<_> = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path()).collect();
    assert!(!files.is_empty());
    std::thread::scope(|scope| {
        for file in &files {
            for rules in [network::Rules::BeforeSwitch, network::Rules::AfterSwitch] {
                scope.spawn(move || {
                    let [member] = network::start(rules);
                    replay(file, member.address);
                });
            }
        }
    });
}

fn replay(file: &Path, server: SocketAddr) {
    let mut client = Client { server, watches: BTreeMap::new() };
    for (question, expected) in steps(&fs::read_to_string(file).unwrap()) {
        let answer = client.run(question).unwrap_or_default();
        let file = file.display();
        assert!(answer == expected, "{file}\n{question}\n-- etcd:\n{expected}\n-- we:\n{answer}");
    }
}

fn record(file: &Path, server: SocketAddr) {
    let mut client = Client { server, watches: BTreeMap::new() };
    let with_answer = |(question, _)| match client.run(question) {
        Some(answer) => format!("{question}{SEPARATOR}{answer}\n"),
        None => format!("{question}\n"),
    };
    let recorded: Vec<_> = steps(&fs::read_to_string(file).unwrap()).map(with_answer).collect();
    fs::write(file, recorded.join("\n")).unwrap();
}

/// Each request with its comments, and its recorded answer.
fn steps(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("\n\n").map(str::trim).map(|step| step.split_once(SEPARATOR).unwrap_or((step, "")))
}

struct Client {
    server: SocketAddr,
    watches: BTreeMap<String, BufReader<TcpStream>>,
}

impl Client {
    /// The answer as a scenario shows it, or nothing for a paragraph that is only a comment.
    fn run(&mut self, question: &str) -> Option<String> {
        let request: String = question.lines().filter(|line| !line.starts_with('#')).collect();
        let lines = match request.split_once(' ')? {
            ("watch", rest) => {
                let (name, body) = rest.split_once(' ').unwrap();
                let mut stream = self.post("watch", json!({ "create_request": parse(body) }));
                let created = read_message(&mut stream);
                self.watches.insert(name.to_owned(), stream);
                show("", &created)
            }
            ("events", rest) => {
                let (name, count) = rest.split_once(' ').unwrap();
                read_events(self.watches.get_mut(name).unwrap(), count.parse().unwrap())
            }
            (path, body) => show("", &read_message(&mut self.post(path, parse(body)))),
        };
        Some(lines.join("\n"))
    }

    /// Returns the body of the answer. HTTP/1.0 sends it without chunks.
    fn post(&self, path: &str, mut body: Value) -> BufReader<TcpStream> {
        convert_bytes(&mut body, false, &|text| Base64::encode_to_string(text).unwrap());
        let (host, body) = (self.server, body.to_string());
        let head = format!("POST /v3/{path} HTTP/1.0\r\nHost: {host}\r\nContent-Length");
        let mut stream = TcpStream::connect(host).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(format!("{head}: {}\r\n\r\n{body}", body.len()).as_bytes()).unwrap();
        let mut answer = BufReader::new(stream);
        answer.by_ref().lines().map(Result::unwrap).find(String::is_empty).unwrap();
        answer
    }
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Servers are free in how they group events into messages, so only the events are shown.
fn read_events(stream: &mut BufReader<TcpStream>, count: usize) -> Vec<String> {
    let (mut lines, mut seen) = (Vec::new(), 0);
    while seen < count {
        let mut message = read_message(stream);
        let Some(Value::Array(events)) = message.remove("events") else {
            message.remove("revision");
            lines.extend(show("", &message));
            break;
        };
        seen += events.len();
        lines.extend(events.iter().flat_map(|event| show("event:", event.as_object().unwrap())));
    }
    lines
}

/// The next message, without what differs from run to run: the seconds that a lease has left, and
/// the order of sets.
fn read_message(stream: &mut BufReader<TcpStream>) -> Map<String, Value> {
    let mut line = String::new();
    stream.read_line(&mut line).unwrap();
    let mut message = parse(&line);
    let mut message = message.get_mut("result").map(Value::take).unwrap_or(message);
    let decode = |text: &str| String::from_utf8(Base64::decode_to_vec(text, None).unwrap());
    convert_bytes(&mut message, false, &|text| decode(text).unwrap());
    shorten_headers(&mut message);
    let Value::Object(mut fields) = message else { panic!("no object: {line}") };
    if fields.contains_key("grantedTTL") {
        fields.remove("TTL");
    }
    for name in ["keys", "leases"] {
        if let Some(Value::Array(set)) = fields.get_mut(name) {
            set.sort_by_key(Value::to_string);
        }
    }
    // An error has its text twice.
    if fields.get("error") == fields.get("message") {
        fields.remove("message");
    }
    fields
}

fn convert_bytes(value: &mut Value, is_bytes: bool, convert: &impl Fn(&str) -> String) {
    match value {
        Value::String(text) if is_bytes => *text = convert(text),
        Value::Array(list) => list.iter_mut().for_each(|it| convert_bytes(it, is_bytes, convert)),
        Value::Object(fields) => fields.iter_mut().for_each(|(name, field)| {
            convert_bytes(field, BYTE_FIELDS.contains(&name.as_str()), convert)
        }),
        _ => {}
    }
}

/// Replaces each header by its revision. The rest of it names the server.
fn shorten_headers(value: &mut Value) {
    match value {
        Value::Array(list) => list.iter_mut().for_each(shorten_headers),
        Value::Object(fields) => {
            if let Some(revision) =
                fields.remove("header").and_then(|it| it.get("revision").cloned())
            {
                fields.insert("revision".to_owned(), revision);
            }
            fields.values_mut().for_each(shorten_headers);
        }
        _ => {}
    }
}

/// One line with the plain fields of a message, and the messages in it indented below.
fn show(label: &str, message: &Map<String, Value>) -> Vec<String> {
    let mut fields: Vec<_> = message.iter().collect();
    let first = ["revision", "key", "value"];
    fields.sort_by_key(|(name, _)| first.iter().position(|it| it == name).unwrap_or(first.len()));
    let (mut line, mut below) = (label.to_owned(), Vec::new());
    for (name, field) in fields {
        for item in field.as_array().map_or(std::slice::from_ref(field), Vec::as_slice) {
            match item {
                Value::Object(inner) => below.extend(show(&format!("{name}:"), inner)),
                // JSON has numbers of 64 bits in quotes.
                Value::String(text)
                    if text.parse::<i64>().is_ok() && !BYTE_FIELDS.contains(&name.as_str()) =>
                {
                    line += &format!(" {name}={text}")
                }
                _ => line += &format!(" {name}={item}"),
            }
        }
    }
    let below = below.into_iter().map(|it| format!("  {it}"));
    std::iter::once(line.trim().to_owned()).chain(below).filter(|it| !it.is_empty()).collect()
}
