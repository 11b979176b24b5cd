//! Recognises the records of runners, and those that a node must not accept from a client with a
//! token.

use crate::batch::{Batch, Entry};

/// Whether a runner has written this text. The topic does not tell, since people can use a topic
/// with a colon too.
pub fn is_batch(text: &str) -> bool {
    Batch::parse(text).is_some_and(|batch| !batch.entries.is_empty())
}

/// Whether the text of a record speaks for its member about the state of a program, as marks and
/// roots do. Only the member's own runner may write such a record. A part counts too, since it
/// could hide a root. Calls are only data, and every member skips a text that is no batch.
pub fn is_runner_only_record(text: &str) -> bool {
    Batch::parse(text).is_some_and(|batch| !batch.entries.iter().all(is_data))
}

fn is_data(entry: &Entry) -> bool {
    matches!(entry, Entry::Call(_) | Entry::Numbered(_) | Entry::Signed(..) | Entry::Barrier)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_person_is_no_batch() {
        assert!(is_batch(&Batch::new(vec![Entry::Call(vec![3])]).to_text()));
        assert!(!is_batch("milk") && !is_batch("buy milk") && !is_batch(&"A".repeat(64)));
    }

    #[test]
    fn marks_and_roots_speak_for_a_member_and_calls_do_not() {
        let speaks =
            |entry| is_runner_only_record(&Batch::new(vec![Entry::Barrier, entry]).to_text());
        assert!(speaks(Entry::Mark) && speaks(Entry::Root(1, Default::default())));
        assert!(!speaks(Entry::Call(vec![3])) && !is_runner_only_record("hello"));
    }
}
