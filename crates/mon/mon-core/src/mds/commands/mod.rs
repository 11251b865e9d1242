//! Commands about file systems and their daemons.

pub(crate) mod authorize;
pub(crate) mod fs;
pub(crate) mod fs_set;
pub(crate) mod json;
pub(crate) mod mds;
pub(crate) mod mirror;
