//! Decides what a node writes for a request, and what a reader writes by itself.
//!
//! Before a reader writes its records, it checks their effect with the rule that boards apply. It
//! writes nothing that it has said already. Only its newest statements are in force, so it repeats
//! a post that its next record would push out of them.

use hypernode_core::types::clock::{Clock, DAY_MS, Round, Timestamp};
use hypernode_core::types::key::PublicKey;

use crate::document::NoticeRequest;
use crate::history::{Draft, History, Log, Readers, STATEMENTS_IN_FORCE};
use crate::notice::{
    DECLINE_TOPIC, LIST_TOPIC, ListNote, Notice, Poll, ReaderStatement, TOPIC, days_max, tidy_text,
};
use crate::refusal::Refusal;
use crate::standing::{OPEN_POLLS_MAX, Posting, Postings, SHOWN_MAX};
use crate::timing::{can_reach_holders, end_after, slack_ms, takes_answers};

/// How long a notice lasts unless its end is given.
const DAYS_DEFAULT: u64 = 7;
/// A post gets a new note about its list after this time, since a small disk keeps no old records.
const NOTE_AGE_MS_MAX: u64 = 30 * DAY_MS;

/// What a request comes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The notice that it is about.
    pub id: String,
    /// To be written all or none. Empty if the request repeats what holds already.
    pub records: Vec<Draft>,
}

/// What one reader knows, its own unsealed records included.
pub struct ReaderView {
    history: History,
    postings: Postings,
    readers: Readers,
    own: PublicKey,
    now: Timestamp,
    /// The records that are decided on. `history` and `postings` have them already.
    records: Vec<Draft>,
}

/// The record of an answer, by its number from 1 on. `earlier` is the index of the node's last one.
pub fn decide_answer(
    poll: &Notice,
    answer: usize,
    earlier: Option<usize>,
    clock: &Clock,
    now: Timestamp,
) -> Result<Decision, Refusal> {
    if now >= poll.ends_at {
        return Err(Refusal::PollEnded);
    }
    let content = answer.to_string();
    let index = poll.read_answer(&content, now).ok_or(Refusal::NoSuchAnswer(answer))?;

    let mut records = Vec::new();
    if earlier != Some(index) {
        if !takes_answers(poll, clock, now) {
            return Err(Refusal::TooLateToAnswer);
        }
        records.push(Draft { topic: poll.answer_topic(), content });
    }
    Ok(Decision { id: poll.id(), records })
}

impl ReaderView {
    /// Fails unless `own` is a reader.
    pub fn new(
        history: History,
        readers: Readers,
        own: PublicKey,
        now: Timestamp,
    ) -> Result<ReaderView, Refusal> {
        if readers.keys.is_empty() {
            return Err(Refusal::NoReaders);
        }
        if !readers.keys.contains(&own) {
            return Err(Refusal::NotReader);
        }
        let postings = Postings::new(&history, &readers);
        Ok(ReaderView { history, postings, readers, own, now, records: Vec::new() })
    }

    /// What boards will say once all that this reader knows is sealed.
    pub fn postings(&self) -> &Postings {
        &self.postings
    }

    /// Decides on a reader's request. The week that weighs a new poll ends with `sealed_round`.
    pub fn decide(
        mut self,
        request: &NoticeRequest,
        sealed_round: Round,
    ) -> Result<Decision, Refusal> {
        if self.readers.keys.len() == 1 {
            return Err(Refusal::OneReader);
        }

        let id = match request {
            NoticeRequest::Post { text, answers, ends_at, is_exact_end } => {
                let new = self.draft(text, answers, *ends_at, sealed_round);
                let notice = self.find_meant(new, ends_at.is_some(), *is_exact_end)?;
                self.stand_behind(&notice)?;
                notice.id()
            }
            NoticeRequest::Confirm { id } => {
                self.confirm(id)?;
                id.clone()
            }
            NoticeRequest::Withdraw { id } => {
                self.withdraw(id)?;
                id.clone()
            }
            NoticeRequest::Decline { id } => {
                self.decline(id)?;
                id.clone()
            }
            NoticeRequest::Answer { .. } => return Err(Refusal::UnknownId("poll")),
        };
        Ok(Decision { id, records: self.records })
    }

    /// The records that a reader writes without a request. It notes which trust list it follows,
    /// once that matters. If fewer readers are needed now, it also posts again the notices that
    /// count, so that the lower number applies to them too.
    pub fn keep_up(mut self) -> Vec<Draft> {
        let has_postings = !self.postings.current(self.now).is_empty();
        let needs_more_than_two = self.readers.list > 0 && self.readers.needed() > 2;
        if has_postings || needs_more_than_two {
            self.note_list(u64::MAX);
        }

        let mut renewed = Vec::new();
        for posting in self.postings.current(self.now) {
            let is_own = posting.readers.contains_key(&self.own);
            if is_own && posting.counts() && posting.gains_from(&self.own, self.postings.needed) {
                renewed.push(posting.notice.clone());
            }
        }
        for notice in renewed.into_iter().take(SHOWN_MAX) {
            self.write_statement(&ReaderStatement::Post(notice));
        }
        self.records
    }

    /// Whether this reader has yet to confirm or to decline it.
    pub fn waits_here(&self, posting: &Posting) -> bool {
        self.postings.is_waiting_for(posting, &self.own, self.now)
    }

    /// For a notice that lacks readers: why it is too late, or why this reader cannot confirm it.
    pub fn find_refusal(&self, posting: &Posting) -> Option<Refusal> {
        let refusal = self.check_confirmation(&posting.notice).err()?;
        let can_help = posting.gains_from(&self.own, self.postings.needed);
        (can_help || refusal == Refusal::TooLateToShow).then_some(refusal)
    }

    /// Says why this reader could not stand behind a notice now.
    fn check_confirmation(&self, notice: &Notice) -> Result<(), Refusal> {
        let posting = self.postings.find(&notice.id(), self.now);
        if posting.is_some_and(Posting::counts) {
            return Ok(());
        }
        if self.now >= notice.ends_at && self.readers.list > 0 {
            // The result of a poll may have lost a reader.
            return Ok(());
        }
        if !can_reach_holders(notice, &self.history.clock, self.now) {
            return Err(Refusal::TooLateToShow);
        }

        // A notice that waits for readers takes a place only if we have posted it. So a stolen
        // reader cannot use up the places.
        let mut others = self.list_own_or_counting();
        others.retain(|other| other.notice != *notice && !self.is_own_twin(other, notice));
        if others.len() >= SHOWN_MAX {
            return Err(Refusal::TooManyNotices);
        }
        let open_polls = others.iter().filter(|other| other.notice.poll.is_some()).count();
        if notice.poll.is_some() && open_polls >= OPEN_POLLS_MAX {
            return Err(Refusal::TooManyPolls);
        }
        Ok(())
    }

    fn draft(
        &self,
        text: &str,
        answers: &[String],
        ends_at: Option<Timestamp>,
        weights_until: Round,
    ) -> Notice {
        let answers = Vec::from_iter(answers.iter().map(|answer| tidy_text(answer)));
        let poll = (!answers.is_empty()).then_some(Poll { answers, weights_until });
        let default_end = end_after(self.now, DAYS_DEFAULT * DAY_MS, days_max(poll.is_some()));
        Notice { text: tidy_text(text), ends_at: ends_at.unwrap_or(default_end), poll }
    }

    /// The notice that a post means: an existing one with the same words and end, or else `new`.
    fn find_meant(&self, new: Notice, has_end: bool, is_exact: bool) -> Result<Notice, Refusal> {
        let clock = &self.history.clock;
        new.check(self.now, clock).map_err(|error| Refusal::Invalid(error.to_string()))?;

        let mut same_words = self.postings.current(self.now);
        same_words.retain(|posting| {
            posting.notice.has_words_of(&new) && can_reach_holders(&posting.notice, clock, self.now)
        });
        same_words.sort_by_key(|posting| (!posting.counts(), !self.is_own(posting), &posting.id));
        for posting in &same_words {
            let is_declined = posting.declined_by.contains(&self.own);
            let has_same_end = posting.notice.ends_at == new.ends_at
                || (!is_exact && self.has_about_the_end(posting, new.ends_at));
            if (has_same_end || !has_end) && (!is_declined || posting.counts()) {
                return Ok(posting.notice.clone());
            }
        }
        if let Some(other) = same_words.iter().find(|other| other.counts() || self.is_own(other)) {
            return Err(Refusal::OtherEnd { id: other.id.clone(), ends_at: other.notice.ends_at });
        }

        if new.ends_at.since(self.now) < 2 * clock.round_ms() {
            let why = "it would end before holders see it: give it two rounds or more";
            return Err(Refusal::Invalid(why.to_owned()));
        }
        Ok(new)
    }

    /// Whether an end that was given as a length means that of a posting. Another reader may have
    /// been given the same length some hours ago.
    fn has_about_the_end(&self, posting: &Posting, ends_at: Timestamp) -> bool {
        let length_ms = ends_at.since(self.now);
        if posting.notice.ends_at.0.abs_diff(ends_at.0) <= slack_ms(length_ms) {
            return true;
        }
        if self.is_own(posting) {
            return false;
        }
        posting.readers.values().any(|support| {
            let its_length_ms = posting.notice.ends_at.since(support.since);
            its_length_ms.abs_diff(length_ms) <= slack_ms(length_ms)
        })
    }

    /// Confirms a notice. If two readers have posted the same words at the same time, both go on
    /// with the notice that has the lower id.
    fn confirm(&mut self, id: &str) -> Result<(), Refusal> {
        let posting = self.find(id)?.clone();
        let mut twins = Vec::new();
        for other in self.postings.current(self.now) {
            if self.is_own_twin(other, &posting.notice) && !self.is_own(&posting) {
                if other.counts() || (other.id < posting.id && !posting.counts()) {
                    return Err(Refusal::Twin(other.id.clone()));
                }
                twins.push(other.id.clone());
            }
        }

        self.stand_behind(&posting.notice)?;
        for twin in twins {
            self.write_statement(&ReaderStatement::Withdraw(twin));
        }
        Ok(())
    }

    fn stand_behind(&mut self, notice: &Notice) -> Result<(), Refusal> {
        let posting = self.postings.find(&notice.id(), self.now);
        if posting.is_some_and(|posting| !posting.gains_from(&self.own, self.postings.needed)) {
            return Ok(());
        }
        self.check_confirmation(notice)?;

        let mut shown_before = Vec::from_iter(self.postings.shown(self.now).into_iter().cloned());
        shown_before.retain(|shown| self.now < shown.ends_at);
        self.note_list(NOTE_AGE_MS_MAX);
        self.write_statement(&ReaderStatement::Post(notice.clone()));

        let shown_after = self.postings.shown(self.now);
        match shown_before.iter().find(|shown| !shown_after.contains(shown)) {
            Some(lost) => Err(Refusal::WouldEnd(lost.id())),
            None => Ok(()),
        }
    }

    fn withdraw(&mut self, id: &str) -> Result<(), Refusal> {
        let posting = self.find(id)?;
        if self.is_own(posting) {
            self.write_statement(&ReaderStatement::Withdraw(id.to_owned()));
        } else if !posting.withdrawn_by.contains(&self.own) {
            return Err(Refusal::NotPosted);
        }
        Ok(())
    }

    fn decline(&mut self, id: &str) -> Result<(), Refusal> {
        let posting = self.find(id)?;
        if posting.counts() || !posting.gains_from(&self.own, self.postings.needed) {
            return Err(Refusal::NotWaiting);
        }
        if !posting.declined_by.contains(&self.own) {
            self.write(Draft { topic: DECLINE_TOPIC.to_owned(), content: id.to_owned() });
        }
        Ok(())
    }

    /// Notes the present list, unless the last note says the same and is young enough.
    fn note_list(&mut self, age_ms_max: u64) {
        let present = ListNote { list: self.readers.list, needed: self.readers.needed() };
        let last = self.history.log_of(&self.own).and_then(|log| log.notes().last());
        let is_noted =
            last.is_some_and(|(_, note, at)| note == present && self.now.since(at) <= age_ms_max);
        if !is_noted {
            self.write(Draft::new(LIST_TOPIC, &present));
        }
    }

    /// Writes a statement, after the posts that it would push out.
    fn write_statement(&mut self, statement: &ReaderStatement) {
        for _ in 1..STATEMENTS_IN_FORCE {
            let Some(lapsing) = self.find_lapsing() else { break };
            self.write(Draft::new(TOPIC, &ReaderStatement::Post(lapsing)));
        }
        self.write(Draft::new(TOPIC, statement));
    }

    /// The open or shown notice that would lose this reader with its next statement.
    fn find_lapsing(&self) -> Option<Notice> {
        let number = self.history.log_of(&self.own).and_then(Log::next_to_lapse)?;
        let lapsing = self.postings.current(self.now).into_iter().find(|posting| {
            posting.readers.get(&self.own).is_some_and(|support| support.number == number)
        })?;

        let notice = &lapsing.notice;
        let matters = self.now < notice.ends_at || self.postings.shown(self.now).contains(&notice);
        matters.then(|| notice.clone())
    }

    fn write(&mut self, draft: Draft) {
        self.history.append(self.own, &draft, self.now);
        self.postings = Postings::new(&self.history, &self.readers);
        self.records.push(draft);
    }

    /// The open notices that count, or behind which this reader stands.
    fn list_own_or_counting(&self) -> Vec<&Posting> {
        let mut postings = self.postings.current(self.now);
        postings.retain(|posting| {
            self.now < posting.notice.ends_at && (posting.counts() || self.is_own(posting))
        });
        postings
    }

    /// Whether this reader stands behind `other`, which differs from `notice` only by a few minutes.
    fn is_own_twin(&self, other: &Posting, notice: &Notice) -> bool {
        let longer_ms = notice.ends_at.max(other.notice.ends_at).since(self.now);
        self.is_own(other)
            && other.notice != *notice
            && other.notice.has_words_of(notice)
            && other.notice.ends_at.0.abs_diff(notice.ends_at.0) <= slack_ms(longer_ms)
    }

    fn is_own(&self, posting: &Posting) -> bool {
        posting.readers.contains_key(&self.own)
    }

    fn find(&self, id: &str) -> Result<&Posting, Refusal> {
        self.postings.find(id, self.now).ok_or(Refusal::UnknownId("notice"))
    }
}

#[cfg(test)]
mod tests;
