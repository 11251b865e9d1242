//! Images, networks and volumes in Nova's own, older forms. Most of these calls end with 2.35.

use super::fields::{Description, Metadata, Name};
use crate::{
    Between, Count, Defaulted, Flag, Flatten, Link, Omit, Switch, Text, Uuid, choice, request, response,
};
use std::collections::BTreeMap;

request! {
    /// A page of a list.
    pub struct OffsetQuery: Open {
        offset: Defaulted<Count<0>>,
        /// 0 is the longest page.
        limit: Defaulted<Count<0>>,
    }

    /// `GET /images`.
    pub struct ImagesQuery: Open {
        name: Option<Text<0, 255>>,
        status: Option<Text<0, 255>>,
        /// The id or URL of the server that they were made of.
        server: Option<Text<0, 1024>>,
        image_type: Option<Text<0, 255>> as "type",
        changes_since: Option<Text<0, 255>> as "changes-since",
        min_ram: Option<Count<0>> as "minRam",
        min_disk: Option<Count<0>> as "minDisk",
        marker: Option<Text<0, 255>>,
        limit: Defaulted<Count<0>>,
    }

    /// `GET /os-security-groups`.
    pub struct SecurityGroupsQuery: Open {
        all_tenants: Switch,
        page: Flatten<OffsetQuery>,
    }

    /// `POST /os-security-groups`, and `PUT` of one.
    pub struct SetSecurityGroup: Open {
        security_group: SecurityGroupFields,
    }

    /// What a user chooses of a group.
    pub struct SecurityGroupFields: Open {
        name: Name,
        description: Option<Description>,
    }

    /// `POST /os-security-group-rules`.
    pub struct CreateRule: Open {
        security_group_rule: NewRule,
    }

    /// A rule for ingress. A port of -1 stands for all.
    pub struct NewRule: Open {
        parent_group_id: Uuid,
        ip_protocol: Option<Text<0, 255>>,
        from_port: Option<Between<-1, 65_535>>,
        to_port: Option<Between<-1, 65_535>>,
        cidr: Option<Text<0, 255>>,
        /// It counts instead of `cidr`.
        group_id: Option<Text<0, 255>>,
    }

    /// `POST /os-floating-ips`.
    pub struct CreateFloatingIp: Open {
        /// An external network's name or id. It may be left out if there is only one.
        pool: Option<Text<0, 255>>,
    }

    /// `addFloatingIp`.
    pub struct AddFloatingIp: Closed {
        address: Name,
        fixed_address: Option<Name>,
    }

    /// `removeFloatingIp` and `removeFixedIp`.
    pub struct RemoveAddress: Closed {
        address: Name,
    }

    /// `addFixedIp`.
    pub struct AddFixedIp: Closed {
        network: Uuid as "networkId",
    }

    /// `POST /os-volumes`.
    pub struct CreateVolume: Open {
        volume: NewVolume,
    }

    /// The volume to make.
    pub struct NewVolume: Closed {
        size: Count<1>,
        display_name: Option<Description>,
        display_description: Option<Description>,
        volume_type: Option<Name>,
        metadata: Defaulted<Metadata>,
        snapshot_id: Option<Name>,
        availability_zone: Option<Description>,
    }

    /// `POST /os-snapshots`.
    pub struct CreateSnapshot: Open {
        snapshot: NewSnapshot,
    }

    /// The snapshot to make.
    pub struct NewSnapshot: Closed {
        volume_id: Name,
        force: Defaulted<Flag>,
        display_name: Option<Description>,
        display_description: Option<Description>,
    }
}

choice! {
    /// An image's status.
    pub enum ImageStatus {
        Active = "ACTIVE",
        Saving = "SAVING",
        Unknown = "UNKNOWN",
    }
}

response! {
    /// An image in short.
    pub struct ImageSummary {
        id: String,
        name: Option<String>,
        links: Vec<Link>,
    }

    pub struct Image {
        summary: Flatten<ImageSummary>,
        status: ImageStatus,
        progress: u64,
        created: String,
        updated: String,
        min_disk: u64 as "minDisk",
        min_ram: u64 as "minRam",
        metadata: BTreeMap<String, String>,
        size: Option<u64> as "OS-EXT-IMG-SIZE:size",
        server: Omit<ImageServer>,
    }

    /// The server that an image was made of.
    pub struct ImageServer {
        id: String,
        links: Vec<Link>,
    }

    /// `GET /images`.
    pub struct ImageSummaries {
        images: Vec<ImageSummary>,
        images_links: Omit<Vec<Link>>,
    }

    /// `GET /images/detail`.
    pub struct Images {
        images: Vec<Image>,
        images_links: Omit<Vec<Link>>,
    }

    pub struct ImageResponse {
        image: Image,
    }

    /// A security group, with its rules for ingress.
    pub struct SecurityGroup {
        id: String,
        name: String,
        description: String,
        tenant_id: String,
        rules: Vec<Rule>,
    }

    /// A rule. One of `group` and `ip_range` is empty.
    pub struct Rule {
        id: String,
        parent_group_id: String,
        ip_protocol: Option<String>,
        from_port: Option<i64>,
        to_port: Option<i64>,
        group: RemoteGroup,
        ip_range: IpRange,
    }

    /// The group whose members a rule lets in.
    #[derive(Default)]
    pub struct RemoteGroup {
        name: Omit<String>,
        tenant_id: Omit<String>,
    }

    /// The addresses that a rule lets in.
    pub struct IpRange {
        cidr: Omit<String>,
    }

    /// A list of groups.
    pub struct SecurityGroups {
        security_groups: Vec<SecurityGroup>,
    }

    pub struct SecurityGroupResponse {
        security_group: SecurityGroup,
    }

    pub struct RuleResponse {
        security_group_rule: Rule,
    }

    pub struct FloatingIp {
        id: String,
        ip: String,
        pool: String,
        fixed_ip: Option<String>,
        instance_id: Option<String>,
    }

    /// `GET /os-floating-ips`.
    pub struct FloatingIps {
        floating_ips: Vec<FloatingIp>,
    }

    pub struct FloatingIpResponse {
        floating_ip: FloatingIp,
    }

    /// An external network.
    pub struct Pool {
        name: String,
    }

    /// `GET /os-floating-ip-pools`.
    pub struct Pools {
        floating_ip_pools: Vec<Pool>,
    }

    /// A network. Its addresses belong to its subnets, so `cidr` is null.
    pub struct Network {
        id: String,
        label: String,
        cidr: Option<String>,
    }

    /// `GET /os-networks` and `GET /os-tenant-networks`.
    pub struct Networks {
        networks: Vec<Network>,
    }

    pub struct NetworkResponse {
        network: Network,
    }

    pub struct Volume {
        id: String,
        status: String,
        size: u64,
        availability_zone: String as "availabilityZone",
        created_at: String as "createdAt",
        /// Without any it has one that is empty.
        attachments: Vec<VolumeAttachment>,
        name: Option<String> as "displayName",
        description: Option<String> as "displayDescription",
        volume_type: Option<String> as "volumeType",
        snapshot_id: Option<String> as "snapshotId",
        metadata: BTreeMap<String, String>,
    }

    /// A volume at a server.
    #[derive(Default)]
    pub struct VolumeAttachment {
        id: Omit<String>,
        volume_id: Omit<String> as "volumeId",
        server_id: Omit<String> as "serverId",
        device: Omit<String>,
    }

    /// `GET /os-volumes`.
    pub struct Volumes {
        volumes: Vec<Volume>,
    }

    pub struct VolumeResponse {
        volume: Volume,
    }

    pub struct Snapshot {
        id: String,
        volume_id: String as "volumeId",
        status: String,
        size: u64,
        created_at: String as "createdAt",
        name: Option<String> as "displayName",
        description: Option<String> as "displayDescription",
    }

    /// `GET /os-snapshots`.
    pub struct Snapshots {
        snapshots: Vec<Snapshot>,
    }

    pub struct SnapshotResponse {
        snapshot: Snapshot,
    }
}
