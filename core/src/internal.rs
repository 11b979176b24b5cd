//! What only the packages of this repository use. It is not offered, and may change with any
//! version.
//!
//! An item that the shell or the simulator needs lies in a private module, and is reached through
//! this one.
//!
//! May import: `types`, `contract`, `registry`, `fetch`, `homes`, `report`, `node`.

pub use crate::contract::event::Answer::Voted as Acknowledged;
pub use crate::fetch::serve::queue::WAITING_FRAMES_BYTES;
pub use crate::node::facts::has_lost_own_seals;
pub use crate::node::outage_view::OutageView;
pub use crate::node::turns::TurnView;
pub use crate::types::allowance::Allowance;
pub use crate::types::pow::coin::Coin;

/// How many signatures a node has checked in its last event, also those that it remembered.
pub fn signatures_of_last_event(node: &crate::node::Node) -> u64 {
    node.signatures_of_last_event as u64
}

/// The restarts in a database, in the order of their arrival.
pub fn stored_restarts(
    db: &dyn crate::contract::tables::Reader,
) -> Vec<crate::types::extension::restart::Restart> {
    let rows = crate::contract::pruned::rows(db, crate::contract::tables::RowKind::Restart, &[]);
    rows.map(|(_, restart)| restart).collect()
}

/// Lets a node ask for votes among so few voters, as it otherwise does only among many.
pub fn set_voters_for_polling(node: &mut crate::node::Node, voters: usize) {
    node.set_voters_for_polling(voters);
}

pub mod compact {
    pub use crate::types::extension::compact::*;
}

pub mod homes {
    pub use crate::homes::*;
}

pub mod network {
    pub use crate::types::network::file::{
        begins_with_todays_rules, genesis_rules, later_parameters_at_genesis, with_private_records,
        with_todays_rules,
    };
    pub use crate::types::network::genesis_rules::GenesisRules;
    pub use crate::types::network::trusted::{is_reader, key_comments};
}

pub mod registry {
    pub use crate::registry::*;
}

pub mod report {
    pub use crate::report::*;
}

pub mod trust {
    pub use crate::node::division::{
        Consent, check_list, is_left_behind, last_seals_of_others, next_list, voided_restarts,
    };
    pub use crate::node::restart::{Objection, Sealing, Standstill};
    pub use crate::node::trust::{
        follow_lists, list_input, recent_hosts, rival_list, stored_lists,
    };
    pub use crate::types::network::trust_list::{
        ListMark, ListRefusal, RestartRisk, SignedList, TrustList, list_number,
    };
}
