//! The bodies of loligo's own calls below `/import`.

use crate::{Defaulted, Flag, Json, List, Text, choice, request, response};
use std::collections::BTreeMap;

/// Items in one request.
pub const BATCH_MAX: usize = 200;

choice! {
    /// The kinds of records. Each refers only to those before it.
    pub enum Kind {
        Region = "region",
        Domain = "domain",
        Project = "project",
        Role = "role",
        ImpliedRole = "implied-role",
        User = "user",
        Group = "group",
        Membership = "membership",
        Assignment = "assignment",
        ApplicationCredential = "application-credential",
        Credential = "credential",
        ComputeQuota = "compute-quota",
        VolumeQuota = "volume-quota",
        NetworkQuota = "network-quota",
        Flavor = "flavor",
        KeyPair = "key-pair",
        Aggregate = "aggregate",
        ServerGroup = "server-group",
        Image = "image",
        ImageMember = "image-member",
        QosPolicy = "qos-policy",
        AddressScope = "address-scope",
        SubnetPool = "subnet-pool",
        Network = "network",
        Subnet = "subnet",
        SecurityGroup = "security-group",
        SecurityGroupRule = "security-group-rule",
        RbacPolicy = "rbac-policy",
        Port = "port",
        Trunk = "trunk",
        Router = "router",
        FloatingIp = "floating-ip",
        Balancer = "load-balancer",
        BalancerPool = "balancer-pool",
        Listener = "listener",
        Member = "member",
        Monitor = "health-monitor",
        L7Policy = "l7-policy",
        L7Rule = "l7-rule",
        BalancerQuota = "balancer-quota",
        QosSpecs = "qos-specs",
        VolumeType = "volume-type",
        Volume = "volume",
        Snapshot = "snapshot",
        Backup = "backup",
        Server = "server",
    }

    /// How bad a finding is.
    pub enum Severity {
        Refused = "refused",
        Note = "note",
    }
}

type Name = Text<1, 255>;

request! {
    /// `POST /records`.
    pub struct Batch: Closed {
        kind: Kind,
        /// As the source's API shows them. Each has an `id`.
        records: List<Json, BATCH_MAX>,
    }
    /// The query of `POST /dry-runs/{id}`.
    pub struct DryRun: Closed {
        /// It begins with the cloud as it is.
        first: crate::Switch,
    }
    /// The query of `GET /pools/{pool}`.
    pub struct PoolQuery: Closed {
        image: Option<Name>,
    }
    /// `POST /units`, by names or ids. Neither means all.
    pub struct Selection: Closed {
        routers: Defaulted<List<Name, BATCH_MAX>>,
        servers: Defaulted<List<Name, BATCH_MAX>>,
    }
    /// `POST /hand-over` and `POST /hand-back`.
    pub struct Ids: Closed {
        ids: List<Name, BATCH_MAX>,
    }
    /// `POST /commit`.
    pub struct Commit: Closed {
        /// Servers that were not handed over stay shelved.
        force: Option<Flag>,
    }
}

response! {
    /// What became of a request's items.
    pub struct Outcome: Decode {
        /// So many are new here.
        new: u64,
        findings: Vec<Finding>,
    }

    /// What cannot come, or comes with a difference.
    pub struct Finding: Decode {
        id: String,
        severity: Severity,
        /// The cause, and what to do.
        message: String,
    }

    /// Of `GET /status`.
    pub struct Status: Decode {
        /// The counts of records that are not committed, by their kinds.
        records: BTreeMap<String, u64>,
        /// The pools' names: `images`, `disks`, `backups`, and `backend:NAME`.
        pools: BTreeMap<String, String>,
    }

    /// Of `GET /pools/{pool}`.
    pub struct PoolImages: Decode {
        images: Vec<PoolImage>,
    }

    /// Without a query it has only a name.
    pub struct PoolImage: Decode {
        name: String,
        bytes: u64,
        snapshots: Vec<String>,
    }

    /// Of `POST /units`.
    pub struct Units: Decode {
        units: Vec<Unit>,
    }

    /// An imported router, load balancer or server.
    pub struct Unit: Decode {
        kind: Kind,
        id: String,
        name: String,
        /// It is not handed over.
        is_waiting: bool,
        /// It is starting here, or stopping.
        is_busy: bool,
        /// What holds it up.
        reason: Option<String>,
    }

    /// Of `POST /commit`, which is repeated until nothing is left.
    pub struct Committed: Decode {
        left: u64,
    }
}
