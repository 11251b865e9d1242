//! [`Deferred`]: events that wait for the proposal in flight, or for a quorum; bounded in what clients can
//! make it hold.

use std::collections::VecDeque;

/// Requests that wait.
const COUNT_MAX: usize = 20_000;
/// Their bytes; stock's monitors bound what their clients have in flight by as much (`mon_client_bytes`).
const BYTES_MAX: usize = 100 << 20;

/// An event that can wait.
pub trait Waits {
    /// Bytes of a client's request; `None` for an event of the machine's own, which always finds room: there
    /// are few.
    fn request_bytes(&self) -> Option<usize>;
}

#[derive(Debug)]
pub struct Deferred<E> {
    events: VecDeque<E>,
    bytes: usize,
}

impl<E> Default for Deferred<E> {
    fn default() -> Self {
        Deferred { events: VecDeque::new(), bytes: 0 }
    }
}

fn bytes_of<E: Waits>(e: &E) -> usize {
    e.request_bytes().unwrap_or(0)
}

impl<E: Waits> Deferred<E> {
    /// Puts an event behind the others; gives it back when there is no room.
    pub fn push(&mut self, e: E) -> Result<(), E> {
        let bytes = bytes_of(&e);
        let full = self.events.len() >= COUNT_MAX || self.bytes + bytes > BYTES_MAX;
        if e.request_bytes().is_some() && full {
            return Err(e);
        }

        self.bytes += bytes;
        self.events.push_back(e);
        Ok(())
    }

    /// The first one.
    pub fn pop(&mut self) -> Option<E> {
        let e = self.events.pop_front()?;
        self.bytes -= bytes_of(&e);
        Some(e)
    }

    /// Puts back what [`Deferred::pop`] took.
    pub fn put_back(&mut self, e: E) {
        self.bytes += bytes_of(&e);
        self.events.push_front(e);
    }

    /// How many.
    pub fn len(&self) -> usize {
        self.events.len()
    }

    /// True when nothing waits.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Forgets all but these.
    pub fn retain(&mut self, stays: impl FnMut(&E) -> bool) {
        self.events.retain(stays);
        self.bytes = self.events.iter().map(bytes_of).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    enum Event {
        Request(usize),
        Own,
    }

    impl Waits for Event {
        fn request_bytes(&self) -> Option<usize> {
            match self {
                Event::Request(bytes) => Some(*bytes),
                Event::Own => None,
            }
        }
    }

    #[test]
    fn holds_no_more_than_its_bounds() {
        let mut d = Deferred::default();
        for _ in 0..10 {
            assert!(d.push(Event::Request(10 << 20)).is_ok());
        }
        assert!(d.push(Event::Request(1)).is_err(), "too many bytes");
        assert!(d.push(Event::Own).is_ok(), "the machine's own find room");

        let first = d.pop().unwrap();
        assert!(d.push(Event::Request(10 << 20)).is_ok());
        assert!(d.push(Event::Request(1)).is_err());

        d.put_back(first);
        assert_eq!((d.len(), d.bytes), (12, 110 << 20));
        d.retain(|e| matches!(e, Event::Own));
        assert_eq!((d.len(), d.bytes), (1, 0));
        while d.pop().is_some() {}

        for _ in 0..COUNT_MAX {
            assert!(d.push(Event::Request(0)).is_ok());
        }
        assert!(d.push(Event::Request(0)).is_err(), "too many");
        assert!(d.push(Event::Own).is_ok());
    }
}
