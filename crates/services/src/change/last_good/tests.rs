//! Damages and edits configuration files that have a copy.

use std::fs::File;

use hypernode_node::settings::SettingKey;

use super::review::{Finding, Review, Texts, would_lose_page};
use super::*;

const MAIN: &str = "key = 'k.pem'\nhttp = 'home:80'\nlog = 'warn'\nrequire_token = 'on'\n";
const DROP_IN: &str = "http = '127.0.0.1:80'\n";

/// As on a card, the drop-in opens the page to the home network.
const CARD: [&str; 2] =
    ["key = 'k.pem'\nhttp = '127.0.0.1:81'\n", "# The page\nhttp = 'home:80'\n"];

fn with_files(test: impl FnOnce(&Path, &Path)) {
    with_texts([MAIN, DROP_IN], test);
}

fn with_texts(texts: [&str; 2], test: impl FnOnce(&Path, &Path)) {
    let dir = tempfile::tempdir().unwrap();
    let [config, drop_in] = ["hypernode.toml", "conf.d/a.toml"].map(|it| dir.path().join(it));
    for (path, text) in [&config, &drop_in].into_iter().zip(texts) {
        write_private(path, text.as_bytes()).unwrap();
        File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    LastGood::save(&config, &Layers::read(Some(&config)).unwrap()).unwrap();
    test(&config, &drop_in);
}

fn damage(path: &Path, bytes: &[u8]) {
    fs::write(path, bytes).unwrap();
    File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
}

/// Reviews the files, and asserts that the page is as closed as it was.
fn review(config: &Path) -> Review {
    let review = Review::of(config).unwrap();
    let port = review.layers.http().unwrap().unwrap();
    assert!(port.at.ip.is_loopback() && port.requires_token);
    review
}

#[test]
fn other_bytes_at_the_same_time_are_damage_even_if_they_parse_or_the_first_copy_is_lost() {
    for text in [&MAIN.replace("warn", "info"), "", &MAIN[..14], "\0\0"] {
        with_files(|config, _| {
            damage(config, text.as_bytes());
            fs::remove_file(&LastGood::paths(config)[0]).unwrap();
            assert!(matches!(review(config).finding, Some(Finding::Damaged(_))), "{text}");
        });
    }
}

#[test]
fn zeros_with_a_new_date_may_have_been_an_edit() {
    with_files(|config, _| {
        fs::write(config, [0; MAIN.len()]).unwrap();
        assert!(matches!(review(config).finding, Some(Finding::Unusable(_))));
    });
}

#[test]
fn newer_of_two_copies_counts() {
    for older in 0..2 {
        with_files(|config, drop_in| {
            let path = &LastGood::paths(config)[older];
            let bytes = fs::read(path).unwrap();
            fs::write(drop_in, format!("{DROP_IN}keep = 'all'\n")).unwrap();
            LastGood::save(config, &Layers::read(Some(config)).unwrap()).unwrap();

            fs::write(path, bytes).unwrap();
            fs::remove_file(drop_in).unwrap();

            assert!(review(config).layers.raw.get(SettingKey::Keep).is_some());
        });
    }
}

#[test]
fn file_that_is_cut_at_any_place_or_has_vanished_lets_nobody_in() {
    for length in 0..MAIN.len() - 1 {
        with_files(|config, drop_in| {
            fs::write(config, &MAIN[..length]).unwrap();
            fs::remove_file(drop_in).unwrap();
            if let Ok(Review { layers, finding }) = Review::of(config) {
                let port = layers.http().unwrap();
                assert!(port.is_none_or(|it| it.at.ip.is_loopback() && it.requires_token));
                assert!(matches!(finding, Some(Finding::Doubt(_) | Finding::Unusable(_))));
            } else {
                panic!("no page after {length} bytes");
            }
        });
    }
}

#[test]
fn lost_setting_keeps_its_last_value() {
    with_files(|config, _| {
        fs::write(config, &MAIN[..MAIN.find("log").unwrap()]).unwrap();
        let Review { layers, finding: Some(Finding::Doubt(text)) } = review(config) else {
            panic!()
        };
        assert!(text.contains("set log, require_token"), "{text}");
        assert_eq!(layers.raw.get(SettingKey::Log).unwrap().text, "warn");
    });
}

#[test]
fn lost_line_that_opened_a_port_leaves_it_closed() {
    with_files(|config, drop_in| {
        fs::write(drop_in, format!("{DROP_IN}etcd = '0.0.0.0:2379'\n")).unwrap();
        LastGood::save(config, &Layers::read(Some(config)).unwrap()).unwrap();

        fs::write(drop_in, DROP_IN).unwrap();

        assert_eq!(review(config).layers.raw.get(SettingKey::Etcd), None);
    });
}

fn assert_runs_with_its_page_at_home(config: &Path) {
    let Review { layers, finding } = Review::of(config).unwrap();
    let port = layers.http().unwrap().unwrap();
    assert!(port.is_home_network_only && port.at.port == 80, "{port:?}");
    assert!(matches!(finding, Some(Finding::Doubt(_))));
}

#[test]
fn any_damage_to_the_line_of_the_page_neither_closes_it_nor_stops_the_node() {
    let cuts = (0..CARD[1].len() - 1).map(|length| Some(&CARD[1].as_bytes()[..length]));
    for remains in cuts.chain([None, Some(&[0; 28][..]), Some(&[0xff; 28][..])]) {
        with_texts(CARD, |config, drop_in| {
            match remains {
                Some(bytes) => fs::write(drop_in, bytes).unwrap(),
                None => fs::remove_file(drop_in).unwrap(),
            }
            assert_runs_with_its_page_at_home(config);
        });
    }
}

#[test]
fn lost_line_of_the_page_counts_beside_an_edit_of_another_line() {
    with_texts(CARD, |config, drop_in| {
        fs::write(config, format!("log = 'warn'\n{}", CARD[0])).unwrap();
        fs::remove_file(drop_in).unwrap();
        assert_runs_with_its_page_at_home(config);

        let in_force = Review::of(config).unwrap().layers;
        assert!(would_lose_page(&in_force, &Layers::read(Some(config)).unwrap()));
    });
}

#[test]
fn owner_turns_the_page_off_also_in_an_edit_with_a_mistake_or_a_deleted_file() {
    for mistake in ["", "lgo = 'warn'\n"] {
        with_texts(CARD, |config, drop_in| {
            fs::write(config, format!("key = 'k.pem'\nhttp = 'off'\n{mistake}")).unwrap();
            fs::remove_file(drop_in).unwrap();
            assert_eq!(Review::of(config).unwrap().layers.http().unwrap(), None);
        });
    }
}

#[test]
fn edit_counts_and_a_mistyped_one_names_its_line() {
    with_files(|config, _| {
        fs::write(config, MAIN.replace("warn", "info")).unwrap();
        assert!(review(config).finding.is_none());
        fs::write(config, MAIN.replace("log", "lgo")).unwrap();
        let Some(Finding::Unusable(failure)) = review(config).finding else { panic!() };
        assert!(failure.message().contains("hypernode.toml:3"), "{}", failure.message());
    });
}

#[test]
fn checksum_covers_the_texts_and_not_the_stamps() {
    #[derive(Serialize, Deserialize)]
    struct Texts {
        configuration: BTreeMap<String, String>,
        network: Option<String>,
    }
    with_files(|config, _| {
        let bytes = fs::read(&LastGood::paths(config)[0]).unwrap();
        let (checksum, copy) = serde_json::from_slice::<(Hash, Texts)>(&bytes).unwrap();
        assert_eq!(checksum, hash("last good", &[&serde_json::to_vec(&copy).unwrap()]));
    });
}

#[test]
fn file_that_a_shortage_hides_is_neither_damaged_nor_edited() {
    let no_memory = std::io::ErrorKind::OutOfMemory.into();
    let found = Err(file::io_failure("file", "it cannot be read".to_owned(), &no_memory));
    for is_untouched in [true, false] {
        assert_eq!(Change::between(MAIN, &found, is_untouched), None);
    }

    let config = Path::new("hypernode.toml");
    let texts = Texts {
        found: Ok([(config.to_owned(), found)].into()),
        copies: [(config.to_owned(), MAIN.to_owned())].into(),
        changed: Vec::new(),
    };
    assert!(Review::judge(config, &texts).is_err_and(|failure| failure.exit() == Exit::Later));
}
