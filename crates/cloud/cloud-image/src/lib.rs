//! Images: files of disks, which servers and volumes begin with (Glance's API v2).
//!
//! Ring 2. Its records are in [`cloud_state::image`].
//! - `routes`: paths with their rules. `policy`: the rules.
//! - `images`: making, showing, listing, deleting. `patch`: changes. `members`: whom an image is shared with.
//! - `filters`: those of the list.
//! - `data`: transfers of a file: who may write or read it is decided here, its bytes never come here
//!   ([`Flow`]).
//! - `imports`: staged and downloaded files. `limits`: what a project may have.
//! - `temporary`: images that go by themselves.
//! - `metadefs`: the catalog of properties.
//! - `visibility`: the callers that see an image, and the form in which they see it.
//! - `work`: the jobs of the records, and their ends ([`cloud_state::jobs`]).
//! - `disk`: what other services may know and do.
//! - [`of_servers`]: backups of servers, and images that stand for snapshots of volumes.
//! - `schemas`: descriptions of the JSON, which clients ask for at each image.
//!
//! In Ceph an image is `images/<id>` with the protected snapshot `snap`, as Glance leaves it, so stock's
//! services clone ours, and ours theirs.

mod data;
mod disk;
mod filters;
mod images;
mod imports;
mod limits;
mod members;
mod metadefs;
pub mod of_servers;
mod patch;
pub mod policy;
pub mod routes;
mod schemas;
mod temporary;
mod visibility;
mod work;

pub use cloud_state::image::Content;
pub use cloud_state::image::ImageJob;
pub use cloud_state::image::{
    Algorithm, Checksum, Digest, Flow, Host, ImageOptions, Url, Visibility, Writer,
};
pub use data::takes_bytes;
pub use disk::{Copied, begin_copy, disk, is_copied, packing};
pub use limits::check_room;
pub use temporary::housekeeping;
pub use work::break_off_work;

use cloud_state::Service;
use http_core::Form;

/// The names in the catalogue and in the paths, with all parts.
pub const SERVICE: Service = Service {
    kind: "image",
    name: "glance",
    endpoint: "",
    prefix: cloud_state::image::PREFIX,
    port: 9292,
    form: Form::Image,
    microversions: None,
    routes: routes::ROUTES,
    absent: routes::ABSENT,
    jobs: work::jobs,
    finished: work::finished,
};
