//! The simulator: the other shell. Whole networks of the shipped node in one process, in virtual time, from one seed.
//!
//! The same seed gives the same run, event by event, and so the same trace hash. What goes wrong is drawn from the seed
//! as data; after two thirds of the rounds the network heals and must get on. `checks`, `verdict` and `alarms` say what must hold.

mod alarms;
mod byzantine;
mod checks;
mod clock;
mod closed_ports;
mod disk;
mod faults;
mod forgery;
mod host;
mod host_view;
mod load;
mod network;
mod oracle;
mod participants;
mod prebuilt_chain;
mod pruning;
mod queue;
mod report;
mod router;
mod script;
mod signed_ahead;
mod trace;
mod traffic;
mod verdict;
mod watch_client;
mod world;

/// Runs that are about one thing, with what they measure.
pub mod scenario;

pub use alarms::Mail;
pub use checks::{ByzantineVotes, Violation};
pub use closed_ports::{ClosedPortsReport, Outage, run_closed_ports};
pub use faults::{Fault, FaultKind, FaultScope, Mix};
pub use report::{NODES_MAX, Options, ROUNDS_MAX, Report, fault_scope, run, run_plan, shrink};
pub use router::{CLOSED_PORTS_NODES_MAX, Router};
