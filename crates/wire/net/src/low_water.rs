//! [`LowWater`]: lets acknowledgments wait in the socket for the next message.
//!
//! Stock's peers acknowledge each message of a lossless session in a packet of its own. So a server would
//! wake twice for each request. After such a packet, the socket's low-water mark (`SO_RCVLOWAT`) is just
//! above its size for a while.

use bytes::BufMut;
use std::os::fd::AsRawFd;
use std::pin::Pin;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::Sleep;

/// An acknowledgment in secure mode, the longest kind. Each message with a body is longer.
const ACK_BYTES_MAX: usize = 96;

/// What one read has brought.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    pub bytes: usize,
    pub has_messages: bool,
    pub ends_within_frame: bool,
}

/// The low-water mark of one socket.
pub(crate) struct LowWater {
    /// How long the mark stays raised. Zero: it never is.
    delay: Duration,
    /// A message has come, so the handshake with its short frames is over.
    is_open: bool,
    raised_until: Option<Pin<Box<Sleep>>>,
}

impl LowWater {
    pub fn new(delay: Duration) -> LowWater {
        LowWater { delay, is_open: false, raised_until: None }
    }

    /// Reads from the socket. Returns 0 at its end, and after an error.
    pub async fn read(&mut self, socket: &mut OwnedReadHalf, buf: &mut impl BufMut) -> usize {
        if let Some(until) = &mut self.raised_until {
            tokio::select! {
                biased;
                read = socket.read_buf(buf) => return read.unwrap_or_default(),
                () = until => self.lower(socket),
            }
        }

        socket.read_buf(buf).await.unwrap_or_default()
    }

    /// Sets the mark for the next read.
    pub fn adjust(&mut self, socket: &OwnedReadHalf, arrival: Arrival) {
        self.is_open |= arrival.has_messages;
        let is_ack = self.is_open && !arrival.has_messages && arrival.bytes <= ACK_BYTES_MAX;
        if arrival.ends_within_frame {
            // The rest may be a single byte.
            self.lower(socket);
        } else if is_ack && self.raised_until.is_none() && !self.delay.is_zero() {
            set_mark(socket, arrival.bytes + 1);
            self.raised_until = Some(Box::pin(tokio::time::sleep(self.delay)));
        }
    }

    /// Linux then reports the bytes that have waited (since 4.18).
    fn lower(&mut self, socket: &OwnedReadHalf) {
        if self.raised_until.take().is_some() {
            set_mark(socket, 1);
        }
    }
}

/// A kernel that refuses the mark wakes the reader for each byte, which is no harm.
fn set_mark(socket: &OwnedReadHalf, bytes: usize) {
    let fd = socket.as_ref().as_raw_fd();
    let mark = bytes as libc::c_int;
    let len = size_of_val(&mark) as libc::socklen_t;
    // SAFETY: the call reads `len` bytes of `mark`.
    unsafe { libc::setsockopt(fd, libc::SOL_SOCKET, libc::SO_RCVLOWAT, (&raw const mark).cast(), len) };
}
