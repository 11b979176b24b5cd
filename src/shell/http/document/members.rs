//! Who belongs to the network, its parameters, and what its members are deciding.

use super::vote::WantedDecision;
use std::collections::BTreeMap;
use std::net::IpAddr;

use hypernode_core::contract::status::RulesStatus;
use hypernode_core::membership::join_requests::Invited;
use hypernode_core::node::Node;
use hypernode_core::rules::beats::Beats;
use hypernode_core::rules::decisions::{Ballots, Decided, Tally, tally};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Now, Round};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::INVITATION_MS;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::{self, Name};
use hypernode_core::types::network::Source;
use hypernode_core::types::network::{BEAT_ROUNDS, Network, Parameters, SWITCH, Setting};
use hypernode_core::types::version;
use serde::{Deserialize, Serialize};

/// More than this part of the weight must be for a decision, in percent.
const NEEDED_PERCENT: u64 = 67;
/// By the chain, a member is up when it was heard in so many of the rounds before the newest seal: a heartbeat may come late. What was
/// heard since, only the next seal shows. While none comes, nobody becomes away for it.
const UP_ROUNDS: u64 = 2;

/// `hypernode.members/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct MembersDocument {
    pub members: Vec<MemberDocument>,
    /// Voters that are no members any more, and whose votes seals still need.
    #[serde(default)]
    pub leaving: Vec<MemberDocument>,
    /// Those in force since the newest seal.
    pub parameters: Parameters,
    /// The parameters of rules 2 that are decided, by their names.
    #[serde(default)]
    pub later_parameters: BTreeMap<String, u64>,
    /// Null if the node does not know it, or is of a version that does not tell it.
    #[serde(default)]
    pub rules: Option<RulesStatus>,
    /// The address of this node.
    pub own: String,
    /// Where connected members can be reached.
    #[serde(default)]
    pub others: Vec<HostPort>,
    /// Who wants to become a member.
    pub requests: Vec<RequestDocument>,
    /// The one that has been open for the longest time first.
    pub decisions: Vec<DecisionDocument>,
}

/// A member, as the newest seal has it.
#[derive(Debug, Serialize, Deserialize)]
pub struct MemberDocument {
    pub name: Option<Name>,
    pub address: String,
    /// Null until it was heard.
    pub public_key: Option<PublicKey>,
    pub weight: u8,
    /// Whether it votes on seals and decisions.
    pub votes: bool,
    pub state: MemberState,
    /// Since when it is away, in Unix seconds. Null if it is not away.
    pub since: Option<u64>,
    /// The version of its software; null if it is not connected to this node.
    pub version: Option<String>,
    /// Its present IP addresses, as far as this node knows them.
    #[serde(default)]
    pub ips: Vec<IpAddr>,
    /// Null if it has none, or if this node is still fetching old records.
    #[serde(default)]
    pub cold_key: Option<ColdKeyDocument>,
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
    /// Name or address of the member who has invited him.
    pub invited_by: String,
    /// When the request is forgotten, in Unix seconds.
    pub until: u64,
    /// Whether this node has voted for him.
    #[serde(default)]
    pub voted: bool,
}

/// Whether a member is there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    /// Nobody has heard of it yet.
    New,
    Up,
    /// It is not up, or this node cannot tell. `reach.unknown` names the members of the second kind.
    Away,
    /// The members have voided it.
    Void,
}

/// A decision that some members are for.
#[derive(Debug, Serialize, Deserialize)]
pub struct DecisionDocument {
    pub kind: String,
    /// Name or address of the member that it is about, or name of the parameter.
    pub subject: String,
    /// The name that it is to have, and the weight.
    pub name: Option<Name>,
    pub weight: Option<u8>,
    /// The value that the parameter is to have.
    #[serde(default)]
    pub value: Option<u64>,
    /// The address of who has that name now, and would be no member any more.
    pub replaces: Option<String>,
    /// Names or addresses of those who are for it.
    pub yes: Vec<String>,
    /// Their part of the weight of all who decide.
    pub percent: u64,
    /// What part it needs.
    pub needed: u64,
    /// Null unless seals would be at risk after it.
    #[serde(default)]
    pub warning: Option<String>,
    /// Whether this node is for it.
    #[serde(default)]
    pub voted: bool,
    /// As a vote names it. Null if this node does not know the key or the parameter.
    #[serde(default)]
    pub decision: Option<WantedDecision>,
}

impl MembersDocument {
    /// What a node knows.
    pub fn new(node: &Node, network: &Network, now: Now) -> MembersDocument {
        let state = node.sealed_state();
        let ballots = node.ballots(now);
        let open = tally(&ballots, &state.voters, &Decided::from(state), network);
        let versions = versions(node, now);
        let listed = |hn| member(hn, &versions, node, network);
        let leaving = state.leaving.iter().filter(|hn| !state.is_void(&hn.address));
        let mut document = MembersDocument {
            members: state.registry.iter().map(listed).collect(),
            leaving: leaving.map(listed).collect(),
            parameters: state.parameters,
            later_parameters: state
                .later_parameters
                .iter()
                .filter_map(|it| Some((it.name()?.to_owned(), it.value)))
                .collect(),
            rules: node.rules_status(now),
            own: node.address().to_string(),
            requests: node.join_requests().map(|it| request(it, node, state, network)).collect(),
            others: node.other_hosts(),
            decisions: Vec::new(),
        };
        for tally in &open {
            let mut open = decision(tally, &ballots, node, network);
            let lost = match tally.decision {
                Decision::Drop { member } | Decision::Void { member } => Some(member.to_string()),
                Decision::Admit { .. } | Decision::Set(_) | Decision::Unvoid { .. } => {
                    open.replaces.clone()
                }
            };
            open.warning =
                lost.and_then(|it| document.warning(&it, network.source == Source::Members));
            document.decisions.push(open);
        }
        document
    }
}

fn request(
    invited: &Invited,
    node: &Node,
    state: &SealedState,
    network: &Network,
) -> RequestDocument {
    let Invited { request, inviter, .. } = invited;
    RequestDocument {
        name: request.name,
        public_key: request.applicant,
        invited_by: title(&network.address_of(inviter), state),
        until: request.voucher.until().plus(INVITATION_MS).0 / 1000,
        voted: node.is_for_admitting(&request.applicant),
    }
}

/// The versions of the software of this node and of its peers, by address.
fn versions(node: &Node, now: Now) -> BTreeMap<String, String> {
    let own = (node.address().to_string(), version::text(version::OWN));
    let peers = node.peers(now).into_iter().filter_map(|peer| peer.address.zip(peer.version));
    peers.chain([own]).collect()
}

fn member(
    hn: &Registered,
    versions: &BTreeMap<String, String>,
    node: &Node,
    network: &Network,
) -> MemberDocument {
    let (state, presence) = (node.sealed_state(), node.presence());
    let heard = state.heard.iter().find(|heard| heard.address == hn.address);
    let end_of = |round: Round| network.clock.end_of_forging(round);
    // Connections tell it sooner than blocks. Of members that were away when this node started, only blocks tell.
    let since = heard.and_then(|heard| {
        let (last, key) = (end_of(heard.last_round), &heard.public_key);
        let is_silent = Beats::of(state, network).from(heard.last_round.next()).0 + UP_ROUNDS - 1
            <= state.round.0;
        // A sign of life counts as long as a block would, or while the connection lasts.
        let is_connected = versions.contains_key(&hn.address.to_string());
        let lately = end_of(Round(state.round.0.saturating_sub(UP_ROUNDS - 1)));
        let is_seen =
            presence.seen_at(key).is_some_and(|at| at > last && (is_connected || at > lately));
        presence.not_up_since(key).or(Some(last).filter(|_| is_silent && !is_seen))
    });
    // A voter that was not heard for long keeps its vote while the others could not do without it.
    let is_it = |key: &PublicKey| {
        heard.map_or_else(|| network.address_of(key) == hn.address, |it| it.public_key == *key)
    };
    let address = hn.address.to_string();
    MemberDocument {
        name: hn.name,
        version: versions.get(&address).cloned(),
        address,
        public_key: heard.map(|heard| heard.public_key),
        ips: node.ips_of(hn),
        cold_key: node.cold_key_of(&hn.address).map(|it| ColdKeyDocument {
            public_key: it.key,
            orders: it.number,
            wanted: it.wanted,
        }),
        weight: hn.weight,
        votes: state.voters.iter().any(|voter| is_it(&voter.public_key)),
        state: match heard {
            _ if state.is_void(&hn.address) => MemberState::Void,
            // The state forgets when those were heard who are long away, or gone by a listed checkpoint.
            None if state.figures.of(&hn.address).is_some_and(|it| it.rounds > 0) => {
                MemberState::Away
            }
            None => MemberState::New,
            Some(_) if since.is_none() => MemberState::Up,
            Some(_) => MemberState::Away,
        },
        since: since.map(|since| since.0 / 1000),
    }
}

fn decision(tally: &Tally, ballots: &Ballots, node: &Node, network: &Network) -> DecisionDocument {
    let state = node.sealed_state();
    let is_for = |key: &&PublicKey| {
        ballots.get(*key).is_some_and(|it| it.iter().any(|it| it.decision == tally.decision))
    };
    let address = |key: &PublicKey| title(&network.address_of(key), state);
    let (kind, name, weight) = match tally.decision {
        Decision::Admit { member, name, weight } => {
            let is_member = state.registered(&member).is_some();
            (if is_member { "change" } else { "admit" }, Some(name), Some(weight))
        }
        Decision::Drop { .. } => ("drop", None, None),
        Decision::Set(setting) if is_switch(&setting, node) => ("upgrade", None, None),
        Decision::Set(_) => ("parameter", None, None),
        Decision::Void { .. } => ("void", None, None),
        Decision::Unvoid { .. } => ("unvoid", None, None),
    };
    let (subject, value) = match tally.decision {
        Decision::Admit { member, .. }
        | Decision::Drop { member }
        | Decision::Void { member }
        | Decision::Unvoid { member } => (title(&member, state), None),
        Decision::Set(setting) if setting.parameter == SWITCH => (NEW_RULES.to_owned(), None),
        Decision::Set(setting) if is_switch(&setting, node) => ("rules 2".to_owned(), None),
        // Only a newer version has the name of an unknown one.
        Decision::Set(setting) => match setting.name() {
            Some(name) => (name.to_owned(), Some(setting.value)),
            None => (format!("parameter {}", setting.parameter), Some(setting.value)),
        },
    };
    let has_name = |hn: &&Registered| name.is_some() && hn.name == name;
    let holder = state.registry.iter().find(has_name).map(|hn| hn.address);
    let replaced = holder.filter(|holder| Some(holder) != tally.decision.member());
    DecisionDocument {
        kind: kind.to_owned(),
        subject,
        name,
        weight,
        value,
        replaces: replaced.map(|address| address.to_string()),
        yes: ballots.keys().filter(is_for).map(address).collect(),
        percent: (tally.weight * 100).checked_div(tally.total).unwrap_or(0),
        needed: NEEDED_PERCENT,
        warning: None,
        voted: is_for(&&node.public_key()),
        decision: wanted(&tally.decision, node, network),
    }
}

fn wanted(decision: &Decision, node: &Node, network: &Network) -> Option<WantedDecision> {
    Some(match *decision {
        Decision::Admit { member, name, weight } => {
            let members = node.sealed_state().heard.iter().map(|heard| heard.public_key);
            let mut keys = node.join_requests().map(|it| it.request.applicant).chain(members);
            let public_key = keys.find(|key| network.address_of(key) == member)?;
            WantedDecision::Admit { name, public_key, weight }
        }
        Decision::Drop { member } => WantedDecision::Drop { member: member.to_string() },
        Decision::Void { member } => WantedDecision::Void { member: member.to_string() },
        Decision::Unvoid { member } => WantedDecision::Unvoid { member: member.to_string() },
        Decision::Set(setting) if is_switch(&setting, node) => {
            WantedDecision::Upgrade { force: false }
        }
        Decision::Set(setting) => {
            WantedDecision::Parameter { name: setting.name()?.to_owned(), value: setting.value }
        }
    })
}

/// What people call the switch.
const NEW_RULES: &str = "the rules of version 0.3";

/// Whether `members upgrade` votes for this setting.
fn is_switch(setting: &Setting, node: &Node) -> bool {
    setting.parameter == SWITCH
        || setting.parameter == BEAT_ROUNDS && !node.sealed_state().has_rules_2()
}

/// How people call a member: by its name, or by its address if it has none.
fn title(address: &Address, state: &SealedState) -> String {
    name::title(state.name_of(address), &address.to_string())
}
