//! The `hypernode` binary: its arguments go to the library, whose answer is the exit code.

use std::process::ExitCode;
use std::time::Duration;

use hypernode::cli::{self, Exit};
use hypernode_node::telemetry::nonblocking_writer;

#[allow(clippy::disallowed_methods, reason = "here is where arguments are read")]
fn main() -> ExitCode {
    // A panic prints its usual message and exits with the code for a bug. The hook itself exits,
    // because the binary for boards is built without unwinding.
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        // If nobody reads standard error, a blocked write must not keep a broken node from ending.
        if nonblocking_writer::has_room(std::io::stderr(), Duration::from_secs(2)) {
            default_hook(info);
        }
        std::process::exit(i32::from(Exit::Bug as u8));
    }));
    let arguments = std::env::args_os().skip(1);
    cli::run(arguments).into()
}
