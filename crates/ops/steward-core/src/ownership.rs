//! Whether a disk of the cloud is still the one that a backup was made of, and may be replaced by it.

/// A server that has a disk now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The server's id.
    pub id: String,
    /// The name that its owner has given it.
    pub name: String,
    /// Its `task_state` if it has one, or else its `vm_state`.
    pub state: String,
}

/// What the cloud's API says of a volume, at the time of a backup or now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeFacts {
    /// Cinder's status.
    pub status: String,
    /// The project that owns it.
    pub project: Option<String>,
    /// The ids of the servers that it is attached to.
    pub servers: Vec<String>,
    /// Its image has a LUKS header.
    pub is_encrypted: bool,
    /// Backups of release 0.4 lack it.
    pub key_id: Option<String>,
}

/// One disk of a restore in place.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// The server that must still have the disk: that of a server's backup, unless the disk is named.
    pub server: Option<String>,
    /// The volume as it was saved. `None` for a server's own disk, and in the backup of a bare image.
    pub saved: Option<VolumeFacts>,
    /// The volume as it is.
    pub present: Option<VolumeFacts>,
    /// The servers that have the disk.
    pub holders: Vec<Holder>,
}

/// Why a disk is not replaced. The text continues a sentence that begins with the disk.
#[derive(thiserror::Error, Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    #[error("is held by another restore")]
    Restoring,
    #[error("now belongs to another project")]
    OtherProject,
    #[error("is now attached to another server, {:?} ({})", .0.name, .0.id)]
    OtherServer(Holder),
    #[error("is no longer attached to the backup's server: name the disks to restore by --disk")]
    Detached,
    #[error("is attached outside the cloud's servers: detach it first")]
    AttachedElsewhere,
    #[error("is encrypted in another way than it was, so the backup would be unreadable in it")]
    OtherKey,
    #[error("has the status {0}")]
    Busy(String),
    #[error("is in use: server {:?} ({}) is {}, and must be stopped", .0.name, .0.id, .0.state)]
    NotStopped(Holder),
}

impl Claim {
    /// Refuses a disk that has changed hands, or whose content a guest relies on.
    pub fn check(&self) -> Result<(), Refusal> {
        let status = self.present.as_ref().map(|volume| volume.status.as_str());
        if status == Some("restoring-backup") || self.holders.iter().any(|s| s.state == "restoring_backup") {
            return Err(Refusal::Restoring);
        }

        if let (Some(saved), Some(present)) = (&self.saved, &self.present) {
            self.check_unchanged(saved, present)?;
        }
        if self.server.as_ref().is_some_and(|server| self.holders.iter().all(|holder| holder.id != *server)) {
            return Err(Refusal::Detached);
        }

        // A paused or suspended guest would go on with memory that does not fit the disk.
        let is_off = |holder: &&Holder| matches!(&*holder.state, "stopped" | "shelved" | "shelved_offloaded");
        if let Some(holder) = self.holders.iter().find(|holder| !is_off(holder)) {
            return Err(Refusal::NotStopped(holder.clone()));
        }

        match status {
            Some("in-use" | "reserved") if self.holders.is_empty() => Err(Refusal::AttachedElsewhere),
            None | Some("available" | "in-use" | "reserved" | "error" | "error_restoring") => Ok(()),
            Some(other) => Err(Refusal::Busy(other.to_owned())),
        }
    }

    fn check_unchanged(&self, saved: &VolumeFacts, present: &VolumeFacts) -> Result<(), Refusal> {
        let differs = |then: &Option<String>, now: &Option<String>| then.is_some() && then != now;
        if differs(&saved.project, &present.project) {
            return Err(Refusal::OtherProject);
        }
        if saved.is_encrypted != present.is_encrypted || differs(&saved.key_id, &present.key_id) {
            return Err(Refusal::OtherKey);
        }

        // A volume that was saved while it was free has not been taken from anybody.
        let is_new = |holder: &&Holder| !saved.servers.is_empty() && !saved.servers.contains(&holder.id);
        match self.holders.iter().find(is_new) {
            Some(holder) => Err(Refusal::OtherServer(holder.clone())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holder(id: &str, state: &str) -> Holder {
        Holder { id: id.into(), name: id.into(), state: state.into() }
    }

    /// The check of a volume in the backup of the stopped server `one`, after a change.
    fn check_after(change: impl FnOnce(&mut Claim, &mut VolumeFacts)) -> Result<(), Refusal> {
        let mut volume = VolumeFacts {
            status: "in-use".into(),
            project: Some("shop".into()),
            servers: vec!["one".into()],
            is_encrypted: true,
            key_id: Some("key".into()),
        };
        let holders = vec![holder("one", "stopped")];
        let mut claim =
            Claim { server: Some("one".into()), saved: Some(volume.clone()), present: None, holders };

        change(&mut claim, &mut volume);
        Claim { present: Some(volume), ..claim }.check()
    }

    #[test]
    fn only_a_server_without_a_guest_is_restored() {
        for state in ["stopped", "shelved_offloaded"] {
            assert_eq!(check_after(|claim, _| claim.holders[0].state = state.into()), Ok(()));
        }

        for state in
            ["active", "paused", "suspended", "rescued", "resized", "error", "migrating", "powering-on"]
        {
            let checked = check_after(|claim, _| claim.holders[0].state = state.into());
            assert_eq!(checked, Err(Refusal::NotStopped(holder("one", state))));
        }
    }

    #[test]
    fn a_volume_that_has_changed_hands_is_refused() {
        let two = holder("two", "stopped");
        let refusal = Err(Refusal::OtherServer(two.clone()));
        assert_eq!(check_after(|claim, _| claim.holders = vec![two.clone()]), refusal);
        assert_eq!(check_after(|claim, _| claim.holders.push(two.clone())), refusal);

        assert_eq!(check_after(|_, volume| volume.project = Some("bank".into())), Err(Refusal::OtherProject));
        assert_eq!(check_after(|_, volume| volume.key_id = Some("new".into())), Err(Refusal::OtherKey));
        assert_eq!(
            check_after(|_, volume| volume.status = "retyping".into()),
            Err(Refusal::Busy("retyping".into()))
        );
    }

    #[test]
    fn a_detached_volume_is_restored_only_if_it_is_named_and_free() {
        let detached = |is_named: bool, status: &str| {
            check_after(|claim, volume| {
                claim.holders.clear();
                claim.server.take_if(|_| is_named);
                volume.status = status.into();
            })
        };
        assert_eq!(detached(false, "available"), Err(Refusal::Detached));
        assert_eq!(detached(true, "available"), Ok(()));
        assert_eq!(detached(true, "in-use"), Err(Refusal::AttachedElsewhere));
    }
}
