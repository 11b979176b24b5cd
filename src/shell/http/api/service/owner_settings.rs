//! Keeps the settings that the API may change: on disk, in memory, and in force in the engine.

use std::cell::{Ref, RefCell};
use std::path::Path;

use crate::shell::disk::settings::{Settings, SettingsFile};
use crate::shell::http::api::{ApiContext, ApiError};

/// The settings of a running node.
pub(crate) struct OwnerSettings {
    file: Option<SettingsFile>,
    /// Invariant: the file has these too, unless it could not be read at the start.
    saved: RefCell<Settings>,
    is_contact_configured: bool,
    configured_follow: RefCell<Vec<String>>,
}

impl OwnerSettings {
    /// Reads the settings, and puts them in force. A damaged file must not keep a node from
    /// starting, so it counts as empty.
    pub(crate) fn load(context: &ApiContext, data_dir: Option<&Path>) -> OwnerSettings {
        let file = data_dir.map(SettingsFile::in_dir);
        let saved = file.as_ref().map(SettingsFile::read).transpose().unwrap_or_else(|error| {
            log::error!("settings.json cannot be read; set the contact on the page again: {error}");
            None
        });
        let is_contact_configured = context.engine.borrow().contact().is_some();
        let saved = RefCell::new(saved.unwrap_or_default());
        let settings = OwnerSettings {
            file,
            saved,
            is_contact_configured,
            configured_follow: RefCell::default(),
        };
        settings.apply(context);
        settings
    }

    pub(crate) fn saved(&self) -> Ref<'_, Settings> {
        self.saved.borrow()
    }

    pub(crate) fn is_contact_configured(&self) -> bool {
        self.is_contact_configured
    }

    /// Sets the members that the configuration follows. If there are any, the saved ones do not
    /// count.
    pub(crate) fn configure_follow(&self, members: Vec<String>) {
        self.configured_follow.replace(members);
    }

    pub(crate) fn is_follow_configured(&self) -> bool {
        !self.configured_follow.borrow().is_empty()
    }

    /// The names and addresses of the members that the owner follows.
    pub(crate) fn followed(&self) -> Vec<String> {
        match self.is_follow_configured() {
            true => self.configured_follow.borrow().clone(),
            false => self.saved().follow.clone(),
        }
    }

    /// Saves a change, and then puts it in force. The engine must not be borrowed.
    pub(crate) fn change(
        &self,
        context: &ApiContext,
        edit: impl FnOnce(&mut Settings),
    ) -> Result<(), ApiError> {
        let mut changed = self.saved().clone();
        edit(&mut changed);
        if changed == *self.saved() {
            return Ok(());
        }
        let file =
            self.file.as_ref().ok_or_else(|| ApiError::not_found("this API has no files"))?;
        file.write(&changed).map_err(|error| {
            let message = format!("the node cannot write its file settings.json: {error}");
            ApiError::storage_failed(message, "make room on its disk")
        })?;
        self.saved.replace(changed);
        self.apply(context);
        Ok(())
    }

    fn apply(&self, context: &ApiContext) {
        let (mut engine, saved) = (context.engine.borrow_mut(), self.saved());
        if !self.is_contact_configured {
            engine.set_contact(saved.contact.clone());
        }
        engine.registration_mut().saved = saved.registration.clone();
        engine.has_asked_to_leave = saved.has_asked_to_leave;
    }
}
