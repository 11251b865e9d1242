//! What Ceph 20 has added to the class `rbd`, before and after an upgrade is finalized.

use bytes::Bytes;
use cls::mem::MemObject;
use denc::{Encoder, Features};
use types::Errno;

fn call(object: &mut MemObject, method: &str, args: impl FnOnce(&mut Encoder)) -> Result<Bytes, Errno> {
    let mut input = Encoder::new(Features::ALL);
    args(&mut input);
    object.run("rbd", method, &input.finish()).map_err(|error| error.errno)
}

/// Writes the record twice, as librbd does: incomplete, and then complete.
fn create_snapshot(group: &mut MemObject, id: &str) {
    for state in [0, 1] {
        let record = |e: &mut Encoder| {
            e.put(id);
            e.put(id);
            e.u8(state);
            e.count(0);
        };
        call(group, "group_snap_set", |e| e.versioned(1, 1, record)).unwrap();
    }
}

fn orders(group: &mut MemObject, after: &str) -> Result<Vec<(String, u64)>, Errno> {
    let listing = call(group, "group_snap_list_order", |e| e.put(&(after.to_owned(), 10u64)))?;
    Ok(denc::from_bytes(&listing).unwrap())
}

#[test]
fn group_snapshots_are_numbered_once_and_no_number_returns() {
    let group = &mut MemObject::default();
    create_snapshot(group, "old");
    assert_eq!(orders(group, ""), Err(Errno::EOPNOTSUPP));

    group.require_osd_release = 20;
    create_snapshot(group, "c");
    create_snapshot(group, "b");
    call(group, "group_snap_remove", |e| e.put("b")).unwrap();
    create_snapshot(group, "a");

    assert_eq!(orders(group, ""), Ok(vec![("a".into(), 3), ("c".into(), 1)]));
    assert_eq!(orders(group, "a"), Ok(vec![("c".into(), 1)]));
}

#[test]
fn the_remote_namespace_is_fixed_while_mirroring_and_ends_with_it() {
    let set_mode = |pool: &mut MemObject, mode| call(pool, "mirror_mode_set", |e| e.u32(mode));
    let set_remote = |pool: &mut MemObject| call(pool, "mirror_remote_namespace_set", |e| e.put("far"));
    let remote = |pool: &mut MemObject| call(pool, "mirror_remote_namespace_get", |_| {});

    let pool = &mut MemObject::default();
    call(pool, "mirror_uuid_set", |e| e.put("uuid")).unwrap();
    assert_eq!(set_mode(pool, 3), Err(Errno::EINVAL));
    assert_eq!(set_remote(pool), Err(Errno::EOPNOTSUPP));

    pool.require_osd_release = 20;
    set_mode(pool, 3).unwrap();
    set_remote(pool).unwrap();
    set_mode(pool, 1).unwrap();
    assert_eq!(set_remote(pool), Err(Errno::EINVAL));
    assert_eq!(remote(pool), Ok(denc::to_bytes("far", Features::ALL)));

    set_mode(pool, 0).unwrap();
    assert_eq!(remote(pool), Err(Errno::ENOENT));
}
