//! Plays all members of a coin's network but one, for `benches/full-registry`.
//!
//! Thousands of real nodes do not fit on one machine, but a node sees only its peers. So this
//! program holds the keys of all other members, signs each of their messages once, and sends the
//! measured node what its honest peers would. Read `gossip.rs` first: it has all that is assumed.
//!
//! Its one argument is the JSON of `options.rs`. It writes the network file, the node's key and its
//! sign state into the node's directory, and a reader's PoW ledger. It then obeys lines on its
//! standard input until that ends, and answers each with a line of JSON:
//!
//! - `report` changes nothing.
//! - `stall` keeps commits back until `resume`.

#![allow(clippy::print_stdout, reason = "the script reads the reports")]
#![allow(clippy::disallowed_methods, reason = "it takes arguments, and keeps real time")]

mod answers;
mod chain;
mod coin;
mod compact;
mod directory;
mod gossip;
mod ledger;
mod link;
mod miner;
mod options;
mod peers;
mod script;
mod voting;

use std::error::Error;
use std::io;
use std::time::SystemTime;

use hypernode_core::types::clock::Timestamp;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use coin::{Coin, Role};
use miner::Miner;
use options::Options;
use script::Script;

/// The longest time between two turns of the script.
const TICK: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };

fn main() -> Result<(), Box<dyn Error>> {
    // `cargo bench` runs every benchmark, with arguments of its own.
    let Some(json) = std::env::args().nth(1).filter(|argument| argument.starts_with('{')) else {
        println!("run benches/full-registry");
        return Ok(());
    };
    let options: Options = serde_json::from_str(&json)?;

    let coin = Coin::new(&options);
    let mut miners = Vec::new();
    for directory in &options.directories {
        coin.write_node_files(directory)?;
        if coin.role == Role::Reader {
            miners.push(Miner::new(&coin, &directory.join("ledger.db"))?);
        }
    }

    let mut script = Script::new(coin, &options)?;
    let stdin = io::stdin();
    loop {
        for miner in &mut miners {
            miner.advance(&script.coin, now())?;
        }
        script.advance()?;

        let mut waiting = vec![PollFd::new(&stdin, PollFlags::IN)];
        waiting.extend(script.sockets().map(|it| PollFd::from_borrowed_fd(it, PollFlags::IN)));
        poll(&mut waiting, Some(&TICK))?;
        if waiting[0].revents().is_empty() {
            continue;
        }
        let mut line = String::new();
        stdin.read_line(&mut line)?;
        match line.trim() {
            "" => return Ok(()),
            "report" => {}
            "stall" => script.is_stalled = true,
            "resume" => script.is_stalled = false,
            other => return Err(format!("{other} is no command").into()),
        }
        println!("{}", script.report());
    }
}

fn now() -> Timestamp {
    let since = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set");
    Timestamp(u64::try_from(since.as_millis()).expect("it is far from the end of time"))
}
