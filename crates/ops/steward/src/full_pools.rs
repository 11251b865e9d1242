//! Writes to a full pool wait until there is room. Work that would do so fails first, or says that it waits.

use crate::Cluster;
use anyhow::ensure;
use backup::Wait;
use rados::Rados;
use std::time::Duration;
use types::{osdmap, pool};

const LOOK_PERIOD: Duration = Duration::from_secs(5);

impl Cluster {
    fn full_pools(&self) -> Vec<String> {
        let map = self.rados.map();
        let is_full = |id| {
            map.has_flag(osdmap::flag::FULL)
                || map.pool(id).is_some_and(|pool| pool.has_flag(pool::flag::FULL))
        };
        map.pool_names.iter().filter(|(id, _)| is_full(**id)).map(|(_, name)| name.to_string()).collect()
    }

    /// Fails if one of these pools is full. Each may have `/NAMESPACE`.
    pub(crate) fn check_room_for_snapshot<'a>(
        &self,
        pools: impl IntoIterator<Item = &'a str>,
    ) -> anyhow::Result<()> {
        let full = self.full_pools();
        for pool in pools {
            let name = pool.split('/').next().unwrap_or_default();
            ensure!(full.iter().all(|other| other != name), "the pool {name} is full, and takes no snapshot");
        }
        Ok(())
    }

    /// Does some work, and meanwhile announces the pools that are full.
    pub(crate) async fn noting_full_pools<T>(&self, work: impl Future<Output = T>) -> T {
        let watch = async {
            let mut announced = Vec::new();
            let mut _wait = None;
            loop {
                tokio::time::sleep(LOOK_PERIOD).await;
                self.rados.await_map(None).await;

                let full = self.full_pools();
                if full != announced {
                    let text = format!("waiting for room, if it needs a full pool: {}", full.join(", "));
                    _wait = (!full.is_empty()).then(|| Wait::begin(text));
                    announced = full;
                }
            }
        };

        tokio::select! {
            result = work => result,
            never = watch => never,
        }
    }
}
