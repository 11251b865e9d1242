//! [`Fencing`]: the leader's access to Ceph for jobs. It keeps the jobs of former leaders from doing harm.
//!
//! A former leader may stand still, or be cut off, in the middle of a job. So a leader commits the address of
//! a RADOS client before it runs a job by it, and blocklists the clients of all before it. A former leader
//! cannot go on with a new client either: only the leader can commit one.

use crate::ceph::{Ceph, Client, User};
use crate::disks::Fail;
use crate::requests::Requests;
use cloud_core::members::{Command, JobClient};
use rados::Local;
use rados_core::Rados;
use std::collections::BTreeMap;
use std::future::Future;
use std::rc::Rc;
use tokio::sync::Mutex;

/// A former leader may stand still for so many seconds. Then the blocklist forgets its clients.
const BLOCKLIST_SECONDS: u64 = 7 * 86_400;

/// The clients that may run jobs.
pub struct Fencing {
    ceph: Rc<Ceph>,
    requests: Rc<Requests>,
    /// For each user, the election epoch and the address of the client that is recorded.
    recorded: Mutex<BTreeMap<User, (u64, String)>>,
}

/// The right to run jobs, for one time in which this member leads.
pub struct Leadership {
    fencing: Rc<Fencing>,
    epoch: u64,
}

impl Fencing {
    pub fn new(ceph: Rc<Ceph>, requests: Rc<Requests>) -> Rc<Fencing> {
        Rc::new(Fencing { ceph, requests, recorded: Mutex::default() })
    }

    fn epoch(&self) -> Option<u64> {
        let info = self.requests.ensemble.info();
        info.leads.then_some(info.election_epoch)
    }

    /// Nothing unless this member leads.
    pub fn leadership(self: &Rc<Fencing>) -> Option<Leadership> {
        Some(Leadership { fencing: self.clone(), epoch: self.epoch()? })
    }

    async fn fence(&self, user: User, client: &Client) -> Result<(), Fail> {
        let ask = async |command| self.requests.command(&command).await.map_err(|f| Fail::later(f.message));
        let member = self.requests.ensemble.machine().view().own.name.clone();
        let own = JobClient { member, user: user.name().to_owned(), address: client.address.clone() };
        let response = ask(Command::RecordJobClient(own)).await?;
        for stale in response.stale_clients.iter().filter(|stale| client.predecessor.as_ref() != Some(stale))
        {
            let Err(e) = rbd_core::shut_out(&client.cluster, stale, BLOCKLIST_SECONDS).await else {
                continue;
            };
            let name = user.name();
            let why =
                format!("{name} cannot blocklist a former leader ({e}); it needs mon 'profile rbd' for that");
            if response.members.len() > 1 {
                return Err(Fail::later(why));
            }
            tracing::warn!("{why}");
        }
        // An OSD serves this client only when it has the same map, also if another client has changed that.
        client.cluster.await_map(None).await;
        if !response.stale_clients.is_empty() {
            ask(Command::ForgetJobClients(response.stale_clients)).await?;
        }
        Ok(())
    }
}

impl Leadership {
    fn check(&self) -> Result<(), Fail> {
        let is_current = self.fencing.epoch() == Some(self.epoch);
        if is_current { Ok(()) } else { Err(Fail::later("the cloud's members have held an election")) }
    }

    /// Does a job's work on a client's thread.
    pub async fn run<T, F>(
        &self,
        user: User,
        work: impl FnOnce(Local) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        let client = self.fencing.ceph.client(user).await?;
        let mut recorded = self.fencing.recorded.lock().await;
        self.check()?;
        let wanted = (self.epoch, client.address.clone());
        if recorded.get(&user) != Some(&wanted) {
            self.fencing.fence(user, &client).await?;
            self.check()?;
            recorded.insert(user, wanted);
        }
        drop(recorded);
        client.run(work).await
    }
}
