//! [`Watchdog`]: a timer by which the kernel kills this process, even if that is stopped or hangs.

use std::io;
use std::mem::MaybeUninit;
use std::ptr;
use std::time::Duration;

/// Dropping it ends the threat.
pub struct Watchdog(libc::timer_t);

impl Watchdog {
    pub fn new() -> io::Result<Watchdog> {
        // SAFETY: `sigevent` is plain data, for which zeroes are valid.
        let mut event: libc::sigevent = unsafe { MaybeUninit::zeroed().assume_init() };
        event.sigev_notify = libc::SIGEV_SIGNAL;
        event.sigev_signo = libc::SIGKILL;

        let mut timer = ptr::null_mut();
        // SAFETY: both pointers are valid for the call.
        match unsafe { libc::timer_create(libc::CLOCK_MONOTONIC, &mut event, &mut timer) } {
            0 => Ok(Watchdog(timer)),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Replaces the former time.
    pub fn kill_in(&self, time: Duration) -> io::Result<()> {
        // Zero would switch the timer off.
        let time = time.max(Duration::from_nanos(1));
        let setting = libc::itimerspec {
            it_interval: libc::timespec { tv_sec: 0, tv_nsec: 0 },
            it_value: libc::timespec { tv_sec: time.as_secs() as _, tv_nsec: time.subsec_nanos().into() },
        };

        // SAFETY: the timer exists until `drop`, and the setting is valid for the call.
        match unsafe { libc::timer_settime(self.0, 0, &setting, ptr::null_mut()) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and is not used again.
        unsafe { libc::timer_delete(self.0) };
    }
}
