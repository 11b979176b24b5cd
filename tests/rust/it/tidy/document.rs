//! The documents keep up with the code.

use std::collections::BTreeSet;
use std::path::Path;

use super::source::Source;

pub fn changelog(files: &[Source]) -> Vec<String> {
    const SECTIONS: [&str; 6] = ["Added", "Changed", "Deprecated", "Removed", "Fixed", "Security"];
    let Some(file) = files.iter().find(|file| file.path == "CHANGELOG.md") else {
        return vec!["CHANGELOG.md: missing".to_owned()];
    };
    let mut complaints = Vec::new();
    if file.text.lines().filter(|line| *line == "## [Unreleased]").count() != 1 {
        complaints.push("CHANGELOG.md: one section [Unreleased] is expected".to_owned());
    }
    for name in file.text.lines().filter_map(|line| line.strip_prefix("### ")) {
        if !SECTIONS.contains(&name) {
            complaints.push(format!("CHANGELOG.md: {name} is no section of Keep a Changelog"));
        }
    }
    complaints
}

pub fn dependencies(files: &[Source]) -> Vec<String> {
    let text = |path: &str| files.iter().find(|file| file.path == path).map(|file| &file.text);
    let Some(record) = text(DEPENDENCIES) else {
        return vec![format!("{DEPENDENCIES}: missing")];
    };
    let mut complaints = Vec::new();
    let mut named = BTreeSet::new();
    let mut inside = false;
    let manifests =
        files.iter().filter(|it| it.path.ends_with("Cargo.toml") && !it.path.starts_with("fuzz/"));
    for line in manifests.flat_map(|manifest| manifest.text.lines()) {
        if line.starts_with('[') {
            inside = line.contains("dependencies]");
        } else if let Some((name, _)) = line.split_once(" = ").filter(|_| inside) {
            let name = name.trim_end_matches(".workspace");
            if name.starts_with("hypernode-") {
                continue;
            }
            named.insert(name);
            if !record.contains(&format!("| `{name}` |")) {
                complaints.push(format!("{DEPENDENCIES}: no line for {name}"));
            }
        }
    }
    for name in record.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()) {
        if !named.contains(name) {
            complaints.push(format!("{DEPENDENCIES}: {name} is in no Cargo.toml"));
        }
    }
    complaints
}

pub const DEPENDENCIES: &str = "docs/internals/dependencies.md";

/// Numbers of sections that code cites must be there: they are never renumbered.
pub fn sections(files: &[Source]) -> Vec<String> {
    let protocol = files.iter().find(|file| file.path == "docs/protocol.md");
    let known: BTreeSet<&str> = protocol
        .iter()
        .flat_map(|file| file.text.lines())
        .filter_map(|line| line.strip_prefix("| §")?.split(' ').next())
        .collect();
    let mut complaints = Vec::new();
    for file in files.iter().filter(|file| file.is_shipped()) {
        for (number, line) in (1..).zip(file.text.lines()) {
            for cited in line.split('§').skip(1) {
                let section: &str = cited.split(|c: char| !c.is_ascii_digit()).next().unwrap_or("");
                if !known.contains(section) {
                    let path = &file.path;
                    complaints.push(format!("{path}:{number}: docs/protocol.md has no §{section}"));
                }
            }
        }
    }
    complaints
}

/// Links between documents lead to files of the repository, and to headings in them.
pub fn links(files: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in files.iter().filter(|file| file.path.ends_with(".md")) {
        let folder = file.path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let links = file.text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (target, anchor) = link.split_once('#').unwrap_or((link, ""));
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).join(target);
            let text = match target {
                "" => file.text.clone(),
                _ => std::fs::read_to_string(&path).unwrap_or_default(),
            };
            if !path.exists() || !anchor.is_empty() && !anchors(&text).any(|it| it == anchor) {
                complaints.push(format!("{}: the link to {link} leads nowhere", file.path));
            }
        }
    }
    complaints
}

/// The anchors of a page's headings, as GitHub makes them.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    prose.filter(|line| line.starts_with('#')).map(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
    })
}

/// The pages that comments and scripts name are there.
pub fn cited_pages(files: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in files.iter().filter(|file| !file.path.starts_with("tests/rust/it/tidy")) {
        for rest in file.text.split("docs/").skip(1) {
            let is_of_path = |it: &char| it.is_alphanumeric() || "/-_.".contains(*it);
            let cited: String = rest.chars().take_while(is_of_path).collect();
            let page = format!("docs/{}", cited.trim_end_matches('.'));
            if page.ends_with(".md") && !files.iter().any(|file| file.path == page) {
                complaints.push(format!("{}: there is no {page}", file.path));
            }
        }
    }
    complaints
}

/// The pages and headings that the messages and units of 0.8.0 name are there.
pub fn printed_links(_: &[Source]) -> Vec<String> {
    let printed = include_str!("../../../released/0.8.0/printed-links.txt");
    let page: String = printed.lines().map(|link| format!("[]({link})\n")).collect();
    links(&[Source::new("docs/released.md", &page)])
}

/// The stops of the tour are there: each is a row "| number | `file`: `function`, … | question |".
pub fn stops(files: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    let Some(tour) = files.iter().find(|file| file.path == "docs/internals/tour.md") else {
        return complaints;
    };
    for row in tour.text.lines() {
        let mut cells = row.split('|').map(str::trim).skip(1);
        let is_stop = cells.next().is_some_and(|cell| cell.parse::<u32>().is_ok());
        let Some((path, functions)) = cells.next().and_then(|cell| cell.split_once(": ")) else {
            continue;
        };
        let path = path.trim_matches('`');
        let text = files.iter().find(|file| file.path == path).map_or("", |file| &file.text);
        let keyword = if path.ends_with(".py") { "def" } else { "fn" };
        // Every second piece stands between two of these marks; sentences may follow the names.
        let names = functions.split('`').skip(1).step_by(2).filter(|_| is_stop);
        for name in names.filter(|name| name.chars().all(|c| c.is_lowercase() || c == '_')) {
            if !text.contains(&format!("{keyword} {name}(")) {
                complaints.push(format!("{}: {path} has no function {name}", tour.path));
            }
        }
    }
    complaints
}
