//! The bodies of loligo's own calls for operators and agents.

use super::servers::Server;
use crate::object::Object;
use crate::{
    Between, Count, Defaulted, Enveloped, Flag, IdOf, Json, Late, List, MapOf, Text, choice, request,
    response,
};

/// Bytes, or a time. Both pass the bound of a [`Count`].
type Figure = Between<0, { i64::MAX }>;

choice! {
    /// The steps that replace the cloud's CAs: new ones are trusted, then used, and then trusted alone.
    pub enum CaStep {
        Prepare = "prepare",
        Switch = "switch",
        Forget = "forget",
    }
}

request! {
    /// The query of `GET /servers/{server_id}/usage` and `GET /operator/hosts/{host}/usage`.
    pub struct UsageQuery: Closed {
        /// An hour by default.
        seconds: Option<Between<60, 604_800>>,
    }
    /// `POST /agents`.
    pub struct NewAgent: Open {
        host: Late<Text<1, 255>>,
    }
    /// `PUT /hosts/{host}/pci-offers/{address}`.
    pub struct OfferPciDevice: Closed {
        /// The name by which flavors ask for it.
        alias: Text<1, 255>,
        /// Also if its drives are not blank.
        with_data: Defaulted<Flag>,
        /// Its drives were erased after their last server.
        cleaned: Defaulted<Flag>,
        /// The id of a server that gets it in place of a missing device.
        server: Option<Text<1, 255>>,
    }
    /// `POST /tls/cas`.
    pub struct ReplaceCas: Closed {
        step: CaStep,
        /// Also if a host's agent does not know the new CA.
        force: Option<Flag>,
    }
    /// `POST /operator/restores`.
    pub struct BeginRestore: Closed {
        /// What is restored from where, for the audit log.
        name: Text<1, 255>,
        /// Each is a volume's id, or the RBD image of a server's own disk.
        disks: List<Text<1, 255>, 1024>,
        /// All servers that have one of the disks.
        servers: Defaulted<List<Text<1, 255>, 1024>>,
        /// Only check the request.
        dry_run: Defaulted<Flag>,
        /// The user who has asked the steward for it.
        requester: Option<Requester>,
    }
    /// The servers' action lists name this user in place of the caller.
    #[derive(Clone)]
    pub struct Requester: Closed {
        user_id: Text<1, 255>,
        project_id: Text<0, 255>,
        /// Otherwise all servers and volumes must be the project's, and no server may be locked.
        is_admin: Flag,
    }
    /// `POST /operator/restore-checks`: would the cloud take these parts of a restore as new?
    #[derive(Default)]
    pub struct CheckRestore: Closed {
        project_id: Text<1, 255>,
        server: Option<PlannedServer>,
        volume: Option<PlannedVolume>,
        /// These two are sealed, as a backup has them.
        tpm_state: Option<Text<1, { 1 << 21 }>>,
        uefi_variables: Option<Text<1, { 1 << 21 }>>,
    }
    /// What decides on a new server's host.
    pub struct PlannedServer: Closed {
        flavor_id: Text<1, 255>,
        user_id: Text<1, 255>,
        availability_zone: Option<Text<1, 255>>,
        group_id: Option<Text<1, 255>>,
        network_ids: Defaulted<List<Text<1, 255>, 1024>>,
    }
    /// What decides on a new volume's backend and encryption.
    pub struct PlannedVolume: Closed {
        volume_type_id: Text<1, 255>,
        size_gib: Count<1>,
        availability_zone: Option<Text<1, 255>>,
        sealed_key: Option<Text<1, 1024>>,
    }
    /// `POST /operator/restores/{restore_id}/swap`.
    pub struct SwapStagingImages: Closed {
        /// The RBD id of each disk's staging image, in the order of the disks.
        staging_ids: List<Text<1, 64>, 1024>,
    }
    /// `PUT /operator/servers/{server_id}/machine`.
    pub struct SetMachine: Closed {
        /// A `backup_api::saved::Machine`.
        record: Object,
    }
    /// An agent's `POST /agents/{host}/tpm`, as `host_state::TpmReport`.
    pub struct ReportTpm: Closed {
        server: Text<1, 255>,
        state: Text<1, { 1 << 21 }>,
    }
    /// An agent's `POST /agents/{host}/uefi`, as `host_state::UefiReport`.
    pub struct ReportUefi: Closed {
        server: Text<1, 255>,
        variables: Text<1, { 1 << 21 }>,
    }
    /// An agent's `POST /agents/{host}/load`, as `host_state::usage::HostLoad`.
    pub struct ReportLoad: Open {
        /// Millicores, by the servers' ids.
        guests: MapOf<Text<1, 255>, Count<0>, 10_000>,
        available_mib: Option<Count<0>>,
        /// The newest `host_state::usage::Point` of each guest.
        usage: Defaulted<MapOf<Text<1, 255>, List<Figure, 7>, 10_000>>,
        status: Option<ReportStatus>,
    }
    /// As `host_state::usage::HostStatus`.
    pub struct ReportStatus: Open {
        version: Text<1, 64>,
        kernel: Text<0, 64>,
        cpu_percent: Option<Count<0>>,
        memory_used: Figure,
        updates: Option<Count<0>>,
        security_updates: Defaulted<Count<0>>,
        needs_reboot: Defaulted<Flag>,
    }
}

impl Enveloped for NewAgent {
    const KEY: &str = "agent";
}

response! {
    /// Of `POST /agents`.
    pub struct AgentResponse {
        agent: Agent,
    }

    /// A host that was let in. Its secret is returned only here.
    pub struct Agent: Decode {
        host: String,
        secret: String,
    }

    /// Of `POST /hosts/{host}/drain`.
    pub struct Drain: Decode {
        servers: Vec<DrainedServer>,
    }

    /// A server that was on the host.
    pub struct DrainedServer: Decode {
        id: IdOf<Server>,
        name: String,
        /// Why it stays. Null if it moves, or is busy.
        stuck: Option<String>,
    }

    /// Of `GET /pci-devices`.
    pub struct PciDevices: Decode {
        devices: Vec<PciDevice>,
    }

    /// Functions that a server gets together.
    pub struct PciDevice: Decode {
        host: String,
        /// That of its first function.
        address: String,
        name: String,
        functions: Vec<PciFunction>,
        /// `not_offered`, `free`, `in_use`, `needs_cleaning`, `unavailable` or `missing`.
        status: String,
        /// Why the host needs it itself.
        obstacle: Option<String>,
        /// One of its drives is not blank, or the host cannot tell.
        has_data: bool,
        alias: Option<String>,
        /// The id of the server that has it.
        server: Option<String>,
    }

    /// One line of `lspci`.
    pub struct PciFunction: Decode {
        address: String,
        vendor_id: String,
        product_id: String,
        /// Of an NVMe drive.
        serial: Option<String>,
    }

    /// Of `GET /servers/{server_id}/usage`.
    pub struct Usage: Decode {
        usage: Vec<UsagePoint>,
    }

    /// Means until the next one. The last four are bytes a second.
    pub struct UsagePoint: Decode {
        /// In seconds since 1970.
        time: u64,
        cpu_percent: u64,
        /// On the host, in bytes.
        memory: u64,
        read: u64,
        written: u64,
        received: u64,
        sent: u64,
    }

    /// Of `GET /operator/hosts`: those that have reported in the last minutes.
    pub struct HostStatuses {
        hosts: Vec<HostStatus>,
    }

    /// What a compute host runs, and how busy it is.
    pub struct HostStatus: Decode {
        name: String,
        /// That of its agent.
        version: String,
        kernel: String,
        /// Of all its processors, in the last half minute.
        cpu_percent: Option<u64>,
        /// Bytes that programs cannot get without swapping.
        memory_used: u64,
        /// Packages that `apt` would upgrade. Null if that is not known.
        updates: Option<u64>,
        security_updates: u64,
        needs_reboot: bool,
    }

    /// Of `GET /operator/health`.
    pub struct Health: Decode {
        checks: Vec<HealthCheck>,
        /// `HOST:PORT` of the shared address, and of each node of several.
        nodes: Vec<String>,
        /// When the operator's own certificate ends, in seconds since 1970.
        certificate_ends: Option<i64>,
    }

    /// One health problem.
    pub struct HealthCheck: Decode {
        code: String,
        /// Its first word names the node, host or backend.
        message: String,
    }

    /// Of `GET /operator/disks`: where the cloud's records say that its data is.
    pub struct Inventory: Decode {
        servers: Vec<InventoryItem>,
        volumes: Vec<InventoryItem>,
        images: Vec<InventoryItem>,
        /// Those of the cloud's own cluster, without that of volume backups.
        pools: Vec<String>,
    }

    /// A server, a volume or an image.
    #[derive(Clone, Debug, Default)]
    pub struct InventoryItem: Decode {
        id: String,
        name: String,
        project: String,
        status: String,
        /// It is not being made or deleted, so its disks exist.
        is_settled: bool,
        /// It is a running server with a guest agent.
        can_freeze: bool,
        tags: Vec<String>,
        disks: Vec<InventoryDisk>,
        /// A server's copy of its key pair, which may have been deleted since.
        key_pair: Option<ServerKey>,
    }

    #[derive(Clone, Debug)]
    pub struct ServerKey: Decode {
        name: String,
        key_type: String as "type",
        public_key: String,
    }

    #[derive(Clone, Debug, Default)]
    pub struct InventoryDisk: Decode {
        /// A server's device, or `disk`.
        device: String,
        volume: Option<String>,
        /// The FSID of another cluster than the cloud's own.
        cluster: Option<String>,
        pool: String,
        image: String,
        /// The ids of a volume's available snapshots.
        snapshots: Vec<String>,
    }

    /// What a backup keeps of a server or a volume. It is a stored format, which `backup_api::saved` has.
    pub struct SavedRecord {
        record: Json,
    }

    /// Of all calls below `/operator/restores`.
    pub struct RestoreResponse {
        restore: Restore,
    }

    /// A restore of disks from one of the steward's stores.
    pub struct Restore: Decode {
        id: IdOf<Restore>,
        name: String,
        /// `filling`, `swapping`, `done` or `failed`.
        status: String,
        /// Why it has failed, or does not go on.
        reason: Option<String>,
        /// While it is `filling`, it fails unless it is renewed within this time.
        lease_seconds: u64,
        /// How many of its disks are replaced.
        swapped: Option<u64>,
        disks: Vec<RestoreDisk>,
    }

    /// A disk that is restored.
    pub struct RestoreDisk: Decode {
        pool: String,
        image: String,
        /// The name of the image that the client makes and fills, in the same pool.
        staging_name: String,
    }

    /// Of `GET /backup-rights`: who the caller is to the steward's API of backups.
    pub struct BackupRights: Decode {
        user_id: String,
        user_name: String,
        /// Null if the token is for no project.
        project_id: Option<String>,
        is_admin: bool,
        /// False for a reader, who may only list backups and restores.
        may_restore: bool,
    }

    /// The response to `POST /operator/restore-checks`.
    pub struct RestoreCheck: Decode {
        /// Why the cloud would not take them.
        obstacle: Option<String>,
    }

    /// Of `POST /operator/servers/{server_id}/freeze` and `thaw`.
    pub struct Frozen: Decode {
        file_systems: u64,
    }
}
