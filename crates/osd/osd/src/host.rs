//! Samples the host's load and time zone, which the schedule of scrubs depends on.

use crate::shell::Shell;
use osd_core::{HostSample, OsdEvent};
use runtime::System;
use std::rc::Weak;
use std::time::Duration;

/// As often as the kernel updates its load average.
const PERIOD: Duration = Duration::from_secs(5);

fn utc_offset_secs() -> i64 {
    let now = System::now().as_secs_f64() as libc::time_t;
    let mut local = std::mem::MaybeUninit::<libc::tm>::uninit();
    // SAFETY: both pointers are valid for the call. It answers null, or `local` once it has filled that.
    let local = unsafe { libc::localtime_r(&raw const now, local.as_mut_ptr()).as_ref() };
    local.map_or(0, |local| local.tm_gmtoff)
}

fn sample() -> HostSample {
    // The load is the whole host's, so the CPUs that this process may use do not matter.
    // SAFETY: the call takes no pointer.
    let cpus = unsafe { libc::sysconf(libc::_SC_NPROCESSORS_ONLN) }.max(1) as f64;
    // The kernel's loads have 16 binary places.
    let [load, _, long_load] = rustix::system::sysinfo().loads.map(|load| load as f64 / 65536.0 / cpus);
    HostSample { load, long_load, utc_offset_secs: utc_offset_secs() }
}

/// Tells the OSD a sample now and then, while it lives.
pub async fn watch(shell: Weak<Shell>) {
    while shell.upgrade().map(|shell| shell.event(OsdEvent::Host(sample()))).is_some() {
        tokio::time::sleep(PERIOD).await;
    }
}
