//! S3-compatible storage, through `curl`, which signs requests and knows about TLS and proxies.
//!
//! curl gets its options on standard input, because all users can see a command line.

use std::fmt::Write as _;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use hypernode_core::types::hex;
use sha2::{Digest, Sha256};
use tempfile::NamedTempFile;

use super::error::ArchiveError;

/// The longest answer that is no object.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;
/// curl compares this with the length that the answer to HEAD names.
const OBJECT_ANY_BYTES: u64 = 1 << 30;
/// A server that does not answer, or sends next to nothing for a minute, is given up. One that is busy is asked twice more.
const PATIENCE: [(&str, &str); 4] =
    [("connect-timeout", "20"), ("speed-limit", "100"), ("speed-time", "60"), ("retry", "2")];

/// A prefix in a bucket, and the keys to it.
pub struct Bucket {
    /// Such as `https://s3.example.org`. Without one it is Amazon's.
    pub endpoint: Option<String>,
    pub region: String,
    pub name: String,
    /// Without `/` at its ends.
    pub prefix: String,
    pub access_key: String,
    pub secret_key: String,
    pub session_token: Option<String>,
    /// A file with the certificates to trust.
    pub certificates: Option<String>,
}

impl Bucket {
    /// An object of at most so many bytes; nothing if there is none of this name.
    pub fn get(&self, name: &str, most: u64) -> Result<Option<Vec<u8>>, ArchiveError> {
        match self.ask(name, (&[], &[]), most)? {
            (200, body) => Ok(Some(body)),
            (404, body) if code_in(&body) == "NoSuchKey" => Ok(None),
            (status, body) => Err(refusal(status, &body)),
        }
    }

    /// Whether an object is known to be there.
    pub fn has(&self, name: &str) -> Result<bool, ArchiveError> {
        Ok(self.ask(name, (&[("head", "")], &[]), OBJECT_ANY_BYTES)?.0 == 200)
    }

    /// Stores an object. The server checks its digest.
    pub fn put(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        let mut file = NamedTempFile::new()?;
        file.write_all(bytes)?;
        match self.ask(
            name,
            (&[("upload-file", &text_of(file.path()))], bytes),
            ANSWER_BYTES_MAX,
        )? {
            (200, _) => Ok(()),
            (status, body) => Err(refusal(status, &body)),
        }
    }

    /// The status and the body of the answer.
    fn ask(
        &self,
        name: &str,
        (options, body): (&[(&str, &str)], &[u8]),
        most: u64,
    ) -> Result<(u16, Vec<u8>), ArchiveError> {
        let answer = NamedTempFile::new()?;
        let mut config = self.config(name, body);
        let output =
            [("output", &*text_of(answer.path())), ("max-filesize", &most.to_string())].map(line);
        config.extend(options.iter().copied().chain(PATIENCE).map(line).chain(output));
        let mut curl = Command::new("curl");
        // -q must come first: it keeps curl from reading ~/.curlrc.
        curl.args([
            "-q",
            "--silent",
            "--show-error",
            "--globoff",
            "--write-out",
            "%{http_code}",
            "--config",
            "-",
        ]);
        let curl = curl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut curl = curl.map_err(ArchiveError::NoCurl)?;
        let told = curl.stdin.take().expect("it is a pipe").write_all(config.as_bytes());
        let ended = curl.wait_with_output()?;
        let status =
            String::from_utf8_lossy(&ended.stdout).parse().ok().filter(|_| ended.status.success());
        let Some(status) = status.filter(|_| told.is_ok()) else {
            let said = String::from_utf8_lossy(&ended.stderr);
            let said = said.lines().rfind(|line| line.starts_with("curl: ("));
            return Err(ArchiveError::Unreachable(said.unwrap_or("curl has failed").to_owned()));
        };
        let mut bytes = Vec::new();
        answer.reopen()?.take(most).read_to_end(&mut bytes)?;
        Ok((status, bytes))
    }

    /// What says where the request goes, and signs it.
    fn config(&self, name: &str, body: &[u8]) -> String {
        let mut lines = vec![
            ("url", self.url(name)),
            ("user", format!("{}:{}", self.access_key, self.secret_key)),
            ("aws-sigv4", format!("aws:amz:{}:s3", self.region)),
            ("header", format!("x-amz-content-sha256: {}", hex::encode(&Sha256::digest(body)))),
        ];
        lines.extend(
            self.session_token.iter().map(|it| ("header", format!("x-amz-security-token: {it}"))),
        );
        lines.extend(self.certificates.iter().map(|it| ("cacert", it.clone())));
        lines.iter().map(|(option, value)| line((option, value))).collect()
    }

    fn url(&self, object: &str) -> String {
        let Bucket { name, region, .. } = self;
        let mut url = match &self.endpoint {
            Some(endpoint) => format!("{endpoint}/{name}/"),
            // Amazon's certificate covers no name with a dot.
            None if name.contains('.') => format!("https://s3.{region}.amazonaws.com/{name}/"),
            None => format!("https://{name}.s3.{region}.amazonaws.com/"),
        };
        // curl signs the path as it is, and the server escapes it in just this way.
        for byte in format!("{}/{object}", self.prefix).trim_start_matches('/').bytes() {
            match byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte) {
                true => url.push(char::from(byte)),
                false => write!(url, "%{byte:02X}").expect("a string takes all text"),
            }
        }
        url
    }
}

/// A line of curl's configuration. No value can end it early.
fn line((option, value): (&str, &str)) -> String {
    if value.is_empty() {
        return format!("{option}\n");
    }
    let value =
        value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n").replace('\r', r"\r");
    format!("{option} = \"{value}\"\n")
}

fn text_of(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// Such as `NoSuchBucket`.
fn code_in(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let after = text.split_once("<Code>").map_or("", |(_, after)| after);
    after.chars().take_while(char::is_ascii_alphanumeric).take(64).collect()
}

fn refusal(status: u16, body: &[u8]) -> ArchiveError {
    match status {
        429 | 500.. => {
            ArchiveError::Unreachable(format!("the server answers {status} {}", code_in(body)))
        }
        _ => ArchiveError::Refused(status, code_in(body)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_or_key_can_add_an_option_or_leave_the_prefix() {
        let bucket = Bucket {
            endpoint: None,
            region: "eu-west-1".to_owned(),
            name: "b".to_owned(),
            prefix: "my node/ä?x=1#".to_owned(),
            access_key: "id".to_owned(),
            secret_key: "a\"\nurl = \"x".to_owned(),
            session_token: None,
            certificates: None,
        };
        let url = "https://b.s3.eu-west-1.amazonaws.com/my%20node/%C3%A4%3Fx%3D1%23/head.zst";
        assert_eq!(bucket.url("head.zst"), url);
        let config = bucket.config("head.zst", &[]);
        assert_eq!(config.lines().nth(1), Some(r#"user = "id:a\"\nurl = \"x""#));
        assert_eq!(config.lines().count(), 4);
    }
}
