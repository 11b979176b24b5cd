//! A member's monitors as one TOML file that people edit.
//!
//! Each `[[monitor]]` section stands for one `monitor add`, and its keys are that command's
//! options. So a key that is left out has its default. The exceptions are what a file need not or
//! cannot know: headers, a job's secret, and whether a name leads into the home.
//!
//! - An export has `header = true` in place of the headers. `header = ["Name: value"]` sets them,
//!   and `header = []` removes them.
//! - `secret` is the end of a job's URL, and can be the UUID of a check at Healthchecks. Without it
//!   a job keeps its URL.
//! - Without `home`, that setting stays as long as the host does.

pub use export::export_monitors;
pub use import::{Change, ImportPlan, OwnMonitor, plan_import};
pub use section::{MonitorFileError, Section, read_sections};

mod export;
mod import;
mod section;

#[cfg(test)]
mod tests;
