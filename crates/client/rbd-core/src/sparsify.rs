//! Freeing the space that zeros take.

use crate::directory;
use crate::header::Rbd;
use crate::state::Image;
use crate::sync::{AT_ONCE, each};
use rados_core::{Host, Op};
use std::cell::Cell;
use types::Errno;

impl<R: Host> Image<R> {
    /// Zeros in pieces of so many bytes become holes, and objects without anything else go.
    pub async fn sparsify(&self, piece: u64, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        if !(4096..=self.header().layout.object_size()).contains(&piece) || !piece.is_power_of_two() {
            return Err(Errno::EINVAL);
        }

        let _alone = self.alone().await?;
        self.check_not_migrating()?;

        let header = self.header();
        let done = Cell::new(0);
        let all = header.layout.objects(header.size);
        let work = async |object| {
            if !self.is_absent(object) {
                self.sparsify_object(object, piece).await?;
            }
            done.set(done.get() + 1);
            progress(done.get(), all);
            Ok(())
        };
        each(AT_ONCE, 0..all, &work).await
    }

    async fn sparsify_object(&self, object: u64, piece: u64) -> Result<(), Errno> {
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
