//! The OSDs' time. Leases, deadlines and the age of garbage go by it, so a gateway's clock may be wrong.

use crate::io::call;
use crate::planted::Bug;
use crate::registry;
use crate::store::{ClockReading, Store};
use cls::s3::decode;
use rados_core::{Object, Op};
use std::time::Duration;

impl Store {
    /// The second on the clock of the registry's OSD, at some moment during this call.
    pub(crate) async fn osd_seconds(&self) -> u64 {
        let asked = self.io.time();
        let answer =
            self.submit(Object::new(self.pool, registry::OBJECT), call(Op::read(), "now", &0u8)).await;
        let seconds = match answer.and_then(|answer| decode(&answer.output(0))) {
            Ok(seconds) if !self.has(Bug::OwnClock) => seconds,
            // OSDs before release 0.6 lack the method.
            _ => self.seconds(),
        };

        self.clock_reading.set(Some(ClockReading { asked, seconds }));
        seconds
    }

    /// Milliseconds since 1970 that have passed by this gateway's clock and by the OSD's. Locks and lifecycle
    /// rules go by it, so that one clock which is ahead destroys nothing early.
    pub(crate) async fn confirmed_now(&self) -> u64 {
        let end_of_second = self.osd_seconds().await * 1000 + 999;
        self.now().min(end_of_second)
    }

    /// [`Store::osd_seconds`], or a somewhat earlier second that costs no request. That is safe for setting a
    /// deadline, and for deciding that one has passed.
    pub(crate) async fn recent_osd_seconds(&self) -> u64 {
        let validity = Duration::from_secs(self.tuning.fence) / 4;
        match self.clock_reading.get() {
            Some(ClockReading { asked, seconds }) if (asked..asked + validity).contains(&self.io.time()) => {
                seconds
            }
            _ => self.osd_seconds().await,
        }
    }
}
