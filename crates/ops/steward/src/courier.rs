//! [`Courier`]: empties a ledger's outbox.

use crate::deliver;
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::Target;
use steward_core::alerts::Ledger;
use tokio::task::{JoinHandle, spawn_local};

/// Sends a ledger's messages: to each target one at a time, and to all targets side by side.
#[derive(Default)]
pub struct Courier {
    sending: BTreeMap<String, (String, JoinHandle<anyhow::Result<()>>)>,
    /// The targets whose last message has failed, each with the reason.
    pub failures: BTreeMap<String, String>,
}

impl Courier {
    /// Takes in what has ended.
    pub async fn collect(&mut self, ledger: &mut Ledger) {
        let ended: Vec<String> = self
            .sending
            .iter()
            .filter(|(_, (_, task))| task.is_finished())
            .map(|(name, _)| name.clone())
            .collect();
        for (name, (id, task)) in ended.iter().filter_map(|name| self.sending.remove_entry(name)) {
            match task.await.map_err(Into::into).flatten() {
                Ok(()) => {
                    ledger.delivered(&name, &id);
                    self.failures.remove(&name);
                }
                Err(e) => {
                    tracing::warn!("no message reaches {name}: {e:#}");
                    self.failures.insert(name, format!("{e:#}"));
                }
            }
        }
        self.failures.retain(|name, _| ledger.next_for(name).is_some());
    }

    /// Begins the next ones. A target that has failed is tried after a pause.
    pub fn dispatch(
        &mut self,
        ledger: &Ledger,
        targets: &BTreeMap<String, Target>,
        fsid: &str,
        pause: Duration,
    ) {
        for (name, target) in targets {
            let Some(message) = ledger.next_for(name).filter(|_| !self.sending.contains_key(name)) else {
                continue;
            };
            let pause = if self.failures.contains_key(name) { pause } else { Duration::ZERO };
            let send = deliver::send(target.clone(), fsid.to_owned(), message.clone());
            let task = spawn_local(async move {
                tokio::time::sleep(pause).await;
                send.await
            });
            self.sending.insert(name.clone(), (message.id.clone(), task));
        }
    }
}

/// The time, and a new id.
pub fn stamp() -> (i64, String) {
    (backup::now(), format!("{:016x}", runtime::System::random_u64()))
}
