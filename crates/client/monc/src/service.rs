//! [`Service`]: a program that is a daemon of a service, such as `rbd-mirror`. It shows in `ceph status`.

use crate::TellClient;
use messages::{MMgrClose, MMgrOpen, MMgrReport, Message, Payload};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Notify;
use types::EntityType;

/// For a message to reach the socket.
const FLUSH: Duration = Duration::from_millis(10);

/// What a daemon says of itself.
#[derive(Clone, Debug, Default)]
pub struct Service {
    pub service: String,
    /// The daemon's name in it.
    pub daemon: String,
    /// Facts that stay.
    pub metadata: BTreeMap<String, String>,
    /// Facts that change.
    pub status: BTreeMap<String, String>,
}

fn message(of: &impl Payload) -> Message {
    Message::new(of, denc::Features(types::features::SUPPORTED))
}

impl Service {
    /// Between two reports (`mgr_stats_period`).
    pub const PERIOD: Duration = Duration::from_secs(5);

    fn open(self) -> Message {
        let daemon_name = self.daemon;
        let service_name = self.service;
        let service_daemon = Some((self.metadata, self.status));
        message(&MMgrOpen { daemon_name, service_name, service_daemon, ..MMgrOpen::default() })
    }

    fn close(self) -> Message {
        message(&MMgrClose { daemon_name: self.daemon, service_name: self.service })
    }

    fn report(self) -> Message {
        let daemon_name = self.daemon;
        let service_name = self.service;
        message(&MMgrReport {
            daemon_name,
            service_name,
            daemon_status: Some(self.status),
            ..MMgrReport::default()
        })
    }
}

impl TellClient {
    /// Reports to the active manager until its session ends. True if that was because the daemon `leaves`.
    pub async fn report(&self, service: impl Fn() -> Service, leaves: &Notify) -> bool {
        let Some(active) = self.active_manager(None).await else { return false };
        let session = self.monitors.daemon(EntityType::MGR, &active.active_addrs);
        session.send(service().open());

        loop {
            tokio::select! {
                () = tokio::time::sleep(Service::PERIOD) => {}
                () = leaves.notified() => {
                    session.send(service().close());
                    tokio::time::sleep(FLUSH).await;
                    return true;
                }
            }

            let now = self.active_manager(None).await;
            if session.is_closed() || now.is_none_or(|m| m.active_gid != active.active_gid) {
                session.mark_down();
                return false;
            }

            session.send(service().report());
        }
    }
}
