//! [`Folder`]: the agent's files. Each server has a folder there, with the text of its console.
//!
//! A server's folder is made before its domain is defined, and is removed after the domain. So the folders
//! tell the agent's own domains from others, also when the cloud does not run.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use uuid::Uuid;

#[derive(Clone, Debug)]
pub struct Folder(pub PathBuf);

impl Folder {
    /// The folder that has those of all servers.
    pub fn servers(&self) -> PathBuf {
        self.0.join("servers")
    }

    /// The copy of the guests' filters, for `nft -f`.
    pub fn filters(&self) -> PathBuf {
        self.0.join("filters.nft")
    }

    /// The addresses of the cloud's members.
    pub fn members(&self) -> PathBuf {
        self.0.join("members")
    }

    /// The addresses of the other hosts, one in each line.
    pub fn peers(&self) -> PathBuf {
        self.0.join("peers")
    }

    /// Which guests ran when the agent last saw them.
    pub fn run_records(&self) -> PathBuf {
        self.0.join("guests.json")
    }

    /// The start orders of the guests.
    pub fn start_orders(&self) -> PathBuf {
        self.0.join(host_state::shutdown_order::FILE)
    }

    /// The PCI functions that the agent has taken from the host's drivers, one in each line.
    pub fn pci_functions(&self) -> PathBuf {
        self.0.join("pci-functions")
    }

    /// The folder of the pipes by which libvirt saves and restores guests.
    pub fn memory_pipes(&self) -> PathBuf {
        self.0.join("pipes")
    }

    /// The folder in which the certificates of secure boot are enrolled.
    pub fn enrollment(&self) -> PathBuf {
        self.0.join("enrollment")
    }

    fn server(&self, id: Uuid) -> PathBuf {
        self.servers().join(id.to_string())
    }

    /// The text of a server's console.
    pub fn console(&self, id: Uuid) -> PathBuf {
        self.server(id).join(agent_core::CONSOLE)
    }

    /// The end of that text on the host from which the running guest has come, or before its crash.
    pub fn earlier_console(&self, id: Uuid) -> PathBuf {
        self.server(id).join("earlier-console.log")
    }

    /// The note that a migrating guest may have run here.
    pub fn handover(&self, id: Uuid) -> PathBuf {
        self.server(id).join("handover")
    }

    /// The note that libvirt's file of the server's TPM is the newest there is.
    pub fn owns_tpm(&self, id: Uuid) -> PathBuf {
        self.server(id).join("owns-tpm")
    }

    /// The same for its UEFI variables.
    pub fn owns_uefi(&self, id: Uuid) -> PathBuf {
        self.server(id).join("owns-uefi")
    }

    /// The ring of a server's samples.
    pub fn usage(&self, id: Uuid) -> PathBuf {
        self.server(id).join("usage")
    }

    /// The folder with the rings of servers that have left. The cloud adds them to the graphs.
    pub fn former_rings(&self) -> PathBuf {
        self.0.join("former-usage")
    }

    pub fn former_usage(&self, id: Uuid) -> PathBuf {
        self.former_rings().join(id.to_string())
    }

    /// The ring of the host's own samples.
    pub fn host_usage(&self) -> PathBuf {
        self.0.join("usage")
    }

    /// Makes a server's folder. A server that returns gets its ring back.
    pub fn add(&self, id: Uuid) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(self.server(id))?;

        // Most servers have none, and a lost ring is only a gap in a graph.
        let _ = fs::rename(self.former_usage(id), self.usage(id));
        Ok(())
    }

    /// Removes a server's folder, and keeps its ring.
    pub fn remove(&self, id: Uuid) -> io::Result<()> {
        if self.usage(id).exists() {
            let made = DirBuilder::new().recursive(true).mode(0o700).create(self.former_rings());
            let _ = made.and_then(|()| fs::rename(self.usage(id), self.former_usage(id)));
        }

        fs::remove_dir_all(self.server(id))
    }

    /// The servers that have a folder.
    pub fn all(&self) -> Vec<Uuid> {
        let entries = fs::read_dir(self.servers()).into_iter().flatten().flatten();
        entries.filter_map(|e| e.file_name().to_str()?.parse().ok()).collect()
    }
}
