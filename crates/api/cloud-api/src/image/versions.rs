//! The versions of Glance's API.

use crate::{Link, response};

response! {
    /// `GET /versions`.
    pub struct ImageVersions {
        versions: Vec<ImageVersion>,
    }
    pub struct ImageVersion {
        id: String,
        /// `CURRENT` or `SUPPORTED`.
        status: String,
        links: Vec<Link>,
    }
}
