//! What one masternode does all day. `benches/masternode-day` runs this.
//!
//! Simulating 500 members takes minutes, so the inputs of one are recorded, and only their replay
//! is measured.
//!
//! - `day round MEMBERS FILE` and `day catch-up MEMBERS FILE` record.
//! - `day replay FILE [WRITES]` prints the figures in JSON, and saves the database's writes.
//! - `day warm-up FILE` replays only what comes before the measured part.
//! - `day certificate VOTERS` measures the check of a certificate.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "figures and progress")]
#![allow(clippy::disallowed_methods, reason = "it takes arguments, and keeps files")]

mod catch_up;
mod coin;
mod member;
mod recording;
mod round;

use std::error::Error;
use std::fs;

use hypernode_core::rules::quorum::Electorate;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::codec;
use hypernode_core::types::key::Verifier;
use hypernode_core::types::seal::Step;
use serde_json::json;

use coin::Coin;
use member::Counters;
use recording::Recording;

const CERTIFICATE_CHECKS: u32 = 50;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<&str>>()[..] {
        ["round", members, file] => round::record(members.parse()?).save(file)?,
        ["catch-up", members, file] => catch_up::record(members.parse()?).save(file)?,
        ["replay", file] => replay(file, None)?,
        ["replay", file, writes] => replay(file, Some(writes))?,
        ["warm-up", file] => drop(Recording::load(file)?.warm_up()),
        ["certificate", voters] => check_certificate(voters.parse()?)?,
        _ => return Err("run benches/masternode-day".into()),
    }
    Ok(())
}

fn replay(file: &str, writes_file: Option<&str>) -> Result<(), Box<dyn Error>> {
    let recording = Recording::load(file)?;
    let mut member = recording.warm_up();
    let earlier_writes = std::mem::take(&mut member.writes);
    member.counters = Counters::default();
    let start = cpu_ms()?;
    recording.finish(&mut member);
    let mut figures = json!(member.counters);
    figures["cpu_ms"] = json!(cpu_ms()? - start);
    figures["virtual_ms"] = json!(recording.end - recording.measured_from);
    println!("{figures}");
    if let Some(file) = writes_file {
        fs::write(file, codec::encode(&(earlier_writes, member.writes, member.counters.signed)))?;
    }
    Ok(())
}

fn check_certificate(voters: usize) -> Result<(), Box<dyn Error>> {
    let coin = Coin::new(voters);
    let genesis = Anchor::genesis(&coin.network);
    let certificate = coin.certify(genesis.checkpoint, &genesis.state.voters);
    let electorate = Electorate::new(&genesis.state.voters);
    let start = cpu_ms()?;
    for _ in 0..CERTIFICATE_CHECKS {
        electorate.check(&certificate, Step::Commit, &coin.network, &Verifier::default())?;
    }
    println!("{}", json!({ "cpu_ms": (cpu_ms()? - start) / f64::from(CERTIFICATE_CHECKS) }));
    Ok(())
}

/// The CPU time of this thread.
fn cpu_ms() -> Result<f64, Box<dyn Error>> {
    // The kernel updates the figure when it schedules.
    std::thread::yield_now();
    let text = fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(text.split(' ').next().unwrap_or_default().parse::<f64>()? / 1e6)
}
