//! Parses and formats values as people write them: numbers, sizes, durations, dates, time zones,
//! shortened hashes and CSV.

#![warn(unreachable_pub)]

pub mod csv;
pub mod date;
pub mod duration;
pub mod local_time;
pub mod moment;
pub mod number;
pub mod short_form;
pub mod time_zone;
