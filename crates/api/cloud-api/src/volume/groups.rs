//! Groups of volumes, their types and their snapshots.

use super::{Label, Properties, Reference};
use crate::{
    Defaulted, Flag, Flatten, Link, List, NaiveTimestamp, Omit, Rest, Switch, Text, Uuid, choice, request,
    response,
};
use std::collections::BTreeMap;

choice! {
    /// The status of a group or a group snapshot.
    pub enum GroupStatus {
        Creating = "creating",
        Available = "available",
        Updating = "updating",
        InUse = "in-use",
        Deleting = "deleting",
        Error = "error",
        ErrorDeleting = "error_deleting",
    }
}

request! {
    /// `POST /group_types`.
    pub struct CreateGroupType: Closed {
        group_type: NewGroupType,
    }

    /// A type of groups.
    pub struct NewGroupType: Closed {
        name: Reference,
        description: Option<Label>,
        is_public: Option<Flag>,
        group_specs: Defaulted<Properties>,
    }

    /// `PUT /group_types/{id}`.
    pub struct UpdateGroupType: Closed {
        group_type: GroupTypeUpdate,
    }

    /// What changes of it.
    pub struct GroupTypeUpdate: Closed {
        name: Option<Reference>,
        description: Option<Label>,
        is_public: Option<Flag>,
    }

    /// `POST /group_types/{id}/group_specs`.
    pub struct AddGroupSpecs: Closed {
        group_specs: Properties,
    }

    /// `PUT /group_types/{id}/group_specs/{key}`: that key with its value.
    pub struct SetGroupSpec: Open {
        spec: Rest<Properties>,
    }

    /// `POST /groups`.
    pub struct CreateGroup: Closed {
        group: NewGroup,
    }

    /// An empty group.
    pub struct NewGroup: Closed {
        name: Option<Label>,
        description: Option<Label>,
        group_type: Reference,
        volume_types: List<Reference, 128>,
        availability_zone: Option<Label>,
    }

    /// `POST /groups/action`.
    pub struct CreateGroupFromSource: Closed {
        source: GroupSource as "create-from-src",
    }

    /// A group that is made of a group snapshot, or of another group.
    pub struct GroupSource: Closed {
        name: Option<Label>,
        description: Option<Label>,
        group_snapshot_id: Option<Uuid>,
        source_group_id: Option<Uuid>,
    }

    /// `PUT /groups/{id}`.
    pub struct UpdateGroup: Closed {
        group: GroupUpdate,
    }

    /// What changes of it. The volumes are ids with commas between them.
    pub struct GroupUpdate: Closed {
        name: Option<Label>,
        description: Option<Label>,
        add_volumes: Defaulted<Text<0, 65_536>>,
        remove_volumes: Defaulted<Text<0, 65_536>>,
    }

    /// The query of one group, or of their details.
    pub struct GroupQuery: Open {
        list_volume: Switch where 25..,
    }

    /// A group's action `delete`.
    pub struct DeleteGroup: Closed {
        delete_volumes: Defaulted<Flag> as "delete-volumes",
    }

    /// The action `reset_status`.
    pub struct ResetStatus: Closed {
        status: GroupStatus,
    }

    /// `POST /group_snapshots`.
    pub struct CreateGroupSnapshot: Closed {
        group_snapshot: NewGroupSnapshot,
    }

    /// A snapshot of each volume of a group.
    pub struct NewGroupSnapshot: Closed {
        group_id: Uuid,
        name: Option<Label>,
        description: Option<Label>,
    }

    /// `POST /group_snapshots/{id}/action`.
    pub struct GroupSnapshotAction: Closed {
        reset_status: ResetStatus,
    }
}

response! {
    /// A type of groups.
    pub struct GroupType {
        id: String,
        name: String,
        description: Option<String>,
        is_public: bool,
        /// For administrators.
        group_specs: Omit<BTreeMap<String, String>>,
    }

    pub struct GroupTypeResponse {
        group_type: GroupType,
    }

    /// A page of them.
    pub struct GroupTypeList {
        group_types: Vec<GroupType>,
        group_type_links: Omit<Vec<Link>>,
    }

    /// A type's specs.
    pub struct GroupSpecs {
        group_specs: BTreeMap<String, String>,
    }

    /// A group or a group snapshot in short.
    pub struct Summary {
        id: String,
        name: Option<String>,
    }

    pub struct Group {
        summary: Flatten<Summary>,
        status: GroupStatus,
        availability_zone: String,
        created_at: NaiveTimestamp,
        description: Option<String>,
        group_type: String,
        volume_types: Vec<String>,
        group_snapshot_id: Option<String> where 14..,
        source_group_id: Option<String> where 14..,
        volumes: Omit<Vec<String>> where 25..,
        replication_status: String where 38..,
        /// For administrators.
        project_id: Omit<String> where 58..,
    }

    pub struct GroupCreated {
        group: Summary,
    }

    pub struct GroupResponse {
        group: Group,
    }

    /// A page of groups in short.
    pub struct GroupList {
        groups: Vec<Summary>,
        group_links: Omit<Vec<Link>>,
    }

    /// A page of groups.
    pub struct GroupDetails {
        groups: Vec<Group>,
        group_links: Omit<Vec<Link>>,
    }

    pub struct GroupSnapshot {
        summary: Flatten<Summary>,
        group_id: String,
        group_type_id: String,
        status: GroupStatus,
        created_at: NaiveTimestamp,
        description: Option<String>,
        /// For administrators.
        project_id: Omit<String> where 58..,
    }

    /// A new group snapshot in short.
    pub struct NewGroupSnapshotSummary {
        summary: Flatten<Summary>,
        group_type_id: String,
    }

    /// A new group snapshot.
    pub struct GroupSnapshotCreated {
        group_snapshot: NewGroupSnapshotSummary,
    }

    pub struct GroupSnapshotResponse {
        group_snapshot: GroupSnapshot,
    }

    /// A page of group snapshots in short.
    pub struct GroupSnapshotList {
        group_snapshots: Vec<Summary>,
        group_snapshot_links: Omit<Vec<Link>>,
    }

    /// A page of group snapshots.
    pub struct GroupSnapshotDetails {
        group_snapshots: Vec<GroupSnapshot>,
        group_snapshot_links: Omit<Vec<Link>>,
    }
}
