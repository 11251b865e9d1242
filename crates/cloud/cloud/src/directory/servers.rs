//! [`Servers`]: the servers of one directory. A task goes to one after another, until one completes it.

use super::connection::Connection;
use super::thread;
use cloud_core::Password;
use futures_util::future::join_all;
use ldap_core::{Address, Error, Listing, Settings, User};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// For all steps of a login at one server.
const LOGIN_DEADLINE: Duration = Duration::from_secs(15);
/// For a whole read at one server.
const READ_DEADLINE: Duration = Duration::from_secs(300);
/// A server may work on a page for so long, unless `connection_timeout` is longer.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Servers {
    pub settings: Arc<Settings>,
    /// The one that completed the last task. So only one login waits for a server that has failed, and reads
    /// do not alternate between replicas of which one lags.
    preferred: Cell<usize>,
}

impl Servers {
    pub fn new(settings: Settings) -> Servers {
        Servers { settings: Arc::new(settings), preferred: Cell::new(0) }
    }

    /// An error begins with the server's URL.
    async fn at<T: Send + 'static>(
        &self,
        address: &Address,
        (wait, deadline): (Duration, Duration),
        task: impl AsyncFnOnce(&mut Connection, &Settings) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, String> {
        let settings = self.settings.clone();
        let target = address.clone();
        let work = move || async move {
            let mut connection = Connection::open(&target, &settings, wait).await?;
            task(&mut connection, &settings).await
        };

        let deadline = deadline.max(wait);
        let result = match timeout(deadline, thread::run(work)).await {
            Ok(done) => done.and_then(|result| result.map_err(|e| e.to_string())),
            Err(_) => Err(format!("it is not done within {} s", deadline.as_secs())),
        };
        result.map_err(|cause| format!("{}: {cause}", address.url))
    }

    /// An error has each server's.
    async fn at_any<T: Send + 'static>(
        &self,
        limits: (Duration, Duration),
        task: impl AsyncFnOnce(&mut Connection, &Settings) -> Result<T, Error> + Clone + Send + 'static,
    ) -> Result<T, String> {
        let all = &self.settings.servers;
        let mut failures = Vec::new();
        for (index, address) in all.iter().enumerate().cycle().skip(self.preferred.get()).take(all.len()) {
            match self.at(address, limits, task.clone()).await {
                Ok(result) => {
                    self.preferred.set(index);
                    return Ok(result);
                }
                Err(failure) => failures.push(failure),
            }
        }

        Err(failures.join("; "))
    }

    /// A refusal is final. To ask the next server would count one wrong password twice towards a lock-out.
    pub async fn log_in(&self, name: String, password: Password) -> Result<Option<User>, String> {
        let task = async move |connection: &mut Connection, settings: &Settings| {
            ldap_core::log_in(connection, settings, &name, password.as_str()).await
        };
        self.at_any((self.settings.timeout, LOGIN_DEADLINE), task).await
    }

    /// The listing, and the errors of the servers that are down.
    pub async fn read_all(&self) -> Result<(Listing, Vec<String>), String> {
        let all = &self.settings.servers;
        let bind = async |connection: &mut Connection, settings: &Settings| {
            ldap_core::bind_as_reader(connection, settings).await
        };
        let limits = (self.settings.timeout, LOGIN_DEADLINE);
        let probes = join_all(all.iter().map(|address| self.at(address, limits, bind))).await;

        let first_up = probes.iter().position(Result::is_ok);
        let is_preferred_down = probes[self.preferred.get()].is_err();
        let down = Vec::from_iter(probes.into_iter().filter_map(Result::err));
        let first_up = first_up.ok_or_else(|| down.join("; "))?;
        if is_preferred_down {
            self.preferred.set(first_up);
        }

        let read = async |connection: &mut Connection, settings: &Settings| {
            ldap_core::read_all(connection, settings).await
        };
        let listing = self.at_any((PAGE_TIMEOUT.max(self.settings.timeout), READ_DEADLINE), read).await?;
        Ok((listing, down))
    }
}
