//! [`LedgerFile`]: the ledger of a pool and its successor, in the takeover's folder.

use crate::folder::Folder;
use anyhow::Context;
use rados::op::Listed;
use redb::{Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition};
use std::collections::BTreeSet;
use takeover_core::file_systems::Side;
use takeover_core::objects::{Ledger, LedgerError, Match};
use types::{SnapId, Utime};

const CACHE_BYTES: usize = 64 << 20;

/// Namespace, locator and name.
type Key<'a> = (&'a [u8], &'a [u8], &'a [u8]);
/// The versions in the old and in the new pool, and the seconds and nanoseconds of the modification time.
type Value = (u64, u64, u32, u32);

const MATCHES: TableDefinition<Key<'static>, Value> = TableDefinition::new("matches");
const REMOVED_SNAPS: TableDefinition<u64, ()> = TableDefinition::new("removed_snaps");

/// Both directions share one file, so the way back copies only what clients have changed since the switch.
pub struct LedgerFile {
    database: Database,
    /// The side that is written.
    target: Side,
}

fn key_of(object: &Listed) -> Key<'_> {
    (&object.nspace, &object.key, &object.name)
}

impl LedgerFile {
    pub fn open(folder: &Folder, old: i64, new: i64, target: Side) -> anyhow::Result<LedgerFile> {
        let path = folder.path().join(format!("objects-{old}-{new}.redb"));
        let open = || {
            if !path.exists() {
                // A database that was killed while it was being made cannot be opened.
                let draft = path.with_extension("draft");
                std::fs::write(&draft, [])?;
                let database = Database::create(&draft)?;
                let transaction = database.begin_write()?;
                transaction.open_table(MATCHES)?;
                transaction.open_table(REMOVED_SNAPS)?;
                transaction.commit()?;
                std::fs::rename(&draft, &path)?;
            }
            anyhow::Ok(Database::builder().set_cache_size(CACHE_BYTES).open(&path)?)
        };

        let database = open().with_context(|| format!("cannot open {}", path.display()))?;
        Ok(LedgerFile { database, target })
    }

    /// Turns versions of source and target into those of the old and the new pool, and back.
    fn turned(&self, first: u64, second: u64) -> (u64, u64) {
        match self.target {
            Side::New => (first, second),
            Side::Old => (second, first),
        }
    }
}

impl Ledger for LedgerFile {
    fn get(&self, object: &Listed) -> Result<Option<Match>, LedgerError> {
        let table = self.database.begin_read()?.open_table(MATCHES)?;
        let Some(value) = table.get(key_of(object))? else { return Ok(None) };
        let (old, new, sec, nsec) = value.value();
        let (source_version, target_version) = self.turned(old, new);
        Ok(Some(Match { source_version, target_version, mtime: Utime { sec, nsec } }))
    }

    fn count(&self) -> Result<u64, LedgerError> {
        Ok(self.database.begin_read()?.open_table(MATCHES)?.len()?)
    }

    fn update(&self, objects: &[(Listed, Option<Match>)]) -> Result<(), LedgerError> {
        if objects.is_empty() {
            return Ok(());
        }

        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(MATCHES)?;
        for (object, entry) in objects {
            let Some(Match { source_version, target_version, mtime }) = *entry else {
                table.remove(key_of(object))?;
                continue;
            };
            let (old, new) = self.turned(source_version, target_version);
            table.insert(key_of(object), (old, new, mtime.sec, mtime.nsec))?;
        }

        drop(table);
        Ok(transaction.commit()?)
    }

    fn removed_snaps(&self) -> Result<BTreeSet<SnapId>, LedgerError> {
        let table = self.database.begin_read()?.open_table(REMOVED_SNAPS)?;
        table.iter()?.map(|entry| Ok(SnapId(entry?.0.value()))).collect()
    }

    fn add_removed_snaps(&self, snaps: &BTreeSet<SnapId>) -> Result<(), LedgerError> {
        if snaps.is_empty() {
            return Ok(());
        }

        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(REMOVED_SNAPS)?;
        for snap in snaps {
            table.insert(snap.0, ())?;
        }

        drop(table);
        Ok(transaction.commit()?)
    }
}
