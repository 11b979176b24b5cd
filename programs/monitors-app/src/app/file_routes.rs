//! The routes that export this member's monitors as a file, and import such a file.

use hypernode_core::types::toml_size;
use hypernode_monitors::definition::MonitorId;
use hypernode_monitors::document::{ImportOutcome, MonitorFileDocument, MonitorImportDocument};
use hypernode_monitors::file::{
    Change, ImportPlan, OwnMonitor, export_monitors, plan_import, read_sections,
};
use hypernode_monitors::request::MonitorImportRequest;
use hypernode_node::disk::toml_error;
use hypernode_node::http::api::{ApiError, ApiRequest, ApiResult, ok};
use toml::de::DeTable;

use super::changes::{commit, own_monitor, request_context};
use super::{MonitorsApp, placement};

pub(super) fn export(request: &ApiRequest<'_>) -> ApiResult {
    let with_secrets = request.query.number("secrets").is_some_and(|number| number > 0);
    if with_secrets && !request.client.access.sees_secrets() {
        let message = "this token may not see the secrets of jobs";
        let action = "leave them out, or make a token with `hypernode token new NAME --write`";
        return Err(ApiError::forbidden("read_only", message, action));
    }
    let text = export_monitors(&own_monitors(request)?, with_secrets);
    ok("hypernode.monitor-file/1", MonitorFileDocument { text })
}

/// Checks the whole file, and only then writes its changes.
pub(super) async fn import(request: &ApiRequest<'_>) -> ApiResult {
    let app = request.app::<MonitorsApp>();
    let own_key = request.engine().public_key();
    let _turn = app.change_lock.lock().await;
    let import_request: MonitorImportRequest = request.parse_json_body("bad_monitor")?;
    let ImportPlan { mut changes, mut outcomes, unplaced, placed } =
        plan(request, &import_request)?;
    if import_request.preview {
        return ok("hypernode.monitor-import/1", MonitorImportDocument { monitors: outcomes });
    }

    let answers = placement::are_at_home(&unplaced).await;
    let answer_for = |name: &str| {
        unplaced.iter().position(|definition| definition.name == name).map(|at| answers[at])
    };
    for change in &mut changes {
        if let Change::Set(monitor) = change {
            monitor.0.home |= answer_for(&monitor.0.name) == Some(Some(true));
        }
    }

    let written_count = commit_within_quota(request, &changes).await?;
    let (written, postponed) = changes.split_at(written_count);
    for monitor in &mut outcomes {
        let is_written = written.iter().any(|change| change.name() == monitor.name);
        let answer = if is_written { answer_for(&monitor.name) } else { None };
        if postponed.iter().any(|change| change.name() == monitor.name) {
            monitor.outcome = ImportOutcome::Postponed;
            monitor.note = None;
        } else if answer.is_some() || placed.contains(&monitor.name) {
            placement::set_unplaced(
                app,
                MonitorId::new(&own_key, &monitor.name),
                answer == Some(None),
            );
        }
    }
    ok("hypernode.monitor-import/1", MonitorImportDocument { monitors: outcomes })
}

fn refuse(message: String, action: &str) -> ApiError {
    let advice = format!("{action}; nothing was imported");
    ApiError::bad_request("bad_monitor", message).with_advice(&advice)
}

fn plan(
    request: &ApiRequest<'_>,
    import_request: &MonitorImportRequest,
) -> Result<ImportPlan, ApiError> {
    toml_size::check(&import_request.text)
        .map_err(|error| refuse(error.to_string(), "choose the file of an export"))?;
    let file = DeTable::parse(&import_request.text).map_err(|error| {
        refuse(
            toml_error::describe(&import_request.text, &error),
            "correct the file, which must be TOML as from an export, with straight quotes and plain spaces",
        )
    })?;
    let present = own_monitors(request)?;
    let context = request_context(request.handle)?;
    read_sections(&import_request.text, file.get_ref())
        .and_then(|sections| {
            plan_import(&sections, &present, import_request.remove_others, &context)
        })
        .map_err(|error| refuse(error.to_string(), &error.1.action))
}

/// Writes all changes, or else the first few, and returns how many. On a public network fifty
/// records can exceed a member's whole quota, so that waiting alone would never help.
async fn commit_within_quota(
    request: &ApiRequest<'_>,
    changes: &[Change],
) -> Result<usize, ApiError> {
    let mut count = changes.len();
    loop {
        match commit(request.app(), request.handle, &changes[..count]).await {
            Err(error) if error.code == "quota" && count > 1 => count /= 2,
            result => return result.map(|()| count),
        }
    }
}

/// This member's monitors in the order of their names.
fn own_monitors(request: &ApiRequest<'_>) -> Result<Vec<OwnMonitor>, ApiError> {
    let host = request.app::<MonitorsApp>().host()?;
    let own_key = request.engine().public_key();
    let all = host.machine.view(request.now().wall, &|_| None).ids();
    let own = all.iter().filter(|(_, owner)| *owner == own_key);
    Ok(own.filter_map(|(id, _)| own_monitor(&host, id)).collect())
}
