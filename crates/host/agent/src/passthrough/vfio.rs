//! [`Vfio`]: binds functions to the driver by which QEMU passes them through, and gives them back.
//!
//! libvirt could do both, but would give a device back whenever its guest stops.

use super::host_use::HostUse;
use super::inventory::{self, Root};
use crate::state_file::StateFile;
use anyhow::{Context, bail, ensure};
use host_state::pci::{PciAddress, PciAssignment};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

pub const DRIVER: &str = "vfio-pci";

pub struct Vfio {
    root: Root,
    /// The functions that an agent has checked and taken since this boot. One that the operator has bound to
    /// VFIO stays so.
    taken: BTreeSet<PciAddress>,
    boot_id: String,
    file: StateFile,
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

impl Vfio {
    pub fn new(root: Root, file: PathBuf) -> Vfio {
        let file = StateFile::load(file);
        let boot_id = inventory::read(&root.join("proc/sys/kernel/random/boot_id")).unwrap_or_default();

        let mut lines = file.text().lines();
        let is_of_this_boot = lines.next() == Some(boot_id.as_str());
        let taken = lines.filter(|_| is_of_this_boot).filter_map(|line| line.parse().ok()).collect();
        Vfio { root, taken, boot_id, file }
    }

    fn save(&mut self) {
        let lines: Vec<String> = self.taken.iter().map(|address| format!("{address}\n")).collect();
        let text =
            if lines.is_empty() { String::new() } else { format!("{}\n{}", self.boot_id, lines.concat()) };
        self.file.save(&text);
    }

    fn is_bound(&self, address: PciAddress) -> bool {
        self.root.driver(address).as_deref() == Some(DRIVER)
    }

    /// Makes a device ready for its guest, if it is still the offered one, and the host can spare it.
    pub fn take(&mut self, PciAssignment { alias, functions }: &PciAssignment) -> anyhow::Result<()> {
        let Some(address) = functions.first().map(|function| function.address) else {
            bail!("The host has no PCI device of the alias {alias} for the server.");
        };

        let mut devices =
            inventory::groups(&self.root).into_iter().map(|group| inventory::describe(&self.root, group));
        let Some(device) = devices.find(|device| device.has_functions(functions)) else {
            bail!("The PCI device {address} ({alias}) is gone, or is another one now.");
        };

        let is_identified = device.has_serials(functions);
        let has_serial = functions.iter().all(|function| function.serial.is_some());
        ensure!(
            !has_serial || is_identified || self.taken.contains(&address),
            "The host cannot read the serial number of the drive {address} ({alias}). Bind it to its own driver."
        );

        let unbound: Vec<PciAddress> =
            functions.iter().map(|f| f.address).filter(|at| !self.is_bound(*at)).collect();
        if unbound.is_empty() {
            return Ok(());
        }
        if let Some(why) = HostUse::read(&self.root).obstacle_to_start(functions, is_identified) {
            bail!("The host needs its PCI device {address} ({alias}): {why}.");
        }

        self.load_driver()?;
        self.taken.extend(&unbound);
        self.save();

        for address in unbound {
            self.rebind(address, DRIVER)?;
            ensure!(
                self.is_bound(address),
                "{DRIVER} does not take {address}. The host's kernel log says why."
            );
            tracing::info!("the PCI function {address} is taken from the host");
        }
        Ok(())
    }

    fn load_driver(&self) -> anyhow::Result<()> {
        if self.root.join("sys/bus/pci/drivers").join(DRIVER).exists() {
            return Ok(());
        }

        let output = Command::new("modprobe").arg(DRIVER).output().context("cannot run modprobe")?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
        Ok(())
    }

    /// With an empty name, the kernel chooses the driver.
    fn rebind(&self, address: PciAddress, driver: &str) -> anyhow::Result<()> {
        let folder = self.root.function(address);
        write(&folder.join("driver_override"), &format!("{driver}\n"))?;

        if self.root.driver(address).is_some() {
            write(&folder.join("driver/unbind"), &address.to_string())?;
        }
        write(&self.root.join("sys/bus/pci/drivers_probe"), &address.to_string())
    }

    /// True while a QEMU has the function's group. To unbind it then would ask the guest to let go of it, and
    /// wait for that.
    fn is_open(&self, address: PciAddress) -> bool {
        let Some(group) = self.root.iommu_group(address) else { return false };
        let opened = File::open(self.root.join("dev/vfio").join(group));
        opened.is_err_and(|e| e.kind() == ErrorKind::ResourceBusy)
    }

    /// Gives the host back all other functions that no guest has open. True if there was one.
    pub fn release_all_but(&mut self, kept: &BTreeSet<PciAddress>) -> bool {
        let surplus: Vec<PciAddress> =
            self.taken.difference(kept).copied().filter(|at| !self.is_open(*at)).collect();

        let mut has_released = false;
        for address in surplus {
            // The operator may have given it back already.
            let wanted = inventory::read(&self.root.function(address).join("driver_override"));
            if wanted.as_deref() == Some(DRIVER) {
                if let Err(e) = self.rebind(address, "") {
                    tracing::warn!("the PCI function {address} does not go back to the host: {e:#}");
                    continue;
                }
                tracing::info!("the PCI function {address} is the host's again");
                has_released = true;
            }

            self.taken.remove(&address);
        }

        self.save();
        has_released
    }
}
