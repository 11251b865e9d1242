//! From CephFS's inodes to restic's nodes, and back.
//!
//! Layouts, quotas, pins and the mark of a subvolume become the virtual xattrs that set them.

use anyhow::bail;
use backup_core::Node;
use backup_core::tree::{NodeKind, Xattr};
use fs_types::client::{InodeStat, SetattrArgs, SetattrMask};
use fs_types::{FileType, Layout, Mode, Xattrs};
use jiff::Timestamp;
use types::{OsdMap, Utime};

pub const SUBVOLUME: &str = "ceph.dir.subvolume";
const VIRTUAL: &[u8] = b"ceph.";

const KINDS: [(FileType, NodeKind); 7] = [
    (FileType::File, NodeKind::File),
    (FileType::Dir, NodeKind::Dir),
    (FileType::Symlink, NodeKind::Symlink),
    (FileType::BlockDevice, NodeKind::BlockDevice),
    (FileType::CharDevice, NodeKind::CharDevice),
    (FileType::Fifo, NodeKind::Fifo),
    (FileType::Socket, NodeKind::Socket),
];

fn timestamp(time: Utime) -> Option<Timestamp> {
    Timestamp::from_nanosecond(time.as_nanos().into()).ok()
}

pub fn utime(time: Option<Timestamp>) -> Utime {
    let nanos = time.and_then(|time| u64::try_from(time.as_nanosecond()).ok());
    Utime::from_nanos(nanos.unwrap_or(0))
}

/// The xattrs that turn the layout `inherited` into the inode's. A pool goes by its name, since another
/// cluster has other ids.
fn layout_xattrs(stat: &InodeStat, inherited: &Layout, map: &OsdMap) -> Vec<Xattr> {
    let layout = &*stat.layout;
    let name = match stat.mode.file_type() {
        // The root always has a layout. That of another folder also protects it from changes further up.
        FileType::Dir if layout.is_set() && (stat.ino != fs_types::Ino::ROOT || layout != inherited) => {
            "ceph.dir.layout"
        }
        FileType::File if layout != inherited => "ceph.file.layout",
        _ => return Vec::new(),
    };

    let Layout { stripe_unit, stripe_count, object_size, .. } = layout;
    let striping = format!("stripe_unit={stripe_unit} stripe_count={stripe_count} object_size={object_size}");
    let mut xattrs = vec![Xattr::new(name.as_bytes(), striping.as_bytes())];

    if let Some(pool) = map.pool_name(layout.pool) {
        xattrs.push(Xattr::new(format!("{name}.pool").as_bytes(), pool.as_bytes()));
    }
    if !layout.namespace.is_empty() || !inherited.namespace.is_empty() {
        xattrs.push(Xattr::new(format!("{name}.pool_namespace").as_bytes(), &layout.namespace));
    }
    xattrs
}

/// An inode without its content. `inherited` is the layout that its folder passes on.
pub fn node_of(name: &[u8], stat: &InodeStat, inherited: &Layout, map: &OsdMap) -> Node {
    let kind = KINDS.iter().find(|(file_type, _)| *file_type == stat.mode.file_type());
    let kind = kind.map_or(NodeKind::Irregular, |(_, kind)| *kind);
    let mut node = Node {
        mtime: timestamp(stat.mtime),
        atime: timestamp(stat.atime),
        ctime: timestamp(stat.ctime),
        uid: stat.uid,
        gid: stat.gid,
        inode: stat.ino.0,
        links: if kind == NodeKind::Dir { 0 } else { stat.nlink.into() },
        change_attr: stat.change_attr,
        size: if kind == NodeKind::File { stat.size } else { 0 },
        device: stat.rdev.into(),
        ..Node::new(name, kind, stat.mode.permissions())
    };
    node.set_target(&stat.symlink);

    // A client can store any name with a new inode. A restore would take such a one for an order, and carry
    // that out with the administrator's rights.
    let stored = stat.xattrs.iter().flat_map(Xattrs::iter).filter(|(name, _)| !name.starts_with(VIRTUAL));
    node.xattrs.extend(stored.map(|(name, value)| Xattr::new(name, value)));
    node.xattrs.extend(layout_xattrs(stat, inherited, map));

    let numbers = [
        ("ceph.quota.max_bytes", stat.quota.max_bytes, stat.quota.max_bytes > 0),
        ("ceph.quota.max_files", stat.quota.max_files, stat.quota.max_files > 0),
        ("ceph.dir.pin", stat.export_pin.into(), stat.export_pin >= 0),
    ];
    for (name, number, is_set) in numbers {
        if is_set && kind == NodeKind::Dir {
            node.xattrs.push(Xattr::new(name.as_bytes(), number.to_string().as_bytes()));
        }
    }
    node
}

pub fn mode_of(node: &Node) -> anyhow::Result<Mode> {
    match KINDS.iter().find(|(_, kind)| *kind == node.kind) {
        Some((file_type, _)) => Ok(Mode::new(*file_type, node.permissions())),
        None => bail!("its type is unknown"),
    }
}

/// What sets a node's owner, permissions and times.
pub fn attributes_of(node: &Node) -> anyhow::Result<SetattrArgs> {
    let owner = SetattrMask::UID | SetattrMask::GID;
    Ok(SetattrArgs {
        mode: mode_of(node)?,
        uid: node.uid,
        gid: node.gid,
        mtime: utime(node.mtime),
        atime: utime(node.atime),
        mask: owner | SetattrMask::MODE | SetattrMask::MTIME | SetattrMask::ATIME,
        ..SetattrArgs::default()
    })
}

pub fn is_virtual(xattr: &Xattr) -> bool {
    xattr.name().starts_with(VIRTUAL)
}

pub fn stored_xattrs(node: &Node) -> Xattrs {
    node.xattrs.iter().filter(|xattr| !is_virtual(xattr)).map(|xattr| (xattr.name(), xattr.value())).collect()
}
