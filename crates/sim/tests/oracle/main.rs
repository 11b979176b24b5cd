//! Our agreement against malachite's, on random schedules: what each answers to every input, and
//! the state it is in after. `TEST_SCALE=200 cargo sim --test oracle -- --nocapture` runs 100,000
//! and shows which lines of the algorithm they took.

mod malachite;
mod reference;
mod schedule;

use std::rc::Rc;

use hypernode_core::consensus::algorithm::PaperRule;
use hypernode_core::consensus::instance::{Instance, Output};
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::types::checkpoint::Voter;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::{Lock, VoteRecord};
use informalsystems_malachitebft_core_state_machine::state::{RoundValue, Step as Stage};

use malachite::Value;
use reference::{Reaction, Reference};
use schedule::{Schedule, ScheduleStep};

/// Inputs of one schedule.
const INPUTS: usize = 150;
/// A run of at least this many schedules must cover every line of the algorithm `TIMES_MIN` times.
const LARGE: u64 = 100_000;
/// How often each line is followed in a large run, at least.
const TIMES_MIN: u64 = 1_000;

/// The coverage of a run.
#[derive(Debug, Default)]
struct Coverage {
    inputs: u64,
    lines: [u64; PaperRule::ALL.len()],
    /// The number of schedules that reached a decision.
    decided: u64,
    third_views: u64,
    restarts: u64,
    /// How often a lock moved to another value.
    unlocks: u64,
    equivocations: u64,
}

#[test]
fn malachite_gives_the_same_answers() {
    let numbers = hypernode_seeds::seeds(0..5_000);
    let schedules = numbers.end - numbers.start;
    let mut coverage = Coverage::default();
    for number in numbers {
        compare(number, &mut coverage);
    }
    println!("{schedules} schedules: {coverage:?}");
    for (line, times) in PaperRule::ALL.iter().zip(coverage.lines) {
        println!("{:>16} {times}", format!("{line:?}"));
        assert!(times >= TIMES_MIN * schedules / LARGE, "{line:?}: {times} times");
    }
    assert!(coverage.third_views >= schedules / 4, "{coverage:?}");
    let rare = [coverage.unlocks, coverage.equivocations, coverage.restarts];
    assert!(rare.iter().all(|times| *times >= schedules / 100), "{coverage:?}");
}

/// Runs one schedule on both implementations, and compares them after each input.
fn compare(number: u64, coverage: &mut Coverage) {
    let mut schedule = Schedule::new(number);
    let voters = (0..)
        .zip(&schedule.weights)
        .map(|(at, weight)| Voter { public_key: PublicKey([at; 32]), weight: *weight });
    let electorate = Rc::new(Electorate::new(&voters.collect::<Vec<_>>()));
    let mut ours = Instance::new(SealIndex(7), Rc::clone(&electorate), schedule.own);
    let mut theirs = Reference::new(&schedule.weights, schedule.own);
    let mut record = None;
    let (mut highest, mut restarts) = (0, 0);
    for at in 0..INPUTS {
        let happening = schedule.next(ours.view().unwrap_or(0));
        let lock = ours.lock();
        let (outputs, reactions) = match (&happening, record) {
            (ScheduleStep::Input(input), _) => (ours.step(input.clone()), theirs.step(input)),
            (ScheduleStep::Restart, Some(record)) if ours.decision().is_none() => {
                restarts += 1;
                coverage.add(&ours);
                let own = schedule.own.expect("who signed is a voter");
                let prepared = ours.prepared().cloned();
                let reactions = theirs.restart(&record, prepared.as_ref());
                let restored = Instance::restore(&record, prepared, Rc::clone(&electorate), own);
                ours = restored.0;
                (restored.1, reactions)
            }
            (ScheduleStep::Restart, _) => continue,
        };
        let answers: Vec<Reaction> =
            outputs.iter().map(|output| reaction_of(output, &electorate)).collect();
        let context = || format!("schedule {number}, input {at}: {happening:?}\nafter {ours:?}");
        assert_eq!(answers, reactions, "{}", context());
        assert_eq!(state_of(&ours), state_of_theirs(&theirs), "{}", context());
        for output in outputs {
            if let Output::Sign { record: signed, .. } = output {
                record = Some(signed);
            }
        }
        let is_equivocation = |it: &&Reaction| matches!(it, Reaction::Equivocation { .. });
        coverage.equivocations += answers.iter().filter(is_equivocation).count() as u64;
        let is_other = |new: Lock| lock.is_some_and(|lock| lock.value != new.value);
        coverage.unlocks += u64::from(ours.lock().is_some_and(is_other));
        coverage.inputs += 1;
        highest = highest.max(ours.view().unwrap_or(0));
        schedule.hear(&answers);
    }
    coverage.add(&ours);
    coverage.decided += u64::from(ours.decision().is_some());
    coverage.third_views += u64::from(highest >= 2);
    coverage.restarts += u64::from(restarts > 0);
    if let Some(certificate) = ours.certificate() {
        assert!(is_quorum(&certificate.votes, &electorate), "schedule {number}: no certificate");
    }
}

impl Coverage {
    fn add(&mut self, instance: &Instance) {
        for (sum, line) in self.lines.iter_mut().zip(PaperRule::ALL) {
            *sum += u64::from(instance.times(line));
        }
    }
}

fn is_quorum<T>(votes: &[(u16, T)], electorate: &Electorate) -> bool {
    let ascends = votes.windows(2).all(|pair| pair[0].0 < pair[1].0);
    ascends && electorate.is_quorum(votes.iter().map(|(voter, _)| electorate.weight(*voter)).sum())
}

fn reaction_of(output: &Output, electorate: &Electorate) -> Reaction {
    match output {
        Output::Entered { view } => Reaction::Enter(*view),
        Output::Schedule { view, step } => Reaction::Wait(*view, *step),
        Output::Sign { record, prepared } => {
            let VoteRecord { index, view, step, value, lock } = *record;
            assert_eq!(index, SealIndex(7));
            if let Some(prepared) = prepared {
                assert!(is_quorum(&prepared.votes, electorate), "{prepared:?}");
                assert_eq!(Some(prepared.value), value);
            }
            let over = prepared.as_ref().map(|prepared| prepared.view);
            Reaction::Sign { view, step, value, lock, over }
        }
        Output::Equivocation { first, second } => {
            assert_eq!(
                (first.voter, first.view, first.step),
                (second.voter, second.view, second.step)
            );
            assert_ne!(first.value, second.value);
            Reaction::Equivocation { voter: first.voter, view: first.view, step: first.step }
        }
        Output::Decided { view, value } => Reaction::Decide(*view, *value),
    }
}

/// View, step, lock, valid value and decision.
type Seen = (Option<u32>, Step, Option<(u32, Hash)>, Option<(u32, Hash)>, Option<(u32, Hash)>);

fn state_of(instance: &Instance) -> Seen {
    let lock = instance.lock().map(|lock| (lock.view, lock.value));
    let valid = instance.prepared().map(|valid| (valid.view, valid.value));
    let step = if instance.decision().is_some() { Step::Commit } else { instance.stage() };
    (instance.view(), step, lock, valid, instance.decision())
}

fn state_of_theirs(reference: &Reference) -> Seen {
    let state = &reference.state;
    let step = match state.step {
        Stage::Unstarted | Stage::Propose => Step::Propose,
        Stage::Prevote => Step::Prepare,
        Stage::Precommit | Stage::Commit => Step::Commit,
    };
    let pair = |of: &RoundValue<Value>| (of.round.as_u32().expect("of a view"), of.value.0);
    let (locked, valid) = (state.locked.as_ref().map(pair), state.valid.as_ref().map(pair));
    (state.round.as_u32(), step, locked, valid, reference.decided)
}
