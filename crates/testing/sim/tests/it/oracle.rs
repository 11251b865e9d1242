//! Histories that the oracle accepts and refuses.

use bytes::Bytes;
use sim::model::{Act, ReadResult, WriteReq};
use sim::oracle::{Oracle, ReadAnswer};
use std::collections::BTreeMap;
use std::rc::Rc;

fn full(text: &'static str) -> Rc<WriteReq> {
    Rc::new(WriteReq {
        acts: vec![Act::WriteFull(Bytes::from_static(text.as_bytes()))],
        snap_seq: 0,
        snaps: vec![],
    })
}

fn saw(text: &'static str) -> ReadAnswer {
    Ok(ReadResult {
        range: (0, 0),
        size: Some(text.len() as u64),
        data: Bytes::from_static(text.as_bytes()),
        xattrs: BTreeMap::new(),
        omap: BTreeMap::new(),
    })
}

#[test]
fn a_lost_write_and_a_stale_read_are_seen() {
    let mut o = Oracle::default();
    o.begin_write("x", 1, full("a"));
    o.answer_write("x", 1, 0).unwrap();
    o.begin_read("x", 2, None);
    assert!(o.clone().answer_read("x", 2, &Err(-2)).is_err(), "lost");
    o.begin_write("x", 3, full("b"));

    // Either is fine while the write is open.
    o.clone().answer_read("x", 2, &saw("a")).unwrap();
    o.answer_read("x", 2, &saw("b")).unwrap();

    // But what one read has seen, a later one must see too.
    o.begin_read("x", 4, None);
    assert!(o.clone().answer_read("x", 4, &saw("a")).is_err(), "stale");
    o.answer_read("x", 4, &saw("b")).unwrap();
    o.answer_write("x", 3, 0).unwrap();
}

#[test]
fn a_write_happens_once() {
    let mut o = Oracle::default();
    let req =
        Rc::new(WriteReq { acts: vec![Act::Append(Bytes::from_static(b"z"))], snap_seq: 0, snaps: vec![] });

    o.begin_write("x", 1, req);
    o.answer_write("x", 1, 0).unwrap();
    o.begin_read("x", 2, None);
    assert!(o.clone().answer_read("x", 2, &saw("zz")).is_err());
    o.answer_read("x", 2, &saw("z")).unwrap();
}

#[test]
fn concurrent_writes_may_end_in_either_order() {
    let mut o = Oracle::default();
    o.begin_write("x", 1, full("a"));
    o.begin_write("x", 2, full("b"));
    o.answer_write("x", 1, 0).unwrap();
    o.answer_write("x", 2, 0).unwrap();
    o.begin_read("x", 3, None);
    o.clone().answer_read("x", 3, &saw("a")).unwrap();
    o.clone().answer_read("x", 3, &saw("b")).unwrap();
    assert!(o.answer_read("x", 3, &saw("c")).is_err());
}

#[test]
fn a_snapshot_keeps_what_was() {
    let mut o = Oracle::default();
    o.begin_write("x", 1, full("a"));
    o.answer_write("x", 1, 0).unwrap();

    let req = WriteReq { snap_seq: 4, snaps: vec![4], ..(*full("b")).clone() };
    o.begin_write("x", 2, Rc::new(req));
    o.answer_write("x", 2, 0).unwrap();
    o.begin_read("x", 3, Some(4));
    assert!(o.clone().answer_read("x", 3, &saw("b")).is_err());
    o.answer_read("x", 3, &saw("a")).unwrap();
}
