//! The db device: flash for the index of a store on a hard disk, from format level 3 on.
//!
//! Its units are numbered from [`DB_BASE`], and it has a [`Space`] of its own. So the rest of the store knows
//! one range of units, and only the border to the shell tells the devices apart.
//!
//! It takes the first copies of pages while it has space. Mirrors stay on the data device, so a blank db
//! device in the place of a lost one loses nothing.

use crate::bitmap::Bitmap;
use crate::device::{DB_BASE, Dev, IoBatch, IoStep, ReadDevice, UNIT_BYTES, UnitWrite, resolve};
use crate::index_changes::Item;
use crate::keys;
use crate::open::{DATA_BYTES_MIN, OpenError};
use crate::space::Space;
use crate::space_map::Layout;
use crate::state::State;
use crate::superblock::{DbRef, Superblock};
use denc::Features;
use levels::StorageLevel;
use types::Fsid;

/// The first MiB has only the label. So a device that never got its label is still blank there.
const LABEL_UNITS: u32 = 256;
const MAGIC: &[u8; 8] = b"loligodb";

fn label(uuid: Fsid) -> Vec<u8> {
    let mut unit = [&MAGIC[..], &uuid.0].concat();
    unit.resize(UNIT_BYTES as usize, 0);
    unit
}

/// The bits of a db device without pages.
pub fn empty_map(units: u64) -> Bitmap {
    let mut map = Bitmap::new(units);
    map.fill((0, units.min(LABEL_UNITS.into()) as u32), true);
    map
}

/// Refuses a db device that is missing, too small, or somebody else's.
pub fn check(dev: &dyn ReadDevice, superblock: &Superblock) -> Result<(), OpenError> {
    let have = dev.size(Dev::Db);
    let need = superblock.db.map_or(0, |db| db.units * UNIT_BYTES);
    if have == 0 {
        return if need == 0 { Ok(()) } else { Err(OpenError::LostDb(need)) };
    }
    if have < need.max(DATA_BYTES_MIN) {
        return Err(OpenError::TooSmall { dev: Dev::Db, have, need: need.max(DATA_BYTES_MIN) });
    }

    let head = dev.read_at(Dev::Db, 0, LABEL_UNITS as usize * UNIT_BYTES as usize)?;
    let is_usable = head.starts_with(&label(superblock.uuid)) || head.iter().all(|byte| *byte == 0);
    if is_usable { Ok(()) } else { Err(OpenError::ForeignDb) }
}

impl State {
    /// Units of the db device that the next checkpoint has, if that is more than now.
    pub fn db_growth(&self) -> Option<u64> {
        let units = self.io.dev.size(Dev::Db) / UNIT_BYTES;
        let is_more = units > self.db.as_ref().map_or(0, Space::units);
        (is_more && self.superblock.level >= StorageLevel::V3).then_some(units)
    }

    /// A checkpoint freezes, and takes in a db device that is new or larger. Answers its new layout.
    pub fn freeze_db(&mut self) -> Option<Item> {
        let growth = self.db_growth();
        let new = |units| Space::from_walk(empty_map(units), Layout::default(), DB_BASE);
        self.db = self.db.take().or_else(|| growth.map(new));

        let db = self.db.as_mut()?;
        db.evict(self.config.space_cache_bytes);
        db.freeze();
        if let Some(units) = growth.filter(|units| *units > db.units()) {
            db.grow(&mut self.io, units);
        }

        // Before any page: those may fill the device.
        let Some(has_changed) = db.extend_layout(&mut self.io) else {
            self.fail("the db device is too full for its space map");
            return None;
        };
        has_changed.then(|| Item::Pair(keys::db_layout(), Some(denc::to_bytes(&db.layout, Features::ALL))))
    }

    /// The last writes of a checkpoint to the db device, and what its superblock says of that.
    pub fn finish_db_checkpoint(&self, writes: &mut Vec<UnitWrite>) -> Option<DbRef> {
        let db = self.db.as_ref()?;
        if !db.is_stored() {
            writes.push(UnitWrite { unit: DB_BASE, bytes: label(self.uuid).into(), read_soon: false });
        }

        let (space_map, of_directory) = db.directory_writes(self.superblock.db.map(|db| db.space_map));
        writes.extend(of_directory);
        Some(DbRef { units: db.units(), space_map })
    }

    /// Gives the writes of a background batch their devices. A sync of the data is one of the db, too.
    pub fn route(&mut self, mut batch: IoBatch) -> IoBatch {
        if self.db.is_none() {
            return batch;
        }

        for mut step in std::mem::take(&mut batch.steps) {
            match &mut step {
                IoStep::Write { dev, off, .. } => {
                    (*dev, *off) = resolve(*off);
                    self.is_db_unsynced |= *dev == Dev::Db;
                }
                IoStep::Sync { .. } if std::mem::take(&mut self.is_db_unsynced) => {
                    batch.steps.push(IoStep::Sync { dev: Dev::Db });
                }
                IoStep::Sync { .. } | IoStep::Discard { .. } => {}
            }

            batch.steps.push(step);
        }

        batch
    }
}
