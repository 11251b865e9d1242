//! [`Migration`]: one move of a server to another host or size, while it goes on and afterwards.

use crate::index::{Entries, IndexKey};
use crate::table::{self, Row};
use crate::timestamp::Timestamp;
use host_state::migration::{Endpoint, Progress};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

types::string_enum! {
    /// Nova's `migration_type`.
    MigrationKind {
        Live = "live-migration",
        Cold = "migration",
        Resize = "resize",
        Evacuation = "evacuation",
    }
}

types::string_enum! {
    /// Nova's `status` of a migration.
    MigrationStatus {
        /// Live: another migration leaves its source first.
        Queued = "queued",
        /// Live: both hosts get ready.
        Preparing = "preparing",
        /// Live: the memory is copied, and the target may start the guest.
        Running = "running",
        Completed = "completed",
        Cancelled = "cancelled",
        /// Live: it has begun, and the server has stayed.
        Failed = "failed",
        /// Cold, or a resize: in progress.
        Migrating = "migrating",
        /// Cold, or a resize: it waits to be confirmed or reverted.
        Finished = "finished",
        Confirmed = "confirmed",
        Reverting = "reverting",
        Reverted = "reverted",
        /// An evacuation that is in progress.
        PreMigrating = "pre-migrating",
        /// An evacuation that has ended well.
        Done = "done",
        Error = "error",
    }
}

/// One move of a server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Migration {
    /// Nova's `id`. It rises with time.
    pub number: u32,
    pub uuid: String,
    pub server: String,
    pub kind: MigrationKind,
    pub status: MigrationStatus,
    pub source: Option<String>,
    /// None if no host fitted.
    pub target: Option<String>,
    /// Who asked for it; nobody if the cloud or its operator's command did.
    pub user: Option<String>,
    pub project: Option<String>,
    pub created: Timestamp,
    pub updated: Timestamp,
    /// While it follows its server's task: its status when that ends well.
    pub then: Option<MigrationStatus>,
    /// While a live migration is in progress.
    pub live: Option<LiveMigration>,
    /// Why it has failed, or is being aborted.
    pub fault: Option<String>,
    /// It is a move of rebalancing.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_rebalancing: bool,
}

/// What only a live migration has, while it is in progress.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveMigration {
    /// The source proves itself to the target with it.
    pub secret: String,
    pub source: Participant,
    pub target: Participant,
    /// When its status began.
    pub since: Timestamp,
    /// It is being aborted. This is its status unless the guest has been handed over already.
    pub abort: Option<MigrationStatus>,
    pub force_complete: bool,
    /// The source does not know whether the guest has run on the target.
    pub is_in_doubt: bool,
    pub progress: Option<Progress>,
}

/// One of the two hosts of a live migration.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Participant {
    /// As it was when the status began.
    pub endpoint: Endpoint,
    pub is_ready: bool,
    /// It can write to no disk any more, and its reports do not count.
    pub is_fenced: bool,
}

impl Migration {
    pub fn key_of(number: u32) -> String {
        format!("{number:010}")
    }
}

impl Row for Migration {
    const PREFIX: &'static str = "compute/migration/";
    const SINCE: CloudLevel = CloudLevel::V2;
    const MIGRATIONS: &'static [table::Migration] = &[table::Migration {
        level: CloudLevel::V5,
        up: |_| {},
        down: |record| drop(record.as_object_mut().and_then(|fields| fields.shift_remove("is_rebalancing"))),
    }];

    fn key(&self) -> String {
        Migration::key_of(self.number)
    }

    fn index(&self, entries: &mut Entries<Migration>) {
        entries.add(MigrationsBy::Uuid(&self.uuid));
        entries.add(MigrationsBy::Server(&self.server));
        entries.extend(self.source.as_deref().map(MigrationsBy::Source));
        if self.then.is_some() || self.live.is_some() {
            entries.add(MigrationsBy::Active(&self.server));
        }

        if self.live.is_some() {
            entries.add(MigrationsBy::Live);
            entries.extend(self.source.as_deref().map(MigrationsBy::Queue));
            entries.extend(self.target.as_deref().map(MigrationsBy::Incoming));
        }
    }
}

/// The indexes of [`Migration`]. Each has the oldest first.
#[derive(Hash)]
pub enum MigrationsBy<'a> {
    Uuid(&'a str),
    Server(&'a str),
    Source(&'a str),
    /// The one of a server that is in progress.
    Active(&'a str),
    /// Live migrations that are in progress.
    Live,
    /// Those of them that leave a host. Only the first is not queued.
    Queue(&'a str),
    /// Those of them that come to a host.
    Incoming(&'a str),
}

impl IndexKey<Migration> for MigrationsBy<'_> {}
