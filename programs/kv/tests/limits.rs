//! What keeps one call, or one member, from stopping the store; and that calls from before the
//! switch keep their results.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

#[path = "limits/compaction.rs"]
mod compaction;
#[path = "limits/large.rs"]
mod large;

use hypernode_kv::messages::{
    Command, DeleteRangeRequest, Found, LeaseGrantRequest, PutRequest, Query, RangeRequest,
    RangeResponse, RequestOp, SortOrder, SortTarget, TxnRequest, TxnResponse, WatchCreateRequest,
};
use hypernode_kv::{ANSWER_BYTES_MAX, LeaseAction, LeaseTimers, QueryEngine, Refusal, Store};
use hypernode_runner::ranges::{self, CallGroup, GatewaySigningKey, GroupResult};
use hypernode_runner::simulation::{Entry, Replica, Reply, record_text};
use hypernode_runner::{Call, ChainStreamItem, Error, Fault, News, Program, Sealed, State};
use prost::Message;

/// The fuel that a read may use.
const READ_FUEL: u64 = 20_000_000;

/// One store, with a block for each record.
struct Member<P> {
    replica: Replica<P>,
    reader: QueryEngine,
    height: u64,
    time_ms: u64,
    _directory: tempfile::TempDir,
}

impl<P: Program> Member<P> {
    fn new(program: P) -> Member<P> {
        let directory = tempfile::tempdir().unwrap();
        let replica = Replica::open(directory.path(), program, 8_192, u64::MAX).unwrap();
        Member {
            replica,
            reader: QueryEngine::default(),
            height: 0,
            time_ms: 1_000_000,
            _directory: directory,
        }
    }

    fn switch(&mut self) {
        self.replica.run(vec![ChainStreamItem::Switch(self.height)], &mut Vec::new()).unwrap();
    }

    fn write(&mut self, sender: &str, entries: Vec<Entry>) -> Vec<Reply> {
        self.height += 1;
        let (id, sender, text) =
            (self.height.to_string(), sender.to_owned(), record_text(entries, 0));
        let record =
            Sealed { id, height: self.height, sender, is_own: true, time_ms: self.time_ms, text };
        let mut steps = Vec::new();
        self.replica.run(vec![ChainStreamItem::News(News::Record(record))], &mut steps).unwrap();
        steps.remove(0).replies
    }
}

impl Member<Store> {
    /// Creates a store with `count` keys that were written before the switch.
    fn with_keys(count: usize, key_bytes: usize, value_bytes: usize) -> Member<Store> {
        let (mut member, value) = (Member::new(Store), vec![b'v'; value_bytes]);
        let put = |number| PutRequest {
            key: key(number, key_bytes),
            value: value.clone(),
            ..PutRequest::default()
        };
        let call =
            |number| Command { put: Some(put(number)), ..Command::default() }.encode_to_vec();
        member.write("anna", (0..count).map(call).map(Entry::Call).collect());
        member
    }

    fn txn(&mut self, sender: &str, success: Vec<RequestOp>) -> Reply {
        let txn = Some(TxnRequest { success, ..TxnRequest::default() });
        self.write(sender, vec![Entry::Call(Command { txn, ..Command::default() }.encode_to_vec())])
            .remove(0)
    }

    fn query(&self, query: &Query, room: usize) -> Result<Found, Refusal> {
        Ok(self.replica.read(|state| self.reader.query(state, query, 0, room)).unwrap()?.unwrap())
    }

    /// Reads a range, and also returns whether that used at most `fuel`.
    fn range(&self, request: RangeRequest, fuel: u64) -> (RangeResponse, bool) {
        let query = Query { txn: Some(read(request).into()), ..Query::default() };
        let read = |state: &mut State<'_>| {
            let found = self.reader.query(state, &query, 0, ANSWER_BYTES_MAX).unwrap().unwrap();
            let range = found.txn.unwrap().responses.remove(0).response_range.unwrap();
            (range, state.require_fuel(READ_FUEL - fuel).is_ok())
        };
        self.replica.read(read).unwrap()
    }
}

fn key(number: usize, bytes: usize) -> Vec<u8> {
    format!("k{number:06}{}", "-".repeat(bytes - 7)).into()
}

fn all() -> RangeRequest {
    RangeRequest { key: b"k".into(), range_end: b"l".into(), ..RangeRequest::default() }
}

fn read(request: RangeRequest) -> RequestOp {
    RequestOp { request_range: Some(request), ..RequestOp::default() }
}

fn delete_all() -> RequestOp {
    let delete = DeleteRangeRequest { key: b"k".into(), range_end: b"l".into(), prev_kv: false };
    RequestOp { request_delete_range: Some(delete), ..RequestOp::default() }
}

fn put_one() -> RequestOp {
    RequestOp {
        request_put: Some(PutRequest { key: b"door".into(), ..PutRequest::default() }),
        ..RequestOp::default()
    }
}

fn refusal(reply: Reply) -> Refusal {
    reply.unwrap().unwrap_err().into()
}

#[test]
fn expensive_calls_wait_for_fuel_and_cheap_ones_go_on() {
    let mut member = Member::with_keys(3_000, 7, 1);
    let counts = |count| vec![read(RangeRequest { count_only: true, ..all() }); count];
    assert!(matches!(member.txn("ben", counts(127)), Ok(Ok(_))), "old calls have no price");
    member.switch();
    assert!(refusal(member.txn("ben", counts(127))).message.contains("too many keys"));
    member.time_ms += 100;
    assert!(matches!(member.txn("ben", counts(10)), Ok(Ok(_))));
    let wait = member.txn("ben", counts(10)).unwrap_err();
    assert!(wait.only_expensive_calls_wait);
    assert!(matches!(member.txn("ben", vec![put_one()]), Ok(Ok(_))));
    assert!(matches!(member.txn("cleo", counts(10)), Ok(Ok(_))));
    member.time_ms += wait.wait_ms;
    assert!(matches!(member.txn("ben", counts(10)), Ok(Ok(_))));
}

#[test]
fn flood_of_cheap_or_refused_calls_runs_out_of_fuel() {
    let mut member = Member::new(Store);
    member.switch();
    let replies = member.write("ben", vec![Entry::Call(Vec::new()); 70_000]);
    assert!(matches!(replies[0], Ok(Err(Error::Refused(_)))));
    assert!(replies.last().unwrap().as_ref().is_err_and(|wait| !wait.only_expensive_calls_wait));
    assert!(matches!(member.txn("cleo", vec![put_one()]), Ok(Ok(_))));
}

#[test]
fn delete_beyond_the_limit_of_a_call_is_one_revision_and_costs_nothing() {
    let mut member = Member::with_keys(30_000, 7, 1);
    member.switch();
    let done =
        TxnResponse::decode(&member.txn("ben", vec![delete_all()]).unwrap().unwrap()[..]).unwrap();
    assert_eq!(done.header.unwrap().revision, 30_002);
    assert_eq!(done.responses[0].response_delete_range.as_ref().unwrap().deleted, 30_000);
    assert!(matches!(member.txn("ben", vec![delete_all()]), Ok(Ok(_))));
}

#[test]
fn large_delete_that_could_fail_afterwards_has_the_limit_of_any_call() {
    let mut member = Member::with_keys(30_000, 7, 1);
    member.switch();
    let steps = vec![delete_all(), read(all())];
    assert!(refusal(member.txn("ben", steps)).message.contains("too many keys"));
    assert_eq!(member.range(RangeRequest { count_only: true, ..all() }, 0).0.count, 30_000);
    assert!(matches!(member.txn("cleo", vec![delete_all(), put_one()]), Ok(Ok(_))));
}

#[test]
fn later_pages_of_a_list_are_cheap_and_count_rightly() {
    let mut member = Member::with_keys(5_000, 7, 1);
    for page in 0..10 {
        let request =
            RangeRequest { key: key(page * 300, 7), limit: 300, revision: 5_001, ..all() };
        // A server first tries with little room.
        let query = Query { txn: Some(read(request.clone()).into()), ..Query::default() };
        assert!(member.query(&query, 32_000).unwrap_err().is_answer_too_large());
        let (found, is_cheap) = member.range(request, 2_500);
        assert_eq!(
            (found.kvs.len(), found.count),
            (300, 5_000 - 300 * i64::try_from(page).unwrap())
        );
        assert_eq!(is_cheap, page > 0);
        let put = PutRequest { key: key(4_000 + page, 8), ..PutRequest::default() };
        member
            .txn("ben", vec![RequestOp { request_put: Some(put), ..RequestOp::default() }])
            .unwrap()
            .unwrap();
    }
    assert_eq!(
        member.range(RangeRequest { key: key(3_000, 7), limit: 1, ..all() }, 0).0.count,
        2_010
    );
}

#[test]
fn old_revision_is_whole_after_more_changes_than_fit_into_memory() {
    let mut member = Member::with_keys(16_000, 500, 0);
    member.txn("ben", vec![delete_all()]).unwrap().unwrap();
    let (found, _) = member.range(RangeRequest { revision: 16_001, ..all() }, 0);
    assert!(found.kvs.into_iter().map(|it| it.key).eq((0..16_000).map(|number| key(number, 500))));
}

#[test]
fn sorted_read_with_a_limit_holds_only_that_many_keys() {
    let mut member = Member::with_keys(420, 7, 44_000);
    let (sort_order, sort_target) = (SortOrder::Descend.into(), SortTarget::Mod.into());
    let newest = RangeRequest { limit: 1, sort_order, sort_target, ..all() };
    let found = member
        .query(&Query { txn: Some(read(newest.clone()).into()), ..Query::default() }, 200_000);
    assert_eq!(
        found.unwrap().txn.unwrap().responses.remove(0).response_range.unwrap().kvs[0].key,
        key(419, 7)
    );
    let steps = vec![put_one(), read(newest)];
    assert!(refusal(member.txn("ben", steps.clone())).is_answer_too_large(), "as it always was");
    member.switch();
    assert!(matches!(member.txn("ben", steps), Ok(Ok(_))));
}

#[test]
fn watch_gets_whole_revisions_or_is_told_to_read_again() {
    let mut member = Member::with_keys(420, 7, 44_000);
    member.txn("ben", vec![delete_all()]).unwrap().unwrap();
    let watch = |start_revision, prev_kv| {
        let watch = WatchCreateRequest {
            key: b"k".into(),
            range_end: b"l".into(),
            start_revision,
            prev_kv,
            ..Default::default()
        };
        Query { watches: vec![watch], ..Query::default() }
    };
    let found = member.query(&watch(2, false), 100_000).unwrap();
    assert_eq!((found.news[0].events.len(), found.next[0]), (2, 4));
    assert!(member.query(&watch(422, false), 32_000).unwrap_err().is_answer_too_large());
    assert_eq!(member.query(&watch(422, false), 100_000).unwrap().news[0].events.len(), 420);
    let news = member.query(&watch(422, true), ANSWER_BYTES_MAX).unwrap().news.remove(0);
    assert_eq!((news.canceled, news.compact_revision, news.events.len()), (true, 423, 0));
}

#[test]
fn one_member_cannot_take_all_ranges() {
    let mut member = Member::new(Store);
    member.switch();
    let mut begin = |sender, range| {
        member.time_ms += 10;
        let group =
            Entry::Numbered(CallGroup { range, owner: 1, first: 0, calls: vec![Vec::new()] });
        ranges::decode::<GroupResult>(
            &member.write(sender, vec![group]).remove(0).unwrap().unwrap(),
        )
        .unwrap()
    };
    assert_eq!((0..600).position(|range| begin("ben", range) == GroupResult::Full), Some(512));
    assert!(matches!(begin("cleo", 600), GroupResult::All(_)));
}

#[test]
fn first_signature_takes_back_the_numbers_that_a_member_has_used() {
    let (mut member, key) = (Member::new(Store), GatewaySigningKey::from_seed([1; 32]));
    member.switch();
    let group = |first, call: &str| CallGroup {
        range: 1,
        owner: key.owner(),
        first,
        calls: vec![call.into()],
    };
    let signed = |group: CallGroup| Entry::Signed(group.clone(), key.sign("kv1:default", &group));
    let entries = vec![
        Entry::Numbered(group(0, "without its signature")),
        Entry::Numbered(group(1, "forged")),
        signed(group(1, "the gateway's")),
        Entry::Numbered(group(2, "forged")),
        signed(group(1, "of a copy")),
    ];
    let ran = member
        .write("ben", entries)
        .into_iter()
        .map(|it| ranges::decode(&it.unwrap().unwrap()).unwrap());
    assert!(matches!(
        ran.collect::<Vec<_>>()[2..],
        [GroupResult::All(_), GroupResult::Taken, GroupResult::Used]
    ));
}

/// A program whose call stores 100 bytes under a key, or deletes the key if it exists.
struct Shelf;

impl Program for Shelf {
    const NAME: &'static str = "shelf1";
    const BYTES_MAX: u64 = 10_000;
    const HAS_PRICES: bool = true;

    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
        match state.get(call.bytes)? {
            Some(_) => state.delete(call.bytes)?,
            None if state.has_room(2_000, 1_000) => state.put(call.bytes, &[0; 99])?,
            None => return Err(Fault::Refused(Vec::new())),
        }
        Ok(Vec::new())
    }
}

#[test]
fn member_that_fills_a_space_leaves_room_for_the_others_and_is_relieved_by_their_deletes() {
    let mut member = Member::new(Shelf);
    member.switch();
    let mut done = |sender, keys: std::ops::Range<u8>| {
        let replies = member.write(sender, keys.map(|key| Entry::Call(vec![key])).collect());
        replies.iter().filter(|it| matches!(it, Ok(Ok(_)))).count()
    };
    assert_eq!(done("ben", 0..30), 20);
    assert_eq!(done("cleo", 30..40), 5, "a quarter of the limit");
    assert_eq!(done("dora", 0..20), 20);
    assert_eq!(done("dora", 40..70), 15);
    assert_eq!(done("ben", 70..80), 1, "it is left with a fifth of its 2,000 bytes");
}

#[test]
fn lease_lasts_on_after_a_barrier_that_ends_a_stall() {
    let mut member = Member::new(Store);
    let grant = Some(LeaseGrantRequest { ttl: 10, id: 7 });
    member
        .write("anna", vec![Entry::Call(Command { grant, ..Command::default() }.encode_to_vec())]);
    // Returns when the timers expire the lease, if the barrier runs at `sealed_at`.
    let end_at = |sealed_at: u64| {
        let (mut timers, mut barrier) = (LeaseTimers::new(0), None);
        (0..60_000).step_by(250).find(|&now| {
            member.replica.read(|state| timers.scan(state, now)).unwrap().unwrap();
            barrier
                .take_if(|_| now >= sealed_at)
                .into_iter()
                .for_each(|it| timers.on_barrier_done(it, now));
            match timers.next_action(now) {
                Some(LeaseAction::Barrier(since)) => barrier.replace(since).is_some(),
                order => order.is_some(),
            }
        })
    };
    assert_eq!(
        [0, 10_000, 20_000, 70_000].map(end_at),
        [Some(10_250), Some(12_000), Some(32_000), None]
    );
}
