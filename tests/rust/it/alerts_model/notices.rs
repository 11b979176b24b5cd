//! Readers that post, confirm and withdraw on a coin with rounds of an hour, while the keepers change
//! the readers and one of them may be stolen.
//!
//! The package `hypernode_notices` makes each decision, as in a node. The model is the chain between
//! them: a running reader's records reach a block in the step in which it writes them, those of one
//! that is off wait, and a seal is drawn. The judge keeps its own book of who stands behind what,
//! and panics at the first broken rule.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::types::clock::{Clock, DAY_MS, Round, Timestamp};
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::Network;
use hypernode_core::types::rng::Rng;
use hypernode_notices::document::NoticeRequest;
use hypernode_notices::history::{Draft, History, Readers};
use hypernode_notices::notice::{DECLINE_TOPIC, LIST_TOPIC, Notice, ReaderStatement, TOPIC};
use hypernode_notices::quorum::GRACE_MS;
use hypernode_notices::requests::{Decision, ReaderView, decide_answer};
use hypernode_notices::standing::{OPEN_POLLS_MAX, Postings, SHOWN_MAX};
use serde_json::json;

const READERS_MAX: usize = 6;
const HOUR_MS: u64 = 3_600_000;
/// Up to and past the limits of a notice and of a poll.
const LENGTHS_HOURS: [u64; 10] = [1, 2, 3, 48, 168, 336, 337, 1440, 2160, 2161];

/// The readers, their chain, and what their maintainers were told.
pub(crate) struct NoticeWorld {
    clock: Clock,
    readers: Readers,
    servers: BTreeMap<PublicKey, Server>,
    /// The stolen reader, which the keepers may have removed since.
    thief: Option<PublicKey>,
    /// All records in blocks. The first `sealed_count` are sealed.
    chain: Vec<Record>,
    sealed_count: usize,
    sealed_round: Round,
    /// What a reader reads, and what a board reads that has been there from the start.
    newest: History,
    sealed: History,
    board: Postings,
    judge: Judge,
}

#[derive(Default)]
struct Server {
    is_off: bool,
    last_number: u64,
    /// Its records that no block has yet.
    waiting: Vec<Record>,
    last_order: Option<NoticeRequest>,
}

#[derive(Clone)]
struct Record {
    writer: PublicKey,
    number: u64,
    draft: Draft,
    /// When it was written, and then when its block was forged.
    at: Timestamp,
}

#[derive(Default)]
struct Judge {
    /// By the sealed records: each notice, and who stands behind it.
    standing: BTreeMap<String, (Notice, BTreeSet<PublicKey>)>,
    promises: Vec<Promise>,
    /// What a withdrawal has ended, and nobody has asked for since.
    taken_back: BTreeSet<String>,
}

/// A command has said that holders see a notice.
struct Promise {
    notice: Notice,
    /// Its readers then, without the thief.
    signers: BTreeSet<PublicKey>,
    /// The writer and the number of the record after whose seal it holds.
    from: (PublicKey, u64),
}

impl NoticeWorld {
    /// A network with 2 to 6 readers that begins at `start`.
    pub(crate) fn new(rng: &mut Rng, readers: usize, start: Timestamp) -> NoticeWorld {
        let main = Network::parse(include_str!("../../../../config/main.toml")).unwrap();
        let clock = Clock { origin: start, ..main.clock };
        let mut world = NoticeWorld {
            clock,
            readers: Readers::default(),
            servers: BTreeMap::new(),
            thief: None,
            chain: Vec::new(),
            sealed_count: 0,
            sealed_round: Round(0),
            newest: History::new(clock),
            sealed: History::new(clock),
            board: Postings::default(),
            judge: Judge::default(),
        };
        for _ in 0..readers {
            world.add_reader();
        }
        if rng.one_in(2) {
            world.thief = Some(world.readers()[rng.index(readers)]);
        }
        world
    }

    /// The readers of the list in force.
    pub(crate) fn readers(&self) -> &[PublicKey] {
        &self.readers.keys
    }

    /// The notices that each board shows, with the polls that have ended.
    pub(crate) fn shown(&self, now: Timestamp) -> Vec<Notice> {
        self.board.shown(now).into_iter().cloned().collect()
    }

    /// Draws one action, and judges what follows. `now` must not go back.
    pub(crate) fn step(&mut self, rng: &mut Rng, now: Timestamp) {
        let reader = self.readers()[rng.index(self.readers().len())];
        match rng.below(100) {
            0..20 => self.seal(now),
            20..24 => self.change_readers(rng, now),
            24..28 => self.servers.get_mut(&reader).unwrap().is_off = rng.one_in(3),
            28..32 => self.answer(rng, now),
            _ if self.servers[&reader].is_off => {}
            _ if self.thief == Some(reader) => self.write_as_thief(rng, reader, now),
            32 if rng.one_in(10) => self.post_and_withdraw_many(reader, now),
            _ => self.give_order(rng, reader, now),
        }

        // A reader may go off before its records have left it.
        if rng.one_in(40) {
            self.servers.get_mut(&reader).unwrap().is_off = true;
        }
        self.forge(now);
        self.check_board(now);
    }

    fn add_reader(&mut self) {
        let seed = u8::try_from(self.servers.len() + 1).unwrap();
        let key = SecretKey::from_seed([seed; 32]).public();
        self.servers.insert(key, Server::default());
        self.readers.keys.push(key);
    }

    fn change_readers(&mut self, rng: &mut Rng, now: Timestamp) {
        if self.readers.list >= 100 {
            return;
        }
        let count = self.readers().len();
        if count > 2 && rng.one_in(2) {
            let removed = self.readers.keys.remove(rng.index(count));
            self.judge.promises.retain(|promise| !promise.signers.contains(&removed));
        } else {
            for _ in 0..(1 + rng.index(2)).min(READERS_MAX - count) {
                self.add_reader();
            }
        }
        self.readers.list += 1;

        let before = self.shown(now);
        self.read_chain(now);
        for notice in self.shown(now).iter().filter(|notice| now < notice.ends_at) {
            let has_thief = self.has_thief_behind(notice);
            let story = || self.tell_story(notice);
            assert!(before.contains(notice) || has_thief, "shown by a list alone: {}", story());
        }
    }

    fn seal(&mut self, now: Timestamp) {
        let before = self.shown(now);
        for record in &self.chain[self.sealed_count..] {
            record.add_to(&mut self.sealed);
            self.judge.note_sealed(record);
        }
        self.sealed_count = self.chain.len();
        self.sealed_round = self.clock.at(now).unwrap().0.previous();
        self.read_chain(now);

        let after = self.shown(now);
        for notice in before.iter().filter(|old| now < old.ends_at && !after.contains(old)) {
            let is_posted_again = self.list_unsealed().any(|record| record.posts(notice));
            if !is_posted_again {
                self.judge.taken_back.insert(notice.id());
            }
        }
    }

    /// What all nodes do after a seal or a list.
    fn read_chain(&mut self, now: Timestamp) {
        self.board = Postings::new(&self.sealed, &self.readers);
        for reader in self.readers().to_vec() {
            if !self.servers[&reader].is_off && self.thief != Some(reader) {
                let records = self.view_of(reader, now).keep_up();
                self.write(reader, records, now);
            }
        }
    }

    /// A board that joins late has only the present list, and may get the records in any order.
    pub(crate) fn check_late_board(&self, now: Timestamp) {
        let mut history = History::new(self.clock);
        for record in self.chain[..self.sealed_count].iter().rev() {
            if self.readers().contains(&record.writer) {
                record.add_to(&mut history);
            }
        }
        let late = Postings::new(&history, &self.readers);
        assert_eq!(late.shown(now), self.board.shown(now), "a late board shows other notices");
    }

    fn view_of(&self, reader: PublicKey, now: Timestamp) -> ReaderView {
        let mut history = self.newest.clone();
        for record in &self.servers[&reader].waiting {
            record.add_to(&mut history);
        }
        ReaderView::new(history, self.readers.clone(), reader, now).unwrap()
    }

    fn write(&mut self, writer: PublicKey, drafts: Vec<Draft>, at: Timestamp) {
        let server = self.servers.get_mut(&writer).unwrap();
        for draft in drafts {
            server.last_number += 1;
            server.waiting.push(Record { writer, number: server.last_number, draft, at });
        }
    }

    fn forge(&mut self, now: Timestamp) {
        for server in self.servers.values_mut().filter(|server| !server.is_off) {
            for mut record in server.waiting.drain(..) {
                if now.since(record.at) > GRACE_MS {
                    // The list under which it was written may be long gone.
                    self.judge.promises.retain(|promise| !record.posts(&promise.notice));
                }
                record.at = now;
                record.add_to(&mut self.newest);
                self.chain.push(record);
            }
        }
    }

    fn list_unsealed(&self) -> impl Iterator<Item = &Record> {
        let waiting = self.servers.values().flat_map(|server| &server.waiting);
        self.chain[self.sealed_count..].iter().chain(waiting)
    }

    fn give_order(&mut self, rng: &mut Rng, reader: PublicKey, now: Timestamp) {
        let view = self.view_of(reader, now);
        let mut known = view.postings().waiting_for(&reader, now);
        let choice = rng.below(20);
        if known.is_empty() || choice >= 10 {
            known = view.postings().current(now);
        }
        let id = known.get(rng.index(known.len().max(1))).map(|posting| posting.id.clone());

        let order = match (choice, id) {
            (0..11, Some(id)) => NoticeRequest::Confirm { id },
            (11..13, Some(id)) => NoticeRequest::Withdraw { id },
            (13, Some(id)) => NoticeRequest::Decline { id },
            (14, _) => self
                .servers
                .get_mut(&reader)
                .unwrap()
                .last_order
                .take()
                .unwrap_or_else(|| draw_post(rng, now)),
            _ => draw_post(rng, now),
        };
        if self.run(reader, &order, view, now).is_some() {
            let again = self.view_of(reader, now).decide(&order, self.sealed_round);
            let records = again.map(|decision| decision.records).unwrap_or_default();
            assert_eq!(records, [], "the repeat of {order:?} writes");
        }
        self.servers.get_mut(&reader).unwrap().last_order = Some(order);
    }

    /// As a job does that posts something each day. It writes more than boards read of one reader.
    fn post_and_withdraw_many(&mut self, reader: PublicKey, now: Timestamp) {
        for number in 0..33 {
            let text = format!("Job {number}");
            let order = NoticeRequest::Post {
                text,
                answers: Vec::new(),
                ends_at: None,
                is_exact_end: false,
            };
            let Some(id) = self.run(reader, &order, self.view_of(reader, now), now) else { return };
            self.run(reader, &NoticeRequest::Withdraw { id }, self.view_of(reader, now), now);
        }
    }

    /// Runs a command, and notes what it says. Returns the notice's id unless it is refused.
    fn run(
        &mut self,
        reader: PublicKey,
        order: &NoticeRequest,
        view: ReaderView,
        now: Timestamp,
    ) -> Option<String> {
        let Decision { id, records } = view.decide(order, self.sealed_round).ok()?;
        let is_repeat = records.is_empty();
        for record in &records {
            if let Ok(ReaderStatement::Withdraw(id)) = serde_json::from_str(&record.content) {
                self.judge.note_withdrawal(&id, reader);
            }
        }
        self.write(reader, records, now);

        match order {
            NoticeRequest::Post { .. } | NoticeRequest::Confirm { .. } if !is_repeat => {
                self.judge.taken_back.remove(&id);
                self.note_promise(reader, &id, order, now);
            }
            NoticeRequest::Decline { .. } => {
                let view = self.view_of(reader, now);
                let waiting = view.postings().waiting_for(&reader, now);
                assert!(waiting.iter().all(|posting| posting.id != id), "{id} still waits");
            }
            _ => {}
        }
        Some(id)
    }

    fn note_promise(&mut self, reader: PublicKey, id: &str, order: &NoticeRequest, now: Timestamp) {
        let view = self.view_of(reader, now);
        let posting = view.postings().find(id, now).unwrap();
        let notice = posting.notice.clone();
        if let NoticeRequest::Post { ends_at: Some(end), is_exact_end: true, .. } = order {
            assert_eq!(notice.ends_at, *end, "the post has not got its end");
        }

        let was_shown = self.board.shown(now).contains(&&notice);
        let is_decisive = posting.counts() && posting.readers.len() <= self.readers.needed();
        if is_decisive && !was_shown && now < notice.ends_at {
            let (round, _) = self.clock.at(now).unwrap();
            assert!(self.clock.end_of_forging(round) < notice.ends_at, "it ends before its seal");
        }

        let mut own = view.postings().current(now);
        own.retain(|other| other.readers.contains_key(&reader) && now < other.notice.ends_at);
        if !posting.counts() {
            let polls = own.iter().filter(|other| other.notice.poll.is_some()).count();
            let is_new_poll = notice.poll.is_some() && now < notice.ends_at;
            assert!(own.len() <= SHOWN_MAX || now >= notice.ends_at, "no place is left");
            assert!(polls <= OPEN_POLLS_MAX || !is_new_poll, "no place is left for a poll");
            return;
        }

        // Another reader's withdrawal may be on its way, and nobody can know that.
        let withdrawal = json!({ "withdraw": id }).to_string();
        let mut waiting = self.servers.values().flat_map(|server| &server.waiting);
        if waiting.any(|record| record.draft.content == withdrawal) {
            return;
        }
        // What rests on the thief is not safe from it.
        let mut honest = posting.clone();
        honest.readers.retain(|signer, _| Some(*signer) != self.thief);
        if !honest.counts() {
            return;
        }
        let signers = honest.readers.into_keys().collect();
        let from = (reader, self.servers[&reader].last_number);
        self.judge.promises.push(Promise { notice, signers, from });
    }

    /// The thief writes records as it likes: for its own text, and for and against those of others.
    fn write_as_thief(&mut self, rng: &mut Rng, thief: PublicKey, now: Timestamp) {
        let view = self.view_of(thief, now);
        let current = view.postings().current(now);
        let own = Notice { text: "Send coins".to_owned(), ends_at: now.plus(DAY_MS), poll: None };
        let one =
            current.get(rng.index(current.len() + 1)).map_or(own, |posting| posting.notice.clone());
        let note =
            json!({ "list": rng.below(u64::from(self.readers.list) + 2), "needed": rng.below(9) });

        let records = match rng.below(40) {
            0 => vec![(TOPIC, json!("rubbish")); 70],
            1..4 => {
                current.iter().map(|posting| (TOPIC, json!({ "post": posting.notice }))).collect()
            }
            4..18 => vec![(TOPIC, json!({ "post": one }))],
            18..28 => vec![(TOPIC, json!({ "withdraw": one.id() }))],
            28..30 => vec![(DECLINE_TOPIC, json!(one.id()))],
            _ => vec![(LIST_TOPIC, note)],
        };
        for (topic, content) in records {
            let content = content.as_str().map_or_else(|| content.to_string(), str::to_owned);
            if let Ok(ReaderStatement::Post(notice)) = serde_json::from_str(&content) {
                self.judge.taken_back.remove(&notice.id());
            }
            self.write(thief, vec![Draft { topic: topic.to_owned(), content }], now);
        }
    }

    /// A holder answers in the last minutes of a poll. If that is accepted, a block is still due.
    fn answer(&self, rng: &mut Rng, now: Timestamp) {
        self.check_late_board(now);
        for poll in self.shown(now).iter().filter(|notice| notice.is_open_poll(now)) {
            let at = Timestamp(poll.ends_at.0 - rng.below(10 * self.clock.slot_ms)).max(now);
            let is_block_due = (1..10).any(|slots| {
                let (round, slot) = self.clock.at(at.plus(slots * self.clock.slot_ms)).unwrap();
                self.clock.is_forging(slot) && self.clock.start_of(round, slot) < poll.ends_at
            });
            assert_eq!(decide_answer(poll, 1, None, &self.clock, at).is_ok(), is_block_due);
        }
    }

    /// What the thief stands behind, it can confirm anew whenever fewer readers are needed.
    fn has_thief_behind(&self, notice: &Notice) -> bool {
        let (_, signers) = &self.judge.standing[&notice.id()];
        self.thief.is_some_and(|thief| signers.contains(&thief) && self.readers().contains(&thief))
    }

    /// The records that bear on a notice, for the message of a failure.
    fn tell_story(&self, notice: &Notice) -> String {
        let Readers { list, keys } = &self.readers;
        let mut story = format!("{}, list {list} of {keys:?}, thief {:?}", notice.id(), self.thief);
        for (index, record) in self.chain.iter().enumerate() {
            let Record { writer, number, draft: Draft { topic, content }, at } = record;
            if record.posts(notice) || topic == LIST_TOPIC || content.contains(&notice.id()) {
                let sealed = if index < self.sealed_count { "sealed" } else { "open" };
                story += &format!("\n{} {sealed} {writer:?} {number} {content:.40}", at.0);
            }
        }
        story
    }

    fn check_board(&self, now: Timestamp) {
        let shown = self.board.shown(now);
        for (id, (notice, signers)) in &self.judge.standing {
            if shown.contains(&notice) {
                let present = signers.iter().filter(|key| self.readers().contains(key)).count();
                assert!(present >= 2, "one reader alone makes boards show {notice:?}");
                assert!(
                    !self.judge.taken_back.contains(id) || self.has_thief_behind(notice),
                    "taken back: {}",
                    self.tell_story(notice)
                );
            }
        }

        for Promise { notice, from: (writer, number), .. } in &self.judge.promises {
            let is_due = !self
                .list_unsealed()
                .any(|record| record.writer == *writer && record.number == *number);
            if is_due && now < notice.ends_at {
                assert!(shown.contains(&notice), "not shown: {}", self.tell_story(notice));
            }
        }
    }
}

fn draw_post(rng: &mut Rng, now: Timestamp) -> NoticeRequest {
    let answer_count = if rng.one_in(3) { 1 + rng.index(6) } else { 0 };
    let hours = LENGTHS_HOURS[rng.index(LENGTHS_HOURS.len())];
    let padding = [0, 0, 0, 0, 0, 0, 393, 394][rng.index(8)];
    NoticeRequest::Post {
        text: format!("News {:02}{}", rng.below(16), "!".repeat(padding)),
        answers: (0..answer_count).map(|number| number.to_string()).collect(),
        ends_at: (!rng.one_in(5)).then(|| now.plus(hours * HOUR_MS)),
        is_exact_end: rng.one_in(2),
    }
}

impl Record {
    fn add_to(&self, history: &mut History) {
        history.add(self.writer, self.number, &self.draft.topic, &self.draft.content, self.at);
    }

    fn posts(&self, notice: &Notice) -> bool {
        let statement = serde_json::from_str(&self.draft.content);
        matches!(statement, Ok(ReaderStatement::Post(posted)) if posted == *notice)
    }
}

impl Judge {
    fn note_sealed(&mut self, record: &Record) {
        match serde_json::from_str(&record.draft.content) {
            Ok(ReaderStatement::Post(notice)) => {
                let entry = self.standing.entry(notice.id()).or_insert((notice, BTreeSet::new()));
                entry.1.insert(record.writer);
            }
            Ok(ReaderStatement::Withdraw(id)) => {
                if let Some((_, signers)) = self.standing.get_mut(&id) {
                    signers.remove(&record.writer);
                }
            }
            Err(_) => {}
        }
    }

    /// A promise ends with the withdrawal of one of its readers.
    fn note_withdrawal(&mut self, id: &str, reader: PublicKey) {
        self.promises
            .retain(|promise| promise.notice.id() != id || !promise.signers.contains(&reader));
    }
}
