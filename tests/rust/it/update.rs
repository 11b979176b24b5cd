//! `update`: what a publisher signs is found and downloaded, and everything else is refused in
//! words of its own.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use crate::harness::cli::{bad, good};
use crate::harness::publishers::{CONTENT, DEB, Publisher, ReleaseDir, release, words};

#[test]
fn signed_release_is_found_and_its_package_is_downloaded() {
    let place = ReleaseDir::new();
    let found = place.check();
    assert_eq!((&found["newer"], &found["package"]), (&Value::Bool(true), &Value::Null));
    assert_eq!(found["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(found["release"]["version"], "99.0.0");
    assert_eq!(found["release"]["urgency"], "security");

    let here = place.path("here").display().to_string();
    let arguments = place.arguments("download");
    let printed = good(&[&words(&arguments)[..], &["--dir", &here]].concat());
    let package = Path::new(printed.trim_end());
    assert_eq!(package, place.path("here").join(DEB));
    assert_eq!(fs::read(package).expect("it is there"), CONTENT);

    place.publish(&release().replace("99.0.0", env!("CARGO_PKG_VERSION")), &[2, 0, 1]);
    assert_eq!(place.check()["newer"], false);
}

#[test]
fn release_counts_only_if_most_publishers_have_signed_it_as_it_is() {
    let place = ReleaseDir::new();
    let text = release();
    let [first, second, _] = &place.publishers;
    let (one, two) = (first.sign(&text), second.sign(&text));
    let stranger = Publisher::new(9).sign(&text);
    // A key that claims the id of a trusted one.
    let impostor = Publisher { id: [2; 8], ..Publisher::new(9) }.sign(&text);
    let cut = &two[..two.len() - 40];
    for signatures in [
        one.clone(),
        format!("{one}{one}"),
        format!("{one}{stranger}"),
        format!("{one}{impostor}"),
        format!("{one}{cut}"),
        format!("{one}{}", two.replace("file:release.toml", "file:other.toml")),
        "untrusted comment:".repeat(500),
    ] {
        place.write(&text, &signatures);
        assert_eq!(place.refused(), "release_unsigned", "{signatures}");
    }
    for changed in [text.replace("0.1.0", "0.1.1"), text[..text.len() - 1].to_owned()] {
        place.write(&changed, &format!("{one}{two}"));
        assert_eq!(place.refused(), "release_unsigned");
    }
    place.write(&text, &format!("\n{two}\r\n\n{stranger}{one}"));
    assert_eq!(place.check()["newer"], true);
}

#[test]
fn signed_release_that_is_not_for_this_machine_is_refused_in_words_of_its_own() {
    let place = ReleaseDir::new();
    for (from, to, code) in [
        ("\"hypernode\"", "\"other\"", "release_product"),
        ("\"stable\"", "\"testing\"", "release_channel"),
        ("\"0.1.0\"", "\"98.0.0\"", "release_too_new"),
        ("sign_state_format = 3", "sign_state_format = 4000000000", "release_format"),
        (
            "sign_state_format = 3",
            "sign_state_format = 3\ndatabase_format = 4000000000",
            "release_format",
        ),
        ("architecture = \"", "architecture = \"x", "release_architecture"),
        ("file = \"", "file = \"../", "release_malformed"),
        ("2999-12-31", "2026-01-01", "release_expired"),
        ("2999-12-31", "2999-12-31T00:00:00Z", "release_malformed"),
        ("version = \"99.0.0\"", "version = \"99\"", "release_malformed"),
        ("sequence = 7", "", "release_malformed"),
    ] {
        let text = release().replacen(from, to, 1);
        assert_ne!(text, release());
        place.publish(&text, &[0, 2]);
        assert_eq!(place.refused(), code, "{to}");
    }
    let big = release() + &"#".repeat(64 * 1024);
    place.publish(&big, &[0, 2]);
    let said = bad(69, &words(&place.arguments("check")));
    assert!(said.contains("larger than"), "{said}");
}

#[test]
fn bridge_names_the_new_address_unless_that_would_leave_useless_settings() {
    let place = ReleaseDir::new();
    let key = place.publishers[0].public();
    let publish = |to: &str, keys: &str| {
        let from = format!("[moved.from]\nsource = '/old'\nkeys = ['{key}']");
        let to = format!("[moved.to]\nsource = '{to}'\nkeys = [{keys}]");
        place.publish(&format!("{}\n{from}\n{to}\n", release()), &[0, 1]);
    };

    let one_key = format!("'{key}'");
    publish("https://example.org/2", &one_key);
    assert_eq!(place.check()["moved_to"], "https://example.org/2");

    for (to, keys) in [("/old/", &*one_key), ("example.org", &one_key), ("/new", ""), ("/new", "1")]
    {
        publish(to, keys);
        assert_eq!(place.refused(), "release_malformed", "{to} {keys}");
    }
}

#[test]
fn package_that_is_not_the_signed_one_leaves_nothing_behind() {
    let place = ReleaseDir::new();
    let here = place.path("here");
    let folder = here.display().to_string();
    let arguments = [place.arguments("download"), vec!["--dir".to_owned(), folder]].concat();
    let deb = place.path("release").join(DEB);
    fs::write(&deb, b"a packagf").expect("it is ours");
    let said = bad(1, &words(&arguments));
    assert!(said.contains("is not the package that its publishers have signed"), "{said}");
    fs::write(&deb, b"a packag").expect("it is ours");
    bad(1, &words(&arguments));
    fs::write(&deb, b"a package and more").expect("it is ours");
    let said = bad(69, &words(&arguments));
    assert!(said.contains("larger than 9 bytes"), "{said}");
    fs::remove_file(&deb).expect("it is there");
    std::os::unix::fs::symlink("/dev/zero", &deb).expect("a link");
    let said = bad(69, &words(&arguments));
    assert!(said.contains("no plain file"), "{said}");
    assert_eq!(fs::read_dir(&here).expect("it is there").count(), 0);

    // Somebody else could put another package in its place.
    fs::set_permissions(&here, Permissions::from_mode(0o777)).expect("it is ours");
    let said = bad(77, &words(&arguments));
    assert!(said.contains("others can write to"), "{said}");
}

#[test]
fn settings_name_publishers_and_a_place() {
    let place = ReleaseDir::new();
    let key = place.publishers[0].public();
    let other = Publisher { id: [9; 8], ..Publisher::new(1) }.public();
    for (text, why) in [
        (String::new(), "source"),
        ("source = \"/\"\nkeys = []".to_owned(), "1 to 16 keys"),
        (format!("source = \"/\"\nkeys = [{key:?}, {key:?}]"), "is listed twice"),
        (format!("source = \"/\"\nkeys = [{key:?}, {other:?}]"), "is listed twice"),
        ("source = \"/\"\nkeys = [\"RWQ…\", \"RWT…\"]".to_owned(), "no public key of minisign"),
        (format!("source = \"ftp://x\"\nkeys = [{key:?}]"), "https://"),
        (format!("source = \"/\"\nkey = [{key:?}]"), "unknown field"),
    ] {
        place.settings(&text);
        let said = bad(78, &words(&place.arguments("check")));
        assert!(said.contains(why), "{said}");
    }
    fs::remove_file(place.path("update.toml")).expect("it is there");
    let said = bad(66, &words(&place.arguments("check")));
    assert!(said.contains("no publisher of updates is trusted"), "{said}");
}

#[test]
fn download_into_a_new_directory_says_that_there_is_no_newer_version() {
    let place = ReleaseDir::new();
    place.publish(&release().replace("99.0.0\"", "0.1.0\""), &[0, 1]);
    let (arguments, dir) = (place.arguments("download"), place.path("new").display().to_string());
    let said = good(&[&words(&arguments)[..], &["--dir", &dir]].concat());
    assert!(said.contains("no newer version"), "{said}");
}
