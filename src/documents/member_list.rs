//! The list of members with their figures, as a client has searched and sorted it.
//!
//! [`MembersDocument`] is released and cannot gain fields, so these types extend it. Keys with a
//! default are missing in the answers of older nodes.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::str::FromStr;

use hypernode_core::contract::status::RulesStatus;
use hypernode_core::contract::tables::Reader;
use hypernode_core::internal::OutageView;
use hypernode_core::internal::homes::line::HomeLine;
use hypernode_core::membership::admission::AdmissionProgress;
use hypernode_core::node::Node;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{DAY_MS, Now, Round, Timestamp};
use hypernode_core::types::compact::{CollectTree, CompactSort};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::name::is_called;
use hypernode_core::types::network::{Network, Parameters, Source};
use hypernode_core::types::pow::PowAddress;
use serde::{Deserialize, Serialize};

use super::figures::FiguresDocument;
use super::members::{
    DecisionDocument, MemberDocument, MemberState, MembersDocument, RequestDocument,
};
use super::names::MemberNames;
use super::outages::fraction;
use super::presence::uptime_fraction;
use super::vote::WantedDecision;
use super::wallet::AddressBook;
use crate::settings::followed::is_followed;
use crate::units::short_form::ShortForm;

/// The time that the figures cover.
const PERIOD_MS: u64 = 30 * DAY_MS;

/// The members that a client has asked for, and what all are deciding (`hypernode.members/1`).
#[derive(Serialize, Deserialize)]
pub(crate) struct MemberList {
    pub members: Vec<ListedMember>,
    /// Whether the members register on a ledger.
    #[serde(default)]
    pub public: bool,
    /// How many members there are, and how many of them match the search.
    #[serde(default)]
    pub total: usize,
    #[serde(default)]
    pub matching: usize,
    /// The names and addresses that the owner follows, and that no member has.
    #[serde(default)]
    pub follow_missing: Vec<String>,
    #[serde(default)]
    pub leaving: Vec<MemberDocument>,
    parameters: Parameters,
    #[serde(default)]
    pub later_parameters: BTreeMap<String, u64>,
    pub rules: Option<RulesStatus>,
    pub own: String,
    #[serde(default)]
    others: Vec<HostPort>,
    pub requests: Vec<RequestDocument>,
    pub decisions: Vec<DecisionDocument>,
    #[serde(default, deserialize_with = "super::status::if_understood")]
    pub admissions: Vec<AdmissionProgress>,
    /// The warning that a drop of this node would have.
    leave_warning: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ListedMember {
    #[serde(flatten)]
    pub member: MemberDocument,
    /// Whether the owner gets alerts about this member. Among friends, that is so for all.
    #[serde(default)]
    pub followed: bool,
    /// What screens call it: its name, also one that it had as a founder, or the start of its address.
    #[serde(default)]
    shown_as: String,
    /// What the member has registered on the ledger. Null among friends, for founders, and where
    /// this node knows only a hash of the coin's address.
    owner: Option<String>,
    reward: Option<String>,
    registered_ip: Option<IpAddr>,
    /// Among friends, the fraction of the known time in which the member was online. On a public
    /// network, the fraction of its sealed rounds in which it was heard.
    pub present: Option<f32>,
    blocks: Option<u64>,
    slots: Option<u64>,
}

/// Which members a client wants, and in which order.
pub(crate) struct MemberQuery {
    pub search: String,
    /// Whether to list only this node and the members that its owner follows.
    pub only_followed: bool,
    pub order: Option<MemberOrder>,
    pub offset: usize,
    pub limit: usize,
}

/// What the members are sorted by. The largest figure and the newest absence come first.
#[derive(Debug, Clone, Copy)]
pub(crate) enum MemberOrder {
    Name,
    Weight,
    State,
    Since,
    Present,
    Blocks,
}

impl FromStr for MemberOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<MemberOrder, Self::Err> {
        match text.trim().to_lowercase().as_str() {
            "name" | "address" => Ok(MemberOrder::Name),
            "weight" => Ok(MemberOrder::Weight),
            "state" => Ok(MemberOrder::State),
            "since" => Ok(MemberOrder::Since),
            "present" => Ok(MemberOrder::Present),
            "blocks" => Ok(MemberOrder::Blocks),
            _ => Err("sort by name, weight, state, since, present or blocks"),
        }
    }
}

impl MemberOrder {
    fn compare(self, a: &ListedMember, b: &ListedMember) -> Ordering {
        let states = [MemberState::Up, MemberState::Away, MemberState::New, MemberState::Void];
        let rank = |it: &ListedMember| states.iter().position(|state| *state == it.member.state);
        let name = |it: &ListedMember| (it.member.name.is_none(), it.member.name);
        let order = match self {
            MemberOrder::Name => Ordering::Equal,
            MemberOrder::Weight => b.member.weight.cmp(&a.member.weight),
            MemberOrder::State => rank(a).cmp(&rank(b)),
            MemberOrder::Since => b.member.since.cmp(&a.member.since),
            MemberOrder::Present => b.present.partial_cmp(&a.present).unwrap_or(Ordering::Equal),
            MemberOrder::Blocks => b.blocks.cmp(&a.blocks),
        };
        order.then_with(|| (name(a), &a.member.address).cmp(&(name(b), &b.member.address)))
    }
}

impl MemberList {
    /// All members in the order of the registry, without their figures.
    pub(crate) fn new(node: &Node, network: &Network, follow: &[String], now: Now) -> MemberList {
        let all = MembersDocument::new(node, network, now);

        // Newcomers are those who have asked to join, and those whose admission somebody has voted for.
        let voted = all.decisions.iter().filter(|it| it.kind == "admit");
        let voted = voted.filter_map(|it| match it.decision {
            Some(WantedDecision::Admit { public_key, .. }) => Some(public_key),
            _ => None,
        });
        let keys: BTreeSet<_> =
            all.requests.iter().map(|it| it.public_key).chain(voted).collect_tree();
        let admissions = node.admissions(&Vec::from_iter(keys), now);

        let leave_warning = all.removal_warning(&all.own, network.source == Source::Members);
        let members = all.members;
        let public = network.source == Source::Ledger;
        let total = members.len();
        let is_member = |who: &str| members.iter().any(|it| is_called(it.name, &it.address, who));
        let follow_missing =
            follow.iter().filter(|who| public && !is_member(who)).cloned().collect();

        let names = MemberNames::of(network);
        let extend = |(member, entry): (MemberDocument, &Registered)| {
            // Only a member that has registered in the ledger has an owner. A founder's is all zeros.
            let entry = Some(entry).filter(|it| public && it.owner != PowAddress([0; 28]));
            ListedMember {
                followed: !public || is_followed(follow, member.name, &member.address),
                shown_as: names.name_or_start(member.name, &member.address),
                owner: entry.map(|it| node.ledger().registry().text_of(&it.owner)),
                reward: entry.map(|it| node.ledger().registry().text_of(&it.reward)),
                registered_ip: entry.map(|it| it.endpoint().ip).filter(|ip| !ip.is_unspecified()),
                present: None,
                blocks: None,
                slots: None,
                member,
            }
        };
        let members = members.into_iter().zip(&node.sealed_state().registry).map(extend).collect();

        MemberList {
            members,
            public,
            total,
            matching: total,
            follow_missing,
            leaving: all.leaving,
            parameters: all.parameters,
            later_parameters: all.later_parameters,
            rules: all.rules,
            own: all.own,
            others: all.others,
            requests: all.requests,
            decisions: all.decisions,
            admissions,
            leave_warning,
        }
    }

    /// The members without their figures.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &MemberDocument> + Clone {
        self.members.iter().map(|it| &it.member)
    }

    /// Adds the figures of the last 30 days. Call this before [`MemberList::select`].
    pub(crate) fn add_figures(
        &mut self,
        db: &dyn Reader,
        node: &Node,
        network: &Network,
        line: &HomeLine,
        now: Now,
    ) {
        let state = node.sealed_state();
        let from = Round(state.round.next().0.saturating_sub(PERIOD_MS / network.clock.round_ms()));
        let period = FiguresDocument::read(db, (network, state), (from, state.round));
        let figures: BTreeMap<_, _> =
            period.iter().flat_map(|it| &it.members).map(|it| (&it.address, it)).collect_tree();
        for listed in &mut self.members {
            let Some(it) = figures.get(&listed.member.address) else { continue };
            (listed.blocks, listed.slots) = (Some(it.blocks), Some(it.slots));
            listed.present = uptime_fraction(it.rounds, it.of_rounds)
                .filter(|_| listed.member.state != MemberState::New);
        }
        if !self.public {
            let since = Timestamp(now.wall.0.saturating_sub(PERIOD_MS));
            let view = OutageView::new(node, line);
            let histories = view.histories(now, state.registry.iter());
            for (listed, (_, history)) in self.members.iter_mut().zip(histories) {
                listed.present = history.tally(since, now.wall).uptime_per_mille().map(fraction);
            }
        }
    }

    /// Replaces the hashes of owners and reward addresses with what a wallet shows.
    pub(crate) fn use_coin_addresses(&mut self, book: &AddressBook) {
        for shown in self.members.iter_mut().flat_map(|it| [&mut it.owner, &mut it.reward]) {
            *shown = shown.as_deref().and_then(|hash| book.find(hash));
        }
    }

    /// Keeps the members that the query asks for, in its order.
    pub(crate) fn select(&mut self, query: &MemberQuery) {
        let MemberList { members, matching, own, .. } = self;
        let search = query.search.trim().to_lowercase();
        members.retain(|it| !query.only_followed || it.followed || it.member.address == *own);
        members.retain(|it| search.is_empty() || it.matches(&search));
        *matching = members.len();
        if let Some(order) = query.order {
            members.compact_sort_by(|a, b| order.compare(a, b));
        }
        members.drain(..query.offset.min(*matching));
        members.truncate(query.limit);
    }
}

impl ListedMember {
    /// Whether the name or any address of this member contains `search`, which is in lower case.
    fn matches(&self, search: &str) -> bool {
        let MemberDocument { address, ips, .. } = &self.member;
        let addresses = [address].into_iter().chain(&self.owner).chain(&self.reward);
        let mut texts = addresses
            .map(|it| it.to_lowercase())
            .chain([self.shown_as.to_lowercase()])
            .chain(ips.iter().map(IpAddr::to_string));
        let short = ShortForm::parse(search);
        texts
            .any(|text| text.contains(search) || short.as_ref().is_some_and(|it| it.matches(&text)))
    }
}
