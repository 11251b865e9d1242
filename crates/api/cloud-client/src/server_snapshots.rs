//! Calls about the snapshots of a server.

use crate::call::escape;
use crate::{Api, Call};
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::compute::snapshots::{NewServerSnapshot, Rollback, ServerSnapshot};
use http_core::Method;
use serde_json::json;

fn collection(server: &IdOf<Server>) -> String {
    format!("/compute/servers/{}/snapshots", escape(server))
}

fn path(server: &IdOf<Server>, id: &IdOf<ServerSnapshot>) -> String {
    format!("{}/{}", collection(server), escape(id))
}

impl Api {
    /// A server's snapshots, the oldest first.
    pub fn server_snapshots(&self, server: &IdOf<Server>) -> Call<'_, Vec<ServerSnapshot>> {
        self.prepare(Method::Get, &collection(server)).within("snapshots").returning::<Vec<ServerSnapshot>>()
    }

    /// One of them.
    pub fn server_snapshot(
        &self,
        server: &IdOf<Server>,
        id: &IdOf<ServerSnapshot>,
    ) -> Call<'_, ServerSnapshot> {
        self.prepare(Method::Get, &path(server, id)).within("snapshot").returning::<ServerSnapshot>()
    }

    /// Begins a snapshot of all disks of a server.
    pub fn create_server_snapshot(
        &self,
        server: &IdOf<Server>,
        new: &NewServerSnapshot,
    ) -> Call<'_, ServerSnapshot> {
        self.prepare(Method::Post, &collection(server))
            .body(json!({"snapshot": {"name": new.name, "description": new.description}}))
            .within("snapshot")
            .returning::<ServerSnapshot>()
    }

    /// Begins to delete one.
    pub fn delete_server_snapshot(&self, server: &IdOf<Server>, id: &IdOf<ServerSnapshot>) -> Call<'_, ()> {
        self.prepare(Method::Delete, &path(server, id)).returning_nothing()
    }

    /// Begins to give a server's disks the content of a snapshot.
    pub fn roll_back_server(
        &self,
        server: &IdOf<Server>,
        id: &IdOf<ServerSnapshot>,
        how: &Rollback,
    ) -> Call<'_, ()> {
        self.prepare(Method::Post, &format!("{}/rollback", path(server, id)))
            .body(json!({"stop": how.stop, "start": how.start, "exclude": how.exclude}))
            .returning_nothing()
    }
}
