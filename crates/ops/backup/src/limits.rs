//! [`Limits`]: how much of a store's link one job or command may use.

use std::cell::Cell;
use std::num::{NonZeroU64, NonZeroUsize};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// With 100 ms for a request, so many chunks fill a link of 5 Gbit/s.
const DEFAULT_CONNECTIONS: usize = 16;
/// Time that was not used for transfers is made up for, to this length.
const CREDIT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    /// The chunks that are under way at a time.
    pub connections: Option<NonZeroUsize>,
    /// In bytes a second.
    pub upload: Option<NonZeroU64>,
    /// In bytes a second.
    pub download: Option<NonZeroU64>,
}

impl Limits {
    pub(crate) fn connections(&self) -> usize {
        self.connections.map_or(DEFAULT_CONNECTIONS, NonZeroUsize::get)
    }
}

/// Spaces transfers out, so that together they keep to a rate.
#[derive(Default)]
pub(crate) struct Pacer {
    /// When all bytes so far are paid for.
    paid_at: Cell<Option<Instant>>,
}

impl Pacer {
    /// Waits as long as these bytes take at that rate, behind those of all earlier calls.
    pub async fn pace(&self, bytes: usize, rate: Option<NonZeroU64>) {
        let Some(rate) = rate else { return };
        let now = Instant::now();
        let earliest = now.checked_sub(CREDIT).unwrap_or(now);
        let start = self.paid_at.get().map_or(now, |paid_at| paid_at.max(earliest));

        let end = start + Duration::from_secs_f64(bytes as f64 / rate.get() as f64);
        self.paid_at.set(Some(end));
        sleep_until(end).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;

    #[tokio::test(start_paused = true)]
    async fn transfers_share_the_rate_and_an_idle_hour_buys_one_second() {
        let pacer = Pacer::default();
        let seconds_of_ten = async |rate| {
            let began = Instant::now();
            join_all([4000; 10].map(|bytes| pacer.pace(bytes, NonZeroU64::new(rate)))).await;
            began.elapsed().as_secs()
        };

        assert_eq!(seconds_of_ten(0).await, 0);
        assert_eq!(seconds_of_ten(1000).await, 40);
        tokio::time::sleep(Duration::from_secs(3600)).await;
        assert_eq!(seconds_of_ten(1000).await, 39);
    }
}
