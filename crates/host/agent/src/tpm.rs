//! [`Tpms`]: keeps the cloud's copy of each guest's TPM equal to swtpm's file, and brings it to a new host.
//!
//! A live migration carries the state by itself. Every other way to a host begins with the cloud's copy.

use crate::folder::Folder;
use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host_state::DesiredHostState;
use host_state::source::Credential;
use libvirt::core::{MigrationStep, VirtCommand};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use uuid::Uuid;

/// The files are read so often.
const PERIOD: Duration = Duration::from_secs(1);
/// A report must fit a request's body. libtpms has less than a fifth of this as its whole memory.
const BYTES_MAX: usize = 1 << 20;
/// What one guest may write into the cloud's log.
const BYTES_A_SECOND: usize = 16 << 10;

#[derive(Default)]
struct Tpm {
    /// The cloud's copy.
    stored: Option<Credential>,
    /// The file is read next then.
    due: Duration,
}

pub struct Tpms {
    folder: Folder,
    /// libvirt's folder of them all. Without a libvirt there is none.
    home: Option<PathBuf>,
    all: BTreeMap<Uuid, Tpm>,
    /// States that the cloud lacks.
    reports: BTreeMap<String, Credential>,
}

/// A power loss can leave the file empty.
fn read(path: &Path) -> Option<Vec<u8>> {
    fs::read(path).ok().filter(|bytes| !bytes.is_empty())
}

impl Tpms {
    pub fn new(folder: Folder, libvirt_lib: Option<&Path>) -> Tpms {
        Tpms {
            folder,
            home: libvirt_lib.map(|lib| lib.join("swtpm")),
            all: BTreeMap::new(),
            reports: BTreeMap::new(),
        }
    }

    fn file(&self, id: Uuid) -> Option<PathBuf> {
        Some(self.home.as_ref()?.join(format!("{id}/tpm2/tpm2-00.permall")))
    }

    /// Takes the cloud's copies.
    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let mut old = std::mem::take(&mut self.all);
        for s in desired.servers.iter().filter(|s| s.hardware.tpm.is_some()) {
            let Ok(id) = s.id.parse() else { continue };
            self.all.insert(id, Tpm { stored: s.tpm_state.clone(), ..old.remove(&id).unwrap_or_default() });
        }
    }

    /// Reads a server's file, whether that is due or not.
    pub fn refresh(&mut self, now: Duration, id: Uuid) {
        let file = self.file(id);
        let note = self.folder.owns_tpm(id);
        let Some(tpm) = self.all.get_mut(&id) else { return };
        tpm.due = now + PERIOD;

        let Some(bytes) = file.filter(|_| note.exists()).and_then(|file| read(&file)) else { return };
        if bytes.len() > BYTES_MAX {
            tpm.due = now + 600 * PERIOD;
            return tracing::warn!(
                "the TPM of server {id} holds over {BYTES_MAX} bytes: the cloud keeps an older state"
            );
        }

        let state = Credential(STANDARD.encode(&bytes));
        if tpm.stored.as_ref() != Some(&state) {
            tpm.due += PERIOD * u32::try_from(bytes.len() / BYTES_A_SECOND).unwrap_or(0);
            self.reports.insert(id.to_string(), state);
        }
    }

    /// The states that the cloud lacks, by their servers' ids.
    pub fn poll(&mut self, now: Duration) -> BTreeMap<String, Credential> {
        let due: Vec<Uuid> = self.all.iter().filter(|(_, tpm)| tpm.due <= now).map(|(id, _)| *id).collect();
        due.into_iter().for_each(|id| self.refresh(now, id));
        std::mem::take(&mut self.reports)
    }

    /// When [`Tpms::poll`] is due next.
    pub fn due(&self) -> Option<Duration> {
        self.all.values().map(|tpm| tpm.due).min()
    }

    fn install(&self, id: Uuid, file: &Path) -> anyhow::Result<()> {
        let folder = file.parent().context("the file has no folder")?;
        // Whatever an earlier stay on this host has left is older.
        let _ = fs::remove_dir_all(folder);
        if let Some(state) = self.all.get(&id).and_then(|tpm| tpm.stored.as_ref()) {
            // libvirt gives the folder and the file to swtpm's user.
            DirBuilder::new().recursive(true).mode(0o711).create(folder)?;
            let mut new = File::options().write(true).create_new(true).mode(0o600).open(file)?;
            new.write_all(&STANDARD.decode(&state.0)?)?;
            new.sync_all()?;
        }

        Ok(())
    }

    /// Does what a command needs first.
    pub fn before(&mut self, now: Duration, command: &VirtCommand) -> anyhow::Result<()> {
        match command {
            VirtCommand::Start(id)
            | VirtCommand::Restore(id)
            | VirtCommand::Migrate(id, MigrationStep::Prepare { .. }) => {
                let Some(file) = self.file(*id).filter(|_| self.all.contains_key(id)) else { return Ok(()) };
                let note = self.folder.owns_tpm(*id);
                if !note.exists() || read(&file).is_none() {
                    let _ = fs::remove_file(&note);
                    self.install(*id, &file)
                        .with_context(|| format!("the TPM's state cannot be put at {}", file.display()))?;
                    self.folder.add(*id)?;
                    File::create(note)?.sync_all()?;
                }
            }
            // The file goes with the domain.
            VirtCommand::Remove(id) => {
                self.refresh(now, *id);
                let _ = fs::remove_file(self.folder.owns_tpm(*id));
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

    fn host(dir: &Path, stored: &[u8]) -> (Tpms, PathBuf) {
        let mut tpms = Tpms::new(Folder(dir.join("agent")), Some(dir));
        tpms.all.insert(ID, Tpm { stored: Some(Credential(STANDARD.encode(stored))), due: Duration::ZERO });
        let file = tpms.file(ID).unwrap();
        (tpms, file)
    }

    #[test]
    fn a_tpm_that_is_full_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (mut tpms, file) = host(dir.path(), b"cloud");
        tpms.before(PERIOD, &VirtCommand::Start(ID)).unwrap();

        let state = vec![7; 200 << 10];
        fs::write(&file, &state).unwrap();
        assert!(tpms.poll(PERIOD)[&ID.to_string()].0 == STANDARD.encode(&state));
    }

    #[test]
    fn the_newer_state_wins_and_a_stale_file_is_never_reported() {
        let dir = tempfile::tempdir().unwrap();
        let start = VirtCommand::Start(ID);
        let (mut tpms, file) = host(dir.path(), b"cloud");
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "stale").unwrap();
        assert!(tpms.poll(PERIOD).is_empty());
        tpms.before(PERIOD, &start).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"cloud");

        fs::write(&file, "guest").unwrap();
        let (mut tpms, _) = host(dir.path(), b"cloud");
        tpms.before(PERIOD, &start).unwrap();
        assert_eq!(tpms.poll(PERIOD)[&ID.to_string()].0, STANDARD.encode("guest"));

        fs::write(&file, "").unwrap();
        assert!(tpms.poll(9 * PERIOD).is_empty());
        tpms.before(PERIOD, &start).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"cloud");

        fs::write(&file, "last").unwrap();
        tpms.before(9 * PERIOD, &VirtCommand::Remove(ID)).unwrap();
        assert_eq!(tpms.poll(9 * PERIOD)[&ID.to_string()].0, STANDARD.encode("last"));
    }
}
