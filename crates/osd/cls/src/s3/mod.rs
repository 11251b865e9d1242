//! Class `s3`, which is our own: a shard of the S3 gateway's index, and the holders of shared data.
//!
//! It knows nothing of S3. A shard is an ordered map with guarded transactions, counters and a range of
//! names; gateways decide all else (`docs/design/formats/s3.md`).

mod holders;
#[macro_use]
mod records;
mod scan;
mod shard;

pub use holders::{HOLDERS, WRITER};
pub use records::{
    Change, Commit, Committed, Counters, Detail, END, Expect, Found, Import, Layout, Read, Reply, Require,
    Reshape, Row, Scan, Split, decode, encode, key, table,
};
pub use shard::LAYOUT;

use crate::{Class, Method};

pub const CLASS: Class = Class {
    name: "s3",
    methods: &[
        Method::r("read", scan::read),
        Method::rw("commit", shard::commit),
        Method::rw("import", shard::import),
        Method::rw("reshape", shard::reshape),
        Method::r("now", holders::now),
        Method::w("before", holders::before),
        Method::rw("hold", holders::hold),
        Method::rw("release", holders::release),
    ],
};
