//! A release that its publishers have signed, and a machine that trusts them.

use std::fs::{self};
use std::path::PathBuf;

use blake2::digest::consts::U32;
use blake2::{Blake2b, Blake2b512, Digest};
use ct_codecs::{Base64, Encoder};
use ed25519_compact::{KeyPair, Seed};
use serde_json::Value;
use tempfile::TempDir;

use super::cli::{bad_json, good, json};

pub const DEB: &str = "hypernode_99.0.0-1.deb";

pub const CONTENT: &[u8] = b"a package";

/// A publisher's key of minisign.
pub struct Publisher {
    pub pair: KeyPair,
    pub id: [u8; 8],
}

impl Publisher {
    pub fn new(number: u8) -> Publisher {
        Publisher { pair: KeyPair::from_seed(Seed::new([number; 32])), id: [number; 8] }
    }

    pub fn public(&self) -> String {
        base64(&[b"Ed", &self.id[..], &self.pair.pk[..]].concat())
    }

    /// Four lines, as `minisign -S` writes them.
    pub fn sign(&self, text: &str) -> String {
        let signature = self.pair.sk.sign(Blake2b512::digest(text), None);
        let comment = "timestamp:1800000000\tfile:release.toml\thashed";
        let whole = self.pair.sk.sign([&signature[..], comment.as_bytes()].concat(), None);
        let line = base64(&[b"ED", &self.id[..], &signature[..]].concat());
        let head = "untrusted comment: signature from minisign secret key";
        format!("{head}\n{line}\ntrusted comment: {comment}\n{}\n", base64(&whole[..]))
    }
}

pub fn base64(bytes: &[u8]) -> String {
    Base64::encode_to_string(bytes).expect("it is short")
}

/// A directory with a release and the settings of a machine that trusts three publishers.
pub struct ReleaseDir {
    pub dir: TempDir,
    pub publishers: [Publisher; 3],
}

impl ReleaseDir {
    pub fn new() -> ReleaseDir {
        let place = ReleaseDir {
            dir: tempfile::tempdir().expect("a directory"),
            publishers: [1, 2, 3].map(Publisher::new),
        };
        fs::create_dir(place.path("release")).expect("it is new");
        fs::create_dir(place.path("here")).expect("it is new");
        fs::write(place.path("release").join(DEB), CONTENT).expect("it is ours");
        let keys = place.publishers.each_ref().map(Publisher::public);
        place.settings(&format!("source = {:?}\nkeys = {keys:?}\n", place.path("release")));
        place.publish(&release(), &[0, 1]);
        place
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn settings(&self, text: &str) {
        fs::write(self.path("update.toml"), text).expect("it is ours");
    }

    /// Writes a release description, signed by the publishers in `signers`.
    pub fn publish(&self, text: &str, signers: &[usize]) {
        let signatures: String =
            signers.iter().map(|signer| self.publishers[*signer].sign(text)).collect();
        self.write(text, &signatures);
    }

    pub fn write(&self, text: &str, signatures: &str) {
        let release = self.path("release");
        fs::write(release.join("release.toml"), text).expect("it is ours");
        fs::write(release.join("release.toml.minisig"), signatures).expect("it is ours");
    }

    pub fn arguments(&self, command: &str) -> Vec<String> {
        let config = self.path("update.toml").display().to_string();
        ["update", command, "--config", &config].map(str::to_owned).to_vec()
    }

    pub fn check(&self) -> Value {
        let arguments = self.arguments("check");
        json(&good(&[&words(&arguments)[..], &["--json"]].concat()))
    }

    /// The code with which the release is refused.
    pub fn refused(&self) -> String {
        let arguments = self.arguments("check");
        let error = bad_json(1, &[&words(&arguments)[..], &["--json"]].concat());
        error["code"].as_str().expect("a code").to_owned()
    }
}

/// A description of a version that follows ours, with a package for this machine.
pub fn release() -> String {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "arm" => "armhf",
        other => other,
    };
    let hash: String =
        Blake2b::<U32>::digest(CONTENT).iter().map(|byte| format!("{byte:02x}")).collect();
    format!(
        r#"product = "hypernode"
channel = "stable"
sequence = 7
version = "99.0.0"
oldest = "0.1.0"
expires = 2999-12-31
urgency = "security"
sign_state_format = 3
later = "a key that this version does not know"

[[packages]]
architecture = "{architecture}"
file = "{DEB}"
size = {}
blake2b = "{hash}"
"#,
        CONTENT.len()
    )
}

pub fn words(arguments: &[String]) -> Vec<&str> {
    arguments.iter().map(String::as_str).collect()
}
