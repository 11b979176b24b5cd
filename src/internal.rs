//! What only this repository's tests need. It is not offered, and may change with any version.
//!
//! May import: `units`, `settings`, `documents`, `shell`.

mod virtual_node;

use crate::settings::SettingKey;
use crate::settings::row::Form;
pub use virtual_node::VirtualNode;

/// The settings of `/v1/settings`: each one's key, its description, and whether it is a list.
pub fn page_settings() -> impl Iterator<Item = (&'static str, &'static str, bool)> {
    let rows = SettingKey::all().map(SettingKey::row);
    rows.filter_map(|row| Some((row.name, row.page?.description, row.form == Form::List)))
}
