//! Lets environment variables choose how long a test runs.

/// A number from the environment, for long forms of these tests:
/// `ROUNDS=20 cargo sim --test sim silenced`.
#[allow(clippy::disallowed_methods, reason = "the environment sets how long a test runs")]
pub fn env_or(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}
