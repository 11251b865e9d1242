//! [`Spec`]: the record in the headers of both images of a migration (`cls::rbd::MigrationSpec`).

use denc::{Decode, Decoder, DencError, Encode, Encoder};
use rados_core::{Pool, Rados};
use std::collections::BTreeMap;
use types::{Errno, PoolId, SnapId};

/// Describes an abort that began after all was copied. The target does not read from the source again then.
pub(crate) const ABORT_AFTER_EXECUTE: &str = "after execute";
/// Describes an abort whose source is up to date. The target's bytes mean nothing any more.
pub(crate) const ABORT_REMOVING: &str = "removing the destination";

/// The part that an image has in a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is migrated away.
    Source = 1,
    /// It takes the source's place.
    Target = 2,
}

/// How far a migration is. The numbers are those of `rbd_image_migration_state_t`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It failed, or its state is unknown here.
    Error = 0,
    /// The target is being made.
    Preparing = 1,
    /// The target is usable.
    Prepared = 2,
    /// Objects are being copied.
    Executing = 3,
    /// The target needs the source no more.
    Executed = 4,
    /// It is being taken back.
    Aborting = 5,
}

impl State {
    /// Its name, as `rbd status` shows it.
    pub fn name(self) -> &'static str {
        match self {
            State::Error => "error",
            State::Preparing => "preparing",
            State::Prepared => "prepared",
            State::Executing => "executing",
            State::Executed => "executed",
            State::Aborting => "aborting",
        }
    }

    fn of(number: u8) -> State {
        let all = [State::Preparing, State::Prepared, State::Executing, State::Executed, State::Aborting];
        all.into_iter().find(|s| *s as u8 == number).unwrap_or(State::Error)
    }
}

/// One image's record of its migration. Pool and names are those of the other image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The part of the image that holds the record.
    pub role: Role,
    /// The other image's pool; -1 for an import.
    pub pool: i64,
    /// The image's namespace in its pool.
    pub namespace: String,
    /// Its name when the migration began.
    pub image_name: String,
    /// Its id; empty for a source of format 1.
    pub image_id: String,
    /// In the target: its snapshots, by those of the source.
    pub snaps: BTreeMap<SnapId, SnapId>,
    /// In the target: the source's size.
    pub overlap: u64,
    /// The target gets the bytes of the source's parent, too.
    pub flatten: bool,
    /// The source was mirrored.
    pub mirroring: bool,
    /// How far the migration is.
    pub state: State,
    /// More about that, such as `40% complete`.
    pub description: String,
    /// 0 when it was mirrored by the journal, 1 by snapshots.
    pub mirror_mode: u8,
    /// JSON that describes the source of an import.
    pub import: String,
}

impl Spec {
    /// Reads the record in a header. `None` without it, or without the header.
    pub(crate) async fn load<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Option<Spec>, Errno> {
        match pool.call(crate::names::header(id), "rbd", "migration_get", &[]).await {
            Ok(found) => denc::from_bytes(&found).map(Some).map_err(|_| Errno::EIO),
            Err(Errno::EINVAL | Errno::ENOENT) => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// True in a target that still reads from its source.
    pub fn is_pending(&self) -> bool {
        let is_marked = [ABORT_AFTER_EXECUTE, ABORT_REMOVING].contains(&self.description.as_str());
        let needs_source = match self.state {
            State::Prepared | State::Executing => true,
            State::Aborting => !is_marked,
            State::Error | State::Preparing | State::Executed => false,
        };
        self.role == Role::Target && needs_source
    }

    /// True when the other image is one of format 2 in this cluster.
    pub(crate) fn is_native(&self) -> bool {
        self.import.is_empty() && !self.image_id.is_empty()
    }

    /// Whether users may open the image that holds the record.
    pub(crate) fn check_open(&self, read_only: bool) -> Result<(), Errno> {
        match (self.role, self.state) {
            (Role::Target, State::Error) => Err(Errno::EINVAL),
            (Role::Target, State::Preparing) => Err(Errno::EBUSY),
            (Role::Target, State::Aborting) if self.description == ABORT_REMOVING => Err(Errno::EBUSY),
            (Role::Source, _) | (Role::Target, State::Aborting) if !read_only => Err(Errno::EROFS),
            _ => Ok(()),
        }
    }

    /// The target's newest snapshot that came from the source; 0 without any.
    pub(crate) fn last_snap(&self) -> SnapId {
        self.snaps.values().max().copied().unwrap_or(SnapId(0))
    }

    /// Pool and namespace of the other image.
    pub(crate) fn other_pool<R: Clone>(&self, like: &Pool<R>) -> Pool<R> {
        Pool { id: PoolId(self.pool), nspace: self.namespace.clone().into(), ..like.clone() }
    }
}

impl Encode for Spec {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(3, 1, |e| {
            e.u8(self.role as u8);
            e.i64(self.pool);
            e.put(&self.namespace);
            e.put(&self.image_name);
            e.put(&self.image_id);
            e.put(&self.snaps);

            e.u64(self.overlap);
            e.bool(self.flatten);
            e.bool(self.mirroring);
            e.u8(self.state as u8);
            e.put(&self.description);
            e.u8(self.mirror_mode);
            e.put(&self.import);
        });
    }
}

impl Decode for Spec {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("MigrationSpec", 3)?;
        Ok(Spec {
            role: if d.u8()? == Role::Source as u8 { Role::Source } else { Role::Target },
            pool: d.i64()?,
            namespace: d.string()?,
            image_name: d.string()?,
            image_id: d.string()?,
            snaps: d.get()?,
            overlap: d.u64()?,
            flatten: d.bool()?,
            mirroring: d.bool()?,
            state: State::of(d.u8()?),
            description: d.string()?,
            mirror_mode: if v >= 2 { d.u8()? } else { 0 },
            import: if v >= 3 { d.string()? } else { String::new() },
        })
    }
}
