//! [`Action`]: the kinds of work that a task can be.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Copies to a clone what it shares with its parent.
    Flatten,
    /// Removes an image.
    Remove,
    /// Removes an image from the trash.
    TrashRemove,
    /// Copies an image that migrates.
    MigrationExecute,
    /// Ends a migration.
    MigrationCommit,
    /// Takes a migration back.
    MigrationAbort,
}

impl Action {
    const ALL: [Action; 6] = [
        Action::Flatten,
        Action::Remove,
        Action::TrashRemove,
        Action::MigrationExecute,
        Action::MigrationCommit,
        Action::MigrationAbort,
    ];

    /// Its name in a task.
    pub fn name(self) -> &'static str {
        match self {
            Action::Flatten => "flatten",
            Action::Remove => "remove",
            Action::TrashRemove => "trash remove",
            Action::MigrationExecute => "migrate execute",
            Action::MigrationCommit => "migrate commit",
            Action::MigrationAbort => "migrate abort",
        }
    }

    /// By its name in a task.
    pub fn read(name: &str) -> Option<Action> {
        Action::ALL.into_iter().find(|a| a.name() == name)
    }
}
