//! libvirt's XML: [`Domain`] and its parts are written, [`Seen`] is read back.

mod about;
mod cpu;
mod device;
mod domain;
mod element;
mod incoming;
mod machine;
mod seen;
mod vnc;

pub use about::{About, Flavor, Port};
pub use cpu::{cpu_definition, cpu_features, cpu_models, host_model};
pub use device::{Device, DeviceName, Disk, Interface, Iscsi, Rbd, Source};
pub use domain::Domain;
pub use element::{BadXml, Element};
pub use host_state::hardware::{DiskOptions, Hardware, Nic};
pub use seen::{Mirror, Seen, SeenDevice};
pub use vnc::{Listen, Vnc};
