//! The marks by which a device's content tells its OSD, on a host that has no record of it.

use std::collections::BTreeSet;
use types::Fsid;

/// A logical volume's tag with its OSD's uuid is `ceph` or `loligo`, then this, and then the uuid.
pub const UUID_TAG: &str = ".osd_fsid=";
/// Superblocks and journal records begin at multiples of this.
const UNIT_BYTES: usize = 4096;
/// BlueStore's label goes on with the uuid as text.
const BLUESTORE: &[u8] = b"bluestore block device\n";
/// The magic of a superblock, of a journal record and of an index's label, each with the offset of its uuid.
/// `store-core` writes them.
const OURS: [(&[u8], usize); 3] = [(b"oligoblk", 10), (b"ljournal", 16), (b"loligodb", 8)];

fn of_unit(unit: &[u8]) -> Option<Fsid> {
    if let Some(rest) = unit.strip_prefix(BLUESTORE) {
        return str::from_utf8(rest.get(..36)?).ok()?.parse().ok();
    }

    let (_, offset) = OURS.iter().find(|(magic, _)| unit.starts_with(magic))?;
    Some(Fsid(unit.get(*offset..offset + 16)?.try_into().ok()?))
}

/// The uuid of the OSD whose data, journal or index begins with these bytes.
pub fn osd_uuid(head: &[u8]) -> Option<String> {
    // A journal is a ring, so it may begin in the middle of a record.
    head.chunks(UNIT_BYTES).find_map(of_unit).map(|uuid| uuid.to_string())
}

/// The uuids that the tags of logical volumes name, in the text at the start of a physical volume.
///
/// That text has the whole group, with its former states. It needs neither LVM nor an active volume.
pub fn tagged_uuids(head: &[u8]) -> BTreeSet<String> {
    let text = String::from_utf8_lossy(head);
    let values = text.split(UUID_TAG).skip(1);
    values.filter_map(|rest| Some(rest.get(..36)?.parse::<Fsid>().ok()?.to_string())).collect()
}
