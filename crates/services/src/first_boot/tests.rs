//! Files as Imager writes them, and with the mistakes that people make.

use hypernode_node::settings;

use super::change::SystemChange;
use super::*;

/// As Raspberry Pi Imager 2 writes it, with our section at its end.
const IMAGER: &str = r#"config_version = "1.0"

[system]
hostname = "anna"

[user]
name = "anna"
password = "$y$j9T$salt$hash"
password_encrypted = true
groups = ["sudo"]

[ssh]
enabled = true
password_authentication = false
authorized_keys = [
  "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEh8JcWqQ2Zr19VHPZkYRUw230MBAmurN0+jg6PBVroU anna@laptop",
]

[wlan]
ssid = "Café \"7\""
password = "0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f"
password_encrypted = true
hidden = false
country = "DE"

[locale]
keymap = "de"
timezone = "UTC"

[connect]
enabled = true
mode = "device-identity"

[hypernode]
network = "village"
name = "anna"
"#;

fn sections(text: &str) -> Table {
    text.parse().expect("it is TOML")
}

fn mistakes(text: &str) -> Vec<String> {
    apply_sections(sections(text), Path::new("."), false).mistakes
}

#[test]
fn file_of_imager_is_taken_in() {
    let results = apply_sections(sections(IMAGER), Path::new("."), false);
    assert_eq!(results.mistakes, [""; 0]);
    assert_eq!(results.applied, ["system", "locale", "user", "ssh", "wlan", "hypernode"]);
    assert_eq!(results.ignored, ["connect"]);
}

#[test]
fn secrets_are_in_no_arguments_and_in_no_file_that_others_may_read() {
    let sections = sections(IMAGER);
    let accounts = Accounts::new(&sections, false);
    let mut secrets = 0;
    for (name, section) in sections.into_iter().filter(|(_, section)| section.is_table()) {
        let parsed = section::parse(&name, section, &accounts).expect("it is right");
        let ParsedSection::Changes(changes) = parsed else { continue };
        for change in changes {
            let (open, closed) = match change {
                SystemChange::File { text, mode, .. } if mode & 0o077 > 0 => (text, String::new()),
                SystemChange::File { text, .. } => (String::new(), text),
                SystemChange::Command { words, input } => (words.join(" "), input),
                SystemChange::OpenClaim => continue,
            };
            for secret in ["$y$", "0f0f0f"] {
                assert!(!open.contains(secret), "{open}");
                secrets += usize::from(closed.contains(secret));
            }
        }
    }
    assert_eq!(secrets, 2, "the passwords of the user and of the wifi");
}

#[test]
fn mistake_is_named_with_its_section_and_what_is_due() {
    let cases = [
        ("[system]\nhostnme = \"a\"", "[system] unknown field \"hostnme\", expected \"hostname\""),
        ("[system]\nhostname = \"a b\"", "[system] hostname: \"a b\" has to be of letters"),
        ("[locale]\ntimezone = \"../../../etc/passwd\"", "[locale] timezone: there is no"),
        ("[user]\nname = \"Anna\"", "[user] name: \"Anna\" has to be of small letters"),
        ("[user]\nname = \"_apt\"", "[user] name: \"_apt\" is no account for a person"),
        ("[user]\nname = \"root\"", "[user] name: \"root\" is no account for a person"),
        ("[ssh]\nauthorized_keys = [\"-----BEGIN OPENSSH\"]", "[ssh] authorized_keys: "),
        ("[ssh]\nauthorized_keys = [\"PRIVATE KEY\"]", "[ssh] authorized_keys: this is a private"),
        ("[ssh]\nauthorized_keys = \"ssh-rsa A\"", "[ssh] authorized_keys: a list has to be in"),
        ("[ssh]\nenabled = true", "[ssh] authorized_keys: there is no whole public key"),
        (
            "[user]\nname = \"anna\"\n[ssh]\npassword_authentication = true",
            "[ssh] authorized_keys: there is no whole public key",
        ),
        ("[locale]\ntimezone = \"UTC\"\njoin = \"hn1abc\"", "[locale] unknown field \"join\""),
        ("[wlan]\nssid = 1234\npassword = 12345678", "[wlan] password: a text has to be in quotes"),
        (
            "[ssh]\nauthorized_keys = [\"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEh8JcWqQ2Zr19VHPZkYRUw230MBAmurN0+jg6PBVroU\"]",
            "[ssh] there is nobody to log in: add [user] name",
        ),
        (
            "[wlan]\nssid = \"home\"\npassword = 12345678",
            "[wlan] password: a text has to be in quotes",
        ),
        ("[wlan]\nssid = \"home\"\npassword = \"short\"", "[wlan] password: that of a wifi has 8"),
        ("[wlan]\nssid = \"home\"\nhidden = 1", "[wlan] hidden: has to be true or false"),
        ("[wlan]\nssid = \"home\"\nhidden = \"true\"", "[wlan] hidden: has to be true or false"),
        ("[wlan]\npassword = \"long enough\"", "[wlan] ssid is missing"),
        ("[hypernode]\nname = \"anna\"", "[hypernode] needs join = \"INVITATION\""),
        (
            "[hypernode]\nnetwork = \"--help\"\njoin = \"a\"",
            "[hypernode] has either join or network",
        ),
        ("[hypernode]\nnetwork = \"a b\"", "[hypernode] network: has to be a short name"),
        ("[hypernode]\nnetwork = \"a\"\nname = \"a b\"", "[hypernode] name: "),
        ("[hypernode]\njoin = \"hn1abc\"", "[hypernode] join: this is no invitation: a character"),
        ("[hypernode]\nreset_password = \"yes\"", "[hypernode] reset_password: has to be true or"),
        ("[hypernode]\nreset_password = true\nname = \"a\"", "[hypernode] needs join"),
        ("[update]\nsource = \"/stick\"", "[update] missing field `keys`"),
        ("[update]\nsource = \"/stick\"\nkeys = [\"a\"]", "[update] keys: \"a\" is no public key"),
        ("[hypernod]\njoin = \"hn1abc\"", "[hypernod] is no section: there are system, locale"),
    ];
    for (text, expected) in cases {
        let found = mistakes(text);
        assert!(found.len() == 1 && found[0].starts_with(expected), "{text}\n{found:?}");
    }
}

#[test]
fn password_is_enough_to_log_in_when_the_file_has_one() {
    let text = "[user]\nname = \"a\"\npassword = \"b\"\n[ssh]\npassword_authentication = true";
    assert_eq!(mistakes(text), [""; 0]);
}

#[test]
fn ssh_key_that_is_cut_off_or_split_is_not_taken() {
    let keys = [
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEh8JcWqQ2Zr19VHPZkYRUw230MBAmurN0+jg6PBVroU",
        "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBChMGacodrS4k5R1TClYCE6RnM2+MOxyOSmLgOT5n7C3UxGI6kbCcj+69xNEpHxOApzbdhLO+KRlRT1opbdSHN4=",
    ];
    for key in keys {
        assert!(ssh_key::is_valid(key), "{key}");
        for at in 1..key.len() {
            let (start, end) = key.split_at(at);
            let is_in_key = start.contains(' ') && !start.ends_with(' ');
            assert!(!is_in_key || !ssh_key::is_valid(&format!("{start} {end}")), "{start}");
        }
        assert!(!ssh_key::is_valid(&key.replace(' ', "\u{a0}")));
    }
}

#[test]
fn file_that_is_missing_misnamed_or_no_text_is_a_mistake_with_advice() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rpi-preseed.toml");
    let preseed = Preseed { file: file.clone(), is_dry_run: true };
    let mistakes =
        || preseed.apply_file().mistakes.concat() + &preseed.ignored_file_warnings().concat();
    assert!(mistakes().contains("rpi-preseed.example.toml"), "{}", mistakes());
    std::fs::write(&file, b"[wlan]\nssid = \"M\xfcller\"").expect("it is written");
    assert!(mistakes().contains("line 2 that is not saved in UTF-8"), "{}", mistakes());
    // Notepad has saved the owner's invitation beside the file that Imager wrote.
    std::fs::write(&file, IMAGER).expect("it is written");
    std::fs::write(folder.path().join("rpi-preseed.toml.txt"), "").expect("it is written");
    assert_eq!(mistakes(), "rpi-preseed.toml.txt was not read: rename it to rpi-preseed.toml");
}

#[test]
fn files_of_an_older_imager_are_a_mistake_until_they_are_deleted() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rpi-preseed.toml");
    let preseed = Preseed { file, is_dry_run: true };
    assert_eq!(preseed.ignored_file_warnings(), [""; 0]);
    for name in ["user-data", "network-config"] {
        std::fs::write(folder.path().join(name), "").expect("it is written");
    }
    let said = preseed.ignored_file_warnings().concat();
    assert!(said.contains("Imager 2.0.11 or later"), "{said}");
    assert!(said.contains("delete user-data and network-config:"), "{said}");
}

#[test]
fn unusual_names_and_time_zones_of_imager_are_right_on_any_machine() {
    for name in ["_anna", "_", "operator", "a-1_b", &"a".repeat(32)] {
        assert_eq!(mistakes(&format!("[user]\nname = {name:?}")), [""; 0]);
    }
    for zone in ["Europe/Kiev", "America/Godthab", "America/Coyhaique", "GMT+0", "Zulu"] {
        assert_eq!(mistakes(&format!("[locale]\ntimezone = {zone:?}")), [""; 0]);
    }
    let long = mistakes(&format!("[user]\nname = {:?}", "a".repeat(33))).concat();
    assert!(long.contains("32 characters"), "{long}");
}

#[test]
fn only_what_is_wrong_stays_in_the_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rpi-preseed.toml");
    let preseed = Preseed { file: file.clone(), is_dry_run: false };
    let text =
        "[wlan]\r\nssid = \"home\"\r\npassword = \"short\"\r\n\r\n[connect]\r\ntoken = \"x\"\r\n";
    let results = apply_sections(sections(text), Path::new("."), false);
    std::fs::write(&file, text).expect("it is written");
    let mut before = std::fs::File::open(&file).expect("it is there");
    preseed.retain_sections(&results.failed_sections).expect("it is written");
    let mut deleted = String::new();
    std::io::Read::read_to_string(&mut before, &mut deleted).expect("it is open");
    assert!(deleted.len() == text.len() && deleted.bytes().all(|byte| byte == 0), "{deleted}");
    let left = std::fs::read_to_string(&file).expect("it is there");
    assert!(left.contains("password = \"short\"") && !left.contains("token"), "{left}");
    let report = preseed.report(&results, PageState::Absent);
    assert!(
        report.contains("Correct this in rpi-preseed.toml, and start the board again:\n  [wlan]")
    );
    preseed.retain_sections(&Table::new()).expect("it is deleted");
    assert!(!file.exists());
}

#[test]
fn line_in_the_file_opens_a_claim_only_if_it_is_true() {
    let changes = |text: &str| {
        let parsed = section::parse("hypernode", sections(text).into(), &Accounts::default());
        let Ok(ParsedSection::Changes(changes)) = parsed else { panic!("{parsed:?}") };
        changes.iter().map(|it| *it == SystemChange::OpenClaim).collect::<Vec<_>>()
    };
    assert_eq!(changes("reset_password = true"), [true]);
    assert_eq!(changes("reset_password = false"), [false; 0]);
    assert_eq!(changes("network = 'a'"), [false]);
    assert_eq!(changes("network = 'a'\nreset_password = true"), [true, false]);
}

#[test]
fn only_a_new_card_with_the_setup_page_becomes_claimable_and_only_once() {
    let root = tempfile::tempdir().expect("a folder");
    let place = |path: &str| root.path().join(&path[1..]);
    let make = |path| {
        SystemChange::File { path: place(path), text: String::new(), mode: 0o644 }.apply().unwrap();
    };
    let logins = LoginFile::in_dir(&place(settings::DATA_DIR));
    let start = || (PageState::open(root.path()).unwrap(), logins.read().unwrap().claim_ms_left);
    assert_eq!(start(), (PageState::Absent, 0), "an older card whose package was updated");
    [SETUP_UNIT, config::FILE].into_iter().for_each(make);
    assert_eq!(start(), (PageState::WithNode, 0));
    std::fs::remove_file(place(config::FILE)).unwrap();
    assert_eq!(start(), (PageState::WithoutNode, 3_600_000));
    logins.write(&Default::default()).unwrap();
    assert_eq!(start(), (PageState::WithoutNode, 0), "the hour is over");
}

#[test]
fn report_names_the_page_only_on_a_card_that_has_it() {
    let preseed = Preseed { file: "rpi-preseed.toml".into(), is_dry_run: true };
    let says = |page, words| preseed.report(&SectionResults::default(), page).contains(words);
    assert!(says(PageState::WithoutNode, "The board waits there"));
    assert!(
        says(PageState::WithNode, "reset_password = true") && !says(PageState::WithNode, "waits")
    );
    assert!(!says(PageState::Absent, "http://"));
}

#[test]
fn changes_are_made_and_a_failed_command_says_why() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("new/secret");
    let file = SystemChange::File { path: path.clone(), text: "one".to_owned(), mode: 0o600 };
    file.apply().unwrap();
    file.apply().expect("also when it is there");
    let script = format!("cat >> {}", path.display());
    let command = SystemChange::command_with_stdin(&["sh", "-c", &script], " two".to_owned());
    command.apply().unwrap();
    assert_eq!(std::fs::read_to_string(&path).expect("it is there"), "one two");
    let failing = SystemChange::command(&["sh", "-c", "echo no room >&2; exit 1"]);
    assert_eq!(failing.apply().unwrap_err().to_string(), "sh failed: no room");
}

#[test]
fn lost_files_let_nobody_in() {
    let losses: [fn(PathBuf) -> std::io::Result<()>; 2] =
        [std::fs::remove_file, |it| std::fs::write(it, "")];
    for lose in losses {
        let dir = tempfile::tempdir().unwrap();
        let logins = LoginFile::in_dir(dir.path());
        logins.write(&Default::default()).unwrap();
        std::fs::create_dir(dir.path().join("chain")).unwrap();
        for name in ["login.json", "login.json.copy"] {
            lose(dir.path().join(name)).unwrap();
        }
        for _start in 0..2 {
            open_first_claim(dir.path()).unwrap();
            assert_eq!(logins.read().unwrap().claim_ms_left, 0);
        }
    }
    // Lost settings fall back to their defaults, so none of them may say where we listen.
    let guards = ["http", "http_names", "listen", "etcd", "require_token"];
    assert!(hypernode_node::settings::SettingKey::on_page().all(|it| !guards.contains(&it.name())));
}
