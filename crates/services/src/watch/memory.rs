//! Remembers what has been reported, so that nothing is reported twice, even after a restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::contract::note::MissReason;
use hypernode_core::contract::status::Duty;
use hypernode_core::homes::line::VerdictKind;
use hypernode_core::report::reasons::ReasonKind;
use hypernode_core::report::turns::{PastTurn, TurnOutcome};
use hypernode_core::types::clock::{DAY_MS, Monotonic, Round, Slot, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_node::api_types::OwnerDocument;
use hypernode_node::disk::json_file;
use hypernode_node::disk::small_file::{Contents, SmallFile, set_aside};
use serde::{Deserialize, Serialize};

use super::condition::{Condition, PollFindings};
use super::delegated::{Delegated, Situation};
use super::outages::{Aftermath, CAUSE_WAIT_MS, NoticeTimer, OwnOutages};
use super::{coin, switch_off};
use crate::alerts::copies::Copies;
use crate::alerts::message::{Event, OwnerMessage};
use crate::alerts::outbox::Outbox;
use crate::alerts::quota::Quota;
use crate::alerts::wording::{Board, PastOutage, Wording, own_test_text, test_text};

/// Problems that may end by themselves are reported only after this time.
pub(super) const ALERT_GRACE_MS: u64 = 120_000;
/// Being cut off is reported only if no member's absence has explained it by then. One that was
/// switched off is away after six minutes.
const CUT_OFF_GRACE_MS: u64 = 8 * 60_000;
/// A hint that often comes and goes, such as one about ports, is reported after this time.
const UNSTEADY_GRACE_MS: u64 = 60 * 60_000;
/// Such a hint is reported again only if it has been gone for this long.
const UNSTEADY_MEMORY_MS: u64 = DAY_MS;
/// For this long, a fallback reports nothing about its own node. The owner's service may only be
/// restarting, and would say the same.
pub(super) const FALLBACK_SILENT_MS: u64 = 60_000;
/// A test that was sent longer ago than this is not passed on. A fallback may start with the first
/// contact, and a test that follows at once must outlast the time in which it is silent.
const TEST_AGE_MS_MAX: u64 = FALLBACK_SILENT_MS + 120_000;
/// The largest state file in bytes, which is enough for thousands of offline members.
const FILE_BYTES_MAX: u64 = 8 << 20;
/// Every state file starts with this text. A file that does not is never overwritten.
const FILE_CONTENT_PREFIX: &str = "{\"said\":";

/// The state of the watch service, which is saved if `--remember` names a file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Memory {
    #[serde(skip)]
    file: Option<PathBuf>,
    /// The text of the file, so that it is written only when it changes.
    #[serde(skip)]
    written: String,
    #[serde(skip)]
    is_unwritable: bool,
    /// Whether the file was damaged beyond repair when this process started.
    #[serde(skip)]
    pub(super) was_lost: bool,
    /// The conditions that have been reported and still hold, by event and subject.
    said: BTreeMap<String, Condition>,
    /// When each current condition was first seen.
    #[serde(skip)]
    lasting: BTreeMap<String, Monotonic>,
    /// Since when each reported condition has been over, while its all-clear waits.
    #[serde(skip)]
    ending: BTreeMap<String, Monotonic>,
    #[serde(skip)]
    aftermath: Aftermath,
    /// The reported conditions whose alarms must wait, if they have not been sent yet.
    #[serde(skip)]
    pub doubted: Vec<String>,
    own_outages: OwnOutages,
    pub(super) notice_timer: NoticeTimer,
    /// When another member has last sent a test to our owner.
    tested_at: Option<Timestamp>,
    pub copies: Copies,
    pub(super) delegated: Delegated,
    /// A copy of the queue's, so that a restart does not begin the day anew.
    pub quota: Quota,
    /// The newest slot of this node that was looked at.
    slot: Option<(Round, Slot)>,
    /// The last poll during a start or an outage. Turns before it are sealed later, and are no news.
    #[serde(skip)]
    excused_until: Timestamp,
    /// Our owner as the node last described them, for alerts while the node is down.
    pub owner: OwnerDocument,
    /// The first of the owner's contacts. A file without `owner` has only this one.
    contact: Option<Contact>,
    pub muted_until: Option<Timestamp>,
    #[serde(flatten)]
    pub outbox: Outbox,
}

impl Memory {
    /// Loads the state from `path`. Without a path, the state starts empty and is never saved.
    pub(crate) fn read(path: Option<&Path>) -> Result<Memory, CommandError> {
        let Some(path) = path else { return Ok(Memory::default()) };
        let saved = SmallFile::at(path);
        if !saved.has_valid_copy() && is_foreign(path)? {
            let message =
                format!("{} is no memory of `watch`, and would be overwritten", path.display());
            return Err(CommandError::new(Exit::Failed, "exists", message)
                .action("give --remember another name"));
        }
        // With a lost file we start anew, and report again what is still the case.
        let contents = saved.read(json_file::parse).map_err(|error| {
            file::io_failure("file", format!("{} cannot be read", path.display()), &error)
        })?;
        let mut memory = match contents {
            Contents::Valid(memory) => memory,
            Contents::Missing => Memory::default(),
            Contents::Lost => {
                set_aside(path);
                Memory { was_lost: true, ..Memory::default() }
            }
        };
        if memory.owner.contacts.is_empty() {
            memory.owner.contacts.extend(memory.contact.clone());
        }
        Ok(Memory { file: Some(path.to_owned()), ..memory })
    }

    /// Saves the state if it has changed. An error is only logged, since alerts matter most when
    /// the disk is full.
    pub(crate) fn write(&mut self) {
        let Some(path) = &self.file else { return };
        let text = serde_json::to_string(&self).expect("plain data");
        if text == self.written {
            return;
        }
        match SmallFile::at(path).write(text.as_bytes()) {
            Ok(()) => {
                self.written = text;
                self.is_unwritable = false;
            }
            Err(error) if !self.is_unwritable => {
                self.is_unwritable = true;
                print_stderr(file::write_failure(path, &error).line());
            }
            // The error has been logged already.
            Err(_) => {}
        }
    }

    /// Keeps what the node has said about our owner. Returns whether the contacts have changed.
    pub(super) fn update_owner(&mut self, facts: &PollFindings) -> bool {
        let Some(owner) = facts.owners.first() else { return false };
        self.muted_until = facts.muted_until;
        self.contact = owner.contacts.first().cloned();
        let has_new_contacts = self.owner.contacts != owner.contacts;
        self.owner = owner.clone();
        has_new_contacts
    }

    /// Whether our owner has yet to be told that a member is away.
    pub(super) fn has_untold_absence(&self) -> bool {
        let prefix = Event::MemberAway.to_string();
        self.lasting.keys().any(|key| key.starts_with(&prefix) && !self.said.contains_key(key))
            || self.outbox.has_condition(&[Event::MemberAway])
    }

    /// Compares a poll with what has been reported. Queues a message for each change, and returns
    /// those messages.
    pub(crate) fn queue_alerts_for_changes(
        &mut self,
        now: Monotonic,
        facts: &PollFindings,
    ) -> Vec<OwnerMessage> {
        self.aftermath.update(now, facts);
        let mut messages = self.queue_alarms(now, facts);
        let doubted =
            self.said.iter().filter(|(_, condition)| self.is_doubted(now, condition, facts));
        self.doubted = doubted.map(|(key, _)| key.clone()).collect();

        // Reports of what is over, each with whether a watcher has told the owner already.
        let mut past = self.own_outages.review(now, facts, &self.owner);
        if facts.node_answered {
            // Turns that are missed because of a known trouble need no alert of their own. On a public
            // network that holds only after an alarm about the trouble, or the owner would hear nothing.
            let is_explained = self.has_said(Event::Clock)
                || (facts.is_unwell && (!facts.is_public || self.has_said_reason(facts)));
            messages.extend(self.queue_all_clears(now, facts));

            // A private network sends a former member no more seals, so it still expects slots.
            let is_dropped = facts.reasons.iter().any(|(_, code)| code == "dropped");
            let is_excused =
                self.aftermath.is_on(now) || facts.has_just_started || is_dropped || is_explained;
            if is_excused {
                self.excused_until = facts.time;
            }
            // Excused slots are looked at too, so that a later poll does not take them for new.
            let missed = self.missed_slots_message(facts);
            if !is_excused && let Some(message) = missed {
                let is_told_by_watcher = false;
                past.push((message, is_told_by_watcher));
            }
            self.pass_on_test(facts);
        }

        for (message, is_told_by_watcher) in past {
            let except = if is_told_by_watcher { self.public_contacts() } else { Vec::new() };
            self.outbox.push(None, message.clone(), &except);
            messages.push(message);
        }
        messages
    }

    /// Queues an alarm for each condition that has lasted long enough and is news to the owner.
    fn queue_alarms(&mut self, now: Monotonic, facts: &PollFindings) -> Vec<OwnerMessage> {
        let previously_lasting = std::mem::take(&mut self.lasting);
        let mut messages = Vec::new();
        // The alarm about a voided restart names the repair. A second one, about the halt that comes
        // with it, would tell the owner to wait.
        let is_left_behind =
            facts.conditions.iter().any(|condition| condition.code() == "restart_voided");

        for condition in &facts.conditions {
            let event = condition.event;
            let key = condition.key();
            let begun = previously_lasting.get(&key).copied().unwrap_or(now);
            self.lasting.insert(key.clone(), begun);

            let grace = if event == Event::CutOff {
                CUT_OFF_GRACE_MS
            } else if condition.is_unsteady() {
                UNSTEADY_GRACE_MS
            } else {
                ALERT_GRACE_MS
            };
            let patience = coin::patience_ms(event, condition.code(), facts.coin_round_seconds);
            let grace = grace.max(patience);
            let is_due = condition.is_certain || now >= begun.plus(grace);

            // A condition gets no alarm if another alarm covers it.
            let is_symptom = (event == Event::SealLate && self.has_said(Event::SealLate))
                || (event == Event::CutOff && !facts.is_public && self.has_explained_isolation())
                || (condition.code() == "halted" && is_left_behind)
                || (condition.code() == "dropped" && self.has_said_code("registration_ended"))
                || self.has_said_notice(condition);
            if !is_due
                || is_symptom
                || self.said.contains_key(&key)
                || self.is_doubted(now, condition, facts)
            {
                continue;
            }

            let mut condition = condition.clone();
            // A watcher sees that our node has stopped, and writes to the contacts that it can reach.
            if condition.subject.as_deref() == Some("node") && facts.is_node_stopped {
                condition.except.clone_from(&self.owner.watched_contacts);
            }
            let first_seen = Timestamp(facts.time.0.saturating_sub(now.since(begun)));
            let since = *condition.since.get_or_insert(first_seen.0 / 1000);
            let message = condition.message(since);
            self.outbox.push(Some(&key), message.clone(), &condition.except);
            self.said.insert(key, condition);
            messages.push(message);
        }
        messages
    }

    /// Queues an all-clear for each reported condition that is over, and forgets the condition.
    fn queue_all_clears(&mut self, now: Monotonic, facts: &PollFindings) -> Vec<OwnerMessage> {
        let previously_ending = std::mem::take(&mut self.ending);
        let mut messages = Vec::new();

        for (key, condition) in self.said.clone() {
            // While an outage hides a trouble, nobody knows whether it is over.
            let is_hidden = condition.needs_members() && facts.doubts_own_line;
            if self.lasting.contains_key(&key) {
                continue;
            }
            if facts.may_still_apply(&condition) || is_hidden {
                // A notice may have been withdrawn, so an alarm that has not gone yet waits.
                if condition.is_notice() {
                    self.doubted.push(key);
                }
                continue;
            }

            // If seals were late for several reasons, only the last one to end gives an all-clear.
            let similar = self.said.values().filter(|said| said.event == condition.event);
            let is_silent = facts.is_about_former_member(&condition)
                || condition.is_unsteady()
                || condition.is_one_off()
                || (condition.event == Event::SealLate && similar.count() > 1);

            let ended_at = previously_ending.get(&key).copied().unwrap_or(now);
            let to = Timestamp(facts.time.0.saturating_sub(now.since(ended_at)));
            let from = condition.since.map_or(to, Timestamp::from_secs).min(to);
            let member = if condition.event == Event::MemberAway {
                condition.subject.as_ref()
            } else {
                None
            };
            let outage = member.and_then(|member| {
                let outage = facts.explain_absence(member, from)?;
                Some(facts.correct_start(member, outage, from))
            });

            // The condition is kept for now if a member has yet to say why it was away, if it is of a
            // kind that often comes back, or if we do not know yet whether its alarm has arrived.
            let awaits_cause =
                member.is_some() && outage.is_none() && now < ended_at.plus(CAUSE_WAIT_MS);
            let may_return = condition.is_unsteady() && now < ended_at.plus(UNSTEADY_MEMORY_MS);
            if (awaits_cause && !is_silent) || may_return || self.outbox.is_sending(&key) {
                self.doubted.push(key.clone());
                self.ending.insert(key, ended_at);
                continue;
            }

            let outage = outage.unwrap_or(PastOutage { kind: VerdictKind::Unknown, from, to });
            let closing =
                if is_silent { None } else { closing_messages(&condition, outage, &self.owner) };
            let (all_clear, mut report) = closing.unzip();
            if self.aftermath.explains(now, &condition) {
                report = None;
            }
            // The node forgets a one-off when it restarts, but an alarm that still waits must be sent.
            if report.is_none() && condition.is_one_off() {
                report = Some(condition.message(from.0 / 1000));
            }

            self.outbox.end_condition(&key, all_clear.clone(), report, &condition.except);
            self.delegated.end_condition(&key, condition.is_one_off());
            self.said.remove(&key);
            messages.extend(all_clear);
        }
        messages
    }

    /// Hands the messages that this board cannot send to the readers, and takes back the messages
    /// that the readers are not to send.
    pub(super) fn delegate(&mut self, situation: &Situation) {
        let Memory { outbox, delegated, copies, owner, doubted, .. } = self;
        let time = situation.facts.time;
        delegated.review(situation, &owner.contacts, outbox);
        for contact in &owner.contacts {
            if situation.is_left_to_readers(contact) {
                copies.give_up(contact);
            }
        }
        if self.muted_until.is_some_and(|until| time < until) {
            return;
        }

        outbox.hand_over(time.0 / 1000, doubted, &owner.contacts, |message, condition, contact| {
            delegated.take(situation, message, condition, contact, &owner.contacts)
        });
        delegated.begin_attempts(situation.now, doubted);
    }

    /// Whether an outage, our own clock or an old part of the chain may be the only cause of a
    /// condition.
    fn is_doubted(&self, now: Monotonic, condition: &Condition, facts: &PollFindings) -> bool {
        let is_from_chain = condition.is_notice() || condition.event == Event::DecisionOpen;
        if is_from_chain && facts.is_behind {
            return true;
        }

        (condition.event == Event::MemberAway && !facts.can_judge_others())
            || (condition.event == Event::CutOff && facts.was_home_out_within(CUT_OFF_GRACE_MS))
            || (condition.needs_members() && facts.is_clock_wrong())
            || self.aftermath.explains(now, condition)
    }

    /// Whether the owner knows one of the reasons for which the node is not healthy.
    fn has_said_reason(&self, facts: &PollFindings) -> bool {
        facts.reasons.iter().any(|(event, code)| self.said.contains_key(&format!("{event} {code}")))
    }

    fn has_said_code(&self, code: &str) -> bool {
        self.said.values().any(|condition| condition.code() == code)
    }

    fn has_said_notice(&self, notice: &Condition) -> bool {
        let alarm = self.said.values().find(|said| said.code() == "registration_ended");
        alarm.is_some_and(|alarm| switch_off::is_repetition(notice.code(), &alarm.text))
    }

    fn has_explained_isolation(&self) -> bool {
        self.has_said(Event::MemberAway)
            || self.said.values().any(|said| said.subject.as_deref() == Some("port_blocked"))
    }

    fn has_said(&self, event: Event) -> bool {
        self.said.values().any(|said| said.event == event)
    }

    /// The contacts to which watchers write.
    fn public_contacts(&self) -> Vec<Contact> {
        self.owner.contacts.iter().filter(|contact| contact.is_public()).cloned().collect()
    }

    /// Follows a watcher's test with a test from this board, since most alerts come from this
    /// board. A contact to which only we may write gets no other test.
    fn pass_on_test(&mut self, facts: &PollFindings) {
        if facts.tested_at == self.tested_at {
            return;
        }
        self.tested_at = facts.tested_at;
        let Some(at) = facts.tested_at.filter(|at| facts.time.since(*at) < TEST_AGE_MS_MAX) else {
            return;
        };

        let (public, private): (Vec<Contact>, Vec<Contact>) =
            self.owner.contacts.iter().cloned().partition(Contact::is_public);
        let board = self.owner.title(&self.owner.member);
        for (text, to, except) in
            [(test_text(board), &private, &public), (own_test_text(board), &public, &private)]
        {
            if !to.is_empty() {
                let member = Some(self.owner.member.clone());
                let message = OwnerMessage { event: Event::Test, member, at: at.0 / 1000, text };
                self.outbox.push(None, message, except);
            }
        }
    }

    /// One message about all slots that this node has missed since the last poll.
    fn missed_slots_message(&mut self, facts: &PollFindings) -> Option<OwnerMessage> {
        let newest = facts.slots.last().map(|duty| (duty.round, duty.slot));
        let last_checked = self.slot;
        self.slot = newest.max(last_checked);
        // Slots that were missed before the first poll are not reported.
        let last_checked = last_checked?;

        let new = facts.slots.iter().filter(|duty| (duty.round, duty.slot) > last_checked);
        // A node that may not sign yet, as after a restore, says so in its health.
        let new = new.filter(|duty| duty.missed != Some(MissReason::SignState));
        // Among friends, a block that loses against another costs nothing.
        let new = new.filter(|duty| {
            find_turn(facts, duty).is_none_or(|turn| {
                turn.starts_at > self.excused_until
                    && (facts.is_public || turn.outcome != TurnOutcome::Lost)
            })
        });
        let missed: Vec<_> = new.filter_map(|duty| Some((duty, duty.missed?))).collect();
        let (last_missed, why) = missed.last()?;

        // In a standstill turns fail for lack of peers, and the standstill has its own alert.
        let is_standstill =
            facts.reasons.iter().any(|(_, code)| ReasonKind::of(code).is_about_network);
        if facts.is_public && (is_standstill || !coin::keeps_missing_turns(&facts.slots)) {
            return None;
        }

        let count = match missed.len() {
            1 => "its turn".to_owned(),
            count => format!("{count} turns, the last one"),
        };
        let detail = match find_turn(facts, last_missed) {
            Some(turn) => {
                let lost =
                    if turn.outcome == TurnOutcome::Lost { "its block was lost, as " } else { "" };
                let time = Wording::for_owner(&self.owner).time(turn.starts_at);
                format!("at {time}: {lost}{}", turn.cause()?)
            }
            None => format!("just now: {why}"),
        };
        // The causes are worded for operators, who call a turn a slot.
        let text = format!("Your board has missed {count} {}.", detail.replace("slot", "turn"));
        Some(OwnerMessage { event: Event::SlotMissed, member: None, at: facts.time.0 / 1000, text })
    }
}

/// What the sealed chain says about one of this node's slots.
fn find_turn<'a>(facts: &'a PollFindings, duty: &Duty) -> Option<&'a PastTurn> {
    facts.turns.iter().find(|turn| turn.round == duty.round && turn.slot == duty.slot)
}

/// Whether a file holds something other than a state, which must not be overwritten.
fn is_foreign(path: &Path) -> Result<bool, CommandError> {
    let text = match file::read_stored(path, FILE_BYTES_MAX, "the memory of `watch`") {
        Err(failure) if failure.exit() == Exit::Missing => return Ok(false),
        text => text?,
    };
    Ok(!text.trim_matches(['\0', '\n']).is_empty() && !text.starts_with(FILE_CONTENT_PREFIX))
}

/// The all-clear for a condition that has ended, and the report for an owner who has had no alarm.
/// Decisions and updates have neither.
fn closing_messages(
    condition: &Condition,
    outage: PastOutage,
    owner: &OwnerDocument,
) -> Option<(OwnerMessage, OwnerMessage)> {
    let wording = Wording::for_owner(owner);
    let at = outage.to.0 / 1000;
    // Only the alarm's first sentence is repeated. The rest is advice, and a holder who followed that
    // again would pay a second fee.
    let fact = condition.text.split(". ").next().unwrap_or_default().trim_end_matches('.');
    let all_clear = match condition.event {
        Event::MemberAway => {
            let member = condition.subject.clone();
            let text = wording
                .all_clear(Board::Other(owner.title_of_other(member.as_ref()?)), Some(outage));
            let message = OwnerMessage { event: Event::MemberBack, member, at, text };
            return Some((message.clone(), message));
        }
        Event::CutOff => "Your board reaches the other boards again.".to_owned(),
        Event::SealLate => "Rounds are sealed again.".to_owned(),
        Event::Clock => "The clock is right again.".to_owned(),
        // The warning about a damaged file only expires, which is no news.
        Event::Disk if condition.subject.as_deref() == Some("file_damaged") => return None,
        Event::Disk | Event::Trouble => format!("This is over: {fact}."),
        Event::MemberBack
        | Event::Outage
        | Event::Over
        | Event::SlotMissed
        | Event::DecisionOpen
        | Event::Update
        | Event::MonitorDown
        | Event::MonitorUp
        | Event::Certificate
        | Event::Test => return None,
    };

    let report =
        format!("This lasted {}, and is over: {fact}.", wording.span(outage.from, outage.to));
    Some((
        OwnerMessage { event: Event::Over, member: None, at, text: all_clear },
        OwnerMessage { event: Event::Over, member: None, at, text: report },
    ))
}

#[cfg(test)]
mod coin_tests;

#[cfg(test)]
mod outage_tests;

#[cfg(test)]
mod tests {
    use super::*;

    /// A poll in which the member ben is reported away, known to be online, or neither.
    fn poll(is_away: bool, is_there: bool) -> PollFindings {
        let condition = Condition {
            event: Event::MemberAway,
            subject: Some("ben".to_owned()),
            since: Some(7),
            text: "ben has vanished.".to_owned(),
            is_certain: true,
            except: Vec::new(),
        };
        PollFindings {
            conditions: if is_away { vec![condition] } else { Vec::new() },
            there: if is_there { vec!["ben".to_owned()] } else { Vec::new() },
            members: vec!["ben".to_owned()],
            node_answered: true,
            ..PollFindings::default()
        }
    }

    fn events(messages: &[OwnerMessage]) -> Vec<Event> {
        messages.iter().map(|message| message.event).collect()
    }

    #[test]
    fn everything_is_said_once_also_after_a_restart() {
        let folder = tempfile::tempdir().expect("a directory");
        let file = folder.path().join("memory");
        let mut memory = Memory::read(Some(&file)).expect("there is none yet");
        assert_eq!(
            events(&memory.queue_alerts_for_changes(Monotonic::from_secs(100), &poll(true, false))),
            [Event::MemberAway]
        );
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(105), &poll(true, false)),
            []
        );
        memory.write();
        let mut memory = Memory::read(Some(&file)).expect("it was written");
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(110), &poll(true, false)),
            []
        );
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(115), &poll(false, false)),
            [],
            "the node has just started"
        );
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(120), &poll(false, true)),
            [],
            "ben may say why"
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(Monotonic::from_secs(150), &poll(false, true))),
            [Event::MemberBack]
        );
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(155), &poll(false, true)),
            []
        );
    }

    #[test]
    fn member_that_was_dropped_is_not_called_back() {
        let mut memory = Memory::default();
        memory.queue_alerts_for_changes(Monotonic::from_secs(100), &poll(true, false));
        let dropped = PollFindings { members: Vec::new(), ..poll(false, false) };
        assert_eq!(memory.queue_alerts_for_changes(Monotonic::from_secs(105), &dropped), []);
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(110), &poll(false, true)),
            [],
            "it is forgotten"
        );
    }

    #[test]
    fn what_may_pass_is_said_when_it_lasts() {
        let mut facts = poll(false, true);
        let trouble = Condition { event: Event::SealLate, is_certain: false, ..away_condition() };
        facts.conditions.push(trouble);
        let mut memory = Memory::default();
        assert_eq!(memory.queue_alerts_for_changes(Monotonic::from_secs(100), &facts), []);
        assert_eq!(
            memory.queue_alerts_for_changes(Monotonic::from_secs(105), &poll(false, true)),
            []
        );
        assert_eq!(memory.queue_alerts_for_changes(Monotonic::from_secs(110), &facts), []);
        assert_eq!(
            memory.queue_alerts_for_changes(
                Monotonic::from_secs(110).plus(ALERT_GRACE_MS - 1_000),
                &facts
            ),
            [],
            "it counts from the last time on"
        );
        assert_eq!(
            events(
                &memory.queue_alerts_for_changes(
                    Monotonic::from_secs(110).plus(ALERT_GRACE_MS),
                    &facts
                )
            ),
            [Event::SealLate]
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(Monotonic::from_secs(500), &poll(false, true))),
            [Event::Over]
        );
    }

    #[test]
    fn holder_hears_of_a_standstill_once_and_gets_no_all_clear_for_the_warning_before_it() {
        let facts = |event, code: &str| PollFindings {
            conditions: vec![Condition {
                event,
                subject: Some(code.to_owned()),
                ..away_condition()
            }],
            reasons: vec![(event, code.to_owned())],
            is_public: true,
            is_settled: true,
            ..poll(false, true)
        };
        let mut memory = Memory::default();
        let mut said =
            |facts| events(&memory.queue_alerts_for_changes(Monotonic::from_secs(100), &facts));
        assert_eq!(said(facts(Event::Trouble, "quorum_thin")), [Event::Trouble]);
        let restarted = PollFindings { is_public: true, ..poll(false, true) };
        assert_eq!(said(restarted), []);
        assert_eq!(said(facts(Event::SealLate, "votes_missing")), [Event::SealLate]);
        assert_eq!(said(facts(Event::SealLate, "no_seal")), []);
        assert_eq!(said(facts(Event::Trouble, "quorum_thin")), [Event::Over]);
    }

    #[test]
    fn closed_port_is_told_once_although_its_hint_comes_and_goes() {
        let mut memory = Memory::default();
        let told_at = (0..3 * UNSTEADY_MEMORY_MS / 1000).step_by(600).filter(|now| {
            let mut facts = poll(false, true);
            let hint = Condition::new(Event::Trouble, Some("port_closed".into()), String::new());
            facts.conditions.extend((*now < 50_000 && now % 9_000 < 6_000).then_some(hint));
            !memory.queue_alerts_for_changes(Monotonic::from_secs(*now), &facts).is_empty()
        });
        assert_eq!(Vec::from_iter(told_at), [UNSTEADY_GRACE_MS / 1000]);
    }

    fn away_condition() -> Condition {
        poll(true, false).conditions.remove(0)
    }

    #[test]
    fn seals_are_not_called_back_while_they_are_missing_for_another_reason() {
        let late = Condition { event: Event::SealLate, ..away_condition() };
        let mut memory = Memory::default();
        memory.queue_alerts_for_changes(
            Monotonic::from_secs(100),
            &PollFindings { conditions: vec![late], ..poll(false, true) },
        );
        let reasons = vec![(Event::SealLate, "no_blocks".to_owned())];
        assert_eq!(
            memory.queue_alerts_for_changes(
                Monotonic::from_secs(105),
                &PollFindings { reasons, ..poll(false, true) }
            ),
            []
        );
        assert_eq!(
            memory.queue_alerts_for_changes(
                Monotonic::from_secs(110),
                &PollFindings { is_starting_or_syncing: true, ..poll(false, true) }
            ),
            []
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(Monotonic::from_secs(115), &poll(false, true))),
            [Event::Over]
        );
    }

    #[test]
    fn memory_of_the_release_is_read_and_another_file_is_left_alone() {
        let folder = tempfile::tempdir().expect("a directory");
        let file = folder.path().join("memory");
        let waiting = r#"[{"event":"disk","member":null,"at":7,"text":"full"}]"#;
        std::fs::write(
            &file,
            format!(
                r#"{{"said":{{}},"slot":[3,1],"waiting":{waiting},"counts":{{"disk ":[7,1]}}}}"#
            ),
        )
        .unwrap();
        let mut sent = Vec::new();
        Memory::read(Some(&file)).unwrap().outbox.offer_next(8, false, &[], |message, _| {
            sent.push(message.text);
            true
        });
        assert_eq!(sent, ["full"]);
        let file = folder.path().join("notes");
        std::fs::write(&file, "my notes").unwrap();
        assert!(Memory::read(Some(&file)).unwrap_err().has_code("exists"));
    }

    #[test]
    fn wrong_clock_is_told_without_what_follows_from_it() {
        let mut facts = poll(false, true);
        for (event, code) in [(Event::SealLate, "sealed_ahead"), (Event::Clock, "clock")] {
            facts.conditions.push(Condition {
                event,
                subject: Some(code.to_owned()),
                ..away_condition()
            });
            facts.reasons.push((event, code.to_owned()));
        }
        assert_eq!(
            events(&Memory::default().queue_alerts_for_changes(Monotonic::from_secs(100), &facts)),
            [Event::Clock]
        );
    }
}
