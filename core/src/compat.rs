//! The released paths, types and methods that our own code has outgrown. Each is a view of what
//! the other folders compute, and none of those uses it. They only re-export it at its old path.
//!
//! Items are listed by name, so that a new item of a private module is not promised by accident.

mod health;
pub mod machine;
pub(crate) mod status;

use crate::contract::event::step::Output;
use crate::contract::event::{Effect, Event, Request, RequestId};
use crate::contract::tables::Reader;
use crate::node::Node;
use crate::types::clock::Now;

impl Node {
    /// [`Node::step`] for a driver that knows only events and effects. To its peers, such a node is
    /// like one of release 0.2.0.
    pub fn handle(&mut self, now: Now, event: Event, db: &dyn Reader) -> Vec<Effect> {
        self.handle_with(now, event, Vec::new(), db)
    }

    /// Like [`Node::handle`], with the requests of clients that have come at the same time. The
    /// event and the requests share one flush.
    pub fn handle_with(
        &mut self,
        now: Now,
        event: Event,
        requests: Vec<(RequestId, Request)>,
        db: &dyn Reader,
    ) -> Vec<Effect> {
        let outputs = self.step(now, event.into(), requests, db);
        outputs.into_iter().filter_map(Output::into_effect).collect()
    }
}

pub(crate) mod membership {
    pub mod leavers {
        pub use crate::registry::leavers::{
            Leaver, Period, first_sealed_registry, of_period, of_pruned_period,
        };
    }
    pub mod ledger {
        pub use crate::registry::ledger::{
            LedgerExtract, LedgerFollower, PowBlockRef, RegistryLookup, SUMMARY_BYTES_MAX,
        };
    }
}

pub mod monitor {
    pub mod alert_limits {
        pub use crate::homes::alert_limits::{
            DAILY_ALARMS_MAX, DAILY_FOREIGN_ALERTS_MAX, DAILY_MISSED_SLOT_ALERTS_MAX,
            MONITOR_RETRY_MS, OVER_LIMIT_WAIT_MS, RETRY_MS, SEND_MS_MAX,
        };
    }
    pub mod health {
        pub use crate::compat::health::{idle_ms_until_next_beat, judge, seal_age, why_unsigned};
        pub use crate::report::health::{Health, Reason, Verdict};
        pub use crate::report::reasons::{AlertKind, Explanation, ReasonKind, why_no_seal};
        pub use crate::report::signing::advice;
    }
    pub mod holder {
        pub use crate::report::holder::{
            AnswerSource, HolderStatus, LeaveTransaction, LedgerFreshness, QuorumMargin,
            QuorumState, RegisterTransaction, RegisteredEntry, RegistrationStatus, Stage, Turn,
            Warning, registration_fee,
        };
    }
    pub mod outages {
        pub use crate::homes::outages::{
            History, MEMORY_BYTES, OUTAGE_RETENTION_MS, Outage, OutageCause, Tally,
            UnattributedOutage,
        };
    }
    pub mod presence {
        pub use crate::homes::presence::{AHEAD_MS, Away, Identity, Presence, send_to_all};
    }
    pub mod watchers {
        pub use crate::homes::watchers::{Watched, Watchers};
    }
}
