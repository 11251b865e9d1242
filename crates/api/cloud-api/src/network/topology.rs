//! Auto-allocated topologies.

use super::envelope::resources;
use crate::response;

response! {
    /// Its id is that of its network.
    pub struct Topology {
        id: String,
        project_id: String,
        tenant_id: String,
    }
}

resources! { Topology = "auto_allocated_topology", "auto_allocated_topologies"; }
