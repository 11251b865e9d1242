//! The daemon's life: start order, the loop, the end.

use crate::admin;
use crate::metrics::Metrics;
use crate::rejoin::{self, RejoinFile};
use crate::release_file::ReleaseFile;
use crate::setup::core_config;
use crate::shell::{Shell, Side};
use anyhow::{Context, ensure};
use mgr::Report;
use mon_core::{DAMAGED_STORES_KEY, MemberReport, MonCore, MonEvent, Role as MonRole};
use net::{Messenger, MessengerConfig, Policy};
use raft_group::{RaftGroup, quorum_config, store};
use replica::{Machine, MemberConfig};
use runtime::daemon::DaemonSignal;
use runtime::program::Open;
use runtime::{Config, Daemon, Log, StepDetector, System};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc;
use types::{AddrType, AddrVec, EntityName, EntityType};

/// What `ceph mon metadata` shows of this host.
fn metadata(damaged_stores: usize) -> BTreeMap<String, String> {
    let mut all = runtime::host::metadata();
    all.insert("compression_algorithms".to_owned(), "none, snappy, zlib, zstd, lz4".to_owned());
    all.insert(levels::METADATA_KEY.to_owned(), MonCore::NEWEST_LEVEL.to_string());
    // (A monitor does not say on which devices it lives.)
    all.extend(["device_ids", "device_paths", "devices"].map(|key| (key.to_owned(), String::new())));
    if damaged_stores > 0 {
        all.insert(DAMAGED_STORES_KEY.to_owned(), damaged_stores.to_string());
    }
    all
}

/// How often the core looks at the time.
const TICK: Duration = Duration::from_secs(1);
/// How often it hears of its store's free space and speed.
const STORE: Duration = Duration::from_secs(5);
/// It keeps a monitor with an outdated store from being started again, and goes with that store.
const STALE_MARK: &str = "store.db/outdated";

/// A monitor that listens.
struct Monitor {
    shell: Rc<Shell>,
    /// Its listeners: the monitor's and the manager's.
    messengers: [Messenger; 2],
    mgr_addrs: AddrVec,
    data: PathBuf,
}

impl Monitor {
    /// Tells the core about this process.
    fn report(&self, damaged_stores: usize) {
        let name = self.shell.raft_group().machine().name().to_owned();
        let report = MemberReport {
            name,
            metadata: metadata(damaged_stores),
            mgr_addrs: self.mgr_addrs.clone(),
            ..MemberReport::default()
        };
        self.shell.event(MonEvent::MemberReport(report));
    }
}

/// Runs the monitor until it stops. An error is a failed start or a failed store.
pub async fn serve(mut daemon: Daemon) -> anyhow::Result<()> {
    let process = daemon.process.clone();
    let (to_shell, reports) = mpsc::unbounded_channel();
    let monitor = listen(&process.config.borrow(), to_shell)?;
    admin::register(&monitor.shell, &process);
    monitor.shell.set_process(process.clone());

    let mut open = daemon.open()?;
    let result = event_loop(&monitor, reports, &mut open, &process.log).await;
    drop(open);
    monitor.messengers.iter().for_each(Messenger::shutdown);
    monitor.shell.raft_group().close();
    tracing::info!("{} stops", process.config.borrow().identity().name());
    result
}

/// Opens the store and joins the network.
fn listen(config: &Config, reports: mpsc::UnboundedSender<Report>) -> anyhow::Result<Monitor> {
    if config.bool("auth_allow_insecure_global_id_reclaim") {
        tracing::warn!(
            "configuration: auth_allow_insecure_global_id_reclaim = true is not obeyed: a global_id is reclaimed with a valid ticket only"
        );
    }

    let name = config.identity().id.clone();
    let data = PathBuf::from(config.str("mon_data"));
    runtime::auth::check_modes(config)?;

    let stale_mark = data.join(STALE_MARK);
    if let Ok(why) = std::fs::read_to_string(&stale_mark) {
        anyhow::bail!("{}. To start with this store anyway, remove {}", why.trim(), stale_mark.display());
    }

    let db = crate::setup::open_or_replace_store(config, || rejoin::blank_keys(&data, config))?;
    let opened = store::read_all(&db)?;
    ensure!(
        !opened.is_retired,
        "mon.{name} was removed by force (--inject-monmap), and the cluster has gone on without it. To bring it \
         back, move {} away, run `ceph mon add`, and make a new store with --mkfs",
        data.join("store.db").display()
    );

    let env: Rc<dyn cephx::Env> = Rc::new(System);
    let core_cfg = core_config(config);
    let auth = core_cfg.auth.clone();
    let core = MonCore::new(core_cfg, opened.keys, env.clone()).map_err(|e| anyhow::anyhow!(e))?;
    crate::setup::check_owner(&name, &opened.loaded.meta, core.monmap())?;

    let rank = core.rank();
    let addrs = core.monmap().addrs_of_rank(rank).cloned().unwrap_or_default();

    let member = MemberConfig {
        name: name.clone(),
        cluster: core.fsid(),
        addrs: addrs.clone(),
        may_found: opened.may_bootstrap,
        quorum: quorum_config(System::random_u64()),
    };
    let raft_group = RaftGroup::new(member, core, db, &opened.loaded)?;
    drop(opened.loaded);

    let shell = Shell::new(raft_group, env, auth, reports);
    shell.check_store_usage(&data, true)?;

    let lean = |cfg: MessengerConfig| MessengerConfig { lean: true, ..cfg };
    let mon_cfg = lean(MessengerConfig::new(EntityName::mon(rank as i64), 0));
    let mon = Messenger::new(mon_cfg, Rc::new(Side { shell: shell.clone(), role: MonRole::Mon }));

    // Monitors speak on sessions of their own to each other; what must not be lost is repeated above the
    // messenger.
    mon.set_policy(EntityType::MON, Policy::stateless_registered_server());

    let nonce = System::random_u64() as u32;
    let mgr_cfg = lean(MessengerConfig::new(EntityName::new(EntityType::MGR, rank as i64), nonce));
    let mgr = Messenger::new(mgr_cfg, Rc::new(Side { shell: shell.clone(), role: MonRole::Mgr }));
    shell.set_messenger(mon.clone());
    if let Ok(hosts) = monc::conf::monitors(config) {
        shell.also_dial(hosts);
    }

    let serves_v1 = config.bool("ms_bind_msgr1");
    let bound: Vec<_> = addrs.0.iter().copied().filter(|a| serves_v1 || a.kind != AddrType::Legacy).collect();
    ensure!(!bound.is_empty(), "ms_bind_msgr1 is false, but mon.{name} has no other address than {addrs}");
    for socket in bound.iter().filter_map(|addr| addr.sock) {
        runtime::listen::await_own(socket.ip())?;
    }

    mon.bind(&bound).with_context(|| format!("cannot listen on {addrs}"))?;
    if !serves_v1 {
        // Peers know this monitor by all its addresses in the map.
        mon.set_my_addrs(addrs.clone());
    }

    let ip = addrs.0.iter().find_map(|a| a.sock).map_or([127, 0, 0, 1].into(), |s| s.ip());
    let mgr_addrs = mgr
        .bind_within(&runtime::listen::any_port(config, ip), runtime::listen::ports(config, ip)?)
        .with_context(|| format!("cannot listen on {ip} as manager"))?;

    let monitor = Monitor { shell, messengers: [mon, mgr], mgr_addrs, data };
    monitor.report(store::damaged_copies(&monitor.data));
    monitor.shell.raft_group().start();
    tracing::info!("mon.{name} listens at {addrs}");
    Ok(monitor)
}

async fn event_loop(
    monitor: &Monitor,
    mut reports: mpsc::UnboundedReceiver<Report>,
    open: &mut Open,
    log: &Log,
) -> anyhow::Result<()> {
    let Monitor { shell, data, .. } = monitor;
    let mut tick = tokio::time::interval(TICK);
    let mut store = tokio::time::interval(STORE);
    for t in [&mut tick, &mut store] {
        t.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    }

    let mut metrics = Metrics::default();
    let mut release_file = ReleaseFile::new(data);
    let mut rejoin_file = RejoinFile::new(data);
    let mut damaged_stores = store::damaged_copies(data);
    let mut clock = StepDetector::default();
    let mut quorum = std::pin::pin!(shell.raft_group().run());
    loop {
        tokio::select! {
            why = &mut quorum => return Err(why),
            _ = tick.tick() => {
                if clock.has_stepped(System::now(), System::mono()) {
                    shell.event(MonEvent::ClockStepped);
                }
                if let Some(why) = shell.staleness() {
                    std::fs::write(data.join(STALE_MARK), &why).with_context(|| why.clone())?;
                    anyhow::bail!(why);
                }
                shell.event(MonEvent::Tick);
                metrics.follow(shell, shell.metrics_at());
                release_file.follow(shell.min_mon_release());
                rejoin_file.follow(&shell.raft_group().machine());
            }
            _ = store.tick() => {
                shell.check_store_usage(data, false)?;
                let count = store::damaged_copies(data);
                if std::mem::replace(&mut damaged_stores, count) != count {
                    monitor.report(count);
                }
            }
            Some(report) = reports.recv() => shell.reported(report),
            signal = open.signals.next() => match signal {
                DaemonSignal::Stop => {
                    metrics.stop();
                    return Ok(());
                }
                DaemonSignal::Reopen => log.reopen(),
            },
        }
    }
}
