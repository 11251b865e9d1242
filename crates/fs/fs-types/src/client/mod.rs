//! The messages between an MDS and its clients (`messages/MClient*.h`), in both directions.
//!
//! The id of a request or a flush travels in the header, as `tid`. Clients' metrics are not decoded.

mod caps;
mod filelock;
mod op;
mod reconnect;
mod reply;
mod request;
mod session;
mod snap;

pub use caps::{
    CapMessageFlags, CapOp, CapPeer, CapRelease, LeaseAction, MClientCapRelease, MClientCaps, MClientLease,
    MClientQuota,
};
pub use filelock::{FileLock, FileLockArgs, LockRule, LockType};
pub use op::{
    LookupInoArgs, MknodArgs, Op, OpenArgs, OpenFlags, ReaddirArgs, ReaddirFlags, SetattrArgs, SetattrMask,
    SetxattrArgs, SnapdiffArgs, XattrFlags,
};
pub use reconnect::{CapReconnect, MClientReconnect, RealmReconnect};
pub use reply::{
    CapGrant, CapGrantFlags, Created, DentryTrace, DirEntry, DirStat, InodeStat, Lease, LeaseMask, Listing,
    ListingFlags, ListingWriter, MClientReply, Trace, VxattrValue, reply_features,
};
pub use request::{FilePath, MClientRequest, Release, RequestFlags, SnapPayload};
pub use session::{
    CapAuth, CapMatch, ClientMetadata, MClientReclaim, MClientReclaimReply, MClientSession, MetricSpec,
    ReclaimFlags, SessionFlags, SessionOp, feature,
};
pub use snap::{MClientSnap, RealmInfo, SnapOp, decode_snap_trace, encode_new_snap_trace, encode_snap_trace};
