//! What a program is.

use crate::state::State;

/// Changes a state by calls. It must do the same on every machine: no clock, no IO, no randomness, no hash order.
pub trait Program: Send + 'static {
    /// Its name and version, such as `kv1`. What a name does never changes, or members would differ.
    const NAME: &'static str;
    /// The most bytes that the keys and values of a space may have.
    const BYTES_MAX: u64;
    /// Whether its calls cost fuel from the switch on, so that no member can hold up the others. This changes results, too. So set
    /// it for a new name, or have all members run the new build before their network makes the switch.
    const HAS_PRICES: bool = false;
    /// So much fuel a member gets in a millisecond for all its calls. With this it can use about a quarter of a PC's processor.
    const FUEL_PER_MS: u64 = 600;
    /// So much fuel for each byte of a call is in proportion to its size. Work beyond that comes from a much smaller budget.
    const FUEL_PER_BYTE: u64 = 2;
    /// The reason with which a call or a read is refused that needs more fuel than any may use.
    const TOO_COSTLY: &'static [u8] = b"this is too much work for one call";

    /// Runs a call, and returns its result. After a fault nothing of it stays.
    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault>;
}

/// A sealed call. Its bytes can be anything, since any member can write any record.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The public key of the member that has written it, in hex.
    pub sender: &'a str,
    /// Unix milliseconds: the later of its block's time and its sender's. A hostile sender can choose it.
    pub time_ms: u64,
    /// That of its block alone. It lies within the block's slot, which may be long ago.
    pub block_time_ms: u64,
    pub bytes: &'a [u8],
}

/// Why a call has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The call is wrong, at every member alike. Its caller gets these bytes as the reason.
    Refused(Vec<u8>),
    /// This member cannot run it. The space stops here, since it would otherwise differ from the others.
    Broken(String),
}

impl From<std::io::Error> for Fault {
    fn from(error: std::io::Error) -> Fault {
        Fault::Broken(format!("a file cannot be read or written: {error}"))
    }
}

impl From<heed::Error> for Fault {
    fn from(error: heed::Error) -> Fault {
        Fault::Broken(format!("database error: {error}"))
    }
}
