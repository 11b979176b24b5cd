//! When members were out, and why.

use std::cmp::Reverse;

use hypernode_core::homes::line::VerdictKind;
use hypernode_core::homes::outages::Outage;
use hypernode_core::node::OutageView;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::name::Name;
use serde::{Deserialize, Serialize};

/// The most outages in one answer (400 KiB), and also the most undecided periods.
const OUTAGES_PER_ANSWER_MAX: usize = 2_000;

/// The members' outages and uptime (`hypernode.outages/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct OutagesDocument {
    pub time: Timestamp,
    /// The outages of all members, newest first.
    pub outages: Vec<OutageDocument>,
    /// How many older outages did not fit into the answer.
    pub left_out: usize,
    /// The periods in which a member reached nobody, and either its own line or the other member
    /// was the cause. The newest comes first.
    pub undecided: Vec<UnattributedOutageDocument>,
    pub members: Vec<UptimeDocument>,
}

/// A period in which a member was offline.
#[derive(Debug, Serialize, Deserialize)]
pub struct OutageDocument {
    pub name: Option<Name>,
    pub address: String,
    #[serde(flatten)]
    pub outage: Outage,
    /// What a board has found out beyond `cause`, if anything.
    pub verdict: Option<VerdictKind>,
}

/// A time in which a member reached nobody, and either its own line or the other member was the
/// cause.
#[derive(Debug, Serialize, Deserialize)]
pub struct UnattributedOutageDocument {
    pub name: Option<Name>,
    pub address: String,
    pub other_name: Option<Name>,
    pub other_address: String,
    pub from: Timestamp,
    pub to: Option<Timestamp>,
}

/// How long a member was online, offline, or in an unknown state.
#[derive(Debug, Serialize, Deserialize)]
pub struct UptimeDocument {
    pub name: Option<Name>,
    pub address: String,
    /// The fraction of the known time in which the member was online; null if none is known.
    pub present: Option<f32>,
    pub present_ms: u64,
    pub out_ms: u64,
    pub unknown_ms: u64,
}

impl OutagesDocument {
    /// Lists the outages that lasted until `since` or later, and each member's uptime since then.
    pub(crate) fn new<'a>(
        view: &OutageView<'a>,
        listed: impl Iterator<Item = &'a Registered>,
        state: &SealedState,
        since: Timestamp,
        now: Now,
    ) -> OutagesDocument {
        let histories = view.histories(now, listed);
        let now = now.wall;
        let mut outages = Vec::new();
        let mut undecided = Vec::new();
        let mut members = Vec::new();
        let is_recent = |to: Option<Timestamp>| to.unwrap_or(now) >= since;

        for (member, history) in histories {
            let name = member.name;
            let address = member.address.to_string();
            for outage in history.outages().into_iter().filter(|outage| is_recent(outage.to)) {
                let verdict = view.explain(&member.address, &outage);
                outages.push(OutageDocument { name, address: address.clone(), outage, verdict });
            }

            let unattributed = history.unattributed_outages();
            for outage in unattributed.into_iter().filter(|outage| is_recent(outage.to)) {
                undecided.push(UnattributedOutageDocument {
                    name,
                    address: address.clone(),
                    other_name: state.name_of(&outage.other),
                    other_address: outage.other.to_string(),
                    from: outage.from,
                    to: outage.to,
                });
            }

            let tally = history.tally(since, now);
            members.push(UptimeDocument {
                name,
                address,
                present: tally.uptime_per_mille().map(fraction),
                present_ms: tally.present_ms,
                out_ms: tally.out_ms,
                unknown_ms: tally.unknown_ms,
            });
        }

        outages.sort_by_key(|listed| Reverse(listed.outage.from));
        undecided.sort_by_key(|period| Reverse(period.from));
        let left_out = outages.len().saturating_sub(OUTAGES_PER_ANSWER_MAX);
        outages.truncate(OUTAGES_PER_ANSWER_MAX);
        undecided.truncate(OUTAGES_PER_ANSWER_MAX);
        OutagesDocument { time: now, outages, left_out, undecided, members }
    }
}

/// Converts thousandths into a fraction from 0 to 1.
pub(super) fn fraction(per_mille: u16) -> f32 {
    f32::from(per_mille) / 1000.0
}
