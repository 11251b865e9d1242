//! Lets `virt-v2v` install the virtio drivers in a copy of a guest's disks.

use super::blob::{Blob, PIECE};
use super::disk::{DiskFiles, Layout, Part};
use super::folder::Folder;
use super::vm::Vm;
use anyhow::{Context, bail, ensure};
use diskimage::Format;
use runtime::say::Meter;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use vmware_core::descriptor::{self, Data};
use vmware_core::{Virtio, v2v};

const PROGRAM: &str = "virt-v2v";

/// The folders of a conversion: the files that it reads, those that it writes, and the same when they are
/// whole.
const INPUT: &str = "input";
const UNFINISHED: &str = "unfinished";
const CONVERTED: &str = "converted";

pub fn is_installed() -> bool {
    let version = Command::new(PROGRAM).arg("--version").stdin(Stdio::null()).output();
    version.is_ok_and(|output| output.status.success())
}

/// The folder of one conversion. It outlasts an interrupted import, so that the next run need not convert
/// again.
pub struct Staging {
    path: PathBuf,
    _lock: File,
}

/// Puts a file under a name that QEMU can open. Only one within an OVA, or in chunks, has to be copied.
fn place(blob: &Blob, path: &Path) -> anyhow::Result<()> {
    if let [span] = &blob.spans[..]
        && span.is_whole_file()
    {
        return Ok(symlink(&span.path, path)?);
    }

    let meter = Meter::new(format!("unpacking {}", blob.name), blob.length().div_ceil(PIECE) as usize);
    let mut file = File::create_new(path)?;
    blob.scan(|bytes| {
        meter.step();
        file.write_all(bytes).with_context(|| format!("cannot write {}", path.display()))
    })
}

/// Returns the disk's path and QEMU's name of its format. QEMU gets a descriptor of ours, and never the VM's
/// own: it might find other files in that than we have checked.
fn place_disk(disk: &DiskFiles, path: &Path) -> anyhow::Result<(String, &'static str)> {
    let text = path.to_str().context("--staging is no text in UTF-8")?.to_owned();
    if let [Part { file: Some((blob, Layout::Image(format))), .. }] = &disk.parts[..] {
        place(blob, path)?;
        return Ok((text, if *format == Format::Vhd { "vpc" } else { format.name() }));
    }

    let stem = text.rsplit('/').next().unwrap_or_default();
    let mut parts = Vec::new();
    for (index, Part { bytes, file }) in disk.parts.iter().enumerate() {
        let name = format!("{stem}-{index}");
        file.iter().try_for_each(|(blob, _)| place(blob, &path.with_file_name(&name)))?;

        let data = match file {
            None => Data::Zeros,
            Some((_, Layout::Flat(offset))) => Data::Flat { name, offset: *offset },
            Some(_) => Data::Sparse { name },
        };
        parts.push(descriptor::Part { bytes: bytes.next_multiple_of(512), data });
    }

    fs::write(path, descriptor::write(&parts))?;
    Ok((text, "vmdk"))
}

fn remove_folder(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// `version` stands for the VM's files as they are now.
fn staging_path(parent: &Path, version: &str) -> PathBuf {
    parent.join(format!("loligo-import-{version}"))
}

/// Removes the folder of a conversion, if there is one.
pub fn remove_staging(parent: &Path, version: &str) -> anyhow::Result<()> {
    let path = staging_path(parent, version);
    remove_folder(&path).with_context(|| format!("cannot remove {}", path.display()))
}

impl Staging {
    pub fn open(parent: &Path, version: &str) -> anyhow::Result<Staging> {
        let parent = parent.canonicalize().with_context(|| format!("--staging {}", parent.display()))?;
        let path = staging_path(&parent, version);
        match DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            result => result.with_context(|| format!("cannot make {}", path.display()))?,
        }

        // Everybody can make a folder of this name in /var/tmp.
        let metadata = path.symlink_metadata()?;
        let is_ours = metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw();
        ensure!(
            is_ours && metadata.mode() & 0o077 == 0,
            "{} is open to other users: remove it",
            path.display()
        );

        let lock = File::open(&path)?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive)
            .context("another import is converting this VM")?;
        Ok(Staging { path, _lock: lock })
    }

    fn run(&self, vm: &Vm) -> anyhow::Result<()> {
        let input = self.path.join(INPUT);
        let output = self.path.join(UNFINISHED);
        for folder in [&input, &output] {
            remove_folder(folder)?;
            fs::create_dir(folder)?;
        }

        let mut disks = Vec::new();
        for (index, disk) in vm.disks.iter().enumerate().filter(|(_, disk)| !disk.parts.is_empty()) {
            disks.push(place_disk(disk, &input.join(format!("disk{index}")))?);
        }
        let domain = input.join("domain.xml");
        fs::write(&domain, v2v::input(&vm.guest, &disks))?;

        // It shows its own progress. Our standard output may have to be JSON.
        let mut command = Command::new(PROGRAM);
        command
            .args(["-i", "libvirtxml"])
            .arg(&domain)
            .args(["--root", "first", "-o", "local", "-of", "raw", "-os"]);
        let status = command.arg(&output).stdin(Stdio::null()).stdout(io::stderr()).status()?;
        if !status.success() {
            bail!("{PROGRAM} has failed ({status}). With --drivers emulated, the guest comes unchanged");
        }
        vm.disks.iter().try_for_each(DiskFiles::check_unchanged)?;

        // After a power cut, the name `converted` must not stand for files that lack data.
        for entry in output.read_dir()? {
            File::open(entry?.path())?.sync_all()?;
        }
        fs::rename(&output, self.path.join(CONVERTED))?;
        Ok(remove_folder(&input)?)
    }

    /// The guest's disks with their new drivers.
    pub fn convert(&self, vm: &Vm) -> anyhow::Result<(Vec<DiskFiles>, Virtio)> {
        let converted = self.path.join(CONVERTED);
        if !converted.exists() {
            self.run(vm).inspect_err(|_| drop(remove_folder(&self.path)))?;
        }

        let folder = Folder::directory(&converted)?;
        let domain = folder.open(&format!("{}.xml", v2v::NAME))?.text()?;
        let virtio = v2v::drivers(&String::from_utf8_lossy(&domain)).map_err(anyhow::Error::msg);

        let mut count = 0;
        let mut disks = Vec::new();
        for original in &vm.disks {
            if original.parts.is_empty() {
                disks.push(DiskFiles::default());
                continue;
            }

            let disk = DiskFiles::raw(folder.open(&v2v::output_disk(count))?);
            ensure!(disk.bytes() >= original.bytes(), "{PROGRAM} has made a disk smaller");
            disks.push(disk);
            count += 1;
        }

        Ok((disks, virtio.with_context(|| format!("the domain that {PROGRAM} has written"))?))
    }
}
