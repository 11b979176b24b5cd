//! Reads the answer to a question that was asked at a terminal.

use std::io;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// A script that was started at a terminal must not wait for ever.
const ANSWER_TIMEOUT: Timespec = Timespec { tv_sec: 60, tv_nsec: 0 };

/// The next line, without the spaces around it. `None` if nobody answers within a minute.
pub(crate) fn read() -> Option<String> {
    let stdin = io::stdin();
    let ready = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&ANSWER_TIMEOUT));
    if ready != Ok(1) {
        return None;
    }

    let mut answer = String::new();
    let bytes_read = stdin.read_line(&mut answer).ok()?;
    (bytes_read > 0).then(|| answer.trim().to_owned())
}
