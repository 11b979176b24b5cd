//! Numbers, sizes, durations, dates, time zones, shortened hashes and CSV. It owns how people write
//! and read them.

#![warn(unreachable_pub)]

pub mod csv;
pub mod date;
pub mod duration;
pub mod local_time;
pub mod moment;
pub mod number;
pub mod short_form;
pub mod time_zone;
