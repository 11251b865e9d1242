//! Names of the objects that an image and a pool of images consist of.

use bytes::Bytes;
use types::SnapId;

/// Names and ids of all images.
pub const DIRECTORY: &str = "rbd_directory";
/// Images that wait for their deletion.
pub const TRASH: &str = "rbd_trash";
/// Namespaces of the pool.
pub const NAMESPACES: &str = "rbd_namespace";
/// Settings of the pool, and the mark that its snapshots were tried.
pub const INFO: &str = "rbd_info";
/// Clones of version 1.
pub const CHILDREN: &str = "rbd_children";
/// Mirroring of the pool.
pub const MIRRORING: &str = "rbd_mirroring";

/// The object that has the id of a name.
pub fn id(name: &str) -> String {
    format!("rbd_id.{name}")
}

/// An image's header.
pub fn header(id: &str) -> String {
    format!("rbd_header.{id}")
}

/// The object map of an image, or of a snapshot of it.
pub fn object_map(id: &str, snap: SnapId) -> String {
    if snap == SnapId::HEAD {
        format!("rbd_object_map.{id}")
    } else {
        format!("rbd_object_map.{id}.{:016x}", snap.0)
    }
}

/// The start of the names of data objects that lie in their image's pool.
pub fn prefix(id: &str) -> String {
    format!("rbd_data.{id}")
}

/// A data object.
pub fn data(prefix: &str, object: u64) -> Bytes {
    // (Each read and write makes one. This takes a tenth of `format!`.)
    let digit = |i: u32| b"0123456789abcdef"[(object >> (4 * i)) as usize & 15];
    let mut name = Vec::with_capacity(prefix.len() + 17);
    name.extend_from_slice(prefix.as_bytes());
    name.push(b'.');
    name.extend((0..16).rev().map(digit));
    name.into()
}

/// The header of an image of the old format.
pub fn old_header(name: &str) -> String {
    format!("{name}.rbd")
}

#[cfg(test)]
mod tests {
    #[test]
    fn data_objects_have_sixteen_digits() {
        assert_eq!(super::data("rbd_data.1f", 0xab01), "rbd_data.1f.000000000000ab01");
        assert_eq!(super::data("rb", u64::MAX), "rb.ffffffffffffffff");
    }
}
