//! Internal to hypernode: this package promises nothing, and may change with any version.
//!
//! Members watch each other's services from several homes (`docs/protocol/23-monitors.md`). This
//! package makes all decisions for that. Like the core it has no IO and reads no clock, so
//! `tests/village.rs` can run whole networks of it. The node feeds [`Monitors`] with records and
//! frames, and `hypernode watch` makes the probes and sends the alerts.
//!
//! Read `probe_schedule.rs` for who probes when, `verdict.rs` for when a target is down, `told.rs` for
//! when the owner needs a message, and `alerter.rs` for who sends it.

#![warn(unreachable_pub)]

mod alerter;
mod allowance;
mod announcement;
mod calendar;
mod catalog;
mod checkpoint;
mod clock_step;
pub mod definition;
pub mod document;
pub mod file;
mod history;
mod homes;
mod incidents;
mod job;
mod job_proof;
mod job_reports;
mod machine;
mod news;
pub mod notation;
mod own_line;
mod patience;
mod ping_query;
pub mod probe;
mod probe_schedule;
mod record;
pub mod request;
mod saved;
mod surroundings;
mod target;
mod told;
mod tracker;
mod verdict;
mod view;
mod wire;

pub use checkpoint::HISTORY_SAVE_INTERVAL_MS;
pub use job_reports::JobSignal;
pub use machine::{MonitorEffects, Monitors};
pub use own_line::{LineEvidence, OwnLine};
pub use record::{IncidentReport, MonitorRecord};
pub use saved::{SavedHistory, SavedState};
pub use surroundings::{MemberNames, Surroundings};
pub use view::{HistoryDepth, MonitorsView};
