//! What `bench` leaves in a pool: the names of its objects, and notes on the last run ([`Last`]).

use denc::{Decoder, Encoder, Features};
use rados::{Cluster, Errno, Pool};

/// Where a run leaves its notes, unless `--run-name` says otherwise.
pub const LAST_RUN: &str = "benchmark_last_metadata";
/// All names of objects begin so.
pub const PREFIX: &str = "benchmark_data";

/// This machine, in the names of objects.
pub fn host() -> String {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    // (Stock keeps so much of it.)
    name.chars().take(29).collect()
}

/// An object of the run of a process.
pub fn object_name(pid: u32, n: u64) -> String {
    format!("{PREFIX}_{}_{pid}_object{n}", host())
}

/// What is known of a run that wrote.
pub struct Last {
    pub object_size: u64,
    pub op_size: u64,
    pub ops: u32,
    pub pid: u32,
}

impl Last {
    pub async fn read(pool: &Pool<Cluster>, name: &str) -> Result<Last, Errno> {
        let notes = pool.read(name.to_owned(), 0, 24).await?;
        if notes.is_empty() {
            return Err(Errno::ENOENT);
        }

        let read = || {
            let mut d = Decoder::new(&notes);
            let object_size = d.u64()?;
            let ops = d.u32()?;
            let pid = d.u32()?;
            let op_size = if d.is_empty() { object_size } else { d.u64()? };
            Ok(Last { object_size, op_size, ops, pid })
        };
        read().map_err(|_: denc::DencError| Errno::EIO)
    }

    pub async fn write(&self, pool: &Pool<Cluster>, name: &str) -> Result<(), Errno> {
        let mut e = Encoder::new(Features::ALL);
        e.u64(self.object_size);
        e.u32(self.ops);
        e.u32(self.pid);
        e.u64(self.op_size);
        pool.write_full(name.to_owned(), e.finish()).await
    }

    /// Number of its objects.
    pub fn objects(&self) -> u64 {
        u64::from(self.ops).div_ceil(per_object(self.object_size, self.op_size))
    }
}

/// Operations that one object takes.
pub fn per_object(object_size: u64, op_size: u64) -> u64 {
    object_size.checked_div(op_size).unwrap_or(1).max(1)
}
