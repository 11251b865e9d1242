//! [`Hypervisor`]: who runs virtual machines, and the [`VirtCommand`]s that it takes.
//!
//! Every command may be given again: it makes something true, and that it is true already is no error. So the
//! caller repeats its commands after a restart, a [`Fault::Late`] or a [`Fault::Lost`], and needs no undo
//! lists. Only the steps of a migration are different: see [`MigrationStep`].

use crate::block_copy::{CopyState, DiskCopy};
use crate::event::{Event, ShutoffReason};
use crate::link::CallError;
use crate::migration::MigrationStep;
use crate::refusal::{ErrorNumber, Refusal};
use crate::xdr::{BadBytes, Hidden};
use crate::xml::{BadXml, Device, DeviceName, Domain, Vnc};
use host_state::cpu::Processor;
use host_state::diagnostics::Counters;
use host_state::hardware::GuestSize;
use std::collections::BTreeSet;
use std::time::Duration;
use uuid::Uuid;

/// The one that runs virtual machines on a host.
pub trait Hypervisor {
    /// Gives a command. Its [`Report::Done`] has the same ticket. Commands run side by side.
    ///
    /// `now` is any clock that never steps back, the same at each call.
    fn submit(&mut self, now: Duration, ticket: Ticket, command: VirtCommand);

    /// The next thing that has happened until now.
    fn poll(&mut self, now: Duration) -> Option<Report>;

    /// When there may be something next, if nothing is asked before. `None` if nobody knows.
    fn wake_at(&self) -> Option<Duration>;
}

/// A number by which the answer to a command is known.
pub type Ticket = u64;

/// Something to make true.
#[derive(Clone, Debug)]
pub enum VirtCommand {
    /// A secret is there, with this value.
    Keep(Secret),
    /// The secret is gone.
    Forget(Uuid),
    /// The domain is defined like this. One that runs changes when it starts next.
    Define(Box<Domain>),
    /// The domain runs. Memory that was saved is discarded.
    Start(Uuid),
    /// The domain does not run. If it did, its memory is on the host's disk.
    Save(Uuid),
    /// The domain has a QEMU. A new one is paused, and has the saved memory if there is any.
    Restore(Uuid),
    /// As [`VirtCommand::Save`], into the pipe at this path. After a failure the guest stays paused, so that
    /// the written memory still fits its disks. A pipe serves one try.
    SaveTo {
        uuid: Uuid,
        path: String,
        /// A paused guest may run for a moment, because no earlier try has left its memory.
        may_resume: bool,
    },
    /// As [`VirtCommand::Restore`], from the pipe at this path.
    RestoreFrom(Uuid, String),
    /// The domain does not run.
    Stop(Uuid, Stop),
    /// The domain's processors stand still.
    Pause(Uuid),
    /// They go on.
    Resume(Uuid),
    /// The reset button was pressed.
    Reset(Uuid),
    /// The domain does not run, and its definition is gone.
    Remove(Uuid),
    /// The device is plugged in: now if the domain runs, and whenever it starts.
    Attach(Uuid, Box<Device>),
    /// Says whether the running guest has the device: [`Outcome::HasDevice`].
    FindDevice(Uuid, Box<Device>),
    /// The device is not plugged in. A guest that runs must let go of it, which takes seconds or forever: it
    /// is asked again and again, then the command ends with [`Fault::Kept`].
    Detach(Uuid, DeviceName),
    /// The guest knows that its disk (by its target) has so many bytes. They are there already: RBD's images
    /// grow without QEMU. A disk is never made smaller.
    Grow(Uuid, String, u64),
    /// The running guest has at least these processors and this memory. Its definition stays as it is.
    Enlarge(Uuid, GuestSize),
    /// Takes a step of the copy of a disk: [`Outcome::Copy`].
    Copy(Uuid, Box<DiskCopy>),
    /// Says where the VNC and serial consoles are: [`Outcome::Console`].
    Console(Uuid),
    /// Says what the running guest has used: [`Outcome::Counters`].
    Count(Uuid),
    /// The guest's agent has given this user this password.
    SetPassword(Uuid, String, Hidden),
    /// The guest's file systems are frozen, or with false thawed: [`Outcome::FileSystems`].
    Freeze(Uuid, bool),
    /// The guest has got a non-maskable interrupt.
    Nmi(Uuid),
    /// Says which domains there are: [`Outcome::Domains`].
    Observe,
    /// Takes a step of a live migration.
    Migrate(Uuid, MigrationStep),
    /// Says what a guest with the host's model of processor gets: [`Outcome::CpuFeatures`].
    CpuFeatures {
        /// Under KVM.
        accelerated: bool,
    },
    /// Says which CPU models the host can run: [`Outcome::Processor`].
    Processor {
        /// Under KVM.
        accelerated: bool,
    },
    /// Says which CPU features a guest has, if it runs: [`Outcome::GuestCpu`].
    GuestCpu(Uuid),
}

/// How a domain stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// As if the power was cut.
    Now,
    /// The guest is asked, and has so long.
    Guest(Duration),
}

/// A key or passphrase, which domains name by its UUID.
#[derive(Clone, Debug)]
pub struct Secret {
    /// By custom the cluster's FSID.
    pub uuid: Uuid,
    /// libvirt gives it only to disks of this kind.
    pub kind: SecretKind,
    /// Its purpose; no two secrets have the same.
    pub usage: String,
    /// The key's bytes, not its base64.
    pub value: Hidden,
    /// True: libvirt keeps it on its disk. False: in memory, so it must be given anew when libvirt has
    /// started.
    pub on_disk: bool,
}

/// What a [`Secret`] opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretKind {
    /// A Ceph cluster.
    Ceph,
    /// An iSCSI target, by CHAP.
    Iscsi,
    /// A disk's LUKS header.
    Luks,
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is true.
    Done,
    /// Answer to [`VirtCommand::FindDevice`].
    HasDevice(bool),
    /// Answer to [`VirtCommand::Copy`].
    Copy(CopyState),
    /// Answer to [`VirtCommand::Console`].
    Console(Console),
    /// Answer to [`VirtCommand::Count`].
    Counters(Counters),
    /// The number of those that were frozen or thawed.
    FileSystems(u64),
    /// Answer to [`VirtCommand::Observe`].
    Domains(Vec<Observed>),
    /// Answer to [`MigrationStep::Begin`].
    Begun {
        /// The running guest.
        xml: String,
        /// For Prepare.
        cookie: String,
    },
    /// For the next step of a migration.
    Cookie(String),
    /// Answer to [`MigrationStep::Discard`]. True: the guest may have run here, and its domain stays.
    Arrived(bool),
    /// Answer to [`MigrationStep::Progress`]. All is 0 while no memory is copied.
    Progress {
        /// Bytes of memory.
        total: u64,
        /// Bytes sent.
        processed: u64,
        /// Bytes left in this round.
        remaining: u64,
        /// Rounds over the memory that have begun.
        rounds: u64,
    },
    /// Answer to [`VirtCommand::CpuFeatures`], by libvirt's names.
    CpuFeatures(BTreeSet<String>),
    /// Answer to [`VirtCommand::Processor`].
    Processor(Processor),
    /// Answer to [`VirtCommand::GuestCpu`].
    GuestCpu(Uuid, BTreeSet<String>),
}

/// The VNC and serial consoles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Console {
    /// The VNC console, while the domain runs.
    pub vnc: Option<Vnc>,
    /// The file with what the guest wrote to its serial port.
    pub log: Option<String>,
    /// The pseudoterminal of that port, while the domain runs.
    pub pty: Option<String>,
}

/// A domain as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observed {
    pub uuid: Uuid,
    pub name: String,
    pub state: State,
    /// Why, by libvirt's numbers: they mean something else in each state.
    pub reason: i32,
}

impl Observed {
    /// libvirt calls it paused while it starts QEMU, which may still fail.
    pub fn is_starting(&self) -> bool {
        /// `VIR_DOMAIN_PAUSED_STARTING_UP`.
        const STARTING_UP: i32 = 11;
        self.state == State::Paused && self.reason == STARTING_UP
    }

    /// Why it does not run; `None` if it does.
    pub fn shutoff_reason(&self) -> Option<ShutoffReason> {
        match self.state {
            State::Off => Some(ShutoffReason::of_state(self.reason)),
            State::Crashed => Some(ShutoffReason::Crashed),
            _ => None,
        }
    }
}

/// The state of a domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Running,
    /// Its processors stand still (reason 5: a disk failed).
    Paused,
    /// The guest has shut down, QEMU not yet.
    Stopping,
    /// It does not run.
    Off,
    /// It ended by a fault.
    Crashed,
    /// The guest sleeps.
    Asleep,
}

impl State {
    /// By libvirt's number.
    pub(crate) fn of(number: i64) -> State {
        match number {
            3 => State::Paused,
            4 => State::Stopping,
            0 | 5 => State::Off,
            6 => State::Crashed,
            7 => State::Asleep,
            _ => State::Running,
        }
    }

    /// True while there is a QEMU.
    pub fn is_active(self) -> bool {
        !matches!(self, State::Off | State::Crashed)
    }
}

/// Something that has happened.
#[derive(Clone, Debug)]
pub enum Report {
    /// A command has ended.
    Done(Ticket, Result<Outcome, Fault>),
    /// An event of a domain.
    Event(Event),
    /// There is a new connection. Whatever happened without one shows in the list of all domains.
    Connected(Vec<Observed>),
    /// There is none, and why, in words. Domains go on; commands wait for the next one.
    Lost(String),
}

/// Why something is not true now.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Fault {
    /// libvirt says no.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The time is over. It may become true yet: ask again.
    #[error("libvirt did not answer in time")]
    Late,
    /// There is no connection.
    #[error("there is no connection to libvirt")]
    Lost,
    /// An answer that cannot be read.
    #[error("libvirt answers nonsense: {0}")]
    Garbled(#[from] BadBytes),
    /// A description that cannot be read.
    #[error("libvirt answers nonsense: {0}")]
    Xml(#[from] BadXml),
    /// libvirt lets us in only after a login that we do not have.
    #[error("libvirt wants a login: run as root, or as the user of the session's libvirt")]
    Login,
    /// The host lacks something that the command needs, so libvirt was not asked.
    #[error("{0}")]
    Precondition(String),
    /// The domain needs UEFI, and libvirt finds no firmware that fits.
    #[error("the host has no UEFI firmware for this server: install the package ovmf there ({0})")]
    NoFirmware(Refusal),
    /// There is no such domain.
    #[error("there is no domain {0}")]
    NoDomain(Uuid),
    /// Another device has this name.
    #[error("{0} is there already, with another source")]
    Taken(DeviceName),
    /// The guest does not let go of a device.
    #[error("the guest does not let go of {0}")]
    Kept(DeviceName),
    /// The disk would lose bytes.
    #[error("disk {0} has {1} bytes, and {2} are fewer")]
    Shrinks(String, u64, u64),
}

impl Fault {
    /// True for libvirt's error with this number.
    pub fn is(&self, number: ErrorNumber) -> bool {
        matches!(self, Fault::Refused(r) if r.number == number)
    }
}

impl From<CallError> for Fault {
    fn from(e: CallError) -> Fault {
        match e {
            CallError::Refused(refusal) => Fault::Refused(refusal),
            CallError::Late => Fault::Late,
            CallError::Lost => Fault::Lost,
        }
    }
}

impl VirtCommand {
    /// The domain that it is about.
    pub(crate) fn domain(&self) -> Option<Uuid> {
        match self {
            VirtCommand::Define(domain) => Some(domain.uuid),
            VirtCommand::Start(uuid)
            | VirtCommand::Save(uuid)
            | VirtCommand::Restore(uuid)
            | VirtCommand::SaveTo { uuid, .. }
            | VirtCommand::RestoreFrom(uuid, _)
            | VirtCommand::Count(uuid)
            | VirtCommand::SetPassword(uuid, ..)
            | VirtCommand::Freeze(uuid, _)
            | VirtCommand::Nmi(uuid)
            | VirtCommand::Stop(uuid, _)
            | VirtCommand::Pause(uuid)
            | VirtCommand::Resume(uuid)
            | VirtCommand::Reset(uuid)
            | VirtCommand::Remove(uuid)
            | VirtCommand::Attach(uuid, _)
            | VirtCommand::FindDevice(uuid, _)
            | VirtCommand::Detach(uuid, _)
            | VirtCommand::Grow(uuid, ..)
            | VirtCommand::Enlarge(uuid, _)
            | VirtCommand::Copy(uuid, _)
            | VirtCommand::Migrate(uuid, _)
            | VirtCommand::GuestCpu(uuid)
            | VirtCommand::Console(uuid) => Some(*uuid),
            VirtCommand::Keep(_)
            | VirtCommand::Forget(_)
            | VirtCommand::Observe
            | VirtCommand::CpuFeatures { .. }
            | VirtCommand::Processor { .. } => None,
        }
    }
}
