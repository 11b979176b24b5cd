//! Makes sure that the children of a devnet or a node do not outlive it.
//!
//! The parent puts its process id into the child's environment. The child then asks the kernel to
//! kill it when that parent exits.

use std::process::Command;

use hypernode_node::settings::SettingKey;
use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

use super::config::Layers;
use super::config::error::Source;
use super::config::raw::Setting;
use crate::error::CommandError;
use crate::exit::Exit;

/// Passes our process id to a child, so that the child exits when we do.
pub fn make_child_exit_with_us(command: &mut Command) {
    command.env("HYPERNODE_LIVES_WITH", std::process::id().to_string());
}

/// Has the kernel kill this process when its parent exits, if the parent asked for that. The parent
/// is checked after the signal is set up, so that an earlier exit is not missed.
pub fn exit_with_parent(layers: &Layers) -> Result<(), CommandError> {
    let Some(Setting { text, source: Source::Environment(name) }) =
        layers.raw.get(SettingKey::LivesWith)
    else {
        return Ok(());
    };
    // An empty variable overrides the configuration file and turns the setting off.
    if text.is_empty() {
        return Ok(());
    }
    let failure = |why: &str| {
        CommandError::new(Exit::Failed, "lives_with", format!("{name}: {why}"))
            .action("start a node of your own without it")
    };
    let raw_pid = text.parse().map_err(|_| failure("not a process"))?;
    let parent = Pid::from_raw(raw_pid);
    set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|error| failure("the kernel does not know it").with_cause(&error))?;
    if getppid() != parent {
        return Err(failure("the process that started this one is gone"));
    }
    Ok(())
}
