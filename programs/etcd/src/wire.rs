//! The two encodings of a call: gRPC, and JSON as etcd's gateway has it.
//!
//! As in etcd, each message of a JSON stream is one line and one HTTP chunk, and a header such as
//! `Grpc-Timeout: 5S` limits how long a call waits. Our JSON differs from that of etcd 3.5 in these
//! ways:
//!
//! - We also accept base64 without padding or in the URL alphabet, field names in any case, numbers
//!   of enums in quotes, `/v3alpha`, and `HEAD` for health checks.
//! - We refuse invalid Unicode even in unknown fields, `-0` and `"null"` as numbers, `null` in
//!   lists, and paths with `//` or `%`.
//! - If a field comes in both spellings, `keys_only` wins over `keysOnly`.
//! - Each answer ends with a newline. Some have more fields, such as the revision in the header of
//!   a compacted watch. There are no `Grpc-Metadata-` headers, and `/health` has the media type of
//!   JSON.
//! - Keep-alives of different leases in one stream can be answered in any order.
//! - A malformed request gets status 400 and our own words, also where etcd gives 500.
//! - An unknown path or a wrong method gets 404 or 405 with an error in JSON, not in plain text.
//! - An error in a stream has `code` and `message` beside etcd's object `error`.
//! - Requests from web sites get 403. CORS and WebSocket are missing.

use std::cell::RefCell;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::{Body, Buf, Frame};
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode};
use hypernode_http::timeout;
use hypernode_kv::messages::TxnRequest;
use hypernode_kv::{Code, Json, MessageKind, Refusal, check_step_count};
use prost::Message;
use serde_json::Value;
use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::future::{FutureExt, zip};
use smol::stream::Stream;

use crate::backend::MemoryPermit;
use crate::chunk::{ANSWER_TIMEOUT, Chunk, STALL_TIMEOUT, Watchdog};
use crate::request_body::{MESSAGE_BYTES_MAX, RequestBody, SMALL_REQUEST_BYTES};

/// The longest message in a stream of watches or keep-alives.
const STREAMED_MESSAGE_BYTES_MAX: usize = 128 * 1024;
/// The size of a gRPC message's prefix: a compression flag, and a length of four bytes.
const GRPC_PREFIX_BYTES: usize = 5;
/// Without a [`Watchdog`], a large answer is sent in pieces of this size.
const ANSWER_CHUNK_BYTES: usize = 64 * 1024;

/// A message that can be encoded both as protobuf and as JSON.
pub(crate) trait WireMessage: Message + Json + Default {}
impl<M: Message + Json + Default> WireMessage for M {}

/// The encoding that a client uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Codec {
    Grpc,
    Json,
}

/// Decodes the messages in the body of a request.
pub(crate) struct RequestReader {
    codec: Codec,
    body: RequestBody,
    has_read_message: bool,
    /// Set once a JSON stream is malformed after its first message. As in etcd, the rest of the
    /// body is ignored, and the earlier messages are still answered.
    ignores_rest: bool,
}

/// Encodes messages, and sends them into the body of a response.
pub(crate) struct ResponseWriter {
    codec: Codec,
    body_sender: Sender<BodyItem>,
    /// The memory permit of the answer that is being sent.
    pub permit: RefCell<MemoryPermit>,
    /// Set if each message must be sent in one chunk.
    pub watchdog: Option<Watchdog>,
    /// How long the client wants to wait at most.
    pub timeout: Option<Duration>,
}

/// A message, or the status that ends a response.
type BodyItem = Result<Frame<Chunk>, Refusal>;

/// The body of a response.
pub(crate) struct ResponseBody {
    codec: Codec,
    /// Whether an error has the form that etcd gives it in JSON streams.
    nests_errors: bool,
    first: Option<Frame<Chunk>>,
    rest: Pin<Box<Receiver<BodyItem>>>,
}

impl RequestReader {
    pub(crate) fn new(codec: Codec, body: RequestBody) -> RequestReader {
        RequestReader { codec, body, has_read_message: false, ignores_rest: false }
    }

    /// Reads the next message, or `None` at the end of the body. It is safe to cancel.
    pub(crate) async fn next<M: WireMessage>(&mut self) -> Result<Option<M>, Refusal> {
        let is_lenient = self.codec == Codec::Json && self.has_read_message;
        loop {
            if self.ignores_rest {
                self.body.unread.clear();
            }
            match self.parse() {
                Ok(Some((message, bytes))) => {
                    self.body.unread.drain(..bytes);
                    self.has_read_message = true;
                    return Ok(Some(message));
                }
                Ok(None) => {}
                Err(_) if is_lenient => {
                    self.ignores_rest = true;
                    continue;
                }
                Err(refusal) => return Err(refusal),
            }
            if self.body.unread.len() > STREAMED_MESSAGE_BYTES_MAX {
                return Err(hypernode_runner::Error::TooLong.into());
            }
            let has_more = self.body.read_more().await?;
            if has_more {
                continue;
            }
            if is_lenient || self.body.unread.trim_ascii().is_empty() {
                return Ok(None);
            }
            return Err(invalid_argument_error("the request is cut off"));
        }
    }

    /// Reads the message of a unary request. As in etcd, an empty body is an empty message.
    pub(crate) async fn read_unary<M: WireMessage>(&mut self) -> Result<M, Refusal> {
        self.buffer_unary().await?;
        self.decode_unary().await
    }

    /// Like [`RequestReader::read_unary`], and refuses more steps than fit into memory.
    pub(crate) async fn read_txn(&mut self) -> Result<TxnRequest, Refusal> {
        self.buffer_unary().await?;
        if self.codec == Codec::Grpc {
            let message = self.body.unread.get(GRPC_PREFIX_BYTES..).unwrap_or_default();
            check_step_count(message, MessageKind::Txn)?;
        }
        self.decode_unary().await
    }

    /// Reads the bytes of a unary request, with a permit if they are many.
    async fn buffer_unary(&mut self) -> Result<(), Refusal> {
        let body = &mut self.body;
        if self.codec == Codec::Json {
            let is_within_limit = body.read_to_end().await?;
            if !is_within_limit {
                return Err(message_too_large_error(format_args!("over {MESSAGE_BYTES_MAX}")));
            }
            return body.check_json_value_count();
        }
        loop {
            let prefix = body.unread.first_chunk::<GRPC_PREFIX_BYTES>();
            match prefix.map(|&[_, length @ ..]| u32::from_be_bytes(length) as usize) {
                Some(length) if length > MESSAGE_BYTES_MAX => {
                    return Err(message_too_large_error(length));
                }
                Some(length) if length > SMALL_REQUEST_BYTES => {
                    return body.read_large(GRPC_PREFIX_BYTES + length).await;
                }
                Some(length) if body.unread.len() >= GRPC_PREFIX_BYTES + length => return Ok(()),
                Some(_) | None => {}
            }
            if !body.read_more().await? {
                return Ok(());
            }
        }
    }

    async fn decode_unary<M: WireMessage>(&mut self) -> Result<M, Refusal> {
        let message: M = self.next().await?.unwrap_or_default();
        self.body.unread = Vec::new();
        // etcd turns JSON into a gRPC message, which has the same limit as any other.
        let length = message.encoded_len();
        if length > MESSAGE_BYTES_MAX {
            return Err(message_too_large_error(length));
        }
        Ok(message)
    }

    /// Decodes the first buffered message and returns it with its length, or `None` if incomplete.
    fn parse<M: WireMessage>(&self) -> Result<Option<(M, usize)>, Refusal> {
        if self.codec == Codec::Json {
            let mut values =
                serde_json::Deserializer::from_slice(&self.body.unread).into_iter::<Value>();
            return match values.next() {
                Some(Ok(Value::Null)) => Ok(Some((M::default(), values.byte_offset()))),
                Some(Ok(value)) => {
                    let message = M::from_json(&value).map_err(invalid_argument_error)?;
                    Ok(Some((message, values.byte_offset())))
                }
                Some(Err(error)) if !error.is_eof() => Err(invalid_argument_error(error)),
                Some(Err(_)) | None => Ok(None),
            };
        }
        let Some((&[is_compressed, length @ ..], rest)) =
            self.body.unread.split_first_chunk::<GRPC_PREFIX_BYTES>()
        else {
            return Ok(None);
        };
        if is_compressed != 0 {
            return Err(Refusal::new(Code::Unimplemented, "compression is not supported"));
        }
        let Some(bytes) = rest.get(..u32::from_be_bytes(length) as usize) else { return Ok(None) };
        let message = M::decode(bytes).map_err(invalid_argument_error)?;
        Ok(Some((message, GRPC_PREFIX_BYTES + bytes.len())))
    }
}

impl ResponseWriter {
    /// Creates a sender and its body. They buffer one frame, so a slow client delays only itself.
    pub(crate) fn new(codec: Codec) -> (ResponseWriter, ResponseBody) {
        let (body_sender, rest) = channel::bounded(1);
        let body = ResponseBody { codec, nests_errors: false, first: None, rest: Box::pin(rest) };
        let permit = RefCell::default();
        (ResponseWriter { codec, body_sender, permit, watchdog: None, timeout: None }, body)
    }

    /// Sends the message of a unary response.
    pub(crate) async fn send_unary(&self, message: &impl WireMessage) -> Result<(), Refusal> {
        self.send(message, "", "\n").await
    }

    /// Sends one message of a streaming response.
    pub(crate) async fn send_streamed(&self, message: &impl WireMessage) -> Result<(), Refusal> {
        self.send(message, "{\"result\":", "}\n").await
    }

    /// Ends the response.
    pub(crate) async fn end(self, outcome: Result<(), Refusal>) {
        // A call that was cancelled while it sent a message still needs the permit for that.
        if let Some(watchdog) = &self.watchdog {
            watchdog.wait_until_written().await;
        }
        let part = match outcome {
            Ok(()) if self.codec == Codec::Json => return,
            Ok(()) => Ok(Frame::trailers(grpc_status(&Refusal::new(Code::Ok, String::new())))),
            Err(refusal) => Err(refusal),
        };
        drop(self.permit);
        // The client may have gone.
        let _ = self.body_sender.send(part).await;
    }

    /// Returns when the client has gone, or has waited as long as it wanted to.
    pub(crate) async fn wait_for_cancellation(&self) -> Refusal {
        match timeout(self.timeout.unwrap_or(Duration::MAX), self.body_sender.closed()).await {
            Some(()) => client_disconnected(),
            None => Refusal::new(Code::DeadlineExceeded, "context deadline exceeded"),
        }
    }

    /// Encodes and sends a message. In JSON it is enclosed by `before` and `after`.
    async fn send(
        &self,
        message: &impl WireMessage,
        before: &str,
        after: &str,
    ) -> Result<(), Refusal> {
        if self.codec == Codec::Json {
            let mut text = Vec::from(before);
            message.write_json(&mut text);
            text.extend(after.bytes());
            return self.send_bytes(text).await;
        }
        let length = u32::try_from(message.encoded_len()).map_err(invalid_argument_error)?;
        let mut bytes = [&[0][..], &length.to_be_bytes()].concat();
        message.encode(&mut bytes).map_err(invalid_argument_error)?;
        self.send_bytes(bytes).await
    }

    /// Sends raw bytes. While a memory permit is held, a client that reads too slowly times out.
    pub(crate) async fn send_bytes(&self, bytes: Vec<u8>) -> Result<(), Refusal> {
        if !self.permit.borrow().is_reserved() {
            return self.send_chunk(bytes.into()).await;
        }
        if let Some(watchdog) = &self.watchdog {
            let (sent, ()) =
                zip(self.send_chunk(watchdog.watch(bytes)), watchdog.wait_until_written()).await;
            return sent;
        }
        let mut deadline = Timer::after(ANSWER_TIMEOUT);
        for piece in bytes.chunks(ANSWER_CHUNK_BYTES) {
            let stalled = async {
                Timer::after(STALL_TIMEOUT).or(&mut deadline).await;
                Err(Refusal::new(Code::Unavailable, "the client does not read its answer"))
            };
            // A slice would keep all of the answer in memory.
            self.send_chunk(piece.to_vec().into()).or(stalled).await?;
        }
        Ok(())
    }

    async fn send_chunk(&self, chunk: Chunk) -> Result<(), Refusal> {
        self.body_sender.send(Ok(Frame::data(chunk))).await.map_err(|_| client_disconnected())
    }
}

impl ResponseBody {
    /// Builds a response from a complete body.
    pub(crate) fn full_response(
        status: StatusCode,
        content_type: &'static str,
        body: Vec<u8>,
    ) -> Response<ResponseBody> {
        let length = body.len();
        let (_, parts) = ResponseWriter::new(Codec::Json);
        let first = Some(Frame::data(body.into()));
        ResponseBody { first, ..parts }.into_sized_response(status, content_type, length)
    }

    /// Wraps this body in a response with a `Content-Length`.
    pub(crate) fn into_sized_response(
        self,
        status: StatusCode,
        content_type: &'static str,
        length: usize,
    ) -> Response<ResponseBody> {
        let mut response = Response::new(self);
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
        response
    }

    /// Wraps this body in a response, once its first frame has come. If that frame is a refusal,
    /// JSON reports it in the HTTP status. gRPC reports it in the headers, since its clients try
    /// another server only if they have not yet got headers without an error.
    ///
    /// `has_whole_messages` says that the writer sends each message in one frame.
    pub(crate) async fn into_response(
        mut self,
        is_stream: bool,
        has_whole_messages: bool,
    ) -> Response<ResponseBody> {
        let first = self.rest.recv().await.ok();
        let refusal = first.as_ref().and_then(|part| part.as_ref().err());
        // etcd refuses a malformed request before the stream begins.
        self.nests_errors =
            is_stream && refusal.is_none_or(|refusal| refusal.status() != Code::InvalidArgument);
        let (status, content_type) = match self.codec {
            Codec::Grpc => (StatusCode::OK, "application/grpc"),
            Codec::Json => (
                refusal.map_or(StatusCode::OK, |refusal| http_status(refusal.status())),
                "application/json",
            ),
        };

        let mut headers = HeaderMap::new();
        if self.codec == Codec::Grpc
            && let Some(refusal) = refusal
        {
            headers = grpc_status(refusal);
            self.rest.close();
        } else {
            self.first = first.map(|part| self.to_frame(part));
        }
        let is_complete = self.codec == Codec::Json && has_whole_messages && !self.nests_errors;
        if is_complete && let Some(body) = self.first.as_ref().and_then(Frame::data_ref) {
            headers.insert(CONTENT_LENGTH, body.remaining().into());
        }
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));

        let mut response = Response::new(self);
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        response
    }

    fn to_frame(&self, part: BodyItem) -> Frame<Chunk> {
        part.unwrap_or_else(|refusal| match self.codec {
            Codec::Grpc => Frame::trailers(grpc_status(&refusal)),
            Codec::Json => Frame::data(json_error(&refusal, self.nests_errors).into()),
        })
    }
}

impl Body for ResponseBody {
    type Data = Chunk;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Chunk>, Infallible>>> {
        match self.first.take() {
            Some(first) => Poll::Ready(Some(Ok(first))),
            None => self
                .rest
                .as_mut()
                .poll_next(context)
                .map(|part| part.map(|part| Ok(self.to_frame(part)))),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.first.is_none() && self.rest.is_closed() && self.rest.is_empty()
    }
}

fn grpc_status(Refusal { code, message }: &Refusal) -> HeaderMap {
    let message: String = message.bytes().map(percent_encode).collect();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", u16::from(*code).into());
    trailers.insert("grpc-message", message.parse().expect("it is escaped"));
    trailers
}

fn percent_encode(byte: u8) -> String {
    match byte {
        b' '..=b'~' if byte != b'%' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    }
}

/// A refusal as a line of JSON, with the keys in etcd's order. Beside a nested error etcd has no
/// `code` and `message`, but programs that were written for our releases read them.
fn json_error(refusal: &Refusal, is_nested: bool) -> Vec<u8> {
    let code = refusal.code;
    let message = refusal.message.to_json();
    let error = if is_nested {
        let status = http_status(refusal.status());
        let number = status.as_u16();
        let reason = status.canonical_reason().unwrap_or_default();
        format!(
            r#"{{"grpc_code":{code},"http_code":{number},"message":{message},"http_status":"{reason}"}}"#
        )
    } else {
        message.to_string()
    };
    (format!(r#"{{"error":{error},"code":{code},"message":{message}}}"#) + "\n").into_bytes()
}

/// The HTTP status that etcd's JSON gateway gives a refusal.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

pub(crate) fn invalid_argument_error(why: impl ToString) -> Refusal {
    Refusal::new(Code::InvalidArgument, why.to_string())
}

fn message_too_large_error(length: impl std::fmt::Display) -> Refusal {
    let message =
        format!("grpc: received message larger than max ({length} vs. {MESSAGE_BYTES_MAX})");
    Refusal::new(Code::ResourceExhausted, message)
}

fn client_disconnected() -> Refusal {
    Refusal::new(Code::Cancelled, "the client has gone")
}
