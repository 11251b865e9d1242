//! [`Incident`]: the ways in which a guest ends, or nearly does.

/// Something that happens to a guest without a command of ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incident {
    /// The guest powers itself off.
    Poweroff,
    /// Somebody runs `virsh destroy`.
    Destroy,
    /// QEMU gets SIGKILL, as from the OOM killer.
    Kill,
    /// QEMU gets SIGTERM.
    Terminate,
    /// The guest's kernel panics.
    Panic,
    /// It panics, and boots its crash kernel.
    Kdump,
    /// Its watchdog expires, with the action `poweroff`.
    Watchdog,
}
