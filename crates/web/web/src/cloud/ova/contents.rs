//! [`Contents`]: what an OVA says of its VM, and the checksums of its files.

use super::archive::{Archive, Member};
use aws_lc_rs::digest::{self, Context};
use data_encoding::HEXLOWER;
use http_core::Fault;
use vmware_core::manifest::{self, Algorithm, Checksum};
use vmware_core::ovf::{self, Choice};
use vmware_core::{Content, Disk, Guest, paths};

/// Before the OVF, only so many small files are passed over.
const EARLY_FILES_MAX: usize = 16;
const ALGORITHMS: [(Algorithm, &digest::Algorithm); 3] = [
    (Algorithm::Sha1, &digest::SHA1_FOR_LEGACY_USE_ONLY),
    (Algorithm::Sha256, &digest::SHA256),
    (Algorithm::Sha512, &digest::SHA512),
];

/// The checksums of one file, while it passes.
pub struct Sums {
    file: String,
    contexts: Vec<(Algorithm, Context)>,
}

impl Sums {
    pub fn feed(&mut self, bytes: &[u8]) {
        self.contexts.iter_mut().for_each(|(_, context)| context.update(bytes));
    }
}

pub struct Contents {
    pub guest: Guest,
    /// It differs for each OVF, so a plan is not taken for that of another file.
    pub digest: String,
    ovf_name: String,
    /// Its names are paths in the archive.
    manifest: Option<Vec<Checksum>>,
    computed: Vec<Checksum>,
}

fn refuse(why: impl AsRef<str>) -> Fault {
    Fault::bad_request(format!("This VM cannot be imported here: {}.", why.as_ref()))
}

/// True if `written`, as an OVF or a manifest has it, means this member.
fn means(written: &str, member: &str) -> bool {
    paths::best_match(&[member], written).is_some()
}

async fn read_manifest(archive: &mut Archive, name: &str) -> Result<Vec<Checksum>, Fault> {
    let wrong = |why| refuse(format!("{name}: {why}"));
    let mut checksums = manifest::parse(&archive.whole(name).await?).map_err(wrong)?;
    for checksum in &mut checksums {
        checksum.name = paths::beside(name, &checksum.name).map_err(wrong)?;
    }
    Ok(checksums)
}

impl Contents {
    /// Reads an archive up to its OVF. The standard puts that first, so that a plan needs no disk.
    pub async fn read(archive: &mut Archive) -> Result<Contents, Fault> {
        let mut manifest = None;
        for _ in 0..EARLY_FILES_MAX {
            let Some(Member { name, .. }) = archive.next().await? else { break };
            match paths::extension(&name).as_str() {
                _ if paths::is_of_macos(&name) => {}
                "ovf" => return Contents::parse(archive.whole(&name).await?, name, manifest).await,
                "mf" => manifest = Some(read_manifest(archive, &name).await?),
                "cert" => {}
                _ => break,
            }
        }
        Err(refuse("its archive does not begin with an .ovf file. `loligo import vmware` takes any order"))
    }

    async fn parse(
        bytes: Vec<u8>,
        ovf_name: String,
        manifest: Option<Vec<Checksum>>,
    ) -> Result<Contents, Fault> {
        let digest = HEXLOWER.encode(digest::digest(&digest::SHA256, &bytes).as_ref());
        let mut contents =
            Contents { guest: Guest::default(), digest, ovf_name, manifest, computed: Vec::new() };
        let mut sums = contents.begin_sums(&contents.ovf_name);
        sums.feed(&bytes);
        contents.end_sums(sums);

        // This thread serves the whole cloud.
        let parsed = tokio::task::spawn_blocking(move || ovf::parse(&bytes, Choice::default())).await;
        contents.guest = parsed.map_err(|_| Fault::new(500, "The OVF was not read."))?.map_err(refuse)?;
        contents.guest.arrange_disks(&[], None).map_err(refuse)?;

        for disk in &contents.guest.disks {
            contents.file_of(disk).map_err(|why| refuse(format!("its disk {}: {why}", disk.slot)))?;
        }
        Ok(contents)
    }

    /// The path of a disk's file in the archive, and its format. An empty disk has none.
    pub fn file_of(&self, disk: &Disk) -> Result<Option<(String, &'static str)>, String> {
        let name = match &disk.content {
            Content::File(name) => paths::beside(&self.ovf_name, name)?,
            Content::Empty => return Ok(None),
            Content::Unusable(why) => return Err(why.clone()),
        };

        // The image service refuses a file that is of another format.
        let format = match paths::extension(&name).as_str() {
            _ if paths::is_raw_disk(&name) => "raw",
            ending => {
                ["qcow2", "vhd", "vhdx", "vdi"].into_iter().find(|known| *known == ending).unwrap_or("vmdk")
            }
        };
        Ok(Some((name, format)))
    }

    /// Finds a disk that the user has forgotten among an OVF's loose files, before the others are sent.
    pub fn check_has_disks(&self, files: &[&str]) -> Result<(), Fault> {
        for disk in &self.guest.disks {
            if let Ok(Some((name, _))) = self.file_of(disk)
                && !files.iter().any(|file| means(&name, file))
            {
                let message = format!("The file {name} is missing. Choose all files of the export together.");
                return Err(Fault::bad_request(message));
            }
        }
        Ok(())
    }

    /// The positions of the disks that are made of a member, and its format.
    pub fn disks_of(&self, member: &str) -> Result<Option<(Vec<usize>, &'static str)>, Fault> {
        let mut found: Option<(Vec<usize>, _)> = None;
        for (position, disk) in self.guest.disks.iter().enumerate() {
            let Ok(Some((name, format))) = self.file_of(disk) else { continue };
            if means(&name, member) {
                found.get_or_insert((Vec::new(), format)).0.push(position);
            } else if member.strip_prefix(&name).is_some_and(|rest| rest.starts_with(".0000")) {
                return Err(refuse(format!("{name} is cut into chunks. `loligo import vmware` joins them")));
            }
        }
        Ok(found)
    }

    /// Takes a member that is no disk.
    pub async fn note(&mut self, archive: &mut Archive, member: &str) -> Result<(), Fault> {
        match paths::extension(member).as_str() {
            _ if paths::is_of_macos(member) => {}
            "ovf" => return Err(refuse("its archive has several .ovf files")),
            "mf" if self.manifest.is_some() => return Err(refuse("its archive has several manifests")),
            "mf" => self.manifest = Some(read_manifest(archive, member).await?),
            _ => {}
        }
        Ok(())
    }

    /// A manifest may also come last. Until it is known, a file gets all kinds of checksums.
    pub fn begin_sums(&self, file: &str) -> Sums {
        let is_wanted = |algorithm: Algorithm| match &self.manifest {
            Some(all) => all.iter().any(|listed| listed.algorithm == algorithm && means(&listed.name, file)),
            None => true,
        };
        let wanted = ALGORITHMS.into_iter().filter(|(algorithm, _)| is_wanted(*algorithm));
        Sums {
            file: file.to_owned(),
            contexts: wanted.map(|(algorithm, of)| (algorithm, Context::new(of))).collect(),
        }
    }

    pub fn end_sums(&mut self, Sums { file, contexts }: Sums) {
        for (algorithm, context) in contexts {
            let hex = HEXLOWER.encode(context.finish().as_ref());
            self.computed.push(Checksum { name: file.clone(), algorithm, hex });
        }
    }

    /// Compares the files so far with the manifest, if there is one.
    pub fn verify(&self) -> Result<(), Fault> {
        for listed in self.manifest.iter().flatten() {
            let is_same_file =
                |own: &&Checksum| own.algorithm == listed.algorithm && means(&listed.name, &own.name);
            if self.computed.iter().find(is_same_file).is_some_and(|own| own.hex != listed.hex) {
                let message = format!(
                    "{} does not have the checksum of its manifest. Copy the file again.",
                    listed.name
                );
                return Err(Fault::bad_request(message));
            }
        }
        Ok(())
    }
}
