//! How long a test is to run.

/// A number from the environment, for long forms of these tests: `SEEDS=50 ROUNDS=20 cargo test --test sim silenced`.
#[allow(clippy::disallowed_methods, reason = "the environment is asked whether it has wishes")]
pub fn wish(name: &str, usual: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(usual)
}
