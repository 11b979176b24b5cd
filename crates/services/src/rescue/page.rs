//! Serves the page of a node that cannot start, and tries again each minute.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_node::driver::AfterStop;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::process::{Control, ControlSignals};
use hypernode_node::host::service_manager::ServiceManager;
use hypernode_node::net::tcp;
use smol::Timer;
use smol::future::FutureExt;

use super::board::Board;
use super::routes::{POLL_INTERVAL, RescueRoutes};
use super::trouble::Diagnosis;
use crate::setup::port_url;
use crate::setup::server::Server;

/// How often the board tries again. A full disk or a port in use may recover without the owner, and
/// an update's trial ends.
const RETRY_MS: u64 = 60_000;

/// Returns the trouble's failure if the node has no page.
pub(super) fn serve(board: &Board<'_>, trouble: Diagnosis) -> Result<AfterStop, CommandError> {
    let routes = RescueRoutes::new(board, trouble);
    let failure = routes.failure();
    let Ok(Some(port)) = board.layers().http() else {
        board.mark.update(|mark| mark.question = None);
        return Err(failure);
    };

    // The address may come up later, so the exit code has to let systemd try again.
    let cannot_listen = |error: std::io::Error| match failure.exit() {
        Exit::Failed => failure.clone(),
        _ => failure
            .clone()
            .after(&format!("no page at {} ({error})", port.at))
            .with_exit(Exit::Later),
    };
    let mut signals = ControlSignals::new().map_err(cannot_listen)?;
    let listener = tcp::bind(port.at).and_then(TryInto::try_into).map_err(cannot_listen)?;
    print_stderr(failure.line());
    print_stderr(format_args!("the node cannot start: repair it at {}", port_url(port.at)));

    let signalled = async {
        loop {
            match signals.next().await {
                Control::Stop(_) => return AfterStop::Exit,
                Control::Reload => return AfterStop::Restart,
                Control::Report => print_stderr(routes.failure().line()),
            }
        }
    };
    let data_dir = board.layers().data_dir();
    let server = Server::new(&port, &data_dir, &routes);
    let after =
        smol::block_on(server.serve_during(listener, keep_trying(board, &routes).or(signalled)));

    if after == AfterStop::Exit {
        board.mark.update(|mark| {
            mark.trouble = None;
            mark.question = None;
        });
    }
    Ok(after)
}

/// Returns when the owner or the board has made a repair, or when another start is worth a try.
async fn keep_trying(board: &Board<'_>, routes: &RescueRoutes<'_>) -> AfterStop {
    let mut manager = ServiceManager::new();
    let clock = SystemClock::start();
    // The updater is patient with a service that is still starting, so ours must not seem to be.
    manager.ready();

    let mut retry_at = clock.now().mono.plus(RETRY_MS);
    let commands_at_start = board.mark.read().commands;
    while !routes.is_done() && board.mark.read().commands == commands_at_start {
        let now = clock.now().mono;
        if now >= retry_at {
            retry_at = now.plus(RETRY_MS);
            routes.try_again();
        }
        manager.turn(now, || routes.failure().message_and_advice());
        Timer::after(POLL_INTERVAL).await;
    }
    AfterStop::Restart
}
