//! What the follower tells people: where one node's registration stands, and what became of all
//! rows. Nothing here reads the ledger's file.

use serde::{Deserialize, Serialize};

use super::LedgerFollower;
use super::history::Subject;
use crate::coin::registry::growth::Growth;
use crate::contract::ledger_news::LedgerError;
use crate::rules::registration::{IpRule, Removal, Verdict};
use crate::rules::registry::Registry;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Now, Round, Timestamp};
use crate::types::message::inquiry::{
    EndCause, Ending, Facts, LedgerReport, Question, RefusedRow, TEXT_BYTES_MAX, shorten,
};
use crate::types::network::Network;
use crate::types::pow::{
    LedgerTip, PowAddress, RegistryRequest, RegistryRequestKind, coins, units_of_decimal,
};

/// What a node has read in its ledger up to some height, for the `registry` commands.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LedgerExtract {
    pub height: u64,
    /// The rows that register or unregister, in ledger order.
    pub rows: Vec<(RegistryRequest, Verdict)>,
    /// The members that lost their collateral, each with the height of that block.
    pub dropped: Vec<(u64, Registered)>,
    /// Whether `rows` and `dropped` reach back to the start of the ledger.
    pub complete: bool,
    registered: Vec<Registered>,
    /// The `Bis1` addresses and the preimages whose digests the entries hold.
    address_texts: Vec<String>,
    /// The requested address with its balance in coins.
    balance: Option<(PowAddress, String)>,
}

impl LedgerExtract {
    /// The registry, which knows only the requested balance. `None` if the extract is malformed.
    pub fn registry(&self, network: &Network) -> Option<Registry> {
        let balance = match &self.balance {
            Some((owner, coins)) => Some((*owner, units_of_decimal(coins)?)),
            None => None,
        };
        let registry = Registry::of(network)
            .with_entries(balance.into_iter().collect(), self.registered.clone())?;
        Some(registry.with_address_texts(&self.address_texts))
    }
}

impl LedgerFollower {
    /// What the ledger says for a round, up to a height, or else up to its end. `None` if that is
    /// not known without reading it again. The balance of `owner` is known only at the end.
    pub fn extract(
        &self,
        round: Option<Round>,
        height: Option<u64>,
        owner: Option<PowAddress>,
    ) -> Option<LedgerExtract> {
        let newest = self.readable_tip()?.height;
        let height = match round {
            Some(round) => self.cutoff_height(round)?,
            None => height.unwrap_or(newest),
        };
        let is_too_old = self.block_below_journal.is_some_and(|base| height < base.height);
        if is_too_old || height > newest || (owner.is_some() && height < newest) {
            return None;
        }

        let mut rows = Vec::new();
        let mut dropped = Vec::new();
        for event in self.history.up_to(height) {
            if let Some(request) = &event.order {
                if let Some(verdict) = event.verdict {
                    rows.push((request.clone(), verdict));
                }
            } else if let Some(ended) = &event.ended {
                dropped.push((event.height, **ended));
            }
        }

        Some(LedgerExtract {
            height,
            rows,
            dropped,
            complete: self.history.is_complete(),
            registered: self.registered_at(height).into_values().collect(),
            address_texts: self.registry.address_texts().cloned().collect(),
            balance: owner.map(|owner| (owner, coins(self.registry.balance(&owner)))),
        })
    }

    /// The registrations that we remember, each with the height of the block that has ended it.
    pub fn registrations(&self) -> impl Iterator<Item = (&Registered, Option<u64>)> {
        let events = self.history.up_to(u64::MAX);
        let ended = events.filter_map(|event| Some((event.ended.as_deref()?, Some(event.height))));
        ended.chain(self.registry.by_owner().map(|entry| (entry, None)))
    }

    /// Whether [`Self::registrations`] lacks those that ended first.
    pub fn has_forgotten_rows(&self) -> bool {
        !self.history.is_complete()
    }

    /// The end of the ledger. `None` until we have reached it, and while the file is unreadable.
    /// Locks and rollbacks last only a moment, and do not count.
    pub fn readable_tip(&self) -> Option<LedgerTip> {
        let is_readable = matches!(self.fault, None | Some(LedgerError::Locked));
        if !self.has_reached_end || !is_readable || self.damaged_block.is_some() {
            return None;
        }
        let newest = self.journal.iter().rev().take(LedgerTip::SAMPLE_BLOCKS);
        LedgerTip::new(self.tip()?.height, newest.filter_map(|entry| entry.mined_at))
    }

    /// Notes the height after news. The blocks that the file had at our start are no growth.
    pub(crate) fn observe_growth(&mut self, now: Monotonic) {
        if self.has_reached_end
            && let Some(tip) = self.tip()
        {
            self.growth = Some(Growth::observe(self.growth, tip.height, now));
        }
    }

    /// Whether the ledger still grows. `None` while we cannot tell.
    pub(crate) fn is_fresh(&self, now: Now) -> Option<bool> {
        let tip = self.readable_tip()?;
        let growth = Growth::observe(self.growth, tip.height, now.mono);
        growth.is_fresh(&tip, now, self.network.clock.round_ms())
    }

    /// What the ledger says about a node.
    pub(crate) fn report(&self, node: &Address, question: Question) -> Option<LedgerReport> {
        let tip = self.readable_tip()?;
        let registry = &self.registry;
        let entry = registry.entry_of(node).copied();
        let ending = if entry.is_none() { self.ending_of(node) } else { None };
        let (last_entry, changed_at) = match (entry, &ending) {
            (Some(entry), _) => (Some(entry), Some(entry.since)),
            (None, Some(ending)) => (Some(ending.entry), Some(ending.height)),
            (None, None) => (None, None),
        };

        let owned = question.owner.and_then(|owner| registry.entry_owned_by(&owner));
        let facts = Facts {
            refusal: self.refusal_of(node, question.owner.or(last_entry.map(|entry| entry.owner))),
            other_node: owned.map(|entry| entry.address).filter(|address| address != node),
            has_forgotten_rows: self.has_forgotten_rows(),
            is_ip_taken: question.ip.is_some_and(|ip| registry.is_ip_taken(ip)),
            address_texts: last_entry
                .map(|entry| [self.address_text(&entry.owner), self.address_text(&entry.reward)]),
            entry,
            ending,
        };
        let balance = question.owner.map_or(0, |owner| registry.balance(&owner));
        let sealed_at = changed_at.map(|height| self.expected_seal_time(height, &tip));
        Some(LedgerReport { question, tip, facts, balance, sealed_at })
    }

    /// The preimage of an address if the registry has one, and else its usual text.
    fn address_text(&self, address: &PowAddress) -> String {
        match self.registry.preimage_of(address) {
            Some(preimage) => preimage.clone(),
            None => self.registry.text_of(address),
        }
    }

    fn ending_of(&self, node: &Address) -> Option<Ending> {
        let (number, event) = self.history.newest(Subject::Ended(*node))?;
        let entry = *event.ended.as_deref()?;
        let cause = match &event.order {
            None if self.was_unregistered_too(&entry, number, event.height) => {
                EndCause::Unregistered
            }
            None => EndCause::Sold { missing: event.missing },
            Some(request)
                if self.network.address_forms().read(&request.sender) == Some(entry.owner) =>
            {
                EndCause::Unregistered
            }
            Some(request) => {
                let removal = Removal::read_by_rule(request, IpRule::of(&self.network)).ok();
                let reason = removal.and_then(|removal| removal.reason);
                EndCause::Removed { reason: reason.map(|reason| shorten(reason, TEXT_BYTES_MAX)) }
            }
        };
        Some(Ending { height: event.height, entry, cause })
    }

    /// Whether the owner has unregistered in the block that dropped `entry`, as event `number`.
    ///
    /// The registry checks balances before it reads rows. So if the fee for unregistering comes out
    /// of the collateral, the member is dropped before its own row counts.
    fn was_unregistered_too(&self, entry: &Registered, number: u64, height: u64) -> bool {
        let rule = IpRule::of(&self.network);
        let node = entry.address.to_string();
        let sent = self.history.since(Subject::SentBy(entry.owner), number);
        let mut requests =
            sent.take_while(|event| event.height == height).flat_map(|event| &event.order);
        requests.any(|request| {
            request.kind == RegistryRequestKind::Unregister
                && Removal::read_by_rule(request, rule).is_ok_and(|removal| removal.address == node)
        })
    }

    /// The owner's newest row if it was refused. Failing that, a row of anybody else that names an
    /// unregistered node, since owners send from the wrong address.
    fn refusal_of(&self, node: &Address, owner: Option<PowAddress>) -> Option<RefusedRow> {
        if let Some(owner) = owner
            && let Some(refused) = self.newest_refusal(Subject::SentBy(owner), node)
        {
            return Some(refused);
        }

        if self.registry.entry_of(node).is_some() {
            return None;
        }
        self.newest_refusal(Subject::Named(*node), node)
    }

    /// The newest row about a subject, if it was refused and has come since the registration of
    /// `node` last began or ended.
    fn newest_refusal(&self, subject: Subject, node: &Address) -> Option<RefusedRow> {
        let (number, event) = self.history.newest(subject)?;
        let request = event.order.as_ref()?;
        if event.verdict == Some(Verdict::Ok) {
            return None;
        }

        let still_matters = match self.registry.entry_of(node) {
            Some(entry) => event.height >= entry.since,
            None => {
                let ending = self.history.newest(Subject::Ended(*node));
                let is_after_ending = ending.is_none_or(|(ended, _)| number > ended);
                request.kind == RegistryRequestKind::Register && is_after_ending
            }
        };
        // A row from before the network began may be that of a Python node.
        let is_ours = event.verdict.is_some() || request.data.contains(&node.to_string());
        if !still_matters || !is_ours {
            return None;
        }

        Some(RefusedRow {
            height: event.height,
            kind: request.kind,
            sender: shorten(&request.sender, TEXT_BYTES_MAX),
            data: shorten(&request.data, TEXT_BYTES_MAX),
            code: event.verdict.map_or("too_early", Verdict::code).to_owned(),
            missing: event.missing,
        })
    }

    /// About when a seal takes in the block of this height: at the end of the first round that
    /// begins when the block is deep enough (`rules/registry_cutoff.rs`).
    fn expected_seal_time(&self, height: u64, tip: &LedgerTip) -> Timestamp {
        let rules = &self.network.ledger;
        let clock = &self.network.clock;
        let step = rules.step.max(1);
        let needed = height.div_ceil(step).saturating_mul(step).saturating_add(rules.depth);
        let at = self.journal.partition_point(|entry| entry.block.height < needed);
        let wait_ms = needed.saturating_sub(tip.height).saturating_mul(tip.block_ms);
        let mined_at = self.journal.get(at).and_then(|entry| entry.mined_at);
        let round = clock.first_round_from(mined_at.unwrap_or(tip.mined_at.plus(wait_ms)));
        clock.end_of_forging(round.max(self.network.first_round))
    }
}
