//! Programs that are daemons of a service (`tcmu-runner`, for example): they show in `ceph status`.
//!
//! They report to the manager over a session of their own.

use crate::ffi::{Dict, Handle, Text, answer};
use crate::rados::Client;
use monc::Service;
use rados::Errno;
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::Arc;
use std::time::Duration;

/// Kinds of Ceph's own daemons: no service has such a name.
const OWN: [&str; 5] = ["osd", "mds", "client", "mon", "mgr"];

/// For the manager to hear that a daemon leaves.
const LEAVE: Duration = Duration::from_secs(1);

impl Client {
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
                let service = || client.reporter.service().clone().unwrap_or_default();
                if let Ok(daemons) = client.conf().teller().await
                    && daemons.report(service, &client.reporter.leaves).await
                {
                    client.reporter.has_left.notify_one();
                }
                tokio::time::sleep(Service::PERIOD).await;
            }
        }));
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
        let client = client.share()?;
        let mut all = runtime::host::metadata();
        let service = service.str()?.to_owned();
        let daemon = daemon.str()?.to_owned();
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
        let client = client.get()?;
        let status = status.pairs()?;
        client.cluster()?;
        client.reporter.service().as_mut().ok_or(Errno::ENOENT)?.status = status;
        Ok(0)
    })
}
