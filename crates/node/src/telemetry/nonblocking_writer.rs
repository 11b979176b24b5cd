//! Writes to a reader that may have stopped reading, and never waits for it.
//!
//! The log goes to standard error: a terminal, a pipe to another program, or the socket of
//! systemd's journal. Each keeps what its reader has not taken yet. When that buffer is full, a
//! plain write waits: so one Ctrl-S in a terminal, or a logger that hangs, would stop a node that
//! has a single thread.
//!
//! Setting `O_NONBLOCK` on the descriptor is no remedy. The flag belongs to the open file, which we
//! share with the shell that started us and with everybody else who writes there: their writes
//! would fail. Instead:
//!
//! 1. A pipe or a terminal is opened once more, by its name in `/proc`. That open file is ours
//!    alone and has the flag.
//! 2. A socket can be asked with each message not to wait.
//! 3. Where opening is refused (after `su` the terminal is another user's) we first ask whether
//!    there is room, and write no more at a time than then fits. Only a program that fills the same
//!    room in between could still make us wait.
//! 4. A file has no reader to wait for.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, Mode, OFlags, fstat, open};
use rustix::io::retry_on_intr;
use rustix::net::{SendFlags, send};

pub use lines::LineWriter;

mod lines;

/// The most bytes per write (`PIPE_BUF`). A writable pipe takes this many atomically, without
/// blocking.
const CHUNK_BYTES: usize = 4096;
/// The bytes that a writable terminal takes without blocking, even if each newline becomes two.
const TERMINAL_CHUNK_BYTES: usize = 128;

/// A writer that drops a text when the reader has no room for it.
#[derive(Debug)]
pub struct NonblockingWriter {
    target: Target,
    /// The remainder of a partly written text. It is written first, so that texts never interleave.
    unwritten_bytes: Vec<u8>,
}

#[derive(Debug)]
enum Target {
    /// A descriptor that never blocks: a regular file, or one that we reopened with `O_NONBLOCK`.
    Open(File),
    Socket(OwnedFd),
    /// A blocking descriptor. We poll it first, and then write at most this many bytes.
    PollFirst(File, usize),
}

impl NonblockingWriter {
    /// Creates a writer to the target of a descriptor, without changing that descriptor's flags.
    pub fn new(to: impl AsFd) -> io::Result<NonblockingWriter> {
        let to = to.as_fd().try_clone_to_owned()?;
        let kind = FileType::from_raw_mode(fstat(&to)?.st_mode);
        let target = match kind {
            FileType::Socket => Target::Socket(to),
            FileType::Fifo | FileType::CharacterDevice => {
                let name = format!("/proc/self/fd/{}", to.as_raw_fd());
                let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
                match open(name, flags, Mode::empty()) {
                    Ok(own) => Target::Open(own.into()),
                    Err(_) if kind == FileType::Fifo => Target::PollFirst(to.into(), CHUNK_BYTES),
                    Err(_) => Target::PollFirst(to.into(), TERMINAL_CHUNK_BYTES),
                }
            }
            _ => Target::Open(to.into()),
        };
        Ok(NonblockingWriter { target, unwritten_bytes: Vec::new() })
    }

    /// Writes a text. Returns false if there is no room for it, and then nothing of it is written.
    /// The rest of a partly written text is written by later calls. An error means that there is no
    /// reader any more, or that the disk is full.
    pub fn offer(&mut self, text: &[u8]) -> io::Result<bool> {
        let rest = std::mem::take(&mut self.unwritten_bytes);
        let written = self.write(&rest)?;
        if written < rest.len() {
            self.unwritten_bytes = rest[written..].to_vec();
            return Ok(false);
        }
        let written = self.write(text)?;
        if written > 0 {
            self.unwritten_bytes = text[written..].to_vec();
        }
        Ok(written > 0 || text.is_empty())
    }

    /// Writes as much as there is room for, and says how many bytes that was.
    pub fn write(&self, text: &[u8]) -> io::Result<usize> {
        let mut written = 0;
        while written < text.len() {
            match self.write_piece(&text[written..]) {
                Ok(0) => break,
                Ok(count) => written += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(written)
    }

    fn write_piece(&self, text: &[u8]) -> io::Result<usize> {
        let chunk_bytes = match self.target {
            Target::Open(_) | Target::Socket(_) => CHUNK_BYTES,
            Target::PollFirst(_, chunk_bytes) => chunk_bytes,
        };
        let chunk = &text[..text.len().min(chunk_bytes)];

        match &self.target {
            Target::Socket(socket) => {
                Ok(send(socket, chunk, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?)
            }
            Target::PollFirst(file, _) if !has_room(file, Duration::ZERO) => Ok(0),
            Target::Open(file) | Target::PollFirst(file, _) => (&mut &*file).write(chunk),
        }
    }
}

/// Whether a short text can be written without waiting, now or within this time.
pub fn has_room(to: impl AsFd, time: Duration) -> bool {
    let to = to.as_fd();
    let time = Timespec::try_from(time).expect("some seconds");
    let ready = retry_on_intr(|| poll(&mut [PollFd::new(&to, PollFlags::OUT)], Some(&time)));
    // A hang-up counts as ready too: the write then reports the error.
    ready.is_ok_and(|count| count > 0)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    /// Writes `text` until the writer is full, and returns how many copies it accepted.
    fn fill(writer: &mut NonblockingWriter, text: &[u8]) -> usize {
        (0..).take_while(|_| writer.offer(text).expect("it has a reader")).count()
    }

    #[test]
    fn full_pipe_or_socket_refuses_texts_and_takes_them_again_whole() {
        let (pipe, input) = io::pipe().expect("a pipe");
        let (socket, other) = UnixStream::pair().expect("a pair");
        let plain = NonblockingWriter {
            target: Target::PollFirst(
                File::from(OwnedFd::from(input.try_clone().expect("one more"))),
                CHUNK_BYTES,
            ),
            unwritten_bytes: Vec::new(),
        };
        let text = [&[b'x'; 999][..], b"\n"].concat();
        let ways: [(&str, NonblockingWriter, Box<dyn Read>); 3] = [
            (
                "pipe",
                NonblockingWriter::new(&input).expect("it is open"),
                Box::new(pipe.try_clone().expect("one more")),
            ),
            ("asked", plain, Box::new(pipe)),
            ("socket", NonblockingWriter::new(&other).expect("it is open"), Box::new(socket)),
        ];
        for (name, mut writer, mut reader) in ways {
            let taken = fill(&mut writer, &text);
            assert!(taken > 10, "{name}: {taken}");
            let mut read = vec![0; taken * text.len()];
            let begun = writer.unwritten_bytes.len();
            reader.read_exact(&mut read[..taken * text.len() - begun]).expect("it was written");
            assert!(
                writer.offer(b"end\n").expect("it has a reader"),
                "{name}: there is room again"
            );
            reader
                .read_exact(&mut read[taken * text.len() - begun..])
                .expect("the rest comes first");
            assert!(read.chunks(text.len()).all(|line| line == text), "{name}: each text is whole");
            let mut end = [0; 4];
            reader.read_exact(&mut end).expect("it was written");
            assert_eq!(&end, b"end\n", "{name}");
        }
    }

    #[test]
    fn shared_descriptor_stays_in_blocking_mode() {
        let (_reader, input) = io::pipe().expect("a pipe");
        let _writer = NonblockingWriter::new(&input).expect("it is open");
        let flags = rustix::fs::fcntl_getfl(&input).expect("it is open");
        assert!(!flags.contains(OFlags::NONBLOCK));
    }
}
