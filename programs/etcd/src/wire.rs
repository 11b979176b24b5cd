//! The two encodings of a call: gRPC, and JSON as etcd's gateway has it.

use std::cell::RefCell;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Body, Bytes, Frame, Incoming};
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode};
use hypernode_kv::{Json, Refusal};
use prost::Message;
use serde_json::{Value, json};
use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;
use smol::stream::Stream;

use crate::backend::Share;

/// The longest request. The longest call takes less in JSON.
pub const REQUEST_BYTES_MAX: usize = 128 * 1024;
/// Of a gRPC message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;
/// A large answer is handed to the connection in pieces. A client that takes none for so long loses it, since others wait for its memory.
const PIECE_BYTES: usize = 64 * 1024;
const STALL: Duration = Duration::from_secs(10);
/// The same if it takes so long for all of them.
const ANSWER_TIME: Duration = Duration::from_secs(120);

/// A message of the API.
pub trait Wired: Message + Json + Default {}
impl<M: Message + Json + Default> Wired for M {}

/// How a client speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    Grpc,
    Json,
}

/// The messages of a request.
pub struct Requests {
    codec: Codec,
    body: Incoming,
    unread: Vec<u8>,
}

/// Where the messages of a response go.
pub struct Responses {
    codec: Codec,
    parts: Sender<Part>,
    /// The memory of what is being sent.
    pub share: RefCell<Share>,
}

/// A message, or the status that ends a response.
type Part = Result<Frame<Bytes>, Refusal>;

/// The body of a response.
pub struct Parts {
    codec: Codec,
    first: Option<Frame<Bytes>>,
    rest: Pin<Box<Receiver<Part>>>,
}

impl Requests {
    pub fn new(codec: Codec, body: Incoming) -> Requests {
        Requests { codec, body, unread: Vec::new() }
    }

    /// The next one. Nothing is lost if the wait for it is given up.
    pub async fn next<M: Wired>(&mut self) -> Result<Option<M>, Refusal> {
        loop {
            if let Some((message, bytes)) = self.parse()? {
                self.unread.drain(..bytes);
                return Ok(Some(message));
            }
            if self.unread.len() > REQUEST_BYTES_MAX {
                return Err(hypernode_runner::Error::TooLong.into());
            }
            match self.body.frame().await {
                Some(frame) => {
                    self.unread.extend(frame.map_err(invalid)?.data_ref().into_iter().flatten())
                }
                None if self.unread.trim_ascii().is_empty() => return Ok(None),
                None => return Err(invalid("the request is cut off")),
            }
        }
    }

    /// The only one. The gateway takes an empty body for an empty message.
    pub async fn one<M: Wired>(&mut self) -> Result<M, Refusal> {
        Ok(self.next().await?.unwrap_or_default())
    }

    /// The first message and its length, if all of it is here.
    fn parse<M: Wired>(&self) -> Result<Option<(M, usize)>, Refusal> {
        if self.codec == Codec::Json {
            let mut values =
                serde_json::Deserializer::from_slice(&self.unread).into_iter::<Value>();
            return match values.next() {
                Some(Ok(value)) => {
                    Ok(Some((M::from_json(&value).map_err(invalid)?, values.byte_offset())))
                }
                Some(Err(error)) if !error.is_eof() => Err(invalid(error)),
                Some(Err(_)) | None => Ok(None),
            };
        }
        let Some((&[is_compressed, length @ ..], rest)) =
            self.unread.split_first_chunk::<PREFIX_BYTES>()
        else {
            return Ok(None);
        };
        if is_compressed != 0 {
            return Err(Refusal { code: 12, message: "compression is not supported".to_owned() });
        }
        let Some(bytes) = rest.get(..u32::from_be_bytes(length) as usize) else { return Ok(None) };
        Ok(Some((M::decode(bytes).map_err(invalid)?, PREFIX_BYTES + bytes.len())))
    }
}

impl Responses {
    /// Both ends. One message waits between them, so a client that does not read holds up only itself.
    pub fn new(codec: Codec) -> (Responses, Parts) {
        let (parts, rest) = channel::bounded(1);
        (
            Responses { codec, parts, share: RefCell::default() },
            Parts { codec, first: None, rest: Box::pin(rest) },
        )
    }

    /// The only message of a response.
    pub async fn one(&self, message: &impl Wired) -> Result<(), Refusal> {
        self.send(message, ["", "\n"]).await
    }

    /// A message of a stream.
    pub async fn next(&self, message: &impl Wired) -> Result<(), Refusal> {
        self.send(message, ["{\"result\":", "}\n"]).await
    }

    /// A document that is the same in both encodings.
    pub async fn plain(&self, json: &Value) -> Result<(), Refusal> {
        self.data(format!("{json}\n").into_bytes()).await
    }

    /// Ends the response.
    pub async fn end(self, outcome: Result<(), Refusal>) {
        let part = match outcome {
            Ok(()) if self.codec == Codec::Json => return,
            Ok(()) => Ok(trailers(&Refusal { code: 0, message: String::new() })),
            Err(refusal) => Err(refusal),
        };
        drop(self.share);
        // The client may have gone.
        let _ = self.parts.send(part).await;
    }

    /// Returns when the client has gone.
    pub async fn gone(&self) -> Refusal {
        self.parts.closed().await;
        gone()
    }

    /// `before` and `after` stand around a message in JSON.
    async fn send(&self, message: &impl Wired, [before, after]: [&str; 2]) -> Result<(), Refusal> {
        if self.codec == Codec::Json {
            let mut text = Vec::from(before);
            message.write_json(&mut text);
            text.extend(after.bytes());
            return self.data(text).await;
        }
        let length = u32::try_from(message.encoded_len()).map_err(invalid)?;
        let mut bytes = [&[0][..], &length.to_be_bytes()].concat();
        message.encode(&mut bytes).map_err(invalid)?;
        self.data(bytes).await
    }

    /// Some bytes of the body.
    pub async fn data(&self, bytes: Vec<u8>) -> Result<(), Refusal> {
        let send =
            async |bytes: Bytes| self.parts.send(Ok(Frame::data(bytes))).await.map_err(|_| gone());
        if !self.share.borrow().is_scarce() {
            return send(bytes.into()).await;
        }
        let mut deadline = Timer::after(ANSWER_TIME);
        for piece in bytes.chunks(PIECE_BYTES) {
            let stalled = async {
                Timer::after(STALL).or(&mut deadline).await;
                Err(Refusal { code: 14, message: "the client does not read its answer".to_owned() })
            };
            // A slice would keep all of the answer in memory.
            send(Bytes::copy_from_slice(piece)).or(stalled).await?;
        }
        Ok(())
    }
}

impl Parts {
    /// A response that has all its body at once.
    pub fn whole(status: StatusCode, kind: &'static str, body: Vec<u8>) -> Response<Parts> {
        let (length, (_, parts)) = (body.len(), Responses::new(Codec::Json));
        Parts { first: Some(Frame::data(body.into())), ..parts }.of_length(status, kind, length)
    }

    /// A response whose body will have so many bytes.
    pub fn of_length(
        self,
        status: StatusCode,
        kind: &'static str,
        length: usize,
    ) -> Response<Parts> {
        let mut response = Response::new(self);
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
        response
    }

    /// The response. In JSON its status tells of an error, so it waits for the first part.
    pub async fn into_response(mut self) -> Response<Parts> {
        let (mut status, mut kind) = (StatusCode::OK, "application/grpc");
        if self.codec == Codec::Json {
            let first = self.rest.recv().await.ok();
            status = first
                .as_ref()
                .and_then(|it| it.as_ref().err())
                .map_or(status, |it| status_of(it.code));
            (self.first, kind) = (first.map(|part| self.frame_of(part)), "application/json");
        }
        let mut response = Response::new(self);
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        response
    }

    fn frame_of(&self, part: Part) -> Frame<Bytes> {
        part.unwrap_or_else(|refusal| match (self.codec, &refusal) {
            (Codec::Grpc, _) => trailers(&refusal),
            (Codec::Json, Refusal { code, message }) => Frame::data(
                format!("{}\n", json!({ "error": message, "message": message, "code": code }))
                    .into(),
            ),
        })
    }
}

impl Body for Parts {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.first.take() {
            Some(first) => Poll::Ready(Some(Ok(first))),
            None => self
                .rest
                .as_mut()
                .poll_next(context)
                .map(|part| part.map(|part| Ok(self.frame_of(part)))),
        }
    }
}

fn trailers(Refusal { code, message }: &Refusal) -> Frame<Bytes> {
    let escape = |byte: u8| match byte {
        b' '..=b'~' if byte != b'%' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    let message: String = message.bytes().map(escape).collect();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", u16::from(*code).into());
    trailers.insert("grpc-message", message.parse().expect("it is escaped"));
    Frame::trailers(trailers)
}

/// As etcd's gateway has them.
fn status_of(code: u8) -> StatusCode {
    match code {
        3 | 9 | 11 => StatusCode::BAD_REQUEST,
        5 => StatusCode::NOT_FOUND,
        7 => StatusCode::FORBIDDEN,
        8 => StatusCode::TOO_MANY_REQUESTS,
        12 => StatusCode::NOT_IMPLEMENTED,
        14 => StatusCode::SERVICE_UNAVAILABLE,
        16 => StatusCode::UNAUTHORIZED,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

pub fn invalid(why: impl ToString) -> Refusal {
    Refusal { code: 3, message: why.to_string() }
}

fn gone() -> Refusal {
    Refusal { code: 1, message: "the client has gone".to_owned() }
}
