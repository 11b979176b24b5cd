//! `update`: what a publisher signs is found and downloaded, and everything else is refused in
//! words of its own.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use blake2::digest::consts::U32;
use blake2::{Blake2b, Blake2b512, Digest};
use ct_codecs::{Base64, Encoder};
use ed25519_compact::{KeyPair, Seed};
use serde_json::Value;
use tempfile::TempDir;

use crate::cli::{bad, bad_json, good, json};

const DEB: &str = "hypernode_99.0.0-1.deb";
const CONTENT: &[u8] = b"a package";

/// A publisher's key of minisign.
struct Publisher {
    pair: KeyPair,
    id: [u8; 8],
}

impl Publisher {
    fn new(number: u8) -> Publisher {
        Publisher { pair: KeyPair::from_seed(Seed::new([number; 32])), id: [number; 8] }
    }

    fn public(&self) -> String {
        base64(&[b"Ed", &self.id[..], &self.pair.pk[..]].concat())
    }

    /// Four lines, as `minisign -S` writes them.
    fn sign(&self, text: &str) -> String {
        let signature = self.pair.sk.sign(Blake2b512::digest(text), None);
        let comment = "timestamp:1800000000\tfile:release.toml\thashed";
        let whole = self.pair.sk.sign([&signature[..], comment.as_bytes()].concat(), None);
        let line = base64(&[b"ED", &self.id[..], &signature[..]].concat());
        let head = "untrusted comment: signature from minisign secret key";
        format!("{head}\n{line}\ntrusted comment: {comment}\n{}\n", base64(&whole[..]))
    }
}

fn base64(bytes: &[u8]) -> String {
    Base64::encode_to_string(bytes).expect("it is short")
}

/// A directory with a release and the settings of a machine that trusts three publishers.
struct ReleaseDir {
    dir: TempDir,
    publishers: [Publisher; 3],
}

impl ReleaseDir {
    fn new() -> ReleaseDir {
        let place = ReleaseDir {
            dir: tempfile::tempdir().expect("a directory"),
            publishers: [1, 2, 3].map(Publisher::new),
        };
        fs::create_dir(place.path("release")).expect("it is new");
        fs::create_dir(place.path("here")).expect("it is new");
        fs::write(place.path("release").join(DEB), CONTENT).expect("it is ours");
        let keys = place.publishers.each_ref().map(Publisher::public);
        place.settings(&format!("source = {:?}\nkeys = {keys:?}\n", place.path("release")));
        place.publish(&release(), &[0, 1]);
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn settings(&self, text: &str) {
        fs::write(self.path("update.toml"), text).expect("it is ours");
    }

    /// Writes a release description, signed by the publishers in `signers`.
    fn publish(&self, text: &str, signers: &[usize]) {
        let signatures: String =
            signers.iter().map(|signer| self.publishers[*signer].sign(text)).collect();
        self.write(text, &signatures);
    }

    fn write(&self, text: &str, signatures: &str) {
        let release = self.path("release");
        fs::write(release.join("release.toml"), text).expect("it is ours");
        fs::write(release.join("release.toml.minisig"), signatures).expect("it is ours");
    }

    fn arguments(&self, command: &str) -> Vec<String> {
        let config = self.path("update.toml").display().to_string();
        ["update", command, "--config", &config].map(str::to_owned).to_vec()
    }

    fn check(&self) -> Value {
        let arguments = self.arguments("check");
        json(&good(&[&words(&arguments)[..], &["--json"]].concat()))
    }

    /// The code with which the release is refused.
    fn refused(&self) -> String {
        let arguments = self.arguments("check");
        let error = bad_json(1, &[&words(&arguments)[..], &["--json"]].concat());
        error["code"].as_str().expect("a code").to_owned()
    }
}

fn words(arguments: &[String]) -> Vec<&str> {
    arguments.iter().map(String::as_str).collect()
}

/// A description of a version that follows ours, with a package for this machine.
fn release() -> String {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "arm" => "armhf",
        other => other,
    };
    let hash: String =
        Blake2b::<U32>::digest(CONTENT).iter().map(|byte| format!("{byte:02x}")).collect();
    format!(
        r#"product = "hypernode"
channel = "stable"
sequence = 7
version = "99.0.0"
oldest = "0.1.0"
expires = 2999-12-31
urgency = "security"
sign_state_format = 3
later = "a key that this version does not know"

[[packages]]
architecture = "{architecture}"
file = "{DEB}"
size = {}
blake2b = "{hash}"
"#,
        CONTENT.len()
    )
}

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
        (format!("source = \"/\"\nkey = [{key:?}]"), "unknown key"),
    ] {
        place.settings(&text);
        let said = bad(78, &words(&place.arguments("check")));
        assert!(said.contains(why), "{said}");
    }
    fs::remove_file(place.path("update.toml")).expect("it is there");
    let said = bad(66, &words(&place.arguments("check")));
    assert!(said.contains("no publisher of updates is trusted"), "{said}");
}

/// This test is skipped without apt, whose helper does the download.
#[test]
#[allow(clippy::disallowed_methods, reason = "a server beside the command that waits for it")]
fn release_is_downloaded_from_a_web_server_but_not_without_end() {
    if !Path::new("/usr/lib/apt/apt-helper").exists() {
        println!("skipped: there is no apt here");
        return;
    }
    let place = ReleaseDir::new();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("it has one");
    let root = place.path("release");
    // The server thread ends with the process.
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| serve(it, &root)));
    let source = format!("http://{address}");
    let arguments = place.arguments("check");
    let arguments = [&words(&arguments)[..], &["--source", &source]].concat();
    let found = json(&good(&[&arguments[..], &["--json"]].concat()));
    assert_eq!(found["newer"], true);

    fs::remove_file(place.path("release/release.toml.minisig")).expect("it is there");
    let said = bad(69, &arguments);
    assert!(said.contains("404"), "{said}");
    fs::remove_file(place.path("release/release.toml")).expect("it is there");
    std::os::unix::fs::symlink("/dev/zero", place.path("release/release.toml")).expect("a link");
    let said = bad(69, &arguments);
    assert!(said.contains("larger than"), "{said}");
}

/// Answers one request. A device has no length: it is said to be very long.
fn serve(mut stream: std::net::TcpStream, root: &Path) {
    let mut request = [0; 4096];
    let length = stream.read(&mut request).unwrap_or(0);
    let request = String::from_utf8_lossy(&request[..length]).into_owned();
    let name = request.split(' ').nth(1).unwrap_or_default().trim_start_matches('/');
    let answer = match fs::File::open(root.join(name)) {
        Ok(mut file) => {
            let length =
                file.metadata().map_or(0, |it| if it.is_file() { it.len() } else { 1 << 40 });
            write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
            )
            .and_then(|()| std::io::copy(&mut file, &mut stream).map(|_| ()))
        }
        Err(_) => stream
            .write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"),
    };
    // A client may hang up.
    let _ = answer;
}

#[test]
fn download_into_a_new_directory_says_that_there_is_no_newer_version() {
    let place = ReleaseDir::new();
    place.publish(&release().replace("99.0.0\"", "0.1.0\""), &[0, 1]);
    let (arguments, dir) = (place.arguments("download"), place.path("new").display().to_string());
    let said = good(&[&words(&arguments)[..], &["--dir", &dir]].concat());
    assert!(said.contains("no newer version"), "{said}");
}
