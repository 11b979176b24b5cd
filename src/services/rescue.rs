//! The page of a node that cannot start (`docs/operate/damaged-card.md`).
//!
//! The owner of a board may have only a phone, so an exit code tells them nothing. With
//! `run --rescue` the process stays, and serves a page at the node's address, behind the node's
//! login. `damage` finds the first damaged part, and `routes` repairs it when the owner asks. Then
//! the node starts again, which shows whether another part is damaged too.
//!
//! The node's socket stays closed. So commands, the watcher and the updater see a node that is
//! down, and a release that cannot start is still rolled back.
//!
//! May import: `change`, `setup`.

use std::path::Path;
use std::time::Duration;

use smol::Timer;
use smol::future::FutureExt;

use super::change::install;
use super::change::last_good::LastGood;
use super::setup::port_url;
use super::setup::server::Server;
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::text::output::print_stderr;
use crate::shell::disk::repair_request;
use crate::shell::driver::AfterStop;
use crate::shell::host::clock::SystemClock;
use crate::shell::host::process::{Control, ControlSignals};
use crate::shell::host::service_manager::ServiceManager;
use crate::shell::net::tcp;
use damage::Damage;
use routes::RescueRoutes;

mod damage;
mod routes;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A full or failing disk may recover without the owner, so the node is tried again after this.
const DISK_RETRY_MS: u64 = 60_000;

/// Fails on damage with which the node would start, but as another node or without all its chain.
pub(crate) fn refuse_silent_damage(config: &Path, layers: &Layers) -> Result<(), Failure> {
    if let Some((path, _)) = LastGood::read(config).damaged_files(config).first() {
        let message = format!("{} is damaged or cut off", path.display());
        let action =
            format!("correct it; if it is right, delete {}", LastGood::path(config).display());
        return Err(Failure::new(Exit::Configuration, "configuration", message).action(action));
    }
    // The key is repaired first, and a request for the database's repair must outlast that.
    let is_requested = !damage::is_key_damaged(layers) && repair_request::take(&layers.data_dir());
    if is_requested || damage::is_database_emptied(layers) {
        let message = format!(
            "the database in {} is damaged or empty, or holds a voided restart",
            layers.data_dir().display()
        );
        return Err(Failure::new(Exit::Damaged, "database", message)
            .action("move its folder `chain` away, and start again"));
    }
    Ok(())
}

/// Renews the copy of the configuration and the network file, if both are intact.
pub(crate) fn save_good_files(config: &Path) {
    let Ok(layers) = Layers::read(Some(config)) else { return };
    let is_intact = layers.settings().is_ok()
        && LastGood::read(config).damaged_files(config).is_empty()
        && (install::is_starting_over(&layers) || !damage::is_network_damaged(&layers));
    if let Some(Err(failure)) = is_intact.then(|| LastGood::save(config, &layers)) {
        print_stderr(failure.after("the configuration has no up-to-date copy").message());
    }
}

/// Serves the page until the owner has repaired the node. Returns `failure` if that is not caused
/// by damage, or if the node has no page.
pub(crate) fn serve(config: &Path, failure: Failure) -> Result<AfterStop, Failure> {
    let Ok(layers) = LastGood::read(config).repaired_layers(config) else { return Err(failure) };
    let (Some(damage), Ok(Some(port))) = (Damage::find(config, &layers, &failure), layers.http())
    else {
        return Err(failure);
    };
    // The address may come up later, so the exit code lets systemd try again.
    let cannot_listen = |error: std::io::Error| {
        failure.clone().after(&format!("no page at {} ({error})", port.at)).with_exit(Exit::Later)
    };
    let mut signals = ControlSignals::new().map_err(cannot_listen)?;
    let listener = tcp::bind(port.at).and_then(TryInto::try_into).map_err(cannot_listen)?;
    print_stderr(failure.line());
    print_stderr(format_args!("the node cannot start: repair it at {}", port_url(port.at)));
    let data_dir = layers.data_dir();
    let routes = RescueRoutes::new(config, layers, damage, &failure);
    let repaired = async {
        let (mut manager, clock) = (ServiceManager::new(), SystemClock::start());
        // The updater is patient with a service that is still starting, so ours must not seem to be.
        manager.ready();
        let mut retry_at = clock.now().mono.plus(DISK_RETRY_MS);
        while !routes.is_done() && (damage != Damage::Disk || clock.now().mono < retry_at) {
            // A restart would end a login that the disk could not save.
            if routes.was_visited.take() {
                retry_at = clock.now().mono.plus(DISK_RETRY_MS);
            }
            manager.turn(clock.now().mono, || failure.message_and_advice());
            Timer::after(POLL_INTERVAL).await;
        }
        AfterStop::Restart
    };
    let signalled = async {
        loop {
            match signals.next().await {
                Control::Stop(_) => return AfterStop::Exit,
                Control::Reload => return AfterStop::Restart,
                Control::Report => print_stderr(failure.line()),
            }
        }
    };
    let server = Server::new(&port, &data_dir, &routes);
    Ok(smol::block_on(server.serve_during(listener, repaired.or(signalled))))
}
