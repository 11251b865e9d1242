//! What befalls a client when it sends a request, and what befalls a whole site.

use crate::clock::{MS, SECOND};
use crate::monitor::SITES;
use rng::Rng;
use std::cell::{Cell, RefCell};
use types::PoolId;

/// Below a notify's timeout, above it, around a watch's, and above a watch's and a short fence's together.
const DURATIONS: [u64; 7] =
    [100 * MS, 2 * SECOND, 7 * SECOND, 14 * SECOND, 28 * SECOND, 45 * SECOND, 150 * SECOND];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process stands still. What it has sent still arrives.
    Freeze,
    /// The process runs, and its messages wait in both directions.
    CutOff,
    Death,
}

/// One fault of one client.
pub(crate) struct Outage {
    pub fault: Fault,
    pub duration: u64,
    /// The OSD closes the session, as at its restart. Notifies that were on their way are lost.
    pub ends_session: bool,
    /// The client never comes back, and nobody closes its session. It is watched for `duration`.
    pub is_endless: bool,
}

/// A site stops answering for ever.
#[derive(Clone, Copy)]
pub(crate) struct Disaster {
    pub site: PoolId,
    /// It happens when so many actions are left.
    pub budget: u64,
}

pub(crate) struct Faults {
    /// Of the requests that a fault follows.
    pub permille: Cell<u64>,
    kinds: Vec<Fault>,
    durations: &'static [u64],
    /// Draws the faults that never end.
    endless: RefCell<Rng>,
}

impl Faults {
    pub fn new(rng: &mut Rng, seed: u64) -> Faults {
        let mut kinds = vec![Fault::Freeze, Fault::CutOff, Fault::Death];
        kinds.retain(|_| rng.chance(700));

        // In some runs, most watches survive.
        let durations = if rng.chance(300) { &DURATIONS[..5] } else { &DURATIONS[..] };
        Faults { permille: Cell::new(0), kinds, durations, endless: RefCell::new(Rng::stream(seed, 1)) }
    }

    pub fn draw(&self, rng: &mut Rng) -> Option<Outage> {
        if self.kinds.is_empty() || !rng.chance(self.permille.get()) {
            return None;
        }

        let fault = *rng.pick(&self.kinds);
        let duration = *rng.pick(self.durations);
        let is_endless = self.endless.borrow_mut().chance(100);
        Some(Outage { fault, duration, ends_session: rng.chance(500), is_endless })
    }

    pub fn draw_disaster(&self, budget: u64) -> Option<Disaster> {
        let mut rng = self.endless.borrow_mut();
        if !rng.chance(400) {
            return None;
        }
        Some(Disaster { site: *rng.pick(&SITES), budget: rng.below(budget) })
    }
}
