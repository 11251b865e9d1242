//! [`Invitation`]: what a join file has in place of the cloud's secret. The member that has written the file
//! hands the secret out within an hour, sealed with the file's key.
//!
//! That member keeps the key only in its memory. So a join file that is found later opens nothing. It serves
//! only the first [`Claim`] that comes, so the file works for one folder.

use crate::folder::{CommonFiles, read_optional};
use crate::random::random;
use crate::requests::unavailable;
use crate::shell::Shell;
use anyhow::{Context, anyhow, bail};
use backup_core::Key;
use bytes::Bytes;
use data_encoding::HEXLOWER;
use http_core::Answer;
use runtime::{System, write_secret};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// An invitation's id follows it, then a slash and the claim.
pub const PATH: &str = "/compute/operator/invitations/";
const LIFETIME: Duration = Duration::from_secs(3600);
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The status for an invitation that has ended, or never was.
const GONE: u16 = 410;
/// The status for one that another claim has used.
const USED: u16 = 409;

/// A random word, by which the inviting member knows a `join` that is repeated. It lies in the new member's
/// folder until that is complete.
pub struct Claim {
    file: PathBuf,
    word: String,
}

impl Claim {
    /// The claim of an interrupted join, or a new one. It is durable before anybody hears of it.
    pub fn of(dir: &Path) -> anyhow::Result<Claim> {
        let file = dir.join("join-claim");
        if let Some(word) = read_optional(&file)? {
            return Ok(Claim { file, word });
        }

        let word = HEXLOWER.encode(&random());
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        write_secret(&file, &word)?;
        Ok(Claim { file, word })
    }

    pub fn remove(self) -> anyhow::Result<()> {
        fs::remove_file(&self.file).with_context(|| format!("cannot remove {}", self.file.display()))
    }
}

/// The member has refused an invitation for good.
#[derive(Debug, PartialEq, Eq)]
pub enum Refusal {
    Ended,
    Used,
}

impl Refusal {
    pub fn explain(&self) -> &'static str {
        match self {
            Refusal::Ended => {
                "the join file has expired, was used or replaced, or the member that wrote it has restarted: \
                 run `loligo cloud member add` again"
            }
            Refusal::Used => {
                "the join file was used already, for another folder: run `loligo cloud member add` again. If \
                 that was not you, run `loligo cloud replace-secret`"
            }
        }
    }
}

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
    pub async fn redeem(&self, claim: &Claim) -> anyhow::Result<Result<CommonFiles, Refusal>> {
        let from = self.from;
        let client = cloud_client::connect(&from.to_string(), self.ca.as_deref(), FETCH_TIMEOUT)?;
        let path = format!("{PATH}{}/{}", self.id(), claim.word);
        let answer = client.request("GET", &path, &[], Bytes::new()).await;
        let answer = answer.with_context(|| format!("the member at {from} does not hand out the secret"))?;

        match answer.status {
            200 => {}
            GONE => return Ok(Err(Refusal::Ended)),
            USED => return Ok(Err(Refusal::Used)),
            status => bail!("the member at {from} answers with status {status}"),
        }

        let plain = self.sealing_key().open(&answer.body);
        let plain = plain.map_err(|_| anyhow!("the answer from {from} is not for this join file"))?;
        Ok(Ok(serde_json::from_slice(&plain)?))
    }
}

struct Issued {
    invitation: Invitation,
    end: Instant,
    /// The hash of the first claim.
    claim: Option<[u8; 32]>,
}

/// The last invitation of each new member, by its name.
#[derive(Default)]
pub struct Invitations(RefCell<BTreeMap<String, Issued>>);

impl Invitations {
    pub fn add(&self, name: &str, invitation: Invitation, now: Instant) {
        self.0.borrow_mut().insert(name.to_owned(), Issued { invitation, end: now + LIFETIME, claim: None });
    }

    /// Gives the member that this id invites, unless another claim has come first.
    fn claim(&self, id: &str, claim: &str, now: Instant) -> Result<(String, Invitation), Refusal> {
        let mut all = self.0.borrow_mut();
        all.retain(|_, issued| now < issued.end);
        let (name, issued) =
            all.iter_mut().find(|(_, issued)| issued.invitation.id() == id).ok_or(Refusal::Ended)?;

        let claim: [u8; 32] = Sha256::digest(claim).into();
        if *issued.claim.get_or_insert(claim) != claim {
            tracing::warn!("the join file of {name} is used a second time, and is refused");
            return Err(Refusal::Used);
        }

        Ok((name.clone(), issued.invitation.clone()))
    }
}

/// Answers `GET` of [`PATH`] and `rest`.
pub fn serve(shell: &Shell, rest: &str) -> Answer {
    let Some((id, claim)) = rest.split_once('/').filter(|(_, claim)| !claim.is_empty()) else {
        return Answer::empty(GONE);
    };

    let membership = shell.membership.borrow();
    let is_awaited = |name: &str| {
        membership
            .members
            .iter()
            .any(|member| member.name == name && member.node.is_none() && !member.is_leaving)
    };
    let (name, invitation) = match shell.invitations.claim(id, claim, Instant::now()) {
        Ok((name, invitation)) if is_awaited(&name) => (name, invitation),
        Ok(_) | Err(Refusal::Ended) => return Answer::empty(GONE),
        Err(Refusal::Used) => return Answer::empty(USED),
    };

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

        let refusal = |id: &str, at| invitations.claim(id, "mine", at).err();
        assert_eq!(refusal(&invitation.key, start), Some(Refusal::Ended));
        assert_eq!(refusal(&invitation.id(), start + LIFETIME - Duration::from_secs(1)), None);
        assert_eq!(refusal(&invitation.id(), start + LIFETIME), Some(Refusal::Ended));
    }
}
