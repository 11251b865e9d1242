//! A rank with scripted clients, over RADOS in memory.

mod caps;
mod data;
mod failover;
mod history;
mod lab;
mod late_flushes;
mod lock_grace;
mod locks;
mod lost_creates;
mod names;
mod outages;
mod paths;
mod quiesce;
mod random;
mod rights;
mod sessions;
mod snap_acks;
mod snapdiff;
mod snapshots;
mod xattrs;
