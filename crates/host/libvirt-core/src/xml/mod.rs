//! libvirt's XML: [`Domain`] and its parts are written, [`ObservedDomain`] is read back.

mod cpu;
mod device;
mod domain;
mod element;
mod incoming;
mod io_threads;
mod machine;
mod nova_metadata;
mod observed;
pub(crate) mod padding;
mod size;
mod vnc;

pub use cpu::{cpu_definition, cpu_features, cpu_models, host_model};
pub use device::{Device, DeviceName, Disk, Interface, Iscsi, Rbd, Source};
pub use domain::Domain;
pub use element::{BadXml, Element};
pub use host_state::hardware::{DiskOptions, Hardware, Nic};
pub use io_threads::IoThreads;
pub use nova_metadata::{Flavor, NovaMetadata, Port};
pub use observed::{Mirror, ObservedDevice, ObservedDomain};
pub use size::{next_dimm, size_of};
pub use vnc::{Listen, Vnc};
