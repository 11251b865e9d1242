//! What a run is told before it begins.

/// How a run is made.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Print every event.
    pub trace: bool,
    /// Keep the last events for a report.
    pub keep: bool,
    /// A bug put in on purpose.
    pub inject: Option<Inject>,
    /// PGs split and merge in every run.
    pub resize: bool,
    /// Every run ends with an OSD that returns across a gap in the maps.
    pub long_absence: bool,
    /// Every run begins at format level 1.
    pub upgrade: bool,
    /// The pools are erasure coded.
    pub erasure: bool,
    /// On small disks, a client deletes thousands of absent objects after the faults.
    pub thin_image: bool,
    /// Faults last, an operator acts meanwhile, and bounds are small ([`crate::cruel`]).
    pub cruel: bool,
    /// With `cruel`: every run has three monitors ([`crate::monitors`]).
    pub three_monitors: bool,
    /// Hosts fail in whole or in part, and requests have a deadline ([`crate::outages`]).
    pub outages: bool,
    /// With `outages`: an OSD limps in their place.
    pub limping: bool,
    /// No faults at all.
    pub healthy: bool,
    /// Only this kind of fault.
    pub only: Option<crate::nemesis::Kind>,
}

/// Bugs to put in on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inject {
    /// The shell reports transactions durable before the disk has synced them.
    AckBeforeSync,
    /// A split forgets which requests were answered, and what they changed.
    SplitForgetsRequests,
    /// A split forgets which objects a copy lacks.
    SplitForgetsMissing,
    /// A merge forgets which requests were answered.
    MergeForgetsRequests,
    /// A merge takes copies for whole that missed changes.
    MergeTrustsOldCopy,
    /// Primaries answer clients without leases.
    ServeWithoutLease,
    /// Scrubs judge objects that changed while they were read.
    ScrubIgnoresWrites,
    /// Repairs replace only the primary's copy.
    RepairSkipsMembers,
    /// New primaries do not wait until the leases of older ones have ended.
    NoWaitForLeases,
    /// Replicas show clients changes that some member may not have.
    ReplicaShowsUncommitted,
    /// Replicas answer clients without leases.
    ReplicaWithoutLease,
    /// New primaries wait for older primaries' leases, but not for those of replicas.
    NoWaitForReplicas,
    /// Primaries recover without waiting for their reservations.
    IgnoreReservations,
    /// A member keeps its slot for the primary when the interval ends.
    LeakReservation,
    /// An operation overtakes one of its object that waits for the disk.
    OvertakeFetch,
    /// A read of the fast path overtakes the writes that wait for its object.
    FastReadPassesQueue,
    /// Logs grow although their OSD is full.
    LogsIgnoreSpace,
    /// A bug of erasure coded pools. The run has such pools.
    Shards(pg::Planted),
    /// A partial recovery leaves out a range that has changed.
    Ranges(pg::Planted),
    /// A safeguard of the OSDs is left out. Only cruel runs or outages find that.
    Safeguard(pg::Planted),
    /// An OSD trusts a store, a map or its own id. Only cruel runs find that.
    Identity(osd_core::config::Planted),
    /// A safeguard of the monitor is left out.
    Mon(mon_core::Planted),
    /// A bug of the store.
    Store(store_core::Planted),
}

impl Inject {
    /// All of them, by name.
    pub const ALL: [(&'static str, Inject); 43] = [
        ("ack-before-sync", Inject::AckBeforeSync),
        ("split-forgets-requests", Inject::SplitForgetsRequests),
        ("split-forgets-missing", Inject::SplitForgetsMissing),
        ("merge-forgets-requests", Inject::MergeForgetsRequests),
        ("merge-trusts-old-copy", Inject::MergeTrustsOldCopy),
        ("serve-without-lease", Inject::ServeWithoutLease),
        ("repair-skips-members", Inject::RepairSkipsMembers),
        ("scrub-ignores-writes", Inject::ScrubIgnoresWrites),
        ("no-wait-for-leases", Inject::NoWaitForLeases),
        ("replica-shows-uncommitted", Inject::ReplicaShowsUncommitted),
        ("replica-without-lease", Inject::ReplicaWithoutLease),
        ("no-wait-for-replicas", Inject::NoWaitForReplicas),
        ("ignore-reservations", Inject::IgnoreReservations),
        ("leak-reservation", Inject::LeakReservation),
        ("overtake-fetch", Inject::OvertakeFetch),
        ("fast-read-passes-queue", Inject::FastReadPassesQueue),
        ("logs-ignore-space", Inject::LogsIgnoreSpace),
        ("ranges-forget-truncation", Inject::Ranges(pg::Planted::RangesForgetTruncation)),
        ("ranges-of-newest-entry", Inject::Ranges(pg::Planted::RangesOfNewestEntry)),
        ("no-undo", Inject::Shards(pg::Planted::NoUndo)),
        ("undo-dropped-early", Inject::Shards(pg::Planted::UndoDroppedEarly)),
        ("undo-forgets-data", Inject::Shards(pg::Planted::UndoForgetsData)),
        ("longest-shard-log-wins", Inject::Shards(pg::Planted::LongestShardLogWins)),
        ("delta-forgets-old-data", Inject::Shards(pg::Planted::DeltaForgetsOldData)),
        ("peered-counts-as-started", Inject::Safeguard(pg::Planted::PeeredCountsAsStarted)),
        ("lost-osd-vouches", Inject::Safeguard(pg::Planted::LostOsdVouches)),
        ("new-disk-vouches", Inject::Safeguard(pg::Planted::NewDiskVouches)),
        ("old-disk-vouches", Inject::Safeguard(pg::Planted::OldDiskVouches)),
        ("gap-counts-as-idle", Inject::Safeguard(pg::Planted::GapCountsAsIdle)),
        ("skips-kept-maps", Inject::Safeguard(pg::Planted::SkipsKeptMaps)),
        ("purges-while-unfound", Inject::Safeguard(pg::Planted::PurgesWhileUnfound)),
        ("waits-for-dead-stand-in", Inject::Safeguard(pg::Planted::WaitsForDeadStandIn)),
        ("drops-held-messages", Inject::Safeguard(pg::Planted::DropsHeldMessages)),
        ("shortest-shard-log-wins", Inject::Safeguard(pg::Planted::ShortestShardLogWins)),
        ("lease-outlasts-detector", Inject::Safeguard(pg::Planted::LeaseOutlastsDetector)),
        ("trusts-any-store", Inject::Identity(osd_core::config::Planted::TrustsAnyStore)),
        ("ignores-map-crc", Inject::Identity(osd_core::config::Planted::IgnoresMapCrc)),
        ("displaces-living-osd", Inject::Identity(osd_core::config::Planted::DisplacesLivingOsd)),
        ("trim-without-primary", Inject::Mon(mon_core::Planted::TrimWithoutPrimary)),
        ("limp-ignores-place", Inject::Mon(mon_core::Planted::LimpIgnoresPlace)),
        ("overwrite-shared-unit", Inject::Store(store_core::Planted::OverwriteSharedUnit)),
        ("stale-space-map", Inject::Store(store_core::Planted::StaleSpaceMap)),
        ("lose-references", Inject::Store(store_core::Planted::LoseReferences)),
    ];
}
