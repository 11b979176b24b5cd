//! Plays all members of a coin's network but one, for `benches/full-registry`.
//!
//! Thousands of real nodes do not fit on one machine, but a node sees only its peers. So this
//! program holds the keys of all other members, signs each of their messages once, and sends the
//! measured node what its honest peers would. Read `gossip.rs` first: it has all that is assumed.
//!
//! `scripted-members DIRECTORY NODE-ENDPOINT ROLE MEMBERS SLOTS SLOT-SECONDS LEAD-SECONDS ROUNDS` writes
//! the network file, the node's key and its sign state into the directory, and a reader's PoW ledger.
//! It then obeys lines on its standard input until that ends, and answers each with a line of JSON:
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
mod peers;
mod script;
mod voting;

use std::error::Error;
use std::io;
use std::path::Path;
use std::time::SystemTime;

use hypernode_core::types::clock::{Round, Timestamp};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use coin::{Coin, Role, Shape};
use miner::Miner;
use script::Script;

/// The longest time between two turns of the script.
const TICK: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, node, role, members, slots, slot, lead, rounds] = &arguments[..] else {
        println!("run benches/full-registry");
        return Ok(());
    };

    let shape = Shape {
        members: members.parse()?,
        slots: slots.parse()?,
        slot_seconds: slot.parse()?,
        lead_seconds: lead.parse()?,
        first_live_round: Round(rounds.parse()?),
    };
    let coin = Coin::new(node.parse()?, role.parse()?, &shape);
    let directory = Path::new(directory);
    coin.write_node_files(directory)?;
    let mut miner = match coin.role {
        Role::Reader => Some(Miner::new(&coin, &directory.join("ledger.db"))?),
        Role::Board | Role::OpenPort => None,
    };

    let mut script = Script::new(coin)?;
    let stdin = io::stdin();
    loop {
        if let Some(miner) = &mut miner {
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
