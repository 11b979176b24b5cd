//! The data of the PoW ledger as the rules need it: addresses, exact amounts, and rows grouped into
//! blocks (`docs/protocol.md` §5).
//!
//! The ledger is an SQLite file that stores amounts as floating-point numbers. Sums of those depend
//! on the order of the additions, and then nodes would disagree about who has enough coins. So the
//! reader (`crates/node/src/disk/ledger.rs`) turns each amount into a whole number of units first, and
//! the rules only calculate with these.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::clock::Timestamp;
use super::hash::Hash;
use super::hex;

mod bis1;
pub(crate) mod coin;
mod tip;

pub use bis1::AddressForms;
pub use coin::Coin;
pub use tip::LedgerTip;

/// Units in a coin. All amounts are whole numbers of units.
pub const COIN: i128 = 100_000_000;
/// The largest amount, 10^11 coins. Negative amounts have the same bound.
pub(crate) const AMOUNT_MAX: i128 = 100_000_000_000 * COIN;
/// The longest data field that is read, in bytes.
pub const DATA_MAX: usize = 16 * 1024;
/// How many decimals of a coin an amount has.
const DECIMALS: i64 = 8;
/// The longest number that is read, in characters. 1e308, the largest power of ten in floating
/// point, written out has 309 digits.
const NUMBER_CHARS_MAX: usize = 400;
/// For each character its value as a lower-case hex digit. The first read of a ledger looks at a
/// hundred million digits, and a table is the quickest way.
const HEX_DIGIT_VALUES: [u8; 256] = {
    let mut values = [NOT_A_HEX_DIGIT; 256];
    let mut value = 0;
    while value < 16 {
        values[b"0123456789abcdef"[value as usize] as usize] = value;
        value += 1;
    }
    values
};
/// The value of characters that are no hex digits. It is higher than that of any digit.
const NOT_A_HEX_DIGIT: u8 = 0xf0;

/// An address on the PoW ledger that can register masternodes: the bytes of 56 lower-case hex
/// digits, or the digest of an address that begins with `Bis1` (`pow/bis1.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PowAddress(pub [u8; 28]);

/// A block of the ledger: all rows of one height, in ledger order. The mirror rows with the
/// negative height belong to it, too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowBlock {
    pub height: u64,
    /// A digest that differs between two blocks of the same height.
    pub id: Hash,
    /// When the block was mined: the time of its first row with a reward and a positive height.
    /// None if it has no such row.
    pub mined_at: Option<Timestamp>,
    /// The position of its last row in the ledger file.
    pub last_row: i64,
    /// An amount in the block that is not a valid number, if there is one. Then no balance is known
    /// from here on.
    pub damage: Option<String>,
    pub rows: Vec<PowRow>,
}

/// A reference to a block of the ledger. With it the reader sees whether the block is still there
/// after a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowBlockRef {
    pub height: u64,
    pub id: Hash,
    /// The position of its last row in the ledger file.
    pub last_row: i64,
}

/// A row of the ledger, with what matters for registrations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowRow {
    /// None if the sender's address cannot register.
    pub sender: Option<PowAddress>,
    /// None if the recipient's address cannot register.
    pub recipient: Option<PowAddress>,
    /// What the sender loses: amount and fee, in units.
    pub sent: i128,
    /// What the recipient gets: amount and reward, in units.
    pub received: i128,
    /// Set if the row registers or unregisters a masternode. It is boxed because that is rare.
    pub order: Option<Box<RegistryRequest>>,
}

/// The text of a row that registers or unregisters a masternode, not yet checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryRequest {
    /// Negative in mirror rows, which register nobody.
    pub height: i64,
    pub sender: String,
    pub kind: RegistryRequestKind,
    pub data: String,
}

/// Whether a row of the PoW ledger registers or unregisters a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryRequestKind {
    Register,
    Unregister,
}

impl PowBlock {
    /// The reference by which the block can be found again.
    pub fn block_ref(&self) -> PowBlockRef {
        PowBlockRef { height: self.height, id: self.id, last_row: self.last_row }
    }
}

impl PowAddress {
    /// Reads an address. None unless the text has exactly 56 lower-case hex digits.
    pub fn parse(text: &str) -> Option<PowAddress> {
        let digits: &[u8; 56] = text.as_bytes().try_into().ok()?;
        let mut bytes = [0; 28];
        let mut bits_seen = 0;
        for (byte, &[high, low]) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
            let high = HEX_DIGIT_VALUES[usize::from(high)];
            let low = HEX_DIGIT_VALUES[usize::from(low)];
            bits_seen |= high | low;
            *byte = high << 4 | low;
        }
        // Only `NOT_A_HEX_DIGIT` sets a bit above the lowest four.
        (bits_seen < 16).then_some(PowAddress(bytes))
    }

    /// The first eight bytes as a number. It is different for nearly all addresses.
    fn prefix_u64(&self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

/// The same order as a derived one, by the bytes. It compares the first eight bytes as numbers,
/// which is quicker, because each lookup of a balance compares many addresses.
impl Ord for PowAddress {
    fn cmp(&self, other: &PowAddress) -> Ordering {
        self.prefix_u64().cmp(&other.prefix_u64()).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for PowAddress {
    fn partial_cmp(&self, other: &PowAddress) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl RegistryRequestKind {
    /// Reads the column `operation`. None if the row neither registers nor unregisters.
    pub fn parse(operation: &str) -> Option<RegistryRequestKind> {
        [RegistryRequestKind::Register, RegistryRequestKind::Unregister]
            .into_iter()
            .find(|kind| kind.operation() == operation)
    }

    /// The text of the column `operation` in such a row.
    pub fn operation(self) -> &'static str {
        match self {
            RegistryRequestKind::Register => "hypernode:register",
            RegistryRequestKind::Unregister => "hypernode:unregister",
        }
    }
}

/// Converts a whole number of coins into units. None if it is too large.
pub fn units_of_whole(coins: i64) -> Option<i128> {
    let units = i128::from(coins) * COIN;
    (units.abs() <= AMOUNT_MAX).then_some(units)
}

/// Converts a decimal number of coins such as `-12.5` or `1.5e-7` into units, rounded half to even.
/// None if the text is not a number, or if the number is too large.
pub fn units_of_decimal(text: &str) -> Option<i128> {
    if text.len() > NUMBER_CHARS_MAX {
        return None;
    }

    let (negative, rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = match rest.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, parse_exponent(exponent)?),
        None => (rest, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: Vec<u8> = whole.bytes().chain(fraction.bytes()).collect();
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }

    // How many of the digits are whole units. The rest only decides how to round.
    let unit_digits = i64::try_from(whole.len()).ok()? + exponent + DECIMALS;
    let mut units: i128 = 0;
    let mut rounding_digit = 0;
    let mut rest_is_zero = true;
    for (at, digit) in digits.iter().map(|byte| i128::from(byte - b'0')).enumerate() {
        let place = i64::try_from(at).ok()? - unit_digits;
        match place {
            ..0 => units = units * 10 + digit,
            0 => rounding_digit = digit,
            1.. => rest_is_zero &= digit == 0,
        }
        if units > AMOUNT_MAX {
            return None;
        }
    }

    // If the text ends before the last digit of the whole units, zeros stand for the missing ones.
    let missing_zeros = unit_digits - i64::try_from(digits.len()).ok()?;
    if missing_zeros > 0 && units > 0 {
        let scale = 10_i128.checked_pow(u32::try_from(missing_zeros).ok()?)?;
        units = units.checked_mul(scale)?;
    }

    let is_tie = rounding_digit == 5 && rest_is_zero;
    let rounds_up = if is_tie { units % 2 == 1 } else { rounding_digit >= 5 };
    if rounds_up {
        units += 1;
    }
    if units > AMOUNT_MAX {
        return None;
    }
    Some(if negative { -units } else { units })
}

fn parse_exponent(text: &str) -> Option<i64> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if digits.is_empty() || digits.len() > 4 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

/// An amount in coins for people, such as `12.5`.
pub fn coins(units: i128) -> String {
    let sign = if units < 0 { "-" } else { "" };
    let whole = units.abs() / COIN;
    let fraction = units.abs() % COIN;
    let text = format!("{sign}{whole}.{fraction:08}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

impl fmt::Display for PowAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.bis1_digest_text().unwrap_or_else(|| hex::encode(&self.0)))
    }
}

impl Serialize for PowAddress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for PowAddress {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PowAddress, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            PowAddress::from_shown(&text)
                .ok_or_else(|| serde::de::Error::custom("expected 56 lower-case hex digits"))
        } else {
            <[u8; 28]>::deserialize(deserializer).map(PowAddress)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_convert_to_units_exactly() {
        for (text, units) in [
            ("0", 0),
            ("-0.0", 0),
            ("1", COIN),
            ("0.01", 1_000_000),
            ("1e-2", 1_000_000),
            ("1.5E+1", 15 * COIN),
            ("9999.99", 999_999_000_000),
            ("30000.02", 3_000_002_000_000),
            ("-12.5", -1_250_000_000),
            ("+7.", 7 * COIN),
            (".5", 50_000_000),
            // A half is rounded to the even number, more than a half up.
            ("0.000000005", 0),
            ("0.000000015", 2),
            ("0.0000000050000001", 1),
            ("0.00000001499", 1),
            ("1e-300", 0),
            ("1e11", AMOUNT_MAX),
            ("0e999", 0),
            ("00000000000000000000000000000000000000000000000012", 12 * COIN),
        ] {
            assert_eq!(units_of_decimal(text), Some(units), "{text}");
        }
        let no_numbers =
            ["", "-", ".", "NaN", "inf", "1e", "1e12345", "0x10", "1 ", "1,5", "--1", "1e1e1"];
        let too_large = ["1e12", "1e308", "100000000000.00000001", "-1e11000"];
        for text in no_numbers.iter().chain(&too_large) {
            assert_eq!(units_of_decimal(text), None, "{text}");
        }
        assert_eq!(units_of_decimal(&"1".repeat(401)), None);
        assert_eq!(units_of_whole(100_000_000_001), None);
        assert_eq!(units_of_whole(i64::MIN), None);
        assert_eq!(units_of_whole(-3), Some(-3 * COIN));
        for (units, text) in
            [(0, "0"), (-1, "-0.00000001"), (1_250_000_000, "12.5"), (10 * COIN, "10")]
        {
            assert_eq!(coins(units), text);
        }
    }

    #[test]
    fn addresses_sort_by_their_bytes() {
        let mut rng = crate::types::rng::Rng::from_text("order");
        for _ in 0..1_000 {
            // All bytes before `start` are equal, and the others have two values only. So the
            // addresses first differ at any place, or nowhere.
            let start = rng.index(28);
            let [a, b] = [(); 2].map(|()| {
                let byte = |at| if at < start { 7 } else { 255 * u8::from(rng.one_in(2)) };
                std::array::from_fn(byte)
            });
            assert_eq!(PowAddress(a).cmp(&PowAddress(b)), a.cmp(&b), "{a:?} {b:?}");
        }
    }

    #[test]
    fn address_needs_exactly_56_lower_case_hex_digits() {
        let good = "8e3f9ecacda19f7f7b5953593781a1961e672b8244ab01f13a6d11ed";
        assert_eq!(PowAddress::parse(good).map(|it| it.to_string()).as_deref(), Some(good));
        let long = format!("{good}0");
        for bad in ["", "8e", &good.to_uppercase(), &long, &good[1..], &good.replace('8', "g")] {
            assert_eq!(PowAddress::parse(bad), None, "{bad}");
        }
    }
}
