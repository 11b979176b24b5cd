//! Gives the model's configuration and network file real texts, and has the shipped code judge them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_core::types::hash::Hash;
use hypernode_node::settings::SettingKey;

use super::card::{NETWORK, Text, TextFiles, World};
use crate::change::last_good::review::{Review, Texts, would_lose_page};
use crate::change::last_good::{Change, ChangedFile};
use crate::rescue::facts::{
    Configuration, ConfigurationState, LostEnd, NetworkContents, NetworkFile,
};

pub(super) const NETWORK_ID: Hash = Hash([1; 32]);
const PATHS: [&str; 2] = ["/model/hypernode.toml", "/model/conf.d/mine.toml"];
/// The beginning of each file, the end that a cut takes, and what garbling makes of that end. As on a
/// card, only the drop-in opens the page to the home network.
const LINES: [[&str; 3]; 3] = [
    ["key = 'key.pem'\nlocal_page = 6970\n", "contact = 'mailto:a@example.org'\n", "log = 'off'\n"],
    ["http = 'home:80'\n", "require_token = 'on'\n", "require_token = 'off'\n"],
    ["founders\n", "restart keys\n", "other restart keys\n"],
];

/// The configuration that is in force.
#[derive(Debug, Clone, Copy)]
pub(super) struct InForce {
    pub facts: Configuration,
    /// Whether the page is closed, or asks every visitor for a token.
    pub is_guarded: bool,
    /// Whether the page is where it was, and for the home network only.
    pub has_page: bool,
    pub has_contact: bool,
}

/// What a file holds, what its copy holds, and whether their dates are the same.
type Comparison = (Text, Option<(Text, bool)>);

/// Parsing takes long, so each review is made once.
#[derive(Default)]
pub(super) struct Reviews(BTreeMap<[Comparison; 2], InForce>);

impl Reviews {
    pub(super) fn of(&mut self, world: &World) -> InForce {
        let copy = world.last_good();
        let state = [0, 1].map(|index| {
            let file = world.texts[index];
            (file.text, copy.map(|it| (it[index].text, it[index].date == file.date)))
        });
        *self.0.entry(state).or_insert_with(|| review(world))
    }
}

fn review(world: &World) -> InForce {
    let texts = read_configuration(world);
    let Review { layers, finding } = Review::judge(Path::new(PATHS[0]), &texts)
        .unwrap_or_else(|failure| panic!("there is no page: {failure:?} in {world:#?}"));

    let [main, drop_in, _] = world.texts.map(|it| it.text);
    let is_usable =
        !matches!(main, Text::Empty | Text::Unusable | Text::Missing) && drop_in != Text::Unusable;
    let without_copies = Texts { copies: BTreeMap::new(), changed: Vec::new(), ..texts.clone() };
    let as_they_are = Review::judge(Path::new(PATHS[0]), &without_copies);
    let port = layers.http().unwrap();
    InForce {
        facts: Configuration {
            state: ConfigurationState::of(finding.as_ref()),
            differs_from_copy: !texts.changed.is_empty(),
            is_cut: texts.changed.iter().any(|it| it.change == Change::Cut),
            usable_for: is_usable.then_some(NETWORK_ID),
            lacks_page: as_they_are.is_ok_and(|it| would_lose_page(&layers, &it.layers)),
        },
        is_guarded: port.as_ref().is_none_or(|it| it.requires_token),
        has_page: port.is_some_and(|it| it.is_home_network_only && it.at.port == 80),
        has_contact: layers.raw.get(SettingKey::Contact).is_some(),
    }
}

fn read_configuration(world: &World) -> Texts {
    let (mut found, mut copies, mut changed) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    for (index, path) in PATHS.map(PathBuf::from).into_iter().enumerate() {
        let text = world.texts[index].text;
        if index == 0 || text != Text::Missing {
            found.insert(path.clone(), read(index, text));
        }

        let Some(good_text) = world.last_good().and_then(|it| read(index, it[index].text).ok())
        else {
            continue;
        };
        copies.insert(path.clone(), good_text.clone());
        changed.extend(change_of(world, index).map(|change| ChangedFile {
            path,
            change,
            good_text,
        }));
    }
    Texts { found: Ok(found), copies, changed }
}

fn read(index: usize, text: Text) -> Result<String, CommandError> {
    let [beginning, end, garbled] = LINES[index];
    match text {
        Text::Whole => Ok([beginning, end].concat()),
        Text::Edited => Ok(["# mine\n", beginning, end].concat()),
        Text::Older => Ok(["# first\n", beginning].concat()),
        Text::Cut => Ok(beginning.to_owned()),
        Text::Empty => Ok(String::new()),
        Text::Garbled => Ok([beginning, garbled].concat()),
        Text::Unusable => Err(CommandError::new(Exit::Configuration, "file", "")),
        Text::Missing => Err(CommandError::new(Exit::Missing, "file_missing", "")),
    }
}

/// How one of the [`TextFiles`] differs from its copy.
pub(super) fn change_of(world: &World, index: usize) -> Option<Change> {
    let (file, copy): (_, TextFiles) = (world.texts[index], world.last_good()?);
    if file.text == copy[index].text {
        return None;
    }
    let good = read(index, copy[index].text).ok()?;
    Change::between(&good, &read(index, file.text), file.date == copy[index].date)
}

pub(super) fn network_file(world: &World) -> NetworkFile {
    let (text, change) = (world.texts[NETWORK].text, change_of(world, NETWORK));
    let is_valid = !matches!(text, Text::Empty | Text::Unusable | Text::Missing);
    NetworkFile {
        contents: if is_valid {
            NetworkContents::Valid(NETWORK_ID)
        } else {
            NetworkContents::Unusable
        },
        change,
        lost_end: (is_valid && change == Some(Change::Cut)).then_some(LostEnd::Trust),
        copy: world.last_good().map(|_| NETWORK_ID),
    }
}
