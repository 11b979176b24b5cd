//! What finding the newest record costs as the chain grows: `cargo bench --bench records`.
//!
//! One node forges in virtual time, with a record in each block. The only record of the rare topic
//! is in its first blocks. The questions go through the API's HTTP, and the newest record of the
//! common topic is the figure beside them. It also times opening the node. Nothing is asserted.

#![allow(clippy::print_stdout, reason = "a table on the terminal is what this is for")]
#![allow(clippy::disallowed_methods, reason = "it takes times")]

use std::cell::RefCell;
use std::error::Error;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hypernode_core::contract::event::{Input, Request, RequestId, WriteRequest};
use hypernode_core::contract::limits::Limits;
use hypernode_core::types::clock::{Monotonic, Now, Timestamp};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;
use hypernode_node::disk::lmdb::Store;
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::engine::{Engine, EngineParts};
use hypernode_node::host::clock::SystemClock;
use hypernode_node::http::api::{ApiContext, serve};
use hypernode_node::net::connection_limits::FailedConnections;

const SIZES: [u64; 2] = [10_000, 100_000];
const QUERIES: [&str; 3] = ["topic=common", "topic=rare/one", "prefix=ra&sender=anna"];
const TURNS: usize = 1_001;
const ORIGIN: u64 = 1_800_000_000;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    // In memory, since each block is flushed.
    let dir = tempfile::tempdir_in("/dev/shm")?;
    let (submissions, _unread) = smol::channel::bounded(1);
    let engine = Rc::new(RefCell::new(open(dir.path(), 0)?));
    let context = ApiContext {
        engine,
        clock: Rc::new(SystemClock::start()),
        refused: FailedConnections::default(),
        submissions,
    };
    let (mut times, mut ms) = (Vec::new(), 0);
    for blocks in SIZES {
        forge(&mut context.engine.borrow_mut(), &mut ms, blocks)?;
        times
            .push(QUERIES.iter().map(|query| median(&context, query)).collect::<Result<Vec<_>>>()?);
    }
    println!(
        "| `last=1` and | {} blocks | {} blocks | ratio |\n|---|---|---|---|",
        SIZES[0], SIZES[1]
    );
    for (query, (short, long)) in QUERIES.iter().zip(times[0].iter().zip(&times[1])) {
        println!(
            "| `{query}` | {short:.0?} | {long:.0?} | {:.2} |",
            long.as_secs_f64() / short.as_secs_f64()
        );
    }
    Rc::into_inner(context.engine).ok_or("it is still in use")?.into_inner().close()?;
    let begun = Instant::now();
    open(dir.path(), ms)?;
    println!("\nopening the node on {} sealed blocks: {:.1?}", SIZES[1], begun.elapsed());
    Ok(())
}

fn at(ms: u64) -> Now {
    Now { wall: Timestamp::from_secs(ORIGIN).plus(ms), mono: Monotonic(ms), synchronised: true }
}

fn open(dir: &Path, ms: u64) -> Result<Engine> {
    let key = SecretKey::from_seed([1; 32]);
    let network = Rc::new(Network::parse(&format!(
        "name = \"bench\"\norigin = {ORIGIN}\nslot_seconds = 1\nslots = 20\nseal_slots = 1\nsource = \"members\"\n\
         [[founders]]\nname = \"anna\"\npublic_key = \"{}\"\n",
        key.public()
    ))?);
    let parts = EngineParts {
        store: Store::open(&dir.join("data"), network.id(), 1 << 30)?,
        guard: SignStateFile::begin(&dir.join("sign"), network.id(), key.public())?,
        network,
        key,
        built: Timestamp(0),
        limits: Limits::default(),
        listen: "127.0.0.1:6969".parse()?,
        public: None,
        entry_points: Vec::new(),
        contact: None,
        is_metered: false,
    };
    Ok(Engine::open(parts, at(ms))?)
}

/// Lets the node run until it has sealed so many blocks.
fn forge(engine: &mut Engine, ms: &mut u64, blocks: u64) -> Result<()> {
    while engine.node().map_err(|failure| failure.cause.clone())?.sealed_height().0 < blocks {
        let second = *ms / 1000;
        *ms = engine.next_wake().0.max(*ms + 1);
        engine.step(at(*ms), Input::Wake, Vec::new());
        if *ms / 1000 > second {
            let topic = if second == 100 { "rare/one" } else { "common" }.to_owned();
            let order =
                WriteRequest { topic, content: "a note".to_owned(), number: None, key: None };
            let (id, request) = (RequestId(*ms), Request::Write(Box::new(order)));
            engine.step(at(*ms), Input::Request { id, request }, Vec::new());
        }
    }
    // The index follows the seal.
    *ms += 100;
    engine.step(at(*ms), Input::Wake, Vec::new());
    Ok(())
}

fn median(context: &ApiContext, query: &str) -> Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..TURNS {
        let (mut client, server) = UnixStream::pair()?;
        write!(client, "GET /v1/records?last=1&{query} HTTP/1.0\r\n\r\n")?;
        let (server, begun) = (smol::Async::new(server)?, Instant::now());
        smol::block_on(serve(server, context, |_| true));
        times.push(begun.elapsed());
        let mut answer = String::new();
        client.read_to_string(&mut answer)?;
        if answer.matches("a note").count() != 1 {
            return Err(format!("{query}: {answer}").into());
        }
    }
    times.sort_unstable();
    Ok(times[TURNS / 2])
}
