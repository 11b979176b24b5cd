//! Describes which version of the protocol's rules is in force.

use hypernode_core::contract::status::RulesStatus;
use hypernode_core::node::SwitchStatus;
use hypernode_core::types::clock::words;

/// A longer list of members is only counted. That is a dozen names of friends, or four addresses.
const NAMES_BYTES_MAX: usize = 150;

/// Describes the rules in force, or which members the upgrade to rules 2 waits for. `beats_ms` is
/// the time between beats, if the network is quiet.
pub fn describe(rules: &RulesStatus, beats_ms: Option<u64>) -> String {
    let Some(upgrade) = &rules.upgrade else {
        return format!("{}: {}", rules.version, describe_outputs(rules, beats_ms));
    };
    let voted = if upgrade.voted { "; this node votes for rules 2" } else { "" };
    match (upgrade.waits_for_count, upgrade.voted) {
        (0, false) => {
            "1; all members know rules 2: see `hypernode members upgrade --help`".to_owned()
        }
        (0, true) => format!("1{voted}"),
        _ => format!(
            "1{voted}; not known to run a version with rules 2: {}",
            names_or_count(upgrade.waited_for(), upgrade.waits_for_count)
        ),
    }
}

/// Says how soon records are sealed, and who can read them.
pub fn describe_outputs(rules: &RulesStatus, beats_ms: Option<u64>) -> String {
    let mut parts = Vec::new();
    if rules.pace_ms.is_some() {
        parts.push("records are sealed at once".to_owned());
    }
    if let Some(ms) = beats_ms {
        parts.push(format!("when idle, blocks come every {}", words(ms)));
    }
    let access =
        if rules.private { "only members can read" } else { "anybody who connects can read" };
    parts.push(access.to_owned());
    parts.join("; ")
}

/// Describes what the switch to the rules of version 0.3 waits for. `None` after the switch.
pub fn describe_switch(switch: &SwitchStatus) -> Option<String> {
    if switch.height.is_some() {
        return None;
    }
    let step = match (switch.voted, switch.waits_for_count) {
        (true, _) => "this node has voted for them, and you need to do nothing".to_owned(),
        (false, 0) => "the nodes vote for them a day after the last member's update, unless their owners have said no".to_owned(),
        (false, _) => format!("they wait for the update of {}", names_or_count(switch.waited_for(), switch.waits_for_count)),
    };
    Some(format!("the network has not switched to its newest rules yet: {step}"))
}

fn names_or_count(names: String, count: impl std::fmt::Display) -> String {
    if names.len() <= NAMES_BYTES_MAX { names } else { format!("{count} members") }
}
