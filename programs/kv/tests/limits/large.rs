//! Calls that span records, long keys, and pages of large values.

use hypernode_kv::{COMMAND_BYTES_MAX, MessageKind, check_step_count};

use super::*;

fn put(key: &[u8], bytes: usize) -> Entry {
    let put = PutRequest { key: key.into(), value: vec![b'v'; bytes], ..PutRequest::default() };
    Entry::Call(Command { put: Some(put), ..Command::default() }.encode_to_vec())
}

impl Member<Store> {
    pub(super) fn switched() -> Member<Store> {
        let mut member = Member::new(Store);
        member.switch();
        member
    }

    /// Writes a record for each part, a second apart, and returns the last reply.
    fn write_parts(&mut self, sender: &str, parts: &[Entry]) -> Reply {
        let write = |part: &Entry| {
            self.time_ms += 1_000;
            self.write(sender, vec![part.clone()]).remove(0)
        };
        parts.iter().map(write).reduce(|_, last| last).unwrap()
    }

    pub(super) fn put(&mut self, key: &[u8], bytes: usize) -> Reply {
        self.write_parts("anna", &put(key, bytes).split(1))
    }

    fn value_lengths(&self) -> Vec<usize> {
        self.range(all(), 0).0.kvs.iter().map(|it| it.value.len()).collect()
    }
}

#[test]
fn long_call_runs_once_with_its_last_part_and_only_after_the_switch() {
    let (mut member, parts) = (Member::new(Store), put(b"k", COMMAND_BYTES_MAX - 11).split(7));
    assert!(parts.iter().all(|part| member.write("anna", vec![part.clone()]).is_empty()));
    member.switch();
    let (others, last) = parts.split_at(parts.len() - 1);
    member.write_parts("anna", others).unwrap().unwrap();
    // Neither a short call nor another member's part comes in its way.
    member.txn("anna", vec![put_one()]).unwrap().unwrap();
    assert_eq!(member.write_parts("ben", last), Ok(Err(Error::Gone)));
    assert!(member.value_lengths().is_empty());
    member.write_parts("anna", last).unwrap().unwrap();
    assert_eq!(member.value_lengths(), [COMMAND_BYTES_MAX - 11]);
    assert_eq!(member.write_parts("anna", last), Ok(Err(Error::Gone)));
    assert_eq!(member.put(b"k", COMMAND_BYTES_MAX + 300), Ok(Err(Error::Gone)));
}

#[test]
fn parts_that_never_end_are_dropped() {
    let (mut member, parts) = (Member::switched(), put(b"k", 100_000).split(7));
    let (begin, end) = parts.split_at(2);
    let mut ends_after = |meanwhile: &dyn Fn(&mut Member<Store>)| {
        member.write_parts("anna", begin).unwrap().unwrap();
        meanwhile(&mut member);
        member.write_parts("anna", end) != Ok(Err(Error::Gone))
    };
    let others_begin = |member: &mut Member<Store>, count| {
        (0..count).for_each(|it| drop(member.write_parts(&format!("m{it}"), &begin[..1])))
    };
    assert!(ends_after(&|member| member.time_ms += 590_000));
    assert!(!ends_after(&|member| member.time_ms += 600_000));
    assert!(!ends_after(&|it| drop(it.write_parts("anna", &put(b"l", 50_000).split(8)[..1]))));
    assert!(ends_after(&|member| others_begin(member, 63)));
    assert!(!ends_after(&|member| others_begin(member, 64)));
}

#[test]
fn long_calls_wait_for_fuel_before_short_ones_and_keep_their_parts() {
    let (mut member, parts) = (Member::switched(), put(b"k", 1_500_000).split(7));
    let mut write_all = || member.write("anna", parts.clone()).pop().unwrap();
    let wait = std::iter::repeat_with(&mut write_all).take(5).find_map(Result::err).unwrap();
    member.txn("anna", vec![put_one()]).unwrap().unwrap();
    member.time_ms += wait.wait_ms;
    member.write_parts("anna", &parts[parts.len() - 1..]).unwrap().unwrap();
}

#[test]
fn long_call_of_empty_steps_is_refused_before_it_is_decoded() {
    let txn = |steps| {
        let mut bytes = vec![0x0a];
        prost::encode_length_delimiter(2 * steps, &mut bytes).unwrap();
        [bytes, [0x12, 0].repeat(steps)].concat()
    };
    assert!(check_step_count(&txn(23_000), MessageKind::Command).is_ok(), "it fits a record");
    assert!(check_step_count(&txn(24_000), MessageKind::Command).is_err());
    // The decoder would fail at the last byte, and give another reason.
    let call = Entry::Call([txn(700_000), vec![0xff]].concat());
    let reply = Member::switched().write_parts("anna", &call.split(1));
    assert!(refusal(reply).message.contains("too many operations"));
}

#[test]
fn keys_may_be_longer_from_the_switch_on() {
    let mut member = Member::new(Store);
    assert!(refusal(member.put(&key(1, 501), 1)).message.ends_with("longer than 500 bytes"));
    member.switch();
    assert!(refusal(member.put(&key(1, 1_901), 1)).message.ends_with("longer than 1900 bytes"));
    let grant = Some(LeaseGrantRequest { id: 5, ttl: 60 });
    member
        .write("anna", vec![Entry::Call(Command { grant, ..Command::default() }.encode_to_vec())]);
    let put = |number| PutRequest { key: key(number, 1_900), lease: 5, ..PutRequest::default() };
    let step = |number| RequestOp { request_put: Some(put(number)), ..RequestOp::default() };
    member.txn("anna", (0..20).map(step).collect()).unwrap().unwrap();
    let count = |key, range_end| member.range(RangeRequest { key, range_end, ..all() }, 0).0.count;
    assert_eq!(count(key(1, 1_900), Vec::new()), 1);
    assert_eq!(count(key(1, 9_000), Vec::new()), 0);
    assert_eq!(count(key(1, 9_000), key(4, 9_000)), 3);
}

#[test]
fn page_of_large_values_is_cut_short_and_a_whole_list_is_refused() {
    let mut member = Member::switched();
    (0..12).for_each(|number| drop(member.put(&key(number, 7), 1_500_000).unwrap().unwrap()));
    let (page, _) = member.range(RangeRequest { limit: 500, ..all() }, 0);
    assert_eq!((page.kvs.len(), page.more, page.count), (11, true, 12));
    let query = |request| Query { txn: Some(read(request).into()), ..Query::default() };
    let backwards = RangeRequest { limit: 500, sort_order: SortOrder::Descend.into(), ..all() };
    for whole in [all(), backwards] {
        assert!(member.query(&query(whole.clone()), ANSWER_BYTES_MAX).is_err());
        assert!(member.query(&query(whole), 2 * ANSWER_BYTES_MAX).is_ok());
    }
}
