//! The bounds of the parameters in a network file, and how a value out of its bounds is reported.

use super::Parameters;

/// The largest `voting_rounds`. With it an absent member would lose its vote after more than a year
/// on the main network.
const VOTING_ROUNDS_MAX: u32 = 10_000;

/// A value that is out of its bounds.
#[derive(Debug)]
pub(crate) struct OutOfBoundsError {
    pub key: &'static str,
    pub why: String,
}

pub(crate) type BoundsResult = Result<(), OutOfBoundsError>;

pub(crate) fn out_of_bounds_error(key: &'static str, why: impl Into<String>) -> BoundsResult {
    Err(OutOfBoundsError { key, why: why.into() })
}

/// Checks the parameters that a network begins with, or that a listed checkpoint brings.
pub(crate) fn check_parameters(parameters: &Parameters, record_bytes_max: u32) -> BoundsResult {
    if !(1..=1000).contains(&parameters.messages_max) {
        return out_of_bounds_error("parameters.messages_max", "expected 1 to 1000");
    }
    if parameters.activity_rounds == 0 {
        return out_of_bounds_error("parameters.activity_rounds", "expected at least 1 round");
    }
    if !(parameters.activity_rounds..=VOTING_ROUNDS_MAX).contains(&parameters.voting_rounds) {
        return out_of_bounds_error(
            "parameters.voting_rounds",
            "expected activity_rounds to 10000",
        );
    }
    if parameters.tests_per_slot > 100 {
        return out_of_bounds_error("parameters.tests_per_slot", "at most 100 are possible");
    }
    if !(1..=64).contains(&parameters.dial_count) {
        return out_of_bounds_error("parameters.dial_count", "expected 1 to 64");
    }
    if parameters.record_bytes > record_bytes_max {
        return out_of_bounds_error(
            "parameters.record_bytes",
            format!("at most {record_bytes_max} are possible"),
        );
    }
    Ok(())
}
