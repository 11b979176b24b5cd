//! The list of past incidents.
//!
//! The owner and each helper write down what they have seen themselves, so nobody has to be chosen
//! for it, and an owner cannot leave anything out. Accounts that begin at about the same time are
//! one incident. It is listed if this board, the owner, or two members have reported it.

use std::collections::{BTreeMap, VecDeque};

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::record::CONTENT_MAX;

use crate::definition::MonitorId;
use crate::document::IncidentDocument;
use crate::probe::TargetError;
use crate::record::{IncidentReport, MonitorRecord};
use crate::surroundings::MemberNames;

/// The most accounts in memory. The member with the most loses its oldest; the chain keeps all.
const ACCOUNTS_MAX: usize = 6_000;
/// Accounts of one incident begin at most this far apart.
const SAME_INCIDENT_MS: u64 = 90_000;
/// The most incidents of one owner that this board writes in a day, since records stay for ever.
const DAILY_RECORDED_PER_OWNER_MAX: u32 = 100;
/// The most reports that wait for the node to take them.
const UNWRITTEN_MAX: usize = 500;

/// All members' accounts of incidents.
#[derive(Default)]
pub(crate) struct IncidentLog {
    accounts: BTreeMap<PublicKey, BTreeMap<(MonitorId, Timestamp), IncidentAccount>>,
    /// Our own reports that the node has not yet taken as records, the oldest first.
    pub unwritten: VecDeque<IncidentReport>,
    /// The present UTC day.
    today: u64,
    /// How many incidents of each owner we have written on that day.
    recorded_today: BTreeMap<PublicKey, u32>,
}

#[derive(Debug, Clone, Copy)]
struct IncidentAccount {
    from: Timestamp,
    to: Option<Timestamp>,
    problem: TargetError,
    durability: Durability,
}

/// How far an account has come on its way into the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Durability {
    InMemory,
    Written,
    Sealed,
}

impl IncidentLog {
    /// Takes in a member's report. A later report can end an incident, and change nothing else.
    pub(crate) fn insert(
        &mut self,
        writer: PublicKey,
        report: &IncidentReport,
        durability: Durability,
    ) {
        let IncidentReport { from, to, problem, .. } = *report;
        let key = (MonitorId::new(&report.owner, &report.name), from);
        let new = IncidentAccount { from, to: None, problem, durability };
        let account = self.accounts.entry(writer).or_default().entry(key).or_insert(new);
        account.to = account.to.or(to.map(|to| to.max(from)));
        account.durability = account.durability.max(durability);
        if self.accounts.values().map(BTreeMap::len).sum::<usize>() > ACCOUNTS_MAX {
            let longest = self
                .accounts
                .values_mut()
                .max_by_key(|accounts| accounts.len())
                .expect("it is full");
            let mut keys: Vec<_> = longest.keys().copied().collect();
            keys.sort_by_key(|(_, from)| *from);
            for key in &keys[..keys.len().div_ceil(8)] {
                longest.remove(key);
            }
        }
    }

    /// Notes what this board has seen, and queues it for the chain if `is_for_chain`.
    pub(crate) fn report(
        &mut self,
        now: Timestamp,
        own_key: PublicKey,
        report: IncidentReport,
        is_for_chain: bool,
    ) {
        let today = now.0 / DAY_MS;
        if self.today != today {
            self.today = today;
            self.recorded_today.clear();
        }
        let key = (MonitorId::new(&report.owner, &report.name), report.from);
        let held = self.accounts.get(&own_key).and_then(|own| own.get(&key));
        let is_begun = held.is_some_and(|account| account.durability >= Durability::Written);
        let count = self.recorded_today.entry(report.owner).or_default();
        let is_wanted = is_begun || (is_for_chain && *count < DAILY_RECORDED_PER_OWNER_MAX);
        if is_wanted && self.unwritten.len() < UNWRITTEN_MAX {
            if !is_begun {
                *count += 1;
            }
            self.insert(own_key, &report, Durability::Written);
            self.unwritten.push_back(report);
        } else {
            self.insert(own_key, &report, Durability::InMemory);
        }
    }

    /// The text of the next record to write, and how many reports it holds.
    pub(crate) fn next_record(&self) -> Option<(String, usize)> {
        let mut longest = None;
        for count in 1..=self.unwritten.len() {
            let reports = self.unwritten.iter().take(count).cloned().collect();
            let text = MonitorRecord::Incidents(reports).to_text();
            if text.len() > CONTENT_MAX {
                break;
            }
            longest = Some((text, count));
        }
        longest
    }

    /// The incidents of a monitor, the newest first.
    pub(crate) fn list(
        &self,
        id: MonitorId,
        owner: &PublicKey,
        own_key: &PublicKey,
        name_of: MemberNames<'_>,
    ) -> Vec<IncidentDocument> {
        let incidents = self.group_accounts(id).into_iter().rev().filter_map(|group| {
            let ours = group.iter().find(|(writer, _)| *writer == own_key);
            let owners = group.iter().find(|(writer, _)| *writer == owner);
            let (_, model) = ours.or(group.get(1)).or(owners)?;
            // A member that was off notices the end late, so the earliest end counts. The owner
            // might want it earlier still, so its word counts only if there is no other.
            let ends =
                group.iter().filter_map(|(writer, account)| Some((*writer == owner, account.to?)));
            let sealed =
                group.iter().filter(|(_, account)| account.durability == Durability::Sealed);
            Some(IncidentDocument {
                from: model.from,
                to: ends.min().map(|(_, to)| to.max(model.from)),
                reason: model.problem.to_string(),
                sealed_by: sealed.filter_map(|(writer, _)| name_of(writer)).collect(),
            })
        });
        incidents.collect()
    }

    /// The accounts of a monitor with their writers, in one group for each incident.
    fn group_accounts(&self, id: MonitorId) -> Vec<Vec<(&PublicKey, &IncidentAccount)>> {
        let all = self.accounts.iter().flat_map(|(writer, accounts)| {
            let of_monitor = accounts.range((id, Timestamp(0))..=(id, Timestamp(u64::MAX)));
            of_monitor.map(move |(_, account)| (writer, account))
        });
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|(_, account)| account.from);
        let mut groups: Vec<Vec<(&PublicKey, &IncidentAccount)>> = Vec::new();
        for (writer, account) in all {
            match groups.last_mut() {
                Some(group) if is_same_incident(group, writer, account) => {
                    group.push((writer, account))
                }
                _ => groups.push(vec![(writer, account)]),
            }
        }
        groups
    }
}

/// Whether an account is about the same incident as a group of accounts that began no later.
fn is_same_incident(
    group: &[(&PublicKey, &IncidentAccount)],
    writer: &PublicKey,
    account: &IncidentAccount,
) -> bool {
    group.iter().all(|(other_writer, other)| {
        *other_writer != writer
            && account.from.since(other.from) <= SAME_INCIDENT_MS
            && other.to.is_none_or(|to| account.from <= to)
    })
}
