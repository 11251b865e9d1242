//! The calls to libvirt's daemon that a compute host needs, each with its number, arguments and answer.
//!
//! Numbers never change their meaning: libvirt promises that to its own older clients.

use crate::frame::{QEMU, REMOTE};
use crate::values::{BlockInfo, DomainRef, NodeInfo, Param, Record, SecretRef};
use crate::xdr::{self, BadBytes, Hidden, Xdr, record};
use uuid::Uuid;

/// A call: its value is what is asked.
pub trait Procedure: Xdr {
    /// The program that knows the number.
    const PROGRAM: u32;
    /// Its number there.
    const NUMBER: u32;
    type Answer: Xdr;
}

/// For `flags` of calls that change a domain: change it as it runs.
pub const LIVE: u32 = 1;
/// For `flags` of calls that change a domain: change what it will start with.
pub const CONFIG: u32 = 2;
/// For [`Update`]: take a CD out although the guest has locked its tray.
pub const UPDATE_FORCE: u32 = 4;
/// For [`DomainXml`]: what the domain will start with, not how it runs.
pub const XML_INACTIVE: u32 = 2;
/// For [`BlockResize`]: the size is in bytes, not in KiB.
pub const RESIZE_BYTES: u32 = 1;
/// For [`BlockCopy`]: the target exists.
pub const COPY_REUSE_EXT: u32 = 1 << 1;
/// For [`BlockCopy`]: the job ends with the QEMU, and is not taken up at the domain's next start.
pub const COPY_TRANSIENT_JOB: u32 = 1 << 2;
/// For [`AbortBlockJob`]: the answer does not wait for the job's end.
pub const ABORT_ASYNC: u32 = 1;
/// For [`AbortBlockJob`]: the disk switches to the target of its copy.
pub const ABORT_PIVOT: u32 = 1 << 1;
/// For [`Undefine`]: what libvirt keeps beside the definition goes as well (a saved state, snapshots' and
/// checkpoints' descriptions, firmware variables, the state of a TPM).
pub const UNDEFINE_ALL: u32 = 0b11_0111;
/// For [`Statistics`]: the state and its reason.
pub const STATISTICS_STATE: u32 = 1;
/// For [`Statistics`]: memory, processors, network cards and disks.
pub const STATISTICS_COUNTERS: u32 = 0b11_1100;
/// For [`Create`]: the guest stays paused.
pub const START_PAUSED: u32 = 1;
/// For [`Create`]: memory that [`Save`] has written is discarded.
pub const START_FORCE_BOOT: u32 = 1 << 3;
/// For [`RestoreFrom`]: the guest stays paused.
pub const RESTORE_PAUSED: u32 = 1 << 2;
/// For [`Statistics`]: a domain that is busy is answered for without waiting.
pub const STATISTICS_AT_ONCE: u32 = 1 << 29;
/// For migrations: the guest runs while its memory is copied.
pub const MIGRATE_LIVE: u32 = 1;
/// For [`MigrateFinish`]: the domain is defined before the guest starts.
pub const MIGRATE_PERSIST_DEST: u32 = 1 << 3;
/// For [`MigrateFinish`]: the guest stays paused.
pub const MIGRATE_PAUSED: u32 = 1 << 5;
/// For migrations: a guest that writes memory faster than it is copied is slowed down.
pub const MIGRATE_AUTO_CONVERGE: u32 = 1 << 13;
/// For [`BaselineCpu`] and [`BaselineHostCpu`]: all features are listed, except those that prevent a
/// migration.
pub const BASELINE_EXPANDED: u32 = 0b11;

macro_rules! procedures {
    ($($(#[$meta:meta])* $name:ident = $program:ident $number:literal
        { $($field:ident: $type:ty),* } -> $answer:ty;)*) => {
        $(
            record! { $(#[$meta])* $name { $($field: $type),* } }
            impl Procedure for $name {
                const PROGRAM: u32 = $program;
                const NUMBER: u32 = $number;
                type Answer = $answer;
            }
        )*

        /// The calls' names, for logs and tests.
        pub const NAMES: &[(u32, u32, &str)] = &[$(($program, $number, stringify!($name))),*];

        /// Reads a call and its answer, and writes both again (for tests and the fuzzer).
        pub fn rewrite(program: u32, number: u32, call: &[u8], answer: &[u8])
            -> Option<Result<(Vec<u8>, Vec<u8>), BadBytes>> {
            match (program, number) {
                $(($program, $number) => Some(again::<$name>(call, answer)),)*
                _ => None,
            }
        }
    };
}

fn again<P: Procedure>(call: &[u8], answer: &[u8]) -> Result<(Vec<u8>, Vec<u8>), BadBytes> {
    let call = xdr::decode::<P>(call)?;
    let answer = xdr::decode::<P::Answer>(answer)?;
    Ok((xdr::encode(&call).to_vec(), xdr::encode(&answer).to_vec()))
}

procedures! {
    /// Ways to log in, of which one is wanted; 0 is none at all.
    AuthList = REMOTE 66 {} -> Vec<i32>;
    /// Begins work with a driver, such as `qemu:///system`.
    Open = REMOTE 1 { name: Option<String>, flags: u32 } -> ();
    /// Ends it.
    Close = REMOTE 2 {} -> ();
    /// Asks whether the daemon has a feature.
    Supports = REMOTE 60 { feature: i32 } -> i32;
    /// QEMU's version: 7002022 is 7.2.22. The first such call makes libvirt look at every QEMU there is,
    /// which takes seconds.
    HypervisorVersion = REMOTE 4 {} -> u64;
    /// libvirt's version, in the same form.
    LibraryVersion = REMOTE 157 {} -> u64;
    HostName = REMOTE 59 {} -> String;
    /// Processors and memory of the host.
    Node = REMOTE 6 {} -> NodeInfo;
    /// Free memory of the host in bytes.
    FreeMemory = REMOTE 102 {} -> u64;
    /// The kinds of machine that the host can run, as XML. Slow as [`HypervisorVersion`] is.
    Capabilities = REMOTE 7 {} -> String;
    /// The kinds of machine that one QEMU can run, as XML.
    DomainCapabilities = REMOTE 342 { emulator: Option<String>, arch: Option<String>, machine: Option<String>, kind: Option<String>, flags: u32 } -> String;
    /// The processor that all of these can run, as XML.
    BaselineCpu = REMOTE 394 { emulator: Option<String>, arch: Option<String>, machine: Option<String>, kind: Option<String>, cpus: Vec<String>, flags: u32 } -> String;
    /// The same by libvirt's own definitions of models, whatever this host's QEMU can run.
    BaselineHostCpu = REMOTE 162 { cpus: Vec<String>, flags: u32 } -> String;

    /// All domains.
    Domains = REMOTE 273 { need_results: i32, flags: u32 } -> (Vec<DomainRef>, u32);
    /// The domain with this UUID.
    DomainByUuid = REMOTE 24 { uuid: Uuid } -> DomainRef;
    /// The domain with this name.
    DomainByName = REMOTE 23 { name: String } -> DomainRef;
    /// Keeps a domain's description. One that runs goes on as it is until it stops.
    Define = REMOTE 350 { xml: String, flags: u32 } -> DomainRef;
    /// 1 if the domain has a definition, 0 if it is forgotten when it ends.
    IsPersistent = REMOTE 151 { domain: DomainRef } -> i32;
    /// Starts a domain.
    Create = REMOTE 196 { domain: DomainRef, flags: u32 } -> DomainRef;
    /// Forgets a domain's description.
    Undefine = REMOTE 231 { domain: DomainRef, flags: u32 } -> ();
    /// Ends a domain without asking its guest.
    Destroy = REMOTE 234 { domain: DomainRef, flags: u32 } -> ();
    /// Asks the guest to shut down.
    Shutdown = REMOTE 258 { domain: DomainRef, flags: u32 } -> ();
    /// Asks the guest to start anew.
    Reboot = REMOTE 27 { domain: DomainRef, flags: u32 } -> ();
    /// Presses the reset button.
    Reset = REMOTE 245 { domain: DomainRef, flags: u32 } -> ();
    /// Halts the processors.
    Suspend = REMOTE 34 { domain: DomainRef } -> ();
    /// Lets them go on.
    Resume = REMOTE 28 { domain: DomainRef } -> ();
    /// Writes the memory to a file and ends the domain; [`Create`] goes on from there.
    Save = REMOTE 182 { domain: DomainRef, flags: u32 } -> ();
    /// The same to a path of the caller's choice. [`Create`] knows nothing of it.
    SaveTo = REMOTE 232 { domain: DomainRef, path: String, xml: Option<String>, flags: u32 } -> ();
    /// Starts the domain that [`SaveTo`] has written.
    RestoreFrom = REMOTE 233 { path: String, xml: Option<String>, flags: u32 } -> ();
    /// The domain's description.
    DomainXml = REMOTE 14 { domain: DomainRef, flags: u32 } -> String;
    /// State and reason.
    DomainState = REMOTE 212 { domain: DomainRef, flags: u32 } -> (i32, i32);
    /// Changes the number of processors.
    SetProcessors = REMOTE 199 { domain: DomainRef, count: u32, flags: u32 } -> ();
    /// Changes the memory.
    SetMemory = REMOTE 204 { domain: DomainRef, kib: u64, flags: u32 } -> ();
    /// Figures of domains; of all, when none is named.
    Statistics = REMOTE 344 { domains: Vec<DomainRef>, statistics: u32, flags: u32 } -> Vec<Record>;

    /// Plugs a device in.
    Attach = REMOTE 160 { domain: DomainRef, xml: String, flags: u32 } -> ();
    /// Unplugs one. A guest that runs has some seconds to let go, and the answer is the same if it does not.
    Detach = REMOTE 161 { domain: DomainRef, xml: String, flags: u32 } -> ();
    /// Asks the guest to let go of one, and does not wait.
    DetachAlias = REMOTE 392 { domain: DomainRef, alias: String, flags: u32 } -> ();
    /// Changes one, such as the medium in a drive.
    Update = REMOTE 174 { domain: DomainRef, xml: String, flags: u32 } -> ();
    /// The sizes of a disk.
    BlockSizes = REMOTE 194 { domain: DomainRef, disk: String, flags: u32 } -> BlockInfo;
    /// Changes the size of a disk **and of the image behind it**.
    BlockResize = REMOTE 251 { domain: DomainRef, disk: String, size: u64, flags: u32 } -> ();
    /// Limits operations and bytes a second.
    SetBlockLimits = REMOTE 252 { domain: DomainRef, disk: String, params: Vec<Param>, flags: u32 } -> ();
    /// Starts a job that copies a disk to the one that the XML describes, and keeps the two alike.
    BlockCopy = REMOTE 345 { domain: DomainRef, disk: String, xml: String, params: Vec<Param>, flags: u32 } -> ();
    /// A disk's block job: whether there is one, its kind, its limit of speed, bytes done, and all bytes.
    BlockJob = REMOTE 238 { domain: DomainRef, disk: String, flags: u32 } -> ((i32, i32), (u64, (u64, u64)));
    /// Ends it.
    AbortBlockJob = REMOTE 237 { domain: DomainRef, disk: String, flags: u32 } -> ();

    /// Makes a secret without a value.
    DefineSecret = REMOTE 142 { xml: String, flags: u32 } -> SecretRef;
    /// Gives it a value.
    SetSecret = REMOTE 144 { secret: SecretRef, value: Hidden, flags: u32 } -> ();
    /// The secret with this UUID.
    SecretByUuid = REMOTE 141 { uuid: Uuid } -> SecretRef;
    /// The secret for this use.
    SecretByUsage = REMOTE 147 { usage_type: i32, usage: String } -> SecretRef;
    /// Forgets one.
    UndefineSecret = REMOTE 146 { secret: SecretRef } -> ();

    /// Halts the guest's file systems; answers how many.
    Freeze = REMOTE 335 { domain: DomainRef, mounts: Vec<String>, flags: u32 } -> i32;
    /// Lets them go on.
    Thaw = REMOTE 336 { domain: DomainRef, mounts: Vec<String>, flags: u32 } -> i32;
    /// Sets a user's password inside the guest.
    SetPassword = REMOTE 357 { domain: DomainRef, user: Option<String>, password: Option<Hidden>, flags: u32 } -> ();
    /// Sends an interrupt that no guest ignores.
    Nmi = REMOTE 210 { domain: DomainRef, flags: u32 } -> ();
    /// Tells the guest's agent anything.
    AgentCommand = QEMU 3 { domain: DomainRef, command: String, timeout: i32, flags: u32 } -> Option<String>;
    /// Tells QEMU's monitor anything. libvirt logs such a domain as tainted (`custom-monitor`).
    MonitorCommand = QEMU 1 { domain: DomainRef, command: String, flags: u32 } -> String;

    /// On the source of a migration: answers a cookie and the guest's XML.
    MigrateBegin = REMOTE 302 { domain: DomainRef, params: Vec<Param>, flags: u32 } -> (String, String);
    /// On the target: starts QEMU. Answers a cookie, and where it listens if libvirt chose that.
    MigratePrepare = REMOTE 303 { params: Vec<Param>, cookie: String, flags: u32 } -> (String, Option<String>);
    /// On the source: answers a cookie when all memory is sent.
    MigratePerform = REMOTE 305 { domain: DomainRef, to: Option<String>, params: Vec<Param>, cookie: String, flags: u32 } -> String;
    /// On the target: starts the guest.
    MigrateFinish = REMOTE 306 { params: Vec<Param>, cookie: String, flags: u32, cancelled: i32 } -> (DomainRef, String);
    /// On the source: destroys its copy, or resumes it.
    MigrateConfirm = REMOTE 307 { domain: DomainRef, params: Vec<Param>, cookie: String, flags: u32, cancelled: i32 } -> ();
    /// How far a migration or a save is.
    JobStatistics = REMOTE 298 { domain: DomainRef, flags: u32 } -> (i32, Vec<Param>);
    /// Ends it.
    AbortJob = REMOTE 164 { domain: DomainRef } -> ();
    /// Lets a domain run on the other host before all of its memory is there.
    PostCopy = REMOTE 364 { domain: DomainRef, flags: u32 } -> ();
    /// Limits the speed of migrations.
    MigrationSpeed = REMOTE 207 { domain: DomainRef, mib: u64, flags: u32 } -> ();
    /// How long a domain may stand still at the end of one.
    MigrationDowntime = REMOTE 166 { domain: DomainRef, ms: u64, flags: u32 } -> ();

    /// Wants an event, of one domain or of all; answers the callback's number.
    Register = REMOTE 316 { event: i32, domain: Option<DomainRef> } -> i32;
    /// Wants no more of it.
    Deregister = REMOTE 317 { callback: i32 } -> ();
}
