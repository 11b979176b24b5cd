//! Numbers, sizes, durations, dates and time zones, as people write and read them.
//!
//! May import: nothing else of the program.

pub(crate) mod date;
pub(crate) mod duration;
pub(crate) mod number;
pub(crate) mod time_zone;
