//! How large a request may be, and how long a large one may take.
//!
//! With a key of one byte, the limit of 1.5 MiB leaves 1,572,840 bytes for the value. A large write
//! counts against the member's quota with four thirds of its size.

use std::time::Duration;

use hypernode_runner::{CALL_BYTES_MAX, Fault, LONG_CALL_BYTES_MAX};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use crate::refusal::{self, Refusal, require};

/// The longest encoded [`Command`](crate::messages::Command). etcd takes 1.5 MiB, which include a
/// header of 13 bytes. Apart from that, a put or a transaction has the same length there.
pub const COMMAND_BYTES_MAX: usize = LONG_CALL_BYTES_MAX - 13;
/// The most steps and comparisons at all depths of a long request. An empty one takes two bytes on
/// the wire, but hundreds in memory.
const STEPS_AT_ALL_DEPTHS_MAX: usize = 16_384;

/// The time that a short write may take. A call may have to wait out the slots of a dead member.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// A network of friends has rounds of this length, and takes this much of a long write in each.
const SLOW_ROUND: Duration = Duration::from_secs(60);
const BYTES_PER_SLOW_ROUND: usize = 600 * 1024;

/// A message that can hold the steps of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MessageKind {
    Command,
    Query,
    Txn,
    Step,
}

/// Refuses a command of `bytes` if it is too long for etcd, or for a key space that takes
/// `call_bytes_max` at present.
pub fn check_command_length(bytes: usize, call_bytes_max: usize) -> Result<(), Refusal> {
    require(bytes <= COMMAND_BYTES_MAX, refusal::TOO_LARGE)?;
    Ok(require(bytes <= call_bytes_max, refusal::TOO_LARGE_BEFORE_SWITCH)?)
}

/// How long a server waits for the result of a command of `bytes`.
pub fn write_timeout(bytes: usize) -> Duration {
    if bytes <= CALL_BYTES_MAX {
        return WRITE_TIMEOUT;
    }
    let rounds = bytes.min(COMMAND_BYTES_MAX).div_ceil(BYTES_PER_SLOW_ROUND);
    WRITE_TIMEOUT + SLOW_ROUND * u32::try_from(rounds).unwrap_or(0)
}

/// Refuses an encoded message whose steps would take too much memory once it is decoded. What fits
/// a record always passes, so that old calls keep their results. Malformed bytes are left to the
/// decoder.
pub fn check_step_count(encoded: &[u8], kind: MessageKind) -> Result<(), Fault> {
    // A record can hold a few bytes more than an honest writer puts there.
    if encoded.len() <= CALL_BYTES_MAX + 64 {
        return Ok(());
    }
    let mut unread = vec![(encoded, kind)];
    let mut steps = 0;
    while let Some((mut bytes, kind)) = unread.pop() {
        while let Some((tag, content)) = take_field(&mut bytes) {
            match (kind, tag) {
                (MessageKind::Command, 1) | (MessageKind::Query, 2) | (MessageKind::Step, 4) => {
                    unread.push((content, MessageKind::Txn))
                }
                (MessageKind::Txn, 2 | 3) => unread.push((content, MessageKind::Step)),
                // A comparison, or a watch.
                (MessageKind::Txn, 1) | (MessageKind::Query, 5) => {}
                _ => continue,
            }
            steps += 1;
            require(steps <= STEPS_AT_ALL_DEPTHS_MAX, refusal::TOO_MANY_STEPS)?;
        }
    }
    Ok(())
}

/// Takes the next field off a message. Returns its tag, and its content if it has a length.
fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (tag, wire_type) = decode_key(bytes).ok()?;
    if wire_type != WireType::LengthDelimited {
        skip_field(wire_type, tag, bytes, DecodeContext::default()).ok()?;
        return Some((tag, &[]));
    }
    let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
    let (content, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some((tag, content))
}
