//! Internal to hypernode: this package promises nothing, and may change with any version.
//!
//! Members watch each other's services from several homes (`docs/protocol/23-monitors.md`). This
//! package makes all decisions for that. Like the core it has no IO and reads no clock, so
//! `tests/village.rs` can run whole networks of it. The node feeds [`Monitors`] with records and
//! frames, and `hypernode watch` makes the probes and sends the alerts.
//!
//! Read `scheduler.rs` for who probes when, `verdict.rs` for when a target is down, and
//! `alerter.rs` for who tells the owner.

#![warn(unreachable_pub)]

mod alerter;
mod allowance;
mod announcement;
mod catalog;
pub mod definition;
pub mod document;
mod history;
mod homes;
mod incidents;
mod job;
mod machine;
pub mod probe;
mod record;
pub mod request;
mod saved;
mod scheduler;
mod surroundings;
mod target;
mod tracker;
mod verdict;
mod view;
mod wire;

pub use announcement::format_time;
pub use job::JobSignal;
pub use machine::{MonitorEffects, Monitors};
pub use record::{IncidentReport, MonitorRecord};
pub use saved::{SavedHistory, SavedState};
pub use surroundings::{MemberNames, Surroundings};
pub use view::{HistoryDepth, MonitorsView};
