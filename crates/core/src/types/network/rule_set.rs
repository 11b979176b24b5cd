//! Which rules hold on a network, and in what they differ.
//!
//! A new network has today's rules from its first block. An existing network may have older rules
//! in two ways. Its members may not yet have upgraded from rules 1 to rules 2, or not have made the
//! second upgrade, the *switch* (§22). The [`RuleSet`] of the sealed state says how far they are.
//! Other rules are fixed for good by the network's file, and the methods of [`Network`] below
//! answer for them.
//!
//! Only this file knows which version has brought which rule. Other code asks for the rule that it
//! needs, and keeps no copy of the answer. The version itself matters only for voting on an upgrade.

use super::parameter::{BEAT_ROUNDS, SWITCH_PARAMETER_ID, Setting};
use super::{GenesisRules, Network, Source};

/// A version of the protocol's rules. A network never goes back to an earlier one.
///
/// No node votes for the switch under rules 1, but a seal that decides it there is valid. All
/// releases must read such a state alike, so neither field implies the other.
#[derive(Debug, Clone, Copy)]
pub struct RuleSet {
    rules_2: bool,
    switch: bool,
}

impl RuleSet {
    pub(crate) const V2: RuleSet = RuleSet { rules_2: true, switch: false };

    /// The rules that hold once the members have decided on these settings.
    pub(crate) fn from_settings(settings: &[Setting]) -> RuleSet {
        RuleSet {
            rules_2: settings.iter().any(|setting| setting.parameter == BEAT_ROUNDS),
            switch: settings.iter().any(|setting| setting.parameter == SWITCH_PARAMETER_ID),
        }
    }

    /// Whether the members have decided on rules 2.
    pub fn has_rules_2(self) -> bool {
        self.rules_2
    }

    /// Whether the switch is the next upgrade on which the members can vote.
    pub(crate) fn can_switch(self) -> bool {
        self.rules_2 && !self.switch
    }

    /// Whether an idle network forges only in some rounds, the beats, which alone add weight.
    pub(crate) fn has_idle_rounds(self) -> bool {
        self.rules_2
    }

    /// Whether a block can be sealed before its round is over.
    pub fn has_quick_seals(self) -> bool {
        self.rules_2
    }

    /// Whether a juror may forge more than one block in its slot.
    pub(crate) fn allows_many_blocks_per_slot(self) -> bool {
        self.rules_2
    }

    /// Whether a voting that has failed for several views seals only the next block.
    pub(crate) fn late_views_seal_one_block(self) -> bool {
        self.rules_2
    }

    /// Whether a chain may grow only a few rounds beyond its newest certificate.
    pub(crate) fn bounds_unsealed_blocks(self) -> bool {
        self.rules_2
    }

    /// Whether records can carry calls of programs. They may then be longer, have a larger quota,
    /// and be pruned.
    pub fn has_program_records(self) -> bool {
        self.rules_2
    }

    /// Whether one seal can decide several settings, beside a decision about a member.
    pub(crate) fn decides_settings_together(self) -> bool {
        self.rules_2
    }

    /// Whether the members can decide that only they may read records.
    pub(crate) fn can_be_private(self) -> bool {
        self.rules_2
    }

    /// Whether proposers forge the blocks for records, if the network has a pace (§24).
    pub(crate) fn has_proposers_blocks(self) -> bool {
        self.switch
    }

    /// Whether a voter may sign two proposals for one view without an offence.
    pub(crate) fn allows_double_proposals(self) -> bool {
        self.switch
    }

    /// Whether every member pushes its own records to the others.
    pub(crate) fn writers_push_records(self) -> bool {
        self.switch
    }

    /// Whether a node whose clock is ahead signs records by its peers' time.
    pub(crate) fn dates_records_by_peers(self) -> bool {
        self.switch
    }

    /// Whether blocks and seals may wait in the journal.
    pub(crate) fn allows_journal(self) -> bool {
        self.switch
    }
}

impl Network {
    /// The table `[rules]` of the network's file, if it has one.
    pub fn genesis_rules(&self) -> Option<GenesisRules> {
        self.genesis_rules
    }

    /// Whether the network needs no upgrade, because its file has the table `[rules]`.
    pub fn begins_with_todays_rules(&self) -> bool {
        self.genesis_rules.is_some()
    }

    /// The later parameters with which the network begins. A file of the older form has none.
    pub fn later_parameters_at_genesis(&self) -> Vec<Setting> {
        self.genesis_rules.map_or(Vec::new(), GenesisRules::settings)
    }

    /// Whether a registration must name an IP address that no other member has.
    pub fn registers_unique_ips(&self) -> bool {
        self.genesis_rules.is_none()
    }

    /// Whether heartbeats need a tag, and only registered members earn shares.
    pub(crate) fn has_strict_shares(&self) -> bool {
        self.source == Source::Ledger && self.genesis_rules.is_some()
    }

    /// Whether a member without a ledger may decline a test that asks for a sample of it.
    pub(crate) fn may_decline_ledger_samples(&self) -> bool {
        self.genesis_rules.is_some()
    }

    /// Whether voters that have left the ledger's registry, or have long been away, lose their votes
    /// even if no other voter can be spared.
    pub(crate) fn releases_without_a_spare(&self) -> bool {
        self.genesis_rules.is_some_and(|rules| rules.revision() >= 1)
    }
}
