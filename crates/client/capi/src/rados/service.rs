//! Programs that are daemons of a service (`tcmu-runner`, for example): they show in `ceph status`.
//!
//! They report to the manager over a session of their own.

use crate::border::{Dict, Handle, Text, answer};
use crate::rados::Client;
use crate::rados::commands::login;
use crate::rados::state::Service;
use messages::{MMgrClose, MMgrOpen, MMgrReport, Message, Payload};
use rados::Errno;
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::Arc;
use std::time::Duration;
use types::EntityType;

/// Between two reports (`mgr_stats_period`).
const PERIOD: Duration = Duration::from_secs(5);
/// Kinds of Ceph's own daemons: no service has such a name.
const OWN: [&str; 5] = ["osd", "mds", "client", "mon", "mgr"];

/// For the manager to hear that a daemon leaves.
const LEAVE: Duration = Duration::from_secs(1);
/// For a message to reach the socket.
const FLUSH: Duration = Duration::from_millis(10);

fn message(of: &impl Payload) -> Message {
    Message::new(of, denc::Features(types::features::SUPPORTED))
}

impl Service {
    fn open(self) -> Message {
        let (daemon_name, service_name) = (self.daemon, self.service);
        let service_daemon = Some((self.metadata, self.status));
        message(&MMgrOpen { daemon_name, service_name, service_daemon, ..MMgrOpen::default() })
    }
    fn close(self) -> Message {
        message(&MMgrClose { daemon_name: self.daemon, service_name: self.service })
    }
    fn report(self) -> Message {
        let (daemon_name, service_name) = (self.daemon, self.service);
        message(&MMgrReport {
            daemon_name,
            service_name,
            daemon_status: Some(self.status),
            ..MMgrReport::default()
        })
    }
}

impl Client {
    /// A message about the daemon that the program is.
    fn say(&self, what: impl FnOnce(Service) -> Message) -> Message {
        self.reporter.service().clone().map(what).unwrap_or_default()
    }

    /// Tells the manager that the daemon goes.
    pub fn leave_service(self: &Arc<Client>) {
        if self.reporter.service().is_none() {
            return;
        }
        self.reporter.leaves.notify_one();
        let client = self.clone();
        // Without a manager nobody hears it. The daemon is forgotten after a while then.
        let _ = self.run(|_| async move {
            let _ = tokio::time::timeout(LEAVE, client.reporter.has_left.notified()).await;
        });
    }

    /// Reports to the manager from now on, if the program is a daemon.
    pub fn report_service(self: &Arc<Client>) {
        let (true, Ok(cluster)) = (self.reporter.service().is_some(), self.cluster()) else { return };
        let client = self.clone();
        drop(cluster.run(move |_| async move {
            loop {
                let conf = client.conf().clone();
                if let Ok(daemons) = login(&conf).await {
                    client.report_by(&daemons).await;
                }
                tokio::time::sleep(PERIOD).await;
            }
        }));
    }

    /// Reports until another manager is active, or the session breaks.
    async fn report_by(&self, daemons: &monc::Teller) {
        let Some(active) = daemons.active_manager(None).await else { return };
        let session = daemons.monitors.daemon(EntityType::MGR, &active.active_addrs);
        session.send(self.say(Service::open));
        loop {
            tokio::select! {
                () = tokio::time::sleep(PERIOD) => {}
                () = self.reporter.leaves.notified() => {
                    session.send(self.say(Service::close));
                    tokio::time::sleep(FLUSH).await;
                    return self.reporter.has_left.notify_one();
                }
            }
            let now = daemons.active_manager(None).await;
            if session.is_closed() || now.is_none_or(|m| m.active_gid != active.active_gid) {
                return session.mark_down();
            }
            session.send(self.say(Service::report));
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_service_register(
    client: Handle<Client>,
    service: Text,
    daemon: Text,
    metadata: Dict,
) -> c_int {
    answer(|| {
        let (client, mut all) = (client.share()?, runtime::host::metadata());
        let (service, daemon) = (service.str()?.to_owned(), daemon.str()?.to_owned());
        if service.is_empty() || daemon.is_empty() || OWN.contains(&service.as_str()) {
            return Err(Errno::EINVAL);
        }
        all.extend(metadata.pairs()?);
        {
            let mut known = client.reporter.service();
            if known.is_some() {
                return Err(Errno::EEXIST);
            }
            *known = Some(Service { service, daemon, metadata: all, status: BTreeMap::new() });
        }
        client.report_service();
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_service_update_status(client: Handle<Client>, status: Dict) -> c_int {
    answer(|| {
        let (client, status) = (client.get()?, status.pairs()?);
        client.cluster()?;
        client.reporter.service().as_mut().ok_or(Errno::ENOENT)?.status = status;
        Ok(0)
    })
}
