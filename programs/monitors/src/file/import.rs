//! Works out all that a file changes, before anything is written.

use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;

use super::section::{MonitorFileError, Section, Wanted};
use crate::definition::{Check, Definition, MONITORS_PER_MEMBER_MAX, Secrets, fold_name};
use crate::document::{ImportOutcome, ImportedMonitor};
use crate::request::{RequestContext, RequestError, is_login_header, is_same_origin, is_same_test};
use crate::target::port_only_note;

/// One of this member's monitors.
pub type OwnMonitor = (Definition, Secrets);

/// A change to one of this member's monitors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    Set(Box<OwnMonitor>),
    Remove(String),
}

/// What an import will do.
#[derive(Debug, Default)]
pub struct ImportPlan {
    /// Removals come first, since they make room.
    pub changes: Vec<Change>,
    /// The monitors of the file in its order, and then the member's others.
    pub outcomes: Vec<ImportedMonitor>,
    /// The monitors with a new host, of which the file does not say whether it is in the home.
    pub unplaced: Vec<Definition>,
    /// The names of the monitors for which the file says whether their host is in the home.
    pub placed: Vec<String>,
}

impl Change {
    /// The name of the monitor that is changed.
    pub fn name(&self) -> &str {
        match self {
            Change::Set(monitor) => &monitor.0.name,
            Change::Remove(name) => name,
        }
    }
}

/// Compares a file with the member's `present` monitors.
pub fn plan_import(
    sections: &[Section<'_>],
    present: &[OwnMonitor],
    removes_others: bool,
    context: &RequestContext,
) -> Result<ImportPlan, MonitorFileError> {
    let mut plan = ImportPlan::default();
    let mut listed: Vec<OwnMonitor> = Vec::new();
    let mut others: Vec<&OwnMonitor> = present.iter().collect();
    for section in sections {
        let wanted = section.read(None)?;
        let refuse = |key, message: &str, action| {
            Err(MonitorFileError(section.line_of(key), RequestError::new(message, action)))
        };
        let name = fold_name(&wanted.request.name);
        if listed.iter().any(|(other, _)| fold_name(&other.name) == name) {
            return refuse("name", "an earlier monitor has the same name", "rename one of them");
        }
        let old_index = others.iter().position(|(other, _)| fold_name(&other.name) == name);
        let old = old_index.map(|index| others.remove(index));
        let new =
            define(&wanted, old, context).map_err(|error| locate(error, section, old, context))?;
        let staying = if removes_others { &[][..] } else { &others };
        if listed.len() + staying.len() >= MONITORS_PER_MEMBER_MAX {
            let message = format!("a member can have {MONITORS_PER_MEMBER_MAX} monitors");
            return refuse("name", &message, "leave some out, or remove those that the file lacks");
        }
        // The reports of one job would hide that the other has stopped.
        let mut rest = listed.iter().chain(staying.iter().copied());
        if new.0.is_job() && rest.any(|(other, _)| other.check == new.0.check) {
            return refuse("secret", "another job has the same secret", "give it to only one job");
        }
        plan.include(&wanted, old, &new);
        listed.push(new);
    }
    for (Definition { name, .. }, _) in others {
        if removes_others {
            plan.changes.insert(0, Change::Remove(name.clone()));
        }
        let outcome = if removes_others { ImportOutcome::Removed } else { ImportOutcome::Kept };
        plan.outcomes.push(ImportedMonitor { name: name.clone(), outcome, note: None });
    }
    Ok(plan)
}

impl ImportPlan {
    fn include(&mut self, wanted: &Wanted, old: Option<&OwnMonitor>, new: &OwnMonitor) {
        let outcome = match old {
            None => ImportOutcome::Added,
            Some(old) if old == new => ImportOutcome::Unchanged,
            Some(_) => ImportOutcome::Changed,
        };
        let definition = &new.0;
        let old = old.map(|old| &old.0);
        let has_new_check = old.is_none_or(|old| old.check != definition.check);
        let note = if definition.is_job() && has_new_check && wanted.secret.is_none() {
            Some("the job has a new address to call")
        } else if old.is_some_and(|old| old.check.has_headers()) && !definition.check.has_headers()
        {
            Some("its headers are dropped")
        } else {
            wanted.request.target.as_deref().and_then(port_only_note)
        };
        let has_new_host = old.and_then(|old| old.check.host()) != definition.check.host();
        if wanted.request.home.is_some() {
            self.placed.push(definition.name.clone());
        } else if has_new_host {
            self.unplaced.push(definition.clone());
        }
        if outcome != ImportOutcome::Unchanged {
            self.changes.push(Change::Set(Box::new(new.clone())));
        }
        let name = definition.name.clone();
        let note = note.map(str::to_owned);
        self.outcomes.push(ImportedMonitor { name, outcome, note });
    }
}

/// The monitor that a section describes. It is made anew, and then inherits from the `old` one.
fn define(
    wanted: &Wanted,
    old: Option<&OwnMonitor>,
    context: &RequestContext,
) -> Result<OwnMonitor, RequestError> {
    let request = &wanted.request;
    let fresh_secret = wanted.secret.clone().unwrap_or_else(|| {
        let parts = [context.fresh_secret.as_bytes(), request.name.as_bytes()];
        hex::encode(&hash("imported ping secret", &parts).0[..16])
    });
    let (mut new, mut secrets) =
        request.apply(None, &RequestContext { fresh_secret, ..context.clone() })?;
    new.paused = wanted.is_paused;
    if let Some((old, old_secrets)) = old {
        new.name.clone_from(&old.name);
        new.home |= request.home.is_none() && old.home && old.check.host() == new.check.host();
        match (&old.check, &mut new.check) {
            (Check::Job { .. }, Check::Job { .. }) if wanted.secret.is_none() => {
                new.check = old.check.clone();
                secrets = old_secrets.clone();
            }
            (
                Check::Http { url: old_url, has_headers: true, .. },
                Check::Http { url, has_headers, .. },
            ) if request.headers.is_none() && is_same_origin(old_url, url) => {
                let login = std::mem::replace(&mut secrets, old_secrets.clone()).headers;
                secrets.headers.retain(|line| login.is_empty() || !is_login_header(line));
                secrets.headers.extend(login);
                *has_headers = true;
            }
            _ => {}
        }
        let is_resumed = old.paused && !new.paused;
        if is_same_test((old, old_secrets), (&new, &secrets)) && !is_resumed {
            new.since = old.since;
        }
    }
    if wanted.needs_headers && !new.check.has_headers() {
        return Err(RequestError::new(
            "this board has no headers or password for this target",
            "write them here, as header = [\"Name: value\"], or delete the line",
        ));
    }
    Ok((new, secrets))
}

/// Finds the line to blame for a refusal, which names no key. The section is read again with each
/// key left out in turn, and the last key whose absence changes the result is blamed.
fn locate(
    error: RequestError,
    section: &Section<'_>,
    old: Option<&OwnMonitor>,
    context: &RequestContext,
) -> MonitorFileError {
    let cause = section.keys().rfind(|key| {
        let Ok(wanted) = section.read(Some(key)) else { return false };
        define(&wanted, old, context).err().as_ref() != Some(&error)
    });
    MonitorFileError(section.line_of(cause.unwrap_or("name")), error)
}
