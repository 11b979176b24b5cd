//! Counts up in the key `count`, through the members whose ports are named:
//! `HYPERNODE_TOKEN=… cargo run -p hypernode-gateway --example count -- DIRECTORY HOST:PORT`.
//!
//! Each number is written once, wherever this program or the member is interrupted.
#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "it is a command")]

use hypernode_gateway::{Gateway, Options, Refusal, Server};

fn main() -> Result<(), Refusal> {
    let (mut arguments, token) = (std::env::args().skip(1), std::env::var("HYPERNODE_TOKEN").ok());
    let dir = arguments.next().unwrap_or_default().into();
    let nodes = arguments.map(|host| Server::Tcp(host, token.clone())).collect();
    let gateway = Gateway::open(Options {
        dir,
        nodes,
        space: "default".to_owned(),
        coordinator: Vec::new(),
    })?;
    smol::block_on(async {
        for number in 1..=10 {
            let text = number.to_string();
            gateway.put(b"count", text.as_bytes(), Some(&text)).await?.result().await?;
        }
        let count = gateway.get(b"count").await?.unwrap_or_default();
        println!("{}", String::from_utf8_lossy(&count));
        Ok(())
    })
}
