//! Plugs the side products in: monitors, key-value store, gateway and simulator.
//!
//! This is the only file that names their packages. Without the feature `side-products`, as in a
//! coin's build, `left_out` answers in their place.

use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::side_command::{SideCommand, Syntax};
use hypernode_node::http::api::app::MountedApp;
use hypernode_services::watch::side_alerts::SideAlerts;

pub(crate) mod left_out;
#[cfg(feature = "side-products")]
mod sim;
#[cfg(test)]
mod tests;

/// All that the side products add to the program.
pub(crate) struct SideProducts {
    pub commands: &'static [SideCommand],
    /// The names of the commands that this build lacks.
    pub missing_commands: &'static [&'static str],
    /// What they add to a running node.
    pub apps: fn() -> Vec<MountedApp>,
    /// What they add to `hypernode watch`.
    pub alerts: fn() -> Option<SideAlerts>,
    /// The line `monitors` of `hypernode status`, and whether all is well with them.
    pub summarise_monitors: fn(&ApiClient) -> Option<(String, bool)>,
}

#[cfg(feature = "side-products")]
pub(crate) const SIDE_PRODUCTS: SideProducts = {
    use hypernode_monitors_app::app::MonitorsApp;
    use hypernode_monitors_app::command::{Monitor, summarise_own};
    use hypernode_monitors_app::worker::side_alerts;
    use hypernode_node::http::api::APPS_MEMORY_BYTES;
    use hypernode_store_app::app::StoreApp;
    use hypernode_store_app::gateway::Gateway;
    use hypernode_store_app::kv::Kv;

    assert!(StoreApp::MEMORY_BYTES + MonitorsApp::MEMORY_BYTES <= APPS_MEMORY_BYTES);
    SideProducts {
        commands: &[
            SideCommand::of::<Monitor>(),
            SideCommand::of::<Kv>(),
            SideCommand::of::<Gateway>(),
            SideCommand::of::<sim::Sim>(),
        ],
        missing_commands: &[],
        apps: || {
            vec![MountedApp::new(StoreApp::default()), MountedApp::new(MonitorsApp::default())]
        },
        alerts: || Some(side_alerts()),
        summarise_monitors: summarise_own,
    }
};

#[cfg(not(feature = "side-products"))]
pub(crate) const SIDE_PRODUCTS: SideProducts = SideProducts {
    commands: &[],
    missing_commands: &["monitor", "kv", "gateway", "sim"],
    apps: || vec![MountedApp::new(left_out::app::LeftOutApp::default())],
    alerts: || None,
    summarise_monitors: |_| None,
};

impl SideProducts {
    /// Whether this build has them.
    pub(crate) fn are_built_in(&self) -> bool {
        self.missing_commands.is_empty()
    }

    pub(crate) fn find_command(&self, name: &str) -> Option<&'static SideCommand> {
        self.commands.iter().find(|command| command.name == name)
    }

    /// How the command with these words is typed. The default if it is not a side product's.
    pub(crate) fn syntax(&self, words: &[&str]) -> Syntax {
        let Some((name, subcommands)) = words.split_first() else { return Syntax::default() };
        self.find_command(name).map(|command| (command.syntax)(subcommands)).unwrap_or_default()
    }
}
