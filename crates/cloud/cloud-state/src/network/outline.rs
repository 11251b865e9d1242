//! [`PlanOutline`]: the parts that a host's plan has. [`PlanCache`]: what a member keeps of plans.

use crate::feed::{Memo, TopicId};
use core::net::IpAddr;
use hostnet_core::plan::Remote;

/// The networks and security groups that a host needs.
#[derive(Debug, Default)]
pub struct PlanOutline {
    /// False until the host has reported its address.
    pub is_known: bool,
    /// Each with whether it is tunnelled: only then the ports on other hosts matter.
    pub networks: Vec<(String, bool)>,
    pub groups: Vec<GroupUse>,
    /// All that this outline, and the host's own ports and routers, are made of.
    pub local_topics: Vec<TopicId>,
    /// What the plan has of other hosts is made of these.
    pub remote_topics: Vec<TopicId>,
}

/// What a host needs of a security group.
#[derive(Debug)]
pub struct GroupUse {
    pub id: String,
    /// One of its ports is in the group.
    pub needs_rules: bool,
    /// A rule of such a group names it.
    pub needs_members: bool,
}

/// A change of one port concerns all hosts of its network and groups. They share the work of reading these.
#[derive(Debug, Default)]
pub struct PlanCache {
    pub outlines: Memo<PlanOutline>,
    /// A network's ports, each with the name of its host.
    pub remotes: Memo<Vec<(String, Remote)>>,
    pub members: Memo<Vec<IpAddr>>,
}

impl PlanCache {
    /// A topic has changed.
    pub fn forget(&mut self, topic: TopicId) {
        self.outlines.forget(topic);
        self.remotes.forget(topic);
        self.members.forget(topic);
    }
}
