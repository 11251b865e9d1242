//! [`Transfers`]: bounds the uploads, or the downloads, that run at a time.
//!
//! A client decides how long its transfer takes, so no project may have to wait for another's. Each project
//! has a permit of its own; only its further transfers compete for the shared ones.

use http_core::Fault;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Projects that may use their own permit at a time. A transfer holds some 3 MiB, and an upload two threads.
const PROJECTS_MAX: usize = 64;
/// Permits that all projects share.
const SHARED: usize = 8;
/// Transfers of one project that run.
const RUNNING_MAX: usize = 8;
/// Transfers of one project that run or wait. Each holds one of the server's connections.
const ADMITTED_MAX: usize = 128;

/// The permits of all projects.
pub struct Transfers {
    own: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    projects: RefCell<BTreeMap<String, Rc<Project>>>,
}

/// The permits of one project. Each admitted transfer holds a reference.
struct Project {
    own: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

/// An admitted transfer. Dropping it frees its permits.
pub struct Transfer {
    project: Rc<Project>,
    all_own: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    permits: Vec<OwnedSemaphorePermit>,
}

fn semaphore(permits: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(permits))
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    semaphore.clone().acquire_owned().await.expect("nobody closes the semaphores")
}

impl Default for Transfers {
    fn default() -> Transfers {
        Transfers { own: semaphore(PROJECTS_MAX), shared: semaphore(SHARED), projects: RefCell::default() }
    }
}

impl Transfers {
    /// Admits a transfer, unless its project has too many already.
    pub fn admit(&self, project: String) -> Result<Transfer, Fault> {
        let mut projects = self.projects.borrow_mut();
        projects.retain(|_, project| Rc::strong_count(project) > 1);

        let new = || Rc::new(Project { own: semaphore(1), running: semaphore(RUNNING_MAX) });
        let project = projects.entry(project).or_insert_with(new);
        if Rc::strong_count(project) > ADMITTED_MAX {
            let message = format!("This project has {ADMITTED_MAX} transfers of images that run or wait.");
            return Err(Fault::new(429, message).with("retry-after", "5"));
        }

        let all_own = self.own.clone();
        let shared = self.shared.clone();
        Ok(Transfer { project: project.clone(), all_own, shared, permits: Vec::new() })
    }
}

impl Transfer {
    /// Waits until it may run.
    pub async fn start(&mut self) {
        self.permits.push(acquire(&self.project.running).await);
        let own = async { vec![acquire(&self.project.own).await, acquire(&self.all_own).await] };
        let permits = tokio::select! {
            biased;
            own = own => own,
            shared = acquire(&self.shared) => vec![shared],
        };
        self.permits.extend(permits);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    /// The transfers of one project, none of which ends by itself.
    struct Client {
        running: Vec<Transfer>,
        waiting: Vec<Pin<Box<dyn Future<Output = Transfer>>>>,
    }

    impl Client {
        fn new(all: &Transfers, project: &str, transfers: usize) -> Client {
            let mut client = Client { running: Vec::new(), waiting: Vec::new() };
            for _ in 0..transfers {
                let mut transfer = all.admit(project.into()).unwrap();
                client.waiting.push(Box::pin(async move {
                    transfer.start().await;
                    transfer
                }));
            }

            client.poll();
            client
        }

        /// The number of those that run.
        fn poll(&mut self) -> usize {
            self.waiting.retain_mut(|w| match w.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(transfer) => {
                    self.running.push(transfer);
                    false
                }
                Poll::Pending => true,
            });
            self.running.len()
        }
    }

    #[test]
    fn stalled_projects_keep_no_other_from_its_transfers() {
        let all = Transfers::default();
        let mut stalled: Vec<_> = (1..PROJECTS_MAX).map(|n| Client::new(&all, &n.to_string(), 20)).collect();
        assert_eq!(stalled[0].poll(), RUNNING_MAX);
        assert_eq!(stalled.iter_mut().map(Client::poll).sum::<usize>(), stalled.len() + SHARED);

        let mut late = Client::new(&all, "late", 20);
        for _ in 0..20 {
            assert_eq!(late.poll(), 1);
            late.running.clear();
        }

        let _last = Client::new(&all, "last", 1);
        let mut beyond = Client::new(&all, "beyond", 1);
        assert_eq!(beyond.poll(), 0, "memory is bounded");
        stalled.pop();
        assert_eq!(beyond.poll(), 1);
    }

    #[test]
    fn a_project_cannot_queue_without_end() {
        let all = Transfers::default();
        let greedy = Client::new(&all, "greedy", ADMITTED_MAX);
        assert_eq!(all.admit("greedy".into()).err().map(|f| f.status), Some(429));
        assert_eq!(Client::new(&all, "other", 1).poll(), 1);

        drop(greedy);
        assert_eq!(Client::new(&all, "greedy", 20).poll(), RUNNING_MAX);
        assert_eq!(all.projects.borrow().len(), 1);
    }
}
