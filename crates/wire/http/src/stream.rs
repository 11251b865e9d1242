//! Files: bodies that are too large to be values. [`Body`] is one that comes in, [`Source`] one that goes
//! out.
//!
//! Neither is ever held whole. Whoever reads slower than the client sends makes the client wait, and the
//! other way round.

use crate::linger::DiscardLimit;
use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use http_core::{Answer, Fault};
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Set while a connection's request has a body that was not read to its end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unread(Arc<AtomicBool>);

impl Unread {
    pub(crate) fn set(&self, is_unread: bool) {
        self.0.store(is_unread, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
enum Origin {
    Socket(Incoming),
    /// A task of this process, which still owes so many bytes.
    Channel {
        pieces: mpsc::Receiver<Bytes>,
        rest: u64,
    },
}

fn not_whole() -> Fault {
    Fault::bad_request("The request's body is not whole.")
}

/// A body that comes in piece by piece. If it is dropped before its end, its connection is closed after the
/// response, within [`crate::Limits::linger`].
#[derive(Debug)]
pub struct Body {
    origin: Origin,
    /// For one piece.
    time: Duration,
    unread: Unread,
    /// What [`Body::refuse`] may read.
    drain: Option<DiscardLimit>,
}

impl Body {
    pub(crate) fn new(incoming: Incoming, time: Duration, unread: Unread) -> Body {
        Body { origin: Origin::Socket(incoming), time, unread, drain: None }
    }

    /// A body of this length that a task of this process sends. With fewer bytes it is not whole.
    pub fn channel(length: u64) -> (mpsc::Sender<Bytes>, Body) {
        let (sender, pieces) = mpsc::channel(1);
        let origin = Origin::Channel { pieces, rest: length };
        (sender, Body { origin, time: Duration::MAX, unread: Unread::default(), drain: None })
    }

    /// Lets [`Body::refuse`] read on within this limit: a browser shows no response to an upload that was cut
    /// short. Only for a client that has logged in.
    pub fn draining(self, limit: DiscardLimit) -> Body {
        Body { drain: Some(limit), ..self }
    }

    /// Its length, if the client said it.
    pub fn length(&self) -> Option<u64> {
        match &self.origin {
            Origin::Socket(incoming) => incoming.size_hint().exact(),
            Origin::Channel { rest, .. } => Some(*rest),
        }
    }

    /// All of it, if it has at most so many bytes.
    pub(crate) async fn whole(self, max: usize) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
        let Origin::Socket(incoming) = self.origin else { return Err("the body is a file".into()) };
        let bytes = Limited::new(incoming, max).collect().await?.to_bytes();
        self.unread.set(false);
        Ok(bytes)
    }

    /// Passes it on, until it ends or nobody takes more.
    pub(crate) async fn forward(&mut self, to: mpsc::Sender<Bytes>) {
        loop {
            match self.next().await {
                Ok(Some(piece)) if piece.is_empty() => {}
                Ok(Some(piece)) => {
                    if to.send(piece).await.is_err() {
                        return;
                    }
                }
                Ok(None) => return,
                Err(_) => return Source::break_off(to).await,
            }
        }
    }

    /// The next piece; nothing behind the last one.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Fault> {
        let incoming = match &mut self.origin {
            Origin::Socket(incoming) => incoming,
            Origin::Channel { rest: 0, .. } => return Ok(None),
            Origin::Channel { pieces, rest } => {
                let piece = pieces.recv().await.ok_or_else(not_whole)?;
                *rest = rest.checked_sub(piece.len() as u64).ok_or_else(not_whole)?;
                return Ok(Some(piece));
            }
        };

        loop {
            match timeout(self.time, incoming.frame()).await {
                Ok(None) => {
                    self.unread.set(false);
                    return Ok(None);
                }
                Ok(Some(Ok(frame))) => {
                    // (Trailers tell nothing that a service wants to know.)
                    if let Ok(bytes) = frame.into_data() {
                        return Ok(Some(bytes));
                    }
                }
                Ok(Some(Err(_))) => return Err(not_whole()),
                Err(_) => return Err(Fault::new(408, "The request's body did not come in time.")),
            }
        }
    }

    /// Gives the body up. One that is [`Body::draining`] is read first, unless it cannot fit the limit.
    pub async fn refuse(mut self) {
        let fits = |limit: &DiscardLimit| self.length().is_none_or(|rest| rest <= limit.bytes);
        let Some(DiscardLimit { bytes, time }) = self.drain.filter(fits) else { return };
        let discard = async {
            let mut read = 0;
            while read <= bytes
                && let Ok(Some(piece)) = self.next().await
            {
                read += piece.len() as u64;
            }
        };
        let _ = timeout(time, discard).await;
    }
}

/// A body that goes out piece by piece.
#[derive(Debug)]
pub struct Source {
    /// Its length. A source that ends before breaks the connection, so that no client takes a part for the
    /// whole.
    pub length: u64,
    pub pieces: mpsc::Receiver<Bytes>,
}

impl Source {
    /// The length of a stream that ends when its sender is dropped.
    pub const UNKNOWN_LENGTH: u64 = u64::MAX;

    /// Ends a stream so that its client sees that it is not whole. An empty piece says that.
    pub async fn break_off(to: mpsc::Sender<Bytes>) {
        let _ = to.send(Bytes::new()).await;
    }
}

/// An answer, and a file behind it, if there is one.
#[derive(Debug)]
pub struct Reply {
    /// The answer; its own body is not sent when there is a file.
    pub answer: Answer,
    pub file: Option<Source>,
}

impl From<Answer> for Reply {
    fn from(answer: Answer) -> Reply {
        Reply { answer, file: None }
    }
}

/// A body in the form that hyper sends.
pub(crate) enum Out {
    Value(Option<Bytes>),
    File(Source),
}

impl hyper::body::Body for Out {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, std::io::Error>>> {
        let file = match self.get_mut() {
            Out::Value(bytes) => return Poll::Ready(bytes.take().map(|b| Ok(Frame::data(b)))),
            Out::File(file) => file,
        };
        if file.length == 0 {
            return Poll::Ready(None);
        }

        file.pieces.poll_recv(cx).map(|piece| match piece {
            Some(piece) if piece.is_empty() && file.length == Source::UNKNOWN_LENGTH => {
                Some(Err(std::io::Error::other("the stream is broken off")))
            }
            _ if file.length == Source::UNKNOWN_LENGTH => piece.map(|piece| Ok(Frame::data(piece))),
            Some(piece) if piece.len() as u64 <= file.length => {
                file.length -= piece.len() as u64;
                Some(Ok(Frame::data(piece)))
            }
            _ => Some(Err(std::io::Error::other("the file has another length than was said"))),
        })
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Out::Value(bytes) => bytes.is_none(),
            Out::File(file) => file.length == 0,
        }
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(match self {
            Out::File(file) if file.length == Source::UNKNOWN_LENGTH => return SizeHint::default(),
            Out::Value(bytes) => bytes.as_ref().map_or(0, |b| b.len() as u64),
            Out::File(file) => file.length,
        })
    }
}
