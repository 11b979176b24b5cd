//! Creates and reads the file of a cold key.

use std::path::Path;

use hypernode_core::types::cold_key::ORDERS_MAX;
use hypernode_core::types::hex;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::{Network, NetworkError};
use hypernode_core::types::text::is_invisible;
use hypernode_core::types::toml_size::{self, TooManyValuesError};
use hypernode_node::disk::toml_error::CURLY_QUOTES;
use hypernode_node::disk::{cold_key_file, toml_error};
use serde::Deserialize;
use toml::Spanned;

use super::{file, secret};
use crate::error::CommandError;
use crate::exit::Exit;

const FILE_KIND: &str = "cold key file";
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Repairing a pasted file takes memory for each line. The largest network file has far fewer.
const LINES_MAX: usize = 500_000;

/// The contents of a cold key file.
pub struct ColdKeyFile {
    pub key: SecretKey,
    /// The addresses that members had when the file was created.
    pub peers: Vec<HostPort>,
    pub network: Network,
}

#[derive(Deserialize)]
struct RawColdKeyFile {
    secret: Spanned<String>,
    /// Shows whether `secret` is damaged.
    public_key: Spanned<String>,
    peers: Vec<HostPort>,
    network: Spanned<String>,
}

impl ColdKeyFile {
    /// Generates a cold key and writes it to a new file.
    pub fn create(
        path: &Path,
        network: &Network,
        known: &[HostPort],
    ) -> Result<ColdKeyFile, CommandError> {
        let text = cold_key_file::text(secret::random()?, network, known);
        file::create(path, &text, 0o600, FILE_KIND)?;
        ColdKeyFile::read(path)
    }

    /// Reads a cold key file. Permissions are not checked, since a USB stick has none. Errors never
    /// quote the contents.
    pub fn read(path: &Path) -> Result<ColdKeyFile, CommandError> {
        let text = file::read_stored(path, FILE_BYTES_MAX, FILE_KIND)?;
        ColdKeyFile::parse_pasted(&text).map_err(|why| {
            let message = format!("{} is no {FILE_KIND}: {why}", path.display());
            CommandError::new(Exit::Configuration, "key_format", message)
                .action("give the whole file that `hypernode key cold` has made")
        })
    }

    /// Parses a file that may have gone through a mail or a word processor.
    pub fn parse_pasted(text: &str) -> Result<ColdKeyFile, String> {
        if text.lines().count() > LINES_MAX {
            return Err(TooManyValuesError.to_string());
        }
        ColdKeyFile::parse(text).or_else(|_| ColdKeyFile::parse(&repair_pasted(text)))
    }

    /// Parses the text as it is. An error gives the number of a line, but never its contents.
    fn parse(text: &str) -> Result<ColdKeyFile, String> {
        toml_size::check(text).map_err(|error| error.to_string())?;
        let line = |at: usize| toml_error::line_of(text, at);
        let RawColdKeyFile { secret, public_key, peers, network } =
            toml::from_str(text).map_err(|error: toml::de::Error| {
                match error.message().strip_prefix("missing field ") {
                    Some(key) => format!("the line with {key} is missing"),
                    None => {
                        let at = error.span().map_or(0, |span| span.start);
                        format!("line {} is damaged", line(at))
                    }
                }
            })?;
        let key = hex::decode_array(secret.get_ref().trim()).map(SecretKey::from_seed);
        let key =
            key.map_err(|_| format!("`secret` in line {} is damaged", line(secret.span().start)))?;
        if public_key.get_ref().trim().parse().ok() != Some(key.public()) {
            let [first, second] = [secret, public_key].map(|field| line(field.span().start));
            return Err(format!(
                "`secret` in line {first} or `public_key` in line {second} is damaged"
            ));
        }
        let first = line(network.span().start);
        let network = Network::parse(network.get_ref()).map_err(|error| match error {
            // The network's text begins in the line after its opening quotes.
            NetworkError::Syntax { line: Some(at), .. } => {
                format!("line {} is damaged", first + at)
            }
            _ => format!("`network`, from line {first} on, is damaged"),
        })?;
        Ok(ColdKeyFile { key, peers, network })
    }
}

/// Puts right what a word processor or a mail has done to the file that holds a cold key:
/// curly quotes, Unicode spaces, the `>` of a reply, and wrapped lines. In that file each line is
/// a comment, a section, `key = …` or the end of a long text. Any other line must therefore be the
/// rest of the line before it.
fn repair_pasted(text: &str) -> String {
    let text: String =
        text.chars().filter(|letter| !is_invisible(*letter) || letter.is_whitespace()).collect();
    let text = text.replace(['‘', '’'], "'").replace(CURLY_QUOTES, "\"");
    let mut lines: Vec<String> = Vec::new();
    let mut last_whole = 0;
    for line in text.lines() {
        let line = line.replace(char::is_whitespace, " ");
        let line = line.trim_start_matches(['>', ' ']).trim_end();
        // Chats put such a fence around code.
        let line = if line.starts_with("```") { "" } else { line };
        let is_whole = line.starts_with(['#', '['])
            || ["\"\"\"", "'''"].contains(&line)
            || line.split_once('=').is_some_and(|(key, _)| is_toml_key(key));
        match lines.get_mut(last_whole) {
            Some(before) if !is_whole || before.ends_with('=') => {
                before.push_str(line);
                lines.push(String::new());
            }
            _ => {
                last_whole = lines.len();
                lines.push(line.to_owned());
            }
        }
    }
    lines.join("\n") + "\n"
}

fn is_toml_key(text: &str) -> bool {
    text.trim_end().chars().all(|letter| letter.is_ascii_lowercase() || letter == '_')
}

/// The error for a member whose cold keys have signed the maximum number of orders.
pub fn cold_order_limit_failure() -> CommandError {
    let message =
        format!("the cold keys of this member have signed {ORDERS_MAX} orders, which is the limit");
    CommandError::new(Exit::Failed, "too_many", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network() -> Network {
        let founder = SecretKey::from_seed([1; 32]).public();
        let text = format!(
            "name = \"village\"\norigin = 1800000000\nsource = \"members\"\n\
             slot_seconds = 10\nslots = 5\nseal_slots = 1\n\
             [[founders]]\npublic_key = \"{founder}\"\nname = \"anna\"\nweight = 1\n"
        );
        Network::parse(&(text + include_str!("../../../../tests/rust/parameters.toml"))).unwrap()
    }

    fn text() -> String {
        let peers = ["anna.example.org:6969", "ben.example.org:6969", "203.0.113.1:6969"];
        cold_key_file::text([0xab; 32], &network(), &peers.map(|it| it.parse().unwrap()))
    }

    /// Breaks lines as mail programs do: at the last space that fits, or else within a word.
    fn wrap(text: &str, width: usize, breaks_at_spaces: bool) -> String {
        let mut lines = Vec::new();
        for mut rest in text.lines() {
            while rest.len() > width {
                let space = rest[..width].rfind(' ').filter(|_| breaks_at_spaces);
                let (line, after) = rest.split_at(space.unwrap_or(width));
                lines.push(line);
                rest = after.trim_start();
            }
            lines.push(rest);
        }
        lines.join("\n")
    }

    #[test]
    fn file_with_wrapped_lines_or_curly_quotes_is_read() {
        let wrapped = (60..=80).flat_map(|width| [true, false].map(|it| wrap(&text(), width, it)));
        for plain in wrapped.chain([text(), format!("```toml\n{}```\n", text())]) {
            for pasted in [plain.replace(" \"", " “").replace('"', "”"), plain] {
                let file = ColdKeyFile::parse_pasted(&pasted);
                let file = file.unwrap_or_else(|why| panic!("{why}:\n{pasted}"));
                assert_eq!(file.key.public(), SecretKey::from_seed([0xab; 32]).public());
                assert_eq!((file.peers.len(), file.network.id()), (3, network().id()));
            }
        }
    }

    #[test]
    fn damage_is_named_by_its_line_and_not_quoted() {
        for (good, bad, said) in [
            ("secret = \"abab", "secret = \"", "`secret` in line 3 is damaged"),
            ("= \"abab", "= \"abac", "`secret` in line 3 or `public_key` in line 4 is damaged"),
            ("secret = \"", "secret = ", "line 3 is damaged"),
            ("peers =", "# peers =", "the line with `peers` is missing"),
            ("origin = ", "origin = x", "line 8 is damaged"),
        ] {
            let parsed = ColdKeyFile::parse_pasted(&text().replacen(good, bad, 1));
            assert_eq!(parsed.err().as_deref(), Some(said));
        }
    }
}
