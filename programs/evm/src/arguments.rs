//! The command line.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use alloy_primitives::utils::parse_ether;
use alloy_primitives::{Address, U256};
use argh::FromArgs;
use hypernode_runner::Program;

use crate::chain::{EvmProgram, InitialBalance};

/// The highest chain id that MetaMask takes.
const CHAIN_ID_MAX: u64 = 4_503_599_627_370_476;

/// Run a chain of Ethereum's virtual machine beside a node of hypernode, and answer wallets. Begin
/// one with `new`.
#[derive(FromArgs)]
pub(crate) struct Arguments {
    /// socket of the node; /run/hypernode/api.sock otherwise
    #[argh(option, default = "\"/run/hypernode/api.sock\".into()")]
    pub api: PathBuf,

    /// name of the chain; default otherwise
    #[argh(option, default = "\"default\".into()", from_str_fn(parse_name))]
    pub chain: String,

    /// address and port for JSON-RPC; 127.0.0.1:8545 otherwise. Whoever reaches it can use up this
    /// member's share
    #[argh(
        option,
        default = "(Ipv4Addr::LOCALHOST, 8545).into()",
        from_str_fn(parse_listen_address)
    )]
    pub listen: SocketAddr,

    /// a web site or a wallet's extension that may ask from a browser, such as
    /// https://app.example.org or chrome-extension://ID; can be repeated
    #[argh(option, from_str_fn(parse_origin))]
    pub allow_origin: Vec<String>,

    /// write no empty blocks for clients that wait for confirmations or for the time
    #[argh(switch)]
    pub no_empty_blocks: bool,

    /// print the version
    #[argh(switch)]
    pub version: bool,

    #[argh(subcommand)]
    pub command: Option<Command>,
}

/// What it does instead of running a chain.
#[derive(FromArgs)]
#[argh(subcommand)]
pub(crate) enum Command {
    New(NewChainArguments),
    Fixtures(FixturesArguments),
}

/// Begin a chain, for all members. Its id and its funds can never be changed.
#[derive(FromArgs)]
#[argh(subcommand, name = "new")]
pub(crate) struct NewChainArguments {
    /// socket of the node
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// number by which wallets know the chain. Take one that no other chain has, or its
    /// transactions count there, too
    #[argh(option, from_str_fn(parse_chain_id))]
    pub chain_id: u64,

    /// what an address has at the start, as ADDRESS=AMOUNT in wei or such as 100ether; can be
    /// repeated
    #[argh(option, from_str_fn(parse_fund))]
    pub fund: Vec<InitialBalance>,

    /// name of the chain
    #[argh(positional, from_str_fn(parse_name))]
    pub name: String,
}

/// Run Ethereum's public state and transaction tests.
#[derive(FromArgs)]
#[argh(subcommand, name = "fixtures")]
pub(crate) struct FixturesArguments {
    /// a checkout of ethereum/tests, or a directory or file of it
    #[argh(positional)]
    pub directory: PathBuf,
}

/// Parses the command line. The error is the help or complaint to print, with the exit code.
#[allow(clippy::disallowed_methods, reason = "this is where the arguments are read")]
pub(crate) fn parse() -> Result<Arguments, (String, u8)> {
    let words: Option<Vec<String>> =
        std::env::args_os().skip(1).map(|word| word.into_string().ok()).collect();
    let words = words.ok_or_else(|| ("arguments are text in UTF-8".to_owned(), 2))?;
    // argh takes no `--option=value`.
    let split =
        words.iter().flat_map(|word| word.splitn(if word.starts_with("--") { 2 } else { 1 }, '='));
    Arguments::from_args(&["hypernode-evm"], &split.collect::<Vec<_>>()).map_err(
        |early| match early.status {
            Ok(()) => (early.output.trim_end().to_owned(), 0),
            Err(()) => (format!("{}\nsee `hypernode-evm --help`", early.output.trim_end()), 2),
        },
    )
}

fn parse_name(text: &str) -> Result<String, String> {
    hypernode_runner::topic(EvmProgram::NAME, text).map(|_| text.to_owned())
}

fn parse_listen_address(text: &str) -> Result<SocketAddr, String> {
    let bare =
        text.trim_start_matches("http://").trim_end_matches('/').replace("localhost", "127.0.0.1");
    if let Ok(port) = bare.parse::<u16>() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    bare.parse().map_err(|_| "write IP:PORT, such as 127.0.0.1:8545".to_owned())
}

fn parse_origin(text: &str) -> Result<String, String> {
    let site = text.trim_end_matches('/');
    // Browsers leave the usual port out.
    let usual_port = if site.starts_with("https:") { ":443" } else { ":80" };
    let site = site.strip_suffix(usual_port).unwrap_or(site);
    let is_origin = site
        .split_once("://")
        .is_some_and(|(_, host)| !host.is_empty() && !host.contains(['/', '*']));
    if !is_origin {
        return Err("name one site without a path, such as https://app.example.org".to_owned());
    }
    Ok(site.to_owned())
}

fn parse_chain_id(text: &str) -> Result<u64, String> {
    let id = text.parse::<U256>().ok().and_then(|id| id.try_into().ok());
    id.filter(|id| (1..=CHAIN_ID_MAX).contains(id))
        .ok_or_else(|| format!("expected a number from 1 to {CHAIN_ID_MAX}"))
}

fn parse_fund(text: &str) -> Result<InitialBalance, String> {
    let (address, amount) = text.split_once('=').ok_or("write ADDRESS=AMOUNT")?;
    let written = address.trim().trim_start_matches("0x");
    let amount = amount.trim().to_ascii_lowercase();
    let address: Address = written.parse().map_err(|_| "an address has 40 hex digits")?;
    // The capitals of an address are its checksum.
    let is_mixed =
        written != written.to_ascii_lowercase() && written != written.to_ascii_uppercase();
    if is_mixed && address.to_checksum(None)[2..] != *written {
        return Err("the address is mistyped: its checksum is wrong".to_owned());
    }
    let wei = match amount.strip_suffix("ether").or(amount.strip_suffix("eth")).map(str::trim) {
        _ if !amount.starts_with(|first: char| first.is_ascii_digit()) => None,
        Some(ether) => parse_ether(ether).ok(),
        None => amount.parse().ok(),
    };
    Ok(InitialBalance {
        address,
        amount: wei.ok_or("an amount is a whole number of wei, or such as 1.5ether")?,
    })
}
