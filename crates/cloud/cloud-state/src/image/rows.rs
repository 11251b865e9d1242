//! The records of images, with the JSON that clients see of them.

use super::checksum::Checksum;
use super::metadefs::Namespace;
use crate::index::{Entries, IndexKey};
use crate::list::{Key, Listed};
use crate::owned::{Target, owned};
use crate::table::{Migration, Row};
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Where the paths of images begin on the port that all services share.
pub const PREFIX: &str = "/image";

crate::table::tables! {
    /// The tables of images.
    Tables {
        images: Image,
        /// Projects that images are shared with.
        members: Member,
        /// Metadata definitions.
        namespaces: Namespace,
    }
}

types::string_enum! {
    /// How far an image is.
    Status {
        /// It has no file yet.
        Queued = "queued",
        /// A client sends the file.
        Saving = "saving",
        /// A client sends, or has sent, a file that is to be imported.
        Uploading = "uploading",
        /// The cloud downloads the file.
        Importing = "importing",
        /// The file can be used.
        Active = "active",
        /// Nobody but an administrator may read the file.
        Deactivated = "deactivated",
        /// Its file goes. Nobody sees it any more.
        Deleted = "deleted",
    }
}

types::string_enum! {
    /// The callers that see an image.
    Visibility {
        /// Its project, and others that it is shared with.
        Shared = "shared",
        /// Its project.
        Private = "private",
        /// Everybody, in each list.
        Public = "public",
        /// Everybody who knows its id.
        Community = "community",
    }
}

types::string_enum! {
    /// The answer of a project to an image that is shared with it.
    MemberStatus {
        /// Nothing yet.
        Pending = "pending",
        /// Lists show it.
        Accepted = "accepted",
        /// Lists do not.
        Rejected = "rejected",
    }
}

/// The content of a file, in short.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// Bytes of the file.
    pub size: u64,
    /// Bytes of the disk in it.
    pub virtual_size: u64,
    /// Its MD5, in hex. A shelved server's image has none, and an imported one may have none.
    pub checksum: String,
    /// Its SHA-512, in hex, or empty.
    pub sha512: String,
    /// Why the file is not what it claims. No disk is ever made of such a file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

/// An image's last import. Clients see it as a task.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Import {
    pub id: String,
    /// The source of a `web-download`. It may hold a signature, so only the image's project sees it.
    pub uri: Option<String>,
    /// What the downloaded file must have. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<Checksum>,
    pub user: String,
    pub request: String,
    pub failure: Option<String>,
    pub created: Timestamp,
    pub ended: Option<Timestamp>,
}

/// The one that writes an image's file.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A client. Whoever knows the ticket says how it ended ([`cloud_image::data`]).
    Client { ticket: String },
    /// Nobody else: it is a copy of a volume.
    Copy { volume: String },
    /// It is a copy of a server's disk, an image of the pool `vms`.
    Disk { disk: String },
    /// It is empty, and stands for these snapshots of a server's volumes. From format level 2 on.
    Snapshots { snapshots: Vec<String> },
    /// The leader, which downloads it.
    Download { uri: String },
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Image {
        pub id: String,
        /// Its project.
        pub owner: String,
        pub name: Option<String>,
        pub status: Status,
        pub visibility: Visibility,
        pub disk_format: Option<String>,
        pub container_format: Option<String>,
        pub protected: bool,
        pub hidden: bool,
        pub min_disk: u64,
        pub min_ram: u64,
        pub tags: BTreeSet<String>,
        /// All further keys; their values are text.
        pub properties: Map<String, Value>,
        pub content: Option<Content>,
        pub writer: Option<Writer>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub import: Option<Import>,
        /// Why its work does not go on.
        pub why: Option<String>,
        /// When the work began.
        pub since: Timestamp,
        pub created: Timestamp,
        pub updated: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.owner)
    }
}

impl Image {
    /// Bytes of the disk in the file, when its format tells them.
    pub fn virtual_size(&self) -> Option<u64> {
        self.content
            .as_ref()
            .map(|c| c.virtual_size)
            .filter(|_| !self.is_archive() && self.refusal().is_none())
    }

    /// Why its file is not what it claims.
    pub fn refusal(&self) -> Option<&str> {
        self.content.as_ref()?.refusal.as_deref()
    }

    /// The file is an archive. Nothing here looks into one.
    pub fn is_archive(&self) -> bool {
        matches!(self.container_format.as_deref(), Some("ova" | "docker" | "compressed"))
    }

    /// The format that the file must have, by its name in crate `diskimage`. Kernels and archives count as
    /// raw: they must not look like any image.
    pub fn file_format(&self) -> &str {
        match self.disk_format.as_deref().filter(|_| !self.is_archive()) {
            None | Some("ami" | "ari" | "aki") => "raw",
            Some("ploop") => "parallels",
            Some(format) => format,
        }
    }

    /// The file can be read.
    pub fn has_file(&self) -> bool {
        matches!(self.status, Status::Active | Status::Deactivated)
    }
}

impl Row for Image {
    const PREFIX: &'static str = "image/image/";
    const MIGRATIONS: &'static [Migration] = &[
        Migration {
            level: CloudLevel::V2,
            up: |_| {},
            down: |image| {
                image["content"].as_object_mut().and_then(|content| content.shift_remove("refusal"));
                image.as_object_mut().and_then(|fields| fields.shift_remove("import"));
            },
        },
        Migration {
            level: CloudLevel::V5,
            up: |_| {},
            down: |image| {
                let import = image.get_mut("import").and_then(Value::as_object_mut);
                import.and_then(|import| import.shift_remove("checksum"));
            },
        },
    ];

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Image>) {
        entries.add(ImagesBy::All).rank(self.created.as_micros());
        entries.extend((self.writer.is_some() || self.status == Status::Deleted).then_some(ImagesBy::Busy));
        if let Some(Writer::Client { ticket }) = &self.writer {
            entries.add(ImagesBy::Ticket(ticket));
        }

        // A deleted image still names its source, but reads it no more.
        if let Some(Writer::Copy { volume: disk } | Writer::Disk { disk }) = &self.writer
            && self.status != Status::Deleted
        {
            entries.add(ImagesBy::Source(disk));
        }

        if let Some(server) = self.properties.get("instance_uuid").and_then(Value::as_str) {
            entries.add(ImagesBy::Server(&self.owner, server)).rank(self.created.as_micros());
        }

        if self.status != Status::Deleted {
            let bytes = self.content.as_ref().map_or(0, |content| content.size);
            let staged = if self.status == Status::Uploading { bytes } else { 0 };
            let is_arriving = matches!(self.status, Status::Saving | Status::Uploading | Status::Importing);
            entries.add(ImagesBy::Owner(&self.owner)).sum([bytes - staged, staged, is_arriving.into()]);
            entries.extend(self.tags.iter().map(|tag| ImagesBy::Tag(tag)));
        }

        if self.has_file() {
            for snapshot in self.snapshots() {
                entries.add(ImagesBy::Snapshot(&self.owner, &snapshot));
            }
        }

        entries.extend((self.status == Status::Importing).then_some(ImagesBy::Importing(&self.owner)));
    }
}

/// The indexes of [`Image`].
#[derive(Hash)]
pub enum ImagesBy<'a> {
    /// Ranked by creation.
    All,
    /// Those that want work.
    Busy,
    /// The ticket of an upload.
    Ticket(&'a str),
    /// Those that are being made of this volume, or of this disk of a server.
    Source(&'a str),
    /// A project's images of a server, ranked by creation.
    Server(&'a str, &'a str),
    /// A project's complete images that name this snapshot of a volume.
    Snapshot(&'a str, &'a str),
    /// A project's. The sums: bytes stored, bytes staged, and images whose files are arriving.
    Owner(&'a str),
    /// Those of a project that the cloud downloads.
    Importing(&'a str),
    /// Those with this tag that are not deleted.
    Tag(&'a str),
}

impl IndexKey<Image> for ImagesBy<'_> {}

impl Listed for Image {
    const SORT_KEYS: &'static [&'static str] = &[
        "name",
        "status",
        "container_format",
        "disk_format",
        "size",
        "id",
        "created_at",
        "updated_at",
        "min_disk",
        "min_ram",
        "owner",
        "virtual_size",
    ];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        let number = |n: Option<u64>| n.map_or(Key::Nothing, Key::Number);
        match name {
            "name" => (&self.name).into(),
            "status" => self.status.word().into(),
            "container_format" => (&self.container_format).into(),
            "disk_format" => (&self.disk_format).into(),
            "size" => number(self.content.as_ref().map(|c| c.size)),
            "virtual_size" => number(self.virtual_size()),
            "created_at" => self.created.as_micros().into(),
            "updated_at" => self.updated.as_micros().into(),
            "min_disk" => self.min_disk.into(),
            "min_ram" => self.min_ram.into(),
            "owner" => self.owner.as_str().into(),
            _ => self.id.as_str().into(),
        }
    }
}

owned! {
    /// An image that is shared with a project.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Member {
        pub image: String,
        pub project: String,
        pub status: MemberStatus,
        pub created: Timestamp,
        pub updated: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Member {
    pub fn key_of(image: &str, project: &str) -> String {
        format!("{image}/{project}")
    }
}

impl Row for Member {
    const PREFIX: &'static str = "image/member/";

    fn key(&self) -> String {
        Member::key_of(&self.image, &self.project)
    }
}
