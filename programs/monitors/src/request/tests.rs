//! Requests as clients send them, and the monitors or refusals that they lead to.

use serde_json::{Value, json};

use super::*;
use crate::record::MonitorRecord;

type Applied = (Definition, Secrets);

impl RequestContext {
    pub(crate) fn sample(time: u64, secret: &str) -> RequestContext {
        RequestContext {
            now: Timestamp(time),
            fresh_secret: secret.to_owned(),
            own_zone: "Europe/Berlin".to_owned(),
            find_zone: |name| ["UTC", "Europe/Berlin"].contains(&name).then(|| name.to_owned()),
        }
    }
}

/// Adds a monitor at the time 1, or changes `old` at the time 2.
fn send(old: Option<&Applied>, mut body: Value) -> Result<Applied, RequestError> {
    let (action, time, secret) =
        if old.is_some() { ("change", 2, "second") } else { ("add", 1, "first") };
    let fields = body.as_object_mut().unwrap();
    fields.entry("name").or_insert("cloud".into());
    fields.entry("action").or_insert(action.into());
    let request: MonitorRequest = serde_json::from_value(body).unwrap();
    request.apply(old.map(|old| (&old.0, &old.1)), &RequestContext::sample(time, secret))
}

fn add(target: &str) -> Applied {
    send(None, json!({"target": target})).expect(target)
}

fn change(old: &Applied, body: Value) -> Applied {
    send(Some(old), body).unwrap()
}

#[test]
fn targets_are_read_as_people_type_them() {
    for (typed, normal) in [
        ("example.org", "https://example.org/"),
        (" \"<HTTPS://Example.ORG.:443/A b#top>\"\n", "https://example.org/A%20b"),
        ("„exam\u{200b}ple.org/“", "https://example.org/"),
        ("Bücher.example/ü", "https://xn--bcher-kva.example/%C3%BC"),
        ("example.org/?to=http://a", "https://example.org/?to=http://a"),
        ("example.org:8443/@anna", "https://example.org:8443/@anna"),
        ("nas:8080/health", "http://nas:8080/health"),
        ("192.168.1.30:8081/", "http://192.168.1.30:8081/"),
        ("http://2001:db8::1/a", "http://[2001:db8::1]/a"),
        ("2001:DB8:0::1", "ping://[2001:db8::1]"),
        ("[2001:db8::1]", "ping://[2001:db8::1]"),
        ("[2001:db8::1]:22", "tcp://[2001:db8::1]:22"),
        ("192.168.1.30:445", "tcp://192.168.1.30:445"),
        ("::ffff:192.168.1.30", "ping://192.168.1.30"),
        ("TCP://Bücher.example:22/", "tcp://xn--bcher-kva.example:22"),
        ("ssh://pi@nas", "tcp://nas:22"),
        ("postgres://a:b@c@db_1:5433/app?sslmode=disable", "tcp://db_1:5433"),
        ("starttls://mail.example.org:587", "tcp://mail.example.org:587"),
        ("wss://example.org/socket", "tcp://example.org:443"),
        ("nas.lan:81/logo@2x.png", "http://nas.lan:81/logo@2x.png"),
        ("http://nas:81/finger?acct=a@b.org", "http://nas:81/finger?acct=a@b.org"),
        ("https://[2001:db8::]/a", "https://[2001:db8::]/a"),
        ("dns://_dmarc.Example.org.", "dns://_dmarc.example.org"),
    ] {
        assert_eq!(add(typed).0.check.to_string(), normal);
        assert_eq!(add(normal), add(typed));
    }
}

#[test]
fn bad_targets_are_refused_without_repeating_them() {
    let targets = "|https://|https//example.org|https:/example.org|two words|a\nb|-f|192.168.1|\
        192.168.1.300|010.0.0.1|nas:0|nas:65536|tls://nas|tcp://nas|tcp://nas:22/a|ping://nas:22|\
        dns://192.0.2.1|file:///a|anna@example.org|ftp://a:1/hunter@nas|tcp://a:hunter@nas:22|\
        https://a:12/hunter@nas|https://a:b@hunter#c@nas|https://a:hunter@";
    for target in targets.split('|') {
        let error = send(None, json!({"target": target})).expect_err(target);
        assert!(!format!("{error:?}").contains("hunter"), "{error:?}");
    }
}

#[test]
fn private_targets_are_at_home_and_cannot_be_given_to_others() {
    for target in ["nas", "a.LOCAL", "a.lan:22", "fritz.box", "a.fritz.box", "10.0.0.1", "fd00::1"]
    {
        assert!(add(target).0.home, "{target}");
        assert!(send(None, json!({"target": target, "home": false})).is_err(), "{target}");
    }
    for target in ["example.org", "notfritz.box", "lan.example.org", "2001:db8::1"] {
        assert!(!change(&add("nas"), json!({"target": target})).0.home, "{target}");
    }
    let chosen = change(&add("example.org"), json!({"home": true}));
    assert!(change(&chosen, json!({"target": "example.org/a"})).0.home);
}

#[test]
fn password_becomes_a_header_that_stays_within_its_origin() {
    let old = add("https://Aladdin:open%20sesame@example.org");
    assert_eq!(old.1.headers, ["Authorization: Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="]);
    assert_eq!(old.0.check.to_string(), "https://example.org/");
    assert!(old.0.is_owner_only());
    assert_eq!(change(&old, json!({"target": "example.org/a"})).1, old.1);
    let renewed = change(&old, json!({"target": "a:b@c@example.org"}));
    assert_eq!(renewed.1.headers, ["Authorization: Basic YTpiQGM="]);
    for target in ["example.com", "http://example.org", "example.org:8443", "ping://example.org"] {
        let (definition, secrets) = change(&old, json!({"target": target}));
        assert!(secrets.headers.is_empty() && !definition.is_owner_only(), "{target}");
    }
    assert!(!change(&old, json!({"headers": []})).0.is_owner_only());
    let lost = (old.0, Secrets::default());
    assert!(change(&lost, json!({"public": true})).0.is_owner_only());
}

#[test]
fn old_results_count_until_the_test_itself_changes() {
    let old = add("https://a:b@example.org");
    for (body, since) in [
        (json!({"public": true, "every_seconds": 90, "timeout_seconds": 5}), 1),
        (json!({"target": "EXAMPLE.org", "status": "2xx", "keyword": ""}), 1),
        (json!({"action": "pause"}), 1),
        (json!({"action": "resume"}), 1),
        (json!({"keyword": "a"}), 2),
        (json!({"headers": ["A: b"]}), 2),
        (json!({"home": true}), 2),
    ] {
        assert_eq!(change(&old, body.clone()).0.since, Timestamp(since), "{body}");
    }
    let paused = change(&old, json!({"action": "pause"}));
    assert!(change(&paused, json!({"keyword": "a"})).0.paused);
    let resumed = change(&paused, json!({"action": "resume"})).0;
    assert_eq!((resumed.paused, resumed.since), (false, Timestamp(2)));
}

#[test]
fn job_keeps_its_secret_and_a_chosen_grace_time() {
    let job = send(None, json!({"kind": "job", "every_seconds": 86_400})).unwrap();
    assert_eq!((job.0.timeout_seconds, job.1.ping.as_deref()), (3600, Some("first")));
    let hourly = json!({"kind": "job", "every_seconds": 3600});
    let (faster, secrets) = change(&job, hourly.clone());
    assert_eq!((faster.timeout_seconds, faster.since, &secrets), (360, Timestamp(2), &job.1));
    assert_eq!(change(&change(&job, json!({"grace_seconds": 7})), hourly).0.timeout_seconds, 7);
    let renewed = change(&job, json!({"new_secret": true})).0;
    assert_eq!(renewed.check, Check::Job { secret_hash: hash_ping_secret("second") });
    let (probed, secrets) = change(&job, json!({"target": "example.org"}));
    assert_eq!((probed.every_seconds, probed.timeout_seconds, secrets.ping), (60, 10, None));
}

#[test]
fn dns_settings_get_their_normal_form_and_outlast_a_new_name() {
    let settings = json!({"record": "mx", "server": "10.0.0.2", "expect": "Mail.Example.org."});
    let old = change(&add("dns://example.org"), settings);
    let new = change(&old, json!({"target": "example.com"})).0;
    let (server, expect) = (Some(("10.0.0.2".into(), 53)), Some("mail.example.org".into()));
    let check = Check::Dns { name: "example.com".into(), record: RecordType::Mx, server, expect };
    assert_eq!((new.check, new.home), (check, true));
    let uri = json!({"target": "dns://10.0.0.2/example.org?type=MX", "expect": "mail.example.org"});
    assert_eq!(send(None, uri).unwrap().0.check, old.0.check);
    let pasted = change(&old, json!({"expect": "10  Mail.example.org."})).0.check;
    assert!(matches!(pasted, Check::Dns { expect: Some(it), .. } if it == "10 mail.example.org"));
}

#[test]
fn unfit_settings_are_refused_with_the_reason() {
    let long = format!("nas/?{}", "\\".repeat(385));
    for (body, reason) in [
        (json!({"target": "nas:22", "keyword": "a"}), "a keyword does not apply to a TCP port"),
        (json!({"target": "nas", "grace_seconds": 5}), "a grace time does not apply"),
        (json!({"target": "nas", "kind": "job"}), "a job has no target"),
        (json!({"target": "http://nas", "kind": "tcp"}), "but the kind is a TCP port"),
        (json!({"target": "nas", "cron": "@daily"}), "a cron line does not apply"),
        (json!({"cron": "@daily", "every_seconds": 60}), "both a period and a cron line"),
        (json!({"cron": "0 3 * * * backup"}), "cron line is not valid"),
        (json!({"target": "nas", "time_zone": "UTC"}), "applies only to"),
        (json!({"target": "nas", "maintenance": "03:00-03:00"}), "never end"),
        (json!({"target": "nas", "down_after": "8d"}), "too long"),
        (json!({"target": "nas", "name": "a\u{1b}[2J"}), "name of a monitor"),
        (json!({"kind": "job"}), "no period"),
        (json!({"target": "nas", "every_seconds": 29}), "the interval is too short"),
        (json!({"target": "nas", "timeout_seconds": 26}), "the timeout is too long"),
        (json!({"target": "nas", "status": "299-200"}), "statuses"),
        (json!({"target": "nas", "headers": ["A: b\r\nC: d"]}), "a header is not valid"),
        (json!({"target": "nas", "keyword": "\u{1b}[2J"}), "control character"),
        (json!({"target": "nas", "name": ".."}), "name of a monitor"),
        (json!({"target": "dns://nas", "expect": "::1"}), "does not fit the record type"),
        (json!({"target": long, "keyword": "a".repeat(100)}), "does not fit into a record"),
    ] {
        let error = send(None, body).expect_err(reason);
        assert!(error.message.contains(reason), "{error:?}");
    }
    assert!(send(Some(&add("nas")), json!({"action": "pause", "public": true})).is_err());
}

#[test]
fn ordinary_names_are_kept_and_pasted_ones_are_cleaned() {
    let name_of = |name| send(None, json!({"name": name, "target": "nas"})).expect(name).0.name;
    for name in "Plex (LAN)|[prod] a/b|Gran's \"NAS\"|#1 & 100%|सर्वर|เซิร์ฟเวอร์|👩‍💻|.env".split('|')
    {
        assert_eq!(name_of(name), name);
    }
    assert_eq!(name_of("\u{200f}שרת\u{a0}1\u{202c}\n"), "שרת 1");
}

#[test]
fn monitor_with_a_setting_of_version_2_is_written_as_paused_until_that_is_unset() {
    let job = send(None, json!({"kind": "job", "every_seconds": 86_400})).unwrap();
    let site = add("example.org");
    for (old, key, value) in [
        (&site, "absent", "error"),
        (&site, "json_value", "ok=true"),
        (&site, "down_after", "5m"),
        (&site, "up_after", "0"),
        (&site, "maintenance", "Fri-Mon 03:00-04:00"),
        (&job, "cron", "30 2 * * *"),
    ] {
        let set = change(old, json!({key: value}));
        let unset = change(&set, json!({key: ""})).0;
        assert_eq!(Definition { since: old.0.since, ..unset.clone() }, old.0, "{key}");
        let paused = change(&set, json!({"action": "pause"})).0;
        for (definition, seems_paused) in [(set.0, true), (paused, true), (unset, false)] {
            let record = MonitorRecord::Set(definition);
            let text = record.to_text();
            assert_eq!(text.parse::<Value>().unwrap()["set"]["paused"], seems_paused, "{key}");
            assert_eq!(MonitorRecord::parse(&text), Some(record));
        }
    }
}

#[test]
fn longest_monitor_that_is_accepted_fits_into_a_record() {
    let with_path = |length| {
        let (target, text) = (format!("nas/{}", "a".repeat(length)), "ü".repeat(50));
        send(
            None,
            json!({"name": text.repeat(2), "target": target, "keyword": text, "absent": "ö".repeat(50)}),
        )
        .ok()
    };
    assert_eq!(with_path(385), None);
    let record = MonitorRecord::Set((0..385).rev().find_map(with_path).unwrap().0);
    assert_eq!(MonitorRecord::parse(&record.to_text()), Some(record));
}

#[test]
fn cron_line_gets_the_owners_zone_and_is_replaced_by_a_period() {
    let job = send(None, json!({"cron": "0\t3  * * 1-5"})).unwrap();
    assert_eq!(job.0.timing.time_zone.as_deref(), Some("Europe/Berlin"));
    assert_eq!((job.0.every_seconds, job.0.timeout_seconds), (3 * 86_400, 3600));
    assert_eq!(change(&job, json!({"time_zone": "UTC"})).0.since, Timestamp(2));
    assert_eq!(change(&job, json!({"down_after": "1h"})).0.since, Timestamp(1));
    for body in [json!({"every_seconds": 60}), json!({"target": "nas"})] {
        assert_eq!(change(&job, body).0.timing, Timing::default());
    }
}
