//! The seal of an object map outlasts the class's changes, and no other.

use bytes::Bytes;
use cls::mem::MemObject;
use types::rbd::object_state::{EXISTS, NONE};

const OBJECTS: u64 = 40_000;

fn call(map: &mut MemObject, method: &str, input: &[&[u8]]) -> Bytes {
    map.run("rbd", method, &input.concat().into()).unwrap()
}

fn mark(map: &mut MemObject, object: u64, state: u8) {
    call(map, "object_map_update", &[&object.to_le_bytes(), &(object + 1).to_le_bytes(), &[state, 0]]);
}

fn seal_id(map: &mut MemObject) -> Option<u64> {
    let id = map.run("rbd", "object_map_get_seal", &Bytes::new()).ok()?;
    Some(denc::from_bytes(&id).unwrap())
}

fn data(map: &mut MemObject) -> &mut Vec<u8> {
    &mut map.content.as_mut().unwrap().data
}

fn sealed_map() -> MemObject {
    let mut map = MemObject::default();
    call(&mut map, "object_map_resize", &[&OBJECTS.to_le_bytes(), &[NONE]]);
    assert_eq!(seal_id(&mut map), None);

    call(&mut map, "object_map_seal", &[&7u64.to_le_bytes()]);
    map
}

#[test]
fn writes_snapshots_and_a_resize_keep_the_seal() {
    let mut map = sealed_map();
    for object in [0, 20_000, OBJECTS - 1] {
        mark(&mut map, object, EXISTS);
    }

    let of_snapshot = call(&mut map, "object_map_load", &[]);
    call(&mut map, "object_map_snap_add", &[]);
    call(&mut map, "object_map_snap_remove", &[&of_snapshot]);
    call(&mut map, "object_map_resize", &[&(2 * OBJECTS).to_le_bytes(), &[NONE]]);
    call(&mut map, "object_map_seal", &[&8u64.to_le_bytes()]);
    assert_eq!(seal_id(&mut map), Some(7));
}

#[test]
fn a_plain_write_breaks_the_seal_for_good() {
    let mut map = sealed_map();
    let older = data(&mut map).clone();
    mark(&mut map, 20_000, EXISTS);

    *data(&mut map) = older;
    assert_eq!(seal_id(&mut map), None);
    mark(&mut map, 20_000, EXISTS);
    assert_eq!(seal_id(&mut map), None, "although the map has the sealed bytes again");

    call(&mut map, "object_map_seal", &[&8u64.to_le_bytes()]);
    assert_eq!(seal_id(&mut map), Some(8));
}

#[test]
fn a_saved_map_is_not_sealed() {
    let mut map = sealed_map();
    let older = call(&mut map, "object_map_load", &[]);
    mark(&mut map, 3, EXISTS);

    call(&mut map, "object_map_save", &[&older]);
    assert_eq!(seal_id(&mut map), None);
}
