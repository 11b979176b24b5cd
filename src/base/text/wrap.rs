//! Breaks text into lines at its spaces.

/// Wraps each line of a text to `width` characters. A longer word stays whole.
pub(crate) fn wrap(text: &str, width: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for (index, word) in text.split('\n').flat_map(|line| line.split(' ').enumerate()) {
        match lines.last_mut().filter(|_| index > 0) {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.extend([" ", word]);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}
