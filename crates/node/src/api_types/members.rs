//! Who belongs to the network, its parameters, and what its members are deciding.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hypernode_core::contract::status::RulesStatus;
use hypernode_core::friends::admission::AdmissionProgress;
use hypernode_core::friends::join_requests::StoredJoinRequest;
use hypernode_core::node::{MemberConnectivity, Node};
use hypernode_core::rules::decisions::{Ballots, Decided, Tally, tally};
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Now;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::INVITATION_MS;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::join::JoinStage;
use hypernode_core::types::name::{self, Name};
use hypernode_core::types::network::{
    BEAT_ROUNDS, Network, Parameters, SWITCH_PARAMETER_ID, Setting, Source,
};
use hypernode_core::types::version;
use serde::{Deserialize, Serialize};

use super::attendance::Attendance;
use super::member_state::{MemberState, can_spare_any, find_heard, find_state};
use super::vote::WantedDecision;

/// More than this part of the weight must be for a decision, in percent.
const DECISION_THRESHOLD_PERCENT: u64 = 67;

/// The members that a client has asked for, and what all are deciding (`hypernode.members/1`).
///
/// [`MembersDocument::new`] is cheap, and leaves out what only a list shows. `member_list.rs` adds
/// that.
#[derive(Debug, Serialize, Deserialize)]
pub struct MembersDocument {
    pub members: Vec<MemberDocument>,
    /// Whether the members register on a ledger.
    pub public: bool,
    /// How many members there are, and how many of them match the search.
    pub total: usize,
    pub matching: usize,
    /// The names and addresses that the owner follows, and that no member has.
    pub follow_missing: Vec<String>,
    /// Voters that are no members any more, and whose votes seals still need.
    pub leaving: Vec<MemberDocument>,
    /// The network's parameters as of the newest seal.
    pub parameters: Parameters,
    /// The parameters of rules 2 that are decided, by their names.
    pub later_parameters: BTreeMap<String, u64>,
    /// Which rules apply. Null if the node does not know.
    pub rules: Option<RulesStatus>,
    /// The address of this node.
    pub own: String,
    /// Where connected members can be reached.
    pub others: Vec<HostPort>,
    /// Who wants to become a member.
    pub requests: Vec<RequestDocument>,
    /// The open decisions, oldest first.
    pub decisions: Vec<DecisionDocument>,
    #[serde(default, deserialize_with = "super::status::if_understood")]
    pub admissions: Vec<AdmissionProgress>,
    /// The warning that a drop of this node would have.
    pub leave_warning: Option<String>,
    /// What the node knows about reachability.
    pub reach: MemberConnectivity,
}

/// A member, as the newest seal has it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct MemberDocument {
    pub name: Option<Name>,
    pub address: String,
    /// Null until the chain has heard from the member for the first time.
    pub public_key: Option<PublicKey>,
    pub weight: u8,
    /// Whether the member votes on seals and decisions.
    pub votes: bool,
    pub state: MemberState,
    /// Since when the member has been away, in Unix seconds; null if it is not away.
    pub since: Option<u64>,
    /// The version of its software; null if it is not connected to this node.
    pub version: Option<String>,
    /// Its present IP addresses, as far as this node knows them.
    pub ips: Vec<IpAddr>,
    /// Null if the member has no cold key, or if this node is still fetching old records.
    pub cold_key: Option<ColdKeyDocument>,
    /// Whether the owner gets alerts about this member. Among friends, that is so for all.
    pub followed: bool,
    /// What screens call it: its name, also one that it had as a founder, or the start of its address.
    pub shown_as: String,
    /// What the member has registered on the ledger. Null among friends, for founders, and where
    /// this node knows only a hash of the coin's address.
    pub owner: Option<String>,
    pub reward: Option<String>,
    pub registered_ip: Option<IpAddr>,
    /// Among friends, the fraction of the known time in which the member was online. On a public
    /// network, the fraction of its sealed rounds in which it was heard.
    pub present: Option<f32>,
    pub blocks: Option<u64>,
    pub slots: Option<u64>,
}

/// The key with which the owner of a member can replace the key on its board.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct ColdKeyDocument {
    pub public_key: PublicKey,
    /// How many orders the member's cold keys have signed.
    pub orders: u64,
    /// The key that the members are voting into the member's place; null if there is none.
    pub wanted: Option<PublicKey>,
}

/// Somebody who has asked to join with an invitation.
#[derive(Debug, Serialize, Deserialize)]
pub struct RequestDocument {
    pub name: Name,
    pub public_key: PublicKey,
    /// The name or address of the member that invited the applicant.
    pub invited_by: String,
    /// When the request is forgotten, in Unix seconds.
    pub until: u64,
    /// Whether this node has voted to admit the applicant.
    pub voted: bool,
}

/// An open decision that has some votes, but is not carried out yet.
#[derive(Debug, Serialize, Deserialize)]
pub struct DecisionDocument {
    pub kind: String,
    /// The member (by name or address) or the parameter that the decision is about.
    pub subject: String,
    /// The name that the member would get.
    pub name: Option<Name>,
    pub weight: Option<u8>,
    /// The value that the parameter is to have.
    pub value: Option<u64>,
    /// The address of the member that has this name now, and would lose its membership.
    pub replaces: Option<String>,
    /// The names or addresses of the members that have voted for the decision.
    pub yes: Vec<String>,
    /// The weight of the votes in favour, in percent of all who may vote.
    pub percent: u64,
    /// The percentage of the weight that the decision needs.
    pub needed: u64,
    /// A warning if the decision would put sealing at risk, otherwise null.
    pub warning: Option<String>,
    /// Whether this node has voted for the decision.
    pub voted: bool,
    /// What to send in order to vote for it. Null if this node lacks the key or the parameter.
    pub decision: Option<WantedDecision>,
}

impl MembersDocument {
    /// Lists the members as of the newest seal, with the node's current view of votes and peers.
    pub(crate) fn new(node: &Node, attendance: &Attendance, now: Now) -> MembersDocument {
        let all = Vec::from_iter(&node.sealed_state().registry);
        MembersDocument::of_entries(node, attendance, &all, now)
    }

    /// Like [`MembersDocument::new`], but lists only this node, its peers, and the members with a name.
    pub(crate) fn of_few(node: &Node, attendance: &Attendance, now: Now) -> MembersDocument {
        MembersDocument::of_entries(
            node,
            attendance,
            &shortlisted_entries(node, attendance, &[]),
            now,
        )
    }

    /// Like [`MembersDocument::new`], but lists only these entries of the registry.
    pub(super) fn of_entries(
        node: &Node,
        attendance: &Attendance,
        entries: &[&Registered],
        now: Now,
    ) -> MembersDocument {
        let state = node.sealed_state();
        let network = &**node.network();
        let ballots = node.ballots(now);
        let open = tally(&ballots, &state.voters, &Decided::from(state), network);

        let declined = node.declined_applicants(now);
        let leaving = state.leaving.iter().filter(|entry| !state.is_void(&entry.address));
        let mut document = MembersDocument {
            members: describe_members(node, attendance, entries, now),
            public: network.source == Source::Ledger,
            total: state.registry.len(),
            matching: state.registry.len(),
            follow_missing: Vec::new(),
            leaving: describe_members(node, attendance, &Vec::from_iter(leaving), now),
            parameters: state.parameters,
            later_parameters: state
                .later_parameters
                .iter()
                .filter_map(|setting| Some((setting.name()?.to_owned(), setting.value)))
                .collect(),
            rules: node.rules_status(now),
            own: node.address().to_string(),
            requests: node
                .join_requests()
                .filter(|invited| !declined.contains(&invited.request.applicant))
                .map(|invited| join_request_document(invited, node, state, network))
                .collect(),
            others: node.other_hosts(),
            decisions: Vec::new(),
            admissions: Vec::new(),
            leave_warning: None,
            reach: MemberConnectivity::default(),
        };

        for tally in &open {
            let mut decision = decision_document(tally, &ballots, node, network);
            // Another member's vote must not bring back a request that this node has declined. Our
            // own vote stays listed while it can still admit the applicant, so that it can be
            // taken back.
            let declined_key = declined.iter().find(|key| {
                matches!(tally.decision, Decision::Admit { member, .. }
                    if network.address_of(key) == member)
            });
            if declined_key.is_some_and(|key| !decision.voted || has_lost_vote(node, *key, now)) {
                continue;
            }

            // A member is also removed if a newcomer takes its name.
            let removed = match tally.decision {
                Decision::Drop { member } | Decision::Void { member } => Some(member.to_string()),
                Decision::Admit { .. } | Decision::Set(_) | Decision::Unvoid { .. } => {
                    decision.replaces.clone()
                }
            };
            decision.warning = removed
                .and_then(|address| document.warn_of_removal(&address, node, attendance, now));
            document.decisions.push(decision);
        }
        document
    }

    /// Like [`MembersDocument::removal_warning`], also for a document that lists only some members.
    pub(super) fn warn_of_removal(
        &self,
        address: &str,
        node: &Node,
        attendance: &Attendance,
        now: Now,
    ) -> Option<String> {
        if self.members.len() == self.total {
            return self.removal_warning(address, !self.public);
        }

        let mut warnings = attendance.removal_warnings.borrow_mut();
        let warning = warnings.entry(address.to_owned()).or_insert_with(|| {
            let all = Vec::from_iter(&node.sealed_state().registry);
            warn_of_removal(&describe_members(node, attendance, &all, now), address, !self.public)
        });
        warning.clone()
    }

    /// A warning if a cold key could not replace this node at present.
    pub fn cold_key_warning(&self) -> Option<&'static str> {
        self.quorum_needs_this_node().then_some(
            "at present the other voters cannot seal without this board, and a cold key helps only when they can",
        )
    }

    /// Whether the voters that run could not seal without this node.
    pub(crate) fn quorum_needs_this_node(&self) -> bool {
        let voters =
            Vec::from_iter(self.members.iter().chain(&self.leaving).filter(|member| member.votes));
        let Some(indispensable) = indispensable_voters(&voters) else {
            return true;
        };
        let own = voters.iter().find(|voter| voter.address == self.own);
        own.is_some_and(|own| indispensable.contains(&name::title(own.name, &own.address)))
    }

    /// A warning if seals would be at risk without the member of this address. `is_dropped` is true
    /// if the members drop it, and false if they void its registration.
    pub fn removal_warning(&self, address: &str, is_dropped: bool) -> Option<String> {
        warn_of_removal(&self.members, address, is_dropped)
    }
}

/// Whether so many voters have declined a request to join that the rest cannot admit the applicant.
fn has_lost_vote(node: &Node, applicant: PublicKey, now: Now) -> bool {
    node.admissions(&[applicant], now).iter().any(|progress| progress.stage == JoinStage::Declined)
}

fn warn_of_removal(members: &[MemberDocument], address: &str, is_dropped: bool) -> Option<String> {
    // This predicts what `crates/core/src/rules/sealed_state_builder.rs` will do.
    let gone = members.iter().find(|member| member.address == address && member.votes)?;
    let gone = name::title(gone.name, &gone.address);
    let others = members.iter().filter(|member| {
        matches!(member.state, MemberState::Up | MemberState::Away) && member.address != address
    });
    if can_spare_any(&Vec::from_iter(others.clone().map(|member| (member.weight, member.state)))) {
        return None;
    }

    let other_voters = Vec::from_iter(others.filter(|member| member.votes));
    if other_voters.is_empty() {
        // Nobody can drop the last voter.
        return None;
    }

    if is_dropped && let Some(needed) = indispensable_voters(&other_voters) {
        if needed.is_empty() {
            return None;
        }
        return Some(format!(
            "without {gone} no voter is left to spare: no round can be sealed unless these run: {}",
            needed.join(", ")
        ));
    }
    Some(format!(
        "{gone} is still needed after this, because too few other voters run: without its node no \
         round can be sealed"
    ))
}

/// The entries of this node, its peers, the founders, other named members, and these addresses.
pub(super) fn shortlisted_entries<'a>(
    node: &'a Node,
    attendance: &Attendance,
    addresses: &[String],
) -> Vec<&'a Registered> {
    let network = node.network();
    let prefix = node.address().0[0];
    let typed = addresses.iter().filter_map(|text| Address::parse(text, prefix).ok());
    let named = node.sealed_state().registry.iter().filter(|entry| entry.name.is_some());
    let founders = network.founders.iter().map(|founder| network.address_of(&founder.public_key));
    attendance.entries_with(node, typed.chain(named.map(|entry| entry.address)).chain(founders))
}

impl DecisionDocument {
    /// Whether this drops a member who wants that.
    pub fn is_leave(&self) -> bool {
        self.kind == "drop" && self.yes.contains(&self.subject)
    }
}

/// The running voters that a quorum cannot do without, or `None` if there is no quorum even now.
fn indispensable_voters(voters: &[&MemberDocument]) -> Option<Vec<String>> {
    let total_weight = voters.iter().map(|voter| u64::from(voter.weight)).sum();
    let running = voters.iter().filter(|voter| voter.state == MemberState::Up);
    let present: u64 = running.clone().map(|voter| u64::from(voter.weight)).sum();
    if !exceeds_two_thirds(present, total_weight) {
        return None;
    }

    let needed = running
        .filter(|voter| !exceeds_two_thirds(present - u64::from(voter.weight), total_weight));
    let mut names: Vec<String> =
        needed.map(|voter| name::title(voter.name, &voter.address)).collect();
    names.sort();
    Some(names)
}

fn join_request_document(
    invited: &StoredJoinRequest,
    node: &Node,
    state: &SealedState,
    network: &Network,
) -> RequestDocument {
    let StoredJoinRequest { request, inviter, .. } = invited;
    RequestDocument {
        name: request.name,
        public_key: request.applicant,
        invited_by: name_or_address(&network.address_of(inviter), state),
        until: request.voucher.until().plus(INVITATION_MS).0 / 1000,
        voted: node.is_for_admitting(&request.applicant),
    }
}

/// The versions of the software of this node and of its peers, by address.
fn software_versions(node: &Node, now: Now) -> BTreeMap<String, String> {
    let own = (node.address().to_string(), version::text(version::OWN));
    let peers = node.peers(now).into_iter().filter_map(|peer| peer.address.zip(peer.version));
    peers.chain([own]).collect()
}

pub(super) fn describe_members(
    node: &Node,
    attendance: &Attendance,
    entries: &[&Registered],
    now: Now,
) -> Vec<MemberDocument> {
    let versions = software_versions(node, now);
    let mut members = Vec::with_capacity(entries.len());
    for entry in entries {
        let (state, since) = find_state(entry, attendance.connected.contains(&entry.address), node);
        let address = entry.address.to_string();
        members.push(MemberDocument {
            name: entry.name,
            version: versions.get(&address).cloned(),
            address,
            public_key: find_heard(&entry.address, node).map(|heard| heard.public_key),
            ips: node.ips_of(entry),
            cold_key: node.cold_key_of(&entry.address).map(|cold_key| ColdKeyDocument {
                public_key: cold_key.key,
                orders: cold_key.number,
                wanted: cold_key.wanted,
            }),
            weight: entry.weight,
            votes: attendance.is_voter(&entry.address),
            state,
            since: since.map(|since| since.0 / 1000),
            ..MemberDocument::default()
        });
    }
    members
}

fn decision_document(
    tally: &Tally,
    ballots: &Ballots,
    node: &Node,
    network: &Network,
) -> DecisionDocument {
    let state = node.sealed_state();
    let supporters = ballots.keys().filter(|key| has_voted_for(ballots, key, &tally.decision));

    let (kind, name, weight) = match tally.decision {
        Decision::Admit { member, name, weight } => {
            let is_member = state.registered(&member).is_some();
            (if is_member { "change" } else { "admit" }, Some(name), Some(weight))
        }
        Decision::Drop { .. } => ("drop", None, None),
        Decision::Set(setting) if is_upgrade(&setting, node) => ("upgrade", None, None),
        Decision::Set(_) => ("parameter", None, None),
        Decision::Void { .. } => ("void", None, None),
        Decision::Unvoid { .. } => ("unvoid", None, None),
    };

    let (subject, value) = match tally.decision {
        Decision::Admit { member, .. }
        | Decision::Drop { member }
        | Decision::Void { member }
        | Decision::Unvoid { member } => (name_or_address(&member, state), None),
        Decision::Set(setting) if setting.parameter == SWITCH_PARAMETER_ID => {
            (NEW_RULES_LABEL.to_owned(), None)
        }
        Decision::Set(setting) if is_upgrade(&setting, node) => ("rules 2".to_owned(), None),
        // A parameter of a newer version has no name here, so it is shown by its number.
        Decision::Set(setting) => match setting.name() {
            Some(name) => (name.to_owned(), Some(setting.value)),
            None => (format!("parameter {}", setting.parameter), Some(setting.value)),
        },
    };

    // Admitting a key under the name of another member replaces that member.
    let holder = state
        .registry
        .iter()
        .find(|entry| name.is_some() && entry.name == name)
        .map(|entry| entry.address);
    let replaced = holder.filter(|holder| Some(holder) != tally.decision.member());

    DecisionDocument {
        kind: kind.to_owned(),
        subject,
        name,
        weight,
        value,
        replaces: replaced.map(|address| address.to_string()),
        yes: supporters.map(|key| name_or_address(&network.address_of(key), state)).collect(),
        percent: (tally.weight * 100).checked_div(tally.total).unwrap_or(0),
        needed: DECISION_THRESHOLD_PERCENT,
        warning: None,
        voted: has_voted_for(ballots, &node.public_key(), &tally.decision),
        decision: to_wanted_decision(&tally.decision, node, network),
    }
}

fn has_voted_for(ballots: &Ballots, voter: &PublicKey, decision: &Decision) -> bool {
    ballots.get(voter).is_some_and(|votes| votes.iter().any(|vote| vote.decision == *decision))
}

fn to_wanted_decision(
    decision: &Decision,
    node: &Node,
    network: &Network,
) -> Option<WantedDecision> {
    Some(match *decision {
        Decision::Admit { member, name, weight } => {
            let members = node.sealed_state().heard.iter().map(|heard| heard.public_key);
            let mut keys =
                node.join_requests().map(|invited| invited.request.applicant).chain(members);
            let public_key = keys.find(|key| network.address_of(key) == member)?;
            WantedDecision::Admit { name, public_key, weight }
        }
        Decision::Drop { member } => WantedDecision::Drop { member: member.to_string() },
        Decision::Void { member } => WantedDecision::Void { member: member.to_string() },
        Decision::Unvoid { member } => WantedDecision::Unvoid { member: member.to_string() },
        Decision::Set(setting) if is_upgrade(&setting, node) => {
            WantedDecision::Upgrade { force: false }
        }
        Decision::Set(setting) => {
            WantedDecision::Parameter { name: setting.name()?.to_owned(), value: setting.value }
        }
    })
}

/// How the vote for the switch (§22) is shown to users.
const NEW_RULES_LABEL: &str = "the rules of version 0.3";

/// Whether `members upgrade` votes for this setting.
fn is_upgrade(setting: &Setting, node: &Node) -> bool {
    setting.parameter == SWITCH_PARAMETER_ID
        || (setting.parameter == BEAT_ROUNDS && !node.sealed_state().rule_set().has_rules_2())
}

/// How people call a member: by its name, or by its address if it has none.
fn name_or_address(address: &Address, state: &SealedState) -> String {
    name::title(state.name_of(address), &address.to_string())
}
