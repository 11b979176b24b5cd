//! Writes lines without blocking. Lines that the reader has no room for are dropped, and a notice
//! with their number takes their place.

use std::io::{self, Write};

use super::NonblockingWriter;

/// Takes text in pieces, and hands it on in whole lines.
#[derive(Debug)]
pub struct LineWriter {
    writer: NonblockingWriter,
    line: Vec<u8>,
    /// The number of dropped lines that no notice has reported yet.
    unreported_dropped_lines: u64,
    /// The prefix of the notice about dropped lines.
    drop_notice_prefix: &'static str,
}

impl LineWriter {
    /// Creates a line writer. `drop_notice_prefix` is the prefix of the notice about dropped lines.
    pub fn new(writer: NonblockingWriter, drop_notice_prefix: &'static str) -> LineWriter {
        LineWriter { writer, line: Vec::new(), unreported_dropped_lines: 0, drop_notice_prefix }
    }

    /// Writes a line, with its end, if there is room. An error means that there is no reader any
    /// more, or that the disk is full.
    pub fn put(&mut self, line: &[u8]) -> io::Result<bool> {
        let written = match self.report_dropped() {
            Ok(true) => self.writer.offer(line),
            other => other,
        };
        if !matches!(written, Ok(true)) {
            self.unreported_dropped_lines += 1;
        }
        written
    }

    /// Whether lines were dropped that no notice has reported yet.
    pub(crate) fn has_unreported_drops(&self) -> bool {
        self.unreported_dropped_lines > 0
    }

    /// Writes the notice about dropped lines, if there are any. Returns false if it did not fit.
    fn report_dropped(&mut self) -> io::Result<bool> {
        if self.unreported_dropped_lines > 0 {
            let text = format!(
                "{}{} lines are missing here: nobody read them, or the disk was full\n",
                self.drop_notice_prefix, self.unreported_dropped_lines
            );
            if !self.writer.offer(text.as_bytes())? {
                return Ok(false);
            }
            self.unreported_dropped_lines = 0;
        }
        Ok(true)
    }
}

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.line.extend_from_slice(bytes);
        if bytes.ends_with(b"\n") {
            let line = std::mem::take(&mut self.line);
            // Ignore errors: `put` counts the dropped line, and there is nowhere to report them.
            let _ = self.put(&line);
        }
        Ok(bytes.len())
    }

    /// Writes the notice about dropped lines, if the reader has room again.
    fn flush(&mut self) -> io::Result<()> {
        let _ = self.report_dropped();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, pipe};

    use super::*;

    #[test]
    fn dropped_lines_are_counted_in_their_place() {
        let (mut reader, writer) = pipe().expect("a pipe");
        let mut lines =
            LineWriter::new(NonblockingWriter::new(&writer).expect("it is open"), "<4>");
        for number in 0..20_000 {
            writeln!(lines, "line {number}").expect("it never fails");
        }
        let lost = lines.unreported_dropped_lines;
        assert!((1..20_000).contains(&lost), "{lost}");
        // Room for some, but the log is written on only when somebody looks after it.
        let mut piece = vec![0; 32 * 1024];
        reader.read_exact(&mut piece).expect("the pipe was full");
        lines.flush().expect("it never fails");
        writeln!(lines, "after").expect("it never fails");
        drop((lines, writer));
        let mut text = String::from_utf8(piece).expect("a text");
        reader.read_to_string(&mut text).expect("it ends");
        let said: Vec<&str> = text.lines().collect();
        let first = 20_000 - usize::try_from(lost).expect("few");
        assert!(said[..first].iter().enumerate().all(|(at, line)| *line == format!("line {at}")));
        assert!(said[first].starts_with(&format!("<4>{lost} lines are missing here")));
        assert_eq!(said[first + 1..], ["after"]);
    }
}
