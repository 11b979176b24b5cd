//! `ping`: measures a node over the peer protocol, as an anonymous observer.

use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::peer_client::{PeerClient, with_peer};
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::{Hello, PeerMessage, Tip};
use hypernode_core::types::network::Network;
use hypernode_core::types::version;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::outbound::instant;
use hypernode_units::number::parse_positive;
use serde::Serialize;
use smol::Timer;

/// The time between two pings.
const PING_INTERVAL: Duration = Duration::from_millis(100);
const PING_COUNT_DEFAULT: u64 = 5;
/// More would look like a flood to the node.
const PING_COUNT_MAX: u64 = 20;

/// Speak the peer protocol with a node: its version, who it is, the time there and back, and its
/// clock.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "ping")]
pub(crate) struct Ping {
    /// the path of a network file, instead
    #[argh(option)]
    pub network: Option<String>,

    /// pings to send, 5 by default, 20 at most
    #[argh(option, from_str_fn(parse_positive))]
    pub count: Option<u64>,

    /// HOST:PORT of the node
    #[argh(positional)]
    pub node: String,
}

#[derive(Serialize)]
struct Answer {
    endpoint: String,
    version: String,
    address: String,
    public_key: PublicKey,
    height: Option<u64>,
    seal: Option<SealIndex>,
    /// The round-trip time of each answered ping.
    round_trip_us: Vec<u64>,
    /// The node's clock minus ours, measured by the fastest ping.
    clock_offset_ms: Option<i64>,
}

/// What a node has said since its greeting.
#[derive(Default)]
struct Replies {
    tip: Option<Tip>,
    /// For each pong: the round-trip time, and the node's clock minus ours in milliseconds.
    rtts_and_clock_offsets: Vec<(Duration, i64)>,
}

impl Ping {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let count = self.count.unwrap_or(PING_COUNT_DEFAULT);
        if count > PING_COUNT_MAX {
            let message = format!("--count is 1 to {PING_COUNT_MAX}");
            return Err(CommandError::usage(message));
        }

        if self.network.is_some() && global.config.is_some() {
            return Err(CommandError::usage("--network and --config exclude each other"));
        }
        let network = global.network(self.network.as_deref())?;
        let host = self.node.parse::<HostPort>().map_err(|error| {
            CommandError::new(Exit::Usage, "endpoint", format!("{} is no HOST:PORT", self.node))
                .action(error.to_string())
        })?;

        let answer = with_peer(network.id(), &host, async |client: &mut PeerClient<'_>| {
            let replies = send_pings(client, count).await?;
            Ok(Answer::new(&network, client.endpoint, &client.hello, &replies))
        })?;
        out.report(global.json, "ping", &answer, &answer.text(&network))
    }
}

/// Pings a node `count` times.
async fn send_pings(client: &mut PeerClient<'_>, count: u64) -> Result<Replies, CommandError> {
    let clock = SystemClock::start();
    let mut replies = Replies::default();
    for nonce in 1..=count {
        if nonce > 1 {
            Timer::after(PING_INTERVAL).await;
        }
        let asked = instant();
        client.send(&PeerMessage::Ping { nonce });
        loop {
            let message = client.receive().await?;
            // A node whose clock is not set says so in a pong with another nonce.
            let has_other_nonce =
                matches!(*message, PeerMessage::Pong { nonce: other, .. } if other != nonce);
            if has_other_nonce {
                continue;
            }
            let is_answered = replies.receive(&message, clock.now().wall.0, asked.elapsed());
            if is_answered {
                break;
            }
        }
    }
    Ok(replies)
}

impl Replies {
    /// Takes in a message. Returns whether it answers a ping. Other things that a node says to its
    /// peers are ignored.
    fn receive(&mut self, message: &PeerMessage, wall: u64, elapsed: Duration) -> bool {
        if let PeerMessage::Tip(tip) = message {
            self.tip = Some(*tip);
        }
        let PeerMessage::Pong { clock, .. } = message else { return false };
        let half = i64::try_from(elapsed.as_millis() / 2).unwrap_or(i64::MAX);
        let theirs = i64::try_from(clock.0).unwrap_or(i64::MAX);
        let ours = i64::try_from(wall).unwrap_or(i64::MAX);
        let offset = theirs.saturating_add(half).saturating_sub(ours);
        self.rtts_and_clock_offsets.push((elapsed, offset));
        true
    }
}

impl Answer {
    fn new(network: &Network, endpoint: Endpoint, hello: &Hello, replies: &Replies) -> Answer {
        let pongs = &replies.rtts_and_clock_offsets;
        let fastest = pongs.iter().min_by_key(|(elapsed, _)| *elapsed);
        Answer {
            endpoint: endpoint.to_string(),
            version: version::text(hello.version),
            address: network.address_of(&hello.key).to_string(),
            public_key: hello.key,
            height: replies.tip.map(|tip| tip.point.height.0),
            seal: replies.tip.map(|tip| tip.seal.index),
            round_trip_us: pongs
                .iter()
                .map(|(elapsed, _)| u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX))
                .collect(),
            clock_offset_ms: fastest.map(|(_, offset)| *offset),
        }
    }

    fn text(&self, network: &Network) -> String {
        let mut sorted = self.round_trip_us.clone();
        sorted.sort();
        let times = match (sorted.first(), sorted.get(sorted.len() / 2), sorted.last()) {
            (Some(first), Some(middle), Some(last)) => Some(format!(
                "{} median, {} to {}",
                format_ms(*middle),
                format_ms(*first),
                format_ms(*last)
            )),
            _ => None,
        };

        let lines = [
            ("node", Some(format!("{} on {}", self.endpoint, network.name))),
            ("version", Some(self.version.clone())),
            ("address", Some(self.address.clone())),
            ("height", self.height.map(|height| height.to_string())),
            ("seal", self.seal.map(|seal| seal.to_string())),
            ("round trip", times),
            ("clock", self.clock_offset_ms.map(|ms| format!("{ms:+} ms"))),
        ];
        let lines = lines
            .map(|(name, value)| format!("{name:<10}  {}", value.as_deref().unwrap_or("not said")));
        lines.join("\n")
    }
}

fn format_ms(microseconds: u64) -> String {
    format!("{}.{:03} ms", microseconds / 1000, microseconds % 1000)
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Timestamp;
    use hypernode_core::types::hash::Hash;
    use hypernode_core::types::key::{SecretKey, Verifier};
    use hypernode_core::types::message::ByeReason;

    use super::*;

    #[test]
    fn clock_offset_is_taken_from_the_fastest_ping() {
        let (network, mut replies) = (Network::test(), Replies::default());
        let (key, channel) = (SecretKey::from_seed([3; 32]), Hash([4; 32]));
        let hello = Hello::sign(&key, &network.id(), (&channel, false), &Verifier::default());
        let pong = |clock| PeerMessage::Pong { nonce: 1, clock: Timestamp(clock) };
        for (message, wall, ms) in [
            (pong(1_000), 1_000, 900),
            (pong(1_000), 1_052, 4),
            (PeerMessage::Bye(ByeReason::Full), 0, 0),
        ] {
            let is_pong = matches!(message, PeerMessage::Pong { .. });
            assert_eq!(replies.receive(&message, wall, Duration::from_millis(ms)), is_pong);
        }
        let answer = Answer::new(&network, "127.0.0.1:1".parse().unwrap(), &hello, &replies);
        assert_eq!(answer.clock_offset_ms, Some(-50));
        assert_eq!(answer.round_trip_us, [900_000, 4_000]);
        assert!(answer.text(&network).contains("round trip  900.000 ms median, 4.000 ms to"));
    }
}
