//! The randomness of the system.

/// Returns cryptographically secure random bytes.
#[allow(clippy::disallowed_methods, reason = "keys and tokens are made here")]
pub fn bytes<const N: usize>() -> Result<[u8; N], getrandom::Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}
