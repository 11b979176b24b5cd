//! A devnet and a node name themselves in the environment of their children, which then never outlive them.

use std::process::Command;

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

use super::config::Layers;
use super::config::raw::{Key, Setting, Source};
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;

/// Tells a child that it must be one of this process.
pub fn name_in(command: &mut Command) {
    command.env("HYPERNODE_LIVES_WITH", std::process::id().to_string());
}

/// Ends this process with its parent, if that has named itself. The kernel is told first, then asked, so that there is no
/// moment in between.
pub fn be_a_child(layers: &Layers) -> Result<(), Failure> {
    let Some(Setting { text, source: Source::Environment(name) }) =
        layers.raw.setting(Key::LivesWith)
    else {
        return Ok(());
    };
    // Empty, it takes back what a configuration file says.
    if text.is_empty() {
        return Ok(());
    }
    let failure = |why: &str| {
        Failure::new(Exit::Failed, "lives_with", format!("{name}: {why}"))
            .action("start a node of your own without it")
    };
    let parent = Pid::from_raw(text.parse().map_err(|_| failure("not a process"))?);
    set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|error| failure("the kernel does not know it").because(&error))?;
    match getppid() == parent {
        true => Ok(()),
        false => Err(failure("the process that started this one is gone")),
    }
}
