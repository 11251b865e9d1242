//! [`Bug`]: the faults that the simulation plants on purpose.

/// A mistake that the simulation must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A commit does not check what it has read.
    Unguarded,
    /// A split copies only current versions.
    SplitDropsVersions,
    /// A listing ends with its first shard.
    ListingStops,
    /// A copy does not hold the data that it shares.
    CopyHoldsNothing,
    /// A chunk is written whenever it arrives.
    NoDeadline,
    /// Lifecycle rules remove locked versions.
    LifecycleIgnoresLocks,
    /// A bucket's deletion seals no shard.
    NoSeal,
    /// An event is only in its gateway's memory until it is queued.
    NoOutbox,
    /// An event is queued before its change is committed.
    EventBeforeCommit,
    /// A split does not copy events.
    SplitDropsEvents,
    /// A message that its webhook has refused is dropped.
    NoRetry,
    /// A download does not pin its version.
    NoPin,
    /// Leases and garbage go by the gateway's clock.
    OwnClock,
    /// A commit whose resend is refused counts as not done.
    TrustsRefusal,
    /// A change of the registry leaves no receipt.
    NoReceipt,
    /// An upload goes on under a collected lease that a resend has brought back.
    RevivedLease,
    /// A removal leaves no mark, so a resend can bring its version back.
    NoRemovalMark,
    /// A lease is collected whatever the clocks of its chunks' OSDs say.
    OneClock,
    /// A collector waits for the data pool without a limit.
    EndlessWait,
}
