//! What the web page knows of a Ceph cluster, loligo's or stock's, and of the servers' disks in it.
//!
//! Ring 3. An [`Observer`] only reads, by commands that `mon 'profile rbd'` allows. All viewers share its
//! cache, and none waits for a cluster longer than a second. [`Impact`] leads from an OSD to servers, by the
//! [`Footprint`]s of their images. Not here, on purpose: HTML, and who may look.

pub mod cache;
mod ceph;
pub mod footprint;
pub mod history;
mod impact;
mod observer;
mod pgs;
pub mod reports;

pub use ceph::{Ceph, Error, Pending, command};
pub use footprint::{Footprint, Layer};
pub use history::{HISTORY_SPAN, SAMPLE_INTERVAL, Sample};
pub use impact::{Disk, Impact, Scan, Server, Servers, Touched};
pub use observer::{Channel, Observer};
pub use pgs::{Condition, Pg, PgSet, PgTable};
