//! Lingering close (RFC 9112, section 9.6): the end of a connection whose client may still be sending.
//!
//! A socket that is closed with unread bytes resets its connection, and a client that reads only after it has
//! sent everything never sees the response. So the server discards input for a while first.

use crate::idle::Activity;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tls::{Connection, Stream};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, copy, sink};
use tokio::time::timeout;

/// Bounds for reading input that nobody wants. Reading ends at the first that is reached.
#[derive(Clone, Copy, Debug)]
pub struct DiscardLimit {
    /// The most bytes.
    pub bytes: u64,
    /// The longest time, in all.
    pub time: Duration,
}

/// Discards input until the client closes or the limit is reached, and then closes.
pub(crate) async fn close(Connection { mut stream, is_tls }: Connection, limit: DiscardLimit) {
    let discard = async {
        // A TLS thread stops reading at a shutdown. Its client knows the response's end by its length.
        if !is_tls {
            stream.shutdown().await?;
        }
        copy(&mut stream.take(limit.bytes), &mut sink()).await
    };

    // The connection ends, whatever the result.
    let _ = timeout(limit.time, discard).await;
}

/// A stream that hyper cannot shut down, so that [`close`] can follow. It reports each flush.
pub(crate) struct KeepOpen<'a>(pub &'a mut dyn Stream, pub &'a Activity);

impl AsyncRead for KeepOpen<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for KeepOpen<'_> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.0).poll_flush(cx))?;
        self.1.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(cx)
    }
}
