//! The maintainer's screen: how the whole coin stands, as one of its readers sees it.
//!
//! The sentences are made here, so that the page and the command share them. A figure that the
//! node does not know is null, and its sentence says why. Nothing here reads the database, so the
//! screen stays cheap among thousands of members.
//!
//! `maintainer/money.rs` has what is owed and the wallet, `maintainer/voters.rs` who is missing, and
//! `maintainer/needs.rs` what waits for a person.

use std::cmp::Reverse;

use hypernode_core::coin::registry::ledger::Reorganisation;
use hypernode_core::contract::registry_status::{ReaderState, ReaderStatus};
use hypernode_core::contract::status::Status;
use hypernode_core::node::{Census, Node};
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::report::holder::{HolderStatus, LedgerFreshness, QuorumMargin, QuorumState};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Network;
use hypernode_core::types::version;
use hypernode_units::date::format_day;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::names::MemberNames;
pub(crate) use earnings::TimerEarnings;
pub use money::{OwedDocument, PlannedPayoutDocument, TreasuryDocument};
pub(crate) use money::{PayoutFacts, TimerWallet, WalletReading};
pub use needs::NeedDocument;
pub use voters::{MissingVoterDocument, MissingVotersDocument};

mod earnings;
mod money;
mod needs;
#[cfg(test)]
mod tests;
mod voters;

/// The timer runs every ten minutes. An older figure of it than this counts as unknown.
const READING_AGE_MS_MAX: u64 = 2 * 3_600_000;

/// Each member chooses the version in its heartbeats, so only the heaviest ones are listed.
const VERSIONS_MAX: usize = 8;
/// After a start, a node needs up to this long to hear from the other readers.
const READERS_HEARD_AFTER_MS: u64 = 120_000;
/// The reasons with which a node says that seals have stopped, and names no other cause than votes.
const STANDSTILL_REASONS: [&str; 3] = ["votes_missing", "no_seal", "no_blocks"];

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
    /// Just after this node's start, a reader that is not heard yet counts as `unconfirmed`.
    pub readers: Vec<ReaderDocument>,
    /// The newest deep reorganisation of the coin. Null if this node has seen none since its start.
    pub reorganisation: Option<ReorganisationDocument>,
    pub quorum: QuorumMargin,
    /// Null if no voter is missing, or if this node cannot tell.
    #[serde(default)]
    pub missing_voters: Option<MissingVotersDocument>,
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
    pub node: &'a Node,
    pub network: &'a Network,
    pub verdict: &'a Verdict,
    pub status: &'a Status,
    pub holder: &'a HolderStatus,
    pub reorganisation: Option<Reorganisation>,
    pub payouts: PayoutFacts,
    pub wallet: TimerWallet,
    pub notices_to_confirm: usize,
    pub release_expires_at: Option<Timestamp>,
}

/// Whether rounds are sealed, as far as this node can tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SealProgress {
    GoesOn,
    /// Seals have stopped, and nothing but missing votes explains that.
    LacksVotes,
    /// Seals have stopped for a cause that has a health reason of its own, such as a division.
    Blocked,
    Unknown,
}

impl SealProgress {
    fn of(MaintainerInputs { verdict, status, holder, .. }: &MaintainerInputs<'_>) -> SealProgress {
        let mut faults = verdict.reasons.iter().filter(|reason| reason.health >= Health::Degraded);
        if faults.clone().any(is_standstill) {
            return SealProgress::LacksVotes;
        }
        if faults.any(|reason| reason.kind().is_about_network) {
            return SealProgress::Blocked;
        }

        // An old seal says nothing about the network if the node may lack newer ones, or if its
        // clock is wrong.
        let is_blind = is_catching_up(verdict) || status.clock.distrust.is_some();
        match holder.quorum.state {
            QuorumState::Safe | QuorumState::Thin => SealProgress::GoesOn,
            QuorumState::Stalled if !is_blind => SealProgress::LacksVotes,
            QuorumState::Stalled | QuorumState::Unknown => SealProgress::Unknown,
        }
    }

    fn has_stopped(self) -> bool {
        matches!(self, SealProgress::LacksVotes | SealProgress::Blocked)
    }
}

fn is_standstill(reason: &Reason) -> bool {
    STANDSTILL_REASONS.contains(&reason.code.as_str())
}

fn is_catching_up(verdict: &Verdict) -> bool {
    let mut reasons = verdict.reasons.iter();
    reasons.any(|reason| matches!(reason.health, Health::Starting | Health::Syncing))
}

impl MaintainerDocument {
    pub(crate) fn new(inputs: &MaintainerInputs<'_>) -> MaintainerDocument {
        let MaintainerInputs { network, status, holder, payouts, .. } = inputs;
        let progress = SealProgress::of(inputs);
        let census = inputs.node.census();
        let mut document = MaintainerDocument {
            network: network.name.clone(),
            unit: payouts.unit.clone(),
            headline: String::new(),
            needs: Vec::new(),
            unknown: Vec::new(),
            owed: payouts.describe_owed(status.time),
            next_payout: payouts.describe_next(status.time, progress.has_stopped()),
            wallet: inputs.wallet.describe(&payouts.unit, status.time),
            ledger: holder.ledger.clone(),
            readers: list_readers(inputs),
            reorganisation: inputs.reorganisation.map(|reorganisation| ReorganisationDocument {
                depth: reorganisation.depth(),
                first_height: reorganisation.first_height,
                last_height: reorganisation.last_height,
                noticed_at: reorganisation.noticed_at,
            }),
            quorum: describe_quorum(&holder.quorum, progress),
            missing_voters: find_missing_voters(inputs, progress),
            ports: count_ports(&census),
            versions: list_versions(&census),
            release: describe_release(inputs.release_expires_at, status.time),
        };

        document.needs = needs::find(inputs, &document, progress);
        document.unknown = document.list_unknown(inputs.verdict);
        document.headline = document.choose_headline(inputs.verdict, progress);
        document
    }

    fn choose_headline(&self, verdict: &Verdict, progress: SealProgress) -> String {
        let is_unsettled = is_catching_up(verdict)
            || progress == SealProgress::Unknown
            || self.has_unconfirmed_reader();
        let count = match self.needs.len() {
            0 if is_unsettled => {
                return "It is not known yet whether anything needs you".to_owned();
            }
            0 if self.unknown.is_empty() => return "Nothing needs you".to_owned(),
            0 => return "Nothing needs you, as far as this node can tell".to_owned(),
            1 => "1 thing needs you".to_owned(),
            count => format!("{count} things need you"),
        };
        // A node that reaches nobody may be the only one that stands still.
        if self.quorum.state == QuorumState::Stalled {
            return format!("The network stands still, and {count}");
        }
        count
    }

    fn has_unconfirmed_reader(&self) -> bool {
        self.readers.iter().any(|reader| reader.status.state == ReaderState::Unconfirmed)
    }

    fn list_unknown(&self, verdict: &Verdict) -> Vec<String> {
        let has_unsettled_reader = self.readers.iter().any(|reader| {
            matches!(reader.status.state, ReaderState::Unconfirmed | ReaderState::Silent)
        });
        let doubts = [
            (is_catching_up(verdict), "how the network is by now"),
            (self.owed.amount.is_none(), "what is owed"),
            (self.wallet.balance.is_none(), "the balance"),
            (self.ledger.fresh.is_none(), "whether its ledger is fresh"),
            (has_unsettled_reader, "whether all readers agree"),
            (self.quorum.state == QuorumState::Unknown, "how much weight may fail"),
            (self.release.expires_at.is_none(), "when the release expires"),
        ];
        doubts
            .into_iter()
            .filter(|(is_unknown, _)| *is_unknown)
            .map(|(_, topic)| topic.to_owned())
            .collect()
    }
}

fn describe_quorum(margin: &QuorumMargin, progress: SealProgress) -> QuorumMargin {
    if progress == SealProgress::Unknown && margin.state == QuorumState::Stalled {
        let message = "It is not known yet whether seals are arriving.".to_owned();
        return QuorumMargin { state: QuorumState::Unknown, message, ..margin.clone() };
    }
    margin.clone()
}

fn find_missing_voters(
    MaintainerInputs { node, network, status, holder, .. }: &MaintainerInputs<'_>,
    progress: SealProgress,
) -> Option<MissingVotersDocument> {
    let quorum = &holder.quorum;
    let has_unheard_voters = quorum.heard_voters.is_none_or(|heard| heard < quorum.voters);
    let missing = match progress {
        SealProgress::LacksVotes => node.missing_voters_in_standstill(status),
        SealProgress::GoesOn if has_unheard_voters => node.missing_voters(status),
        SealProgress::GoesOn | SealProgress::Blocked | SealProgress::Unknown => return None,
    };
    MissingVotersDocument::new(network, &missing, quorum.weight)
}

fn list_readers(inputs: &MaintainerInputs<'_>) -> Vec<ReaderDocument> {
    let MaintainerInputs { network, status, holder, .. } = inputs;
    let names = MemberNames::of(network);
    let has_waited = status.uptime_ms >= READERS_HEARD_AFTER_MS && status.round.is_some();

    let mut readers = Vec::new();
    for reader in &holder.registry.readers {
        let state = match reader.state {
            ReaderState::Silent | ReaderState::Behind if !has_waited => ReaderState::Unconfirmed,
            state => state,
        };
        readers.push(ReaderDocument {
            name: names.name_or_start(None, &network.address_of(&reader.key).to_string()),
            own: reader.key == status.public_key,
            status: ReaderStatus { state, ..reader.clone() },
        });
    }
    readers
}

fn count_ports(census: &Census) -> OpenPortsDocument {
    let open = census.open_ports;
    let closed = census.closed_ports;
    let unknown = census.members.saturating_sub(open + closed);

    let known = format!("Open ports: {open}. Closed ones: {closed}.");
    let message = if open + closed == 0 {
        "No member has told this node yet whether its port is open.".to_owned()
    } else if unknown == 0 {
        known
    } else {
        format!(
            "{known} Those of {} are unknown, since members tell only their peers.",
            format_count(unknown as u64, "member")
        )
    };
    OpenPortsDocument { open, closed, unknown, message }
}

fn list_versions(census: &Census) -> Vec<VersionWeight> {
    let mut known = Vec::from_iter(
        census.weight_by_version.iter().map(|(version, weight)| (*version, *weight)),
    );
    known.sort_unstable_by_key(|(version, weight)| Reverse((*weight, *version)));
    let rare: u64 = known.iter().skip(VERSIONS_MAX).map(|(_, weight)| weight).sum();

    let listed =
        known.iter().take(VERSIONS_MAX).map(|(number, weight)| (version::text(*number), *weight));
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
