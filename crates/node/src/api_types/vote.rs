//! Parses and validates a client's request that this node vote for a decision.

use hypernode_core::rules::beats::Beats;
use hypernode_core::rules::decisions::Decided;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::{Name, is_called};
use hypernode_core::types::network::{BEAT_ROUNDS, Network, PACE_MS, Parameter, Setting};
use serde::{Deserialize, Serialize};

/// What a client wants this node to vote for.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BallotRequest {
    pub decision: WantedDecision,
    /// True casts the vote, and false withdraws it.
    #[serde(rename = "for", default = "default_true")]
    pub is_for: bool,
}

/// A decision as a client names it. `member` is a name or an address.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum WantedDecision {
    Admit {
        name: Name,
        public_key: PublicKey,
        weight: u8,
    },
    Drop {
        member: String,
    },
    Rename {
        member: String,
        name: Name,
    },
    Parameter {
        name: String,
        value: u64,
    },
    Void {
        member: String,
    },
    Unvoid {
        member: String,
    },
    /// The switch to rules 2. With `force` also if a member would be left behind.
    Upgrade {
        #[serde(default)]
        force: bool,
    },
}

/// Why a requested vote is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum VoteError {
    /// This is neither name nor address of a member.
    #[error("no member has the name or address {0}")]
    NoMember(String),
    /// Another member has the new name.
    #[error("another member is called {0}")]
    NameTaken(Name),
    /// The decision would change nothing.
    #[error("it is so already")]
    IsSo,
    /// Nobody who can decide would be left.
    #[error("nobody would be left who can decide anything on this network")]
    LastVoter,
    /// This version knows no such parameter.
    #[error(
        "there is no parameter {0}; there are {names}, and under rules 2 {later}",
        names = Parameter::ALL.map(Parameter::name).join(", "),
        later = Setting::OF_RULES_2.map(|(name, _)| name).join(", ")
    )]
    NoParameter(String),
    /// The parameter cannot have this value.
    #[error("{name} can be {least} to {most} on this network at present")]
    OutOfBounds { name: &'static str, least: u64, most: u64 },
    /// These members are not known to run a version with rules 2.
    #[error(
        "this node does not know that {0} has updated; after the upgrade a node that is too old stops until it is updated"
    )]
    LeftBehind(String),
    /// The parameter is one of rules 2, which do not hold yet.
    #[error("this parameter is one of rules 2, and the network has rules 1")]
    NeedsRules2,
    /// The network already has the newest rules.
    #[error("the network has the newest rules already, and there is no way back")]
    HasRules2,
}

fn default_true() -> bool {
    true
}

/// Finds the member whose name or address is `who`.
pub fn find_member<'a>(
    mut among: impl Iterator<Item = &'a Registered>,
    who: &str,
) -> Option<&'a Registered> {
    among.find(|entry| is_called(entry.name, &entry.address.to_string(), who))
}

fn require_member<'a>(state: &'a SealedState, who: &str) -> Result<&'a Registered, VoteError> {
    find_member(state.registry.iter(), who).ok_or_else(|| VoteError::NoMember(who.to_owned()))
}

impl WantedDecision {
    /// The name or address of the present member whom the decision is about.
    pub fn member_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Drop { member }
            | Self::Rename { member, .. }
            | Self::Void { member }
            | Self::Unvoid { member } => Some(member),
            Self::Admit { .. } | Self::Parameter { .. } | Self::Upgrade { .. } => None,
        }
    }
}

impl BallotRequest {
    /// Resolves the names in the request, and checks that the decision can be voted for.
    pub(crate) fn decision(
        &self,
        state: &SealedState,
        network: &Network,
    ) -> Result<Decision, VoteError> {
        let decision = match &self.decision {
            WantedDecision::Admit { name, public_key, weight } => {
                let member = network.address_of(public_key);
                Decision::Admit { member, name: *name, weight: *weight }
            }
            WantedDecision::Drop { member } => {
                Decision::Drop { member: require_member(state, member)?.address }
            }
            WantedDecision::Void { member } => {
                Decision::Void { member: require_member(state, member)?.address }
            }
            WantedDecision::Unvoid { member } => {
                Decision::Unvoid { member: require_member(state, member)?.address }
            }
            WantedDecision::Rename { member, name } => {
                let Registered { address, weight, .. } = *require_member(state, member)?;
                let mut others = state.registry.iter().filter(|entry| entry.address != address);
                if others.any(|entry| entry.name == Some(*name)) {
                    return Err(VoteError::NameTaken(*name));
                }
                Decision::Admit { member: address, name: *name, weight }
            }
            WantedDecision::Parameter { name, value } => {
                Decision::Set(parse_setting(name, *value, state, network)?)
            }
            // An upgrade is no single decision: the node stores the request and votes by itself.
            WantedDecision::Upgrade { .. } => return Err(VoteError::NeedsRules2),
        };

        // A vote may be withdrawn even if its decision is made or has become impossible.
        if !self.is_for {
            return Ok(decision);
        }
        if state.is_decided(&decision) {
            return Err(VoteError::IsSo);
        }
        if !state.can_decide(&decision, network) {
            return Err(why_impossible(&decision, state, network));
        }
        Ok(decision)
    }
}

/// Resolves a parameter's name. Seals accept any value for those of rules 2, so we check it here.
fn parse_setting(
    name: &str,
    value: u64,
    state: &SealedState,
    network: &Network,
) -> Result<Setting, VoteError> {
    if let Some(known) = Parameter::named(&name.to_ascii_lowercase()) {
        return Ok(Setting { parameter: known.number(), value });
    }

    let of_rules_2 =
        Setting::OF_RULES_2.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let (name, parameter) = of_rules_2.ok_or_else(|| VoteError::NoParameter(name.to_owned()))?;
    let (least, most) = match parameter {
        BEAT_ROUNDS => (1, Beats::rarest(network).rounds()),
        PACE_MS => (0, network.clock.slot_ms),
        _ => (0, 1),
    };
    if !state.rule_set().has_rules_2() {
        return Err(VoteError::NeedsRules2);
    }
    if !(least..=most).contains(&value) {
        return Err(VoteError::OutOfBounds { name, least, most });
    }
    Ok(Setting { parameter, value })
}

/// Why members cannot carry out a decision.
fn why_impossible(decision: &Decision, state: &SealedState, network: &Network) -> VoteError {
    if let Decision::Set(setting) = decision
        && let Some(parameter) = Parameter::of(setting.parameter)
    {
        let (least, most) = Decided::from(state).range(parameter, network).into_inner();
        return VoteError::OutOfBounds { name: parameter.name(), least, most };
    }
    VoteError::LastVoter
}

impl VoteError {
    /// The error's machine-readable code in the API.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            VoteError::NoMember(_) => "no_member",
            VoteError::NameTaken(_) => "name_taken",
            VoteError::IsSo | VoteError::HasRules2 => "is_so",
            VoteError::LastVoter => "last_voter",
            VoteError::NoParameter(_) => "no_parameter",
            VoteError::OutOfBounds { .. } => "out_of_bounds",
            VoteError::LeftBehind(_) => "left_behind",
            VoteError::NeedsRules2 => "needs_rules_2",
        }
    }
}
