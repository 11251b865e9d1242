//! [`Pair`]: the two images of a migration, found by the name of either, in any state that a crash leaves.

use crate::directory::{self, TRASHED_BY_MIGRATION, ignore};
pub(super) use crate::error::{Error, refuse};
use crate::header::{Header, Rbd, update_key};
use crate::migration::spec::{Role, Spec, State};
use crate::names;
use crate::notify::{News, tell_all};
use crate::state::Image;
use bytes::Bytes;
use rados_core::{Host, Op, Pool};
use types::{Errno, PoolId};

/// Where one image of a migration is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// Its pool; -1 for the source of an import.
    pub pool: i64,
    /// The image's namespace in its pool.
    pub namespace: String,
    /// The image's name in that namespace.
    pub name: String,
    /// The id that names the image's objects.
    pub id: String,
}

/// A migration, as `rbd status` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The image that is migrated away.
    pub source: Location,
    /// JSON that describes the source of an import; otherwise empty.
    pub import: String,
    /// The image that takes its place.
    pub target: Location,
    /// How far it is.
    pub state: State,
    /// More about that.
    pub description: String,
}

/// The migration of an image, by the name of its source or its target. EINVAL without one.
pub async fn status<R: Host>(pool: &Pool<R>, name: &str) -> Result<Status, Error> {
    let pair = Pair::find(pool, name).await?;
    let Some(spec) = pair.spec() else { return refuse(Errno::EINVAL, NOT_MIGRATING) };
    Ok(Status {
        source: pair.source.location()?,
        import: spec.import.clone(),
        target: pair.target.location()?,
        state: spec.state,
        description: spec.description.clone(),
    })
}

pub(super) const NOT_MIGRATING: &str = "the image is not migrating";

/// One image of a migration. It need not exist.
pub(super) struct Side<R> {
    pub pool: Pool<R>,
    /// Empty when nothing tells it.
    pub id: String,
    pub name: String,
    pub spec: Option<Spec>,
}

pub(super) struct Pair<R> {
    pub source: Side<R>,
    pub target: Side<R>,
    /// The image whose name was given. A step changes it last, so that the same command finds the rest.
    pub named: Role,
}

impl<R: Host> Pair<R> {
    /// ENOENT without such an image, EINVAL when it is not migrating.
    pub async fn find(pool: &Pool<R>, name: &str) -> Result<Pair<R>, Error> {
        let side = async |id: String| {
            let spec = Spec::load(pool, &id).await?;
            Ok::<_, Errno>(Side { pool: pool.clone(), id, name: name.to_owned(), spec })
        };

        let listed = match directory::id_of(pool, name).await {
            Ok(id) => Some(side(id).await?),
            Err(Errno::ENOENT) => None,
            Err(e) => return Err(e.into()),
        };

        let exists = listed.is_some();
        if let Some(side) = listed.filter(|side| side.spec.is_some()) {
            return Ok(Pair::around(side).await?);
        }

        let trash = directory::trash(pool).await?;
        match trash.into_iter().find(|(_, e)| e.source == TRASHED_BY_MIGRATION && e.name == name) {
            Some((id, _)) => Ok(Pair::around(side(id).await?).await?),
            None if exists => refuse(Errno::EINVAL, NOT_MIGRATING),
            None => Err(Errno::ENOENT.into()),
        }
    }

    /// The pair that an image belongs to. One without a record is a source.
    pub async fn around(this: Side<R>) -> Result<Pair<R>, Errno> {
        let mut other = Side { pool: this.pool.clone(), id: String::new(), name: String::new(), spec: None };
        if let Some(spec) = &this.spec {
            other.pool = spec.other_pool(&this.pool);
            (other.id, other.name) = (spec.image_id.clone(), spec.image_name.clone());
            if spec.is_native() {
                let found = Spec::load(&other.pool, &other.id).await?;
                other.spec = found.filter(|s| s.image_id == this.id && s.role != spec.role);
            }
        }

        let named = this.spec.as_ref().map_or(Role::Source, |spec| spec.role);
        Ok(match named {
            Role::Source => Pair { source: this, target: other, named },
            Role::Target => Pair { source: other, target: this, named },
        })
    }

    /// The record that counts: the target's, while it has one.
    pub fn spec(&self) -> Option<&Spec> {
        self.target.spec.as_ref().or(self.source.spec.as_ref())
    }

    /// Refuses the migrations that only librbd can go on with.
    pub fn check_supported(&self) -> Result<(), Error> {
        match self.spec() {
            Some(spec) if !spec.is_native() => refuse(
                Errno::EOPNOTSUPP,
                "imports and sources of format 1 are not in loligo's rbd: use stock's",
            ),
            Some(spec) if spec.mirroring => refuse(Errno::EOPNOTSUPP, MIRRORED),
            _ => Ok(()),
        }
    }
}

pub(super) const MIRRORED: &str = "the image is mirrored: disable that first, or use stock's rbd";

impl<R: Host> Side<R> {
    pub fn location(&self) -> Result<Location, Errno> {
        let namespace = directory::namespace_name(&self.pool)?;
        Ok(Location { pool: self.pool.id.0, namespace, name: self.name.clone(), id: self.id.clone() })
    }

    pub fn header(&self) -> String {
        names::header(&self.id)
    }

    pub async fn exists(&self) -> Result<bool, Errno> {
        match self.pool.stat(self.header()).await {
            Err(Errno::ENOENT) => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Does something with the image, whatever its record says, and closes it.
    pub async fn with_image<T>(
        &self,
        work: impl AsyncFnOnce(&Image<R>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let image = Image::open_for_migration(&self.pool, &self.id).await?;
        let done = work(&image).await;
        let closed = image.close().await;
        let done = done?;
        closed?;
        Ok(done)
    }

    /// Lets a half made target be opened for its removal. It names its parent before it is on the parent's
    /// list, so the parent may have been migrated away in between.
    pub async fn detach_lost_parent(&self) -> Result<(), Errno> {
        if self.spec.is_some() {
            return Ok(());
        }
        let Some(parent) = Header::load(&self.pool, &self.id, true).await?.parent else { return Ok(()) };

        let its_pool = Pool { id: PoolId(parent.pool), ..self.pool.in_namespace(parent.namespace.clone()) };
        let its_header = Header::load(&its_pool, &parent.image_id, true).await;
        match its_header.and_then(|header| header.snap(parent.snap).map(drop)) {
            Err(Errno::ENOENT) => {
                self.pool.operate(self.header(), Op::write().rbd("parent_detach", |_| {})).await.map(drop)
            }
            found => found,
        }
    }

    /// EBUSY when more than so many have the image open.
    pub async fn check_unused(&self, own_watches: usize) -> Result<(), Error> {
        if self.pool.watchers(self.header()).await?.len() > own_watches {
            return refuse(Errno::EBUSY, "the image is open. `rbd status` lists its watchers");
        }
        Ok(())
    }

    pub async fn set_spec(&mut self, spec: Spec) -> Result<(), Errno> {
        self.pool.operate(self.header(), Op::write().rbd("migration_set", |e| e.put(&spec))).await?;
        self.spec = Some(spec);
        self.announce().await;
        Ok(())
    }

    pub async fn remove_spec(&self) -> Result<(), Errno> {
        if self.spec.is_none() {
            return Ok(());
        }

        let remove = |stored: &Bytes| {
            Ok(self.own_record(stored)?.map(|_| Op::write().rbd("migration_remove", |_| {})))
        };
        ignore(Errno::ENOENT, update_key(&self.pool, &self.id, "migration", remove).await)?;
        self.announce().await;
        Ok(())
    }

    /// The stored record, unless it is that of a later migration.
    fn own_record(&self, stored: &Bytes) -> Result<Option<Spec>, Errno> {
        let stored: Spec = denc::from_bytes(stored).map_err(|_| Errno::EIO)?;
        let is_own = self.spec.as_ref().is_some_and(|spec| spec.image_id == stored.image_id);
        Ok(is_own.then_some(stored))
    }

    /// Moves the state on. It never goes back, whoever else is at work: EBUSY once an abort has begun.
    pub async fn set_state(&self, state: State, description: &str) -> Result<(), Errno> {
        update_key(&self.pool, &self.id, "migration", |stored| {
            let present = self.own_record(stored)?.ok_or(Errno::EBUSY)?.state;
            if present == State::Aborting && state != State::Aborting {
                return Err(Errno::EBUSY);
            }

            Ok((present as u8 <= state as u8).then(|| {
                Op::write().rbd("migration_set_state", |e| {
                    e.u8(state as u8);
                    e.put(description);
                })
            }))
        })
        .await
    }

    /// Tells those who have the image open that its header changed.
    pub async fn announce(&self) {
        tell_all(&self.pool, self.header(), News::HeaderUpdated).await;
    }
}
