//! The RBD metadata by which an image with a reusable name is known as a volume's.
//!
//! An image belongs to a volume if [`KEY`] has the volume's id, or if the image has the volume's
//! [`further_key`].

pub const KEY: &str = "loligo.volume_id";

/// The key of a further volume's tag. A mirrored image may be a volume of a cloud at each site.
pub fn further_key(volume: &str) -> String {
    format!("{KEY}.{volume}")
}

/// The error for an image that lacks the tag.
pub fn mismatch(image: &str, volume: &str) -> String {
    format!("another image has taken the name {image}: its metadata {KEY} is not {volume}")
}
