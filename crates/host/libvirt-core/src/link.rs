//! [`Link`]: one connection to libvirt's daemon, without its socket.
//!
//! The shell hands in what it reads ([`Link::receive`]) and the time ([`Link::tick`]), and sends what
//! [`Link::poll_transmit`] gives. After [`Broken`] the connection is of no more use.
//!
//! Not more than [`CALLS_MAX`] calls are with the daemon at a time: it reads no more than
//! `max_client_requests` of a client (5, if nobody changed that), and then it does not hear our keepalives
//! either. The others wait here.

use crate::event::Event;
use crate::frame::{Frames, Head, KEEPALIVE, MESSAGE, REMOTE, REPLY, Request, keepalive};
use crate::refusal::Refusal;
use crate::xdr::{self, BadBytes};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use zeroize::Zeroizing;

/// Calls that the daemon has at a time.
const CALLS_MAX: usize = 4;
/// Events are short, and many may be kept.
const EVENT_BYTES_MAX: usize = 64 << 10;
/// After so long without a message we ask whether the daemon lives.
const SILENCE: Duration = Duration::from_secs(5);
/// Questions without an answer after which it does not.
const PINGS_MAX: u32 = 5;
const PING: u32 = 1;
const PONG: u32 = 2;

/// A call on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(u64);

/// Why a call has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// libvirt says no.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The time is over. The daemon may still do it.
    #[error("libvirt did not answer in time")]
    Late,
    /// The connection broke. The daemon may have done it.
    #[error("the connection to libvirt broke")]
    Lost,
}

/// Why a link is of no more use.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// Nothing was heard for half a minute.
    #[error("libvirt does not answer any more")]
    Silent,
    /// Bytes that are no message.
    #[error("libvirt sends nonsense: {0}")]
    Garbled(#[from] BadBytes),
    /// An answer without a call, or something that we never ask for.
    #[error("libvirt answers what was not asked (kind {0}, serial {1})")]
    Unasked(u32, u32),
}

#[derive(Debug)]
struct PendingCall {
    /// `None` when nobody waits any more. The daemon still has it.
    call: Option<CallId>,
    until: Duration,
}

#[derive(Debug)]
pub struct Link {
    frames: Frames,
    calls: u64,
    serial: u32,
    waiting: VecDeque<(CallId, Request, Duration)>,
    pending: BTreeMap<u32, PendingCall>,
    signs: VecDeque<Zeroizing<Vec<u8>>>,
    done: VecDeque<(CallId, Result<Bytes, CallError>)>,
    events: VecDeque<Event>,
    /// When we heard or asked something last.
    quiet_since: Duration,
    pings: u32,
}

impl Link {
    /// A connection that was just made.
    pub fn new(now: Duration) -> Link {
        Link {
            frames: Frames::default(),
            calls: 0,
            serial: 0,
            waiting: VecDeque::new(),
            pending: BTreeMap::new(),
            signs: VecDeque::new(),
            done: VecDeque::new(),
            events: VecDeque::new(),
            quiet_since: now,
            pings: 0,
        }
    }

    /// Makes a call that may wait for its answer until then.
    pub fn call(&mut self, request: Request, until: Duration) -> CallId {
        self.calls += 1;
        let id = CallId(self.calls);
        self.waiting.push_back((id, request, until));
        id
    }

    /// Takes what the daemon sent.
    pub fn receive(&mut self, now: Duration, bytes: &[u8]) -> Result<(), Broken> {
        self.quiet_since = now;
        self.pings = 0;
        self.frames.push(bytes);
        while let Some((head, payload)) = self.frames.cut()? {
            self.handle(&head, payload)?;
        }

        Ok(())
    }

    fn handle(&mut self, head: &Head, payload: Bytes) -> Result<(), Broken> {
        match (head.program, head.kind) {
            (KEEPALIVE, MESSAGE) => {
                // (A daemon that asks without end and reads no answer gets a few.)
                if head.procedure == PING && self.signs.len() < CALLS_MAX {
                    self.signs.push_back(keepalive(PONG));
                }
            }
            (REMOTE, MESSAGE) if payload.len() > EVENT_BYTES_MAX => {
                return Err(BadBytes::Long(payload.len() as u32).into());
            }
            (REMOTE, MESSAGE) => self.events.extend(Event::decode(head.procedure, &payload)?),
            (_, MESSAGE) => {}
            (_, REPLY) => {
                let unsolicited = || Broken::Unasked(head.kind, head.serial);
                let pending = self.pending.remove(&head.serial).ok_or_else(unsolicited)?;
                let answer = match head.status {
                    0 => Ok(payload),
                    _ => Err(CallError::Refused(xdr::decode::<Refusal>(&payload)?)),
                };
                self.done.extend(pending.call.map(|id| (id, answer)));
            }
            _ => return Err(Broken::Unasked(head.kind, head.serial)),
        }

        Ok(())
    }

    /// Lets time pass.
    pub fn tick(&mut self, now: Duration) -> Result<(), Broken> {
        let late = |until: Duration| until <= now;
        let done = &mut self.done;
        self.waiting.retain(|(id, _, until)| {
            done.extend(late(*until).then_some((*id, Err(CallError::Late))));
            !late(*until)
        });

        for pending in self.pending.values_mut().filter(|a| late(a.until)) {
            self.done.extend(pending.call.take().map(|id| (id, Err(CallError::Late))));
        }

        if self.pending.len() >= CALLS_MAX && self.pending.values().all(|a| a.call.is_none()) {
            // Nothing could ever be asked again.
            return Err(Broken::Silent);
        }

        if self.quiet_since + SILENCE <= now {
            if self.pings == PINGS_MAX {
                return Err(Broken::Silent);
            }
            self.pings += 1;
            // (A host that slept for an hour asks once, too, and waits for the answer.)
            self.quiet_since = now;
            self.signs.push_back(keepalive(PING));
        }

        Ok(())
    }

    /// When [`Link::tick`] has something to do next.
    pub fn wake_at(&self) -> Duration {
        let pending = self.pending.values().filter(|a| a.call.is_some()).map(|a| a.until);
        let calls = self.waiting.iter().map(|(_, _, until)| *until).chain(pending).min();
        let sign = self.quiet_since + SILENCE;
        calls.map_or(sign, |c| c.min(sign))
    }

    /// The next bytes to send.
    pub fn poll_transmit(&mut self) -> Option<Zeroizing<Vec<u8>>> {
        if let Some(sign) = self.signs.pop_front() {
            return Some(sign);
        }
        if self.pending.len() >= CALLS_MAX {
            return None;
        }

        let (id, request, until) = self.waiting.pop_front()?;
        self.serial = self.serial.wrapping_add(1);
        self.pending.insert(self.serial, PendingCall { call: Some(id), until });
        Some(request.numbered(self.serial))
    }

    /// The next call that has ended.
    pub fn poll_done(&mut self) -> Option<(CallId, Result<Bytes, CallError>)> {
        self.done.pop_front()
    }

    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calls::HostName;

    const SOON: Duration = Duration::from_secs(1);
    const LATER: Duration = Duration::from_secs(100);

    /// The answer to the call with this serial: the text "x".
    fn answer(serial: u8) -> Vec<u8> {
        let mut bytes = vec![0, 0, 0, 36, 0x20, 0, 0x80, 0x86, 0, 0, 0, 1, 0, 0, 0, 59, 0, 0, 0, 1];
        bytes.extend([0, 0, 0, serial, 0, 0, 0, 0, 0, 0, 0, 1, b'x', 0, 0, 0]);
        bytes
    }

    #[test]
    fn the_daemon_gets_no_more_calls_than_it_reads() {
        let mut link = Link::new(Duration::ZERO);
        let ids: Vec<CallId> = (0..6).map(|_| link.call(Request::of(&HostName {}), LATER)).collect();
        assert_eq!(std::iter::from_fn(|| link.poll_transmit()).count(), CALLS_MAX);

        // Answers come in any order, and each makes room for one more.
        link.receive(SOON, &[answer(3), answer(1)].concat()).expect("two answers");
        let done: Vec<CallId> = std::iter::from_fn(|| link.poll_done()).map(|(id, _)| id).collect();
        assert_eq!(done, [ids[2], ids[0]]);
        assert_eq!(std::iter::from_fn(|| link.poll_transmit()).count(), 2);
        assert_eq!(link.receive(SOON, &answer(3)), Err(Broken::Unasked(REPLY, 3)));
    }

    #[test]
    fn a_late_call_ends_and_its_answer_is_for_nobody() {
        let mut link = Link::new(Duration::ZERO);
        let sent = link.call(Request::of(&HostName {}), SOON);
        link.poll_transmit().expect("the call");
        assert_eq!(link.wake_at(), SOON);

        link.tick(SOON).expect("no silence yet");
        assert_eq!(link.poll_done(), Some((sent, Err(CallError::Late))));
        link.receive(SOON, &answer(1)).expect("the late answer is known");
        assert_eq!(link.poll_done(), None);
    }

    #[test]
    fn a_silent_daemon_is_asked_and_then_given_up() {
        let mut link = Link::new(Duration::ZERO);
        let mut pings = 0;
        let silent_at = loop {
            let now = link.wake_at();
            if link.tick(now) == Err(Broken::Silent) {
                break now;
            }
            pings += std::iter::from_fn(|| link.poll_transmit()).count();
        };
        assert_eq!((pings, silent_at), (5, Duration::from_secs(30)));

        // One message, and it lives.
        let mut link = Link::new(Duration::ZERO);
        link.tick(SILENCE).expect("only the first question");
        link.receive(SILENCE, &keepalive(PONG)).expect("an answer");
        assert_eq!(link.wake_at(), SILENCE * 2);

        link.poll_transmit();
        link.receive(SILENCE, &keepalive(PING)).expect("a question");
        assert_eq!(link.poll_transmit(), Some(keepalive(PONG)));
    }
}
