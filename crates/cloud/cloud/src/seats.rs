//! [`Seats`]: bounds the files that travel at a time. The slow clients of one project cannot take all seats.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Seats of all projects together, and of one. Each file holds some 3 MiB.
const ALL: usize = 10;
const EACH: usize = 8;

/// See the module's documentation.
pub struct Seats {
    all: Arc<Semaphore>,
    of_project: RefCell<BTreeMap<String, Arc<Semaphore>>>,
}

impl Default for Seats {
    fn default() -> Seats {
        Seats { all: Arc::new(Semaphore::new(ALL)), of_project: RefCell::default() }
    }
}

impl Seats {
    /// Waits for a seat. It is free again when the result is dropped.
    pub async fn take(&self, project: String) -> [OwnedSemaphorePermit; 2] {
        let own = {
            let mut known = self.of_project.borrow_mut();
            known.retain(|_, seats| Arc::strong_count(seats) > 1);
            known.entry(project).or_insert_with(|| Arc::new(Semaphore::new(EACH))).clone()
        };
        let permits = [own.acquire_owned().await, self.all.clone().acquire_owned().await];
        permits.map(|permit| permit.expect("nobody closes the semaphores"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Waker};

    #[test]
    fn one_project_leaves_seats_to_others() {
        let (seats, mut cx) = (Seats::default(), Context::from_waker(Waker::noop()));
        let mut held = Vec::new();
        for (project, seated) in [("greedy", EACH), ("other", ALL - EACH), ("late", 0)] {
            let mut waiting: Vec<_> = (0..20).map(|_| Box::pin(seats.take(project.into()))).collect();
            let got: Vec<_> = waiting.iter_mut().map(|w| w.as_mut().poll(&mut cx)).collect();
            assert_eq!(got.iter().filter(|seat| seat.is_ready()).count(), seated, "{project}");
            held.push((waiting, got));
        }
        drop(held);
        assert!(Box::pin(seats.take("late".into())).as_mut().poll(&mut cx).is_ready());
        assert_eq!(seats.of_project.borrow().len(), 1);
    }
}
