//! Measures how similar two words are, to suggest what a mistyped one means.

use strsim::osa_distance;

/// The names that `typed` most probably means. Empty if none is close.
pub fn closest<'a>(typed: &str, names: &[&'a str]) -> Vec<&'a str> {
    let distance = |name: &str| match osa_distance(typed, name) {
        edits if typed.len() >= 3 && name.starts_with(typed) => edits.min(1),
        edits => edits,
    };
    let least =
        names.iter().map(|name| distance(name)).min().filter(|edits| *edits <= typed.len() / 3);
    names.iter().copied().filter(|name| Some(distance(name)) == least).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swapped_letters_count_as_one_slip() {
        assert_eq!(closest("rnu", &["run", "init"]), ["run"]);
        assert!(closest("nur", &["run", "init"]).is_empty());
    }
}
