//! `--watch`: shows the answer of a command anew each second, until Ctrl-C.

use std::time::Duration;

use hypernode_node::host::clock::sleep;

use super::output::Output;
use crate::error::{CommandError, CommandResult};

/// The time between two refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Prints what `render` returns, once a second. An error in the first call ends the command. Later
/// errors are only shown, since the node may be restarting.
pub fn print_every_second(
    out: &mut Output,
    json: bool,
    mut render: impl FnMut(&Output) -> Result<String, CommandError>,
) -> CommandResult {
    let mut text = render(out)?;
    loop {
        out.clear()?;
        out.line(&text)?;
        out.flush()?;
        sleep(REFRESH_INTERVAL);
        text = render(out)
            .unwrap_or_else(|failure| if json { failure.json() } else { failure.line() });
    }
}
