//! [`QosPolicy`]: limits of bandwidth for ports and networks.

use super::meta::Meta;
use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct BandwidthRule {
    pub id: String,
    /// For what the guest receives, or for what it sends.
    pub ingress: bool,
    /// 0 is no limit.
    pub kbps: u32,
    pub burst_kbits: u32,
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct QosPolicy {
        pub id: String,
        pub project: String,
        pub name: String,
        pub shared: bool,
        /// The project's new networks get it.
        pub is_default: bool,
        /// At most one for each direction.
        pub rules: Vec<BandwidthRule>,
        pub meta: Meta,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Row for QosPolicy {
    const PREFIX: &'static str = "network/qos/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<QosPolicy>) {
        entries.add(QosBy::Project(&self.project));
        entries.extend(self.shared.then_some(QosBy::Shared));
        entries.extend(self.is_default.then_some(QosBy::Default(&self.project)));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Qos(&self.id), &self.rules);
    }
}

/// The indexes of [`QosPolicy`].
#[derive(Hash)]
pub enum QosBy<'a> {
    Project(&'a str),
    Shared,
    /// A project's default policy.
    Default(&'a str),
}

impl IndexKey<QosPolicy> for QosBy<'_> {}
