//! How a whole staging image takes the name of an RBD image.
//!
//! Clients open an image by the object `rbd_id.NAME`, and list it by the pool's directory. One write of that
//! object is the swap: before it the name opens the former image, and after it the staging image. The other
//! steps only make the directory and the trash agree. Each step follows from what RBD says now, so anybody
//! can go on after a crash.
//!
//! The former image enters the trash only when the name no longer opens it. Else a purge of the trash could
//! remove a disk that is in use.

const STAGING_MARK: &str = ".loligo-restore-";

/// The name of the image that a restore fills beside `image`. Each restore has its own `number`.
pub fn staging_name(image: &str, number: u32) -> String {
    format!("{image}{STAGING_MARK}{number:08x}")
}

/// The image that `name` is a staging image of.
pub fn target_of(name: &str) -> Option<&str> {
    let (image, number) = name.rsplit_once(STAGING_MARK)?;
    let is_number = number.len() == 8 && number.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_number.then_some(image)
}

/// Where a name leads, as ids of images.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Name {
    /// By its object `rbd_id.NAME`.
    pub opens: Option<String>,
    /// By the pool's directory.
    pub listed: Option<String>,
}

/// What RBD says of the two names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// The name of the disk.
    pub target: Name,
    /// The name of the staging image.
    pub staging: Name,
    /// The image that is listed under the disk's name also has an entry in the trash.
    pub is_trashed: bool,
}

/// One atomic change in RBD, or the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Remove the staging image's `rbd_id` object, so that nobody removes the new disk by the staging image's
    /// name.
    HideStaging,
    /// Write the staging image's id into the disk's `rbd_id` object.
    Redirect,
    /// Enter the image with this id into the trash.
    Trash(String),
    /// Remove the image with this id from the directory.
    Unlist(String),
    /// Give the staging image the disk's name in the directory.
    Rename,
    /// The staging image is the disk.
    Done,
    /// Somebody has removed the staging image.
    StagingIsGone,
}

/// The next step for the staging image with this id.
pub fn next_step(observed: &Observed, staging_id: &str) -> Step {
    let Observed { target, staging, is_trashed } = observed;
    let is_staging = |id: &Option<String>| id.as_deref() == Some(staging_id);

    if !is_staging(&staging.listed) {
        return if is_staging(&target.opens) { Step::Done } else { Step::StagingIsGone };
    }
    if staging.opens.is_some() {
        return Step::HideStaging;
    }
    if !is_staging(&target.opens) {
        return Step::Redirect;
    }
    match target.listed.clone() {
        Some(former) if *is_trashed => Step::Unlist(former),
        Some(former) => Step::Trash(former),
        None => Step::Rename,
    }
}

/// True for a staging image whose swap was broken off after the disk's name had begun to open it. It holds
/// the disk's data, so it must be swapped in to the end, and never be discarded.
pub fn is_live(target: &Name, staging_id: &str) -> bool {
    target.opens.as_deref() == Some(staging_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_names_are_staging_images() {
        assert_eq!(target_of(&staging_name("disk", 0xbeef)), Some("disk"));
        for name in ["disk", "disk.restoring", "disk.loligo-restore-mine", "disk.loligo-restore-0000beef.old"]
        {
            assert_eq!(target_of(name), None, "{name}");
        }
    }
}
