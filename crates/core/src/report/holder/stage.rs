//! Where a registration stands, why, and what happens next.
//!
//! The sealed state says what is in force, and outranks everything else. The ledger is a round or
//! two ahead of it, so it says what is coming, and it knows the causes. But a ledger may also be
//! behind, so what it lacks proves something only if it is fresh.

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use super::{AnswerSource, HolderInputs, NETWORK_IS_FULL};
use crate::contract::status::{SignProtection, Standing};
use crate::report::held_back::is_held_back;
use crate::types::checkpoint::{REGISTRY_MAX, Registered};
use crate::types::clock::{Round, SealIndex, Timestamp, words};
use crate::types::message::inquiry::{EndCause, Ending, Facts, RefusedRow};
use crate::types::pow::{RegistryRequestKind, coins};
use crate::types::text::plain;

/// Blocks take a newcomer's heartbeats from this many rounds after the seal that admits it (§6).
const NEWCOMER_ROUNDS: u64 = 2;

/// The stages of a registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// No seal has the node, and no ledger can be asked.
    Unknown,
    NotSent,
    Refused,
    /// The ledger has the registration, and no seal has it yet.
    Seen,
    /// A seal has the registration, but no recent heartbeat of the node.
    Counted,
    Active,
    /// The registration is over, and the node is still a member.
    Ending,
    Ended,
    /// The node is a member by the network file alone.
    Founder,
}

/// Where the registration of this node stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrationStatus {
    pub stage: Stage,
    pub title: String,
    pub message: String,
    /// What happens next, or what the owner should do.
    pub next: Option<String>,
    /// About when `next` happens.
    pub next_at: Option<Timestamp>,
    /// The code of the reason for a refusal or an end, or `registry_full`.
    pub cause: Option<String>,
    /// The block of the ledger that has led to this stage.
    pub height: Option<u64>,
    /// How many coins of the collateral were missing in that block.
    pub missing: Option<String>,
    /// The data of a refused row. Anybody may have written it.
    pub data: Option<String>,
    /// Whether the node votes on the next seal.
    pub voting: bool,
    pub source: AnswerSource,
    /// What is registered, or was last.
    pub entry: Option<RegisteredEntry>,
}

/// A registration, with its addresses as the wallet writes them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisteredEntry {
    pub owner: String,
    pub reward: String,
    pub ip: Ipv4Addr,
    pub port: u16,
    pub weight: u8,
}

impl Stage {
    /// All stages, each with its name in JSON.
    pub const ALL: &[(Stage, &str)] = &[
        (Stage::Unknown, "unknown"),
        (Stage::NotSent, "not_sent"),
        (Stage::Refused, "refused"),
        (Stage::Seen, "seen"),
        (Stage::Counted, "counted"),
        (Stage::Active, "active"),
        (Stage::Ending, "ending"),
        (Stage::Ended, "ended"),
        (Stage::Founder, "founder"),
    ];

    fn title(self) -> &'static str {
        match self {
            Stage::Unknown => "Registration unknown",
            Stage::NotSent => "Not registered",
            Stage::Refused => "Registration refused",
            Stage::Seen => "Registration seen",
            Stage::Counted => "Waiting for a heartbeat",
            Stage::Active => "Active",
            Stage::Ending => "Registration ending",
            Stage::Ended => "Registration ended",
            Stage::Founder => "Founder, not registered",
        }
    }
}

impl RegistrationStatus {
    /// The message, followed by what happens next.
    pub fn text(&self) -> String {
        match &self.next {
            Some(next) => format!("{} {next}", self.message),
            None => self.message.clone(),
        }
    }

    fn with_next(self, next: impl Into<String>, next_at: Option<Timestamp>) -> Self {
        RegistrationStatus { next: Some(next.into()), next_at, ..self }
    }

    fn with_cause(self, cause: &str) -> Self {
        RegistrationStatus { cause: Some(cause.to_owned()), ..self }
    }
}

impl HolderInputs<'_> {
    pub(super) fn registration(&self) -> RegistrationStatus {
        let mut answer = if self.state.is_void(&self.address) {
            self.voided()
        } else if let Some(sealed) = self.sealed_entry() {
            self.in_force(sealed)
        } else {
            self.not_in_force()
        };

        let is_by_seal = answer.source == AnswerSource::Seal;
        if is_by_seal && self.is_seal_overdue() && self.status.seal.index > SealIndex::GENESIS {
            let sealed_at = self.network.clock.end_of_forging(self.state.round);
            let age = words(self.status.time.since(sealed_at));
            answer.message += &format!(" This rests on a seal that is {age} old.");
        } else if !is_by_seal && self.is_view_stale() {
            answer.message += " The ledger is stale, so newer transactions may be missing.";
        }
        answer
    }

    /// The answer while the newest seal has our registration.
    fn in_force(&self, sealed: &Registered) -> RegistrationStatus {
        if let Some(view) = &self.view
            && view.report.facts.entry.is_none()
            && view.report.tip.height >= sealed.since
        {
            let ending =
                view.report.facts.ending.as_ref().filter(|ending| ending.height >= sealed.since);
            if ending.is_some() || view.is_fresh == Some(true) {
                return self.over(ending, Some(sealed));
            }
        }

        let answer = match self.state.active_at(&self.address) {
            Some(_) => self.active(sealed),
            None => self.counted(sealed),
        };
        let answer =
            RegistrationStatus { source: AnswerSource::Seal, height: Some(sealed.since), ..answer };

        let ledger_entry = self.facts().and_then(|facts| facts.entry);
        match ledger_entry.filter(|entry| entry.since > sealed.since) {
            Some(Registered { since, weight, .. }) => answer.with_next(
                format!("The registration in block {since}, with weight {weight}, replaces it."),
                self.expected_seal(),
            ),
            None => answer,
        }
    }

    /// The answer while the newest seal has no registration of ours.
    fn not_in_force(&self) -> RegistrationStatus {
        let member = self.state.member(&self.address);
        // A member without a registration is a founder, whose entry has the height 0, or a voter
        // whose registration has ended and whose vote is still needed.
        let leaving = member.filter(|entry| entry.since > 0);
        let is_founder = self
            .network
            .founders
            .iter()
            .any(|founder| founder.public_key == self.status.public_key);
        let was_sealed =
            leaving.is_some() || (self.status.standing == Some(Standing::Former) && !is_founder);
        let has_ended = was_sealed && !self.is_catching_up();

        let unknown = Facts::default();
        let facts = self.facts().unwrap_or(&unknown);
        if let Some(entry) = &facts.entry {
            // A ledger that is behind still shows the registration that a seal has ended.
            let is_outdated = match leaving {
                Some(leaving) => entry.since <= leaving.since,
                None => self.is_view_stale(),
            };
            if has_ended && is_outdated {
                return self.over(None, Some(entry));
            }
            return self.seen(entry);
        }

        if let Some(row) = &facts.refusal {
            return self.refused(row);
        }
        if facts.ending.is_some() || has_ended {
            return self.over(facts.ending.as_ref(), leaving);
        }
        if let Some(other) = facts.other_node {
            let message = format!("The owner has registered another node, {other}, not this one.");
            let next =
                "An owner can have one node. End that registration first, or use another owner.";
            let answer = self.answer(Stage::Refused, message, None).with_cause("other_node");
            // Perhaps nothing was sent yet, so the stage's own title could mislead.
            let title = "The owner has another node".to_owned();
            return RegistrationStatus { title, ..answer.with_next(next, None) };
        }

        self.without_any_row(member.is_some())
    }

    /// The answer if we know of no row of the ledger that concerns this node.
    fn without_any_row(&self, is_founder: bool) -> RegistrationStatus {
        if is_founder {
            let mut message =
                "This node seals as a founder. No registration of it is in force.".to_owned();
            if self.network.has_strict_shares() && self.state.registered(&self.address).is_none() {
                message += " So it earns nothing.";
            }
            let next = "Keep it running, and register it if you have not, or it loses its place to \
                        those who do.";
            let answer = self.answer(Stage::Founder, message, None).with_next(next, None);
            return RegistrationStatus { source: AnswerSource::Seal, ..answer };
        }

        if self.view.is_none() {
            let message = format!("No seal here has this node as a member. {}", self.why_no_view());
            let next = "If you have sent the registration, it shows once a seal has it.";
            return self.answer(Stage::Unknown, message, None).with_next(next, None);
        }

        if let Some(height) = self.last_seen_height {
            let message =
                format!("The ledger has rolled back block {height} with the registration.");
            let next =
                "It is usually mined again. If your wallet no longer shows it, send it again.";
            return self
                .answer(Stage::NotSent, message, None)
                .with_cause("rolled_back")
                .with_next(next, None);
        }

        let mut next =
            "Send the transaction, unless you have. It shows here once it is mined.".to_owned();
        if self.own_tip.is_some() {
            next += super::READER_NOTE;
        }
        self.answer(Stage::NotSent, "The ledger has no registration of this node.", None)
            .with_next(next, None)
    }

    fn refused(&self, row: &RefusedRow) -> RegistrationStatus {
        let next = match &*row.code {
            "no_collateral" if self.needs_exact_output(row) => {
                "It has cost only the fee. Send it again with exactly one output of the amount \
                 shown, and do not let the wallet take the fee from that."
            }
            "no_collateral" => "Once the owner has enough coins, also for the fee, send it again.",
            "sender_taken" => "Unregister the other node first, or use another owner.",
            "ip_taken" => "Each member needs an IP of its own. Send it again with another one.",
            "too_early" => "Send it again when the ledger has reached that block.",
            _ => "Send it again, exactly as this node shows it.",
        };
        let mut next = next.to_owned();
        if self.is_voter() {
            next += " Keep the node running, since seals still need its vote.";
        }

        let answer = self.answer(Stage::Refused, self.describe_refusal(row), None);
        RegistrationStatus {
            height: Some(row.height),
            missing: (row.missing > 0 && !self.needs_exact_output(row)).then(|| coins(row.missing)),
            data: self.coin().is_none().then(|| row.data.clone()),
            ..answer.with_cause(&row.code).with_next(next, None)
        }
    }

    /// Whether the row stands for a transaction whose collateral is one output, and no balance.
    fn needs_exact_output(&self, row: &RefusedRow) -> bool {
        self.coin().is_some()
            || (!self.network.registers_by_operation() && row.data.contains(",script="))
    }

    pub(super) fn describe_refusal(&self, row: &RefusedRow) -> String {
        let why = match &*row.code {
            "no_collateral" if self.needs_exact_output(row) => &format!(
                "exactly one of its outputs must hold {} {} times the weight, and none or \
                 several did",
                self.network.collateral(),
                self.network.unit()
            ),
            "no_collateral" => &format!(
                "after the fee, {} coins were missing from the collateral of {}",
                coins(row.missing),
                self.network.collateral()
            ),
            "too_early" => {
                &format!("registrations count only from block {}", self.network.ledger.first_height)
            }
            "bad_data" => "its data is not IP, port and node address with colons between them",
            "bad_sender" => "this network does not take the sender's kind of address",
            "bad_source" => "its option source is not the sender",
            "bad_ip" => "its IP is mistyped, or is not a public IPv4 address",
            "bad_port" => "its port is not a number from 1 to 65535",
            "bad_address" => "the node's address in it is mistyped",
            "bad_reward" => "its reward address is mistyped, or of a kind that is not taken here",
            "sender_taken" => "the sender has a node registered already",
            "ip_taken" => "another member is registered with this IP",
            "address_taken" => "this node was registered already",
            "not_registered" => "the sender has no node registered",
            "mismatch" => "its IP, port or node address is not the registered one",
            other => &plain(other),
        };

        let what = match row.kind {
            RegistryRequestKind::Register => "registration",
            RegistryRequestKind::Unregister => "request to unregister",
        };

        let sender = match &self.intended.owner {
            _ if self.needs_exact_output(row) => String::new(),
            Some(owner) if *owner == row.sender => String::new(),
            Some(_) => format!(" It came from {}, not from the owner.", plain(&row.sender)),
            None => format!(" It came from {}.", plain(&row.sender)),
        };

        format!("The {what} in block {} was refused: {why}.{sender}", row.height)
    }

    /// The answer for a registration that is in the ledger, but in no seal yet.
    fn seen(&self, entry: &Registered) -> RegistrationStatus {
        let Registered { since, weight, .. } = entry;
        let message =
            format!("The registration is in block {since} of the ledger, with weight {weight}.");
        let answer = RegistrationStatus {
            height: Some(*since),
            ..self.answer(Stage::Seen, message, Some(entry))
        };

        // The ledger counts our own registration too, although it may have no place.
        if self.is_full(1) && self.has_no_place(entry) {
            let next =
                format!("{NETWORK_IS_FULL} Keep the node running, and do not send it again.");
            let answer = answer.with_cause("registry_full").with_next(next, None);
            return RegistrationStatus { title: "Waiting for a place".to_owned(), ..answer };
        }

        // A founder is heard already. Blocks take a newcomer's messages only later.
        let is_member = self.state.member(&self.address).is_some();
        let wait_ms = if is_member { 0 } else { NEWCOMER_ROUNDS * self.network.clock.round_ms() };
        let next = match self.expected_seal() {
            Some(_) if is_member => {
                "It counts from the first seal for which that block is deep enough."
            }
            Some(_) => {
                "It counts once that block is deep enough and a seal has it, and the node earns two \
                 rounds after that."
            }
            None if self.is_catching_up() => {
                "This node is catching up, and then sees if it counts."
            }
            None if self.is_seal_overdue() => "It counts only with a seal, and none are arriving.",
            None if self.is_view_stale() => "It counts only after the ledger has grown.",
            None => {
                "It should count by now, but the voters have not agreed on the new list of \
                     members. Do not send it again."
            }
        };
        answer.with_next(next, self.expected_seal().map(|at| at.plus(wait_ms)))
    }

    /// Whether the newest seal is full of registrations that rank before this one.
    fn has_no_place(&self, entry: &Registered) -> bool {
        let earlier = self
            .state
            .registry
            .iter()
            .filter(|other| (other.since, other.address) < (entry.since, entry.address));
        earlier.count() >= REGISTRY_MAX
    }

    /// The answer for a registration that a seal has, while the node is not active.
    fn counted(&self, sealed: &Registered) -> RegistrationStatus {
        let figures = self.state.figures.of(&self.address);
        let was_heard_before = figures.is_some_and(|figures| figures.rounds > 0);
        let message = if was_heard_before {
            "The registration counts, but the network has not heard this node lately."
        } else {
            "The registration counts, and the network waits for the node's first heartbeat."
        };
        let answer = self.answer(Stage::Counted, message, Some(sealed));

        let clock = &self.network.clock;
        // Find the first round in which a heartbeat can be sealed. A newcomer has to wait for it.
        let first = figures.map(|figures| Round(figures.since.0.saturating_add(NEWCOMER_ROUNDS)));
        let round = first.unwrap_or_default().max(self.next_round_to_seal());

        let sign_state = &self.status.sign_state;
        if !sign_state.proven && sign_state.reason.is_none() {
            // A key that has never taken part need not listen to the end (`validator/newcomer.rs`).
            let is_newcomer = sign_state.protection == SignProtection::New
                && figures.is_some_and(|figures| figures.rounds == 0)
                && !answer.voting;
            let ready_in = if is_newcomer { Some(round) } else { sign_state.ready_in };
            let next =
                "It first makes sure that no other node uses its key, and then starts to earn.";
            return answer.with_next(next, ready_in.map(|round| clock.end_of_forging(round)));
        }
        if is_held_back(self.status) {
            return answer.with_next("It signs nothing at present. Its health says why.", None);
        }

        let at = (!self.is_seal_overdue()).then(|| clock.end_of_forging(round));
        answer.with_next("It earns shares and gets turns once a heartbeat is sealed.", at)
    }

    fn active(&self, sealed: &Registered) -> RegistrationStatus {
        let Registered { since, weight, .. } = sealed;
        let votes = if self.is_voter() { ", and votes on seals" } else { "" };
        let message =
            format!("This node is registered in ledger block {since} with weight {weight}{votes}.");
        let answer = self.answer(Stage::Active, message, Some(sealed));
        if answer.voting {
            return answer;
        }
        let next = "It earns already. It also gets a vote once enough members run to seal without \
                    the heaviest of them.";
        answer.with_next(next.to_owned() + &self.missing_weight_text(), None)
    }

    fn voided(&self) -> RegistrationStatus {
        let member = self.state.member(&self.address);
        let listed = self.state.registry.iter().find(|entry| entry.address == self.address);
        let (stage, next) = match member {
            Some(_) => (Stage::Ending, "Seals still need its vote, so keep it running."),
            None => (Stage::Ended, "Only another vote of the members can undo that."),
        };
        let message = "The members have voted to void this node's registration.";
        let answer = self.answer(stage, message, listed.or(member).filter(|entry| entry.since > 0));
        let answer = answer.with_cause("voided").with_next(next, None);
        RegistrationStatus { source: AnswerSource::Seal, ..answer }
    }

    /// The answer for a registration that is over in the ledger, in the seal, or in both.
    fn over(&self, ending: Option<&Ending>, last: Option<&Registered>) -> RegistrationStatus {
        let (stage, next) = match (self.sealed_entry(), self.state.member(&self.address)) {
            (Some(_), _) => (
                Stage::Ending,
                "Keep the node running. A seal has yet to take that in, and to decide whether its vote is still needed.",
            ),
            (None, Some(_)) if self.network.has_strict_shares() => (
                Stage::Ending,
                "It earns nothing any more, but seals still need its vote. Keep it running until others take over.",
            ),
            (None, Some(_)) => (
                Stage::Ending,
                "Its vote is still needed for seals. Keep it running: it earns until others take over.",
            ),
            (None, None) if self.may_have_to_forge() => (
                Stage::Ending,
                "It has no vote any more. Keep it running until the next block, which it may have to forge.",
            ),
            (None, None) => (
                Stage::Ended,
                "The node earns nothing, and may be switched off. To come back, register again.",
            ),
        };

        let mut next = next.to_owned();
        if self.sealed_entry().is_none() && self.is_voter() {
            next += &self.missing_weight_text();
        }

        let Some(Ending { height, entry, cause }) = ending else {
            // A ledger that has neither the registration nor its end has rolled it back.
            let has_vanished = !self.is_view_stale()
                && self
                    .facts()
                    .is_some_and(|facts| facts.entry.is_none() && !facts.has_forgotten_rows);
            let answer = if self.sealed_entry().is_some() || has_vanished {
                let message = "The ledger has rolled back the block with the registration.";
                self.answer(stage, message, last).with_cause("rolled_back")
            } else {
                let message = "A seal has ended the registration. No ledger at hand says why.";
                RegistrationStatus {
                    source: AnswerSource::Seal,
                    ..self.answer(stage, message, last)
                }
            };
            return answer.with_next(next, None);
        };

        let (code, why, missing) = match cause {
            EndCause::Sold { .. } if self.coin().is_some() => {
                ("sold", "its collateral was spent".to_owned(), None)
            }
            EndCause::Sold { missing } => {
                let missing = coins(*missing);
                let why = format!("the owner's balance fell {missing} coins below the collateral");
                ("sold", why, Some(missing))
            }
            EndCause::Unregistered => {
                ("unregistered", "the owner unregistered it".to_owned(), None)
            }
            EndCause::Removed { reason } => {
                let mut why = "the network's controller removed it".to_owned();
                if let Some(reason) = reason {
                    why += &format!(", saying \"{}\"", plain(reason));
                }
                ("removed", why, None)
            }
        };

        let message = format!("The registration ended in block {height}: {why}.");
        let answer = self.answer(stage, message, Some(entry)).with_cause(code);
        let next_at = if self.sealed_entry().is_some() { self.expected_seal() } else { None };
        RegistrationStatus { height: Some(*height), missing, ..answer.with_next(next, next_at) }
    }

    /// Whether we have a turn, and no block has named the newest seal yet. Until one has, jurors are
    /// drawn from the members before that seal. If all of those left, no block would ever come.
    fn may_have_to_forge(&self) -> bool {
        self.status.duties.next.is_some() && self.status.tip.round <= Some(self.state.round)
    }

    /// About when a seal takes in the ledger's last change. `None` if that is overdue or held up.
    fn expected_seal(&self) -> Option<Timestamp> {
        let at = self.view.as_ref()?.report.sealed_at?;
        let is_held_up = self.is_view_stale() || self.is_seal_overdue();
        // One seal may keep the old registry, for example because its first proposer was away.
        let is_overdue = self.status.time.since(at) >= 2 * self.status.round_ms;
        if is_held_up || is_overdue {
            return None;
        }
        let next_seal = self.network.clock.end_of_forging(self.next_round_to_seal());
        Some(at.max(next_seal))
    }

    /// The round that the next seal covers. Before the first seal the state already has round 0,
    /// although that round is still open.
    fn next_round_to_seal(&self) -> Round {
        if self.status.seal.index == SealIndex::GENESIS {
            Round(0)
        } else {
            self.state.round.next()
        }
    }

    fn is_voter(&self) -> bool {
        self.state.voters.iter().any(|voter| voter.public_key == self.status.public_key)
    }

    fn answer(
        &self,
        stage: Stage,
        message: impl Into<String>,
        entry: Option<&Registered>,
    ) -> RegistrationStatus {
        RegistrationStatus {
            stage,
            title: stage.title().to_owned(),
            message: message.into(),
            next: None,
            next_at: None,
            cause: None,
            height: None,
            missing: None,
            data: None,
            voting: self.is_voter(),
            source: self.view_source(),
            entry: entry.map(|entry| RegisteredEntry {
                owner: self.text_of(&entry.owner),
                reward: self.text_of(&entry.reward),
                ip: entry.ip,
                port: entry.port,
                weight: entry.weight,
            }),
        }
    }
}
