//! Chooses how many seeds the tests of all packages try, and which.
//!
//! Each test names the seeds of its full run, which it tries with `TEST_SCALE=10`. The default is
//! 1, a tenth of them. `TEST_SEED` is the first seed, so it replays one that has failed.

use std::ops::Range;

const FULL_SCALE: u64 = 10;

/// The seeds to try in place of those of a full run.
pub fn seeds(full: Range<u64>) -> Range<u64> {
    let first = first_seed().unwrap_or(full.start);
    first..first + scaled(full.end - full.start)
}

/// How many cases to try in place of those of a full run. It is at least one.
pub fn scaled(full: u64) -> u64 {
    (full * scale()).div_ceil(FULL_SCALE)
}

/// Whether all seeds of a full run are tried. Only then can a test expect to meet its rare cases.
pub fn is_full_run() -> bool {
    scale() >= FULL_SCALE && first_seed().is_none()
}

/// The seed with which the caller wants to begin.
pub fn first_seed() -> Option<u64> {
    read_number("TEST_SEED")
}

fn scale() -> u64 {
    let scale = read_number("TEST_SCALE").unwrap_or(1);
    assert!(scale > 0, "TEST_SCALE=0 would test nothing: give 1 or more");
    scale
}

#[allow(clippy::disallowed_methods, reason = "a test has no other arguments")]
fn read_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok().filter(|it| !it.is_empty())?;
    let number = text.trim().parse::<u32>().ok();
    assert!(number.is_some(), "{name} is {text:?}: give a whole number up to {}", u32::MAX);
    number.map(u64::from)
}
