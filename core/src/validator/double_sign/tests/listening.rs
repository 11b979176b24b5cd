//! When a sign state that may be incomplete is trusted.

use super::{Fixture, ListeningInputs, Outcome, START, protection};
use crate::contract::note::{ClockDistrust, Note};
use crate::contract::status::SignProtection;
use crate::fixture::{self, Disk};
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::sign::{ProtectionState, UnprovenReason};

#[test]
fn sign_state_is_proven_after_two_full_rounds_of_listening() {
    for before in [ProtectionState::New, ProtectionState::Waiting] {
        let mut test = Fixture::new(protection(before));
        let note = Note::SignState { protection: before, record: None };
        assert_eq!(test.look((START, 4)).notes, [note], "why nothing is signed");
        for at in [(START, 5), (START + 1, 0), (START + 2, 0), (START + 2, 19)] {
            assert_eq!(test.look(at), Outcome::default(), "{at:?}");
            let status = test.double_sign.status(&test.signed);
            assert_eq!(status.ready_in, Some(Round(START + 3)));
            let told_apart = match before {
                ProtectionState::New => SignProtection::New,
                _ => SignProtection::Waiting,
            };
            assert_eq!(status.protection, told_apart);
        }
        let outcome = test.look((START + 3, 0));
        let heard = protection(ProtectionState::Proven).closed(Round(START), Slot(19));
        assert_eq!(outcome.guarded, Some(heard), "nothing is known of the time before");
        let (protection, record) = (ProtectionState::Proven, None);
        assert_eq!(outcome.notes, [Note::SignState { protection, record }]);
        assert_eq!(test.look((START + 3, 1)), Outcome::default());
        assert!(test.double_sign.status(&test.signed).proven);
    }
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    test.inputs.is_behind = true;
    assert_eq!(test.look((START + 3, 0)), Outcome::default(), "our blocks may still come");
    test.inputs.is_behind = false;
    assert!(test.look((START + 3, 0)).guarded.is_some());
    let mut test = Fixture::new(protection(ProtectionState::Unproven(UnprovenReason::Older)));
    test.look((START, 5));
    assert_eq!(test.look((START + 99, 0)), Outcome::default(), "time alone heals nothing");
}

#[test]
fn rounds_without_peers_or_trusted_clock_do_not_count_as_listening() {
    for disturb in [(|inputs| inputs.is_listening = false) as fn(&mut ListeningInputs), |inputs| {
        inputs.distrust = Some(ClockDistrust::Stepped)
    }] {
        let mut test = Fixture::new(protection(ProtectionState::Waiting));
        let good = test.inputs;
        test.look((START, 5));
        disturb(&mut test.inputs);
        test.look((START + 2, 3));
        assert_eq!(test.double_sign.status(&test.signed).ready_in, None);
        test.inputs = good;
        test.look((START + 2, 4));
        assert_eq!(test.look((START + 4, 19)), Outcome::default());
        assert!(test.look((START + 5, 0)).guarded.is_some());
    }
}

#[test]
fn new_sign_state_is_proven_at_once_before_the_first_round() {
    let network = fixture::network(2, &[("first_round = 0", "first_round = 7")]);
    let first = network.first_round.0;
    for (before, at, built, proven) in [
        (ProtectionState::New, (first - 1, 19), Timestamp(0), true),
        (ProtectionState::New, (first, 0), Timestamp(0), false),
        // The clock is before the build date, so it is known to be wrong.
        (ProtectionState::New, (first - 1, 19), Timestamp(u64::MAX), false),
        // A state that is known to lack something does not become complete by this.
        (ProtectionState::Waiting, (first - 1, 19), Timestamp(0), false),
        (ProtectionState::Unproven(UnprovenReason::Missing), (first - 1, 19), Timestamp(0), false),
    ] {
        let mut test = Fixture::on(network.clone(), &Disk::default(), protection(before));
        test.inputs.built = built;
        test.look(at);
        assert_eq!(test.signed.protection == ProtectionState::Proven, proven, "{before:?} {at:?}");
    }
}
