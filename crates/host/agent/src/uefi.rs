//! [`UefiStores`]: keeps the cloud's copy of each guest's UEFI variables equal to libvirt's file, and brings
//! it to a new host.
//!
//! A live migration carries the variables by itself. Every other way to a host begins with the cloud's copy.

use crate::folder::Folder;
use crate::secure_boot::FirstVariables;
use anyhow::{Context, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host_state::DesiredHostState;
use host_state::hardware::Firmware;
use host_state::migration::Role;
use host_state::source::Credential;
use libvirt::core::{MigrationStep, VirtCommand};
use miniz_oxide::{deflate, inflate};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use uuid::Uuid;

/// The files are read so often.
const PERIOD: Duration = Duration::from_secs(5);
/// What one guest may write into the cloud's log in a period.
const BYTES_A_PERIOD: usize = 112 << 10;
/// A report must fit a request's body. OVMF's whole file is smaller.
const COMPRESSED_MAX: usize = 1 << 20;
/// OVMF's file has 528 KiB.
const FILE_MAX: usize = 16 << 20;
const COMPRESSION_LEVEL: u8 = 6;

#[derive(Default)]
struct Store {
    file: PathBuf,
    /// The cloud's copy.
    stored: Option<Credential>,
    has_secure_boot: bool,
    /// The guest is on its way here, and the file is still the firmware's template.
    is_incoming: bool,
    /// The digest of the file as it was last read, and its report if it fits one.
    last: Option<([u8; 32], Option<Credential>)>,
    /// The file is read next then.
    due: Duration,
}

pub struct UefiStores {
    folder: Folder,
    /// libvirt's folder of them all. Without a libvirt there is none.
    home: Option<PathBuf>,
    all: BTreeMap<Uuid, Store>,
    /// Variables that the cloud lacks.
    reports: BTreeMap<String, Credential>,
    first_variables: FirstVariables,
}

/// A power loss can leave the file empty.
fn read(path: &Path) -> Option<Vec<u8>> {
    fs::read(path).ok().filter(|bytes| !bytes.is_empty())
}

fn pack(bytes: &[u8]) -> Option<Credential> {
    let compressed = deflate::compress_to_vec_zlib(bytes, COMPRESSION_LEVEL);
    (compressed.len() <= COMPRESSED_MAX).then(|| Credential(STANDARD.encode(compressed)))
}

/// With neither a copy nor `first`, libvirt takes the firmware's template. It gives the file to QEMU's user.
fn install(store: &Store, first: Option<&[u8]>) -> anyhow::Result<()> {
    let _ = fs::remove_file(&store.file);
    let bytes = match (&store.stored, first) {
        (Some(Credential(text)), _) => {
            let bytes = inflate::decompress_to_vec_zlib_with_limit(&STANDARD.decode(text)?, FILE_MAX);
            bytes.map_err(|e| anyhow!("{e}"))?
        }
        (None, Some(first)) => first.to_vec(),
        (None, None) => return Ok(()),
    };

    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&store.file)?;
    file.write_all(&bytes)?;
    Ok(file.sync_all()?)
}

impl UefiStores {
    pub fn new(folder: Folder, libvirt_lib: Option<&Path>) -> UefiStores {
        let home = libvirt_lib.map(|lib| lib.join("qemu/nvram"));
        let mut first_variables = FirstVariables::new(folder.enrollment());
        if home.is_some() {
            first_variables.prepare();
        }

        UefiStores { folder, home, all: BTreeMap::new(), reports: BTreeMap::new(), first_variables }
    }

    /// Takes the cloud's copies.
    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let mut old = std::mem::take(&mut self.all);
        let Some(home) = self.home.as_ref().filter(|_| desired.reports_uefi) else { return };

        for s in desired.servers.iter().filter(|s| s.hardware.firmware != Firmware::Bios) {
            let Ok(id) = s.id.parse() else { continue };
            let store = Store {
                file: home.join(format!("{}_VARS.fd", agent_core::domain_name(s))),
                stored: s.uefi_variables.clone(),
                has_secure_boot: s.hardware.firmware == Firmware::SecureUefi,
                is_incoming: s.migration.as_ref().is_some_and(|part| part.role == Role::Target),
                ..old.remove(&id).unwrap_or_default()
            };
            self.all.insert(id, store);
        }
    }

    fn note_ownership(&self, id: Uuid) -> std::io::Result<()> {
        self.folder.add(id)?;
        File::create(self.folder.owns_uefi(id))?.sync_all()
    }

    /// True if libvirt's file is the newest there is. So is that of a guest from before the cloud kept
    /// copies.
    fn owns(&self, id: Uuid, store: &Store) -> bool {
        let is_only_copy =
            || store.stored.is_none() && store.file.exists() && self.note_ownership(id).is_ok();
        self.folder.owns_uefi(id).exists() || is_only_copy()
    }

    /// Reads a server's file, whether that is due or not.
    pub fn refresh(&mut self, now: Duration, id: Uuid) {
        let is_owned = self.all.get(&id).is_some_and(|store| !store.is_incoming && self.owns(id, store));
        let Some(store) = self.all.get_mut(&id) else { return };
        store.due = now + PERIOD;

        let Some(bytes) = is_owned.then(|| read(&store.file)).flatten() else { return };
        let digest = Sha256::digest(&bytes).into();
        if store.last.as_ref().is_none_or(|(last, _)| *last != digest) {
            let packed = pack(&bytes);
            if packed.is_none() {
                tracing::warn!("the UEFI variables of server {id} are too large: the cloud keeps older ones");
            }
            store.last = Some((digest, packed));
        }

        if let Some((_, Some(packed))) = &store.last
            && store.stored.as_ref() != Some(packed)
        {
            store.due += PERIOD * u32::try_from(packed.0.len() / BYTES_A_PERIOD).unwrap_or(0);
            self.reports.insert(id.to_string(), packed.clone());
        }
    }

    /// The variables that the cloud lacks, by their servers' ids.
    pub fn poll(&mut self, now: Duration) -> BTreeMap<String, Credential> {
        let due: Vec<Uuid> =
            self.all.iter().filter(|(_, store)| store.due <= now).map(|(id, _)| *id).collect();
        due.into_iter().for_each(|id| self.refresh(now, id));
        std::mem::take(&mut self.reports)
    }

    /// When [`UefiStores::poll`] is due next.
    pub fn due(&self) -> Option<Duration> {
        self.all.values().map(|store| store.due).min()
    }

    /// Does what a command needs first.
    pub fn before(&mut self, now: Duration, command: &VirtCommand) -> anyhow::Result<()> {
        match command {
            VirtCommand::Start(id)
            | VirtCommand::Restore(id)
            | VirtCommand::Migrate(id, MigrationStep::Prepare { .. }) => {
                let Some(store) = self.all.get(id) else { return Ok(()) };
                if !self.owns(*id, store) || read(&store.file).is_none() {
                    let is_first_start = store.stored.is_none() && matches!(command, VirtCommand::Start(_));
                    let first = if is_first_start && store.has_secure_boot {
                        self.first_variables.get()?
                    } else {
                        None
                    };

                    let _ = fs::remove_file(self.folder.owns_uefi(*id));
                    install(store, first).with_context(|| {
                        format!("the UEFI variables cannot be put at {}", store.file.display())
                    })?;
                    self.note_ownership(*id)?;
                }
            }
            // The file goes with the domain.
            VirtCommand::Remove(id) => {
                self.refresh(now, *id);
                let _ = fs::remove_file(self.folder.owns_uefi(*id));
            }
            _ => {}
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Uuid = Uuid::from_u128(7);
    const START: VirtCommand = VirtCommand::Start(ID);

    fn host(dir: &Path, stored: Option<&str>) -> (UefiStores, PathBuf) {
        let mut stores = UefiStores::new(Folder(dir.join("agent")), None);
        stores.first_variables = FirstVariables::made(b"enrolled");
        let file = dir.join("VARS.fd");
        let stored = stored.and_then(|text| pack(text.as_bytes()));
        stores
            .all
            .insert(ID, Store { file: file.clone(), stored, has_secure_boot: true, ..Store::default() });
        (stores, file)
    }

    fn report(stores: &mut UefiStores, periods: u32) -> Option<Credential> {
        stores.poll(periods * PERIOD).remove(&ID.to_string())
    }

    #[test]
    fn the_newer_variables_win_and_a_stale_file_is_never_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (mut stores, file) = host(dir.path(), Some("cloud"));
        fs::write(&file, "stale").unwrap();
        assert_eq!(report(&mut stores, 1), None);
        stores.before(PERIOD, &START).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"cloud");

        fs::write(&file, "guest").unwrap();
        let (mut stores, _) = host(dir.path(), Some("cloud"));
        stores.before(PERIOD, &START).unwrap();
        assert_eq!(report(&mut stores, 1), pack(b"guest"));

        fs::write(&file, "").unwrap();
        assert_eq!(report(&mut stores, 2), None);
        stores.before(PERIOD, &START).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"cloud");

        fs::write(&file, "last").unwrap();
        stores.before(2 * PERIOD, &VirtCommand::Remove(ID)).unwrap();
        assert_eq!(report(&mut stores, 2), pack(b"last"));
    }

    #[test]
    fn a_guest_from_before_the_upgrade_keeps_its_variables() {
        let dir = tempfile::tempdir().unwrap();
        let (mut stores, file) = host(dir.path(), None);
        fs::write(&file, "old").unwrap();
        assert_eq!(report(&mut stores, 1), pack(b"old"));

        fs::write(&file, "newer").unwrap();
        let (mut stores, _) = host(dir.path(), Some("old"));
        stores.before(PERIOD, &START).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"newer");
    }

    #[test]
    fn only_a_guest_with_secure_boot_and_no_variables_gets_the_enrolled_ones() {
        let started = |stored, own: Option<&str>, has_secure_boot| {
            let dir = tempfile::tempdir().unwrap();
            let (mut stores, file) = host(dir.path(), stored);
            stores.all.get_mut(&ID).unwrap().has_secure_boot = has_secure_boot;
            if let Some(own) = own {
                fs::write(&file, own).unwrap();
            }

            stores.before(PERIOD, &START).unwrap();
            fs::read_to_string(&file).ok()
        };

        assert_eq!(started(None, None, true).as_deref(), Some("enrolled"));
        assert_eq!(started(None, Some("own"), true).as_deref(), Some("own"));
        assert_eq!(started(Some("cloud"), None, true).as_deref(), Some("cloud"));
        assert_eq!(started(None, None, false), None);
    }

    #[test]
    fn the_file_of_a_guest_that_has_not_arrived_is_not_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (mut stores, file) = host(dir.path(), None);
        stores.all.get_mut(&ID).unwrap().is_incoming = true;
        fs::write(&file, "template").unwrap();
        assert_eq!(report(&mut stores, 1), None);
    }
}
