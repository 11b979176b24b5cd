//! The trait that a program implements, and the calls that it receives.

use hypernode_spaces::error::Fault;

use crate::state::State;

/// A deterministic state machine. It must not use clocks, IO, randomness or the order of hash maps.
pub trait Program: Send + 'static {
    /// The program's name and version, such as `kv1`. Any change of behaviour needs a new name.
    const NAME: &'static str;
    /// The most bytes that the keys and values of a space may have.
    const BYTES_MAX: u64;
    /// Whether its calls cost fuel from the switch on, so that no member can hold up the others.
    /// This changes results, too. So set it for a new name, or have all members run the new build
    /// before their network makes the switch.
    const HAS_PRICES: bool = false;
    /// The fuel that each member gains per millisecond. The default is about a quarter of a PC's
    /// processor.
    const FUEL_PER_MS: u64 = 600;
    /// The fuel allowed for each byte of a call. Work beyond that is paid from a small budget.
    const FUEL_PER_BYTE: u64 = 2;
    /// The longest call from the switch on, up to [`LONG_CALL_BYTES_MAX`](crate::LONG_CALL_BYTES_MAX).
    /// A call that does not fit a record spans several, which needs `HAS_PRICES`. Like that, this
    /// changes results.
    const CALL_BYTES_MAX: usize = crate::CALL_BYTES_MAX;
    /// The reason that a caller gets when its call or read exceeds the fuel limit.
    const TOO_COSTLY: &'static [u8] = b"this is too much work for one call";

    /// Runs a call and returns its result. On a fault, the runner rolls back the call's changes.
    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault>;

    /// Whether a call is short, and useless if it is late, like the renewal of a lease. Such a call
    /// overtakes the member's other calls, may use the end of its quota, and fails at once if the
    /// node cannot write. This changes no result.
    fn is_urgent(_call: &[u8]) -> bool {
        false
    }
}

/// A sealed call. Its bytes can be anything, since any member can write any record.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The public key of the member that has written it, in hex.
    pub sender: &'a str,
    /// Unix milliseconds: the later of its block's time and its sender's. A hostile sender can
    /// choose it.
    pub time_ms: u64,
    /// The Unix time of the call's block. It is within the block's slot, which may be long ago.
    pub block_time_ms: u64,
    /// The call as its sender has encoded it.
    pub bytes: &'a [u8],
}
