//! The command line of `loligo import vmware`.

use crate::names::pair;
use cmdline::CephArgs;
use std::net::IpAddr;
use std::path::PathBuf;
use vmware_core::Slot;

#[derive(clap::Args)]
pub struct Args {
    /// The VM's .ova, .ovf or .vmx file, or its folder
    pub file: PathBuf,
    /// The network for a port group, as 'VM Network=office'; may be repeated
    #[arg(long, value_name = "PORT_GROUP=NETWORK", value_parser = pair)]
    pub network: Vec<(String, String)>,
    /// The address that the guest has on a card, as ethernet0=192.0.2.20; may be repeated
    #[arg(long, value_name = "CARD=ADDRESS", value_parser = card_address)]
    pub address: Vec<(String, IpAddr)>,
    /// The name or id of the project that gets it [default: that of the login]
    #[arg(long)]
    pub project: Option<String>,
    /// The server's name [default: the VM's]
    #[arg(long, value_name = "NAME")]
    pub server_name: Option<String>,
    /// The type of its volumes [default: the project's]
    #[arg(long, value_name = "TYPE")]
    pub volume_type: Option<String>,
    /// Which drivers the guest uses here [default: virt-v2v if that is installed, else emulated]
    #[arg(long, value_enum)]
    pub drivers: Option<Drivers>,
    /// The folder in which virt-v2v gets room for a copy of the disks
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    pub staging: PathBuf,
    /// Read a disk from another file, as scsi0:1=/mnt/data.vmdk; may be repeated
    #[arg(long, value_name = "DISK=FILE", value_parser = disk_file)]
    pub disk: Vec<(Slot, PathBuf)>,
    /// Leave a disk out, such as scsi0:1; may be repeated
    #[arg(long, value_name = "DISK")]
    pub skip_disk: Vec<Slot>,
    /// The disk to boot from [default: as the VM's file says, or its first]
    #[arg(long, value_name = "DISK")]
    pub boot_disk: Option<Slot>,
    /// One VM of an OVF that has several
    #[arg(long, value_name = "NAME")]
    pub vm: Option<String>,
    /// One of the sizes that an OVF offers [default: as the file says]
    #[arg(long, value_name = "ID")]
    pub configuration: Option<String>,
    /// Import network cards that NSX has filtered without a filter; otherwise they admit no traffic
    #[arg(long)]
    pub unfiltered: bool,
    /// Copy the disks although the VM is suspended, or its folder has VMware's locks
    #[arg(long)]
    pub ignore_locks: bool,
    /// Start the server; otherwise it stays stopped
    #[arg(long)]
    pub start: bool,
    /// Change nothing: check the files and the cloud, and print the plan
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub ceph: CephArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Drivers {
    /// virt-v2v installs the virtio drivers in the copy
    VirtV2v,
    /// The guest has the virtio drivers already
    Virtio,
    /// The guest gets SATA disks, and network cards like VMware's
    Emulated,
}

fn card_address(text: &str) -> Result<(String, IpAddr), &'static str> {
    let (card, address) = pair(text)?;
    Ok((card.to_lowercase(), address.parse().map_err(|_| "expected an IP address, without a prefix")?))
}

fn disk_file(text: &str) -> Result<(Slot, PathBuf), &'static str> {
    let (slot, path) = pair(text)?;
    Ok((slot.parse()?, path.into()))
}
