//! Generates `docs/reference/limits.md` from the code's constants, and fails if the page is stale.
//!
//! The page's text is in `limits/page.md.in`. There, `{size programs/kv KEY_BYTES_MAX}` stands for
//! that constant, shown as a size. Exactly one file whose path begins like that must define it.
//! The other formats are `count` and `seconds`. A range stands for its upper end.
//!
//! The constants are read from the source text. Most are private to their crates, and a public one
//! could never be renamed.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]

use std::path::Path;

use crate::tidy::source::{Source, repository};

const PAGE: &str = "docs/reference/limits.md";
const TEMPLATE: &str = include_str!("limits/page.md.in");

fn fill(template: &str, files: &[Source]) -> String {
    let mut pieces = template.split('{');
    let mut page = pieces.next().unwrap().to_owned();
    for piece in pieces {
        let (placeholder, text) = piece.split_once('}').expect("a closing brace");
        let [format, path, name] = placeholder.split(' ').collect::<Vec<_>>()[..] else {
            panic!("`{placeholder}` is not a format, a path and a constant");
        };
        let value = read_constant(files, path, name);
        page += &match format {
            "count" => format_count(value),
            "size" => format_size(value),
            "seconds" => format_duration(value),
            _ => panic!("`{placeholder}` has an unknown format"),
        };
        page += text;
    }
    page
}

fn read_constant(files: &[Source], path: &str, name: &str) -> u64 {
    let start = format!("const {name}:");
    let files = files.iter().filter(|file| file.is_shipped() && file.path.starts_with(path));
    let found: Vec<&str> = files.flat_map(|file| file.code.split(&start).skip(1)).collect();
    let [rest] = found[..] else { panic!("{path} defines {name} {} times", found.len()) };
    let (_, expression) = rest.split(';').next().unwrap().split_once('=').unwrap();
    evaluate(expression).unwrap_or_else(|| panic!("cannot compute {name} ={expression}"))
}

/// Computes an expression of numbers without brackets. The weakest operator is split off first.
fn evaluate(expression: &str) -> Option<u64> {
    if let Some((_, end)) = expression.split_once("..=") {
        evaluate(end)
    } else if let Some((left, right)) = expression.rsplit_once("<<") {
        Some(evaluate(left)? << evaluate(right)?)
    } else if let Some((left, right)) = expression.rsplit_once('-') {
        Some(evaluate(left)? - evaluate(right)?)
    } else {
        expression.split('*').map(|it| it.trim().replace('_', "").parse::<u64>().ok()).product()
    }
}

fn format_count(count: u64) -> String {
    match count {
        ..1000 => count.to_string(),
        _ => format!("{},{:03}", format_count(count / 1000), count % 1000),
    }
}

/// Uses the largest unit in which the size is a whole or a half number, so nothing is rounded.
fn format_size(bytes: u64) -> String {
    for (unit, name) in [(1 << 20, "MiB"), (1 << 10, "KiB")] {
        if bytes >= unit && bytes.is_multiple_of(unit / 2) {
            let half = if bytes.is_multiple_of(unit) { "" } else { ".5" };
            return format!("{}{half} {name}", format_count(bytes / unit));
        }
    }
    format!("{} bytes", format_count(bytes))
}

fn format_duration(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let whole =
        units.into_iter().find(|(unit, _)| seconds > *unit && seconds.is_multiple_of(*unit));
    let (unit, name) = whole.unwrap_or((1, "seconds"));
    format!("{} {name}", format_count(seconds / unit))
}

#[test]
#[allow(clippy::disallowed_methods, reason = "BLESS asks for the page to be written")]
fn page_shows_the_constants_of_the_code() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
    let page = fill(TEMPLATE, &repository());
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(path).is_ok_and(|found| found == page);
    assert!(is_current, "{PAGE} is stale: run BLESS=1 cargo test --test it limits");
}

#[test]
fn constants_are_computed_and_shown_exactly() {
    for (format, expression, shown) in [
        ("count", "8_000_050", "8,000,050"),
        ("size", "45 * 1024 - 64", "46,016 bytes"),
        ("size", "1536 * 1024", "1.5 MiB"),
        ("size", "2 * 256 << 10", "512 KiB"),
        ("seconds", "30..=366 * 86_400", "366 days"),
        ("seconds", "90", "90 seconds"),
    ] {
        let code = format!("// const X: u64 = 1;\nconst X: u64 = {expression};");
        assert_eq!(fill(&format!("{{{format} src X}}"), &[Source::new("src/x.rs", &code)]), shown);
    }
    for unknown in ["2 * OTHER", "(3 - 1) * 2", "8 - 4 + 2", "8 / 2"] {
        assert_eq!(evaluate(unknown), None, "{unknown}");
    }
}
