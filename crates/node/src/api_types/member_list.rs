//! The list of members with their figures, as a client has searched and sorted it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::str::FromStr;

use hypernode_core::contract::tables::DbView;
use hypernode_core::homes::line::HomeLine;
use hypernode_core::node::{Node, OutageView};
use hypernode_core::types::clock::{DAY_MS, Now, Round, Timestamp};
use hypernode_core::types::name::{Name, is_called};
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::pow::PowAddress;
use hypernode_rewards::figures::FiguresDocument;
use hypernode_units::short_form::ShortForm;

use super::attendance::Attendance;
use super::member_state::MemberState;
use super::members::{MemberDocument, MembersDocument, shortlisted_entries};
use super::names::MemberNames;
use super::outages::fraction;
use super::presence::uptime_fraction;
use super::vote::WantedDecision;
use super::wallet::AddressBook;
use crate::settings::followed::is_followed;

/// The time that the figures cover.
const PERIOD_MS: u64 = 30 * DAY_MS;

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
pub enum MemberOrder {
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
    fn compare(self, a: &MemberDocument, b: &MemberDocument) -> Ordering {
        let ordering = match self {
            MemberOrder::Name => Ordering::Equal,
            MemberOrder::Weight => b.weight.cmp(&a.weight),
            MemberOrder::State => state_rank(a.state).cmp(&state_rank(b.state)),
            MemberOrder::Since => b.since.cmp(&a.since),
            MemberOrder::Present => b.present.partial_cmp(&a.present).unwrap_or(Ordering::Equal),
            MemberOrder::Blocks => b.blocks.cmp(&a.blocks),
        };
        ordering.then_with(|| name_order(a).cmp(&name_order(b)))
    }
}

fn state_rank(state: MemberState) -> u8 {
    match state {
        MemberState::Up => 0,
        MemberState::Away => 1,
        MemberState::New => 2,
        MemberState::Void => 3,
    }
}

/// Sorts the members that have a name first, by that name, and the others by their address.
fn name_order(member: &MemberDocument) -> (bool, Option<Name>, &str) {
    (member.name.is_none(), member.name, &member.address)
}

impl MembersDocument {
    /// The members in the order of the registry, with all that a list shows except their figures. It
    /// may leave out those that the query does not ask for.
    pub(crate) fn with_details(
        node: &Node,
        attendance: &Attendance,
        line: &HomeLine,
        (query, follow): (&MemberQuery, &[String]),
        now: Now,
    ) -> MembersDocument {
        let network = &**node.network();
        let public = network.source == Source::Ledger;
        let entries = if public && query.only_followed {
            shortlisted_entries(node, attendance, follow)
        } else {
            Vec::from_iter(&node.sealed_state().registry)
        };
        let mut list = MembersDocument::of_entries(node, attendance, &entries, now);

        // Newcomers are those who have asked to join, and those whose admission somebody has voted for.
        let mut keys: BTreeSet<_> =
            list.requests.iter().map(|request| request.public_key).collect();
        for open in &list.decisions {
            if open.kind == "admit"
                && let Some(WantedDecision::Admit { public_key, .. }) = open.decision
            {
                keys.insert(public_key);
            }
        }
        if !keys.is_empty() {
            list.admissions = node.admissions(&Vec::from_iter(keys), now);
        }

        if !attendance.is_own_node_spare {
            list.leave_warning = list.warn_of_removal(&list.own, node, attendance, now);
        }
        list.reach = OutageView::new(node, line).connectivity(now);
        if public {
            for who in follow {
                if !list.members.iter().any(|member| is_called(member.name, &member.address, who)) {
                    list.follow_missing.push(who.clone());
                }
            }
        }

        let names = MemberNames::of(network);
        for member in list.members.iter_mut().chain(&mut list.leaving) {
            member.followed = !public || is_followed(follow, member.name, &member.address);
            member.shown_as = names.name_or_start(member.name, &member.address);
        }

        // Only a member that has registered in the ledger has an owner. A founder's is all zeros.
        for (member, entry) in list.members.iter_mut().zip(entries) {
            if !public || entry.owner == PowAddress([0; 28]) {
                continue;
            }
            member.owner = Some(node.ledger().registry().text_of(&entry.owner));
            member.reward = Some(node.ledger().registry().text_of(&entry.reward));
            member.registered_ip = Some(entry.endpoint().ip).filter(|ip| !ip.is_unspecified());
        }
        list
    }

    /// Adds the figures of the last 30 days. Call this before [`MembersDocument::select`].
    pub(crate) fn add_figures(
        &mut self,
        db: &dyn DbView,
        node: &Node,
        network: &Network,
        line: &HomeLine,
        now: Now,
    ) {
        let state = node.sealed_state();
        let from = Round(state.round.next().0.saturating_sub(PERIOD_MS / network.clock.round_ms()));
        let period = FiguresDocument::read(db, (network, state), (from, state.round));
        let all_figures = period.iter().flat_map(|period| &period.members);
        let by_address: BTreeMap<_, _> =
            all_figures.map(|figures| (&figures.address, figures)).collect();
        for listed in &mut self.members {
            let Some(figures) = by_address.get(&listed.address) else { continue };
            listed.blocks = Some(figures.blocks);
            listed.slots = Some(figures.slots);
            listed.present = if listed.state == MemberState::New {
                None
            } else {
                uptime_fraction(figures.rounds, figures.of_rounds)
            };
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
        for member in &mut self.members {
            member.owner = member.owner.as_deref().and_then(|hash| book.find(hash));
            member.reward = member.reward.as_deref().and_then(|hash| book.find(hash));
        }
    }

    /// Keeps the members that the query asks for, in its order.
    pub(crate) fn select(&mut self, query: &MemberQuery) {
        let MembersDocument { members, matching, own, .. } = self;
        let search = query.search.trim().to_lowercase();
        members.retain(|member| !query.only_followed || member.followed || member.address == *own);
        members.retain(|member| search.is_empty() || member.matches(&search));
        *matching = members.len();
        if let Some(order) = query.order {
            members.sort_by(|a, b| order.compare(a, b));
        }
        members.drain(..query.offset.min(*matching));
        members.truncate(query.limit);
    }
}

impl MemberDocument {
    /// Whether the name or any address of this member contains `search`, which is in lower case.
    fn matches(&self, search: &str) -> bool {
        let MemberDocument { address, ips, .. } = self;
        let addresses = [address].into_iter().chain(&self.owner).chain(&self.reward);
        let mut texts = addresses
            .map(|address| address.to_lowercase())
            .chain([self.shown_as.to_lowercase()])
            .chain(ips.iter().map(IpAddr::to_string));
        let short = ShortForm::parse(search);
        texts.any(|text| {
            text.contains(search) || short.as_ref().is_some_and(|short| short.matches(&text))
        })
    }
}
