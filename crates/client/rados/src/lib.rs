//! A client for Ceph clusters, stock's or ours: objects, pools, monitors.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = rados::Cluster::connect(rados::Conf::usual()?).await?;
//! let pool = cluster.pool("rbd").await?;
//! pool.write_full("greeting", "hello".into()).await?;
//! assert_eq!(pool.read("greeting", 0, 0).await?, "hello");
//! # Ok(()) }
//! ```
//!
//! Ring 3. `rados-core` decides where requests go and when they are sent again. Here are the sockets and the
//! clock round it: [`Local`] on the caller's thread, and [`Cluster`], which any thread can use with any async
//! runtime.

#![warn(missing_docs)]

mod admin;
mod cluster;
mod conf;
mod local;
mod resident;
mod show;
mod teller;

pub use cluster::Cluster;
pub use conf::{Conf, ConfError, take_options};
pub use local::{ConnectError, FsEvent, Local};
pub use messages::OsdFlags;
pub use rados_core::{
    Answer, Ask, AskId, Cursor, Host, Object, Op, Pool, Rados, WatchEvent, Watched, fence, lock, monitors,
    op, pool,
};
pub use resident::Resident;
pub use types::Errno;
