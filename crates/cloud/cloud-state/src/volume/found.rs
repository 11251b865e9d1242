//! [`FoundImage`]: an image as it is in a backend's pool, whether a record names it or not.

/// An RBD image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundImage {
    pub name: String,
    /// Its RBD id, if it was opened.
    pub id: Option<String>,
    pub bytes: u64,
    /// A client watches it.
    pub is_open: bool,
    /// The name and the bytes of each snapshot that a user has made.
    pub snapshots: Vec<(String, u64)>,
    /// Why it cannot be opened.
    pub problem: Option<String>,
}

/// True for a snapshot that the cloud, the steward or Cinder has made for its own work.
pub fn is_internal_snapshot(name: &str) -> bool {
    name.ends_with(".clone_snap")
        || name.starts_with("backup.") && name.contains(".snap.")
        || name.starts_with("image-of-")
        || name.starts_with("loligo-backup.")
        || name.starts_with("loligo-server.")
}

/// True for an image's name that others may give to another image. Those of OpenStack and of this cloud begin
/// with a UUID, or with `volume-` and one.
pub fn is_reusable_name(name: &str) -> bool {
    let Some(uuid) = name.strip_prefix("volume-").unwrap_or(name).get(..36) else { return true };
    !uuid.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}
