//! Reloads the log levels and the network file of a running node, on SIGHUP.

use std::rc::Rc;

use hypernode_core::contract::event::Input;
use hypernode_core::types::network::Network;
use log::LevelFilter;

use super::Driver;
use crate::settings::log_levels::LogLevels;
use crate::telemetry::logging;

/// Reads the configuration again. An error says what is wrong with it and what to do.
pub type Reload = Box<dyn Fn() -> Result<ReloadedConfig, String>>;

/// A configuration that was reloaded and found valid.
pub struct ReloadedConfig {
    pub network: Network,
    pub log: LevelFilter,
    /// The configuration keys that have changed but take effect only after a restart.
    pub later: Vec<&'static str>,
}

impl Driver {
    /// Reloads the configuration. If it is invalid, the node logs why and keeps the old one.
    pub(super) fn reload(&mut self) {
        self.service_manager.reloading();
        let network_id = self.engine.borrow().network().id();
        match (self.reload)() {
            Ok(fresh) if fresh.network.id() == network_id => self.apply_config(fresh),
            Ok(_) => {
                log_not_reloaded(
                    "it is another network; stop the node, and give it another data_dir",
                );
            }
            Err(why) => log_not_reloaded(&why),
        }
        self.service_manager.ready();
    }

    fn apply_config(&mut self, fresh: ReloadedConfig) {
        let now = self.clock.now();
        let ReloadedConfig { network, log: level, later: keys_needing_restart } = fresh;
        logging::set_level(level);
        let log = LogLevels::current();
        for key in keys_needing_restart {
            log::warn!("{key} has changed: it counts from the next start");
        }

        if network == *self.engine.borrow().network_file() {
            log::info!("reloaded: the network is as it was, the log is {log}");
            return;
        }

        // Let the old core shut down cleanly before a new one replaces it.
        self.handle_input(Input::Stopping);
        let renewed = self.engine.borrow_mut().replace_network(Rc::new(network), now);
        match renewed {
            Ok(step) => {
                if step.is_lost {
                    self.drop_connections_and_requests();
                }
                log::info!(
                    "reloaded: the node goes on with the new network file, the log is {log}"
                );
            }
            Err(error) => log::error!("the new network file is not taken: {error}"),
        }
    }
}

fn log_not_reloaded(why: &str) {
    log::error!("not reloaded, the node goes on as it was: {why}");
}
