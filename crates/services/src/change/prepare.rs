//! The first half of a change, which the running node does.

use std::path::{Path, PathBuf};

use hypernode_cli_support::input::config::error::Source;
use hypernode_cli_support::input::config::{CONFIG_FILE_NAME, Layers};
use hypernode_cli_support::input::join_target::JoinTarget;
use hypernode_cli_support::input::{file, network_file, secret};
use hypernode_cli_support::text::network_summary::NetworkSummary;
use hypernode_core::types::network::{ClockSource, Profile};
use hypernode_node::api_types::{Invitation, ListingDocument};
use hypernode_node::disk::directory;
use hypernode_node::http::api::ApiError;
use hypernode_node::http::api::change_state::{
    BackupOpener, ChangeFiles, ChangeProgress, ChangeState,
};
use hypernode_node::settings::{SettingKey, Settings};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{KEY_FILE, NETWORK_FILE, NextFolder, Plan, keep, write_private};
use crate::first_boot::join::{Attempt, CommandArguments, NodeMaker};
use crate::first_boot::setup_files::{Progress, SetupFiles};
use crate::first_boot::setup_request::SetupRequest;
use crate::new_node::DATA_DIR_NAME;
use crate::setup::restore::RestoreRequest;

/// Prepares changes for the node of one configuration.
pub struct Preparer {
    layers: Layers,
    next: NextFolder,
    maker: NodeMaker,
    /// Whether the present network does without a time server. A new one then does too.
    is_clock_local: bool,
    attempt: Option<Attempt>,
}

impl Preparer {
    pub fn new(layers: Layers, config: &Settings) -> Preparer {
        let next = NextFolder::in_dir(&config.sign_dir);
        let network = &config.network;
        let dir = next.0.to_string_lossy();
        let listen = config.listen.to_string();
        let slot = format!("{}s", network.clock.slot_ms / 1000);
        let rounds =
            ["--slot", &slot, "--slots", &network.clock.slots.to_string()].map(String::from);
        let is_for_friends = network.profile == Some(Profile::Friends);

        let maker = NodeMaker {
            config: next.join(CONFIG_FILE_NAME),
            data_dir: next.join(DATA_DIR_NAME),
            setup_files: SetupFiles::in_dir(&next.0),
            pending: next.join("pending.toml"),
            arguments: CommandArguments {
                both: ["--no-start", "--dir", &dir, "--listen", &listen].map(String::from).into(),
                network_new: if is_for_friends { rounds.into() } else { Vec::new() },
            },
        };
        let is_clock_local = network.constants.clock == ClockSource::Local;
        Preparer { layers, next, maker, is_clock_local, attempt: None }
    }

    /// Fails if a new node would go on with the old network's settings, because they are not in the
    /// one file that starting over rewrites.
    fn check_configuration(&self) -> Result<(), ApiError> {
        let sources = [
            SettingKey::Network,
            SettingKey::Peers,
            SettingKey::LivesWith,
            SettingKey::Owner,
            SettingKey::Reward,
        ]
        .into_iter()
        .filter_map(|key| self.layers.raw.get(key).map(|setting| (key, &setting.source)));
        for (key, source) in sources {
            let (message, action) = match source {
                _ if key == SettingKey::LivesWith => {
                    ("this node is part of a devnet".to_owned(), "start a new devnet instead")
                }
                Source::Line(file, _) if Some(file) == self.layers.file.as_ref() => continue,
                _ => (
                    format!("{source} sets `{}`, and the node cannot change it there", key.name()),
                    "move that setting into the main configuration file, and restart the node",
                ),
            };
            return Err(ApiError::unprocessable("configured", message, action));
        }
        Ok(())
    }

    fn network_file(&self) -> Result<PathBuf, ApiError> {
        self.layers.network_file().ok_or_else(|| ApiError::not_found("this network has no file"))
    }

    fn plan_network_file(&self, text: &str) -> Result<(), ApiError> {
        write_private(&self.next.join(NETWORK_FILE), text.as_bytes())?;
        // Older proofs pass only with the old file.
        keep(&self.layers, &[(&self.network_file()?, NETWORK_FILE)])?;
        Ok(self.next.write_plan(Plan::ReplaceNetworkFile)?)
    }

    fn stop_attempt(&mut self) {
        if let Some(Attempt::Running(_, mut child)) = self.attempt.take() {
            // It may have ended already.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

impl ChangeFiles for Preparer {
    fn preview(&self, text: &str) -> Result<(Option<Invitation>, Value), ApiError> {
        match JoinTarget::parse(text) {
            Ok(JoinTarget::Invited(invitation)) => Ok((Some(*invitation), Value::Null)),
            Ok(JoinTarget::Public(network)) => {
                let summary = serde_json::to_value(NetworkSummary::new(&network));
                Ok((None, summary.expect("it is plain data")))
            }
            Err(failure) => {
                Err(ApiError::bad_request("bad_invitation", failure.message_and_advice()))
            }
        }
    }

    fn backup_opener(&self) -> BackupOpener {
        |request| {
            let (summary, setup_request) = parse::<RestoreRequest>(request)?.open()?;
            Ok((serde_json::json!(summary), serde_json::json!(setup_request)))
        }
    }

    fn save_request(&mut self, setup_request: &Value) -> Result<(), ApiError> {
        self.check_configuration()?;
        let mut setup_request: SetupRequest = parse(setup_request)?;
        setup_request.local_clock |= self.is_clock_local && setup_request.network.is_some();
        let setup_request = setup_request
            .validated()
            .map_err(|error| ApiError::bad_request(error.code(), error.why))?;
        self.cancel()?;
        directory::make(&self.next.0).map_err(|error| file::write_failure(&self.next.0, &error))?;
        Ok(self.maker.setup_files.leave(&setup_request)?)
    }

    fn make_node(&mut self) -> Result<Option<ChangeProgress>, ApiError> {
        if self.attempt.is_none() && !file::exists(&self.maker.config)? {
            self.attempt = self.maker.begin()?;
        }
        if let Some(attempt) = self.attempt.take_if(Attempt::has_ended) {
            self.maker.conclude(&attempt.wait())?;
        }
        if self.attempt.is_some() {
            return Ok(None);
        }

        let progress = self.maker.setup_files.progress();
        if file::exists(&self.maker.config)? {
            return Ok(Some(ChangeState::Restarting.into()));
        }
        Ok(Some(match progress {
            Progress::New | Progress::Working => ChangeState::Idle.into(),
            Progress::Waiting { code, message } => {
                ChangeProgress::with_reason(ChangeState::Waiting, code, message)
            }
            Progress::Failed { code, message } => {
                ChangeProgress::with_reason(ChangeState::Failed, code, message)
            }
        }))
    }

    fn next_data_dir(&self) -> &Path {
        &self.maker.data_dir
    }

    fn plan_start_over(&mut self) -> Result<(), ApiError> {
        let key = self.layers.key();
        let network = self.network_file()?;
        let new_key = secret::read(&self.next.join(KEY_FILE))?.public();
        if secret::read(&key).is_ok_and(|old| old.public() == new_key) {
            let message = "this board has the key of that backup already";
            return Err(ApiError::unprocessable(
                "own_key",
                message,
                "keep the file for a new card",
            ));
        }

        let mut files = vec![(key.as_path(), KEY_FILE), (&network, NETWORK_FILE)];
        files.extend(self.layers.file.as_deref().map(|file| (file, CONFIG_FILE_NAME)));
        let number = keep(&self.layers, &files)?;
        Ok(self.next.write_plan(Plan::StartOver(number))?)
    }

    fn plan_checkpoint(&mut self, listing: &ListingDocument) -> Result<(), ApiError> {
        self.plan_network_file(&network_file::with_checkpoint(&self.network_file()?, listing)?)
    }

    fn plan_newer_line(&mut self, text: &str) -> Result<(), ApiError> {
        let JoinTarget::Public(given) = JoinTarget::parse(text)? else {
            return Err(ApiError::bad_request("bad_invitation", "this is no join line"));
        };
        let updated = network_file::updated(&self.network_file()?, &given).map_err(|failure| {
            ApiError::bad_request("bad_invitation", failure.message_and_advice())
        })?;
        let text = updated.ok_or_else(|| {
            let message = "this board has that join line already";
            ApiError::unprocessable("own_network", message, "leave it running")
        })?;
        self.cancel()?;
        self.plan_network_file(&text)
    }

    fn plan_signing_again(&mut self) -> Result<(), ApiError> {
        Ok(self.next.write_plan(Plan::SignAgain)?)
    }

    fn plan_fetching_chain(&mut self) -> Result<(), ApiError> {
        Ok(self.next.write_plan(Plan::FetchChain)?)
    }

    fn cancel(&mut self) -> Result<(), ApiError> {
        self.stop_attempt();
        Ok(self.next.clear()?)
    }
}

fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, ApiError> {
    serde_json::from_slice(value.to_string().as_bytes())
        .map_err(|error| ApiError::bad_request("bad_wish", error.to_string()))
}

impl Drop for Preparer {
    fn drop(&mut self) {
        self.stop_attempt();
    }
}
