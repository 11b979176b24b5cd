//! What the page shows to everybody: health, names and rounds. It has no record, address or
//! contact.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::status::{PeerStatus, Status};
use hypernode_core::contract::tables::DbView;
use hypernode_core::homes::line::HomeLine;
use hypernode_core::node::{Node, OutageView};
use hypernode_core::report::ages::idle_ms_until_next_beat;
use hypernode_core::report::health::Verdict;
use hypernode_core::types::clock::{Height, Now, Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::memo::Memo;
use hypernode_core::types::name::title;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::record::{CONTENT_MAX, LONG_CONTENT_MAX};
use serde::Serialize;

use super::attendance::AttendanceCache;
use super::member_state::MemberState;
use super::members::describe_members;
use super::names::MemberNames;
use super::round::{RoundDocument, SlotOutcome, SlotState};
use super::seal::SealDocument;

/// The most members that are shown.
pub(super) const SHOWN_MEMBERS_MAX: usize = 64;
/// In a large network, the round is described anew after this time, also without a block or a seal.
const ROUND_VIEW_AGE_MS_MAX: u64 = 10_000;
/// A longer word in a text is taken for an address or a key, and hidden from the public.
const UNREDACTED_WORD_LENGTH_MAX: usize = 24;

/// The public summary of the network that the node's page shows (`hypernode.overview/1`).
#[derive(Debug, Default, Serialize)]
pub(crate) struct OverviewDocument {
    network: String,
    /// Whether members register on a ledger, and so are strangers to each other.
    public: bool,
    pub name: String,
    time: Timestamp,
    slot_ms: u64,
    round_ms: u64,
    /// The longest text of a record, in bytes.
    text_max: usize,
    height: Height,
    seal: Option<SealView>,
    /// While the network is idle: the time from the start of this slot to the next beat.
    idle_ms: Option<u64>,
    member_count: usize,
    /// How many of all members are up and away. `members` may show only some of them.
    members_up: usize,
    members_away: usize,
    members: Vec<MemberView>,
    round: Option<RoundView>,
    /// Who has signed the newest seal.
    signers: Vec<String>,
    traffic: Vec<TrafficView>,
}

/// Cached results that would otherwise take a pass over all members for each request.
#[derive(Default)]
pub(crate) struct OverviewCache {
    pub attendance: AttendanceCache,
    /// Keyed by the index of the signed seal, and by the seal from which the names come.
    signers: Memo<(SealIndex, SealRef), Vec<String>>,
    /// Keyed by the tip, the index of the newest seal, the slot, and a period of time.
    round: Memo<(Point, SealIndex, Option<Slot>, u64), RoundView>,
}

/// A block or a vote that this node has sent or received.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TrafficEvent {
    pub id: u64,
    pub at: Timestamp,
    pub kind: TrafficKind,
    pub peer: u64,
    pub is_sent: bool,
}

/// The kind of a message that the page shows travelling between members.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TrafficKind {
    Block,
    Vote,
    Seal,
}

#[derive(Debug, Serialize)]
struct SealView {
    index: SealIndex,
    round: Round,
    height: Height,
    delay_ms: Option<u64>,
}

#[derive(Debug, Serialize)]
struct MemberView {
    name: String,
    state: MemberState,
    /// Whether its state is `away` only because this node cannot tell.
    unknown: bool,
    /// Whether the member does not answer now, even if it does not count as away yet.
    silent: bool,
    since: Option<u64>,
    votes: bool,
    own: bool,
    connected: bool,
    round_trip_ms: Option<u64>,
}

#[derive(Debug, Clone, Serialize)]
struct RoundView {
    round: Round,
    starts_at: Timestamp,
    forged_until: Timestamp,
    ends_at: Timestamp,
    voting_starts_at: Timestamp,
    sealed: bool,
    #[serde(rename = "final")]
    is_final: bool,
    slots: Vec<SlotView>,
}

#[derive(Debug, Clone, Serialize)]
struct SlotView {
    slot: Slot,
    starts_at: Timestamp,
    state: SlotState,
    outcome: SlotOutcome,
    juror: Option<String>,
    own: bool,
    height: Option<Height>,
    messages: Option<u32>,
}

#[derive(Debug, Serialize)]
struct TrafficView {
    id: u64,
    at: Timestamp,
    kind: TrafficKind,
    from: String,
    to: String,
}

impl OverviewDocument {
    /// The overview of a node whose database is not open: only the network's name and timing.
    pub(crate) fn without_database(network: &Network, now: Now) -> OverviewDocument {
        OverviewDocument {
            network: network.name.clone(),
            public: network.source == Source::Ledger,
            time: now.wall,
            slot_ms: network.clock.slot_ms,
            round_ms: network.clock.round_ms(),
            ..Default::default()
        }
    }

    /// Builds the overview from the node's state and its recent `traffic`.
    pub(crate) fn new(
        db: &dyn DbView,
        node: &Node,
        status: &Status,
        (line, cache): (&HomeLine, &OverviewCache),
        now: Now,
        traffic: &[TrafficEvent],
    ) -> OverviewDocument {
        let network = &**node.network();
        let peers = node.peers(now);
        let names = &MemberNames::of(network);
        let name = names.name_or_start(status.name, &status.address);

        let attendance = cache.attendance.get(node, now);
        let registry = &node.sealed_state().registry;
        let first = registry.iter().take(SHOWN_MEMBERS_MAX).map(|entry| entry.address);
        let mut members =
            describe_members(node, &attendance, &attendance.entries_with(node, first), now);

        // A member that does not answer is not shown as up, even if we cannot tell whether it runs.
        let mut members_up = attendance.count_of(MemberState::Up);
        let mut members_away = attendance.count_of(MemberState::Away);
        let reach = OutageView::new(node, line).connectivity(now);
        let unknown: BTreeSet<&String> = reach.unknown.iter().collect();
        for member in members.iter_mut().filter(|member| member.state == MemberState::Up) {
            if unknown.contains(&title(member.name, &member.address)) {
                member.state = MemberState::Away;
                members_up = members_up.saturating_sub(1);
                members_away += 1;
            }
        }

        // If a member has several connections, the first is shown: reversed, it is inserted last.
        let peer_by_address: BTreeMap<&str, &PeerStatus> =
            peers.iter().rev().filter_map(|peer| Some((peer.address.as_deref()?, peer))).collect();
        // If not all members fit, prefer this node and its peers.
        members.sort_by_key(|member| {
            let is_connected = peer_by_address.contains_key(member.address.as_str());
            (member.address != status.address, !is_connected)
        });
        members.truncate(SHOWN_MEMBERS_MAX);
        members.sort_by_cached_key(|member| names.name_or_start(member.name, &member.address));

        let members = members.into_iter().map(|member| {
            let title = title(member.name, &member.address);
            let peer = peer_by_address.get(member.address.as_str());
            MemberView {
                name: names.name_or_start(member.name, &member.address),
                state: member.state,
                unknown: unknown.contains(&title),
                since: member.since,
                silent: reach.silent.contains(&title),
                votes: member.votes,
                own: member.address == status.address,
                connected: peer.is_some(),
                round_trip_ms: peer.and_then(|peer| peer.round_trip_ms),
            }
        });

        let index = status.seal.newest_index();
        let signers =
            cache.signers.get((index, node.newest_seal()), || list_signers(db, node, index));
        let round = status.round.map(|round| cache.round_view(db, node, (status, round), now));
        let seal = &status.seal;

        OverviewDocument {
            text_max: if status.beats.is_some() { LONG_CONTENT_MAX } else { CONTENT_MAX },
            height: status.tip.point.height,
            seal: (seal.index > SealIndex::GENESIS).then_some(SealView {
                index,
                round: seal.round,
                height: seal.final_height(),
                delay_ms: if seal.quick.is_none() { seal.delay_ms } else { None },
            }),
            idle_ms: idle_ms_until_next_beat(status),
            member_count: registry.len(),
            members_up,
            members_away,
            members: members.collect(),
            round,
            signers: signers.to_vec(),
            traffic: traffic
                .iter()
                .filter_map(|event| TrafficView::new(event, &name, &peers, names))
                .collect(),
            name,
            ..OverviewDocument::without_database(network, now)
        }
    }
}

impl OverviewCache {
    /// Describes a round. That reads its blocks, which hold a message of each member, so in a large
    /// network the result is cached.
    fn round_view(
        &self,
        db: &dyn DbView,
        node: &Node,
        (status, round): (&Status, Round),
        now: Now,
    ) -> RoundView {
        let network = node.network();
        let describe = || {
            let judged = RoundDocument::describe(db, node, network, now.wall, round);
            RoundView::new(judged, &MemberNames::of(network))
        };
        if node.sealed_state().registry.len() <= SHOWN_MEMBERS_MAX {
            return describe();
        }

        let period = now.wall.0 / ROUND_VIEW_AGE_MS_MAX;
        let key = (status.tip.point, status.seal.newest_index(), status.slot, period);
        RoundView::clone(&self.round.get(key, describe))
    }
}

/// The names of a seal's signers, up to [`SHOWN_MEMBERS_MAX`] of them.
fn list_signers(db: &dyn DbView, node: &Node, index: SealIndex) -> Vec<String> {
    let names = MemberNames::of(node.network());
    let voters = SealDocument::at(db, node.names(), index).map(|seal| seal.voters);
    let signers = voters.iter().flatten().filter(|voter| voter.signed == Some(true));
    signers
        .take(SHOWN_MEMBERS_MAX)
        .map(|voter| names.name_or_start(voter.name, &voter.address))
        .collect()
}

impl RoundView {
    fn new(judged: RoundDocument, names: &MemberNames) -> RoundView {
        let slots = judged.slots.into_iter().map(|slot| SlotView {
            outcome: slot.outcome,
            slot: slot.slot,
            starts_at: slot.starts_at,
            state: slot.state,
            juror: slot.juror.map(|address| names.name_or_start(slot.juror_name, &address)),
            own: slot.own,
            height: slot.height,
            messages: slot.messages,
        });
        RoundView {
            round: judged.round,
            starts_at: judged.starts_at,
            forged_until: judged.forged_until,
            ends_at: judged.ends_at,
            voting_starts_at: judged.voting_starts_at,
            sealed: judged.sealed,
            is_final: judged.is_final,
            slots: slots.collect(),
        }
    }
}

impl TrafficView {
    /// Returns `None` unless the peer is a member that is still connected.
    fn new(
        seen: &TrafficEvent,
        own: &str,
        peers: &[PeerStatus],
        names: &MemberNames,
    ) -> Option<TrafficView> {
        let peer = peers.iter().find(|peer| peer.peer == seen.peer && peer.masternode)?;
        let own = own.to_owned();
        let other = names.name_or_start(peer.name, peer.address.as_ref()?);
        let (from, to) = if seen.is_sent { (own, other) } else { (other, own) };
        Some(TrafficView { id: seen.id, at: seen.at, kind: seen.kind, from, to })
    }
}

/// Redacts a health verdict for the public: hides words that may be hosts, addresses or paths.
pub(crate) fn redact_for_public(mut verdict: Verdict) -> Verdict {
    // Applicants are not members, and have not agreed to be shown.
    verdict.reasons.retain(|reason| reason.code != "applicants");
    for reason in &mut verdict.reasons {
        let words =
            reason.text.split(' ').map(|word| if may_be_private(word) { "…" } else { word });
        reason.text = words.collect::<Vec<_>>().join(" ");
    }
    verdict
}

/// Whether a word may be a host, an address, a key or a path. A time or a page of the docs is not.
fn may_be_private(word: &str) -> bool {
    let inner = word.trim_end_matches(['.', ',', ':', ';', ')', '`']);
    let is_page = inner.ends_with(".md") && inner.starts_with("docs/");
    let is_time =
        matches!(inner.as_bytes(), [b'0'..=b'2', b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']);
    if is_page || is_time {
        return false;
    }
    inner.len() > UNREDACTED_WORD_LENGTH_MAX || inner.contains(['.', ':', '@', '/'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strangers_get_the_advice_without_the_places() {
        let text = "anna at [2001:db8::1]:6969, 203.0.113.1, home.example.org: and t8vB5h6Cf3oZPxt8vB5h6Cf3oZPxt8vB5h; \
                    tell a@b, see /var/lib, and run `hypernode check` at 14:05.";
        let mut verdict = Verdict::storage_failed("", "");
        verdict.reasons[0].text = text.to_owned();
        let shown = redact_for_public(verdict).reasons.remove(0).text;
        assert_eq!(shown, "anna at … … … and … tell … see … and run `hypernode check` at 14:05.");
    }
}
