//! `hypernode-evm`: Ethereum's virtual machine on the order that the members of a network agree on
//! (`docs/programs/evm.md`).
//!
//! `chain.rs` is the program. It runs a transaction in `machine.rs`, on the accounts of `world.rs`,
//! and adds it to `blocks.rs`. `rpc.rs` answers wallets.
//!
//! The program exits with 2 if its arguments are wrong, and with 1 after any other failure.

#![warn(unreachable_pub)]

mod arguments;
mod blocks;
mod chain;
mod fixtures;
mod history;
mod machine;
mod predeploys;
mod rows;
mod rpc;
mod server;
#[cfg(test)]
mod test_key;
mod transaction;
mod trie;
mod world;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use alloy_primitives::U256;
use alloy_primitives::utils::format_ether;
use async_signal::{Signal, Signals};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Log, Node, Program, Space, find_call, topic, write_calls};
use smol::future::FutureExt;
use smol::stream::StreamExt;
use smol::{Timer, block_on};

use arguments::{Arguments, Command, NewChainArguments};
use chain::{EvmProgram, Genesis};
use predeploys::{PREDEPLOYS, Predeploy};

/// How long we wait for the node to answer, or to seal a genesis.
const NODE_TIMEOUT: Duration = Duration::from_secs(120);
const QUORUM_POLL_INTERVAL: Duration = Duration::from_millis(500);

fn main() -> ExitCode {
    let done = match arguments::parse() {
        Err((text, code)) => {
            // There is nobody to tell when this fails.
            let _ = if code == 0 {
                writeln!(io::stdout(), "{text}")
            } else {
                writeln!(io::stderr(), "hypernode-evm: {text}")
            };
            return code.into();
        }
        Ok(Arguments { version: true, .. }) => {
            print_line(concat!("hypernode-evm ", env!("CARGO_PKG_VERSION")))
        }
        Ok(Arguments { command: Some(Command::New(new)), api, .. }) => {
            create_chain(&new, new.api.as_deref().unwrap_or(&api))
        }
        Ok(Arguments { command: Some(Command::Fixtures(command)), .. }) => {
            run_fixtures(&command.directory)
        }
        Ok(arguments) => serve(&arguments),
    };
    let Err(why) = done else { return ExitCode::SUCCESS };
    let _ = writeln!(io::stderr(), "hypernode-evm: {why}");
    ExitCode::FAILURE
}

fn run_fixtures(directory: &Path) -> Result<(), String> {
    let has_passed =
        fixtures::run(directory, &mut io::stdout()).map_err(|error| error.to_string())?;
    if !has_passed {
        return Err("some cases have failed".to_owned());
    }
    Ok(())
}

/// Runs a chain until it stops or the process is killed. No data is lost in either case.
fn serve(arguments: &Arguments) -> Result<(), String> {
    let Arguments { api, listen, chain: name, allow_origin, .. } = arguments;
    let config = simplelog::ConfigBuilder::new().set_time_format_rfc3339().build();
    simplelog::WriteLogger::init(log::LevelFilter::Info, config, io::stderr())
        .map_err(|error| error.to_string())?;
    // If memory runs out, the kernel should kill this process and not the node.
    let _ = std::fs::write("/proc/self/oom_score_adj", "500");

    let node = Node::at(api);
    let chain = EvmProgram::default();
    let dir = block_on(within(NODE_TIMEOUT, node.directory(&topic(EvmProgram::NAME, name)?)))
        .map_err(explain_node_error)?;
    let listener = block_on(smol::net::TcpListener::bind(listen)).map_err(|error| {
        format!("cannot listen on {listen}: {error}; --listen names another port")
    })?;
    let space = Space::open(&dir, name, chain.clone(), node).map_err(|error| match error {
        Error::Unavailable(why) => {
            format!("{why}; run this once for each chain, as the node's user")
        }
        error => format!("{error}; if data.mdb in {} is damaged, delete that", dir.display()),
    })?;
    log::info!("the chain {name} answers JSON-RPC at http://{listen}");

    let mut rpc = rpc::RpcServer::new(space, chain);
    rpc.makes_empty_blocks = !arguments.no_empty_blocks;
    let warn_of_typo = async {
        if let Ok(false) = rpc.space.read(|state| Ok(blocks::head(state).is_ok())).await {
            log::warn!(
                "no chain {name} has begun: check --chain, or run `hypernode-evm new {name}`"
            );
        }
        smol::future::pending().await
    };
    // At these signals the key space is dropped, and tells the node that it was closed and has not
    // crashed.
    let mut signals =
        Signals::new([Signal::Term, Signal::Int]).map_err(|error| error.to_string())?;
    let asked_to_stop = async {
        signals.next().await;
        Ok(())
    };
    let serving = server::serve(&listener, &rpc, name, allow_origin).or(warn_of_typo);
    block_on(async { Err(serving.await.to_string()) }.or(asked_to_stop))
}

/// Writes a genesis and deploys the well-known contracts, unless the chain has begun. Repeating the
/// same genesis is not an error.
fn create_chain(new: &NewChainArguments, api: &Path) -> Result<(), String> {
    let node = Node::at(api);
    let name = &new.name;
    let topic = topic(EvmProgram::NAME, name)?;
    let ours = Genesis { chain_id: new.chain_id, funds: new.fund.clone() };
    Genesis::from_call(&ours.to_call()).ok_or("the funds are more than 256 bits can hold")?;
    let mut funded = BTreeSet::new();
    if let Some(twice) = ours.funds.iter().find(|fund| !funded.insert(fund.address)) {
        return Err(format!("{} is funded twice; name each address once", twice.address));
    }

    block_on(within(NODE_TIMEOUT, node.directory(&topic))).map_err(explain_node_error)?;
    let first_genesis = async {
        if find_call(&node, &topic, Genesis::from_call).await?.is_none() {
            wait_for_quorum(&node).await;
            // They share one record, so that no other transaction can come between them.
            let deployments = PREDEPLOYS.iter().map(Predeploy::transaction);
            write_calls(&node, &topic, [ours.to_call()].into_iter().chain(deployments)).await?;
        }
        find_call(&node, &topic, Genesis::from_call).await
    };
    match block_on(within(NODE_TIMEOUT, first_genesis)) {
        Ok(Some(genesis)) if genesis == ours => print_line(&format!(
            "the chain {name} has begun with id {}, and {}\n\
             each member runs it with `hypernode-evm --chain {name} --api SOCKET`",
            ours.chain_id,
            describe_funds(&ours)
        )),
        Ok(Some(_)) | Err(Error::Gone) => {
            Err(format!("there is another chain {name} already; choose another name"))
        }
        Ok(None) => Err(
            "the genesis is not sealed yet; see `hypernode status`, and give this command again"
                .to_owned(),
        ),
        Err(Error::TooLong) => Err("there are too many funds; about a thousand fit".to_owned()),
        Err(error) => Err(format!("{error}; giving the same command again does no harm")),
    }
}

fn describe_funds(genesis: &Genesis) -> String {
    let wei: U256 = genesis.funds.iter().map(|fund| fund.amount).sum();
    if wei.is_zero() {
        return "without money: contracts work, but no address will ever have ether".to_owned();
    }
    format!("with {} ether in all", format_ether(wei).trim_end_matches('0').trim_end_matches('.'))
}

/// Waits until the node has a quorum, and prints the reason once if it has none. A new network
/// takes a moment until it can take the genesis.
async fn wait_for_quorum(node: &Node) {
    let mut has_said_why = false;
    while let Err(error) = node.check_quorum().await {
        if !has_said_why {
            has_said_why = true;
            let why = match error {
                Error::Refused(why) => String::from_utf8_lossy(&why).into_owned(),
                error => error.to_string(),
            };
            let _ =
                writeln!(io::stderr(), "hypernode-evm: waiting, and nothing is written yet: {why}");
        }
        Timer::after(QUORUM_POLL_INTERVAL).await;
    }
}

fn explain_node_error(error: Error) -> String {
    match error {
        Error::Unavailable(why) => {
            format!("{why}; --api names the socket of a running node, such as DIRECTORY/api.sock")
        }
        error => error.to_string(),
    }
}

fn print_line(text: &str) -> Result<(), String> {
    writeln!(io::stdout(), "{text}").map_err(|error| error.to_string())
}
