//! [`WithdrawnRouter`]: a router that leaves a living host.

use crate::feed::{Generations, Topic};
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// The router is out of its host's plan. It gets the next host when this one has confirmed its removal.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct WithdrawnRouter {
    pub router: String,
    pub host: String,
    /// The host repeats it. No other withdrawal has it, so an old confirmation ends no new one.
    pub number: u32,
}

impl Row for WithdrawnRouter {
    const PREFIX: &'static str = "network/withdrawn-router/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.router.clone()
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.host), self);
    }
}
