//! Commands about OSDs, pools and CRUSH.

pub(crate) mod blocklist;
pub(crate) mod crush;
pub(crate) mod crush_edit;
pub(crate) mod dump;
pub(crate) mod ec;
pub(crate) mod force_create;
pub(crate) mod lifecycle;
pub(crate) mod map;
pub(crate) mod pool;
mod pool_erasure;
pub(crate) mod pool_get;
mod pool_pg_num;
pub(crate) mod pool_redundancy;
pub(crate) mod pool_set;
pub(crate) mod tier;
pub(crate) mod tree;
pub(crate) mod upmap;
