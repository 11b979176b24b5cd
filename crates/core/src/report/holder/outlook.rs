//! The node's next turn, the age of the ledger, and how near the network is to a standstill.

use serde::{Deserialize, Serialize};

use super::{AnswerSource, HolderInputs};
use crate::contract::status::LedgerState;
use crate::report::ages::{SEAL_OVERDUE_ROUNDS, seal_age};
use crate::types::address::Address;
use crate::types::clock::{Round, SealIndex, Slot, Timestamp, words};

/// The margin is thin when less than this part of the voters' weight may still fail.
const THIN_MARGIN_PERCENT: u64 = 10;

/// When this node forges.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// The start of its next slot. Slots are drawn only for this round and the next.
    pub at: Option<Timestamp>,
    pub round: Option<Round>,
    pub slot: Option<Slot>,
    /// The average time between its slots, by its part of the active weight.
    pub every_ms: Option<u64>,
    pub last_block_at: Option<Timestamp>,
    /// How many of its blocks were sealed since it became a member.
    pub blocks: u64,
    pub message: String,
}

const STALE_LEDGER_ADVICE: &str = "Check that the PoW node runs and is in sync. If the service \
    hypernode-follow writes the ledger, check that too.";

/// The newest block of the node's own ledger, or else of its readers' ledgers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerFreshness {
    pub source: AnswerSource,
    pub height: Option<u64>,
    pub mined_at: Option<Timestamp>,
    /// Whether the ledger is readable and still growing.
    pub fresh: Option<bool>,
    pub message: String,
}

/// How much of the voters' weight may still fail before seals stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumMargin {
    pub state: QuorumState,
    /// The weight of all voters.
    pub weight: u64,
    /// The weight of the voters that were heard in the last two sealed rounds or since, and are not
    /// known to have gone or to be mute. Null unless seals arrive.
    pub heard_weight: Option<u64>,
    pub spare_weight: Option<u64>,
    pub voters: u64,
    pub heard_voters: Option<u64>,
    /// How many more members of weight 1 must run before newcomers get a vote, or those who have
    /// left lose theirs. Null if nobody waits for that.
    pub missing_weight: Option<u64>,
    pub message: String,
}

/// How near the network is to a standstill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuorumState {
    Safe,
    /// The loss of one voter, or of a tenth of the weight, could stop seals.
    Thin,
    Stalled,
    /// This node does not see what the network does.
    Unknown,
}

impl LedgerFreshness {
    fn without_tip(source: AnswerSource, fresh: Option<bool>, message: String) -> LedgerFreshness {
        LedgerFreshness { source, height: None, mined_at: None, fresh, message }
    }
}

impl HolderInputs<'_> {
    pub(super) fn is_seal_overdue(&self) -> bool {
        seal_age(self.status) >= Some(SEAL_OVERDUE_ROUNDS)
    }

    /// With how many tickets a member takes part in the draw of the slots of this round.
    fn tickets_of(&self, address: &Address, round: Round) -> u64 {
        let state = self.state;
        let is_drawn = state.active_at(address).is_some()
            && !state.is_penalised(address, round)
            && !state.is_void(address);
        if !is_drawn {
            return 0;
        }
        state.member(address).map_or(0, |entry| u64::from(entry.weight))
    }

    pub(super) fn turn(&self) -> Turn {
        let HolderInputs { state, status, address, .. } = self;
        let clock = &self.network.clock;
        let duties = &status.duties;
        let round = status.round.unwrap_or_default();
        let all_tickets = *self.counts.tickets.get((self.seal, round), || {
            state.active().map(|member| self.tickets_of(&member.address, round)).sum()
        });
        let own_tickets = self.tickets_of(address, round);
        let every_ms =
            (all_tickets * clock.round_ms()).checked_div(own_tickets * u64::from(clock.slots));

        let next = if self.is_catching_up() || self.is_chain_full { None } else { duties.next };
        let mut message = if let Some(next) = next {
            let wait_ms = next.starts_at.since(status.time).max(1_000);
            format!("Its next turn is in {}.", words(wait_ms))
        } else if self.is_catching_up() {
            "Its turns are known once it has caught up.".to_owned()
        } else if self.is_chain_full {
            "Nobody has a turn until seals go on.".to_owned()
        } else if state.is_penalised(address, round) {
            "It gets no turns for now, because its key has signed twice.".to_owned()
        } else if every_ms.is_some() {
            "It has no more turns in this round or the next.".to_owned()
        } else {
            "Only active members get turns.".to_owned()
        };
        if let Some(every_ms) = every_ms {
            message += &format!(" On average it has one every {}.", words(every_ms));
        }

        let last_block = duties.recent.iter().rfind(|duty| duty.forged.is_some());
        Turn {
            at: next.map(|duty| duty.starts_at),
            round: next.map(|duty| duty.round),
            slot: next.map(|duty| duty.slot),
            every_ms,
            last_block_at: last_block.map(|duty| clock.start_of(duty.round, duty.slot)),
            blocks: state.figures.of(address).map_or(0, |figures| figures.blocks),
            message,
        }
    }

    pub(super) fn ledger_freshness(&self) -> LedgerFreshness {
        if let Some(message) = self.own_ledger_fault() {
            return LedgerFreshness::without_tip(AnswerSource::Ledger, Some(false), message);
        }

        let (source, tip, fresh) = match (self.own_tip, &self.view) {
            (Some(tip), _) => (AnswerSource::Ledger, tip, self.is_own_ledger_fresh),
            (None, Some(view)) => (AnswerSource::Readers, view.report.tip, view.is_fresh),
            (None, None) => {
                return LedgerFreshness::without_tip(AnswerSource::None, None, self.why_no_view());
            }
        };

        let (whose, advice) = match source {
            AnswerSource::Readers => {
                ("The readers' ledger", "Nobody can register or leave meanwhile.")
            }
            _ => ("The ledger", STALE_LEDGER_ADVICE),
        };
        let age = tip.describe_age(self.status.time);
        let message = match fresh {
            Some(true) => format!("{whose} is fresh: {age}."),
            Some(false) => {
                format!("{whose} is stale: {age}. {advice}")
            }
            None => format!("{whose} may have stopped growing: {age}."),
        };

        LedgerFreshness {
            source,
            height: Some(tip.height),
            mined_at: Some(tip.mined_at),
            fresh,
            message,
        }
    }

    /// Why neither our own ledger nor the readers tell us anything.
    pub(super) fn why_no_view(&self) -> String {
        if self.own_ledger_fault().is_some() {
            return "This node cannot read its ledger.".to_owned();
        }

        let (answering, all) = self.answering_readers;
        match self.status.ledger.as_ref().map(|ledger| ledger.state) {
            Some(LedgerState::Reading | LedgerState::Fault) => {
                "This node is still reading its ledger.".to_owned()
            }
            Some(LedgerState::Following) => "This node's ledger has no mined blocks.".to_owned(),
            _ if all == 0 => "This node has no ledger, and no readers to ask.".to_owned(),
            _ if answering > all / 2 => "The readers of the ledger differ.".to_owned(),
            _ => format!("Too few readers of the ledger answer: {answering} of {all}."),
        }
    }

    fn own_ledger_fault(&self) -> Option<String> {
        let ledger = self.status.ledger.as_ref()?;
        if ledger.code.as_deref() == Some("locked") {
            return None;
        }
        let why = ledger.message.as_ref()?;
        let action = ledger.action.as_ref()?;
        Some(format!("The ledger cannot be read: {why}; {action}."))
    }

    pub(super) fn quorum_margin(&self) -> QuorumMargin {
        let status = self.status;
        let voters = &self.state.voters;
        let turnout = self.turnout();
        let weight = turnout.weight;
        let missing_weight = turnout.missing_weight;
        let margin = |state, message: &str| QuorumMargin {
            state,
            weight,
            heard_weight: None,
            spare_weight: None,
            voters: voters.len() as u64,
            heard_voters: None,
            missing_weight,
            message: message.to_owned(),
        };

        let is_alone = status.peers.masternodes == 0 && status.peers.to_dial > 0;
        if is_alone || self.is_catching_up() || status.halt.is_some() {
            return margin(QuorumState::Unknown, "This node cannot see the voters at present.");
        }
        let open = status.seal.open.as_ref();
        let lacks_votes = status.masternode
            && open.is_some_and(|open| open.late && open.voted_percent < open.needed_percent);
        if self.is_seal_overdue() || lacks_votes {
            let message = "No seals are arriving, so no shares are credited for now.";
            return margin(QuorumState::Stalled, message);
        }
        if status.seal.adopted == SealIndex::GENESIS {
            return margin(QuorumState::Unknown, "No round is sealed yet.");
        }

        let running = self.running_voters(&turnout);
        let heard_weight = running.weight;
        let needed_weight = 2 * weight / 3 + 1;
        let spare = heard_weight.saturating_sub(needed_weight);
        let can_one_stop_seals = running.heaviest > spare;
        let is_thin = can_one_stop_seals || 100 * spare < THIN_MARGIN_PERCENT * weight;

        let outlook = match spare {
            0 => "Seals and rewards can stop with the next one that fails.".to_owned(),
            _ => format!(
                "Seals need a weight of {needed_weight}, and those voters have {heard_weight}."
            ),
        };
        let mute = match running.mute {
            0 => String::new(),
            1 => " One more runs, but does not vote.".to_owned(),
            count => format!(" {count} more run, but do not vote."),
        };
        let message = format!(
            "{} of {} voters were heard lately.{mute} {outlook}{}",
            running.count,
            voters.len(),
            describe_missing_weight(missing_weight)
        );

        QuorumMargin {
            heard_weight: Some(heard_weight),
            spare_weight: Some(spare),
            heard_voters: Some(running.count),
            ..margin(if is_thin { QuorumState::Thin } else { QuorumState::Safe }, &message)
        }
    }

    pub(super) fn missing_weight_text(&self) -> String {
        describe_missing_weight(self.turnout().missing_weight)
    }
}

/// A sentence to append if the voters cannot change for lack of weight. It begins with a space.
fn describe_missing_weight(missing: Option<u64>) -> String {
    let members = match missing {
        None => return String::new(),
        Some(1) => "one more member of weight 1 runs".to_owned(),
        Some(weight) => format!("{weight} more members of weight 1 run"),
    };
    format!(" Nobody gains or loses a vote until {members}.")
}
