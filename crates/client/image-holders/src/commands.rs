//! The commands of `rbd` and of librbd that destroy an image's content, and the holders that stop each.

use crate::Holder;

listed_enum! {
    /// What a user of RBD does to an image. Nobody repeats it later, so it never waits.
    Command {
        /// Also from the trash, by a purge, or by a mirror daemon.
        Remove,
        /// A move to the trash.
        Trash,
        /// A rollback of the image or of its group, or a format for encryption.
        Overwrite,
        Shrink,
        /// `import-diff`, or a copy into an image that exists.
        Patch,
    }
}

impl Command {
    /// The decision. Each command names its exceptions, so a new holder stops it until somebody decides else.
    pub fn is_refused_by(self, holder: Holder) -> bool {
        use Holder::*;

        let goes_on = match self {
            _ if matches!(holder, Download | StoreBackup) => true,
            // The other site keeps its copy in the trash, or follows the change.
            Command::Remove | Command::Trash => holder == MirrorCopy,
            // The image itself refuses these until its migration has been executed.
            Command::Overwrite => matches!(holder, MirrorCopy | Migration),
            // Other clients hear of these, and take turns with them.
            Command::Shrink | Command::Patch => matches!(holder, MirrorCopy | Migration | Lock | Watcher),
        };
        !goes_on
    }
}
