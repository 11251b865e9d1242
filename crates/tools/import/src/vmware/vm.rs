//! [`Vm`]: a VM's settings, and the files of its disks.

use super::args::Args;
use super::blob::{Blob, Span};
use super::checksums;
use super::disk::DiskFiles;
use super::folder::Folder;
use anyhow::{Context, anyhow, bail, ensure};
use std::collections::BTreeSet;
use std::path::Path;
use vmware_core::ovf::Choice;
use vmware_core::{Content, Disk, Guest, manifest, ovf, paths, vmx};

pub struct Vm {
    pub guest: Guest,
    /// For each of the guest's disks. A refused one has no files.
    pub disks: Vec<DiskFiles>,
    /// Why it cannot come.
    pub refusals: Vec<String>,
    folder: Folder,
    /// The `.vmx` or `.ovf` file.
    file: Blob,
}

fn only_file(folder: &Folder, extensions: &[&str]) -> anyhow::Result<Blob> {
    match &folder.named_like(extensions)?[..] {
        [name] => folder.open(name),
        [] => bail!("it has no file that ends in .{}", extensions.join(" or .")),
        several => bail!("it has several VMs' files, of which an import takes one: {}", several.join(", ")),
    }
}

/// The folder of what the operator has named, and the VM's file in it.
fn locate(path: &Path) -> anyhow::Result<(Folder, Blob)> {
    if path.metadata()?.is_dir() {
        let folder = Folder::directory(path)?;
        let file = only_file(&folder, &["vmx", "ovf"])?;
        return Ok((folder, file));
    }

    let (folder, name) = Folder::around(path)?;
    match paths::extension(&name).as_str() {
        "ova" | "tar" => {
            let archive = Folder::archive(&Span::of_file(&name, path)?)?;
            let file = only_file(&archive, &["ovf", "vmx"])?;
            Ok((archive, file))
        }
        "ovf" | "vmx" | "vmtx" => {
            let file = folder.open(&name)?;
            Ok((folder, file))
        }
        _ => bail!("expected a VM's folder, or a file that ends in .ova, .ovf or .vmx"),
    }
}

fn is_ovf(file: &Blob) -> bool {
    paths::extension(&file.name) == "ovf"
}

/// A file's path without its extension.
fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

fn read_guest(file: &Blob, args: &Args) -> anyhow::Result<Guest> {
    let bytes = file.text()?;
    let choice = Choice { vm: args.vm.as_deref(), configuration: args.configuration.as_deref() };
    ensure!(
        is_ovf(file) || choice.vm.or(choice.configuration).is_none(),
        "--vm and --configuration are for an OVF"
    );

    let parsed = if is_ovf(file) { ovf::parse(&bytes, choice) } else { vmx::parse(&bytes) };
    let mut guest = parsed.map_err(anyhow::Error::msg)?;
    guest.arrange_disks(&args.skip_disk, args.boot_disk).map_err(anyhow::Error::msg)?;

    for (slot, _) in &args.disk {
        guest.position(*slot).map_err(|why| anyhow!("--disk: {why}"))?;
        ensure!(
            args.disk.iter().filter(|(other, _)| other == slot).count() == 1,
            "--disk has two values for {slot}"
        );
    }
    let cards = Vec::from_iter(guest.cards.iter().map(|card| card.key.as_str()));
    for (card, _) in &args.address {
        let known = if cards.is_empty() { "none".to_owned() } else { cards.join(", ") };
        ensure!(cards.contains(&card.as_str()), "--address: it has no card {card}. Its cards: {known}");
    }

    if let Some(name) = &args.server_name {
        name.trim().clone_into(&mut guest.name);
    } else if guest.name.is_empty() {
        stem(&file.name).trim().clone_into(&mut guest.name);
    }
    ensure!((1..=255).contains(&guest.name.chars().count()), "give --server-name with 1 to 255 characters");
    Ok(guest)
}

/// Refuses the base of the snapshot that the VM runs on. It would boot, with the data of an earlier day.
fn check_not_base(folder: &Folder, name: &str, disk: &Disk) -> anyhow::Result<()> {
    if let Content::File(path) = &disk.content
        && let Some(snapshot) = paths::snapshot_of(name, path)
        && folder.find(snapshot)?.is_some()
    {
        bail!(
            "{name} lacks the changes since a snapshot, which are in {snapshot}. Delete the VM's snapshots in \
             VMware, or export the VM as an OVF"
        );
    }
    Ok(())
}

impl Vm {
    pub fn open(args: &Args) -> anyhow::Result<Vm> {
        let (folder, file) = locate(&args.file)?;
        let guest = read_guest(&file, args)?;
        let mut vm = Vm { guest, disks: Vec::new(), refusals: Vec::new(), folder, file };

        let mut signs_of_life = vm.folder.locks()?;
        for disk in vm.guest.disks.clone() {
            let slot = disk.slot;
            let files = vm.open_disk(&disk, args, &mut signs_of_life).unwrap_or_else(|error| {
                vm.refusals.push(format!(
                    "Its disk {slot}: {error:#}. --disk {slot}=FILE reads it from another file, and --skip-disk \
                     {slot} leaves it out."
                ));
                DiskFiles::default()
            });
            vm.disks.push(files);
        }

        vm.check_stopped(&signs_of_life, args.ignore_locks);
        if vm.refusals.is_empty() && !is_ovf(&vm.file) {
            vm.note_unused_files()?;
        }
        Ok(vm)
    }

    /// They may be detached disks, or newer snapshots that the `.vmx` file no longer names.
    fn note_unused_files(&mut self) -> anyhow::Result<()> {
        let spans = self.disks.iter().flat_map(DiskFiles::spans);
        let used = BTreeSet::from_iter(spans.map(|span| span.name.to_lowercase()));

        // A `-ctk.vmdk` only lists the blocks that have changed since a backup.
        let mut names = self.folder.named_like(&["vmdk"])?;
        names.retain(|name| !used.contains(&name.to_lowercase()) && !name.ends_with("-ctk.vmdk"));
        if !names.is_empty() {
            self.guest.notes.push(format!("These files of its folder do not come: {}.", names.join(", ")));
        }
        Ok(())
    }

    fn open_disk(
        &self,
        disk: &Disk,
        args: &Args,
        signs_of_life: &mut Vec<String>,
    ) -> anyhow::Result<DiskFiles> {
        let beside = |name: &str| paths::beside(&self.file.name, name).map_err(anyhow::Error::msg);

        let files = match (args.disk.iter().find(|(slot, _)| *slot == disk.slot), &disk.content) {
            (Some((_, path)), _) => {
                let path = path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
                let (folder, name) = Folder::around(&path)?;
                check_not_base(&folder, &name, disk)?;

                // Other VMs may have their locks in that folder, too.
                signs_of_life
                    .extend(folder.locks()?.into_iter().filter(|lock| lock.starts_with(stem(&name))));
                DiskFiles::open(&folder, folder.open(&name)?)?
            }
            (None, Content::File(name)) => {
                let blob = self.folder.open_whole_or_chunks(&beside(name)?)?;
                disk.check_length(&blob.name, blob.length()).map_err(anyhow::Error::msg)?;
                DiskFiles::open(&self.folder, blob)?
            }
            (None, Content::Empty) => DiskFiles::default(),
            (None, Content::Unusable(why)) => bail!("{why}"),
        };

        signs_of_life.extend(files.unclosed()?);
        Ok(files)
    }

    /// A copy of a disk in use mixes old and new blocks, which is worse than a power cut.
    fn check_stopped(&mut self, signs_of_life: &[String], is_ignored: bool) {
        let cause = if self.guest.is_suspended {
            "It is suspended, and its memory does not come".to_owned()
        } else if signs_of_life.is_empty() {
            return;
        } else {
            let signs = Vec::from_iter(BTreeSet::from_iter(signs_of_life.iter().map(String::as_str)));
            format!("VMware seems to have it open ({})", signs.join(", "))
        };

        match is_ignored {
            true => self.guest.notes.push(format!("{cause}. Check its file systems.")),
            false => self.refusals.push(format!(
                "{cause}. Shut its guest down, and close it in Workstation. If it does not run, --ignore-locks goes on."
            )),
        }
    }

    /// A VM that is started on a new snapshot leaves its disks' files alone, but their copy is outdated.
    pub fn check_not_started(&self, ignores_locks: bool) -> anyhow::Result<()> {
        self.file.spans.iter().try_for_each(|span| span.open().map(drop))?;

        let locks = self.folder.locks()?;
        ensure!(
            ignores_locks || locks.is_empty(),
            "VMware has opened it during the import ({}): shut the VM down",
            locks.join(", ")
        );
        Ok(())
    }

    /// The size of a disk's volume.
    pub fn size_gib(&self, index: usize) -> u64 {
        self.disks[index].bytes().max(self.guest.disks[index].capacity).div_ceil(1 << 30).max(1)
    }

    /// It differs for other disks, and after each change of their files.
    pub fn version(&self) -> String {
        let disks = Vec::from_iter(self.disks.iter().map(DiskFiles::version));
        import_core::derived_id(&self.guest.name, &disks.join(" "))
    }

    /// An OVF's manifest has the OVF's name. If there is only one, any name will do: an OVF may be renamed.
    fn companion(&self, extension: &str) -> anyhow::Result<Option<Span>> {
        match &self.folder.named_like(&[extension])?[..] {
            [name] => self.folder.find(name),
            _ => self.folder.find(&format!("{}.{extension}", stem(&self.file.name))),
        }
    }

    /// Compares the files that the import reads with their manifest, if there is one.
    pub fn verify(&mut self) -> anyhow::Result<()> {
        if !is_ovf(&self.file) {
            return Ok(());
        }

        let Some(file) = self.companion("mf")? else { return Ok(()) };
        let checksums = manifest::parse(&Blob::from(file.clone()).text()?);
        let checksums = checksums.map_err(|why| anyhow!("{}: {why}", file.name))?;

        let mut unchecked =
            Vec::from_iter(self.file.spans.iter().chain(self.disks.iter().flat_map(DiskFiles::spans)));
        for checksum in &checksums {
            // VMware also lists files that it has not exported.
            let name =
                paths::beside(&file.name, &checksum.name).map_err(|why| anyhow!("{}: {why}", file.name))?;
            let Some(listed) = self.folder.find(&name)? else { continue };

            let is_listed = |span: &&Span| span.path == listed.path && span.offset == listed.offset;
            if unchecked.iter().any(is_listed) {
                checksums::verify(&listed, checksum)?;
                unchecked.retain(|span| !is_listed(span));
            }
        }

        let names = Vec::from_iter(unchecked.iter().map(|span| span.name.as_str())).join(", ");
        if !names.is_empty() {
            self.guest.notes.push(format!("Its manifest has no checksum of {names}."));
        }
        if self.companion("cert")?.is_some() {
            self.guest.notes.push("Its signature is not checked.".to_owned());
        }
        Ok(())
    }
}
