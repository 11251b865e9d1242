//! The cluster log: a bounded, replicated list of entries that `ceph log last` and `ceph -w` show.

use replica::{Batch, PendingChanges, Stored, Table, num_key};
use types::bounds::cut;
use types::logentry::{LogEntry, LogPrio};

/// Entries kept.
const ENTRIES_MAX: u64 = 1000;
/// Longest text kept of one entry.
const TEXT_MAX: usize = 16 << 10;
/// Longest name of a channel.
const CHANNEL_MAX: usize = 64;

/// The committed entries.
pub struct State {
    /// By number.
    pub entries: Table<LogEntry>,
}

impl State {
    /// From the store.
    pub fn load(stored: &mut Stored) -> State {
        State { entries: Table::take("logm/", stored) }
    }

    /// Takes over a committed batch.
    pub fn commit(&mut self, batch: &Batch) {
        self.entries.commit(batch);
    }

    /// The next state: this one with the pending changes of `work`.
    pub fn pending_log<'a>(&'a self, work: &'a mut Work) -> Pending<'a> {
        let entries = replica::PendingTable::new(&self.entries, &mut work.entries);
        Pending { entries, next: &mut work.next, oldest: &mut work.oldest }
    }

    /// Key of the newest committed entry; empty when there is none.
    pub fn newest(&self) -> String {
        self.entries.iter().next_back().map(|(k, _)| k.clone()).unwrap_or_default()
    }

    /// The committed entries behind that key, oldest first.
    pub fn since(&self, key: &str) -> Vec<LogEntry> {
        let mut new: Vec<LogEntry> =
            self.entries.iter().rev().take_while(|(k, _)| k.as_str() > key).map(|(_, e)| e.clone()).collect();
        new.reverse();
        new
    }

    /// The newest `num` entries at or above `level` in `channel` (`*` for any), oldest first.
    pub fn last(&self, num: usize, level: LogPrio, channel: &str) -> Vec<&LogEntry> {
        let mut v: Vec<&LogEntry> = self
            .entries
            .iter()
            .rev()
            .map(|(_, e)| e)
            .filter(|e| e.prio.0 >= level.0 && (channel == "*" || channel.is_empty() || e.channel == channel))
            .take(num)
            .collect();
        v.reverse();
        v
    }
}

/// `debug`, `info`, `sec`, `warn`, `error`.
pub fn parse_level(s: &str) -> Option<LogPrio> {
    Some(match s {
        "debug" => LogPrio::DEBUG,
        "info" => LogPrio::INFO,
        "sec" => LogPrio::SEC,
        "warn" | "warning" => LogPrio::WARN,
        "error" | "err" => LogPrio::ERROR,
        _ => return None,
    })
}

/// One line as `log last` prints it.
pub fn line(e: &LogEntry) -> String {
    format!("{} {} ({}) {} : {} {} {}\n", e.stamp, e.name, e.rank, e.seq, e.channel, e.prio.tag(), e.msg)
}

/// The leader's: entries that no commit holds yet.
pub struct Work {
    entries: PendingChanges<LogEntry>,
    next: u64,
    oldest: u64,
}

impl Work {
    /// Nothing pending.
    pub fn new(is: &State) -> Work {
        let number = |k: &String| k.parse().ok();
        let next = is.entries.iter().next_back().and_then(|(k, _)| number(k)).map_or(1, |n: u64| n + 1);
        let oldest = is.entries.iter().next().and_then(|(k, _)| number(k)).unwrap_or(next);
        Work { entries: PendingChanges::default(), next, oldest }
    }

    /// True when something is pending.
    pub fn is_dirty(&self) -> bool {
        !self.entries.is_empty()
    }
}

/// The log as it will be after the next commit, to add to.
pub struct Pending<'a> {
    entries: replica::PendingTable<'a, LogEntry>,
    next: &'a mut u64,
    oldest: &'a mut u64,
}

impl Pending<'_> {
    /// Adds an entry.
    pub fn add(&mut self, mut e: LogEntry) {
        cut(&mut e.msg, TEXT_MAX);
        cut(&mut e.channel, CHANNEL_MAX);
        self.entries.set(num_key("", *self.next), e);
        *self.next += 1;
        while *self.next - *self.oldest > ENTRIES_MAX {
            self.entries.remove(&num_key("", *self.oldest));
            *self.oldest += 1;
        }
    }

    /// Moves what is pending into `batch`.
    pub fn encode_log(&mut self, batch: &mut Batch) {
        self.entries.encode_pending(batch);
    }
}
