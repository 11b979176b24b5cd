//! JSON-RPC over WebSocket: the handshake, and the messages of one connection.

use std::time::Duration;

use async_tungstenite::tungstenite::handshake::derive_accept_key;
use async_tungstenite::tungstenite::protocol::frame::Frame;
use async_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use async_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use async_tungstenite::tungstenite::{Error, Message};
use async_tungstenite::{WebSocketSender, WebSocketStream};
use hyper::body::Bytes;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Response, StatusCode};
use hypernode_http::server::FullResponse;
use hypernode_http::timeout;
use smol::future::FutureExt;
use smol::io::AsyncWriteExt;
use smol::lock::{Mutex, Semaphore};
use smol::net::TcpStream;
use smol::stream::StreamExt;
use smol::{LocalExecutor, Timer, io};

use super::{BODY_BYTES_MAX, text_response};
use crate::rpc::{Client, RpcServer, Subscriptions};

/// Until it is answered, a request holds one permit for every `BYTES_PER_PERMIT` of its length. A
/// connection has enough permits for the longest request. While they are used up, we read nothing
/// more from it.
const BYTES_PER_PERMIT: usize = 4 * 1024;
/// A long message is sent in frames of this size, since the library's buffer never shrinks.
const FRAME_BYTES_MAX: usize = 64 * 1024;
const READ_BUFFER_BYTES: usize = 8 * 1024;
/// A client that takes nothing of a frame for this long loses its connection.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Pings keep proxies from closing an idle connection, and let TCP notice a client that is gone.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// How long a client has to take the reason why we close its connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest reason that the protocol allows in a close frame.
const REASON_BYTES_MAX: usize = 123;

/// The sending half of a connection. Its tasks take turns, a whole message at a time.
struct Outgoing(Mutex<WebSocketSender<TcpStream>>);

/// Whether a request asks to switch to WebSocket.
pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    headers
        .get(header::UPGRADE)
        .is_some_and(|upgrade| upgrade.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// Answers the handshake. If the status is 101, the connection must be passed to [`serve`].
pub(super) fn answer_handshake(headers: &HeaderMap) -> FullResponse {
    let version = HeaderValue::from_static("13");
    let has_our_version = headers.get(header::SEC_WEBSOCKET_VERSION) == Some(&version);
    let (Some(key), true) = (headers.get(header::SEC_WEBSOCKET_KEY), has_our_version) else {
        let text = "a WebSocket needs Sec-WebSocket-Key, and Sec-WebSocket-Version: 13\n";
        let mut refusal = text_response(StatusCode::BAD_REQUEST, text);
        refusal.headers_mut().insert(header::SEC_WEBSOCKET_VERSION, version);
        return refusal;
    };
    Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()))
        .body(Bytes::new().into())
        .expect("base64 is a valid header")
}

/// Answers requests and sends notifications until the connection ends.
pub(super) async fn serve(mut stream: TcpStream, rpc: &RpcServer) {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(4 * FRAME_BYTES_MAX)
        .max_message_size(Some(BODY_BYTES_MAX))
        .max_frame_size(Some(BODY_BYTES_MAX));
    let socket = WebSocketStream::from_raw_socket(stream.clone(), Role::Server, Some(config)).await;
    let (sender, incoming) = socket.split();
    let outgoing = Outgoing(Mutex::new(sender));
    let reason = exchange_messages(incoming, &outgoing, rpc).await;
    let close = async {
        // This also sends our reply if the client has closed first.
        let _ = outgoing.0.lock().await.close(reason).await;
        // Closing with unread bytes makes a reset, which would overtake the reason.
        let _ = stream.close().await;
        let _ = io::copy(&mut stream, io::sink()).await;
    };
    timeout(CLOSE_TIMEOUT, close).await;
}

/// Returns when the connection must end, with the reason if the client should be told one.
async fn exchange_messages(
    mut incoming: impl StreamExt<Item = Result<Message, Error>> + Unpin,
    outgoing: &Outgoing,
    rpc: &RpcServer,
) -> Option<CloseFrame> {
    let client = &Client::new(Some(Subscriptions::new(rpc)));
    let subscriptions = client.subscriptions.as_ref()?;
    let permits = Semaphore::new(BODY_BYTES_MAX / BYTES_PER_PERMIT);
    let (report_failure, has_failed) = smol::channel::bounded(1);
    let answer = async |request: Bytes| {
        let answer = rpc.answer(&request, client).await;
        let is_sent = answer.text.is_empty() || outgoing.send_text(&answer.text).await;
        if is_sent {
            subscriptions.start(&answer.new_subscriptions);
        } else {
            let _ = report_failure.try_send(());
        }
    };
    let executor = LocalExecutor::new();
    let receive = async {
        loop {
            let request = match incoming.next().await? {
                Ok(message @ (Message::Text(_) | Message::Binary(_))) => message.into_data(),
                Ok(Message::Close(_)) => return None,
                Ok(_) => continue,
                Err(Error::Capacity(_)) => {
                    return close_frame(CloseCode::Size, "a request has 1 MiB at most");
                }
                Err(error) => return close_frame(CloseCode::Protocol, &error.to_string()),
            };
            let mut held = Vec::new();
            for _ in 0..request.len().div_ceil(BYTES_PER_PERMIT).max(1) {
                held.push(permits.acquire().await);
            }
            let answering = answer(request);
            let task = executor.spawn(async move {
                answering.await;
                drop(held);
            });
            task.detach();
        }
    };
    let notify = async {
        let why = subscriptions.notify(rpc, async |text| outgoing.send_text(text).await).await?;
        close_frame(CloseCode::Policy, &why)
    };
    let ping = async {
        loop {
            Timer::after(PING_INTERVAL).await;
            if !outgoing.send_all([Message::Ping(Bytes::new())]).await {
                return None;
            }
        }
    };
    let failure = async {
        let _ = has_failed.recv().await;
        None
    };
    executor.run(receive.or(notify).or(ping).or(failure)).await
}

impl Outgoing {
    /// Sends one message, and returns whether the client has taken it.
    async fn send_text(&self, text: &str) -> bool {
        let count = text.len().div_ceil(FRAME_BYTES_MAX);
        let frames = text.as_bytes().chunks(FRAME_BYTES_MAX).enumerate().map(|(index, bytes)| {
            let kind = OpCode::Data(if index == 0 { Data::Text } else { Data::Continue });
            Message::Frame(Frame::message(bytes.to_vec(), kind, index + 1 == count))
        });
        self.send_all(frames).await
    }

    async fn send_all(&self, messages: impl IntoIterator<Item = Message>) -> bool {
        let mut sender = self.0.lock().await;
        for message in messages {
            if !matches!(timeout(WRITE_TIMEOUT, sender.send(message)).await, Some(Ok(()))) {
                return false;
            }
        }
        true
    }
}

fn close_frame(code: CloseCode, reason: &str) -> Option<CloseFrame> {
    let reason: String = reason.chars().filter(char::is_ascii).take(REASON_BYTES_MAX).collect();
    Some(CloseFrame { code, reason: reason.into() })
}
