//! The process's life: one daemon after the other, each with its loop and its admin commands.

use crate::options;
use crate::shell::Shell;
use anyhow::bail;
use mds_core::daemon::{COMMANDS, Counter, Event, Exit, TICK};
use runtime::asok::{self, CommandGuard};
use runtime::common::{ConfigObserver, OnChange};
use runtime::daemon::DaemonSignal;
use runtime::program::Open;
use runtime::{PerfCounters, Process};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use types::Errno;

/// The tick while a monitor is looked for.
const HUNT: Duration = Duration::from_millis(20);
/// Daemons follow each other no faster, should each meet the same end.
const RESPAWN_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Runs until the operator stops it. A respawn keeps the process, with its log and its admin socket.
pub async fn serve(mut program: runtime::Daemon) -> anyhow::Result<()> {
    let process = program.process.clone();
    let name = process.config.borrow().identity().name();
    let mut shell = Shell::start(&process)?;
    let mut open = program.open()?;
    loop {
        let started = Instant::now();
        let commands = register_commands(&shell, &process);
        let exit = event_loop(&shell, &mut open, &process).await;
        shell.close();
        drop(commands);

        match exit {
            Exit::Respawn(why) => tracing::warn!("{name} starts anew: {why}"),
            Exit::Failed(why) => bail!("{name} ends: {why}"),
            Exit::Stopped => {
                tracing::info!("{name} stops");
                // Freeing millions of inodes one by one would only delay the end.
                std::mem::forget(shell);
                return Ok(());
            }
        }

        drop(shell);
        tokio::time::sleep_until(started + RESPAWN_INTERVAL_MIN).await;
        shell = Shell::start(&process)?;
    }
}

async fn event_loop(shell: &Shell, open: &mut Open, process: &Process) -> Exit {
    let mut tick = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
    loop {
        if let Some(exit) = shell.exit.take() {
            return exit;
        }

        tokio::select! {
            () = shell.turn_end.notified() => shell.flush(),
            () = &mut tick => tick.as_mut().reset(Instant::now() + if shell.tick() { TICK } else { HUNT }),
            signal = open.signals.next() => match signal {
                DaemonSignal::Stop => shell.event(Event::Shutdown),
                DaemonSignal::Reopen => process.log.reopen(),
            },
        }
    }
}

fn perf_counters(counters: &[Counter]) -> PerfCounters {
    let perf = PerfCounters::new();
    for counter in counters {
        let (group, name) = counter.path.split_once('.').unwrap_or(("mds", counter.path));
        match counter.only_grows {
            true => perf.counter(group, name, counter.about).add(counter.value),
            false => perf.gauge(group, name, counter.about).set(counter.value),
        }
    }

    perf
}

/// The admin socket's commands: stock's common ones, and the daemon's, which go with the result.
fn register_commands(shell: &Rc<Shell>, process: &Process) -> Vec<CommandGuard> {
    let weak = Rc::downgrade(shell);
    let config = process.config.clone();
    let on_change: OnChange = Rc::new(move |names| {
        let mut refused = options::read(&config.borrow()).1;
        refused.retain(|(name, _)| names.iter().any(|changed| changed == name));
        refused.iter().for_each(|(name, _)| config.borrow_mut().unset(name));
        weak.upgrade().inspect(|shell| shell.follow_options());
        refused.pop().map_or(Ok(()), |(_, why)| Err((-Errno::EINVAL.negated(), why)))
    });

    let weak = Rc::downgrade(shell);
    let perf = move || perf_counters(&weak.upgrade().map(|shell| shell.counters()).unwrap_or_default());
    process.register_common(Rc::new(perf), ConfigObserver { on_change, is_live: options::is_live });

    let lend = |(signature, help): &(&str, &str)| {
        let weak = Rc::downgrade(shell);
        process.admin.lend(signature, help, move |json| {
            let (to, from) = oneshot::channel();
            if let (Some(shell), Ok(request)) =
                (weak.upgrade(), command::CommandRequest::parse(&[json.to_string()]))
            {
                // (The caller may have gone.)
                shell.command(request, move |answer| drop(to.send(answer)));
            }

            async {
                for_socket(
                    from.await.unwrap_or_else(|_| command::fail(Errno::ESHUTDOWN, "the daemon has ended")),
                )
            }
        })
    };
    COMMANDS.iter().map(lend).collect()
}

fn for_socket(answer: command::Answer) -> asok::Answer {
    match answer {
        Ok(output) => (0, String::from_utf8_lossy(&output.data).into_owned()),
        Err((errno, text)) => (-errno.negated(), text),
    }
}
