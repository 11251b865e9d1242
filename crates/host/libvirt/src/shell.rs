//! [`Shell`]: the task that holds the socket. It waits, hands what came to [`Link`] and [`Jobs`], and sends
//! what they give.

use crate::address::Address;
use bytes::Bytes;
use libvirt_core::frame::Request;
use libvirt_core::{CallError, CallId, JobTimeouts, Jobs, Link, Report, Ticket, VirtCommand};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use zeroize::Zeroizing;

/// A daemon that starts anew is there again after a second or so.
const DIAL_AGAIN: Duration = Duration::from_millis(500);
/// A daemon that does not let us in will hardly do so in a moment.
const GREET_AGAIN: Duration = Duration::from_secs(10);
/// A daemon that is busy may not take a connection at once.
const DIAL_MAX: Duration = Duration::from_secs(5);
/// With so many reports unread, nothing more is read from the daemon.
const UNREAD_MAX: usize = 1024;
const READ_BYTES: usize = 64 << 10;

type Answer = oneshot::Sender<Result<Bytes, CallError>>;

/// A message from one of the handles.
#[derive(Debug)]
pub(crate) enum ShellMessage {
    Command(Ticket, VirtCommand),
    Call(Request, Duration, Answer),
}

#[derive(Debug)]
enum CallOwner {
    Job(u64),
    Client(Answer),
}

#[derive(Debug)]
struct Connection {
    socket: UnixStream,
    link: Link,
    calls: BTreeMap<CallId, CallOwner>,
    /// The frame that is being sent, and how much of it has gone.
    sending: Option<(Zeroizing<Vec<u8>>, usize)>,
}

#[derive(Debug)]
pub(crate) struct Shell {
    address: Address,
    began: Instant,
    jobs: Jobs,
    messages: mpsc::Receiver<ShellMessage>,
    reports: mpsc::Sender<Report>,
    unread: VecDeque<Report>,
    connection: Option<Connection>,
    dial_at: Duration,
    /// Why there was no connection, as it was reported.
    last_error: String,
    /// Single calls that wait for a connection.
    waiting: VecDeque<(Request, Duration, Answer)>,
}

impl Shell {
    pub(crate) fn new(
        address: Address,
        timeouts: JobTimeouts,
        messages: mpsc::Receiver<ShellMessage>,
        reports: mpsc::Sender<Report>,
    ) -> Shell {
        Shell {
            jobs: Jobs::new(&address.driver, timeouts),
            address,
            began: Instant::now(),
            messages,
            reports,
            unread: VecDeque::new(),
            connection: None,
            dial_at: Duration::ZERO,
            last_error: String::new(),
            waiting: VecDeque::new(),
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Works until nobody is there who could want something.
    pub(crate) async fn run(mut self) {
        loop {
            if self.connection.is_none() && self.dial_at <= self.now() {
                self.dial().await;
            }

            self.turn();
            let wake_at = self.began + self.wake_at();
            let is_full = self.unread.len() >= UNREAD_MAX;
            tokio::select! {
                message = self.messages.recv() => match message {
                    Some(message) => self.take(message),
                    None => return,
                },
                () = hand_out(&self.reports, &mut self.unread), if !self.unread.is_empty() => {}
                ready = ready(self.connection.as_ref(), is_full) => {
                    if let Err(e) = ready.and_then(|()| self.read()) {
                        self.lose(&e.to_string());
                    }
                }
                () = tokio::time::sleep_until(wake_at) => {}
            }
        }
    }

    async fn dial(&mut self) {
        let dialled = tokio::time::timeout(DIAL_MAX, UnixStream::connect(&self.address.socket)).await;
        match dialled.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(socket) => {
                let now = self.now();
                let link = Link::new(now);
                self.connection = Some(Connection { socket, link, calls: BTreeMap::new(), sending: None });
                self.jobs.connected(now);
            }
            Err(e) => self.lose(&format!("{}: {e}", self.address.socket.display())),
        }
    }

    /// Ends the connection, and all calls on it.
    fn hang_up(&mut self, pause: Duration) {
        self.dial_at = self.now() + pause;
        for owner in self.connection.take().into_iter().flat_map(|c| c.calls.into_values()) {
            if let CallOwner::Client(answer) = owner {
                let _ = answer.send(Err(CallError::Lost));
            }
        }
    }

    fn lose(&mut self, why: &str) {
        self.hang_up(DIAL_AGAIN);

        // (A daemon that is away for long is reported once.)
        if !self.jobs.is_away() || self.last_error != why {
            tracing::debug!(why, "no connection to libvirt");
            self.jobs.lost(why);
            why.clone_into(&mut self.last_error);
        }
    }

    fn take(&mut self, message: ShellMessage) {
        let now = self.now();
        match message {
            ShellMessage::Command(ticket, command) => self.jobs.submit(now, ticket, command),
            ShellMessage::Call(request, limit, answer) => {
                self.waiting.push_back((request, now + limit, answer))
            }
        }
    }

    fn wake_at(&self) -> Duration {
        let link = self.connection.as_ref().map_or(self.dial_at, |c| c.link.wake_at());
        let calls = self.waiting.iter().map(|(_, until, _)| *until).min();
        [Some(link), self.jobs.wake_at(), calls].into_iter().flatten().min().unwrap_or(link)
    }

    /// Lets time pass and moves calls, answers and events until nothing moves any more; then sends.
    fn turn(&mut self) {
        let now = self.now();
        self.jobs.tick(now);
        if let Err(e) = self.exchange(now) {
            self.lose(&e);
        } else if self.connection.is_some() && self.jobs.is_away() {
            // (It let us connect, but not work: the jobs have reported why.)
            self.hang_up(GREET_AGAIN);
        }

        let is_open = self.jobs.is_open();
        for (request, until, answer) in std::mem::take(&mut self.waiting) {
            match &mut self.connection {
                _ if until <= now => drop(answer.send(Err(CallError::Late))),
                Some(c) if is_open => {
                    let id = c.link.call(request, until);
                    c.calls.insert(id, CallOwner::Client(answer));
                }
                _ => self.waiting.push_back((request, until, answer)),
            }
        }

        if let Err(e) = self.write() {
            self.lose(&e.to_string());
        }

        self.unread.extend(std::iter::from_fn(|| self.jobs.poll_report()));
    }

    fn exchange(&mut self, now: Duration) -> Result<(), String> {
        let Some(c) = &mut self.connection else { return Ok(()) };
        c.link.tick(now).map_err(|e| e.to_string())?;
        loop {
            while let Some((job, request, until)) = self.jobs.poll_call() {
                let id = c.link.call(request, until);
                c.calls.insert(id, CallOwner::Job(job));
            }

            if let Some(event) = c.link.poll_event() {
                self.jobs.event(now, event);
            } else if let Some((id, answer)) = c.link.poll_done() {
                match c.calls.remove(&id) {
                    Some(CallOwner::Job(job)) => self.jobs.answer(now, job, answer),
                    Some(CallOwner::Client(client)) => drop(client.send(answer)),
                    None => {}
                }
            } else {
                return Ok(());
            }
        }
    }

    fn read(&mut self) -> io::Result<()> {
        let now = self.now();
        let Some(c) = &mut self.connection else { return Ok(()) };
        let mut buffer = [0; READ_BYTES];
        match c.socket.try_read(&mut buffer) {
            Ok(0) => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "libvirt closed the connection")),
            Ok(n) => c.link.receive(now, &buffer[..n]).map_err(io::Error::other),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err(e) => Err(e),
        }
    }

    fn write(&mut self) -> io::Result<()> {
        let Some(c) = &mut self.connection else { return Ok(()) };
        while let Some((bytes, sent)) = c.sending.take().or_else(|| Some((c.link.poll_transmit()?, 0))) {
            match c.socket.try_write(&bytes[sent..]) {
                Ok(n) if sent + n == bytes.len() => {}
                Ok(n) => c.sending = Some((bytes, sent + n)),
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    c.sending = Some((bytes, sent));
                    return Ok(());
                }
                Err(e) => return Err(e),
            }
        }

        Ok(())
    }
}

/// Gives out the oldest report when there is room.
async fn hand_out(reports: &mpsc::Sender<Report>, unread: &mut VecDeque<Report>) {
    match reports.reserve().await {
        Ok(permit) => {
            if let Some(report) = unread.pop_front() {
                permit.send(report);
            }
        }
        // (Only single calls are wanted.)
        Err(_) => unread.clear(),
    }
}

/// Waits until there is something to read, or room for what is being sent.
async fn ready(connection: Option<&Connection>, is_full: bool) -> io::Result<()> {
    let Some(c) = connection else { return std::future::pending().await };
    match (is_full, c.sending.is_some()) {
        (true, false) => std::future::pending().await,
        (true, true) => c.socket.writable().await,
        (false, false) => c.socket.readable().await,
        (false, true) => c.socket.ready(Interest::READABLE | Interest::WRITABLE).await.map(drop),
    }
}
