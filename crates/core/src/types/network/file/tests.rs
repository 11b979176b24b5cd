//! Tests of both forms of the network file.

use super::*;
use crate::types::checkpoint::{Voter, voters_digest};
use crate::types::clock::SealIndex;

/// The main network's file with one text replaced.
fn edited(from: &str, to: &str) -> Result<Network, NetworkError> {
    let text = Network::main().to_toml();
    assert!(text.contains(from), "{from} is in the file");
    Network::parse(&text.replacen(from, to, 1))
}

fn check(from: &str, to: &str, expected: &str) {
    let error = edited(from, to).expect_err("it is wrong");
    assert!(error.to_string().contains(expected), "{from} -> {to}: {error}");
}

#[test]
fn compiled_in_files_are_valid_and_round_trip() {
    for network in [Network::main(), Network::test()] {
        assert_eq!(Network::parse(&network.to_toml()), Ok(network));
    }
}

#[test]
fn value_out_of_bounds_is_refused_with_its_key() {
    check("name = \"main\"", "name = \"ma in\"", "name: ");
    check("slot_seconds = 180", "slot_seconds = 0", "slot_seconds: ");
    check("slots = 19", "slots = 257", "slots: ");
    check("messages_max = 1000", "messages_max = 1001", "parameters.messages_max: ");
    check("voting_rounds = 168", "voting_rounds = 2", "parameters.voting_rounds: ");
    check("step = 60", "step = 0", "ledger.step: ");
    check("depth = 30", "depth = 4037", "ledger.depth: ");
    check("cf2562", "CF2562", "ledger.controller: ");
    check("source = \"ledger\"", "source = \"members\"", "ledger: ");
}

#[test]
fn syntax_error_is_reported_with_its_line() {
    let first = edited("name = \"main\"", "nam = \"main\"").expect_err("an unknown key");
    assert!(matches!(first, NetworkError::Syntax { line: Some(1), .. }), "{first}");
    assert!(first.to_string().contains("unknown field `nam`"), "{first}");
    check("slot_seconds = 180", "slot_seconds = -1", "line 3: ");
}

#[test]
fn listed_checkpoints_are_bounded_and_no_part_of_the_identity() {
    let voter = Voter { public_key: crate::types::key::PublicKey([5; 32]), weight: 1 };
    let digest = voters_digest(&[voter]);
    let listed = |index: SealIndex, voters: Hash, electorate: &str| {
        let some = "11".repeat(32);
        format!(
            "\n[[checkpoint]]\nindex = {index}\nround = {index}\nheight = {index}\nblock = \"{some}\"\n\
                 history = \"{some}\"\nstate = \"{some}\"\nregistry = \"{some}\"\n\
                 signers = \"{some}\"\nvoters = \"{voters}\"\n{electorate}"
        )
    };
    let brought =
        format!("[[checkpoint.electorate]]\npublic_key = \"{}\"\nweight = 1\n", voter.public_key);
    let base = Network::main().to_toml();
    let text = |parts: &[String]| base.clone() + &parts.concat();
    let good = Network::parse(&text(&[
        listed(SealIndex(1), digest, ""),
        listed(SealIndex(7), digest, &brought),
    ]));
    let good = good.expect("both are fine");
    assert_eq!(good.id(), Network::main().id());
    assert_eq!(good.checkpoints[1].voters, Some(vec![voter]));
    assert_eq!(good.checkpoints[0].voters, None);
    let appended = base.clone() + &good.checkpoints.iter().map(Listed::to_toml).collect::<String>();
    assert_eq!(Network::parse(&appended), Ok(good.clone()), "as an operator adds them");
    assert_eq!(Network::parse(&good.to_toml()), Ok(good));
    let error =
        |parts: &[String]| Network::parse(&text(parts)).expect_err("it is wrong").to_string();
    let twice = error(&[listed(SealIndex(7), digest, ""), listed(SealIndex(7), digest, "")]);
    assert!(twice.starts_with("checkpoint.index, number 2: "), "{twice}");
    let other = error(&[listed(SealIndex(7), Hash([1; 32]), &brought)]);
    assert!(other.starts_with("checkpoint.voters, number 1: "), "{other}");
}

#[test]
fn definition_has_all_but_endpoints_and_checkpoints() {
    let main = Network::main();
    let other = edited("messages_max = 1000", "messages_max = 999").expect("it is valid");
    assert_ne!(other.id(), main.id());

    let founder = |endpoint: &str| {
        let key = "00".repeat(32);
        let text = main.to_toml().replacen("founders = []\n", "", 1);
        Network::parse(&format!("{text}[[founders]]\npublic_key = \"{key}\"\n{endpoint}"))
    };
    let here = founder("endpoint = \"192.0.2.1:6969\"\n").expect("it is valid");
    let nowhere = founder("").expect("it is valid");
    assert_eq!(here.id(), nowhere.id());
    assert_eq!(Network::from_definition(&here.definition()), Ok(nowhere));
    assert!(Network::from_definition(&here.definition()[1..]).is_err());
}

#[test]
fn collateral_changes_the_id_unless_it_is_the_default() {
    assert_eq!(edited("depth", "collateral = 10_000\ndepth"), Ok(Network::main()));
    let mut ids = BTreeSet::from([Network::main().id()]);
    for keys in ["collateral = 7", "collateral = '8'", "collateral = 7\naddresses = 'all'"] {
        let network = edited("addresses = \"all\"", keys).expect("it is valid");
        assert!(ids.insert(network.id()), "{keys}");
        assert_eq!(Network::from_definition(&network.definition()).as_ref(), Ok(&network));
        assert_eq!(Network::parse(&network.to_toml()), Ok(network));
    }
    for wrong in ["0", "-1", "1.000", "30_000_000_001"] {
        check("depth", &format!("collateral = {wrong}\ndepth"), "collateral: expected");
    }
}

#[test]
fn founder_listed_twice_is_refused() {
    let key = "00".repeat(32);
    let founder = |port: u16| {
        format!("[[founders]]\npublic_key = \"{key}\"\nendpoint = \"127.0.0.1:{port}\"\n")
    };
    let text = Network::main().to_toml() + &founder(1) + &founder(2);
    let text = text.replacen("founders = []\n", "", 1);
    let error = Network::parse(&text).expect_err("the key is there twice").to_string();
    assert!(error.starts_with("founders.public_key, number 2: "), "{error}");
}

#[test]
fn networks_with_one_id_have_one_rule_for_addresses() {
    let key = "addresses = \"all\"\n";
    for network in [Network::main(), Network::test()] {
        let with = network.to_toml();
        assert!(with.contains(key) && implies_all_addresses(network.id()));
        assert_eq!(Network::parse(&with.replace(key, "")), Ok(network.clone()));
        assert_eq!(Network::from_definition(&network.definition()), Ok(network));

        let with = with.replace("depth = 30", "depth = 31");
        let [new, old] = [with.clone(), with.replace(key, "")]
            .map(|text| Network::parse(&text).expect("it is valid"));
        assert_eq!(new.address_forms(), AddressForms::All);
        assert_eq!(old.address_forms(), AddressForms::Hex);
        assert_ne!(new.id(), old.id());
        for network in [new, old] {
            assert_eq!(Network::from_definition(&network.definition()), Ok(network));
        }
    }
}

/// A coin's network of the new form, with all that a file can have outside the definition.
fn launched() -> Network {
    let mut network = Network::main().with_todays_rules(Profile::Ledger).unwrap();
    let reader = format!("{}@a.example", PublicKey([1; 32])).parse().unwrap();
    network.set_readers(vec![reader]).unwrap();
    network.set_restart_keys(vec![PublicKey([2; 32]), PublicKey([3; 32])]).unwrap();
    network.set_register_command("coin-tool register").unwrap();
    network
}

#[test]
fn new_form_keeps_everything_through_a_toml_rewriter() {
    let rewritten = launched().to_toml().parse::<toml::Table>().unwrap().to_string();
    assert_eq!(Network::parse(&rewritten), Ok(launched()));
}

#[test]
fn id_of_the_new_form_covers_the_rules_but_not_the_keys_or_the_kind() {
    let mut ids = BTreeSet::from([Network::main().id()]);
    for profile in [Profile::Ledger, Profile::Devnet, Profile::Friends, Profile::Programs] {
        let network = Network::main().with_todays_rules(profile).unwrap();
        assert!(ids.insert(network.id()));
        let defined = Network::from_definition(&network.definition());
        assert_eq!(defined, Ok(Network { profile: None, ..network }));
    }
    let id_with = |rules| edited("[constants]", &format!("{rules}\n[constants]")).unwrap().id();
    assert_eq!(id_with("[rules]\nrevision = 1"), launched().id());
    assert!(ids.insert(id_with("[rules]")));
    assert_eq!(id_with("[rules]\nrevision = 0"), id_with("[rules]"));
}

#[test]
fn file_of_revision_0_is_written_without_that_key() {
    let friends = crate::fixture::network(3, &[]).with_todays_rules(Profile::Friends).unwrap();
    for network in [friends, edited("[constants]", "[rules]\n[constants]").unwrap()] {
        assert!(!network.to_toml().contains("revision"));
    }
}

#[test]
fn definition_with_an_unknown_later_parameter_or_revision_is_refused() {
    refuses_definition_with(Setting { parameter: 11, value: 1 });
    refuses_definition_with(Setting { parameter: u16::MAX, value: 2 });
}

fn refuses_definition_with(unknown: Setting) {
    let mut later_parameters = launched().later_parameters_at_genesis();
    later_parameters.push(unknown);
    let source = DefinedSource::WithRules {
        source: Source::Ledger,
        has_all_addresses: true,
        coins: 1,
        later_parameters,
    };
    let error = Network::from_definition(&encode_definition(&launched(), source)).unwrap_err();
    assert_eq!(error.to_string(), "rules: they need a newer version");
}

#[test]
fn mistakes_in_the_new_form_are_named() {
    for (keys, expected) in [
        ("restart_keys = ['12']", "restart_keys: only for a file with a table [rules]"),
        ("restart_keys = ['12']\n[rules]", "restart_keys, number 1: \"12\" is no public key"),
        ("readers = 'a.example'\n[rules]", "readers, number 1: expected PUBLIC-KEY@HOST"),
        ("kind = 'coin'\n[rules]", "kind: "),
        ("[rules]\nbeat_rounds = 0", "rules.beat_rounds: expected 1 to 6"),
        ("[rules]\npace_ms = 180001", "rules.pace_ms: "),
        ("[rules]\nprivate = true", "rules.private: "),
        ("[rules]\nrevision = 2", "rules.revision: this version knows 0 to 1"),
    ] {
        check("[constants]", &format!("{keys}\n[constants]"), expected);
    }
}

#[test]
fn comment_that_a_script_appends_to_the_new_form_counts() {
    let text = format!("{}# Restart key: {}\n", launched().to_toml(), PublicKey([4; 32]));
    assert_eq!(Network::parse(&text).unwrap().restart_keys().len(), 3);
}

#[test]
fn coin_is_outside_the_id_and_only_in_the_new_form() {
    let with_coin = |it: Network| Network::parse(&format!("coin = \"dash\"\n{}", it.to_toml()));
    let network = with_coin(launched()).unwrap();
    assert_eq!(network.id(), launched().id());
    assert!(network.to_toml().contains("coin = \"dash\""));
    assert!(with_coin(Network::main()).unwrap_err().to_string().contains("[rules]"));
}
