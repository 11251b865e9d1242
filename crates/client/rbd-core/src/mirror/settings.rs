//! [`Settings`]: what a mirror snapshot keeps of an image beside its bytes (librbd's `ImageState`).

use crate::directory::ignore;
use crate::header::input;
use crate::ids;
use crate::state::Image;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use rados_core::{Host, Pool};
use std::collections::BTreeMap;
use types::rbd::{SnapNamespace, feature, snap_ns};
use types::{Errno, SnapId};

const OBJECT_SIZE: usize = 4 << 20;
const OBJECTS_MAX: u32 = 16;
/// Metadata with such a key belongs to one site.
const INTERNAL: &str = ".rbd";
/// Features that follow from others, or belong to one site.
const IMPLICIT: u64 = feature::STRIPINGV2
    | feature::DATA_POOL
    | feature::FAST_DIFF
    | feature::INTERNAL
    | feature::NON_PRIMARY
    | feature::DIRTY_CACHE;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct UserSnap {
    pub name: String,
    pub protection: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    pub name: String,
    pub features: u64,
    pub snap_limit: Option<u64>,
    pub snaps: BTreeMap<u64, UserSnap>,
    pub metadata: BTreeMap<String, Bytes>,
}

impl Encode for UserSnap {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&SnapNamespace::default());
            e.put(&self.name);
            e.u8(self.protection);
        });
    }
}

impl Decode for UserSnap {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("SnapState", 1)?;
        d.get::<SnapNamespace>()?;
        Ok(UserSnap { name: d.string()?, protection: d.u8()? })
    }
}

impl Encode for Settings {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.name);
            e.u64(self.features);
            e.u64(self.snap_limit.unwrap_or(u64::MAX));
            e.put(&self.snaps);
            e.put(&self.metadata);
        });
    }
}

impl Decode for Settings {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("ImageState", 1)?;
        let name = d.string()?;
        let features = d.u64()?;
        let snap_limit = Some(d.u64()?).filter(|limit| *limit != u64::MAX);
        Ok(Settings { name, features, snap_limit, snaps: d.get()?, metadata: d.get()? })
    }
}

fn object(id: &str, snap: SnapId, index: u32) -> String {
    format!("rbd_mirror_snapshot.{id}.{}.{index}", snap.0)
}

/// The first object begins with the number of all.
fn head(count: u32) -> Bytes {
    input(|e| e.versioned(1, 1, |e| e.u32(count)))
}

fn count(d: &mut Decoder<'_>) -> Result<u32, Errno> {
    let count = d.open("ImageStateHeader", 1).and_then(|(_, mut d)| d.u32());
    count.ok().filter(|count| *count <= OBJECTS_MAX).ok_or(Errno::EBADMSG)
}

impl Settings {
    pub(super) async fn load<R: Host>(pool: &Pool<R>, id: &str, snap: SnapId) -> Result<Settings, Errno> {
        let first = pool.read(object(id, snap, 0), 0, 0).await?;
        let mut all = first.to_vec();
        for index in 1..count(&mut Decoder::new(&first))? {
            all.extend(pool.read(object(id, snap, index), 0, 0).await?);
        }

        let all = Bytes::from(all);
        let mut d = Decoder::new(&all);
        count(&mut d)?;
        d.get().map_err(|_| Errno::EBADMSG)
    }

    pub(super) async fn store<R: Host>(&self, image: &Image<R>, snap: SnapId) -> Result<(), Errno> {
        let body = input(|e| e.put(self));
        let count = (head(0).len() + body.len()).div_ceil(OBJECT_SIZE) as u32;
        if count > OBJECTS_MAX {
            return Err(Errno::EFBIG);
        }

        let all = [head(count), body].concat();
        for (index, part) in all.chunks(OBJECT_SIZE).enumerate() {
            let name = object(image.id(), snap, index as u32);
            image.pool().write_full(name, Bytes::copy_from_slice(part)).await?;
        }

        Ok(())
    }
}

impl<R: Host> Image<R> {
    pub(super) async fn present_settings(&self) -> Result<Settings, Errno> {
        let header = self.header();
        let mut metadata = self.metadata().await?;
        metadata.retain(|key, _| !key.starts_with(INTERNAL));

        let of_users = header.snaps.values().filter(|snap| snap.info.namespace.kind == snap_ns::USER);
        let snaps = of_users.map(|snap| {
            (snap.info.id.0, UserSnap { name: snap.info.name.clone(), protection: snap.protection })
        });
        Ok(Settings {
            // Users may open an image without the right to read the directory.
            name: ids::name_of(self.pool(), self.id()).await.unwrap_or_else(|_| self.name()),
            features: header.features & !IMPLICIT,
            snap_limit: self.snap_limit().await?,
            snaps: snaps.collect(),
            metadata,
        })
    }

    /// The first object goes last, since it leads to the others.
    pub(crate) async fn remove_mirror_settings(&self, snap: SnapId) -> Result<(), Errno> {
        let first = match self.pool().read(object(self.id(), snap, 0), 0, 64).await {
            Err(Errno::ENOENT) => return Ok(()),
            first => first?,
        };
        for index in (0..count(&mut Decoder::new(&first)).unwrap_or(1).max(1)).rev() {
            ignore(Errno::ENOENT, self.pool().remove(object(self.id(), snap, index)).await)?;
        }

        Ok(())
    }
}
