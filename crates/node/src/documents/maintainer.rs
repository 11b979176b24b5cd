//! The maintainer's screen: how the whole coin stands, as one of its readers sees it.
//!
//! The sentences are made here, so that the page and the command say the same. A figure that the
//! node does not know is null, and its sentence says why. Nothing here reads the database, so the
//! screen stays cheap among thousands of members.
//!
//! `maintainer/money.rs` has what is owed and the wallet, and `maintainer/needs.rs` what waits for a
//! person.

use std::cmp::Reverse;

use hypernode_core::coin::registry::ledger::Reorganisation;
use hypernode_core::contract::registry_status::{ReaderState, ReaderStatus};
use hypernode_core::contract::status::Status;
use hypernode_core::node::Census;
use hypernode_core::report::health::{Health, Verdict};
use hypernode_core::report::holder::{HolderStatus, LedgerFreshness, QuorumMargin, QuorumState};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Network;
use hypernode_core::types::version;
use hypernode_units::date::format_day;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::names::MemberNames;
pub use money::{OwedDocument, PlannedPayoutDocument, TreasuryDocument};
pub(crate) use money::{PayoutFacts, TimerWallet, WalletReading};
pub use needs::NeedDocument;

mod money;
mod needs;
#[cfg(test)]
mod tests;

/// Each member chooses the version in its heartbeats, so only the heaviest ones are listed.
const VERSIONS_MAX: usize = 8;

/// How a coin's network stands (`hypernode.maintainer/1`). Amounts are coins.
#[derive(Debug, Serialize, Deserialize)]
pub struct MaintainerDocument {
    pub network: String,
    /// What amounts are counted in, such as `LTC`.
    pub unit: String,
    pub headline: String,
    /// What waits for a person, the most urgent first.
    pub needs: Vec<NeedDocument>,
    /// What this node cannot tell at present, so that `needs` may lack something about it.
    pub unknown: Vec<String>,
    pub owed: OwedDocument,
    pub next_payout: PlannedPayoutDocument,
    pub wallet: TreasuryDocument,
    /// This reader's own ledger.
    pub ledger: LedgerFreshness,
    pub readers: Vec<ReaderDocument>,
    /// The newest deep reorganisation of the coin. Null if this node has seen none since its start.
    pub reorganisation: Option<ReorganisationDocument>,
    pub quorum: QuorumMargin,
    pub ports: OpenPortsDocument,
    /// The members' weight by the version in their heartbeats, the heaviest first.
    pub versions: Vec<VersionWeight>,
    pub release: ReleaseExpiry,
}

/// A reader, and what it has last said about its ledger.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReaderDocument {
    /// Its name as a founder, or else the start of its address.
    pub name: String,
    /// Whether it is this node.
    pub own: bool,
    #[serde(flatten)]
    pub status: ReaderStatus,
}

/// Blocks of the coin that others have replaced.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReorganisationDocument {
    pub depth: u64,
    pub first_height: u64,
    pub last_height: u64,
    pub noticed_at: Timestamp,
}

/// How many members have an open port. They tell that only to their peers.
#[derive(Debug, Serialize, Deserialize)]
pub struct OpenPortsDocument {
    pub open: usize,
    pub closed: usize,
    pub unknown: usize,
    pub message: String,
}

/// The weight of the members that run one version.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionWeight {
    /// Such as `0.8.0`. It is `other` for all rare ones together, and `unknown` for the members of
    /// which this node has seen no heartbeat lately.
    pub version: String,
    pub weight: u64,
}

/// When boards begin to refuse the publishers' newest release.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReleaseExpiry {
    /// Null if this machine's updater has found no release.
    pub expires_at: Option<Timestamp>,
    pub message: String,
}

/// All that the screen is made from.
pub(crate) struct MaintainerInputs<'a> {
    pub network: &'a Network,
    pub verdict: &'a Verdict,
    pub status: &'a Status,
    pub holder: &'a HolderStatus,
    pub census: Census,
    pub reorganisation: Option<Reorganisation>,
    pub payouts: PayoutFacts,
    pub wallet: TimerWallet,
    pub notices_to_confirm: usize,
    pub release_expires_at: Option<Timestamp>,
}

impl MaintainerDocument {
    pub(crate) fn new(inputs: &MaintainerInputs<'_>) -> MaintainerDocument {
        let MaintainerInputs { network, status, holder, payouts, .. } = inputs;
        let mut document = MaintainerDocument {
            network: network.name.clone(),
            unit: payouts.unit.clone(),
            headline: String::new(),
            needs: Vec::new(),
            unknown: Vec::new(),
            owed: payouts.describe_owed(),
            next_payout: payouts.describe_next(),
            wallet: inputs.wallet.describe(&payouts.unit, status.time),
            ledger: holder.ledger.clone(),
            readers: list_readers(inputs),
            reorganisation: inputs.reorganisation.map(|it| ReorganisationDocument {
                depth: it.depth(),
                first_height: it.first_height,
                last_height: it.last_height,
                noticed_at: it.noticed_at,
            }),
            quorum: holder.quorum.clone(),
            ports: count_ports(&inputs.census),
            versions: list_versions(&inputs.census),
            release: describe_release(inputs.release_expires_at, status.time),
        };

        document.needs = needs::find(inputs, &document.readers);
        document.unknown = document.list_unknown(inputs.verdict.health);
        document.headline = match document.needs.len() {
            0 if document.unknown.is_empty() => "Nothing needs you".to_owned(),
            0 => "Nothing needs you, as far as this node can tell".to_owned(),
            1 => "1 thing needs you".to_owned(),
            count => format!("{count} things need you"),
        };
        document
    }

    fn list_unknown(&self, health: Health) -> Vec<String> {
        let is_unsettled = |it: &ReaderDocument| {
            matches!(it.status.state, ReaderState::Unconfirmed | ReaderState::Silent)
        };
        let doubts = [
            (matches!(health, Health::Starting | Health::Syncing), "how the network is by now"),
            (self.owed.amount.is_none(), "what is owed"),
            (self.wallet.balance.is_none(), "the balance"),
            (self.ledger.fresh.is_none(), "whether its ledger is fresh"),
            (self.readers.iter().any(is_unsettled), "whether all readers agree"),
            (self.quorum.state == QuorumState::Unknown, "how much weight may fail"),
            (self.release.expires_at.is_none(), "when the release expires"),
        ];
        doubts.into_iter().filter(|(holds, _)| *holds).map(|(_, what)| what.to_owned()).collect()
    }
}

fn list_readers(inputs: &MaintainerInputs<'_>) -> Vec<ReaderDocument> {
    let names = MemberNames::of(inputs.network);
    let describe = |reader: &ReaderStatus| ReaderDocument {
        name: names.name_or_start(None, &inputs.network.address_of(&reader.key).to_string()),
        own: reader.key == inputs.status.public_key,
        status: reader.clone(),
    };
    inputs.holder.registry.readers.iter().map(describe).collect()
}

fn count_ports(census: &Census) -> OpenPortsDocument {
    let (open, closed) = (census.open_ports, census.closed_ports);
    let unknown = census.members.saturating_sub(open + closed);

    let known = format!("Open ports: {open}. Closed ones: {closed}.");
    let message = match (open + closed, unknown) {
        (0, _) => "No member has told this node yet whether its port is open.".to_owned(),
        (_, 0) => known,
        _ => format!(
            "{known} Those of {} are unknown, since members tell only their peers.",
            format_count(unknown as u64, "member")
        ),
    };
    OpenPortsDocument { open, closed, unknown, message }
}

fn list_versions(census: &Census) -> Vec<VersionWeight> {
    let mut known = Vec::from_iter(census.weight_by_version.iter().map(|(it, sum)| (*it, *sum)));
    known.sort_unstable_by_key(|(version, weight)| Reverse((*weight, *version)));
    let rare: u64 = known.iter().skip(VERSIONS_MAX).map(|(_, weight)| weight).sum();

    let listed = known.iter().take(VERSIONS_MAX).map(|(it, weight)| (version::text(*it), *weight));
    let rest = [("other".to_owned(), rare), ("unknown".to_owned(), census.weight_without_version)];
    let all = listed.chain(rest).filter(|(_, weight)| *weight > 0);
    all.map(|(version, weight)| VersionWeight { version, weight }).collect()
}

fn describe_release(expires_at: Option<Timestamp>, now: Timestamp) -> ReleaseExpiry {
    let message = match expires_at {
        Some(at) if at <= now => format!("It has expired on {}.", format_day(at)),
        Some(at) => format!("It expires on {}.", format_day(at)),
        None => "This machine's updater has found no release, so its expiry is unknown.".to_owned(),
    };
    ReleaseExpiry { expires_at, message }
}
