//! RBD images: which ones cannot move, and in which order the others do.

use crate::Finding;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Objects of RBD that a migration makes anew in the successor, or that name their pool's id.
const OWN_OBJECTS: [&str; 10] = [
    "rbd_directory",
    "rbd_trash",
    "rbd_children",
    "rbd_namespace",
    "rbd_group_directory",
    "rbd_mirroring",
    "rbd_mirror_leader",
    "rbd_task",
    "rbd_trash_purge_schedule",
    "rbd_mirror_snapshot_schedule",
];
const OWN_PREFIXES: [&str; 5] =
    ["rbd_data.", "rbd_header.", "rbd_id.", "rbd_object_map.", "rbd_group_header."];

/// True for an object of an RBD pool that is copied as it is, such as the pool's settings in `rbd_info`.
pub fn is_plain_object(name: &[u8]) -> bool {
    !OWN_OBJECTS.iter().any(|own| name == own.as_bytes())
        && !OWN_PREFIXES.iter().any(|prefix| name.starts_with(prefix.as_bytes()))
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ImageId {
    pub pool: i64,
    pub namespace: String,
    pub id: String,
}

/// Something that a live migration cannot carry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    FormatOne,
    Mirroring,
    Csi,
    Tasks,
    Journaling,
    DirtyCache,
    GroupSnapshots,
    OtherSnapshots,
    Migrating,
    HalfRemoved,
}

impl Obstacle {
    pub fn finding(self, subject: impl Into<String>) -> Finding {
        let text = match self {
            Obstacle::FormatOne => "It has images of format 1. Convert them with `rbd migration`.",
            Obstacle::Mirroring => {
                "It is mirrored. Run `rbd mirror pool disable`, and enable it again after the takeover."
            }
            Obstacle::Csi => {
                "It has volumes of ceph-csi. Their handles need the ids of pool and image, which change."
            }
            Obstacle::Tasks => "The manager has tasks for it. Wait until `ceph rbd task list` is empty.",
            Obstacle::Journaling => "It has a journal. Run `rbd feature disable IMAGE journaling`.",
            Obstacle::DirtyCache => {
                "A client's persistent cache holds writes. Run `rbd persistent-cache flush`."
            }
            Obstacle::GroupSnapshots => {
                "It has snapshots of a group. Remove them with `rbd group snap remove`."
            }
            Obstacle::OtherSnapshots => "It has snapshots of mirroring. Run `rbd mirror image disable`.",
            Obstacle::Migrating => "It is migrating. Commit or abort that migration.",
            Obstacle::HalfRemoved => {
                "Its creation or removal was interrupted. Run `rbd rm` or `rbd trash rm`."
            }
        };
        Finding::refusal(subject, text)
    }
}

/// The parent of each image that is a clone.
pub type Parents = BTreeMap<ImageId, ImageId>;

/// An image's parent, that one's parent, and so on.
pub fn ancestors<'a>(parents: &'a Parents, image: &ImageId) -> impl Iterator<Item = &'a ImageId> + use<'a> {
    // The limit ends a circle in damaged headers.
    std::iter::successors(parents.get(image), |image| parents.get(*image)).take(parents.len())
}

/// Sorts images into generations, parents first. The images of one generation can migrate side by side.
pub fn generations<T>(images: Vec<T>, parents: &Parents, id_of: impl Fn(&T) -> &ImageId) -> Vec<Vec<T>> {
    let mut by_depth = BTreeMap::<usize, Vec<T>>::new();
    for image in images {
        by_depth.entry(ancestors(parents, id_of(&image)).count()).or_default().push(image);
    }
    by_depth.into_values().collect()
}

/// The clones with an ancestor that is not among `copied`.
///
/// A client opens a clone's ancestors without watching them. If one is still being copied then, the client
/// keeps reading its source, and would read zeros after the commit.
pub fn clones_of_uncopied<'a>(parents: &'a Parents, copied: &BTreeSet<ImageId>) -> Vec<&'a ImageId> {
    parents.keys().filter(|clone| ancestors(parents, clone).any(|image| !copied.contains(image))).collect()
}
