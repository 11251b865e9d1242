//! The events on a run's agenda.

use crate::monitors::state::MonitorEv;
use crate::net::Sid;
use objstore::CommitToken;

/// What happens.
#[derive(Debug)]
pub enum Ev {
    /// A session's handshake ends.
    Handshake(Sid),
    /// The first message of a direction arrives.
    Arrive(Sid, usize),
    /// An end learns that its session is over.
    EndOf(Sid, usize),
    /// A lossy session breaks.
    Break(Sid),
    /// An OSD's timer.
    OsdTick(usize, u32),
    /// A step of disk work ends.
    OsdIo(usize, u32, usize),
    /// A read of an OSD's disk ends.
    OsdRead(usize, u32, store_core::ReadRequest),
    /// A worker of an OSD has compressed a write.
    OsdCompressed(usize, u32, store_core::CompressionDone),
    /// An OSD's process starts.
    OsdStart(usize),
    /// An OSD opens its session with the monitor.
    OsdMonLink(usize, u32),
    /// An OSD opens its session with the manager.
    OsdMgrLink(usize, u32),
    /// Injected: transactions are reported durable early.
    OsdEarly(usize, u32, Vec<CommitToken>),
    /// An OSD has a new cluster address.
    OsdRebound(usize, u32, types::EntityAddr),
    /// The monitor's timer.
    MonTick(u32),
    /// A proposal has become durable.
    MonCommit(u32, u64),
    /// The monitor's process starts.
    MonStart,
    /// Something happens among three monitors.
    Monitors(MonitorEv),
    /// A client opens its session with the monitor.
    ClientMonLink(usize),
    /// A client's timer.
    ClientTick(usize),
    /// A client makes its next request.
    ClientNext(usize),
    /// The operator changes a pool's number of PGs.
    Resize,
    /// The next fault.
    Fault,
    /// OSDs lose power.
    Ambush(Vec<usize>),
    /// A fault ends.
    Heal(crate::nemesis::Heal),
}
