//! [`Topology`]: the network and the router that were made for a project at its request.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Topology {
    pub project: String,
    pub network: String,
    /// Its owner may have deleted it.
    pub router: String,
}

impl Row for Topology {
    const PREFIX: &'static str = "network/topology/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.project.clone()
    }
}
