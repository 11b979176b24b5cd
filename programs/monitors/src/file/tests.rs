//! Files as people write them, and what importing them does.

use toml::de::DeTable;

use super::*;
use crate::document::ImportOutcome::{Added, Changed, Kept, Removed, Unchanged};
use crate::request::RequestContext;

const LAB: &str = include_str!("../../../../examples/monitors.toml");

fn plan(text: &str, present: &[OwnMonitor], removes: bool) -> Result<ImportPlan, MonitorFileError> {
    let file = DeTable::parse(text).unwrap();
    let context = RequestContext::sample(present.len() as u64, &present.len().to_string());
    plan_import(&read_sections(text, file.get_ref())?, present, removes, &context)
}

/// The monitors that an import adds or changes.
fn import(text: &str, present: &[OwnMonitor]) -> Vec<OwnMonitor> {
    let changes = plan(text, present, false).unwrap().changes.into_iter();
    changes.filter_map(|it| if let Change::Set(it) = it { Some(*it) } else { None }).collect()
}

fn jobs(numbers: std::ops::Range<u32>) -> String {
    numbers.map(|it| format!("[[monitor]]\nname = {it}\njob = '1d'")).collect::<Vec<_>>().join("\n")
}

#[test]
fn exported_file_changes_nothing_here_and_makes_the_same_monitors_elsewhere() {
    let lab = import(LAB, &[]);
    let (plain, secret) = (export_monitors(&lab, false), export_monitors(&lab, true));
    for text in [LAB, &plain, &secret] {
        assert_eq!(import(text, &lab), []);
    }
    assert!(!plain.contains("secret =") && !secret.contains("Bearer"));
    let MonitorFileError(line, _) = plan(&secret, &[], false).unwrap_err();
    assert!(secret.lines().nth(line - 1).unwrap().starts_with("header = true"));
    let completed = secret.replace("header = true", "header = 'Authorization: Bearer TOKEN'");
    assert_eq!(
        import(&completed, &import(&jobs(0..1), &[])).iter().map(|it| &it.1).collect::<Vec<_>>(),
        lab.iter().map(|it| &it.1).collect::<Vec<_>>()
    );
    assert_eq!(import(&completed, &[]), lab);
}

#[test]
fn deleted_key_has_its_default_again_and_headers_stay_within_their_origin() {
    let start = "[[monitor]]\nname = 'a'\ntarget = 'https://example.org'\n";
    let old = import(&format!("{start}down_after = '5m'\nheader = 'A: b'\nhome = true"), &[]);
    let (new, secrets) = &import(start, &old)[0];
    assert_eq!((new.timing.down_after_seconds, new.since, new.home), (None, old[0].0.since, true));
    assert_eq!(secrets.headers, ["A: b"]);
    for text in [start.replace(".org", ".com"), format!("{start}header = []")] {
        assert!(import(&text, &old)[0].1.headers.is_empty(), "{text}");
    }
}

#[test]
fn monitors_that_the_file_lacks_stay_unless_they_are_to_be_removed() {
    let old = import(&jobs(0..3), &[]);
    for (removes, last) in [(false, Kept), (true, Removed)] {
        let plan = plan(&jobs(1..4).replacen("1d", "2d", 1), &old, removes).unwrap();
        let outcomes: Vec<_> = plan.outcomes.iter().map(|it| it.outcome).collect();
        assert_eq!(outcomes, [Changed, Unchanged, Added, last]);
        assert_eq!(plan.changes[0] == Change::Remove("0".into()), removes);
    }
    let fifty = import(&jobs(0..50), &[]);
    assert_eq!(plan(&jobs(1..51), &fifty, false).unwrap_err().0, 149);
    assert_eq!(plan(&jobs(1..51), &fifty, true).unwrap().changes.len(), 2);
    assert!(plan("# An empty file must not remove everything.", &fifty, true).is_err());
}

#[test]
fn mistake_names_its_line() {
    // A bar ends a line, and the line with the mistake has a comment.
    for (lines, reason) in [
        ("name='b'|target='nas'|evry='5m'#|public=true", "unknown key"),
        ("name='b'|every=60#|target='nas'", "lacks its unit"),
        ("name='b'|every='5s'#|target='nas'|timeout='99s'", "too short"),
        ("name='b'|target='a b'#|keyword='c'", "not a valid address"),
        ("name='b'|keyword='c'#|target='nas:22'", "does not apply"),
        ("name='b'|cron='0 25 * * *'#|time_zone='UTC'", "cron line"),
        ("name='b'|time_zone='Mars'#|cron='@daily'", "time zone"),
        ("name='b'|job='1d'|secret='0123456789abcdef'#", "same secret"),
        ("name='b'|job='1d'|secret='short'#", "16 to 64"),
        ("name='b'|job='1d'|public='yes'#", "true or false"),
        ("job='1d'|name='A'#", "same name"),
        ("job='1d'|name='..'#", "name"),
        ("name='b'#|public=true", "no target"),
        ("name='b'|job='1d'|[[monitor]]#|job='1d'", "name"),
        ("name='b'|job='1d'|[other]#", "expected a monitor"),
    ] {
        let first = "[[monitor]]|name='a'|job='1d'|secret='0123456789abcdef'";
        let text = format!("{first}|[[monitor]]|{lines}").replace('|', "\n");
        let MonitorFileError(line, error) = plan(&text, &[], false).expect_err(lines);
        assert!(text.lines().nth(line - 1).unwrap().ends_with('#'), "{lines}: {line}");
        assert!(error.message.contains(reason), "{lines}: {error:?}");
    }
}
