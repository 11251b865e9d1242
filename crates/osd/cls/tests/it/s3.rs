//! Calls of class `s3` that no gateway sends. The simulation of S3 has those that gateways do send.

use cls::mem::{Content, MemObject};
use cls::s3::{END, LAYOUT, Layout, Read, Scan, encode};

#[test]
fn a_read_has_few_scans() {
    let layout = encode(&Layout { high: END, ..Layout::default() });
    let content = Content { xattrs: [(LAYOUT.into(), layout)].into(), ..Content::default() };
    let mut shard = MemObject { content: Some(content), ..MemObject::default() };
    let read = |count| encode(&Read { scans: vec![Scan::default(); count], ..Read::default() });
    assert_eq!([8, 100_000].map(|count| shard.run("s3", "read", &read(count)).is_ok()), [true, false]);
}
