//! Small calls about the service and its hosts: extensions, external events, uptime, topology.

use crate::{Json, Link, List, Omit, Text, Uuid, choice, request, response};

choice! {
    /// What another service has to tell about a server.
    pub enum EventName {
        NetworkChanged = "network-changed",
        VifPlugged = "network-vif-plugged",
        VifUnplugged = "network-vif-unplugged",
        VifDeleted = "network-vif-deleted",
        VolumeExtended = "volume-extended",
        VolumeReimaged = "volume-reimaged",
        PowerUpdate = "power-update",
        AcceleratorBound = "accelerator-request-bound",
    }

    /// How it went.
    pub enum EventStatus {
        Completed = "completed",
        Failed = "failed",
        InProgress = "in-progress",
    }
}

request! {
    /// `POST /os-server-external-events`.
    pub struct CreateEvents: Closed {
        events: List<NewEvent, 1000>,
    }

    pub struct NewEvent: Closed {
        name: EventName,
        server_uuid: Uuid,
        status: Option<EventStatus>,
        tag: Option<Text<0, 255>>,
    }
}

response! {
    /// An event, with the HTTP status that it has by itself.
    pub struct Event {
        name: EventName,
        server_uuid: String,
        status: EventStatus,
        tag: Omit<String>,
        code: u16,
    }

    /// The response of `POST /os-server-external-events`.
    pub struct Events {
        events: Vec<Event>,
    }

    /// A part of the API.
    pub struct Extension {
        name: String,
        alias: String,
        description: String,
        namespace: String,
        updated: String,
        links: Vec<Link>,
    }

    /// `GET /extensions`.
    pub struct Extensions {
        extensions: Vec<Extension>,
    }

    /// `GET /extensions/{alias}`.
    pub struct ExtensionResponse {
        extension: Extension,
    }

    /// A host, with the output of its `uptime`.
    pub struct Uptime {
        number: u32 as "id" where ..53,
        uuid: String as "id" where 53..,
        hypervisor_hostname: String,
        state: String,
        status: String,
        uptime: String,
    }

    /// `GET /os-hypervisors/{id}/uptime`.
    pub struct UptimeResponse {
        hypervisor: Uptime,
    }

    /// `GET /servers/{server_id}/topology`: a guest's NUMA nodes.
    pub struct Topology {
        nodes: Vec<Json>,
        pagesize_kb: Option<u64>,
    }

    /// `GET /servers/{server_id}/os-server-password`. It is empty until the guest has posted one.
    pub struct Password {
        password: String,
    }
}
