//! [`Invitation`]: what a join file has in place of the cloud's secret. The member that has written the file
//! hands the secret out for an hour, sealed with the file's key.
//!
//! That member keeps the key only in its memory. So a join file that is found later opens nothing.

use crate::folder::CommonFiles;
use crate::random::random;
use crate::requests::unavailable;
use crate::shell::Shell;
use anyhow::{Context, anyhow, ensure};
use backup_core::Key;
use bytes::Bytes;
use data_encoding::HEXLOWER;
use http_core::Answer;
use runtime::System;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// An invitation's id follows it.
pub const PATH: &str = "/compute/operator/invitations/";
const LIFETIME: Duration = Duration::from_secs(3600);
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The status for an invitation that has ended, or never was.
const GONE: u16 = 410;

#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The API of the member that has made it.
    from: SocketAddr,
    /// The fingerprint of the cloud's CA, if it has TLS.
    ca: Option<String>,
    key: String,
}

impl Invitation {
    pub fn new(from: SocketAddr, ca: Option<String>) -> Invitation {
        Invitation { from, ca, key: HEXLOWER.encode(&random()) }
    }

    /// It crosses the network, and tells nothing of the key.
    fn id(&self) -> String {
        HEXLOWER.encode(&Sha256::digest(format!("invitation {}", self.key)))
    }

    fn sealing_key(&self) -> Key {
        Key::derive(self.key.as_bytes())
    }

    /// Fetches what it stands for.
    pub async fn redeem(&self) -> anyhow::Result<CommonFiles> {
        let from = self.from;
        let client = cloud_client::connect(&from.to_string(), self.ca.as_deref(), FETCH_TIMEOUT)?;
        let answer = client.request("GET", &format!("{PATH}{}", self.id()), &[], Bytes::new()).await;
        let answer = answer.with_context(|| format!("the member at {from} does not hand out the secret"))?;

        ensure!(
            answer.status != GONE,
            "the join file has expired, was used or replaced, or the member at {from} has restarted: run \
             `loligo cloud member add` again"
        );
        ensure!(answer.status == 200, "the member at {from} answers with status {}", answer.status);

        let plain = self.sealing_key().open(&answer.body);
        let plain = plain.map_err(|_| anyhow!("the answer from {from} is not for this join file"))?;
        Ok(serde_json::from_slice(&plain)?)
    }
}

/// The last invitation of each new member, by its name, and when it ends.
#[derive(Default)]
pub struct Invitations(RefCell<BTreeMap<String, (Invitation, Instant)>>);

impl Invitations {
    pub fn add(&self, name: &str, invitation: Invitation, now: Instant) {
        self.0.borrow_mut().insert(name.to_owned(), (invitation, now + LIFETIME));
    }

    /// The member that this id invites.
    fn find(&self, id: &str, now: Instant) -> Option<(String, Invitation)> {
        let mut all = self.0.borrow_mut();
        all.retain(|_, (_, end)| now < *end);

        let (name, (invitation, _)) = all.iter().find(|(_, (invitation, _))| invitation.id() == id)?;
        Some((name.clone(), invitation.clone()))
    }
}

/// Answers `GET` of [`PATH`] and an id.
pub fn serve(shell: &Shell, id: &str) -> Answer {
    let membership = shell.membership.borrow();
    let is_awaited = |name: &str| {
        membership
            .members
            .iter()
            .any(|member| member.name == name && member.node.is_none() && !member.is_leaving)
    };
    let found = shell.invitations.find(id, Instant::now()).filter(|(name, _)| is_awaited(name));
    let Some((name, invitation)) = found else { return Answer::empty(GONE) };

    let plain = match CommonFiles::read(&shell.dir).and_then(|files| Ok(serde_json::to_vec(&files)?)) {
        Ok(plain) => plain,
        Err(e) => {
            tracing::error!("{name} cannot join: {e:#}");
            return unavailable("The member cannot read its folder.");
        }
    };
    tracing::info!("the cloud's secret is handed to the holder of the join file of {name}");

    let mut nonce = [0; 16];
    System::random(&mut nonce);
    let headers = vec![("content-type".into(), "application/octet-stream".into())];
    Answer { status: 200, headers, body: invitation.sealing_key().seal(nonce, plain).into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_ends_after_an_hour() {
        let invitation = Invitation::new(([192, 0, 2, 1], 5000).into(), None);
        let invitations = Invitations::default();
        let start = Instant::now();
        invitations.add("b", invitation.clone(), start);

        assert!(invitations.find(&invitation.key, start).is_none());
        assert!(invitations.find(&invitation.id(), start + LIFETIME - Duration::from_secs(1)).is_some());
        assert!(invitations.find(&invitation.id(), start + LIFETIME).is_none());
    }
}
