//! [`TaskRequest`]: a task that somebody asked for, before it is one.

use super::action::Action;
use super::job::{ImageInfo, PoolNamespace};
use super::spec::ImageSpec;
use super::tasks::Refs;
use super::texts::{Failure, no_image, rbd};
use types::Errno;

/// A task that somebody wants.
pub(super) struct TaskRequest {
    /// The command that waits for it.
    pub token: u64,
    pub action: Action,
    pub spec: ImageSpec,
    pub at: PoolNamespace,
}

impl TaskRequest {
    pub fn refs(&self, id: Option<String>) -> Refs {
        let in_trash = self.action == Action::TrashRemove;
        Refs {
            action: self.action,
            pool: self.spec.pool.clone(),
            namespace: self.spec.namespace.clone(),
            name: (!in_trash).then(|| self.spec.image.clone()),
            id: if in_trash { Some(self.spec.image.clone()) } else { id },
        }
    }

    pub fn message(&self) -> String {
        match self.action {
            Action::Flatten => format!("Flattening image {}", self.spec),
            Action::TrashRemove => format!("Removing image {} from trash", self.spec),
            _ => format!("Removing image {}", self.spec),
        }
    }

    /// Says why there can be no such task.
    pub fn check(&self, found: Option<&ImageInfo>) -> Result<(), Failure> {
        let spec = &self.spec;
        let action = self.action;
        if matches!(action, Action::MigrationExecute | Action::MigrationCommit | Action::MigrationAbort) {
            return Err(match found.is_some_and(|i| i.migrates) {
                true => {
                    let why = "loligo's manager moves no images: `rbd migration` does it";
                    (Errno::EOPNOTSUPP, why.to_owned())
                }
                false => (Errno::EINVAL, rbd(Errno::EINVAL, &format!("Image {spec} is not migrating"))),
            });
        }

        match found {
            None => Err(no_image(format!("Image {spec} does not exist"))),
            Some(i) if action == Action::Flatten && !i.has_parent => {
                Err(no_image(format!("Image {spec} does not have a parent")))
            }
            Some(i) if action == Action::Remove && i.has_snaps => {
                Err((Errno::EBUSY, rbd(Errno::EBUSY, &format!("Image {spec} has snapshots"))))
            }
            Some(_) => Ok(()),
        }
    }
}
