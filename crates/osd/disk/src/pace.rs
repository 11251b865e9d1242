//! [`Pace`]: who writes a journal record, the store's own thread or the journal's, and when a checkpoint
//! may go on.
//!
//! Handing a record to the journal's thread and its end back are four switches and two wake-ups: on a fast
//! device that costs more than the write. So a short record for a device that has been fast is written by
//! whoever queued it. On a slow device, after a write that took long, and when many transactions wait (the
//! store's thread is busy then, and the hand-over is shared by many) the journal's thread does it.
//!
//! So it does while clients' reads arrive during records, since those would wait too. Only a record of the
//! journal's thread can show that, so while clients read, one in a few is handed over as a probe. A single
//! client that reads and writes in turn thus keeps most of its speed.
//!
//! While clients write, a slice of a checkpoint runs right behind the replies of a commit. The next request
//! is farthest away then.

use std::time::{Duration, Instant};
use store_core::{Dev, IoBatch, IoStep, Urgency};

/// Records of at most this size.
const BYTES_MAX: u64 = 128 << 10;
/// A device is fast when its records take no longer than this on average.
const FAST: Duration = Duration::from_millis(1);
/// A write that takes longer than this makes the next ones the journal thread's.
const LONG: Duration = Duration::from_millis(20);
/// So many of them.
const REST: u32 = 128;
/// So many records are the journal thread's after a read has arrived during one.
const REST_AFTER_OVERLAP: u32 = 32;
/// Records from one probe to the next.
const PROBE_INTERVAL: u32 = 16;
/// Records whose time is known before the first is written here.
const KNOWN_MIN: u32 = 16;

/// So long after a record, clients are taken to be writing.
const BUSY: Duration = Duration::from_millis(20);

/// What is known of the journal's speed.
#[derive(Debug, Default)]
pub struct Pace {
    /// Mean of the last few records.
    mean: Duration,
    known: u32,
    rest: u32,
    until_probe: u32,
    /// The journal's thread has a record.
    is_handed_over: bool,
    last_record: Option<Instant>,
    /// A commit was reported, and neither a record nor background work has followed.
    is_lull: bool,
}

impl Pace {
    /// A record was written.
    pub fn note(&mut self, took: Duration) {
        self.mean = if self.known == 0 { took } else { (self.mean * 15 + took) / 16 };
        self.known = self.known.saturating_add(1);
        self.rest = if took > LONG { REST } else { self.rest.saturating_sub(1) };
        self.until_probe = self.until_probe.saturating_sub(1);
        self.is_handed_over = false;
        self.last_record = Some(Instant::now());
        self.is_lull = false;
    }

    pub fn note_hand_over(&mut self) {
        self.is_handed_over = true;
    }

    /// A client's read was answered.
    pub fn note_read(&mut self) {
        if self.is_handed_over {
            self.rest = self.rest.max(REST_AFTER_OVERLAP);
        } else if self.until_probe == 0 {
            self.rest = self.rest.max(1);
            self.until_probe = PROBE_INTERVAL;
        }
    }

    /// Transactions were reported as durable.
    pub fn committed(&mut self) {
        self.is_lull = true;
    }

    /// True when background work should run now.
    pub fn admit_background(&mut self, now: Instant, urgency: Urgency) -> bool {
        let is_lull = std::mem::take(&mut self.is_lull);
        let is_idle = self.last_record.is_none_or(|at| now.duration_since(at) > BUSY);
        is_idle || urgency == Urgency::Behind || (urgency == Urgency::Due && is_lull)
    }

    /// True when the store's thread should write this batch itself.
    pub fn is_inline(&self, batch: &IoBatch) -> bool {
        let short = |s: &IoStep| match s {
            IoStep::Write { dev: Dev::Journal, .. } | IoStep::Sync { dev: Dev::Journal } => true,
            IoStep::Write { .. } | IoStep::Sync { .. } | IoStep::Discard { .. } => false,
        };
        self.known >= KNOWN_MIN
            && self.rest == 0
            && self.mean <= FAST
            && batch.bytes() <= BYTES_MAX
            && batch.steps.iter().all(short)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use store_core::Lane;

    fn record(dev: Dev, bytes: usize) -> IoBatch {
        let bufs = vec![Bytes::from(vec![0; bytes])];
        let steps = vec![IoStep::Write { dev, off: 0, bufs, read_soon: false }, IoStep::Sync { dev }];
        IoBatch::new(1, Lane::Commit, steps)
    }

    #[test]
    fn short_records_of_a_fast_journal_are_written_here() {
        let mut p = Pace::default();
        let short = record(Dev::Journal, 4096);
        assert!(!p.is_inline(&short), "nothing is known yet");

        (0..KNOWN_MIN).for_each(|_| p.note(Duration::from_micros(150)));
        assert!(p.is_inline(&short));
        assert!(!p.is_inline(&record(Dev::Journal, 1 << 20)));
        assert!(!p.is_inline(&record(Dev::Data, 4096)), "data first: that takes long");
    }

    /// Of 160 records with a read before each, those that the journal's thread writes.
    fn hand_overs(reads_overlap: bool) -> usize {
        let mut p = Pace::default();
        (0..KNOWN_MIN).for_each(|_| p.note(FAST));

        let mut count = 0;
        for _ in 0..160 {
            p.note_read();
            if !p.is_inline(&record(Dev::Journal, 4096)) {
                count += 1;
                p.note_hand_over();
                if reads_overlap {
                    p.note_read();
                }
            }
            p.note(FAST);
        }
        count
    }

    #[test]
    fn the_journals_thread_writes_while_reads_arrive_during_records() {
        assert_eq!([hand_overs(true), hand_overs(false)], [160, 10]);
    }

    #[test]
    fn while_clients_write_a_checkpoint_that_has_time_gets_one_slice_behind_a_commit() {
        let mut p = Pace::default();
        let now = Instant::now();
        assert!(p.admit_background(now, Urgency::Ahead), "nobody writes");

        p.note(FAST);
        assert_eq!([Urgency::Due, Urgency::Behind].map(|u| p.admit_background(now, u)), [false, true]);
        p.committed();
        assert_eq!([Urgency::Due; 2].map(|u| p.admit_background(now, u)), [true, false]);

        p.committed();
        assert!(!p.admit_background(now, Urgency::Ahead));
        assert!(p.admit_background(Instant::now() + 2 * BUSY, Urgency::Ahead));
    }

    #[test]
    fn a_slow_journal_keeps_its_thread_and_a_slow_moment_gives_it_back_for_a_while() {
        let short = record(Dev::Journal, 4096);
        let mut p = Pace::default();
        (0..1000).for_each(|_| p.note(Duration::from_millis(8)));
        assert!(!p.is_inline(&short));

        let mut p = Pace::default();
        (0..100).for_each(|_| p.note(Duration::from_micros(100)));
        p.note(Duration::from_millis(50));
        for _ in 0..REST {
            assert!(!p.is_inline(&short));
            p.note(Duration::from_micros(100));
        }
        assert!(p.is_inline(&short));
    }
}
