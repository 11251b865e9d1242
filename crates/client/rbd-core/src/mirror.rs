//! The pool's knowledge of an image's mirroring. Mirroring itself is `rbd-mirror`'s work.

use crate::header::input;
use crate::names;
use crate::state::Image;
use denc::{Decode, Decoder, DencError};
use rados_core::Host;
use types::Errno;

/// An image's mirroring (`cls::rbd::MirrorImage`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    /// The same in all clusters.
    pub global_id: String,
    /// 0 while it is disabled, 1 enabled, 2 disabled.
    pub state: u8,
    /// 0 by the journal, 1 by snapshots.
    pub mode: u8,
}
impl Default for Mirror {
    /// None.
    fn default() -> Self {
        Mirror { global_id: String::new(), state: 2, mode: 0 }
    }
}
impl Decode for Mirror {
    const MIN_SIZE: usize = 11;
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("MirrorImage", 2)?;
        let (global_id, state) = (d.string()?, d.u8()?);
        Ok(Mirror { global_id, state, mode: if v >= 2 { d.u8()? } else { 0 } })
    }
}

impl<R: Host> Image<R> {
    /// The image's mirroring, if there is any.
    pub async fn mirror(&self) -> Result<Option<Mirror>, Errno> {
        let args = input(|e| e.put(&*self.0.id));
        match self.0.pool.call(names::MIRRORING, "rbd", "mirror_image_get", &args).await {
            Ok(found) => denc::from_bytes(&found).map(Some).map_err(|_| Errno::EIO),
            Err(Errno::ENOENT | Errno::EOPNOTSUPP) => Ok(None),
            Err(e) => Err(e),
        }
    }
}
