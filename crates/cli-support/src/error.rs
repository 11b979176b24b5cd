//! Why a command failed, for a person and for a program: a stable code, one line, and what to do
//! about it.

use std::borrow::Cow;
use std::error::Error;

use hypernode_core::types::text::plain;
use hypernode_node::driver::RunError;
use hypernode_node::http::api::ApiError;
use hypernode_units::short_form::AmbiguousPrefixError;
use serde::Serialize;

use super::exit::Exit;

/// The error with which a command or a service ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CommandError {
    /// An identifier for scripts, which never changes between versions.
    code: Cow<'static, str>,
    /// One line: what went wrong, and the chain of its causes.
    message: String,
    /// What the reader can do; null when a node of another version does not say.
    action: Option<String>,
    #[serde(skip)]
    exit: Exit,
}

/// The result of a command.
pub type CommandResult = Result<Exit, CommandError>;

impl CommandError {
    pub fn new(
        exit: Exit,
        code: impl Into<Cow<'static, str>>,
        message: impl Into<String>,
    ) -> CommandError {
        CommandError { code: code.into(), message: one_line(&message.into()), action: None, exit }
    }

    /// The arguments make no sense together, or are out of range.
    pub fn usage(message: impl Into<String>) -> CommandError {
        CommandError::new(Exit::Usage, "usage", message).action("see --help")
    }

    /// A failure with the exit code, error code and advice that `error` has when a node runs.
    pub fn from_run_error(message: &str, error: &RunError) -> CommandError {
        CommandError::new(Exit::from_code(error.exit_code()), error.code(), message)
            .with_cause(error)
            .action(error.action())
    }

    /// The reader of our output has closed the pipe (`| head`). The command exits silently with 0.
    pub fn closed_pipe() -> CommandError {
        CommandError::new(Exit::Done, "closed_pipe", "the reader of the output has gone")
    }

    /// Adds an error and the causes below it to the message.
    pub fn with_cause(mut self, error: &dyn Error) -> CommandError {
        let mut cause = Some(error);
        while let Some(error) = cause {
            self.message.push_str(": ");
            self.message.push_str(&one_line(&error.to_string()));
            cause = error.source();
        }
        self
    }

    /// Prefixes the message with context, such as what had already succeeded.
    pub fn after(mut self, what: &str) -> CommandError {
        self.message = format!("{}: {}", one_line(what), self.message);
        self
    }

    /// Sets the advice that tells the user what to do.
    pub fn action(mut self, action: impl Into<String>) -> CommandError {
        self.action = Some(one_line(&action.into()));
        self
    }

    /// The code that the process ends with.
    pub fn exit(&self) -> Exit {
        self.exit
    }

    /// What went wrong, without what to do.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The advice for the user, if there is any.
    pub fn advice(&self) -> Option<&str> {
        self.action.as_deref()
    }

    /// The identifier for scripts.
    pub fn code(&self) -> &str {
        &self.code
    }

    /// Whether the failure has this error code.
    pub fn has_code(&self, code: &str) -> bool {
        self.code == code
    }

    /// Whether the failure is that the node is not running.
    pub fn is_not_running(&self) -> bool {
        self.has_code("not_running")
    }

    /// Replaces the exit code.
    pub fn with_exit(mut self, exit: Exit) -> CommandError {
        self.exit = exit;
        self
    }

    /// Formats message and advice as one line.
    pub fn line(&self) -> String {
        format!("hypernode: {}", self.message_and_advice())
    }

    /// Like [`CommandError::line`], but without the name of the program.
    pub fn message_and_advice(&self) -> String {
        match &self.action {
            Some(action) => format!("{}; {action}", self.message),
            None => self.message.clone(),
        }
    }

    /// Formats the failure as `{"error": {"code", "message", "action"}}`.
    pub fn json(&self) -> String {
        #[derive(Serialize)]
        struct Answer<'a> {
            error: &'a CommandError,
        }
        serde_json::to_string(&Answer { error: self }).expect("a failure is plain data")
    }
}

impl From<AmbiguousPrefixError> for CommandError {
    fn from(error: AmbiguousPrefixError) -> CommandError {
        CommandError::new(Exit::Usage, AmbiguousPrefixError::CODE, error.0)
            .action(AmbiguousPrefixError::ADVICE)
    }
}

/// Joins the lines of a text, since errors of parsers may span several. It also escapes control
/// characters, since text from outside must not control a terminal.
fn one_line(text: &str) -> String {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    plain(&lines.collect::<Vec<_>>().join(" ")).into_owned()
}

impl From<CommandError> for ApiError {
    fn from(failure: CommandError) -> ApiError {
        ApiError::storage_failed(failure.message(), failure.advice().unwrap_or("try again"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_one_line_with_its_causes_and_what_to_do() {
        let cause = std::io::Error::new(std::io::ErrorKind::NotFound, "no\n  such file\n");
        let failure = CommandError::new(Exit::Missing, "key_missing", "cannot read x")
            .with_cause(&cause)
            .action("make one");
        assert_eq!(failure.line(), "hypernode: cannot read x: no such file; make one");
        assert_eq!(
            failure.json(),
            r#"{"error":{"code":"key_missing","message":"cannot read x: no such file","action":"make one"}}"#
        );
    }
}
