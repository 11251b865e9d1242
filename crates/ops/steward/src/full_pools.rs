//! Writes to a full pool wait until there is room. Work that would do so fails first, or says that it waits.

use crate::Cluster;
use anyhow::ensure;
use backup::Wait;
use rados::{Local, Rados};
use std::time::Duration;
use types::{osdmap, pool};

const LOOK_PERIOD: Duration = Duration::from_secs(5);

pub(crate) fn full_pools(rados: &Local) -> Vec<String> {
    let map = rados.map();
    let is_full = |id| {
        map.has_flag(osdmap::flag::FULL) || map.pool(id).is_some_and(|pool| pool.has_flag(pool::flag::FULL))
    };
    map.pool_names.iter().filter(|(id, _)| is_full(**id)).map(|(_, name)| name.to_string()).collect()
}

/// Does some work, and meanwhile says `text` with the pools that `look` gives after each period, if any.
pub(crate) async fn announcing_pools<T>(
    text: &str,
    period: Duration,
    look: impl AsyncFn() -> Vec<String>,
    work: impl Future<Output = T>,
) -> T {
    let watch = async {
        let mut announced = Vec::new();
        let mut _wait = None;
        loop {
            tokio::time::sleep(period).await;

            let pools = look().await;
            if pools != announced {
                _wait = (!pools.is_empty()).then(|| Wait::begin(format!("{text} {}", pools.join(", "))));
                announced = pools;
            }
        }
    };

    tokio::select! {
        result = work => result,
        never = watch => never,
    }
}

impl Cluster {
    /// Fails if one of these pools is full, or out of reach. Each comes with its cluster, if that is another.
    pub(crate) async fn check_room_for_snapshot<'a>(
        &self,
        pools: impl IntoIterator<Item = (Option<&'a str>, &'a str)>,
    ) -> anyhow::Result<()> {
        for (cluster, pool) in pools {
            let full = full_pools(&self.session(cluster, pool).await?);
            let name = pool.split('/').next().unwrap_or_default();
            ensure!(full.iter().all(|other| other != name), "the pool {name} is full, and takes no snapshot");
        }
        Ok(())
    }

    /// Does some work, and meanwhile announces the pools that are full.
    pub(crate) async fn noting_full_pools<T>(&self, work: impl Future<Output = T>) -> T {
        let look = async || {
            self.rados.await_map(None).await;
            full_pools(&self.rados)
        };
        announcing_pools("waiting for room, if it needs a full pool:", LOOK_PERIOD, look, work).await
    }
}
