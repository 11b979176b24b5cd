//! What a build without side products says when somebody asks for one.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;

#[cfg(any(test, not(feature = "side-products")))]
pub(super) mod app;
#[cfg(any(test, not(feature = "side-products")))]
mod monitors;
#[cfg(any(test, not(feature = "side-products")))]
mod usage;

/// The code of the error and of the health reason.
const CODE: &str = "left_out";
const ADVICE: &str = "run a second node with the full build, which is hypernode's own package. See \
    \"A coin's build\" in docs/operate/install.md";

/// The failure of a command or an option that needs a side product.
pub(crate) fn failure(what: &str) -> CommandError {
    let message = format!("this is a coin's build of hypernode, which leaves out `{what}`");
    CommandError::new(Exit::Usage, CODE, message).action(ADVICE)
}
