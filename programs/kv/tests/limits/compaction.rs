//! Compaction by age, and the space that comes back after a compaction.

use std::time::Duration;

use hypernode_kv::messages::CompactionRequest;
use hypernode_kv::{CompactionSchedule, Retention};

use super::*;

const AGE: Duration = Duration::from_secs(100);

impl Member<Store> {
    fn compact(&mut self, revision: i64) {
        let compact = Some(CompactionRequest { revision });
        let call = Entry::Call(Command { compact, ..Command::default() }.encode_to_vec());
        self.write("anna", vec![call]).remove(0).unwrap().unwrap();
    }

    /// Polls every ten seconds for 500, after a put in each of the first five turns. Returns the
    /// second and the revision of each compaction.
    fn compactions(&mut self, retention: Retention) -> Vec<(u64, i64)> {
        let (mut schedule, mut done) = (CompactionSchedule::new(retention).unwrap(), Vec::new());
        for second in (0..500).step_by(10) {
            if second < 50 {
                // The time of blocks must not matter.
                self.time_ms += 1 << 36;
                self.put(b"k", 1).unwrap().unwrap();
            }
            let due = self.replica.read(|state| schedule.poll(state, Duration::from_secs(second)));
            if let Some(revision) = due.unwrap().unwrap() {
                self.compact(revision);
                done.push((second, revision));
            }
        }
        done
    }

    fn bytes(&self) -> u64 {
        self.replica.read(|state| state.bytes()).unwrap()
    }
}

#[test]
fn history_is_compacted_at_its_age_and_an_idle_store_writes_nothing() {
    for retention in [Retention::For(AGE), Retention::ForNewSpaces(AGE)] {
        let done = Member::switched().compactions(retention);
        assert_eq!(done, [(110, 3), (120, 4), (130, 5), (140, 6)]);
    }
}

#[test]
fn space_from_before_the_switch_loses_history_only_if_asked() {
    let mut member = Member::with_keys(1, 7, 1);
    member.switch();
    assert_eq!(member.compactions(Retention::ForNewSpaces(AGE)), []);
    assert_eq!(member.compactions(Retention::For(AGE)).len(), 5);
}

#[test]
fn compaction_at_a_delete_frees_the_deleted_values_from_the_switch_on() {
    let left = [false, true].map(|has_switched| {
        let mut member = Member::with_keys(10, 7, 40_000);
        if has_switched {
            member.switch();
        }
        member.txn("anna", vec![delete_all()]).unwrap().unwrap();
        member.compact(12);
        member.bytes() / 40_000
    });
    assert_eq!(left, [10, 0]);
}
