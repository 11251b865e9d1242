//! [`SavedMemory`]: the files with the memory of suspended guests.
//!
//! With a key from the cloud, libvirt saves into a pipe, and the agent writes the file: see [`transfer`].
//! A suspension from before format level 5 has no key, and is libvirt's managed save.

mod cipher;
mod pipes;
mod transfer;

use anyhow::Context;
use host_state::DesiredHostState;
use host_state::source::Credential;
use libvirt::core::{Fault, Outcome, Ticket, VirtCommand};
use pipes::Endpoint;
use runtime::System;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use transfer::Transfer;
use uuid::Uuid;

pub struct SavedMemory {
    /// libvirt's folder for such files. Without a libvirt there is none.
    home: Option<PathBuf>,
    /// The folder of the transfers' endpoints.
    endpoints: PathBuf,
    /// The servers that the cloud names, each with its key while it is suspended.
    keys: BTreeMap<Uuid, Option<Credential>>,
    transfers: BTreeMap<Ticket, Transfer>,
    /// Commands that write or consume a managed save.
    managed: BTreeSet<Ticket>,
}

/// The name has the key's id, so that no resume finds the memory of an earlier suspension. That would not fit
/// the disks.
fn file_stem(server: Uuid, key: &Credential) -> String {
    format!("{server}.{:016x}", cipher::key_id(key))
}

/// libvirt syncs a managed save, but neither the header that completes the file, nor its removal.
fn sync_managed_saves(home: &Path) -> io::Result<()> {
    for entry in home.read_dir()? {
        // Another guest's file may have gone meanwhile, or be written just now.
        let Ok(mut file) = File::open(entry?.path()) else { continue };
        let mut magic = [0; 16];
        if file.read_exact(&mut magic).is_ok() && magic == transfer::COMPLETE {
            file.sync_all()?;
        }
    }

    File::open(home)?.sync_all()
}

impl SavedMemory {
    pub fn new(endpoints: PathBuf, libvirt_lib: Option<&Path>) -> SavedMemory {
        for left_over in endpoints.read_dir().into_iter().flatten().flatten() {
            pipes::remove(&left_over.path());
        }

        SavedMemory {
            home: libvirt_lib.map(|lib| lib.join("qemu/save")),
            endpoints,
            keys: BTreeMap::new(),
            transfers: BTreeMap::new(),
            managed: BTreeSet::new(),
        }
    }

    /// Takes the cloud's keys.
    pub fn set_desired(&mut self, desired: &DesiredHostState) {
        let servers = desired.servers.iter();
        self.keys = servers.filter_map(|s| Some((s.id.parse().ok()?, s.memory_key.clone()))).collect();
        self.remove_outdated();
    }

    /// Removes the files of suspensions that are over. Those of servers that the cloud does not name stay: it
    /// withholds them from a fenced host.
    fn remove_outdated(&self) {
        let Some(home) = &self.home else { return };
        for path in home.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()) {
            let Some(stem) = path.file_stem().and_then(|stem| stem.to_str()) else { continue };
            let Some(server) = stem.split_once('.').and_then(|(id, _)| id.parse().ok()) else { continue };
            let Some(key) = self.keys.get(&server) else { continue };
            if key.as_ref().is_some_and(|key| file_stem(server, key) == stem) {
                continue;
            }

            if let Err(e) = transfer::remove_durably(&path) {
                tracing::warn!("{} stays: {e}", path.display());
            }
        }
    }

    /// Leads a command for a server that has a key through a pipe. [`SavedMemory::after`] must follow.
    pub fn before(&mut self, ticket: Ticket, command: &mut VirtCommand) -> anyhow::Result<()> {
        let (VirtCommand::Save(server) | VirtCommand::Restore(server)) = *command else { return Ok(()) };
        let Some(home) = &self.home else { return Ok(()) };
        let Some(key) = self.keys.get(&server).cloned().flatten() else {
            self.managed.insert(ticket);
            return Ok(());
        };

        // Without a file of ours, libvirt takes its managed save, or boots the guest anew.
        let file = home.join(format!("{}.sealed", file_stem(server, &key)));
        let is_save = matches!(command, VirtCommand::Save(_));
        let has_file = file.try_exists().with_context(|| format!("cannot read {}", file.display()))?;
        if !is_save && !has_file {
            self.managed.insert(ticket);
            return Ok(());
        }

        // libvirt may still work for an earlier try, and must not reach the pipes of this one.
        let folder = std::path::absolute(self.endpoints.join(format!("{:016x}", System::random_u64())))?;
        let cannot = || format!("cannot make a pipe in {}", self.endpoints.display());
        let endpoint = Endpoint::new(folder).with_context(cannot)?;
        let path = endpoint.path().display().to_string();

        let transfer = if is_save {
            *command = VirtCommand::SaveTo { uuid: server, path, may_resume: !has_file };
            Transfer::save(endpoint, key, file)
        } else {
            *command = VirtCommand::RestoreFrom(server, path);
            Transfer::restore(endpoint, key, file)
        };
        self.transfers.insert(ticket, transfer.with_context(cannot)?);
        Ok(())
    }

    /// A command has ended.
    pub fn after(&mut self, ticket: Ticket, result: &mut Result<Outcome, Fault>) {
        if let Some(transfer) = self.transfers.remove(&ticket) {
            // libvirt knows only that a pipe has broken.
            if let Err(e) = transfer.finish()
                && result.is_err()
            {
                *result = Err(Fault::Precondition(format!("{e:#}")));
            }
            self.remove_outdated();
        }

        if self.managed.remove(&ticket)
            && let Some(home) = &self.home
            && let Err(e) = sync_managed_saves(home)
        {
            tracing::warn!("{} may not outlast a power loss: {e}", home.display());
        }
    }
}
