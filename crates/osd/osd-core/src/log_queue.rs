//! [`LogQueue`]: lines for the cluster log, kept until a monitor has acknowledged them.

use std::collections::VecDeque;
use std::time::Duration;
use types::logentry::LogEntry;

/// Lines that wait at most. Later ones are in the daemon's own log alone.
const WAITING_MAX: usize = 1000;
const BATCH_MAX: usize = 200;
/// A batch without an acknowledgement is sent again after this.
const RESEND: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct LogQueue {
    waiting: VecDeque<LogEntry>,
    last_seq: u64,
    /// When the batch in flight was sent.
    sent: Option<Duration>,
}

impl LogQueue {
    pub fn push(&mut self, entry: LogEntry) {
        if self.waiting.len() < WAITING_MAX {
            self.last_seq += 1;
            self.waiting.push_back(LogEntry { seq: self.last_seq, ..entry });
        }
    }

    pub fn next_batch(&mut self, mono: Duration) -> Option<Vec<LogEntry>> {
        if self.waiting.is_empty() || self.sent.is_some_and(|at| mono < at + RESEND) {
            return None;
        }
        self.sent = Some(mono);
        Some(self.waiting.iter().take(BATCH_MAX).cloned().collect())
    }

    pub fn acknowledged(&mut self, last: u64) {
        self.waiting.retain(|entry| entry.seq > last);
        self.sent = None;
    }

    /// A new session with a monitor: the batch in flight may be lost.
    pub fn reconnected(&mut self) {
        self.sent = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_sent_in_batches_until_they_are_acknowledged() {
        let mut log = LogQueue::default();
        (0..WAITING_MAX + 5).for_each(|_| log.push(LogEntry::default()));
        let next = |log: &mut LogQueue, mono| log.next_batch(mono).map(|batch| (batch[0].seq, batch.len()));
        assert_eq!(next(&mut log, Duration::ZERO), Some((1, BATCH_MAX)));
        assert_eq!(next(&mut log, Duration::ZERO), None);

        log.reconnected();
        assert_eq!(next(&mut log, Duration::ZERO), Some((1, BATCH_MAX)));
        assert_eq!(next(&mut log, RESEND), Some((1, BATCH_MAX)));
        log.acknowledged(990);
        assert_eq!(next(&mut log, RESEND), Some((991, 10)));
    }
}
