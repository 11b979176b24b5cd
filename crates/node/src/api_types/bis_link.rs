//! The `bis://` link, from which Bismuth's wallets fill in a transaction.
//!
//! It has the first of Bismuth's two forms (`create_bis_url` in `bismuthutil.py`), which its
//! decoder expects by default.

use md5::{Digest, Md5};

/// The digits of RFC 1924, which Python's `b85encode` uses.
const DIGITS: &[u8; 85] =
    b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz!#$%&()*+-;<=>?@^_`{|}~";

/// The link for a transaction of 0 coins that the owner sends to itself.
pub fn bis_link(owner: &str, operation: &str, data: &str) -> String {
    let operation = encode_base85(operation.as_bytes());
    let data = encode_base85(data.as_bytes());
    let link = format!("bis://pay/{owner}/0/{operation}/{data}/");
    format!("{link}{}", encode_base85(&Md5::digest(&link)))
}

/// Four bytes make five digits. A shorter last group makes one digit more than it has bytes.
fn encode_base85(bytes: &[u8]) -> String {
    let mut text = String::new();
    for group in bytes.chunks(4) {
        let padded = [0, 1, 2, 3].map(|at| group.get(at).copied().unwrap_or(0));
        let value = u32::from_be_bytes(padded);
        for place in (0..5).rev().take(group.len() + 1) {
            let digit = value / 85_u32.pow(place) % 85;
            text.push(char::from(DIGITS[digit as usize]));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_equals_that_of_bismuths_own_encoder() {
        assert_eq!(
            bis_link("OWNER", "hypernode:register", "1.2.3.4:6969:tAB"),
            "bis://pay/OWNER/0/XnAmDa&B*AWjb<YXK8bEWpV/F)lJLGcGhbHaRvqI&?uo/WGa<R99zU*gDp~ZE-EqO"
        );
    }
}
