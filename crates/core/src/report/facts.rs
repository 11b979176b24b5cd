//! All that the health of a node depends on. `node/facts.rs` gathers it.

use super::calendar::Calendar;
use super::health::Reason;
use super::holder::HolderStatus;
use crate::coin::registry::ledger::Reorganisation;
use crate::contract::event::RestoreStage;
use crate::contract::status::Status;
use crate::friends::admission::AdmissionProgress;
use crate::homes::line::LineState;
use crate::types::clock::Height;

/// What is known about a node at one moment.
pub struct Facts {
    pub status: Status,
    /// Where a newcomer's request to join stands.
    pub admission: Option<AdmissionProgress>,
    /// `None` on a network without a ledger.
    pub holder: Option<HolderStatus>,
    pub board: BoardFacts,
    /// `None` on a network without a ledger.
    pub(crate) calendar: Option<Calendar>,
    /// Whether too few voters answer right now for a seal.
    pub(crate) lacks_quorum: bool,
    /// Whether the chain has as many unsealed blocks as it may, so that nobody forges.
    pub(crate) is_chain_full: bool,
    /// How many seals must come before the node may vote again, if it has voted on a lost chain.
    pub(crate) seals_until_vote: Option<u64>,
    pub(crate) has_only_ipv6: bool,
    /// The members that we refuse because their release is too old: each one's name and version.
    pub(crate) outdated_members: Vec<(String, u32)>,
    pub(crate) ports: PortFacts,
    /// The newest deep reorganisation that our own ledger has shown.
    pub(crate) reorganisation: Option<Reorganisation>,
    pub(crate) space: SpaceFacts,
    pub(crate) trust: TrustFacts,
    /// What a key from a backup file waits for.
    pub(crate) restore: Option<RestoreStage>,
}

/// What only the shell can know.
#[derive(Debug, Clone, Default)]
pub struct BoardFacts {
    pub line: LineState,
    /// Whether other members are expected, and none answers.
    pub is_isolated: bool,
    /// The members that do not answer although our line works.
    pub unreachable: Vec<String>,
    /// Whether the owner wants this node to be dropped, so that this is no fault.
    pub has_asked_to_leave: bool,
    /// Whether a cold key has asked the members to admit this node, so that it needs no request.
    pub is_named_by_cold_key: bool,
    /// How many monitors of an earlier board are still to be added.
    pub monitors_to_restore: usize,
    /// What is wrong with the jobs beside the core, such as key spaces and the archive.
    pub problems: Vec<Reason>,
}

/// Which open ports the members depend on. Among strangers, only the first three fields are set.
#[derive(Default)]
pub(crate) struct PortFacts {
    pub is_cut_off: bool,
    /// Whether our line works, and too few members of a large network have let us in.
    pub are_scarce: bool,
    /// Whether a single open port is left within reach in a large network. It may be ours.
    pub depend_on_one_member: bool,
    /// The members that could reach us only through an open port that is gone.
    pub stranded: Vec<String>,
    /// The other members that do not answer.
    pub silent: Vec<String>,
    /// This node and the connected members, each with whether its port is open, if that is known.
    pub states: Vec<(String, Option<bool>)>,
    pub is_own_open: bool,
    /// Whether each member has reported on its port.
    pub are_tested: bool,
    /// The members that we reach through another one.
    pub relayed: Vec<String>,
}

/// What a lack of disk space does to records.
#[derive(Default)]
pub(crate) struct SpaceFacts {
    pub is_in_reserve: bool,
    pub refused_here: Option<Writers>,
    /// Whether so many voters refuse the same as we do that such records cannot be sealed.
    pub is_own_refusal_binding: bool,
    /// The writers whose records cannot be sealed.
    pub refused_by_members: Option<Writers>,
    pub short_of_space: Vec<String>,
    pub evicted_below: Option<Height>,
}

/// How this node's trust list compares with its restarts, and with the lists of its peers.
#[derive(Default)]
pub(crate) struct TrustFacts {
    /// The number of the list in force.
    pub number: u32,
    pub division: Option<Division>,
    /// Whether the keys have signed another list with this number.
    pub has_rival: bool,
    pub has_restart_keys: bool,
    /// Whether the list names this node as a reader.
    pub is_reader: bool,
    /// Whether most connected members trust other keys, and are not merely behind.
    pub is_outnumbered: bool,
    /// Whether we are a founder or reader of a network whose file has the older form.
    pub maintains_older_form: bool,
}

/// How restarts keep a node apart from others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Division {
    /// The network goes on without this node's chain.
    LeftBehind,
    /// The node has halted over a restart, and no side has won yet.
    Halted,
    /// The node follows a restart that the trust list has voided.
    FollowsVoided,
    /// A restart counts, and no member sends the blocks that lead to it.
    LacksRestartedChain,
    /// A connected member follows a restart that the trust list has voided.
    OthersFollowVoided,
}

/// Those whose records are refused.
#[derive(PartialEq)]
pub(crate) enum Writers {
    Member(String),
    All,
}

impl Facts {
    /// The facts about a node of which only the status is known.
    pub fn of_status(status: Status) -> Facts {
        Facts {
            status,
            admission: None,
            holder: None,
            board: BoardFacts::default(),
            calendar: None,
            lacks_quorum: false,
            is_chain_full: false,
            seals_until_vote: None,
            has_only_ipv6: false,
            outdated_members: Vec::new(),
            ports: PortFacts::default(),
            reorganisation: None,
            space: SpaceFacts::default(),
            trust: TrustFacts::default(),
            restore: None,
        }
    }
}
