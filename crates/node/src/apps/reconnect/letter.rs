//! The two forms in which an address travels outside the network: an encrypted letter for one
//! member, and a signed address card for any.

use bech32::{Bech32m, Hrp};
use chacha20poly1305::{AeadInOut, ChaCha20Poly1305, KeyInit};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::peer_record::PeerRecord;
use hypernode_core::types::{codec, hex};

use crate::api_types::pasted;

/// Every letter has this size, so that it does not show whether a home has a name or IPv6. The
/// longest name and three addresses take 173 bytes.
const CONTENT_BYTES: usize = 192;
const NONCE_BYTES: usize = 12;
const TAG_BYTES: usize = 16;
const CARD_PREFIX: Hrp = Hrp::parse_unchecked("hnat");

/// The topic and the key that two members share.
pub(super) struct Pair {
    pub topic: String,
    cipher: ChaCha20Poly1305,
}

impl Pair {
    pub(super) fn new(secret: &Hash) -> Pair {
        let [topic, key] = ["mailbox-topic", "mailbox-key"].map(|tag| hash(tag, &[&secret.0]).0);
        let topic = format!("hn-{}", hex::encode(&topic[..16]));
        Pair { topic, cipher: ChaCha20Poly1305::new(&key.into()) }
    }

    pub(super) fn encrypt(
        &self,
        sender: &PublicKey,
        hosts: &[HostPort],
        nonce: [u8; NONCE_BYTES],
    ) -> String {
        let mut content = codec::encode(&hosts);
        content.resize(CONTENT_BYTES, 0);
        let buffer = content.as_mut_slice().into();
        let tag = self.cipher.encrypt_inout_detached(&nonce.into(), &sender.0, buffer);
        hex::encode(&[&nonce[..], &content, &tag.expect("the content is short")].concat())
    }

    /// The hosts in a letter, if this sender has written it.
    pub(super) fn decrypt(&self, sender: &PublicKey, text: &str) -> Option<Vec<HostPort>> {
        let mut bytes = hex::decode(text).ok()?;
        let (&mut nonce, rest) = bytes.split_first_chunk_mut::<NONCE_BYTES>()?;
        let (content, &mut tag) = rest.split_last_chunk_mut::<TAG_BYTES>()?;
        self.cipher
            .decrypt_inout_detached(&nonce.into(), &sender.0, content.into(), &tag.into())
            .ok()?;
        codec::decode_start(content.get(..CONTENT_BYTES)?).ok()
    }
}

pub(super) fn encode_address_card(record: &PeerRecord) -> String {
    bech32::encode::<Bech32m>(CARD_PREFIX, &codec::encode(record)).expect("it is short enough")
}

/// The record of the address card in a text, such as a chat. Its signature is not checked yet.
pub(super) fn find_address_card(text: &str) -> Result<PeerRecord, String> {
    codec::decode_start(&pasted::find_word(text, CARD_PREFIX)?)
        .map_err(|_| "another version of hypernode may have made it".to_owned())
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::key::SecretKey;

    use super::*;

    #[test]
    fn only_the_other_member_finds_and_reads_a_letter() {
        let [anna, ben, cleo] = [1, 2, 3].map(|it| SecretKey::from_seed([it; 32]));
        let pair = |own: &SecretKey, other: &SecretKey, network| {
            Pair::new(&own.shared_secret(&other.public(), &Hash([network; 32])).unwrap())
        };
        let name = "a.".repeat(63) + "bc";
        let hosts = [&name, "203.0.113.1", "203.0.113.2", "[2001:db8::1]"];
        let hosts = hosts.map(|it| format!("{it}:65535").parse().unwrap());
        let (annas, bens) = (pair(&anna, &ben, 0), pair(&ben, &anna, 0));
        let letter = annas.encrypt(&anna.public(), &hosts, [0; 12]);
        assert_eq!(annas.topic, bens.topic);
        assert_eq!(bens.decrypt(&anna.public(), &letter).unwrap(), hosts);
        assert_eq!(annas.decrypt(&ben.public(), &letter), None);
        for other in [pair(&cleo, &anna, 0), pair(&ben, &anna, 1)] {
            assert!(other.topic != annas.topic && other.decrypt(&anna.public(), &letter).is_none());
        }
        assert!(
            (0..letter.len()).all(|end| bens.decrypt(&anna.public(), &letter[..end]).is_none())
        );
    }
}
