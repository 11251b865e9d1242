//! `loligo agent`: runs the cloud's servers on one host.
//!
//! Ring 4. `agent-core` decides. Here are the loop (`run`), the synchronization with the cloud
//! (`cloud_sync`), the hypervisor (`hypervisor`), the host's networks (`networks`), servers' consoles for
//! browsers (`console_proxy`), and the path of live migrations (`peers`).

mod addresses;
mod answers;
mod claims;
pub mod client_lib;
mod cloud;
mod cloud_sync;
mod console_proxy;
mod console_tls;
mod cpus;
mod disk_checks;
mod flags;
mod folder;
mod guest_login;
mod host;
mod host_usage;
mod hypervisor;
mod isolation;
mod key;
mod leave;
mod machine;
mod metadata;
mod networks;
mod passthrough;
mod peers;
mod pivot_marks;
mod poll;
mod record;
mod run;
mod run_records;
mod saved_memory;
mod secure_boot;
mod seen_address;
mod serial;
mod state_file;
mod superseded;
mod tpm;
mod trust;
mod uefi;
mod updates;
mod usage;
mod vnc;

pub use flags::{parse_fake_memory, parse_fake_vcpus};
pub use leave::leave;
pub use machine::MACHINE_FILE;

use anyhow::Context;
use flags::Flags;
use runtime::Program;

const PROGRAM: Program = Program { kind: "agent", usage: flags::USAGE };

/// Runs `loligo agent` with the arguments behind its name.
pub fn main(args: Vec<String>) -> anyhow::Result<()> {
    if args.iter().any(|a| a == "-h" || a == "--help") {
        println!("{}", PROGRAM.usage);
        return Ok(());
    }

    let (mut own, rest) = Flags::split(args)?;
    if let Some(folder) = &mut own.client_lib {
        *folder = client_lib::check(folder)?;
        if own.connect == flags::SYSTEM_LIBVIRT {
            client_lib::check_apparmor(folder)?;
        }
    }

    std::fs::create_dir_all(&own.dir).with_context(|| own.dir.display().to_string())?;
    own.dir = own.dir.canonicalize()?;
    let file = |name: &str| own.dir.join(name).display().to_string();
    let flags = [
        "-i".to_owned(),
        own.host.clone(),
        format!("--log-file={}", file("agent.log")),
        format!("--pid-file={}", file("agent.pid")),
        format!("--admin-socket={}", file("agent.asok")),
    ];

    let Some(start) = PROGRAM.start(flags.into_iter().chain(rest).collect())? else { return Ok(()) };
    runtime::daemon::abort_on_panic();
    start.run(|daemon| run::serve(own, daemon))
}
