//! `release.toml`, which describes a release, and the signatures of its publishers.
//!
//! Publishers sign with minisign, each on a machine of his own. Its keys are short enough to read
//! aloud. One stolen key must not be enough to put a program on all boards, so more than half of
//! the configured keys have to sign: two of three. They sign this one file, and it has the size and
//! the hash of every package, so their signatures cover the packages, too.
//!
//! An attacker can also keep publishers' old files and show them again. The signatures of those are
//! right. So a release says how new it is (`sequence`) and until when it counts (`expires`);
//! whether that is good enough for a machine is decided in `machine`.

use std::collections::BTreeSet;

use jiff::civil::Date;
use minisign_verify::{PublicKey, Signature};
use serde::{Deserialize, Serialize};
use toml::value::Datetime;

use super::version::Version;

/// The name of the file that describes a release.
pub const FILE: &str = "release.toml";
/// The largest size of `release.toml`, in bytes.
pub const FILE_MAX: u64 = 64 * 1024;
/// The signatures of the description. Each publisher adds four lines at the end.
pub const SIGNATURES: &str = "release.toml.minisig";
/// The largest size of the signature file, in bytes.
pub const SIGNATURES_MAX: u64 = 16 * 1024;

/// The value that `product` must have in a release.
const PRODUCT: &str = "hypernode";
/// The first words of a signature.
const SIGNATURE_PREFIX: &str = "untrusted comment:";
/// The largest size of a package, in bytes.
const PACKAGE_BYTES_MAX: u64 = 64 << 20;

/// A release that its publishers have signed. Keys that this version does not know are ignored, so
/// that a later one may add some.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Release {
    pub product: String,
    /// The release channel, such as `stable`.
    pub channel: String,
    /// Higher with each release of a channel.
    pub sequence: u64,
    pub version: Version,
    /// The oldest version that can update directly to this release.
    pub oldest: Version,
    /// The last day on which the release may be installed.
    #[serde(deserialize_with = "day")]
    pub expires: Date,
    pub urgency: Urgency,
    /// The format in which this version writes the sign state.
    pub sign_state_format: u32,
    /// The format in which this version writes the database.
    #[serde(default)]
    pub database_format: u32,
    pub packages: Vec<Package>,
}

/// How much it matters to have a release soon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Urgency {
    Normal,
    /// The release fixes a vulnerability.
    Security,
}

/// A Debian package of a release.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Package {
    /// Debian's name for the architecture, such as `arm64`.
    pub architecture: String,
    /// The file name within the release's directory.
    pub file: String,
    /// The size of the file in bytes.
    pub size: u64,
    /// BLAKE2b of 256 bits, in hex: `b2sum --length 256`.
    pub blake2b: String,
}

/// Why a release must not be installed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Too few publishers have signed the release.
    #[error("the release is signed by {signed} of {keys} publishers, and needs {due}")]
    Unsigned { signed: usize, due: usize, keys: usize },
    /// The description is signed, but invalid.
    #[error("the release is signed, but malformed: {0}")]
    Malformed(String),
    #[error("the release is one of {0:?}, not of hypernode")]
    OtherProduct(String),
    #[error("the release is for the channel {theirs:?}, and this machine follows {ours:?}")]
    OtherChannel { theirs: String, ours: String },
    #[error("the release expired after {0}")]
    Expired(Date),
    /// A release with a higher sequence number was installed here before.
    #[error("the release has the number {theirs}, and number {ours} was installed here before")]
    Older { theirs: u64, ours: u64 },
    /// Another version has to be installed first.
    #[error(
        "the release can only be installed over hypernode {oldest} or later, and this is {ours}"
    )]
    TooNew { oldest: Version, ours: Version },
    /// The release writes the sign state or the database in a format that this version could not
    /// read after a rollback.
    #[error(
        "the release writes the {of} in form {theirs}, and this version reads up to {ours}: there \
         would be no way back from it"
    )]
    Format { of: &'static str, theirs: u32, ours: u32 },
    #[error("the release has no package for {0}")]
    NoPackage(&'static str),
}

impl Release {
    /// Verifies that a majority of `keys` has signed the description, and parses it. Whether the
    /// release suits this machine is not checked here.
    pub fn read(text: &str, signatures: &str, keys: &[PublicKey]) -> Result<Release, Refusal> {
        check_majority(signers(text, signatures, keys), keys.len())?;
        Release::parse(text)
    }

    /// Parses a description without checking signatures. It is public for the fuzzer, which has no
    /// keys.
    pub fn parse(text: &str) -> Result<Release, Refusal> {
        let release: Release =
            toml::from_str(text).map_err(|error| Refusal::Malformed(error.message().to_owned()))?;
        release.check()?;
        Ok(release)
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.product != PRODUCT {
            return Err(Refusal::OtherProduct(self.product.clone()));
        }
        let mut architectures = BTreeSet::new();
        for package in &self.packages {
            let Package { architecture, file, size, .. } = package;
            if !package.has_safe_file_name() {
                return Err(Refusal::Malformed(format!("{file:?} is no name of a package")));
            }
            if *size > PACKAGE_BYTES_MAX {
                return Err(Refusal::Malformed(format!(
                    "{file} has more than {PACKAGE_BYTES_MAX} bytes"
                )));
            }
            if !architectures.insert(architecture) {
                let message = format!("there are two packages for {architecture}");
                return Err(Refusal::Malformed(message));
            }
        }
        Ok(())
    }

    /// Whether the last day for installing the release has passed.
    pub fn is_expired(&self, today: Date) -> bool {
        today > self.expires
    }
}

impl Package {
    /// Whether the file name ends in `.deb` and cannot lead out of the release's directory.
    fn has_safe_file_name(&self) -> bool {
        self.file.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.+~".contains(&byte))
            && !self.file.starts_with('.')
            && self.file.ends_with(".deb")
    }
}

/// Refuses a release unless more than half of the keys have signed it.
pub(super) fn check_majority(signed: usize, keys: usize) -> Result<(), Refusal> {
    let majority = keys / 2 + 1;
    if signed < majority {
        return Err(Refusal::Unsigned { signed, due: majority, keys });
    }
    Ok(())
}

/// How many of these keys have signed a text. A key counts once, however often it has signed.
pub fn signers(text: &str, signatures: &str, keys: &[PublicKey]) -> usize {
    let signatures: Vec<Signature> = signatures
        .split(SIGNATURE_PREFIX)
        .skip(1)
        .filter_map(|rest| Signature::decode(&format!("{SIGNATURE_PREFIX}{rest}")).ok())
        .collect();
    keys.iter().filter(|key| has_signed(key, text, &signatures)).count()
}

fn has_signed(key: &PublicKey, text: &str, signatures: &[Signature]) -> bool {
    let allow_legacy = false;
    signatures.iter().any(|signature| key.verify(text.as_bytes(), signature, allow_legacy).is_ok())
}

/// A date without a time, such as 2027-03-01.
fn day<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Date, D::Error> {
    let written = Datetime::deserialize(from)?;
    let date = match written {
        Datetime { date: Some(date), time: None, offset: None } => date.to_string().parse().ok(),
        Datetime { .. } => None,
    };
    date.ok_or_else(|| serde::de::Error::custom(format!("{written} is no day such as 2027-03-01")))
}

impl Refusal {
    /// An error code for scripts, which never changes between versions.
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::Unsigned { .. } => "release_unsigned",
            Refusal::Malformed(_) => "release_malformed",
            Refusal::OtherProduct(_) => "release_product",
            Refusal::OtherChannel { .. } => "release_channel",
            Refusal::Expired(_) => "release_expired",
            Refusal::Older { .. } => "release_older",
            Refusal::TooNew { .. } => "release_too_new",
            Refusal::Format { .. } => "release_format",
            Refusal::NoPackage(_) => "release_architecture",
        }
    }

    /// The advice that tells the user what to do.
    pub fn action(&self) -> String {
        match self {
            Refusal::Unsigned { signed: 0, .. } => {
                "compare the keys in the settings with those that the publishers show elsewhere; do not install it".to_owned()
            }
            Refusal::Unsigned { .. } => {
                "wait until more of them have signed; do not install it before".to_owned()
            }
            Refusal::Malformed(_) | Refusal::OtherProduct(_) | Refusal::NoPackage(_) => {
                "tell its publishers".to_owned()
            }
            Refusal::OtherChannel { theirs, .. } => {
                format!("if you want releases of that kind, write channel = {theirs:?} into the settings")
            }
            Refusal::Expired(_) => {
                "check the clock (`date`), then ask its publishers for a newer one: this may be an old copy".to_owned()
            }
            Refusal::Older { .. } => {
                "look for a newer one: somebody may be showing you old files".to_owned()
            }
            Refusal::TooNew { .. } | Refusal::Format { .. } => {
                "first install the package of a version between with `apt install`, or restore a backup on the publishers' newest card".to_owned()
            }
        }
    }
}
