//! Freeing the space that zeros take.

use crate::directory;
use crate::header::{Header, Rbd};
use crate::state::Image;
use rados_core::{Host, Op};
use types::Errno;

impl<R: Host> Image<R> {
    /// Zeros in pieces of so many bytes become holes, and objects without anything else go.
    pub async fn sparsify(&self, piece: u64, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        if !(4096..=self.header().layout.object_size()).contains(&piece) || !piece.is_power_of_two() {
            return Err(Errno::EINVAL);
        }

        let count = |header: &Header| header.layout.objects(header.size);
        let work = async |object| self.sparsify_object(object, piece).await;
        self.in_turns(count, work, progress).await.map(drop)
    }

    async fn sparsify_object(&self, object: u64, piece: u64) -> Result<(), Errno> {
        if self.is_absent(object) {
            return Ok(());
        }

        let data = self.0.data.borrow().clone();
        let name = self.object_name(object);

        // (Without the object nothing is written, and the map stays as it is.)
        match data.stat(name.clone()).await {
            Ok(_) => {}
            Err(Errno::ENOENT) => return Ok(()),
            Err(e) => return Err(e),
        }

        // An empty object still hides the parent's bytes. Any other goes in the same call, since a client
        // without the lock may write at any moment.
        let may_go = !self.is_shared(object);
        let punch = Op::write().rbd("sparsify", |e| {
            e.u64(piece);
            e.bool(may_go && !planted!(SparsifyRemovesLater));
        });

        let objects = object..object + 1;
        self.will_exist(objects.clone()).await?;
        directory::ignore(Errno::ENOENT, self.change_object(object, punch).await)?;

        match data.stat(name).await {
            Ok((0, _)) if may_go && planted!(SparsifyRemovesLater) => self.remove_objects(objects).await,
            Ok(_) => Ok(()),
            Err(Errno::ENOENT) => {
                self.will_go(objects.clone()).await?;
                self.are_gone(objects).await
            }
            Err(e) => Err(e),
        }
    }
}
