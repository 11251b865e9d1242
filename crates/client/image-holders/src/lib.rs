//! Who can hold an RBD image, which actions destroy one, and what each action does about each holder.
//!
//! Ring 1. This crate only decides. `cloud_state::holders` finds the holders that the cloud's records show,
//! and `rbd_core::holders` those that RADOS shows. `docs/design/holders.md` has the reasons.

#![forbid(unsafe_code)]

#[cfg(test)]
mod page;

/// Declares an enum together with the list of its values, so that no value can miss the list.
macro_rules! listed_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$value_doc:meta])* $value:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name { $($(#[$value_doc])* $value,)* }

        impl $name {
            pub const ALL: &[$name] = &[$($name::$value,)*];
        }
    };
}

listed_enum! {
    /// Whatever relies on the content of an image or a snapshot, or on its RBD id. RADOS is asked in this
    /// order, so `Watcher` comes after those that do not let go by themselves.
    Holder {
        /// A server of this cloud that the action does not stop.
        Guest,
        /// A client outside this cloud's servers that has been given the connection info.
        Attachment,
        /// An attachment of such a client that has no connection yet.
        Reservation,
        /// The cloud's iSCSI target for a volume. It knows the image by its id.
        Export,
        /// The gateways have not confirmed a change of that target, so a revoked login may still write.
        ExportChange,
        /// A Glance image that is being made of it.
        Upload,
        /// A volume or a server's disk that is being filled from it.
        Copy,
        /// A Cinder backup that is being made of it.
        Backup,
        /// A snapshot that is being taken of it.
        NewSnapshot,
        /// A copy or a Cinder backup that reads one of its snapshots.
        SnapshotReader,
        /// The deletion of one of its snapshots.
        SnapshotRemoval,
        /// The volume's own revert, restore or reimage.
        Overwrite,
        /// A move to another pool, or a swap.
        Move,
        /// The steward's restore in place, or a server's rollback.
        Restore,
        /// An RBD live migration that is neither committed nor aborted.
        Migration,
        /// The other site, of whose primary image this one is the mirrored copy.
        MirrorPrimary,
        /// The other site, which has a mirrored copy of this image.
        MirrorCopy,
        /// A lock of `rbd lock add`.
        Lock,
        /// An export of `loligo iscsi export add`, with or without a session.
        ManualExport,
        /// A client that has the image open for writing.
        Watcher,
        /// A client that downloads a Glance image.
        Download,
        /// The steward, while it saves a snapshot to a store.
        StoreBackup,
    }
}

listed_enum! {
    /// What deletes, replaces or reverts an image or a snapshot, or gives up its record.
    Action {
        /// Also by force, with its snapshots, with its server, or with its group.
        DeleteVolume,
        UnmanageVolume,
        RevertVolume,
        /// Also the rebuild of a server that starts from the volume.
        ReimageVolume,
        /// From a Cinder backup.
        RestoreVolume,
        /// A retype or a migration to another pool, which leaves the former image behind.
        MoveVolume,
        /// The volume takes another's place at a server, and gets its content.
        SwapVolume,
        /// Of any image, from one of the steward's stores. Also its undoing.
        RestoreInPlace,
        /// Of each disk of a server, to the server's snapshot.
        RollBack,
        /// This and the next two concern a server's own disk.
        DeleteDisk,
        RebuildDisk,
        RevertResize,
        DeleteSnapshot,
        UnmanageSnapshot,
        DeleteBackup,
        /// Of a Glance image. Also by an unshelve, or by the rotation of a server's backups.
        DeleteImage,
        /// An image that no record of the cloud names goes to the trash.
        TrashStray,
    }
}

mod commands;

pub use commands::Command;

/// What an action does about a holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The holder keeps its bytes or gets an error.
    Proceed,
    /// The action is accepted, and touches nothing until the holder has let go.
    Wait,
    Refuse,
}

impl Holder {
    /// Continues a sentence whose subject is the image.
    pub fn reason(self) -> &'static str {
        match self {
            Holder::Guest => "is attached to a server",
            Holder::Attachment => "is attached outside this cloud's servers",
            Holder::Reservation => "is reserved for an attachment",
            Holder::Export | Holder::ExportChange => "is attached by iSCSI",
            Holder::Upload => "is being copied to an image",
            Holder::Copy => "is being copied",
            Holder::Backup | Holder::StoreBackup => "is being copied to a backup",
            Holder::NewSnapshot => "has a snapshot that is being created",
            Holder::SnapshotReader => "has a snapshot that is being copied",
            Holder::SnapshotRemoval => "has a snapshot that is being deleted",
            Holder::Overwrite => "is being overwritten",
            Holder::Move => "is being migrated or swapped",
            Holder::Restore => "is being restored",
            Holder::Migration => "is being migrated: commit or abort that first",
            Holder::MirrorPrimary => "is a mirrored copy: use the primary image, or promote this one",
            Holder::MirrorCopy => "is mirrored, and would lose its copy: disable its mirroring first",
            Holder::Lock => "is locked: see `rbd lock ls`",
            Holder::ManualExport => "is exported by iSCSI: remove its export first",
            Holder::Watcher => "is in use: stop its server, or the client that `rbd status` lists",
            Holder::Download => "is being downloaded",
        }
    }

    /// True if the cloud's records show it. All others exist only in a cluster.
    pub fn is_recorded(self) -> bool {
        use Holder::*;
        match self {
            Guest | Attachment | Reservation | Export | ExportChange | Upload | Copy | Backup
            | NewSnapshot | SnapshotReader | SnapshotRemoval | Overwrite | Move | Restore => true,
            Migration | MirrorPrimary | MirrorCopy | Lock | ManualExport | Watcher | Download
            | StoreBackup => false,
        }
    }
}

impl Action {
    /// The first of these holders about which the action has this verdict.
    pub fn first_with(self, verdict: Verdict, holders: &[Holder]) -> Option<Holder> {
        holders.iter().copied().find(|holder| self.verdict(*holder) == verdict)
    }

    /// The decision. Each action names its exceptions, so a new holder stops it until somebody decides else.
    pub fn verdict(self, holder: Holder) -> Verdict {
        use Holder::*;
        use Verdict::{Proceed, Refuse, Wait};

        // These leave no trace, so a slow client cannot hold up an image's owner. Each reads a snapshot, and
        // checks that it still exists before it vouches for the bytes.
        if matches!(holder, Download | StoreBackup) {
            return Proceed;
        }

        match self {
            Action::DeleteVolume => match holder {
                Guest | Attachment | Reservation | Restore => Refuse,
                // The volume's own work ends with it.
                NewSnapshot | SnapshotRemoval | Overwrite | Move => Proceed,
                // The trash keeps an image while it is open, and no gateway opens one there.
                MirrorCopy | Lock | ManualExport | Watcher => Proceed,
                _ => Wait,
            },
            Action::UnmanageVolume => match holder {
                // The image stays as it is.
                Migration | MirrorPrimary | MirrorCopy | Lock | ManualExport | Watcher => Proceed,
                _ => Refuse,
            },
            // To wait for a copy would overwrite the volume even if that safety copy fails.
            Action::RevertVolume | Action::RestoreVolume => match holder {
                // The snapshots stay, and a mirrored image keeps its id.
                SnapshotReader | SnapshotRemoval | MirrorCopy => Proceed,
                ExportChange | Watcher => Wait,
                _ => Refuse,
            },
            Action::ReimageVolume => match holder {
                // Nova keeps a volume reserved while it has it reimaged.
                Reservation | MirrorCopy => Proceed,
                ExportChange | Watcher => Wait,
                _ => Refuse,
            },
            Action::MoveVolume | Action::SwapVolume => match holder {
                Watcher => Wait,
                _ => Refuse,
            },
            Action::RestoreInPlace => match holder {
                MirrorCopy => Proceed,
                Watcher => Wait,
                _ => Refuse,
            },
            Action::RollBack => match holder {
                SnapshotRemoval | MirrorCopy => Proceed,
                Watcher => Wait,
                _ => Refuse,
            },
            Action::DeleteDisk | Action::DeleteBackup | Action::DeleteImage => match holder {
                Restore => Refuse,
                MirrorCopy | Lock | ManualExport | Watcher => Proceed,
                _ => Wait,
            },
            // The guest has been stopped by the time that RADOS is asked, so it is too late to refuse.
            Action::RebuildDisk | Action::RevertResize => match holder {
                Restore => Refuse,
                MirrorCopy => Proceed,
                _ => Wait,
            },
            // The clients of an image keep its content when a snapshot goes.
            Action::DeleteSnapshot if holder.is_recorded() => Wait,
            Action::UnmanageSnapshot if holder.is_recorded() => Refuse,
            Action::DeleteSnapshot | Action::UnmanageSnapshot => Proceed,
            // The other site's cloud may have a record of a mirrored image.
            Action::TrashStray => Refuse,
        }
    }
}
