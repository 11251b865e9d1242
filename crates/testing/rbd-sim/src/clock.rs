//! Times, in nanoseconds.

pub(crate) const MS: u64 = 1_000_000;
pub(crate) const SECOND: u64 = 1000 * MS;
/// No message is on its way for longer, unless its link is cut.
pub(crate) const LATENCY_MAX: u64 = 60 * MS;
/// The longest `osd_client_watch_timeout`. It outlasts all notifies of a snapshot.
pub(crate) const WATCH_TIMEOUT_MAX: u64 = 70 * SECOND;
