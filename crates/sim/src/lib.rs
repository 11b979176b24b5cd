//! The simulator runs whole networks of the shipped node in one process, in virtual time, from one
//! seed.
//!
//! The same seed gives the same run, event by event, and so the same trace hash. The seed also
//! determines a plan of faults. After two thirds of the rounds the faults end, and the network must
//! recover. `checks`, `final_checks` and `alarms` say what must hold.
//!
//! ```no_run
//! use hypernode_sim::{Options, run};
//!
//! let report = run(&Options { seed: "any text".to_owned(), nodes: 4, ..Options::default() });
//! assert!(report.violations.is_empty(), "replay it with {}", report.options.command());
//! println!("{} blocks and {} seals", report.blocks, report.seals);
//! ```
//!
//! The default feature `scenarios` adds the module `scenario`, which only tests and benchmarks use.

#![warn(unreachable_pub)]
#![cfg_attr(
    not(feature = "scenarios"),
    allow(
        dead_code,
        unreachable_pub,
        reason = "some items are used or exported only by scenarios"
    )
)]

mod alarms;
mod byzantine;
mod checks;
mod clock;
mod closed_ports;
mod coin;
mod disk;
mod faults;
mod final_checks;
mod forgery;
mod honest_network;
mod host;
mod ledger;
mod load;
mod network;
mod oracle;
mod participants;
mod processor;
mod pruning;
mod queue;
mod recovery;
mod report;
mod retries;
mod router;
mod script;
mod signed_ahead;
mod switch;
mod trace;
mod traffic;
mod village;
mod watch_client;
mod world;

#[cfg(feature = "scenarios")]
pub mod scenario;

pub use alarms::Mail;
pub use checks::{ByzantineVotes, Violation};
pub use closed_ports::{ClosedPortsReport, Outage, run_closed_ports};
#[cfg(feature = "scenarios")]
pub use coin::search::{Outcome, SEQUENCES, try_sequence};
pub use coin::{COIN_NODES_MIN, CoinReport, draw_coin_options, run_coin, shrink_coin};
pub use faults::{Fault, FaultKind, FaultScope, Mix};
pub use participants::NetworkKind;
pub use recovery::{Recovery, RecoveryReport, run_recovery};
pub use report::{
    NODES_MAX, Options, ROUNDS_MAX, Report, fault_scope, run, run_on, run_plan, run_plan_on, shrink,
};
pub use retries::{RetriesReport, run_retries};
pub use router::{CLOSED_PORTS_NODES_MAX, Router};
pub use switch::{SwitchReport, run_switch};
pub use village::OutageCause;
