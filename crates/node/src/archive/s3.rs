//! S3-compatible storage, through `curl`, which signs requests and knows about TLS and proxies.
//!
//! Bodies go through files in memory, so that a push also works when the card is full or read-only.
//!
//! The environment gives the key in `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and perhaps
//! `AWS_SESSION_TOKEN`. The region is `AWS_REGION`, `AWS_DEFAULT_REGION` or `us-east-1`. The server
//! is `--endpoint`, `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL` or Amazon's. `AWS_CA_BUNDLE` names a
//! file with the certificates to trust.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;

use ct_codecs::{Base64, Encoder};
use hypernode_core::types::hex;
use md5::Md5;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustix::fs::{MemfdFlags, memfd_create};
use sha2::{Digest, Sha256};

use super::error::ArchiveError;
use crate::disk::file_io::read_up_to;
use crate::outbound::curl::Curl;

/// The size limit of the response to an upload or a deletion.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;
/// The size limit of a listing: a thousand names of 1 KiB, with their metadata.
const LISTING_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// The most characters of a server's error message that are shown.
const ERROR_MESSAGE_CHARS_MAX: usize = 300;
/// The size limit for HEAD requests. It is large since curl applies it to `Content-Length`.
const HEAD_CONTENT_LENGTH_MAX: u64 = 1 << 30;
/// curl gives up on a server that does not connect or stalls for a minute, and retries twice.
const TIMEOUT_OPTIONS: [(&str, &str); 4] =
    [("connect-timeout", "20"), ("speed-limit", "100"), ("speed-time", "60"), ("retry", "2")];

/// The location of an archive in an S3 bucket, and the credentials for it.
pub struct Bucket {
    /// The server's URL, such as `https://s3.example.org`. `None` means Amazon S3.
    pub endpoint: Option<String>,
    pub region: String,
    pub name: String,
    /// The prefix of all object keys, without a leading or trailing `/`.
    pub prefix: String,
    pub access_key: String,
    pub secret_key: String,
    pub session_token: Option<String>,
    /// A file with the certificates to trust.
    pub certificates: Option<String>,
}

impl Bucket {
    /// Downloads an object of up to `max_bytes`, or returns `None` if it does not exist.
    pub(crate) fn get(&self, name: &str, max_bytes: u64) -> Result<Option<Vec<u8>>, ArchiveError> {
        match self.request(&self.url(name), &[], &[], max_bytes)? {
            (200, body) => Ok(Some(body)),
            (404, body) if error_code(&body) == "NoSuchKey" => Ok(None),
            (status, body) => Err(response_error(status, &body)),
        }
    }

    /// Whether an object exists. Fails if the server refuses to answer.
    pub(crate) fn has(&self, name: &str) -> Result<bool, ArchiveError> {
        let url = self.url(name);
        let answer = match self.request(&url, &[("head", "")], &[], HEAD_CONTENT_LENGTH_MAX)? {
            answer @ (200 | 404, _) => answer,
            // The answer to HEAD has no body, so it cannot say what is wrong.
            _ => self.request(&url, &[("range", "0-0")], &[], HEAD_CONTENT_LENGTH_MAX)?,
        };
        match answer {
            (200 | 206, _) => Ok(true),
            (404, _) => Ok(false),
            (status, body) => Err(response_error(status, &body)),
        }
    }

    /// Stores an object. The server checks its digest.
    pub(crate) fn put(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        let (mut file, path) = file_in_memory()?;
        file.write_all(bytes)?;
        // A bucket with Object Lock wants a checksum, and this is the one that all servers know.
        let checksum = Base64::encode_to_string(Md5::digest(bytes)).expect("it is short");
        let options = [("upload-file", &*path), ("header", &format!("Content-MD5: {checksum}"))];
        match self.request(&self.url(name), &options, bytes, ANSWER_BYTES_MAX)? {
            (200, _) => Ok(()),
            (status, body) => Err(response_error(status, &body)),
        }
    }

    /// The first thousand names in a folder.
    pub(crate) fn list(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        let prefix = self.path(&format!("{folder}/")).replace('/', "%2F");
        // Older versions of curl sign the query as it is, so its parameters must be in this order.
        let url = format!("{}?delimiter=%2F&list-type=2&prefix={prefix}", self.root_url());
        match self.request(&url, &[], &[], LISTING_BYTES_MAX)? {
            (200, body) => {
                let text = String::from_utf8_lossy(&body);
                let names = xml_elements(&text, "Key").filter_map(|key| key.rsplit('/').next());
                Ok(names.map(str::to_owned).collect())
            }
            (status, body) => Err(response_error(status, &body)),
        }
    }

    /// Deletes an object. A bucket with versions keeps it as an old version.
    pub(crate) fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        match self.request(&self.url(name), &[("request", "DELETE")], &[], ANSWER_BYTES_MAX)? {
            (200 | 204 | 404, _) => Ok(()),
            (status, body) => Err(response_error(status, &body)),
        }
    }

    /// Sends a request with curl, and returns the status and the body of the response.
    fn request(
        &self,
        url: &str,
        options: &[(&str, &str)],
        body: &[u8],
        max_bytes: u64,
    ) -> Result<(u16, Vec<u8>), ArchiveError> {
        let (answer, path) = file_in_memory()?;
        let mut curl = self.signed_request(url, body);
        curl.set("max-filesize", &max_bytes.to_string());
        for (option, value) in options.iter().copied().chain(TIMEOUT_OPTIONS) {
            if value.is_empty() {
                curl.flag(option);
            } else {
                curl.set(option, value);
            }
        }

        let (status, error) = curl.run(&path).map_err(ArchiveError::NoCurl)?;
        if let Some(error) = error {
            return Err(ArchiveError::Unreachable(error));
        }
        Ok((status, read_up_to(answer, max_bytes)?))
    }

    fn signed_request(&self, url: &str, body: &[u8]) -> Curl {
        let mut curl = Curl::new(url);
        curl.set("user", &format!("{}:{}", self.access_key, self.secret_key));
        curl.set("aws-sigv4", &format!("aws:amz:{}:s3", self.region));
        let digest = hex::encode(&Sha256::digest(body));
        curl.set("header", &format!("x-amz-content-sha256: {digest}"));
        if let Some(token) = &self.session_token {
            curl.set("header", &format!("x-amz-security-token: {token}"));
        }
        if let Some(file) = &self.certificates {
            curl.set("cacert", file);
        }
        curl
    }

    fn url(&self, object: &str) -> String {
        self.root_url() + &self.path(object)
    }

    fn root_url(&self) -> String {
        let Bucket { name, region, .. } = self;
        match &self.endpoint {
            Some(endpoint) => format!("{endpoint}/{name}/"),
            // Amazon's certificate covers no name with a dot.
            None if name.contains('.') => format!("https://s3.{region}.amazonaws.com/{name}/"),
            None => format!("https://{name}.s3.{region}.amazonaws.com/"),
        }
    }

    fn path(&self, object: &str) -> String {
        // curl signs the path as it is, and the server escapes it in just this way.
        const ESCAPED: &AsciiSet =
            &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
        let path = format!("{}/{object}", self.prefix);
        utf8_percent_encode(path.trim_start_matches('/'), ESCAPED).to_string()
    }
}

/// A file that is on no disk, and the path by which curl, which inherits it, can open it.
fn file_in_memory() -> io::Result<(File, String)> {
    let file = File::from(memfd_create("s3", MemfdFlags::empty())?);
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    Ok((file, path))
}

/// The text of each element of this name in an answer of S3.
fn xml_elements<'a>(text: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    let parts: Vec<&str> = text.split(&format!("<{name}>")).skip(1).collect();
    parts.into_iter().filter_map(|after| after.split('<').next())
}

/// The error code in an S3 response, such as `NoSuchBucket`.
fn error_code(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let code = xml_elements(&text, "Code").next().unwrap_or_default();
    code.chars().take_while(char::is_ascii_alphanumeric).take(64).collect()
}

/// The message of an error of S3, or the plain text with which a proxy has answered.
fn error_message(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let message = if text.contains('<') {
        xml_elements(&text, "Message").next().unwrap_or_default()
    } else {
        &text
    };
    let message: String =
        message.trim().trim_end_matches('.').chars().take(ERROR_MESSAGE_CHARS_MAX).collect();
    let entities = [
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    entities.iter().fold(message, |text, (entity, letter)| text.replace(entity, letter))
}

/// What a server has answered, for people. The code and the message may be empty.
pub fn describe(status: u16, code: &str, message: &str) -> String {
    let answer = format!("the server answers {status} {code}");
    format!("{}: {message}", answer.trim_end()).trim_end_matches(": ").to_owned()
}

fn response_error(status: u16, body: &[u8]) -> ArchiveError {
    let code = error_code(body);
    let message = error_message(body);
    match status {
        429 | 500.. => ArchiveError::Unreachable(describe(status, &code, &message)),
        _ => ArchiveError::Refused { status, code, message },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_has_the_message_of_the_server() {
        let body = b"<Error><Code>InvalidRequest</Code><Message>Send &quot;a&quot; &amp; b</Message></Error>";
        let ArchiveError::Refused { code, message, .. } = response_error(400, body) else {
            panic!()
        };
        assert_eq!((&*code, &*message), ("InvalidRequest", "Send \"a\" & b"));
        let ArchiveError::Unreachable(why) = response_error(429, b"slow down\n") else { panic!() };
        assert_eq!(why, "the server answers 429: slow down");
    }

    #[test]
    fn no_name_can_leave_the_prefix() {
        let bucket = Bucket {
            endpoint: None,
            region: "eu-west-1".to_owned(),
            name: "b".to_owned(),
            prefix: "my node/ä?x=1#".to_owned(),
            access_key: "id".to_owned(),
            secret_key: "secret".to_owned(),
            session_token: None,
            certificates: None,
        };
        let url = "https://b.s3.eu-west-1.amazonaws.com/my%20node/%C3%A4%3Fx%3D1%23/head.zst";
        assert_eq!(bucket.url("head.zst"), url);
    }
}
