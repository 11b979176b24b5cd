//! Writes changes of this member's monitors, together with their secrets.

use hypernode_core::contract::event::WriteOrder;
use hypernode_core::types::hex;
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_monitors::MonitorRecord;
use hypernode_monitors::definition::MonitorId;
use hypernode_monitors::file::{Change, OwnMonitor};
use hypernode_monitors::request::RequestContext;

use super::MonitorsApp;
use super::files::SavedSecrets;
use super::host::MonitorHost;
use crate::shell::host::random;
use crate::shell::http::api::{ApiError, NodeHandle, writing};
use crate::units::time_zone;

/// Makes all of these changes or none. The caller holds `change_lock`.
pub(super) async fn commit(
    app: &MonitorsApp,
    handle: &NodeHandle,
    changes: &[Change],
) -> Result<(), ApiError> {
    let own_key = handle.engine().public_key();
    let (mut texts, mut coming) = (Vec::new(), Vec::new());
    for change in changes {
        let record = match change.clone() {
            Change::Remove(name) => MonitorRecord::Remove(name),
            Change::Set(monitor) => {
                let (definition, secrets) = *monitor;
                let id = MonitorId::new(&own_key, &definition.name);
                coming.push(SavedSecrets { id, check: definition.check.clone(), secrets });
                MonitorRecord::Set(definition)
            }
        };
        texts.push(record.to_text());
    }
    let Some(last_text) = texts.last() else { return Ok(()) };
    let earlier_secrets = app.host()?.saved_secrets();
    app.host()?.save_secrets(coming).map_err(|error| {
        let message = format!("the monitor's secrets cannot be saved: {error}");
        ApiError::storage_failed(message, "see `hypernode check`")
    })?;
    let orders = texts.iter().cloned().map(write_order).collect();
    let written = writing::submit(&handle.context, orders, true).await;
    let (mut host, now) = (app.host()?, handle.now().wall);
    if written.is_err() {
        // New headers for an unchanged check are in force as soon as they are saved.
        host.restore_secrets(earlier_secrets);
    }
    // The host deletes the secrets of monitors that the machine lacks, so it gets the last record.
    let mut number = written?.first_number();
    for text in &texts[..texts.len() - 1] {
        host.machine.on_own_record(now, number, text);
        number += 1;
    }
    host.on_own_record(now, number, last_text);
    app.wake();
    Ok(())
}

/// The order to write a record of the monitors' topic.
pub(super) fn write_order(content: String) -> WriteOrder {
    WriteOrder { topic: MONITORS_TOPIC.to_owned(), content, number: None, key: None }
}

pub(super) fn own_monitor(host: &MonitorHost, id: &MonitorId) -> Option<OwnMonitor> {
    Some((host.machine.definition(id)?.clone(), host.secrets_of(id).cloned().unwrap_or_default()))
}

pub(super) fn request_context(handle: &NodeHandle) -> Result<RequestContext, ApiError> {
    let engine = handle.engine();
    let own_zone = handle.settings.zone_of(engine.node()?, &engine.public_key());
    Ok(RequestContext {
        now: handle.now().wall,
        fresh_secret: hex::encode(&random::bytes::<16>()?),
        own_zone: own_zone.iana_name().unwrap_or("UTC").to_owned(),
        find_zone: |name| time_zone::parse_name(name).ok()?,
    })
}
