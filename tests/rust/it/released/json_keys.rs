//! Every JSON key of the newest release is still written under its name.
//!
//! `tests/rust/live/released/answers.rs` sees only the keys of one quiet node.
//! Others appear when a node has halted, or
//! updates itself. So this reads the source: the fields and variants of all types that derive
//! `Serialize`, with the attributes that decide their names.

use std::path::Path;

use crate::harness::released::{NEWEST, checkout, listed};
use crate::tidy::source::{Source, repository_at};

/// What changes the name of a key, or whether it is written.
const ATTRIBUTES: [&str; 8] =
    ["rename", "tag", "content", "untagged", "flatten", "transparent", "skip", "into"];

/// The types that have another name in Rust than in the newest release: today's, and the release's.
const RENAMED_TYPES: [(&str, &str); 32] = [
    ("KeyReplacement", "ColdOrder"),
    ("DamagedPart", "Damage"),
    ("DialError", "DialFailure"),
    ("WatcherAssignment", "Entrusted"),
    ("CommandError", "Failure"),
    ("Blame", "Fault"),
    ("SeenMember", "Heard"),
    ("InvitationRequest", "InvitationOrder"),
    ("StoredJoinRequest", "Invited"),
    ("LedgerError", "LedgerFault"),
    ("ExportEntry", "Line"),
    ("OwnerMessage", "Message"),
    ("NoticeRequest", "NoticeOrder"),
    ("ProbeError", "Obstacle"),
    ("RegistryRequest", "Order"),
    ("RegistryRequestKind", "OrderKind"),
    ("RequestedRecord", "OrderedRecord"),
    ("OwnerAlertSettings", "OwnerWishes"),
    ("TargetError", "Problem"),
    ("RecoveryRequest", "RecoveryOrder"),
    ("RefusedAuthors", "Refused"),
    ("RestartRequest", "RestartOrder"),
    ("DiskPressure", "Room"),
    ("TokenRequest", "TokenOrder"),
    ("Diagnosis", "Trouble"),
    ("DiagnosisView", "Trouble"),
    ("BallotRequest", "VoteOrder"),
    ("WatchRequest", "WatchOrder"),
    ("RepairAction", "Way"),
    ("RecoveryState", "WayBack"),
    ("SetupRequest", "Wish"),
    ("WriteRequest", "WriteOrder"),
];

/// The same for fields, whose keys an attribute keeps.
const RENAMED_FIELDS: [(&str, &str); 2] = [
    ("Difference.output(rename=\"effect\")", "Difference.effect"),
    ("EarningCheck.seen_at(rename=\"seen_at_ms\")", "EarningCheck.seen_at_ms"),
];

/// A key of today as the release's list spells it.
fn as_released(key: &str) -> String {
    if let Some((_, released)) = RENAMED_FIELDS.iter().find(|(today, _)| *today == key) {
        return (*released).to_owned();
    }
    let (owner, rest) = key.split_at(key.find(['(', '.']).unwrap());
    let renamed = RENAMED_TYPES.iter().find(|(today, _)| *today == owner);
    let owner = renamed.map_or(owner, |(_, released)| released);
    format!("{owner}{rest}")
}

/// Such as `Report.kept` or `Health(rename_all="snake_case").Degraded`.
fn keys(file: &Source) -> Vec<String> {
    let shipped = file.text.split("#[cfg(test)]\nmod tests").next().unwrap();
    let mut keys = Vec::new();
    for item in shipped.split("#[derive(").skip(1) {
        let (derived, rest) = item.split_once(")]").unwrap();
        if !derived.split(',').any(|name| name.trim().ends_with("Serialize")) {
            continue;
        }
        let (mut owner, mut attributes, mut depth) = (None, String::new(), 0);
        for line in rest.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with("//"))
        {
            if let Some(list) = line.strip_prefix("#[serde(") {
                let list = list.trim_end_matches(")]").split(',').map(|it| it.replace(' ', ""));
                for attribute in
                    list.filter(|it| ATTRIBUTES.iter().any(|name| it.starts_with(name)))
                {
                    attributes.push_str(&format!("({attribute})"));
                }
            } else if let Some(owner) = &owner {
                let names = names(line).map(|name| name + &std::mem::take(&mut attributes));
                keys.extend(names.map(|name| format!("{owner}.{name}")));
            } else if let Some(name) = type_name(line) {
                // The private types of the core go to disk and wire, without the names of fields.
                if file.path.starts_with("crates/core/") && !line.starts_with("pub") {
                    break;
                }
                owner = Some(name + &std::mem::take(&mut attributes));
            }
            depth = depth + line.matches('{').count() - line.matches('}').count();
            if owner.is_some() && depth == 0 {
                break;
            }
        }
    }
    keys
}

fn is_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn type_name(line: &str) -> Option<String> {
    let (_, rest) = line.split_once("struct ").or_else(|| line.split_once("enum "))?;
    (!line.starts_with('#')).then(|| rest.chars().take_while(|it| is_name(*it)).collect())
}

/// The variant that a line begins with, and the fields in it.
fn names(line: &str) -> impl Iterator<Item = String> {
    let variant =
        line.split(|it| !is_name(it)).next().filter(|it| it.starts_with(char::is_uppercase));
    let fields = line.split_whitespace().filter_map(|word| word.strip_suffix(':'));
    variant.into_iter().chain(fields).map(str::to_owned)
}

#[test]
fn json_keys_of_the_newest_release_keep_their_names() {
    let root = checkout().unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).to_owned());
    let mut files = repository_at(&root);
    files.push(crate::shapes::page_settings());
    let mut today: Vec<String> = files.iter().filter(|it| it.is_shipped()).flat_map(keys).collect();
    today.sort();

    let released = listed(NEWEST, "json-keys.txt", &today);
    let mut left: Vec<String> = today.iter().map(|key| as_released(key)).collect();
    assert!(released.len() > 1_000, "only {} keys", released.len());
    // Several types have the same name, so each key counts as often as it is listed.
    let mut take = |key: &&String| left.iter().position(|it| it == *key).map(|at| left.remove(at));
    let written = released.iter().filter(|key| !key.ends_with("(skip)"));
    let gone: Vec<&String> = written.filter(|key| take(key).is_none()).collect();
    assert!(gone.is_empty(), "renamed or removed since {NEWEST}: {gone:#?}");
}

#[test]
fn keys_are_found_with_what_changes_their_names() {
    let text = "#[derive(Debug)]\nstruct No {\n no: u8,\n}\n\
        #[derive(Debug, Serialize)]\n#[serde(rename_all = \"snake_case\")]\npub enum A {\n \
        /// One: two.\n B { c: u8, d: std::D },\n #[serde(default, rename = \"f\")]\n E(u8),\n}\nfn g(h: u8) {}";
    let found = keys(&Source::new("src/x.rs", text));
    let names = ["B", "c", "d", "E(rename=\"f\")"];
    assert_eq!(found, names.map(|name| format!("A(rename_all=\"snake_case\").{name}")));
}
