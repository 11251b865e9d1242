//! A member's part in replacing the cloud's secret.

use crate::folder::SECRET;
use crate::peers::Peers;
use crate::shell::Shell;
use anyhow::anyhow;
use cloud_core::members::{Command, Secrets, Stage};
use runtime::write_secret;
use std::convert::Infallible;
use std::time::Duration;

const RETRY: Duration = Duration::from_secs(1);

/// Brings the file and the sessions up to the machine's secrets, and only then tells the leader.
async fn store(shell: &Shell, peers: &Peers, stored: &mut Secrets) -> anyhow::Result<()> {
    let (secrets, name) = {
        let machine = shell.requests.raft_group.machine();
        (machine.local().secrets.clone(), machine.view().own.name.clone())
    };

    if secrets != *stored {
        write_secret(&shell.dir.join(SECRET), &secrets.text())?;
        peers.use_secrets(&secrets)?;
        tracing::info!("the new secret is stored, at the stage {:?}", secrets.stage);
        *stored = secrets;
    }

    let last = shell.membership.borrow().replacement.clone();
    if last.is_some_and(|last| last.secrets == *stored && !last.ready.contains(&name)) {
        let command = Command::ConfirmSecrets(name, stored.version());
        shell.requests.command(&command).await.map_err(|fault| anyhow!(fault.message))?;
    }

    Ok(())
}

/// Follows each replacement. `stored` is what the file has.
pub async fn follow(shell: &Shell, peers: &Peers, mut stored: Secrets) -> Infallible {
    let mut membership = shell.membership.subscribe();
    loop {
        match store(shell, peers, &mut stored).await {
            Ok(()) => drop(membership.changed().await),
            Err(e) => {
                tracing::warn!("the cloud's new secret: {e:#}");
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

/// What the last replacement still waits for, as this member sees it.
pub fn pending(shell: &Shell) -> Option<String> {
    let machine = shell.requests.raft_group.machine();
    let last = machine.membership().replacement.as_ref()?;
    let late = Vec::from_iter(machine.view().in_log.iter().filter(|n| !last.ready.contains(*n)).cloned());
    match late.is_empty() {
        true => (last.secrets.stage != Stage::Done).then(|| "sealing the records anew".to_owned()),
        false => Some(format!("waiting for {}", late.join(", "))),
    }
}
