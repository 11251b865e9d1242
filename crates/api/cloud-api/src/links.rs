//! Links to resources and pages, as compute, volume and network write them.

use crate::{choice, response};

response! {
    pub struct Link: Decode {
        rel: Relation,
        href: String,
    }
}

choice! {
    /// What a link leads to.
    pub enum Relation {
        Itself = "self",
        Bookmark = "bookmark",
        Next = "next",
    }
}
