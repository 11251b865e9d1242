//! [`get`]: one `GET` to a server that is not ours, whose response is read piece by piece.

use crate::stream::{Body, Unread};
use bytes::Bytes;
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper::header::{ACCEPT_ENCODING, CONTENT_LENGTH, HOST, LOCATION, TRANSFER_ENCODING, USER_AGENT};
use hyper_util::rt::TokioIo;
use std::io;
use std::time::Duration;
use tls::Stream;
use tokio::time::timeout;

/// A response whose body is still to come.
#[derive(Debug)]
pub struct Download {
    pub status: u16,
    /// The target of a redirect.
    pub location: Option<String>,
    /// It marks the end of its body, so a part cannot be taken for the whole.
    pub is_framed: bool,
    pub body: Body,
}

/// Sends the request on a connection that the caller has made. The server may be silent for `idle` at a time.
pub async fn get(
    stream: Box<dyn Stream>,
    authority: &str,
    target: &str,
    idle: Duration,
) -> io::Result<Download> {
    let head = hyper::Request::get(target).header(HOST, authority);
    let head = head.header(USER_AGENT, "loligo").header(ACCEPT_ENCODING, "identity");
    let request = head.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;

    // It ends with the body.
    tokio::spawn(connection);

    let (head, body) =
        timeout(idle, sender.send_request(request)).await?.map_err(io::Error::other)?.into_parts();
    let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
    Ok(Download {
        status: head.status.as_u16(),
        location: header(LOCATION).map(str::to_owned),
        is_framed: match header(TRANSFER_ENCODING) {
            Some(coding) => coding.eq_ignore_ascii_case("chunked"),
            None => header(CONTENT_LENGTH).is_some(),
        },
        body: Body::new(body, idle, Unread::default()),
    })
}
