//! Ed25519 keys and signatures (`docs/protocol.md` §1, §4).
//!
//! `sign(tag, x)` signs `"hypernode" ‖ H(tag, network_id ‖ x)`. So a signature made for one network
//! or one kind of object is not valid for another. Signing uses no random number: the same key and
//! input give the same signature.
//!
//! Ed25519 libraries disagree about some odd signatures, and nodes that disagree about a signature
//! disagree about a block. §1 has our rule, which is that of ed25519-compact. `key/batch.rs` comes
//! to the same verdict faster.

mod batch;
mod verifier;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::clock::Round;
use super::hash::{Hash, Hasher, hash};
use super::hex;

pub use verifier::{KeyResult, Verifier};

/// What a signature is for; its text is the tag of §1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Message,
    Block,
    Vote,
    Identity,
    Endpoint,
    Invitation,
    Join,
    Life,
    Told,
    Revocation,
    ColdKey,
    Restart,
    TrustList,
}

impl Purpose {
    fn domain_tag(self) -> &'static str {
        match self {
            Purpose::Message => "message",
            Purpose::Block => "block",
            Purpose::Vote => "vote",
            Purpose::Identity => "identity",
            Purpose::Endpoint => "endpoint",
            Purpose::Invitation => "invitation",
            Purpose::Join => "join",
            Purpose::Life => "life",
            Purpose::Told => "told",
            Purpose::Revocation => "revocation",
            Purpose::ColdKey => "cold-key",
            Purpose::Restart => "restart",
            Purpose::TrustList => "trust-list",
        }
    }
}

/// The first and the last line of a key file.
const PEM_BEGIN: &str = "-----BEGIN PRIVATE KEY-----";
const PEM_END: &str = "-----END PRIVATE KEY-----";

/// Ed25519 public key, 32 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(pub [u8; 32]);

/// Ed25519 signature, 64 bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signature(pub [u8; 64]);

/// An Ed25519 secret key. It is never printed, and is serialised only into its PEM file.
#[derive(Clone)]
pub struct SecretKey(ed25519_compact::KeyPair);

/// The claim that a key has signed a text.
#[derive(Clone, Copy)]
pub(crate) struct Claim {
    key: PublicKey,
    text: [u8; 41],
    signature: Signature,
    /// The hash of the other fields.
    id: Hash,
}

/// Why a key file's text is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// The file ends before the key does, or has nothing in it.
    #[error("it is empty or cut off: there is no line -----END PRIVATE KEY-----")]
    CutOff,
    /// The text is not a private key in PEM.
    #[error("it does not begin with the line -----BEGIN PRIVATE KEY-----")]
    NoKey,
    /// There is other text before or after the key.
    #[error("there is text beside the key")]
    Beside,
    /// What is between the first and the last line is not the encoding of an Ed25519 key.
    #[error(
        "what it holds is no Ed25519 key: characters are missing or wrong, or it is a key of another kind"
    )]
    Damaged,
}

/// The bytes that Ed25519 signs: "hypernode" and a hash of purpose, network and content.
fn bytes_to_sign(purpose: Purpose, network_id: &Hash, parts: &[&[u8]]) -> [u8; 41] {
    let mut hasher = Hasher::new(purpose.domain_tag());
    hasher.update(&network_id.0);
    for part in parts {
        hasher.update(part);
    }
    let mut text = [0; 41];
    text[..9].copy_from_slice(b"hypernode");
    text[9..].copy_from_slice(&hasher.finish().0);
    text
}

impl SecretKey {
    /// The key of a 32-byte seed.
    pub fn from_seed(seed: [u8; 32]) -> SecretKey {
        SecretKey(ed25519_compact::KeyPair::from_seed(ed25519_compact::Seed::new(seed)))
    }

    /// Reads a key from the text of its PKCS#8 PEM file. Spaces and line ends may differ from what
    /// `to_pem` writes, because mail programs and editors change them. Everything else must be the
    /// same.
    pub fn from_pem(text: &str) -> Result<SecretKey, PemError> {
        let text = text.trim();
        if text.is_empty() {
            return Err(PemError::CutOff);
        }
        if !text.contains(PEM_BEGIN) {
            return Err(PemError::NoKey);
        }
        let rest = text.strip_prefix(PEM_BEGIN).ok_or(PemError::Beside)?;
        let (_, after_key) = text.split_once(PEM_END).ok_or(PemError::CutOff)?;
        if !after_key.is_empty() {
            return Err(PemError::Beside);
        }

        let body = rest.strip_suffix(PEM_END).unwrap_or(rest);
        let body: String = body.split_whitespace().collect();
        let normalised = format!("{PEM_BEGIN}\n{body}\n{PEM_END}\n");
        let secret =
            ed25519_compact::SecretKey::from_pem(&normalised).map_err(|_| PemError::Damaged)?;
        let key = SecretKey::from_seed(*secret.seed());
        // The library also accepts a file whose public half does not belong to its secret half.
        if key.to_pem() == normalised { Ok(key) } else { Err(PemError::Damaged) }
    }

    /// Encodes the key as PKCS#8 PEM, with a trailing newline.
    pub fn to_pem(&self) -> String {
        let mut text = self.0.sk.to_pem();
        if !text.ends_with('\n') {
            text.push('\n');
        }
        text
    }

    /// The public key that belongs to this secret key.
    pub fn public(&self) -> PublicKey {
        PublicKey(*self.0.pk)
    }

    /// The secret that this key commits to for a round, and reveals when it forges in it
    /// (`docs/protocol.md` §6): H("secret", key seed ‖ network_id ‖ round). Nobody else can compute
    /// it, and it says nothing about the key.
    pub fn secret_of(&self, network_id: &Hash, round: Round) -> Hash {
        hash("secret", &[&*self.0.sk.seed(), &network_id.0, &round.0.to_be_bytes()])
    }

    /// A secret that only this key and `other` can compute (`docs/protocol.md` §26). `None` if
    /// `other` is no usable key.
    pub fn shared_secret(&self, other: &PublicKey, network_id: &Hash) -> Option<Hash> {
        use ed25519_compact::x25519;
        let ours = x25519::SecretKey::from_ed25519(&self.0.sk).ok()?;
        let theirs = ed25519_compact::PublicKey::new(other.0);
        let theirs = x25519::PublicKey::from_ed25519(&theirs).ok()?;
        let shared = theirs.dh(&ours).ok()?;
        Some(hash("pair", &[&network_id.0, &*shared]))
    }

    /// Signs the concatenation of `parts` for one purpose and network, deterministically.
    pub fn sign(&self, purpose: Purpose, network_id: &Hash, parts: &[&[u8]]) -> Signature {
        Signature(*self.0.sk.sign(bytes_to_sign(purpose, network_id, parts), None))
    }

    /// Stands in for a key in a replay. Its own signatures are invalid.
    pub fn stand_in(public: PublicKey) -> SecretKey {
        let mut key = SecretKey::from_seed([1; 32]);
        key.0.pk = ed25519_compact::PublicKey::new(public.0);
        key
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "secret key of {:?}", self.public())
    }
}

impl PublicKey {
    /// Checks a signature, without any cache. Use a [`Verifier`] where signatures repeat.
    pub fn verify(
        &self,
        purpose: Purpose,
        network_id: &Hash,
        parts: &[&[u8]],
        signature: &Signature,
    ) -> bool {
        self.verify_text(&bytes_to_sign(purpose, network_id, parts), signature)
    }

    fn verify_text(&self, text: &[u8; 41], signature: &Signature) -> bool {
        ed25519_compact::PublicKey::new(self.0)
            .verify(text, &ed25519_compact::Signature::new(signature.0))
            .is_ok()
    }
}

impl Claim {
    pub(crate) fn new(
        key: &PublicKey,
        purpose: Purpose,
        network_id: &Hash,
        parts: &[&[u8]],
        signature: &Signature,
    ) -> Claim {
        Claim::of_text(*key, bytes_to_sign(purpose, network_id, parts), *signature)
    }

    fn of_text(key: PublicKey, text: [u8; 41], signature: Signature) -> Claim {
        Claim { key, text, signature, id: hash("verified", &[&key.0, &text, &signature.0]) }
    }

    /// The verdict of ed25519-compact.
    fn is_valid(&self) -> bool {
        self.key.verify_text(&self.text, &self.signature)
    }
}

impl FromStr for PublicKey {
    type Err = hex::HexError;

    fn from_str(text: &str) -> Result<PublicKey, hex::HexError> {
        hex::decode_array(text).map(PublicKey)
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {}", hex::encode(&self.0[..4]))
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "signature {}", hex::encode(&self.0[..4]))
    }
}

impl Serialize for PublicKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Hash(self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PublicKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PublicKey, D::Error> {
        Hash::deserialize(deserializer).map(|hash| PublicKey(hash.0))
    }
}

// serde supports arrays of up to 32 elements. Two halves of 32 bytes come out of postcard as 64 raw
// bytes, too.
impl Serialize for Signature {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.serialize_str(&hex::encode(&self.0));
        }
        let low: [u8; 32] = self.0[..32].try_into().expect("half of 64 bytes");
        let high: [u8; 32] = self.0[32..].try_into().expect("half of 64 bytes");
        (low, high).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Signature {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Signature, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            return hex::decode_array(&text).map(Signature).map_err(serde::de::Error::custom);
        }
        let (low, high) = <([u8; 32], [u8; 32])>::deserialize(deserializer)?;
        let mut bytes = [0; 64];
        bytes[..32].copy_from_slice(&low);
        bytes[32..].copy_from_slice(&high);
        Ok(Signature(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_for_other_purpose_network_or_content_is_refused() {
        let key = SecretKey::from_seed([7; 32]);
        let network = Hash([1; 32]);
        let good = key.sign(Purpose::Block, &network, &[b"x"]);
        let public = key.public();
        assert_eq!(good, key.sign(Purpose::Block, &network, &[b"x"]));
        assert!(public.verify(Purpose::Block, &network, &[b"x"], &good));
        assert!(!public.verify(Purpose::Message, &network, &[b"x"], &good));
        assert!(!public.verify(Purpose::Block, &Hash([2; 32]), &[b"x"], &good));
        assert!(!public.verify(Purpose::Block, &network, &[b"y"], &good));
        let verifier = Verifier::default();
        for _ in 0..2 {
            assert!(verifier.verify(&public, Purpose::Block, &network, &[b"x"], &good));
            assert!(!verifier.verify(&public, Purpose::Block, &network, &[b"y"], &good));
        }
    }

    #[test]
    fn key_file_with_changed_spaces_is_read_and_damaged_one_is_refused() {
        let key = SecretKey::from_seed([9; 32]);
        let pem = key.to_pem();
        let lines: Vec<&str> = pem.lines().collect();
        let wrapped =
            format!("{}\n{}\n{}\n{}", lines[0], &lines[1][..40], &lines[1][40..], lines[2]);
        for text in [
            pem.clone(),
            pem.trim_end().to_owned(),
            pem.replace('\n', "\r\n"),
            format!("\r\n\r\n{pem}\n \n"),
            pem.replace('\n', "  \n\n  "),
            wrapped,
        ] {
            let read = SecretKey::from_pem(&text).map(|key| key.public());
            assert_eq!(read, Ok(key.public()), "{text:?}");
        }
        let error = |text: String| SecretKey::from_pem(&text).err();
        assert_eq!(error(format!("a note\n{pem}")), Some(PemError::Beside));
        assert_eq!(error(format!("{pem}more")), Some(PemError::Beside));
        assert_eq!(error(format!("{pem}{pem}")), Some(PemError::Beside));
        assert_eq!(error("nonsense".to_owned()), Some(PemError::NoKey));
        assert_eq!(error(pem.replace("PRIVATE", "PUBLIC")), Some(PemError::NoKey));
        assert_eq!(error(String::new()), Some(PemError::CutOff));
        for end in 28..pem.len() - 2 {
            assert_eq!(error(pem[..end].to_owned()), Some(PemError::CutOff), "{end}");
        }
        // Missing characters and changed bytes of the encoding are found. A changed byte of the
        // seed would just be another key.
        let shorter = format!("{}\n{}\n{}", lines[0], &lines[1][1..], lines[2]);
        assert_eq!(error(shorter), Some(PemError::Damaged));
        assert_eq!(error(pem.replace(&lines[1][..8], "AAAAAAAA")), Some(PemError::Damaged));
    }
}
