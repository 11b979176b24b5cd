//! How much fits one record.

/// The longest call that fits one record. A record holds 60 KiB of text, which is 45 KiB before
/// base64.
pub const CALL_BYTES_MAX: usize = 45 * 1024 - 64;
