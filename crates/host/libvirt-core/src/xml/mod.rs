//! libvirt's XML: [`Domain`] and its parts are written, [`Seen`] is read back.

mod about;
mod device;
mod domain;
mod element;
mod incoming;
mod machine;
mod seen;
mod vnc;

pub use about::{About, Flavor, Port};
pub use device::{Device, DeviceName, Disk, Interface, Iscsi, Rbd, Source};
pub use domain::Domain;
pub use element::{BadXml, Element};
pub use host_state::hardware::{DiskOptions, Hardware, Nic};
pub use incoming::{cpu_features, host_model};
pub use seen::{Mirror, Seen, SeenDevice};
pub use vnc::{Listen, Vnc};
