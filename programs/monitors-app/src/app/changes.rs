//! Writes changes of this member's monitors, together with their secrets.

use hypernode_core::contract::event::WriteRequest;
use hypernode_core::types::hex;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Source;
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_monitors::MonitorRecord;
use hypernode_monitors::definition::{Check, Definition, MonitorId};
use hypernode_monitors::file::{Change, OwnMonitor};
use hypernode_monitors::request::RequestContext;
use hypernode_node::host::random;
use hypernode_node::http::api::{ApiError, NodeHandle, writing};
use hypernode_units::time_zone;

use super::MonitorsApp;
use super::files::SavedSecrets;
use super::host::MonitorHost;

/// Makes all of these changes or none. The caller holds `change_lock`.
pub(super) async fn commit(
    app: &MonitorsApp,
    handle: &NodeHandle,
    changes: &[Change],
) -> Result<(), ApiError> {
    let own_key = handle.engine().public_key();
    if handle.engine().network().source == Source::Ledger {
        refuse_new_targets(&*app.host()?, &own_key, changes)?;
    }

    let mut texts = Vec::new();
    let mut coming = Vec::new();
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
    let writes = texts.iter().cloned().map(write_request).collect();
    let written = writing::submit(&handle.context, writes, true).await;
    let mut host = app.host()?;
    let now = handle.now().wall;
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

/// Fails if a change would add a monitor, or give one another target. On a public network anybody
/// could read that for ever, with any secret in its URL.
fn refuse_new_targets(
    host: &MonitorHost,
    owner: &PublicKey,
    changes: &[Change],
) -> Result<(), ApiError> {
    for change in changes {
        let Change::Set(monitor) = change else { continue };
        let Definition { name, check, .. } = &monitor.0;
        let present = host.machine.definition(&MonitorId::new(owner, name));
        if is_new_target(present.map(|definition| &definition.check), check) {
            let message = format!(
                "a public network takes no new monitors or targets, since anybody could read them \
                 for ever; {name} is not written"
            );
            let action = "run a second node in a private network, and add it there: \
                          hypernode network new --for friends --name home --dir DIRECTORY --listen 6971";
            return Err(ApiError::conflict("public_network", &message, action));
        }
    }
    Ok(())
}

fn is_new_target(present: Option<&Check>, wanted: &Check) -> bool {
    present.is_none_or(|present| present.to_string() != wanted.to_string())
}

/// The request to write a record of the monitors' topic.
pub(super) fn write_request(content: String) -> WriteRequest {
    WriteRequest { topic: MONITORS_TOPIC.to_owned(), content, number: None, key: None }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn web_check(url: &str, certificate_days: u16) -> Check {
        let (url, statuses) = (url.to_owned(), vec![(200, 299)]);
        let (insecure, has_headers) = (false, false);
        Check::Http {
            url,
            keyword: None,
            absent: None,
            json: None,
            statuses,
            insecure,
            certificate_days,
            has_headers,
        }
    }

    #[test]
    fn existing_monitor_can_change_all_but_its_target() {
        let present = web_check("https://example.org/", 14);
        assert!(is_new_target(None, &present));
        assert!(is_new_target(Some(&present), &web_check("https://example.org/?token=1", 14)));
        assert!(!is_new_target(Some(&present), &web_check("https://example.org/", 7)));
    }
}
