//! Lets in gRPC clients whose `:authority` is no host and port.
//!
//! etcd ignores that header, so its clients put anything there: the Go client 3.5.0 sends
//! `#initially=[http://…]`, and others a list of all endpoints. hyper resets such a request before
//! we see it, and has no option to accept it. So we overwrite the incoming value with the letter
//! `x`. The length must not change, or the tables in which both ends remember headers (RFC 7541)
//! would get out of step.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use httlib_huffman::DecoderSpeed;
use hyper::http::uri::Authority;
use smol::io::{AsyncRead, AsyncWrite};

const PREFACE_BYTES: usize = 24;
const FRAME_HEAD_BYTES: usize = 9;
/// The largest frame that we allow a client. A longer one is left for hyper to refuse.
const FRAME_BYTES_MAX: usize = 16 * 1024;
const HEADERS_FRAME: u8 = 1;
const PADDED_FLAG: u8 = 0x08;
const PRIORITY_FLAG: u8 = 0x20;
/// The place of `:authority` in the table of well-known headers.
const AUTHORITY_INDEX: usize = 1;

/// A client's HTTP/2 connection, from its first byte on.
pub(crate) struct AnyAuthority<S> {
    stream: S,
    /// What was read from the client and not passed on yet. Invariant: at most two frames' worth.
    buffer: Vec<u8>,
    /// How many of the next bytes are passed on as they are. They may not all have come yet.
    checked_bytes: usize,
}

impl<S> AnyAuthority<S> {
    pub(crate) fn new(stream: S) -> AnyAuthority<S> {
        AnyAuthority { stream, buffer: Vec::new(), checked_bytes: PREFACE_BYTES }
    }

    /// Checks the first frame of the buffer, and replaces a bad authority. Returns `None` if too
    /// little of the frame has come.
    fn check_next_frame(&mut self) -> Option<()> {
        let &[a, b, c, kind, flags, ..] = self.buffer.first_chunk::<FRAME_HEAD_BYTES>()?;
        let mut length = u32::from_be_bytes([0, a, b, c]) as usize;
        if kind == HEADERS_FRAME && length <= FRAME_BYTES_MAX {
            let payload = FRAME_HEAD_BYTES..FRAME_HEAD_BYTES + length;
            if let Some(replaced) = replace_authority(self.buffer.get(payload.clone())?, flags) {
                length = replaced.len();
                self.buffer.splice(payload, replaced);
                self.buffer[..3].copy_from_slice(&(length as u64).to_be_bytes()[5..]);
            }
        }
        self.checked_bytes = FRAME_HEAD_BYTES + length;
        Some(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AnyAuthority<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        loop {
            let mut written = 0;
            while written < out.len() && !this.buffer.is_empty() {
                if this.checked_bytes == 0 && this.check_next_frame().is_none() {
                    break;
                }
                let count = this.checked_bytes.min(this.buffer.len()).min(out.len() - written);
                out[written..][..count].copy_from_slice(this.buffer.drain(..count).as_slice());
                written += count;
                this.checked_bytes -= count;
            }
            if written > 0 || out.is_empty() {
                // An idle connection keeps no buffer.
                this.buffer.shrink_to_fit();
                return Poll::Ready(Ok(written));
            }
            let room = out.len().min(FRAME_BYTES_MAX);
            match ready!(Pin::new(&mut this.stream).poll_read(context, &mut out[..room]))? {
                0 => return Poll::Ready(Ok(0)),
                count => this.buffer.extend_from_slice(&out[..count]),
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AnyAuthority<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}

/// The payload of a `HEADERS` frame with its authority replaced, or `None` if it stays as it is.
fn replace_authority(payload: &[u8], flags: u8) -> Option<Vec<u8>> {
    let pad_length_bytes = if flags & PADDED_FLAG != 0 { 1 } else { 0 };
    let priority_bytes = if flags & PRIORITY_FLAG != 0 { 5 } else { 0 };
    let mut rest = payload.get(pad_length_bytes + priority_bytes..)?;
    loop {
        // The first bits say how a header is given (RFC 7541, section 6).
        let (index_bits, has_value) = match *rest.first()? {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let index = take_integer(&mut rest, index_bits)?;
        if !has_value {
            continue;
        }
        let is_authority = match index {
            0 => decode(take_string(&mut rest)?)? == b":authority",
            _ => index == AUTHORITY_INDEX,
        };
        let before = &payload[..payload.len() - rest.len()];
        let value = take_string(&mut rest)?;
        if is_authority {
            let value = decode(value)?;
            if Authority::try_from(&value[..]).is_ok() {
                return None;
            }
            return Some([before, &filler(value.len()), rest].concat());
        }
    }
}

fn take_byte(bytes: &mut &[u8]) -> Option<usize> {
    let (first, rest) = bytes.split_first()?;
    *bytes = rest;
    Some(usize::from(*first))
}

fn take_integer(bytes: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let prefix_max = (1 << prefix_bits) - 1;
    let mut value = take_byte(bytes)? & prefix_max;
    if value < prefix_max {
        return Some(value);
    }
    // Three more bytes give any length that fits into a frame.
    for shift in [0, 7, 14] {
        let byte = take_byte(bytes)?;
        value += (byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Takes a string, and says whether it is in Huffman's code.
fn take_string<'a>(bytes: &mut &'a [u8]) -> Option<(&'a [u8], bool)> {
    let is_compressed = *bytes.first()? >= 0x80;
    let length = take_integer(bytes, 7)?;
    let (string, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some((string, is_compressed))
}

fn decode((string, is_compressed): (&[u8], bool)) -> Option<Vec<u8>> {
    if !is_compressed {
        return Some(string.to_vec());
    }
    let mut text = Vec::new();
    httlib_huffman::decode(string, &mut text, DecoderSpeed::FourBits).ok()?;
    Some(text)
}

/// An encoded string of this many `x`. That is a name without a dot, so it counts as local.
fn filler(length: usize) -> Vec<u8> {
    let mut bytes = vec![low_bits(length.min(0x7f))];
    if let Some(mut rest) = length.checked_sub(0x7f) {
        while rest >= 0x80 {
            bytes.push(0x80 | low_bits(rest));
            rest >>= 7;
        }
        bytes.push(low_bits(rest));
    }
    bytes.resize(bytes.len() + length, b'x');
    bytes
}

/// The lowest seven bits of a number.
fn low_bits(number: usize) -> u8 {
    number.to_le_bytes()[0] & 0x7f
}

#[cfg(test)]
mod tests {
    use smol::io::AsyncReadExt;

    use super::*;

    /// A preface, a request with this authority, and a body that looks like the same request.
    fn connection(authority: &[u8]) -> Vec<u8> {
        let frame = |kind, payload: &[u8]| {
            [
                &payload.len().to_be_bytes()[size_of::<usize>() - 3..],
                &[kind, 4, 0, 0, 0, 1],
                payload,
            ]
            .concat()
        };
        let headers = [b"\x83\x86\x44\x02/a\x41", authority, b"\x40\x02te\x08trailers"].concat();
        let body = frame(HEADERS_FRAME, b"\x41\x01#");
        [&[b'P'; PREFACE_BYTES][..], &frame(HEADERS_FRAME, &headers), &frame(0, &body)].concat()
    }

    fn read_in_pieces(bytes: &[u8], piece: usize) -> Vec<u8> {
        let (mut stream, mut all, mut out) = (AnyAuthority::new(bytes), Vec::new(), vec![0; piece]);
        while let count @ 1.. = smol::block_on(stream.read(&mut out)).unwrap() {
            all.extend(&out[..count]);
        }
        all
    }

    #[test]
    fn only_an_authority_that_hyper_refuses_is_replaced_and_keeps_its_length() {
        let compressed = |text: &str| {
            let mut code = Vec::new();
            httlib_huffman::encode(text.as_bytes(), &mut code).unwrap();
            [vec![0x80 | u8::try_from(code.len()).unwrap()], code].concat()
        };
        let long = [&b"\x7f\xad\x01"[..], &b"a:1,".repeat(75)].concat();
        let cases = [
            (compressed("#initially=[http://127.0.0.1:2379]"), [&[34][..], &[b'x'; 34]].concat()),
            (long, [&b"\x7f\xad\x01"[..], &[b'x'; 300]].concat()),
            (compressed("example.org:2379"), compressed("example.org:2379")),
            (b"\x7f\xff\xff\xff\xff".to_vec(), b"\x7f\xff\xff\xff\xff".to_vec()),
        ];
        for (sent, seen) in cases {
            for piece in [1, 7, 4096] {
                assert_eq!(read_in_pieces(&connection(&sent), piece), connection(&seen));
            }
        }
    }
}
