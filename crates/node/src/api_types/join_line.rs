//! The join line: the file of a public network as one word, for a web site or a chat
//! (`docs/protocol/join-line.md`).
//!
//! An invitation only names a network, and a member has to supply the rest. A join line must also
//! work before the launch, and years after its author has left. So it holds the network itself.
//!
//! A join line uses the alphabet of Bech32, but not its checksum, which is defined for at most
//! 1,023 characters. The line states its own length, so a parser finds its end in a text with
//! broken lines, and can tell that it was cut off.

use bech32::{ByteIterExt, Fe32, Fe32IterExt};
use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::codec;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::trust_list::ListMark;
use hypernode_core::types::network::{LedgerReader, Listed, Network, Parameters, Profile, Source};
use hypernode_core::types::pow::Coin;
use hypernode_core::types::text::mailed_words;
use serde::{Deserialize, Serialize};

use super::pasted::{SPLIT_STARTS_MAX, find_starts, is_hyphen, rejoin};

pub const PREFIX: &str = "hnet1";
/// The longest join line. A terminal takes 4,095 characters in one line of input.
const CHARS_MAX: usize = 4_000;
/// The prefix, and three characters for the length.
const HEAD_CHARS: usize = PREFIX.len() + 3;
const CHECKSUM_BYTES: usize = 5;
const CHECKSUM_CHARS: usize = 8;
const VERSION: u8 = 0;
/// The version of a line in which the mark of a trust list follows the content.
const VERSION_WITH_LIST: u8 = 1;
/// The version of a line in which an optional mark and the coin follow the content.
const VERSION_WITH_COIN: u8 = 2;
/// How many places in a text are tried as the beginning of a join line.
const START_POSITIONS_MAX: usize = 64;

/// A join line as commands and the API give it (`hypernode.join_line/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct JoinLineDocument {
    pub line: String,
    /// Where a new node looks for the network.
    pub hosts: Vec<HostPort>,
}

/// Why a network has no join line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JoinLineError {
    #[error("this network is not public: its members decide who may join")]
    NotPublic,
    #[error("this network has no founders yet, so no node can run on it")]
    NoFounders,
    #[error(
        "with all founders and checkpoints the join line would have {chars} characters, \
         and {CHARS_MAX} are possible"
    )]
    TooLong { chars: usize },
}

/// Why the join line in a text cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("the join line is cut off: it has {chars} of {expected} characters")]
    CutOff { chars: usize, expected: usize },
    #[error("a part of the join line is missing or wrong")]
    Damaged,
    #[error("this text holds several join lines")]
    Several,
    /// The checksum is right, but this version does not understand the content.
    #[error("this version cannot read that join line")]
    Unsupported,
}

/// What a join line encodes. Published ones never expire, so a change needs a new [`VERSION`].
#[derive(Serialize, Deserialize)]
struct Content {
    version: u8,
    definition: Vec<u8>,
    /// One for each founder, in the order of the definition.
    endpoints: Vec<Option<Endpoint>>,
    peers: Vec<HostPort>,
    profile: Option<String>,
    readers: Vec<(PublicKey, HostPort)>,
    restart_keys: Vec<PublicKey>,
    register_command: Option<String>,
    checkpoints: Vec<(Checkpoint, Option<Vec<Voter>>, Option<Parameters>)>,
}

/// The join line of a network.
pub(crate) fn encode(network: &Network) -> Result<String, JoinLineError> {
    check_joinable(network)?;
    let (version, rest) = match (ListMark::of(network), Coin::of(network)) {
        (None, None) => (VERSION, Vec::new()),
        (Some(mark), None) => (VERSION_WITH_LIST, codec::encode(mark)),
        (mark, Some(coin)) => (VERSION_WITH_COIN, codec::encode(&(mark, coin.to_string()))),
    };
    let content = to_base32(&[codec::encode(&Content::new(version, network)), rest].concat());
    let chars = HEAD_CHARS + content.len() + CHECKSUM_CHARS;
    if chars > CHARS_MAX {
        return Err(JoinLineError::TooLong { chars });
    }
    let [high, middle, low] = [10, 5, 0]
        .map(|shift| Fe32::try_from((chars as u64 >> shift) % 32).expect("it is below 32"));
    let text = format!("{PREFIX}{high}{middle}{low}{content}");
    Ok(format!("{text}{}", checksum(&text)))
}

/// The network of the join line in a text, such as a chat. `None` if none begins in it.
pub fn find(text: &str) -> Option<Result<Network, ReadError>> {
    let text = text.to_lowercase();
    let starts = find_starts(&text, PREFIX).take(START_POSITIONS_MAX);
    let mut attempts: Vec<_> = starts.map(read_line).collect();
    if attempts.iter().all(Result::is_err) {
        for start in find_starts(&text, PREFIX).take(SPLIT_STARTS_MAX) {
            if let Some(join_line) = rejoin(start, CHARS_MAX, is_whole) {
                attempts.push(Ok(join_line));
            }
        }
    }

    let mut lines = attempts.iter().flatten();
    let Some(first) = lines.next() else {
        // Every attempt has failed, if there was any. Report the last failure.
        let last_error = attempts.pop()?.err()?;
        return Some(Err(last_error));
    };
    if lines.any(|other| other != first) {
        return Some(Err(ReadError::Several));
    }
    Some(decode(first).ok_or(ReadError::Unsupported))
}

/// Checks that anybody can run a node of this network without an invitation.
pub fn check_joinable(network: &Network) -> Result<(), JoinLineError> {
    match network.source {
        Source::Members => Err(JoinLineError::NotPublic),
        Source::Ledger if network.founders.is_empty() => Err(JoinLineError::NoFounders),
        Source::Ledger => Ok(()),
    }
}

/// All hosts that a network file names: those of founders and readers, and the peers.
pub fn hosts(network: &Network) -> Vec<HostPort> {
    let founders = network.founders.iter().filter_map(|founder| founder.endpoint).map(HostPort::Ip);
    let readers = network.readers().iter().map(|reader| reader.host.clone());
    let mut hosts: Vec<_> = founders.chain(readers).chain(network.peers.clone()).collect();
    hosts.sort();
    hosts.dedup();
    hosts
}

impl JoinLineDocument {
    pub fn new(network: &Network) -> Result<JoinLineDocument, JoinLineError> {
        Ok(JoinLineDocument { line: encode(network)?, hosts: hosts(network) })
    }
}

impl JoinLineError {
    pub fn code(self) -> &'static str {
        match self {
            JoinLineError::NotPublic => "not_public",
            JoinLineError::NoFounders => "no_founders",
            JoinLineError::TooLong { .. } => "line_too_long",
        }
    }

    pub fn action(self) -> &'static str {
        match self {
            JoinLineError::NotPublic => "a newcomer needs an invitation from one of them",
            JoinLineError::NoFounders => "take the network file that names the founders",
            JoinLineError::TooLong { .. } => {
                "publish the network file instead, which is accepted wherever the line is"
            }
        }
    }
}

impl ReadError {
    pub fn action(self) -> &'static str {
        match self {
            ReadError::CutOff { .. } | ReadError::Damaged => {
                "copy all of it again, or use the network file"
            }
            ReadError::Several => "give only the one that you mean",
            ReadError::Unsupported => "get the newest version of hypernode",
        }
    }
}

impl Content {
    fn new(version: u8, network: &Network) -> Content {
        // The newest checkpoint fixes all history below it. Of the older ones a node needs only
        // those that replace the voters, since the chain does not say who these are.
        let newest = network.checkpoints.last();
        let needed = network
            .checkpoints
            .iter()
            .filter(|listed| listed.voters.is_some() || newest == Some(*listed));
        Content {
            version,
            definition: network.definition(),
            endpoints: network.founders.iter().map(|founder| founder.endpoint).collect(),
            peers: network.peers.clone(),
            profile: network.profile.map(|profile| profile.name().to_owned()),
            readers: network
                .readers()
                .iter()
                .map(|reader| (reader.key, reader.host.clone()))
                .collect(),
            restart_keys: network.restart_keys().to_vec(),
            register_command: network.register_command().map(str::to_owned),
            checkpoints: needed
                .map(|listed| (listed.checkpoint, listed.voters.clone(), listed.parameters))
                .collect(),
        }
    }

    fn into_network(self, mark: Option<ListMark>, coin: Option<Coin>) -> Option<Network> {
        let mut network = Network::from_definition(&self.definition).ok()?;
        if self.endpoints.len() != network.founders.len() {
            return None;
        }
        for (founder, endpoint) in network.founders.iter_mut().zip(self.endpoints) {
            founder.endpoint = endpoint;
        }
        network.peers = self.peers;
        if let Some(name) = self.profile {
            let all = [Profile::Friends, Profile::Programs, Profile::Devnet, Profile::Ledger];
            network.profile = Some(all.into_iter().find(|profile| profile.name() == name)?);
        }
        let readers = self.readers.into_iter().map(|(key, host)| LedgerReader::new(key, host));
        network.set_readers(readers.collect()).ok()?;
        network.set_restart_keys(self.restart_keys).ok()?;
        if let Some(command) = &self.register_command {
            network.set_register_command(command).ok()?;
        }
        network.checkpoints = self
            .checkpoints
            .into_iter()
            .map(|(checkpoint, voters, parameters)| Listed { checkpoint, voters, parameters })
            .collect();
        if let Some(coin) = coin {
            coin.put_into(&mut network);
        }
        // Read it as the node will, which checks the bounds of everything outside the definition.
        let mut network = Network::parse(&network.to_toml()).ok()?;
        if let Some(mark) = mark {
            mark.put_into(&mut network);
        }
        Some(network)
    }
}

/// Puts together the join line with which a text begins, and checks its length and checksum.
fn read_line(text: &str) -> Result<String, ReadError> {
    let letters = mailed_words(text).flat_map(str::chars).filter(|letter| !is_hyphen(*letter));
    let letters: String = letters.take_while(char::is_ascii_alphanumeric).take(CHARS_MAX).collect();
    let expected = stated_length(&letters).ok_or(ReadError::Damaged)?;
    let join_line =
        letters.get(..expected).ok_or(ReadError::CutOff { chars: letters.len(), expected })?;
    if has_right_checksum(join_line) { Ok(join_line.to_owned()) } else { Err(ReadError::Damaged) }
}

/// The length that the beginning of a join line states, if that is a possible one.
fn stated_length(letters: &str) -> Option<usize> {
    let digits = from_base32(letters.get(PREFIX.len()..HEAD_CHARS)?)?;
    let length = digits.iter().fold(0, |sum, digit| sum * 32 + usize::from(digit.to_u8()));
    (HEAD_CHARS + CHECKSUM_CHARS..=CHARS_MAX).contains(&length).then_some(length)
}

/// Whether the text has the length that it states, and the right checksum.
fn is_whole(join_line: &str) -> bool {
    stated_length(join_line) == Some(join_line.len()) && has_right_checksum(join_line)
}

fn has_right_checksum(join_line: &str) -> bool {
    let (checked, given) = join_line.split_at(join_line.len() - CHECKSUM_CHARS);
    checksum(checked) == given
}

fn decode(join_line: &str) -> Option<Network> {
    let digits = from_base32(&join_line[HEAD_CHARS..join_line.len() - CHECKSUM_CHARS])?;
    let bytes: Vec<u8> = digits.into_iter().fes_to_bytes().collect();
    match *bytes.first()? {
        VERSION => codec::decode::<Content>(&bytes, CHARS_MAX).ok()?.into_network(None, None),
        VERSION_WITH_LIST => {
            let (content, mark) = codec::decode::<(Content, ListMark)>(&bytes, CHARS_MAX).ok()?;
            content.into_network(Some(mark), None)
        }
        VERSION_WITH_COIN => {
            let (content, mark, coin): (Content, _, String) =
                codec::decode(&bytes, CHARS_MAX).ok()?;
            content.into_network(mark, Some(coin.parse().ok()?))
        }
        _ => None,
    }
}

fn checksum(text: &str) -> String {
    to_base32(&hash("join-line", &[text.as_bytes()]).0[..CHECKSUM_BYTES])
}

fn to_base32(bytes: &[u8]) -> String {
    bytes.iter().copied().bytes_to_fes().map(Fe32::to_char).collect()
}

fn from_base32(text: &str) -> Option<Vec<Fe32>> {
    text.chars().map(|letter| Fe32::from_char(letter).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = include_str!("../../../../tests/system/join_line/line.txt");

    /// What is found in a text, as a join line again.
    fn read(text: &str) -> Result<String, ReadError> {
        find(text).unwrap().map(|it| encode(&it).unwrap())
    }

    fn break_with(text: &str, width: usize, gap: &str) -> String {
        Vec::from_iter(text.as_bytes().chunks(width).map(String::from_utf8_lossy)).join(gap)
    }

    #[test]
    fn line_is_found_wherever_a_chat_splits_it() {
        let line = LINE.trim();
        for header in ["[21:04, 8.2.2027] Anna: ", "Anna, [08.02.2027 21:04]\n", "zed — Today\n"]
        {
            for at in (20..line.len()).step_by(37).chain([line.len() - 1]) {
                let (head, tail) = line.split_at(at);
                let text = format!("{header}Use `{head}`\n{header}`{tail}`\n{header}see ya");

                assert_eq!(read(&text).as_deref(), Ok(line), "{text}");
            }
        }
    }

    #[test]
    fn line_is_found_with_any_hyphen_also_if_it_is_split() {
        let line = LINE.trim();
        for gap in ["-\n", "\u{2010}\n", "\u{2011}", " \u{2013} ", "\u{ad}"] {
            let [head, tail] = [&line[..205], &line[205..]].map(|it| break_with(it, 40, gap));

            assert_eq!(read(&break_with(line, 9, gap)).as_deref(), Ok(line));
            assert_eq!(read(&format!("{head}\n[21:05] Anna: {tail}")).as_deref(), Ok(line));
        }
    }

    #[test]
    fn line_is_found_whatever_its_sender_is_called() {
        let line = LINE.trim();
        let names = ["alexandraschwarzenegger", "Dr. Hans Peter Klaus Max van den Heuvel (Kasse)"];
        for name in names {
            for messages in 2..=6 {
                let header = format!("\n[22:45, 8.2.2027] {name}: ");
                let (head, end) = line.split_at(line.len() - 7);
                let text = break_with(head, head.len().div_ceil(messages - 1), &header);

                assert_eq!(read(&format!("{text}{header}{end}")).as_deref(), Ok(line), "{text}");
            }
        }
    }

    #[test]
    fn line_is_found_in_groups_of_any_size_and_in_groups_of_four_that_a_chat_has_split() {
        let line = LINE.trim();
        for width in 1..=8 {
            assert_eq!(read(&break_with(line, width, " ")).as_deref(), Ok(line), "{width}");
        }

        let grouped = break_with(line, 4, " ");
        for at in 200..205 {
            let (head, tail) = grouped.split_at(at);
            assert_eq!(read(&format!("{head}\n[21:05] Anna: {tail}")).as_deref(), Ok(line), "{at}");
        }
    }

    #[test]
    fn line_that_lacks_a_message_is_cut_off() {
        let line = LINE.trim();
        let text = format!("{}\n[21:05] Anna: {}", &line[..100], &line[200..]);

        assert_eq!(read(&text), Err(ReadError::CutOff { chars: 100, expected: line.len() }));
    }
}
