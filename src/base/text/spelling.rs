//! Measures how similar two words are, to suggest what a mistyped one means.

/// How many letters must be added, removed, replaced or swapped to turn one word into the other.
pub(crate) fn edit_distance(left: &str, right: &str) -> usize {
    let (left, right) = (left.as_bytes(), right.as_bytes());
    let (mut older, mut above) = (Vec::<usize>::new(), Vec::from_iter(0..=right.len()));
    for (i, a) in left.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, b) in right.iter().enumerate() {
            let edits = (above[j] + usize::from(a != b)).min(above[j + 1] + 1).min(row[j] + 1);
            let is_swap = i > 0 && j > 0 && *a == right[j - 1] && *b == left[i - 1];
            row.push(if is_swap { edits.min(older[j - 1] + 1) } else { edits });
        }
        older = std::mem::replace(&mut above, row);
    }
    above[right.len()]
}

/// The names that `typed` most probably means. Empty if none is close.
pub(crate) fn closest<'a>(typed: &str, names: &[&'a str]) -> Vec<&'a str> {
    let distance = |name: &str| match edit_distance(typed, name) {
        edits if typed.len() >= 3 && name.starts_with(typed) => edits.min(1),
        edits => edits,
    };
    let least = names.iter().map(|name| distance(name)).min().filter(|it| *it <= typed.len() / 3);
    names.iter().copied().filter(|name| Some(distance(name)) == least).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slip_counts_once() {
        assert_eq!(edit_distance("kitten", "sitting"), 3);
        assert_eq!(edit_distance("", "abc"), 3);
        assert_eq!(edit_distance("rnu", "run"), 1);
    }
}
