//! The bodies of `os-migrateLive`, `/servers/{server_id}/migrations` and `/os-migrations`.

use super::fields::Name;
use super::servers::{Link, Server};
use crate::{Defaulted, Flag, Flatten, IdOf, Invalid, Json, Minor, Omit, Parse, Wire, request, response};
use serde_json::json;

request! {
    /// `os-migrateLive`.
    pub struct MigrateLive: Closed {
        /// Without one, the cloud chooses.
        host: Option<Name>,
        block_migration: BlockMigration,
        /// It is about local disks, and there are none.
        disk_over_commit: Defaulted<Flag> where ..25,
        force: Defaulted<Flag> where 30..68,
    }

    /// `POST /servers/{server_id}/migrations/{migration_id}/action`.
    pub struct MigrationAction: Closed {
        force_complete: Null,
    }
}

/// Whether local disks are to be copied. From 2.25 `auto` leaves that to the cloud, and counts as false.
pub struct BlockMigration;

impl Wire for BlockMigration {
    type Value = bool;

    fn schema(minor: Minor) -> Json {
        Flag::schema(minor)
    }
}

impl Parse for BlockMigration {
    fn parse(json: &Json, minor: Minor) -> Result<bool, Invalid> {
        if minor >= 25 && json == "auto" { Ok(false) } else { Flag::parse(json, minor) }
    }
}

/// A field that must be there, and null.
pub struct Null;

impl Wire for Null {
    type Value = ();

    fn schema(_: Minor) -> Json {
        json!({"type": "null"})
    }
}

impl Parse for Null {
    fn parse(json: &Json, _: Minor) -> Result<(), Invalid> {
        Err(Invalid::not_of_type(json, "null"))
    }

    fn null(_: Minor) -> Option<()> {
        Some(())
    }
}

response! {
    /// The fields that both views of a migration have.
    pub struct MigrationSummary: Decode {
        id: u64,
        uuid: String where 59..,
        status: String,
        source_compute: Option<String>,
        source_node: Option<String>,
        dest_compute: Option<String>,
        dest_node: Option<String>,
        /// The target's IP address.
        dest_host: Option<String>,
        created_at: String,
        updated_at: String,
        user_id: Option<String> where 80..,
        project_id: Option<String> where 80..,
    }

    /// A migration of any kind, in the cloud's history.
    pub struct Migration: Decode {
        summary: Flatten<MigrationSummary>,
        instance_uuid: IdOf<Server>,
        /// Nova's own number of a flavor. Flavors have none here.
        old_instance_type_id: Option<u64>,
        new_instance_type_id: Option<u64>,
        migration_type: String where 23..,
        /// To its [`ServerMigration`], while there is one.
        links: Omit<Vec<Link>> where 23..,
    }

    /// `GET /os-migrations`.
    pub struct Migrations {
        migrations: Vec<Migration>,
        migrations_links: Omit<Vec<Link>> where 59..,
    }

    /// A live migration that is in progress.
    pub struct ServerMigration {
        summary: Flatten<MigrationSummary>,
        server_uuid: String,
        memory_total_bytes: Option<u64>,
        memory_processed_bytes: Option<u64>,
        memory_remaining_bytes: Option<u64>,
        disk_total_bytes: Option<u64>,
        disk_processed_bytes: Option<u64>,
        disk_remaining_bytes: Option<u64>,
    }

    /// `GET /servers/{server_id}/migrations`.
    pub struct ServerMigrations {
        migrations: Vec<ServerMigration>,
    }

    /// `GET /servers/{server_id}/migrations/{migration_id}`.
    pub struct ServerMigrationResponse {
        migration: ServerMigration,
    }
}
