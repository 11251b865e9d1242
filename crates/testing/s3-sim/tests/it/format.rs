//! The stored format: pools that this release has written, as `golden/format-1.txt` has them, still open.
//!
//! `LOLIGO_RECORD=1` writes that file. A released one never changes; a later format gets a file of its own.

use crate::rig::{Rig, element, request, text};
use bytes::Bytes;
use rados_core::op::{self, Pairs};
use rados_core::{Ask, Object, Op};
use s3_sim::{DATA_POOL, INDEX_POOL};
use types::PoolId;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/format-1.txt");

/// An object's data, xattrs, omap header and omap.
type Whole = (Bytes, (Pairs, (Bytes, Pairs)));

fn record() {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", true), "");
    rig.ok(
        request("PUT /bucket/small")
            .with("x-amz-meta-color", "red")
            .with("x-amz-checksum-algorithm", "CRC32"),
        "old",
    );

    rig.ok(request("DELETE /bucket/small"), "");
    rig.ok(
        request("PUT /bucket/sealed")
            .with("x-amz-server-side-encryption", "AES256")
            .with("x-amz-object-lock-legal-hold", "ON"),
        "s".repeat(1100),
    );

    let upload = element(&rig.ok(request("POST /bucket/parts?uploads"), ""), "UploadId");
    let etag = rig
        .ok(request(&format!("PUT /bucket/parts?uploadId={upload}&partNumber=7")), "part")
        .header("etag")
        .unwrap()
        .to_owned();

    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>7</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    rig.ok(request(&format!("POST /bucket/parts?uploadId={upload}")), parts);
    rig.ok(request("PUT /bucket/copy").with("x-amz-copy-source", "bucket/parts"), "");
    rig.ok(request("POST /bucket/open?uploads"), "");

    let mut lines = String::new();
    for (pool, name) in [INDEX_POOL, DATA_POOL]
        .into_iter()
        .flat_map(|pool| rig.world.objects(pool).into_iter().map(move |name| (pool, name)))
    {
        let op = Op::read().read_at(0, 0).get_xattrs().omap_get_header().omap_get(b"", b"", 100);
        let all = rig.world.serve(&Ask::new(Object::new(pool, name.clone()), op.flags, op.ops));
        let whole: Whole = (
            all.output(0),
            (op::pairs(&all.output(1)).unwrap(), (all.output(2), op::omap_pairs(&all.output(3)).unwrap().0)),
        );
        let hex: String =
            denc::to_bytes(&whole, denc::Features(0)).iter().map(|byte| format!("{byte:02x}")).collect();
        lines += &format!("{} {name} {hex}\n", pool.0);
    }

    std::fs::write(FILE, lines).unwrap();
}

#[test]
fn the_first_format_opens_whole() {
    if std::env::var_os("LOLIGO_RECORD").is_some() {
        record();
    }

    let rig = Rig::new();
    for line in std::fs::read_to_string(FILE).unwrap().lines() {
        let [pool, name, hex] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let bytes: Bytes =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
        let (data, (xattrs, (header, omap))): Whole = denc::from_bytes(&bytes).unwrap();
        let op = Op::write().write_full(data).omap_clear().omap_set_header(header).omap_set(&omap);
        let op = xattrs.iter().fold(op, |op, (name, value)| op.set_xattr(name, value));
        rig.world.serve(&Ask::new(
            Object::new(PoolId(pool.parse().unwrap()), name.to_owned()),
            op.flags,
            op.ops,
        ));
    }

    let get = |target: &str| rig.ok(request(&format!("GET /bucket{target}")), "");
    assert_eq!(
        ["/sealed", "/parts", "/copy"].map(|key| text(&get(key))),
        ["s".repeat(1100), "part".into(), "part".into()]
    );

    assert_eq!(
        (element(&get("/sealed?legal-hold"), "Status"), element(&get("?uploads"), "Key")),
        ("ON".into(), "open".into())
    );

    let marker = element(&get("?versions&prefix=small"), "VersionId");
    rig.ok(request(&format!("DELETE /bucket/small?versionId={marker}")), "");
    assert_eq!((text(&get("/small")), get("/small").header("x-amz-meta-color")), ("old".into(), Some("red")));

    let store = rig.store.clone();
    let report = rig.world.block_on(async move { store.check(false, &|_| {}).await }).unwrap();
    assert_eq!((report.objects, report.damage, report.orphans), (4, vec![], vec![]));
}
