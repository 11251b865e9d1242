//! A daemon that does nothing but what `runtime` gives it: `minidaemon -i 0 -c CONF [-f|-d] [any flag]`. For
//! trying `ceph daemon`, signals, the pid file, the log, and the start in the background by hand and in
//! scripts.

use runtime::common::ConfigObserver;
use runtime::daemon::DaemonSignal;
use runtime::{Daemon, PerfCounters, Program};
use std::rc::Rc;

const PROGRAM: Program = Program { kind: "osd", usage: "usage: minidaemon -i ID -c CONF [-f|-d]" };

fn main() -> anyhow::Result<()> {
    match PROGRAM.start(std::env::args().skip(1).collect())? {
        Some(start) => start.run(serve),
        None => Ok(()),
    }
}

async fn serve(mut daemon: Daemon) -> anyhow::Result<()> {
    let perf = PerfCounters::new();
    perf.counter("mini", "ticks", "Nothing").inc();
    daemon.process.register_common(Rc::new(move || perf.clone()), ConfigObserver::of_table());

    let mut open = daemon.open()?;
    while open.signals.next().await == DaemonSignal::Reopen {
        daemon.process.log.reopen();
        tracing::info!("log reopened");
    }
    tracing::info!("stopping");
    Ok(())
}
