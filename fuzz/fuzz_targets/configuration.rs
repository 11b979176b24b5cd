//! Fuzzes the configuration file. Each error must name a line of the file. A valid configuration
//! must keep its meaning when the output of `config show` is read from another directory.

#![no_main]

use std::fmt::Write;
use std::path::Path;

use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::config::error::Source;
use hypernode_cli_support::input::config::raw::Raw;
use hypernode_node::settings::SettingKey;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let file = Path::new("/nowhere/hypernode.toml");
    let layers = read(file, text);
    let lines = text.lines().count().max(1);
    let is_there = |source: &Source| match source {
        Source::Line(path, line) => path == file && (1..=lines).contains(line),
        Source::Environment(_) | Source::Flag(_) => false,
    };
    let settings = SettingKey::all().filter_map(|key| layers.raw.get(key));
    assert!(settings.into_iter().all(|setting| is_there(&setting.source)));
    assert!(layers.raw.faults().iter().all(|fault| is_there(&fault.source)));
    // Another network would be a file of this machine.
    let network = layers.raw.get(SettingKey::Network);
    if network.is_some_and(|setting| !matches!(setting.text.as_str(), "main" | "test")) {
        return;
    }
    let faults = layers.faults();
    assert!(faults.iter().all(|fault| is_there(&fault.source)));
    assert_eq!(layers.settings().is_ok(), faults.len() == layers.raw.faults().len());
    if !faults.is_empty() {
        return;
    }
    let again = read(Path::new("/elsewhere/other.toml"), &shown(&layers));
    assert_eq!(again.faults(), Vec::new());
    for key in SettingKey::all() {
        assert_eq!(again.text_and_source(key).0, layers.text_and_source(key).0, "{}", key.name());
    }
    let [before, after] = [&layers, &again].map(|layers| {
        assert!(layers.settings().is_ok());
        let files = [layers.key(), layers.data_dir(), layers.api_socket().expect("it is valid")];
        (layers.network().expect("it is valid").id(), files, layers.ledger())
    });
    assert_eq!(before, after);
});

fn read(file: &Path, text: &str) -> Layers {
    let mut raw = Raw::default();
    raw.read_text(file, text);
    Layers::of(raw, Some(file)).expect("the file has an absolute path")
}

/// Writes all effective settings as a configuration file.
fn shown(layers: &Layers) -> String {
    let mut text = String::new();
    for key in SettingKey::all() {
        if let (Some(value), _) = layers.text_and_source(key) {
            // Any character may be written as its number.
            let value: String =
                value.chars().map(|it| format!("\\U{:08X}", u32::from(it))).collect();
            writeln!(text, "{} = \"{value}\"", key.name()).expect("a string takes all");
        }
    }
    text
}
