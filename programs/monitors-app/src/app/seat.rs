//! Carries a member's monitors to its next board.
//!
//! In the chain a monitor belongs to a key. So a new board writes again, under its own key, each
//! monitor whose last record is by a key that it has replaced. A backup file counts as older than
//! all records, so it brings back no monitor that was removed since. All of this follows from the
//! chain, and can be interrupted at any point.
//!
//! Past incidents stay with the old key.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Height;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_monitors::MonitorRecord;
use hypernode_monitors::definition::{Definition, MonitorId, Secrets};
use hypernode_node::disk::backup_file::CarriedMonitor;
use hypernode_node::engine::Engine;
use hypernode_node::http::api::app::{MonitorKeeper, OwnMonitors};
use hypernode_node::http::api::route::BoxFuture;
use hypernode_node::http::api::{ApiError, NodeHandle};

use super::MonitorsApp;
use super::files::{MonitorFiles, SavedSecrets};
use super::host::{ReadProgress, read_records};
use super::routes::write_record;

/// The monitors of this member under all its keys. The chain is read only when somebody asks.
#[derive(Default)]
pub(super) struct SeatMonitors {
    /// The monitors that a backup file has brought.
    carried: Vec<(Definition, Secrets)>,
    /// The keys whose records count. Empty until the chain is first read.
    keys: Vec<PublicKey>,
    next_height: Height,
    newest: NewestDefinitions,
}

/// Each monitor by its name in lower case, and whether our present key has written it.
#[derive(Clone, Default)]
struct NewestDefinitions(BTreeMap<String, (Definition, bool)>);

impl NewestDefinitions {
    fn apply(&mut self, record: Option<MonitorRecord>, is_ours: bool) {
        match record {
            Some(MonitorRecord::Set(definition)) => {
                self.0.insert(definition.name.to_lowercase(), (definition, is_ours));
            }
            Some(MonitorRecord::Remove(name)) => {
                self.0.remove(&name.to_lowercase());
            }
            Some(MonitorRecord::Incidents(_)) | None => {}
        }
    }
}

impl SeatMonitors {
    fn read_chain(&mut self, engine: &Engine) -> ReadProgress {
        let Ok(node) = engine.node() else { return ReadProgress::Blocked };
        let keys = [node.former_keys(), &[node.public_key()]].concat();
        if keys != self.keys {
            self.keys = keys;
            self.next_height = Height(1);
            self.newest.0.clear();
            for (definition, _) in &self.carried {
                self.newest.apply(Some(MonitorRecord::Set(definition.clone())), false);
            }
        }
        read_records(engine, &mut self.next_height, &mut |sender, _, text| {
            if self.keys.contains(&sender) {
                self.newest.apply(MonitorRecord::parse(text), sender == node.public_key());
            }
        })
    }
}

fn parse_carried(monitor: &CarriedMonitor) -> Option<(Definition, Secrets)> {
    let MonitorRecord::Set(definition) = MonitorRecord::parse(&monitor.record)? else {
        return None;
    };
    let secrets = serde_json::from_str(&monitor.secrets.to_string()).unwrap_or_default();
    Some((definition, secrets))
}

impl MonitorKeeper for MonitorsApp {
    fn carry(&self, handle: &NodeHandle, monitors: &[CarriedMonitor]) {
        let carried: Vec<(Definition, Secrets)> =
            monitors.iter().filter_map(parse_carried).collect();
        let own = handle.engine().public_key();
        let mut saved = Vec::new();
        for (definition, secrets) in
            carried.iter().filter(|(_, secrets)| *secrets != Secrets::default())
        {
            let id = MonitorId::new(&own, &definition.name);
            saved.push(SavedSecrets {
                id,
                check: definition.check.clone(),
                secrets: secrets.clone(),
            });
        }
        let files = handle.data_dir.as_deref().map(MonitorFiles::in_dir);
        if let Some(files) = files
            && !saved.is_empty()
            && files.read_secrets().is_empty()
        {
            // If this fails, `adopt_monitors` saves them.
            let _ = files.write_secrets(&saved);
        }
        self.seat.replace(SeatMonitors { carried, ..SeatMonitors::default() });
    }

    fn adopt<'a>(&'a self, handle: &'a NodeHandle) -> BoxFuture<'a, Result<bool, ApiError>> {
        Box::pin(self.adopt_monitors(handle))
    }

    fn list_own<'a>(&'a self, handle: &'a NodeHandle) -> BoxFuture<'a, OwnMonitors> {
        Box::pin(self.own_monitors(handle))
    }
}

impl MonitorsApp {
    /// This member's monitors, with those that are still to be added, and also after it has left.
    async fn own_monitors(&self, handle: &NodeHandle) -> OwnMonitors {
        if handle.engine().node().is_err() {
            let running = self.running_monitors(handle)?;
            return running
                .into_iter()
                .map(|definition| self.for_backup(handle, definition))
                .collect();
        }
        let newest = self.read_seat(handle).await?.0;
        newest.into_values().map(|(definition, _)| self.for_backup(handle, definition)).collect()
    }

    /// A monitor with its secrets, as a backup file holds it.
    fn for_backup(
        &self,
        handle: &NodeHandle,
        definition: Definition,
    ) -> Result<CarriedMonitor, ApiError> {
        let secrets = self.find_secrets(handle, &definition)?.secrets;
        let secrets = serde_json::to_value(secrets).expect("plain data");
        Ok(CarriedMonitor { record: MonitorRecord::Set(definition).to_text(), secrets })
    }

    /// This member's monitors as they are in memory, for a node that cannot read its chain.
    fn running_monitors(&self, handle: &NodeHandle) -> Result<Vec<Definition>, ApiError> {
        let host = self.host()?;
        let own = handle.engine().public_key();
        let mut all = self.seat.borrow().newest.clone();
        // Those that are still to be added do not run yet.
        all.0.retain(|_, (_, is_ours)| !*is_ours);
        let ids = host.machine.view(handle.now().wall, &|_| None).ids();
        for (id, _) in ids.iter().filter(|(_, owner)| *owner == own) {
            all.apply(host.machine.definition(id).cloned().map(MonitorRecord::Set), true);
        }
        Ok(all.0.into_values().map(|(definition, _)| definition).collect())
    }

    /// Gives restored monitors their secrets, and writes those that our key lacks. Returns whether
    /// that is complete.
    async fn adopt_monitors(&self, handle: &NodeHandle) -> Result<bool, ApiError> {
        let engine = &handle.context.engine;
        let _turn = self.change_lock.lock().await;
        let is_ready = engine.borrow().node()?.knows_own_past();
        if self.seat.borrow().carried.is_empty() && engine.borrow().node()?.former_keys().is_empty()
        {
            return Ok(is_ready);
        }
        let all = self.read_seat(handle).await?.0;
        engine.borrow_mut().board.monitors_to_restore =
            all.values().filter(|(_, is_ours)| !*is_ours).count();
        for (definition, is_ours) in all.into_values() {
            let saved = self.find_secrets(handle, &definition)?;
            let is_new = !is_ours && is_ready;
            if is_new && !self.host()?.machine.has_room() {
                return Ok(false);
            }
            let is_lacking =
                saved.secrets != Secrets::default() && self.host()?.secrets_of(&saved.id).is_none();
            if is_lacking && (is_new || is_ours) {
                self.host()?.save_secrets(Some(saved)).map_err(|error| {
                    ApiError::storage_failed(error.to_string(), "see `hypernode check`")
                })?;
            }
            if is_new {
                // A job must not be late for the time in which no board could take its reports.
                let since = handle.now().wall;
                let text = MonitorRecord::Set(Definition { since, ..definition }).to_text();
                let number = write_record(&handle.context, text.clone()).await?;
                self.host()?.on_own_record(since, number, &text);
                engine.borrow_mut().board.monitors_to_restore -= 1;
            }
        }
        Ok(is_ready)
    }

    async fn read_seat(&self, handle: &NodeHandle) -> Result<NewestDefinitions, ApiError> {
        let engine = &handle.context.engine;
        loop {
            match handle.throttle(|| self.seat.borrow_mut().read_chain(&engine.borrow())).await {
                ReadProgress::Done => break,
                ReadProgress::More => {}
                ReadProgress::Blocked => {
                    let message = "the node is still fetching its monitors";
                    return Err(ApiError::unavailable("unavailable", message, "try again later"));
                }
            }
        }
        let mut all = self.seat.borrow().newest.clone();
        let engine = engine.borrow();
        for (_, _, text) in
            engine.node()?.unsealed_records().filter(|(_, topic, _)| *topic == MONITORS_TOPIC)
        {
            all.apply(MonitorRecord::parse(text), true);
        }
        Ok(all)
    }

    /// The secrets that this board or the backup has for a monitor. A password is never used for
    /// another target than the one that it was given with.
    fn find_secrets(
        &self,
        handle: &NodeHandle,
        definition: &Definition,
    ) -> Result<SavedSecrets, ApiError> {
        let own = handle.engine().public_key();
        let id = MonitorId::new(&own, &definition.name);
        let check = definition.check.clone();
        let saved = self.host()?.saved_secrets();
        let seat = self.seat.borrow();
        let saved = saved.iter().map(|saved| (saved.id, &saved.check, &saved.secrets));
        let carried = seat.carried.iter().map(|(carried, secrets)| {
            (MonitorId::new(&own, &carried.name), &carried.check, secrets)
        });
        let found = saved.chain(carried).find(|(other_id, other_check, _)| {
            *other_id == id && check.shares_secrets_with(other_check)
        });
        let secrets = found.map(|(_, _, secrets)| secrets.clone()).unwrap_or_default();
        Ok(SavedSecrets { id, check, secrets })
    }
}
