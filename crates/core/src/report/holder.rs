//! Answers the questions of somebody who holds coins and runs a node on a network with a PoW
//! ledger. The sentences are made here, so that `status`, the page and alerts all say the same.
//! They name no command.
//!
//! | question | file |
//! |---|---|
//! | Where does my registration stand? | `holder/stage.rs` |
//! | What do I send, and is what is registered mine? | `holder/transaction.rs` |
//! | What does the ledger say before a seal has it? | `holder/ledger_facts.rs` |
//! | Why do I earn nothing? | `holder/earning.rs` |
//! | When is my turn, is the ledger fresh, and may seals stop? | `holder/outlook.rs` |
//! | Whom does my node believe, and can anybody join or leave? | `holder/registry.rs` |

mod earning;
mod ledger_facts;
mod outlook;
mod registry;
mod stage;
mod transaction;
mod turnout;

use std::net::{Ipv4Addr, SocketAddrV4};

use serde::{Deserialize, Serialize};

use super::health::Reason;
use crate::coin::registry::inquiry::LedgerView;
use crate::contract::event::IntendedRegistration;
use crate::contract::registry_status::RegistryStatus;
use crate::contract::status::Status;
use crate::homes::presence::Presence;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::{REGISTRY_MAX, Registered};
use crate::types::key::PublicKey;
use crate::types::message::inquiry::Facts;
use crate::types::network::Network;
use crate::types::point::SealRef;
use crate::types::pow::coin::Coin;
use crate::types::pow::{LedgerTip, PowAddress};
pub use ledger_facts::LedgerFacts;
pub use outlook::{LedgerFreshness, QuorumMargin, QuorumState, Turn};
pub use stage::{RegisteredEntry, RegistrationStatus, Stage};
pub use transaction::{
    LeaveTransaction, NETWORK_IS_FULL, RegisterTransaction, Warning, read_registration,
    registration_fee,
};
pub(crate) use turnout::CachedCounts;

const READER_NOTE: &str = " A node that is only to be a reader needs no registration.";

/// The answers for the holder of a node. In JSON, what is not known is null.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderStatus {
    pub address: String,
    pub registration: RegistrationStatus,
    /// The program that sends registrations, for a coin whose wallet cannot.
    pub register_with: Option<String>,
    /// What to send, while the ledger has no registration of this node.
    pub transaction: Option<RegisterTransaction>,
    /// What to send to end the registration.
    pub leave: Option<LeaveTransaction>,
    pub warnings: Vec<Warning>,
    /// Why the node earns nothing for its owner at present, in a few words. Null if it earns, or if
    /// that is not known. This is no part of its health, by which the updater judges a new version.
    pub why_no_earnings: Option<String>,
    pub turn: Turn,
    pub ledger: LedgerFreshness,
    pub quorum: QuorumMargin,
    pub registry: RegistryStatus,
    /// What a change of the registration is planned from.
    #[serde(skip)]
    pub ledger_facts: Option<LedgerFacts>,
    /// The IP and port of this node's next registration. `None` while the network needs an IP that
    /// the node does not know.
    #[serde(skip)]
    pub next_endpoint: Option<SocketAddrV4>,
}

/// What an answer rests on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnswerSource {
    Seal,
    Ledger,
    Readers,
    None,
}

/// All that the answers are made from.
pub(crate) struct HolderInputs<'a> {
    pub network: &'a Network,
    pub address: Address,
    pub status: &'a Status,
    pub seal: SealRef,
    pub state: &'a SealedState,
    pub counts: &'a CachedCounts,
    pub presence: &'a Presence,
    /// Whether a voter runs now, which no seal may show yet: it is this node, is connected, or has
    /// sent a heartbeat in this round.
    pub is_back: &'a dyn Fn(&PublicKey) -> bool,
    /// The voters that have been connected for several seals without voting, sorted.
    pub mute: &'a [PublicKey],
    /// Whether we send no heartbeats under an entry, because it pays somebody else.
    pub is_refused: &'a dyn Fn(&Registered) -> bool,
    /// Whether our last heartbeats have not counted, although their rounds are sealed.
    pub are_heartbeats_lost: bool,
    /// Whether nobody may forge until the next seal.
    pub is_chain_full: bool,
    /// For how many seals we send no heartbeats, because our key has voted on a lost chain.
    pub seals_until_vote: Option<u64>,
    pub intended: &'a IntendedRegistration,
    pub view: Option<LedgerView>,
    /// The end of our own ledger, also if `view` is from the readers.
    pub own_tip: Option<LedgerTip>,
    /// Whether our own ledger still grows, if we can tell.
    pub is_own_ledger_fresh: Option<bool>,
    /// How many readers answer, and how many there are.
    pub answering_readers: (usize, usize),
    /// The height at which we last saw ourselves registered since the start.
    pub last_seen_height: Option<u64>,
    /// The IP at which others reach us, apart from what the operator has given.
    pub observed_ip: Option<Ipv4Addr>,
    pub port: u16,
    pub has_only_ipv6: bool,
}

impl HolderStatus {
    pub(crate) fn new(inputs: &HolderInputs, registry: RegistryStatus) -> HolderStatus {
        let mut registration = inputs.registration();
        let entry = inputs.lasting_entry(registration.stage);
        let is_to_send = entry.is_none() && !inputs.state.is_void(&inputs.address);
        let transaction = is_to_send.then(|| inputs.register_transaction());

        let would_be_refused =
            transaction.as_ref().is_some_and(RegisterTransaction::would_be_refused);
        let verdict = transaction.as_ref().map(|transaction| transaction.verdict.as_str());
        let before_sending = match verdict {
            _ if would_be_refused => {
                Some("Do not send the transaction yet: a refused one still costs the fee.")
            }
            Some("no_owner") => Some(
                "Give this node its owner before you send anything: the address that holds your \
                 coins. Otherwise somebody could copy your transaction, and keep your rewards.",
            ),
            Some("no_reward") => Some(
                "Give this node your address for rewards before you send anything. Otherwise \
                 somebody could copy your transaction, and keep your rewards.",
            ),
            Some(_) | None => None,
        };

        // A reason not to send replaces the advice to send. But a registration that was rolled back
        // is usually mined again, so the advice for that case stays.
        let may_be_on_its_way = registration.cause.is_some() && !would_be_refused;
        if registration.stage == Stage::NotSent
            && !may_be_on_its_way
            && let Some(advice) = before_sending
        {
            let has_own_ledger = inputs.own_tip.is_some();
            let note = if has_own_ledger && !would_be_refused { READER_NOTE } else { "" };
            registration.next = Some(format!("{advice}{note}"));
        }

        // That the network is full replaces all advice about sending, and is added to any other.
        if inputs.is_full(0) && transaction.is_some() {
            let full = "The network is full, so a new registration would wait for a place.";
            registration.next = Some(match registration.next.take() {
                Some(advice) if registration.stage != Stage::NotSent => format!("{advice} {full}"),
                Some(_) | None => full.to_owned(),
            });
        }

        let mut status = HolderStatus {
            address: inputs.address.to_string(),
            register_with: inputs.network.register_program().map(str::to_owned),
            leave: entry.and_then(|entry| inputs.leave_transaction(entry)),
            warnings: inputs.warnings(entry, transaction.as_ref()),
            why_no_earnings: None,
            turn: inputs.turn(),
            ledger: inputs.ledger_freshness(),
            quorum: inputs.quorum_margin(),
            ledger_facts: inputs.ledger_facts(),
            next_endpoint: inputs.endpoint_to_register(entry),
            registry,
            registration,
            transaction,
        };

        inputs.explain_earnings(&mut status, entry);
        status.why_no_earnings = inputs.why_no_earnings(&status).map(str::to_owned);
        status
    }

    /// What the holder must be told. None of it makes the node unhealthy: the updater would blame a
    /// new version, and any stranger can send a row that is refused.
    pub(crate) fn reasons(&self) -> impl Iterator<Item = Reason> {
        let HolderStatus { registration, ledger, quorum, registry, .. } = self;
        // A network of three is always thin. That is no news while all its voters are there.
        let is_thin =
            quorum.state == QuorumState::Thin && quorum.heard_voters < Some(quorum.voters);
        let is_waiting = registration.cause.as_deref() == Some("registry_full");
        let waiting = "the network is full, so this node earns nothing until a member leaves";

        let texts = [
            ("registration_refused", self.text_at_stage(&[Stage::Refused])),
            ("registration_ended", self.text_at_stage(&[Stage::Ending, Stage::Ended])),
            ("registration_differs", self.warning_text(&["owner_differs", "reward_differs"])),
            ("registry_full", is_waiting.then(|| waiting.to_owned())),
            ("not_heard", self.warning_text(&["not_heard"])),
            ("registration_moved", self.warning_text(&["ip_differs"])),
            ("row_refused", self.warning_text(&["row_refused"])),
            ("ledger_stale", (ledger.fresh == Some(false)).then(|| ledger.message.clone())),
            ("registry_stuck", registry.stuck_text()),
            ("registry_differs", registry.difference_text().map(str::to_owned)),
            ("quorum_thin", (registration.voting && is_thin).then(|| quorum.message.clone())),
        ];
        texts.into_iter().filter_map(|(code, text)| Some(Reason::new(code, text?)))
    }

    /// The text of the registration, if it is at one of these stages.
    fn text_at_stage(&self, stages: &[Stage]) -> Option<String> {
        stages.contains(&self.registration.stage).then(|| self.registration.text())
    }

    /// The text of the first warning that has one of these codes.
    fn warning_text(&self, codes: &[&str]) -> Option<String> {
        let warning =
            self.warnings.iter().find(|warning| codes.contains(&warning.code.as_str()))?;
        Some(warning.text())
    }

    fn has_warning(&self, code: &str) -> bool {
        self.warnings.iter().any(|warning| warning.code == code)
    }
}

impl HolderInputs<'_> {
    fn facts(&self) -> Option<&Facts> {
        self.view.as_ref().map(|view| &view.report.facts)
    }

    fn view_source(&self) -> AnswerSource {
        match &self.view {
            Some(view) if view.is_from_readers => AnswerSource::Readers,
            Some(_) => AnswerSource::Ledger,
            None => AnswerSource::None,
        }
    }

    /// Whether all places are taken, apart from `own` registrations of ours that no seal has. A
    /// board cannot ask its readers for that, and goes by the newest seal.
    fn is_full(&self, own: usize) -> bool {
        if self.view_source() == AnswerSource::Ledger
            && let Some(ledger) = &self.status.ledger
        {
            return ledger.registered as usize >= REGISTRY_MAX + own;
        }
        // The founders' entries in genesis give way to the first registry.
        let registry = &self.state.registry;
        registry.len() >= REGISTRY_MAX && registry[0].since > 0
    }

    fn is_view_stale(&self) -> bool {
        self.view.as_ref().is_some_and(|view| view.is_fresh == Some(false))
    }

    /// Our sealed entry, unless it is a founder's, which comes from no row of the ledger.
    fn sealed_entry(&self) -> Option<&Registered> {
        self.state.registered(&self.address).filter(|entry| entry.since > 0)
    }

    /// The newest registration, if it has not ended.
    fn lasting_entry(&self, stage: Stage) -> Option<&Registered> {
        if !matches!(stage, Stage::Seen | Stage::Counted | Stage::Active) {
            return None;
        }
        let entries = [self.facts().and_then(|facts| facts.entry.as_ref()), self.sealed_entry()];
        entries.into_iter().flatten().max_by_key(|entry| entry.since)
    }

    /// An address as the wallet writes it. An entry may hold only a digest of that, so a text is
    /// taken only if it has this digest.
    fn text_of(&self, address: &PowAddress) -> String {
        let reported =
            self.facts().into_iter().flat_map(|facts| facts.address_texts.iter().flatten());
        let mut texts = reported.chain(&self.intended.owner).chain(&self.intended.reward);
        if let Some(coin) = self.coin() {
            let mut shown = texts.map(|text| coin.show(text).unwrap_or_else(|| text.clone()));
            let text = shown.find(|text| coin.read(text) == Some(*address));
            return text.unwrap_or_else(|| "(not known yet)".to_owned());
        }
        let text = texts.find(|text| self.network.address_forms().read(text) == Some(*address));
        text.cloned().unwrap_or_else(|| address.to_string())
    }

    fn coin(&self) -> Option<&Coin> {
        Coin::of(self.network)
    }

    /// Whether more than two rounds of blocks are missing, so that our sealed state is history.
    fn is_catching_up(&self) -> bool {
        let two_rounds_ahead =
            self.status.tip.point.height.0 + 2 * u64::from(self.network.clock.slots);
        self.status.sync.behind
            && self.status.sync.target.is_some_and(|target| target > two_rounds_ahead)
    }
}

#[cfg(test)]
mod tests;
