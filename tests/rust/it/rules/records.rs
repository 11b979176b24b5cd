//! Records in blocks: each number once and without a gap, and no more of a member than it may
//! write.

use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::codec;
use hypernode_core::types::record::Record;
use hypernode_core::types::tx::{Body, Tx};

use super::{WEIGHTS, check_body, sorted};
use crate::harness::sample::{Sample, identified};

fn record(sample: &Sample, founder: usize, number: u64, content: &str) -> Tx {
    let record = Record { number, topic: "log/a".to_owned(), content: content.to_owned() };
    sample.tx(&sample.keys()[founder], 3, Body::Record(record))
}

#[test]
fn records_go_on_with_the_numbers_of_their_sender() {
    let sample = Sample::new(&WEIGHTS);
    let first = |number| record(&sample, 0, number, "a");
    let other = |number| record(&sample, 1, number, "b");
    let good = sorted(vec![first(1), first(2), first(3), other(1)]);
    assert_eq!(check_body(&sample, &[], &good), Ok(()));
    assert_eq!(check_body(&sample, &[], &[first(2)]), Err(Refusal::RecordGap));
    let gap = sorted(vec![first(1), first(3)]);
    assert_eq!(check_body(&sample, &[], &gap), Err(Refusal::RecordGap));
    assert_eq!(check_body(&sample, &good, &sorted(vec![first(4), other(2)])), Ok(()));
    assert_eq!(check_body(&sample, &good, &[other(3)]), Err(Refusal::RecordGap));
    assert_eq!(check_body(&sample, &good, &[first(3)]), Err(Refusal::DuplicateKey));
    let twice = sorted(vec![other(1), record(&sample, 1, 1, "c")]);
    assert_eq!(check_body(&sample, &[], &twice), Err(Refusal::DuplicateKey));
}

#[test]
fn member_writes_no_more_in_a_round_than_its_weight_allows() {
    let size = codec::encode(&record(&Sample::new(&WEIGHTS), 0, 1, "a")).len();
    let bytes = format!("record_bytes = {}", 2 * size);
    let sample = Sample::edited(&WEIGHTS, &[("record_bytes = 65536", &bytes)]);
    let records = |founder: usize, numbers: std::ops::RangeInclusive<u64>| -> Vec<Tx> {
        sorted(numbers.map(|number| record(&sample, founder, number, "a")).collect())
    };
    // Their weights are 1 and 2.
    for (founder, most) in [(0, 2), (1, 4)] {
        let all = records(founder, 1..=most);
        assert_eq!(check_body(&sample, &[], &all), Ok(()));
        assert_eq!(
            check_body(&sample, &[], &records(founder, 1..=most + 1)),
            Err(Refusal::RecordShare)
        );
        let next = records(founder, most + 1..=most + 1);
        assert_eq!(check_body(&sample, &all, &next), Err(Refusal::RecordShare), "in two blocks");
    }
    // A forger takes what it may, and the rest stays in the mempool.
    let candidates = identified(&records(0, 1..=5)).into_iter();
    let (at, key) = (sample.time(3, 2), sample.juror(3, 2));
    let state = sample.state(3);
    let built = sample.rules().build_block(&sample.genesis(), &state, candidates, at, key);
    let (block, left_out) = built.expect("a good block");
    assert!(block.messages.len() <= 2 && left_out.is_empty(), "{left_out:?}");
}

#[test]
fn record_with_a_bad_topic_or_a_long_text_is_refused() {
    let sample = Sample::new(&WEIGHTS);
    let check = |number, topic: &str, length| {
        let record = Record { number, topic: topic.to_owned(), content: "x".repeat(length) };
        let tx = sample.tx(&sample.keys()[0], 3, Body::Record(record));
        sample.rules().check_message(&tx, &sample.block_context(3), &sample.state(3))
    };
    assert_eq!(check(1, "", 1024), Ok(()));
    assert_eq!(check(1, &"t".repeat(32), 0), Ok(()), "what was lost is empty");
    assert_eq!(check(1, "", 1025), Err(Refusal::Record));
    assert_eq!(check(1, &"t".repeat(33), 1), Err(Refusal::Record));
    assert_eq!(check(1, "two words", 1), Err(Refusal::Record));
    assert_eq!(check(0, "", 1), Err(Refusal::Record));
}
