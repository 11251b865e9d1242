//! What the images and their snapshots must hold, by what their clients were told.

use crate::register::{Change, Register, Stamps};
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;
use types::{PoolId, SnapId};

pub(crate) const BLOCK: u64 = 4096;
/// Objects have two blocks.
pub(crate) const ORDER: u8 = 13;
/// No image is larger.
pub(crate) const BLOCKS_MAX: u64 = 8;

pub(crate) fn block_of(stamp: u64) -> Vec<u8> {
    stamp.to_le_bytes().repeat(BLOCK as usize / 8)
}

/// The stamp of each block. One that is torn gets a stamp that no write has.
pub(crate) fn stamps_in(bytes: &Bytes) -> Vec<u64> {
    let mut stamps = Vec::new();
    for block in bytes.chunks(BLOCK as usize) {
        let stamp = u64::from_le_bytes(block[..8].try_into().expect("eight bytes"));
        stamps.push(if block == block_of(stamp) { stamp } else { u64::MAX });
    }
    stamps
}

pub(crate) struct ImageModel {
    pub name: String,
    pub site: Cell<PoolId>,
    /// Since when that site is known to be primary. During a handover it is `u64::MAX`.
    pub primary_since: Cell<u64>,
    pub blocks: RefCell<Vec<Register>>,
    pub snapshots: RefCell<Vec<Rc<SnapshotModel>>>,
    /// Those whose creation is under way or has failed, and when it began.
    pub unfinished_snapshots: RefCell<BTreeMap<String, u64>>,
    /// It may have lacked the exclusive lock at some time.
    pub was_shared: Cell<bool>,
    /// Removals that were begun and not refused. While there are any, the image may lack its data.
    pub removals: Cell<u32>,
}

impl ImageModel {
    pub fn new(name: String, site: PoolId, has_lock: bool, content: Vec<Stamps>) -> Rc<ImageModel> {
        let initial = Change::initial();
        let mut blocks = Vec::new();
        for stamps in content {
            let mut register = Register::default();
            register.add(&initial, stamps);
            blocks.push(register);
        }

        Rc::new(ImageModel {
            name,
            site: Cell::new(site),
            primary_since: Cell::new(0),
            blocks: RefCell::new(blocks),
            snapshots: RefCell::default(),
            unfinished_snapshots: RefCell::default(),
            was_shared: Cell::new(!has_lock),
            removals: Cell::new(0),
        })
    }

    pub fn fill(&self, change: &Rc<Change>, blocks: Range<u64>, stamp: u64) {
        for block in blocks {
            self.blocks.borrow_mut()[block as usize].add(change, [stamp].into());
        }
    }

    /// Judges a read from block `first` on.
    pub fn check(&self, time: &RangeInclusive<u64>, first: u64, bytes: &Bytes) -> Result<(), String> {
        for (block, stamp) in (first as usize..).zip(stamps_in(bytes)) {
            let allowed = self.blocks.borrow()[block].allowed(time);
            if !allowed.contains(&stamp) {
                return Err(format!(
                    "block {block} of {} has {stamp}, and not one of {allowed:?}",
                    self.name
                ));
            }
        }
        Ok(())
    }

    /// Notes a snapshot that was taken in this time.
    pub fn add_snapshot(&self, name: String, id: Option<SnapId>, taken: RangeInclusive<u64>) {
        let content = self.blocks.borrow().iter().map(|register| register.allowed(&taken)).collect();
        let snapshot = Rc::new(SnapshotModel {
            name,
            id,
            content: RefCell::new(content),
            may_be_gone: Cell::new(false),
        });

        self.snapshots.borrow_mut().push(snapshot);
    }

    pub fn may_lack(&self, snapshot: &SnapshotModel) -> bool {
        snapshot.may_be_gone.get() || self.removals.get() > 0
    }
}

pub(crate) struct SnapshotModel {
    pub name: String,
    /// Only of a group's snapshot, which has no name in the image.
    pub id: Option<SnapId>,
    pub content: RefCell<Vec<Stamps>>,
    /// Somebody has begun to remove it.
    pub may_be_gone: Cell<bool>,
}

impl SnapshotModel {
    /// Judges a whole read. Later reads must find the same.
    pub fn check(&self, image: &ImageModel, bytes: &Bytes) -> Result<(), String> {
        for (block, stamp) in stamps_in(bytes).into_iter().enumerate() {
            let allowed = &mut self.content.borrow_mut()[block];
            if !allowed.contains(&stamp) {
                let name = format!("{}@{}", image.name, self.name);
                return Err(format!("block {block} of {name} has {stamp}, and not one of {allowed:?}"));
            }
            *allowed = [stamp].into();
        }
        Ok(())
    }
}

/// All images of a run.
#[derive(Default)]
pub(crate) struct Model {
    pub images: RefCell<Vec<Rc<ImageModel>>>,
    /// Clones whose making is under way, or has failed.
    pub unfinished_clones: RefCell<Vec<Rc<ImageModel>>>,
    /// The id of the group, and its images.
    pub group: RefCell<(String, Vec<Rc<ImageModel>>)>,
    last_number: Cell<u64>,
}

impl Model {
    /// For a stamp or a name.
    pub fn next_number(&self) -> u64 {
        self.last_number.set(self.last_number.get() + 1);
        self.last_number.get()
    }
}
