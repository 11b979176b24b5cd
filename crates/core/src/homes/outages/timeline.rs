//! A value that changes over time.

use crate::types::clock::Timestamp;

/// A step function of time: it has one value for every moment.
#[derive(Debug, Clone)]
pub(super) struct Timeline<T> {
    /// Each value holds from its time until that of the next one. The first time is 0, times
    /// ascend, and neighbours differ.
    steps: Vec<(Timestamp, T)>,
}

/// A stretch of a timeline in which the value does not change. It includes `from` and not `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span<T> {
    pub from: Timestamp,
    pub to: Timestamp,
    pub value: T,
}

impl<T: Copy + PartialEq> Timeline<T> {
    /// A timeline that has this value at all times.
    pub(crate) fn new(value: T) -> Timeline<T> {
        Timeline { steps: vec![(Timestamp(0), value)] }
    }

    pub(crate) fn at(&self, time: Timestamp) -> T {
        let next = self.steps.partition_point(|(from, _)| *from <= time);
        let (_, value) = self.steps[next - 1];
        value
    }

    /// The value just before this time.
    pub(crate) fn before(&self, time: Timestamp) -> T {
        self.at(Timestamp(time.0.saturating_sub(1)))
    }

    /// Sets the value for a span. An empty or reversed span changes nothing.
    pub(crate) fn set(&mut self, from: Timestamp, to: Timestamp, value: T) {
        if from >= to {
            return;
        }
        let after = self.at(to);
        let first = self.steps.partition_point(|(time, _)| *time < from);
        let end = self.steps.partition_point(|(time, _)| *time <= to);
        let continues = first > 0 && self.steps[first - 1].1 == value;
        let opening_step = (!continues).then_some((from, value));
        let closing_step = (after != value).then_some((to, after));
        self.steps.splice(first..end, opening_step.into_iter().chain(closing_step));
        debug_assert!(self.steps.is_sorted_by(|a, b| a.0 < b.0 && a.1 != b.1));
    }

    pub(crate) fn change_times(&self) -> impl Iterator<Item = Timestamp> {
        self.steps.iter().map(|(time, _)| *time)
    }

    /// The spans between two times, oldest first. The first and the last are clipped to fit.
    pub(crate) fn spans(&self, from: Timestamp, to: Timestamp) -> Vec<Span<T>> {
        let ends = self.change_times().skip(1).chain([to]);
        let spans = self.steps.iter().zip(ends).map(|(&(start, value), end)| Span {
            from: start.max(from),
            to: end.min(to),
            value,
        });
        spans.filter(|span| span.from < span.to).collect()
    }
}

impl<T> Span<T> {
    pub(crate) fn duration_ms(&self) -> u64 {
        self.to.since(self.from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::hash::Hash;
    use crate::types::rng::Rng;

    #[test]
    fn timeline_agrees_with_an_array_and_merges_equal_neighbours() {
        let mut rng = Rng::new(&Hash::default());
        let (mut timeline, mut array) = (Timeline::new(0), [0; 20]);
        for _ in 0..2_000 {
            let [from, to, value] = [21, 21, 3].map(|bound| rng.next_u64() % bound);
            timeline.set(Timestamp(from), Timestamp(to), value);
            (from..to).for_each(|at| array[usize::try_from(at).unwrap()] = value);
            let spans = timeline.spans(Timestamp(0), Timestamp(20));
            let values = spans.iter().flat_map(|it| (0..it.duration_ms()).map(|_| it.value));
            assert_eq!(values.collect::<Vec<_>>(), array);
            assert_eq!(spans.len(), array.chunk_by(|a, b| a == b).count());
        }
    }
}
