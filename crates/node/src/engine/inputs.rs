//! The inputs that wait for the core's next step.
//!
//! Tasks cannot call the core, because only the driver can carry out its outputs. So they leave
//! their inputs here. A reopened core has forgotten its settings, and gets those again.

use std::collections::VecDeque;
use std::mem::discriminant;

use hypernode_core::contract::event::Input;

/// A queue that holds at most one input about each subject, which limits its length.
#[derive(Default)]
pub(super) struct InputQueue {
    waiting: VecDeque<Input>,
    /// The inputs that every core must get.
    settings: Vec<Input>,
}

impl InputQueue {
    pub(super) fn push(&mut self, input: Input) {
        self.waiting.retain(|waiting| !is_same_subject(waiting, &input));
        self.waiting.push_back(input);
    }

    pub(super) fn pop(&mut self) -> Option<Input> {
        self.waiting.pop_front()
    }

    /// Queues a setting unless it is in force already, and keeps it for later cores.
    pub(super) fn set(&mut self, setting: Input) {
        if self.settings.iter().any(|known| is_same_setting(known, &setting)) {
            return;
        }

        self.unset(&setting);
        self.settings.push(setting.clone());
        self.push(setting);
    }

    /// Forgets the setting of this kind.
    pub(super) fn unset(&mut self, kind: &Input) {
        self.settings.retain(|setting| !is_same_subject(setting, kind));
        self.waiting.retain(|waiting| !is_same_subject(waiting, kind));
    }

    /// Queues what a new core must know ahead of all other inputs: first the number of our last
    /// record, and then the settings.
    pub(super) fn start_over(&mut self, last_record: u64) {
        let number = (last_record > 0).then_some(Input::LastRecordNumber(last_record));
        for input in self.settings.iter().cloned().chain(number) {
            self.waiting.retain(|waiting| !is_same_subject(waiting, &input));
            self.waiting.push_front(input);
        }
    }
}

/// `Input` has no `PartialEq`. A kind that is not listed here counts as changed, so the core gets it
/// again each time that it is set.
fn is_same_setting(one: &Input, other: &Input) -> bool {
    match (one, other) {
        (Input::OwnerWishes(a), Input::OwnerWishes(b)) => a == b,
        (Input::Readers(a), Input::Readers(b)) => a == b,
        (Input::Registration(a), Input::Registration(b)) => a == b,
        (Input::RestoredKey(a), Input::RestoredKey(b)) => a == b,
        _ => false,
    }
}

fn is_same_subject(one: &Input, other: &Input) -> bool {
    match (one, other) {
        (Input::MemberMoved { member: a, .. }, Input::MemberMoved { member: b, .. }) => a == b,
        // Each trust list and each restart is a subject of its own.
        (Input::TrustList(a), Input::TrustList(b)) => a == b,
        (Input::Restart(a), Input::Restart(b)) => a == b,
        _ => discriminant(one) == discriminant(other),
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::contract::event::{IntendedRegistration, RestoredKey};
    use hypernode_core::types::clock::SealIndex;
    use hypernode_core::types::key::PublicKey;
    use hypernode_core::types::network::Network;
    use hypernode_core::types::network::trust_list::{SignedList, TrustList};

    use super::*;
    use crate::api_types::keepers::RestartDocument;

    #[test]
    fn new_core_gets_its_last_record_then_the_settings_then_one_input_for_each_subject() {
        let moved = |key| Input::MemberMoved { member: PublicKey([key; 32]), hosts: Vec::new() };
        let (mut queue, setting) = (InputQueue::default(), Input::Readers(Vec::new()));
        queue.set(setting.clone());
        queue.pop().unwrap();
        queue.set(setting.clone());
        assert!(queue.pop().is_none());
        [1, 2, 1].into_iter().for_each(|key| queue.push(moved(key)));
        queue.start_over(9);
        let expected = [Input::LastRecordNumber(9), setting, moved(2), moved(1)];
        assert_eq!(format!("{:?}", queue.waiting), format!("{expected:?}"));
    }

    #[test]
    fn setting_is_queued_again_only_if_it_has_changed() {
        let key = |seal| Input::RestoredKey(RestoredKey::new(SealIndex(seal), None));
        let registration = Input::Registration(IntendedRegistration::default());
        let mut queue = InputQueue::default();

        for (setting, is_new) in [
            (key(1), true),
            (registration.clone(), true),
            (key(1), false),
            (registration, false),
            (key(2), true),
        ] {
            queue.set(setting);
            assert_eq!(queue.pop().is_some(), is_new);
        }
    }

    #[test]
    fn several_restarts_all_wait() {
        let released = include_str!("../../../../tests/released/0.6.0/public/restart.json");
        let document: RestartDocument = serde_json::from_str(released).unwrap();
        let mut queue = InputQueue::default();

        for index in [1, 2, 2] {
            let mut restart = document.restart.clone();
            restart.checkpoint.index = SealIndex(index);
            queue.push(Input::Restart(Box::new(restart)));
        }

        assert_eq!(queue.waiting.len(), 2);
    }

    #[test]
    fn several_trust_lists_wait_in_their_order() {
        let list = |number| {
            let list = TrustList { number, ..TrustList::after(&Network::main()) };
            Input::TrustList(Box::new(SignedList { list, signatures: Default::default() }))
        };
        let mut queue = InputQueue::default();
        [1, 2, 2, 3].into_iter().for_each(|number| queue.push(list(number)));
        assert_eq!(format!("{:?}", queue.waiting), format!("{:?}", [1, 2, 3].map(list)));
    }
}
