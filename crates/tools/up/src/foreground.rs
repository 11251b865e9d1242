//! `loligo up --foreground`: the process stays, as the first one of a container or under a service manager.

use crate::layout::{DASHBOARD, Layout};
use crate::{down, logs, process};
use anyhow::{Context, bail};
use runtime::daemon::{DaemonSignal, Signals};
use runtime::say;
use rustix::process::WaitOptions;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::{File, TryLockError};
use std::time::{Duration, Instant};

const CHECK_PERIOD: Duration = Duration::from_secs(1);
/// The pause between the restarts of a daemon that keeps ending doubles, from the first to the second.
const RESTART_PAUSE_MIN: Duration = Duration::from_secs(10);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(300);

/// Looks after the daemons of a folder.
pub struct Supervisor {
    layout: Layout,
    signals: Signals,
    /// Containers do not see each other's processes, so pid files cannot keep a second one out.
    _lock: File,
}

impl Supervisor {
    /// Claims the folder. From now on a signal waits for [`Supervisor::run`], and so cuts no setup in half.
    pub fn claim(layout: Layout) -> anyhow::Result<Supervisor> {
        let dir = layout.dir.display();
        let lock = File::open(&layout.dir)?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => bail!("another `loligo up --foreground` runs {dir} already"),
            result => result.with_context(|| format!("cannot lock {dir}"))?,
        }

        Ok(Supervisor { layout, signals: Signals::new()?, _lock: lock })
    }

    /// Calls `restart` whenever a daemon has ended, and rotates the logs. SIGTERM or SIGINT stops them all.
    pub async fn run(mut self, restart: impl AsyncFn() -> anyhow::Result<()>) -> anyhow::Result<()> {
        // The web page is not among them, since the cluster also starts without it.
        let daemons = down::all_daemons(&self.layout)?.into_iter();
        let mut watched: BTreeMap<String, Watched> = daemons.map(|name| (name, Watched::new())).collect();
        update(&self.layout, &mut watched)?;

        loop {
            let signal = tokio::select! {
                signal = self.signals.next() => signal,
                never = keep_running(&self.layout, &mut watched, &restart) => match never {},
            };

            match signal {
                DaemonSignal::Stop => break,
                DaemonSignal::Reopen => {
                    watched.keys().for_each(|name| process::reopen_log(&self.layout, name))
                }
            }
        }

        let stopped = down::stop_all(&self.layout).await?;
        Ok(say::line(&format!("{stopped} daemons stopped"))?)
    }
}

/// Refuses a folder that a [`Supervisor`] or a restore has locked.
pub fn check_unclaimed(layout: &Layout) -> anyhow::Result<()> {
    // On a file system without locks, nobody has one.
    if let Err(TryLockError::WouldBlock) = File::open(&layout.dir)?.try_lock_shared() {
        bail!(
            "`loligo up` with --foreground or --restore-from runs in {}, and would start the daemons again: \
             send it SIGTERM, or stop its container",
            layout.dir.display()
        );
    }
    Ok(())
}

/// A daemon that has been seen running, and its restarts.
struct Watched {
    /// It is not restarted before this.
    due: Instant,
    pause: Duration,
}

impl Watched {
    fn new() -> Watched {
        Watched { due: Instant::now(), pause: RESTART_PAUSE_MIN }
    }

    fn note_restart(&mut self) {
        let has_run_long = self.due.elapsed() > RESTART_PAUSE_MAX;
        let pause = if has_run_long { RESTART_PAUSE_MIN } else { self.pause };
        self.due = Instant::now() + pause;
        self.pause = (2 * pause).min(RESTART_PAUSE_MAX);
    }
}

/// Follows the daemons that another `up` adds or turns off. One that is still being made is left to that.
fn update(layout: &Layout, watched: &mut BTreeMap<String, Watched>) -> anyhow::Result<()> {
    let mut names = down::all_daemons(layout)?;
    names.push(DASHBOARD.to_owned());
    watched.retain(|name, _| names.contains(name));

    for name in names.into_iter().filter(|name| process::alive(layout, name).is_some()) {
        watched.entry(name).or_insert_with(Watched::new);
    }
    Ok(())
}

async fn keep_running(
    layout: &Layout,
    watched: &mut BTreeMap<String, Watched>,
    restart: &impl AsyncFn() -> anyhow::Result<()>,
) -> Infallible {
    let mut last_failure = None;
    loop {
        tokio::time::sleep(CHECK_PERIOD).await;
        // The first process of a container also inherits every orphan.
        while let Ok(Some(_)) = rustix::process::wait(WaitOptions::NOHANG) {}

        let rotated = logs::rotate(layout).context("cannot rotate the logs");
        let failure = update(layout, watched).and(rotated).err().map(|e| format!("{e:#}"));
        failure.iter().filter(|_| failure != last_failure).for_each(|text| say::aside(text));
        last_failure = failure;

        let mut has_ended = false;
        for (name, daemon) in watched.iter_mut() {
            if daemon.due <= Instant::now() && process::gone(layout, name) {
                say::aside(&format!("{name} has ended:\n{}", process::log_tail(layout, name)));
                daemon.note_restart();
                has_ended = true;
            }
        }

        if has_ended && let Err(e) = restart().await {
            say::aside(&format!("the restart failed, and will be tried again: {e:#}"));
        }
    }
}
