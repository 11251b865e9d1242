//! [`Transport`]: the byte stream of a connection, and moving PDUs over it.

use crate::pdu::Outbox;
use bytes::BytesMut;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::task::{Context, Poll, ready};

/// Slices that one system call writes.
const MAX_SLICES: usize = 128;

/// A connection's byte stream: a TCP socket in the gateway.
pub trait Transport {
    /// Reads into the buffer's spare capacity, which is never empty. 0 is the stream's end.
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut BytesMut) -> Poll<io::Result<usize>>;

    /// Writes some of the bytes.
    fn poll_write(&mut self, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>>;
}

/// Reads some bytes. The stream's end is an error.
pub(crate) fn poll_fill(
    transport: &mut impl Transport,
    cx: &mut Context<'_>,
    buffer: &mut BytesMut,
) -> Poll<io::Result<()>> {
    match ready!(transport.poll_read(cx, buffer))? {
        0 => Poll::Ready(Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the initiator hung up"))),
        _ => Poll::Ready(Ok(())),
    }
}

/// Writes until the outbox is empty.
pub(crate) fn poll_flush(
    transport: &mut impl Transport,
    cx: &mut Context<'_>,
    outbox: &mut Outbox,
) -> Poll<io::Result<()>> {
    while !outbox.is_empty() {
        let mut slices = [IoSlice::new(&[]); MAX_SLICES];
        let count = outbox.slices(&mut slices);
        match ready!(transport.poll_write(cx, &slices[..count]))? {
            0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            written => outbox.advance(written),
        }
    }

    Poll::Ready(Ok(()))
}

pub(crate) async fn fill(transport: &mut impl Transport, buffer: &mut BytesMut) -> io::Result<()> {
    poll_fn(|cx| poll_fill(transport, cx, buffer)).await
}

pub(crate) async fn flush(transport: &mut impl Transport, outbox: &mut Outbox) -> io::Result<()> {
    poll_fn(|cx| poll_flush(transport, cx, outbox)).await
}
