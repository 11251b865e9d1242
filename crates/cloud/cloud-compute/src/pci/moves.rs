//! A device stays in its host, and its state cannot be copied. These are the refusals that follow.

use cloud_state::compute::{Server, Size};
use http_core::Fault;

/// Refuses what copies a running guest: a live migration, and a suspension.
pub fn check_live(server: &Server) -> Result<(), String> {
    if server.size.pci.is_empty() {
        return Ok(());
    }

    check_leaving(server)?;
    Err("It has a PCI device of its host, so it cannot move while it runs. Stop it to move it.".to_owned())
}

pub fn check_suspension(server: &Server) -> Result<(), Fault> {
    if server.size.pci.is_empty() {
        return Ok(());
    }

    Err(Fault::conflict("A server with a PCI device cannot be suspended. Pause or stop it."))
}

/// Refuses to take a server away from the drives that have its data.
pub fn check_leaving(server: &Server) -> Result<(), String> {
    if !server.has_pci_storage() {
        return Ok(());
    }

    Err("It keeps data on a drive that is passed through, so it stays on its host. To give the drive up, resize \
         it to a flavor without one."
        .to_owned())
}

/// True if a server keeps one of its drives through a resize to `new`.
pub fn keeps_storage(server: &Server, new: &Size) -> bool {
    server.size.pci.iter().any(|(alias, request)| request.is_storage && new.pci.contains_key(alias))
}
