//! Says which records are refused or deleted because disk space is short.

use super::facts::{SpaceFacts, Writers};
use super::health::{Health, Reason};

pub(crate) fn check(space: &SpaceFacts, is_public: bool) -> Vec<Reason> {
    let is_stopped = space.refused_by_members == Some(Writers::All);
    let health = if is_stopped { Health::Degraded } else { Health::Healthy };
    let mut reasons = Vec::new();

    if space.is_in_reserve {
        let consequence = match space.refused_here.as_ref().map(describe) {
            None => "will refuse new records".to_owned(),
            Some(records) if space.is_own_refusal_binding => format!("refuses {records}"),
            Some(records) => format!(
                "forges no {}, but still has to store those that the others seal",
                records.trim_start_matches("all ")
            ),
        };
        let way_out = if is_public { "" } else { ", so `hypernode members drop` works" };
        let text = format!(
            "the disk is down to its reserve, so this node {consequence}; make room, or move the \
             database to a larger disk. Ballots and seals go on{way_out}"
        );
        reasons.push(Reason::new("disk_reserve", text).with_health(health));
    }

    let is_news = space.refused_by_members != space.refused_here;
    if is_news && let Some(writers) = &space.refused_by_members {
        let records = describe(writers);
        let names = space.short_of_space.join(", ");
        let request = if is_public { "" } else { "; ask there for more room" };
        let text = format!(
            "the members refuse {records}, because disk space is short at {names}{request}"
        );
        reasons.push(Reason::new("records_refused", text).with_health(health));
    }

    if let Some(height) = space.evicted_below {
        let text = format!(
            "the disk is too small for all records, so this node has deleted those below block \
             {height}, which the other members have. To get them back, move the database to a \
             larger disk and set keep = \"all\""
        );
        reasons.push(Reason::new("records_evicted", text));
    }

    reasons
}

fn describe(writers: &Writers) -> String {
    match writers {
        Writers::Member(name) => format!("new records of {name}, who has stored most"),
        Writers::All => "all new records".to_owned(),
    }
}
