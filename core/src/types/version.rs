//! The version of this software as a number: major, minor and patch in 8, 8 and 16 bits.

/// The version of this program.
pub const OWN: u32 = pack_version(env!("CARGO_PKG_VERSION"));
/// The first version that can start at the newest seal. Earlier ones need every block.
pub(crate) const FIRST_WITH_CHECKPOINT_SYNC: u32 = pack_version("0.2.0");
/// The first version that knows rules 2.
pub(crate) const FIRST_WITH_RULES_2: u32 = pack_version("0.2.0");
/// The first version that knows the frames of `extension.rs`.
pub(crate) const FIRST_WITH_EXTENSIONS: u32 = pack_version("0.3.0");
/// The first version that knows the switch (§22).
pub(crate) const FIRST_WITH_SWITCH: u32 = pack_version("0.3.0");
/// The first version that knows readers (§25) and follows restarts (§2).
pub(crate) const FIRST_WITH_READERS: u32 = pack_version("0.4.0");
/// The first version that bans no peer for lacking a chain that it has shown.
pub(crate) const FIRST_WITHOUT_PROMISE_BANS: u32 = pack_version("0.4.0");
/// The first version that follows trust lists (§2).
pub(crate) const FIRST_WITH_TRUST_LISTS: u32 = pack_version("0.5.0");
/// The first version that is told when a clock is not set (§3).
pub(crate) const FIRST_WITH_UNSET_CLOCKS: u32 = pack_version("0.5.0");
/// The first version that asks for long blocks (§11), and for votes among many voters (§10).
pub(crate) const FIRST_THAT_PULLS: u32 = pack_version("0.6.0");
/// The first version that knows the messages of `extension/compact.rs` (§11).
pub(crate) const FIRST_WITH_COMPACT_MESSAGES: u32 = pack_version("0.7.0");
/// The first version whose contact goes only to a coin's readers, and that confirms it as one (§15).
pub(crate) const FIRST_WATCHED_BY_READERS: u32 = pack_version("0.8.0");

/// Packs `major.minor.patch` into a number. A suffix such as `-beta` is ignored.
const fn pack_version(text: &str) -> u32 {
    let bytes = text.as_bytes();
    let mut parts = [0_u32; 3];
    let mut part = 0;
    let mut at = 0;
    while at < bytes.len() && part < 3 {
        match bytes[at] {
            b'.' => part += 1,
            digit @ b'0'..=b'9' => parts[part] = parts[part] * 10 + (digit - b'0') as u32,
            _ => break,
        }
        at += 1;
    }
    parts[0] << 24 | parts[1] << 16 | parts[2]
}

/// A version as text, such as `0.10.300`.
pub fn text(version: u32) -> String {
    format!("{}.{}.{}", version >> 24, version >> 16 & 0xff, version & 0xffff)
}

#[cfg(test)]
mod tests {
    #[test]
    fn version_packs_into_a_number_and_back() {
        assert_eq!(super::pack_version("1.2.3"), 0x0102_0003);
        assert_eq!(super::pack_version("0.10.300-beta.4"), 0x000a_012c);
        assert_eq!(super::text(0x000a_012c), "0.10.300");
    }
}
