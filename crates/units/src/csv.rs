//! Comma-separated values that are safe to open in a spreadsheet.

/// Renders a head line and rows, without a final newline.
pub fn render<const N: usize>(head: &str, rows: impl Iterator<Item = [String; N]>) -> String {
    let mut text = head.to_owned();
    for row in rows {
        text.push('\n');
        text += &row.map(escape_cell).join(",");
    }
    text
}

/// Other members choose some of the texts, and a spreadsheet runs a cell as a formula if it begins
/// with `=`, `+`, `-` or `@`. An apostrophe in front makes it text. In many countries spreadsheets
/// split lines at semicolons, and then ignore our quotes, so a cell can begin there too.
fn escape_cell(text: String) -> String {
    let text = text.split(';').map(defuse_formula).collect::<Vec<_>>().join(";");
    if text.contains([',', ';', '"', '\t', '\n', '\r']) {
        return format!("\"{}\"", text.replace('"', "\"\""));
    }
    text
}

fn defuse_formula(part: &str) -> String {
    let is_harmless = part.chars().next().is_none_or(char::is_alphanumeric);
    if is_harmless { part.to_owned() } else { format!("'{part}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_becomes_a_formula_or_two_cells() {
        let row = ["-a1", "\t@x", "=1+1", "a,\"b\"", "", "http://a/;=1;b"].map(str::to_owned);
        let expected = "head\n'-a1,\"'\t@x\",'=1+1,\"a,\"\"b\"\"\",,\"http://a/;'=1;b\"";
        assert_eq!(render("head", [row].into_iter()), expected);
    }
}
