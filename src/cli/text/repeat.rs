//! `--watch`: shows the answer of a command anew each second, until Ctrl-C.

use std::time::Duration;

use super::output::Output;
use crate::cli::failure::{Failure, Outcome};

/// Pause between two looks.
const PAUSE: Duration = Duration::from_secs(1);

/// Prints what `look` returns, again and again. If the first look fails, the command ends. Later the failure is shown, and the next
/// look may succeed again: the node may just be starting anew.
pub fn repeat(
    out: &mut Output,
    json: bool,
    mut look: impl FnMut(&Output) -> Result<String, Failure>,
) -> Outcome {
    let mut text = look(out)?;
    loop {
        out.clear()?;
        out.line(&text)?;
        out.flush()?;
        smol::block_on(smol::Timer::after(PAUSE));
        text =
            look(out).unwrap_or_else(|failure| if json { failure.json() } else { failure.line() });
    }
}
