//! Numbers, sizes, durations, dates, time zones, shortened hashes and CSV, as people write and read
//! them.
//!
//! May import: nothing else of the program.

pub(crate) mod csv;
pub(crate) mod date;
pub(crate) mod duration;
pub(crate) mod local_time;
pub(crate) mod moment;
pub(crate) mod number;
pub(crate) mod short_form;
pub(crate) mod time_zone;
