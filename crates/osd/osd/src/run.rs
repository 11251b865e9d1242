//! The daemon's lifecycle: start order, the loop, the end.

use crate::auth::Authenticator;
use crate::location::{self, Devices};
use crate::mkfs::disk_options;
use crate::shell::{Messengers, Shell, Side, Stopped};
use crate::watchdog::{Login, Watchdog};
use anyhow::{Context, bail};
use cephx::{AuthName, TicketStore};
use disk::{DiskOptions, DiskStore};
use monc::{Modes, MonLink};
use net::{Messenger, MessengerConfig};
use objstore::ObjectStore;
use osd_core::{HistoryConfig, Net, OsdAddrs, OsdConfig, OsdCore, OsdEvent};
use runtime::common::ConfigObserver;
use runtime::daemon::DaemonSignal;
use runtime::program::Open;
use runtime::{Config, Daemon, Log, PerfCounters, Process, System, listen};
use std::net::IpAddr;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::Notify;
use types::{AddrVec, EntityName, EntityType, Fsid, OsdId};

/// How long the store may take for a checkpoint at the start or the end.
const CLOSE: Duration = Duration::from_secs(20);

/// Pings have connections of their own, so they miss the loss of one that carries writes, as when a firewall
/// forgets it. After so long the session goes on by a new connection, which loses no message.
const REPLICATION_UNDELIVERED: Duration = Duration::from_secs(3);

fn messenger(shell: &Rc<Shell>, net: Net, number: i32, nonce: u32, config: &Config) -> Messenger {
    let mut mc = MessengerConfig::new(EntityName::osd(OsdId(number)), nonce);
    if net != Net::Cluster {
        // Heartbeats are lossy both ways: a broken one is opened anew by the next ping. So are the sessions
        // on which an OSD is another's client.
        mc.policies.insert(EntityType::OSD, net::Policy::lossy_client());
    } else {
        // A session that ended with unsent messages would leave a hole in a replica's log. The throttle of
        // clients' requests bounds what is held, and a peer that stops reading is marked down.
        mc.out_bytes_max = u64::MAX;
        mc.timeouts.undelivered = Some(REPLICATION_UNDELIVERED);
    }

    mc.throttle_bytes_max = config.uint("osd_client_message_size_cap").max(1 << 20);
    Messenger::new(mc, Rc::new(Side { shell: shell.clone(), net }))
}

fn bind(config: &Config, m: &Messenger, ip: IpAddr) -> anyhow::Result<AddrVec> {
    m.bind_within(&listen::any_port(config, ip), listen::ports(config, ip)?)
        .with_context(|| format!("cannot listen on {ip}"))
}

/// The cluster that the configuration names, or else the OSD's folder.
fn cluster_fsid(config: &Config) -> Option<Fsid> {
    if let Ok(fsid) = config.str("fsid").parse::<Fsid>()
        && !fsid.is_zero()
    {
        return Some(fsid);
    }

    let file = Path::new(&config.str("osd_data")).join("ceph_fsid");
    std::fs::read_to_string(file).ok()?.trim().parse().ok()
}

pub fn osd_config(
    config: &Config,
    number: i32,
    devices: &Devices,
    size_bytes: u64,
) -> anyhow::Result<OsdConfig> {
    let mut c = OsdConfig::new(OsdId(number));
    c.fsid = cluster_fsid(config).unwrap_or_default();
    c.metadata = location::metadata(config, devices, size_bytes);
    c.crush_location = location::crush_location(config);

    // The monitors keep a class that the map has.
    let claims_class = config.bool("osd_class_update_on_start");
    c.device_class = if claims_class { devices.class.clone() } else { String::new() };

    let weight = config.float("osd_crush_initial_weight");
    c.crush_weight = if weight >= 0.0 { weight } else { size_bytes as f64 / (1u64 << 40) as f64 };
    for (name, limit) in c.limits.options().into_iter().chain(c.bench.options()) {
        *limit = config.uint(name);
    }

    c.pacing.rotational = devices.is_rotational;
    for (name, count) in c.pacing.counts() {
        *count = config.uint(name);
    }

    for (name, sleep) in c.pacing.sleeps() {
        *sleep = config.secs(name);
    }

    for name in c.scrub.options().into_keys() {
        let value = config.get(name).unwrap_or_default();
        anyhow::ensure!(c.scrub.set(name, &value) == Some(true), "{name} cannot be '{value}'");
    }

    for (name, limit) in c.pg.log_options() {
        *limit = config.uint(name) as usize;
    }

    c.client_bytes_max = config.uint("osd_client_message_size_cap").max(1 << 20);
    c.fairness.delay = config.secs("osd_client_queue_delay");
    c.fairness.is_rotational = devices.is_rotational;
    c.heartbeat.interval = config.secs("osd_heartbeat_interval");
    c.heartbeat.grace = config.secs("osd_heartbeat_grace").max(Duration::from_secs(1));
    c.heartbeat.host_grace = config.secs("osd_heartbeat_host_grace");
    c.beacon_interval = config.secs("osd_beacon_report_interval");
    c.complaint_time = config.secs("osd_op_complaint_time");
    c.map_cache = config.int("osd_map_cache_size").max(1) as usize;
    c.map_message_max = config.int("osd_map_message_max").clamp(1, 1000) as usize;

    c.op_history = HistoryConfig {
        size: config.uint("osd_op_history_size") as usize,
        duration: config.secs("osd_op_history_duration"),
        slow_size: config.uint("osd_op_history_slow_op_size") as usize,
        slow_threshold: config.secs("osd_op_history_slow_op_threshold"),
    };
    Ok(c)
}

/// Runs the OSD until it stops. An error is a failed start or a failed store.
pub async fn serve(mut daemon: Daemon, number: i32) -> anyhow::Result<()> {
    let process = daemon.process.clone();
    let shell = listen(&process.config.borrow(), number)?;
    register_commands(&shell, &process);
    shell.set_process(process.clone());

    let mut open = daemon.open()?;
    let stopped = event_loop(&shell, &mut open, &process.log).await?;
    drop(open);
    tracing::info!("osd.{number} stops: {}", stopped.reason);
    shell.close(CLOSE);

    // Its drop would wait for the store's threads, whose disk may hang.
    std::mem::forget(shell);
    if stopped.failed {
        bail!("{}", stopped.reason);
    }

    Ok(())
}

/// Opens the store and joins the network.
fn listen(config: &Config, number: i32) -> anyhow::Result<Rc<Shell>> {
    let env: Rc<dyn cephx::Env> = Rc::new(System);
    let name = AuthName::new(EntityType::OSD, number.to_string());
    let mons = monc::conf::monitors(config)?;
    runtime::auth::check_modes(config)?;
    let key = match runtime::auth::given_key(config)? {
        Some(key) => key,
        None => monc::conf::load_key(config, &name)?,
    };
    let wake = Arc::new(Notify::new());
    let hook = wake.clone();
    let mounting = Instant::now();
    let devices = Devices::probe(config);
    let options = DiskOptions { is_rotational: devices.is_rotational, ..disk_options(config) };
    let mut store = DiskStore::open(&options, Arc::new(move || hook.notify_one()))?;
    let ms = mounting.elapsed().as_millis();
    let replayed = store.counters().journal_used_bytes;
    tracing::info!("mounted the store in {ms} ms, and replayed {replayed} bytes of its journal");
    if store.statfs().available == 0 {
        // The replayed changes may claim all of the reserve, until they are written down.
        store.checkpoint(CLOSE);
    }
    let ring = store.completion_fd().map(register).transpose().context("cannot watch the store's ring")?;
    let size_bytes = store.statfs().total;
    let core_config = osd_config(config, number, &devices, size_bytes)?;
    let mut core = OsdCore::load(
        core_config,
        (System::now(), System::mono()),
        Box::new(System::random_u64),
        &mut store,
    )?;

    let wanted = [EntityType::MON, EntityType::MGR, EntityType::OSD];
    let tickets = TicketStore::new(name, key.clone(), &wanted).shared();
    let nonce = System::random_u64() as u32;
    let authenticator = Authenticator::new(config, tickets.clone(), env.clone());
    let watchdog = Watchdog::default();
    let io_watch = store.watch();
    let shell = Shell::new(store, env.clone(), authenticator, watchdog.clone());
    let make = |net| messenger(&shell, net, number, nonce, config);
    let nets = Messengers {
        public: make(Net::Public),
        cluster: make(Net::Cluster),
        hb_back: make(Net::HbBack),
        hb_front: make(Net::HbFront),
    };

    let public_ip = listen::await_public(config, &mons)?;
    let cluster_ip = listen::await_cluster(config, public_ip)?;
    let public = bind(config, &nets.public, public_ip)?;
    core.set_addrs(OsdAddrs {
        public: public.clone(),
        cluster: bind(config, &nets.cluster, cluster_ip)?,
        hb_back: bind(config, &nets.hb_back, cluster_ip)?,
        hb_front: bind(config, &nets.hb_front, public_ip)?,
    });
    watchdog.set_monitors(mons.clone());
    let login = Login { osd: OsdId(number), key, modes: Modes::of(config) };
    let stalls =
        watchdog.start(io_watch, login, core.map().fsid, public).context("cannot start the watchdog")?;
    let link = MonLink::new(nets.public.clone(), tickets, env, mons, true).with_modes(Modes::of(config));
    shell.start(core, nets, link);
    drop(tokio::task::spawn_local(crate::host::watch(Rc::downgrade(&shell))));
    drop(tokio::task::spawn_local(Shell::flush_turns(Rc::downgrade(&shell))));
    drop(tokio::task::spawn_local(Shell::watch_stalls(Rc::downgrade(&shell), stalls)));
    drop(tokio::task::spawn_local(Shell::watch_store(Rc::downgrade(&shell), wake)));
    if let Some(ring) = ring {
        drop(tokio::task::spawn_local(Shell::watch_reads(Rc::downgrade(&shell), ring)));
    }
    Ok(shell)
}

fn register(fd: BorrowedFd<'_>) -> std::io::Result<AsyncFd<OwnedFd>> {
    let fd = fd.try_clone_to_owned()?;
    // SAFETY: an `OwnedFd` stays open, and the same, until it is dropped.
    Ok(unsafe { AsyncFd::register_with_interest(fd, Interest::READABLE) }?)
}

async fn event_loop(shell: &Rc<Shell>, open: &mut Open, log: &Log) -> anyhow::Result<Stopped> {
    let mut next = tokio::time::Instant::now();
    loop {
        if let Some(s) = shell.stopped() {
            return Ok(s);
        }

        tokio::select! {
            () = shell.changed.notified() => {
                next = next.min(tokio::time::Instant::now() + shell.wake_in());
            }
            () = tokio::time::sleep_until(next) => {
                next = tokio::time::Instant::now() + shell.tick();
            }
            signal = open.signals.next() => match signal {
                DaemonSignal::Stop => shell.event(OsdEvent::Shutdown),
                DaemonSignal::Reopen => log.reopen(),
            },
        }
    }
}

const EPERM: i32 = 1;
const ENOENT: i32 = 2;

/// The admin socket's commands: stock's common ones, and the OSD's own through the core.
fn register_commands(shell: &Rc<Shell>, process: &Process) {
    let on_change: runtime::common::OnChange = {
        let shell = Rc::downgrade(shell);
        let config = process.config.clone();
        Rc::new(move |names: &[String]| {
            let Some(shell) = shell.upgrade() else { return Err((108, "stopping".to_owned())) };
            shell.tell_config();

            // The core has taken what it can. Asking it again finds the values that it refuses.
            for name in names {
                let Some(value) = config.borrow().get(name) else { continue };
                let set = serde_json::json!({ "prefix": "config set", "var": name, "val": value });
                match run_command(&shell, set) {
                    // Options that the core does not know, or that it takes at a start only, are the
                    // process's own.
                    (0 | ENOENT | EPERM, _) => {}
                    refusal => {
                        config.borrow_mut().unset(name);
                        shell.tell_config();
                        return Err(refusal);
                    }
                }
            }

            Ok(())
        })
    };
    let observer = ConfigObserver { on_change, ..ConfigObserver::of_table() };
    process.register_common(Rc::new(PerfCounters::new), observer);

    let dir = std::path::PathBuf::from(process.config.borrow().str("osd_data"));
    let smart = "smart name=devid,type=CephString,req=false";
    process.admin.register(smart, "probe OSD devices for SMART data.", move |cmd| {
        (0, runtime::asok::pretty(&location::smart_reports(&dir, cmd["devid"].as_str())))
    });

    for (prefix, help) in [
        ("status", "high-level status of OSD"),
        ("perf dump", "dump perfcounters value"),
        ("dump_ops_in_flight", "show the ops currently in flight"),
        ("ops", "show the ops currently in flight"),
        ("dump_blocked_ops", "show the blocked ops currently in flight"),
        ("dump_historic_ops", "show recent ops"),
        ("dump_historic_ops_by_duration", "show slowest recent ops, sorted by duration"),
        ("dump_historic_slow_ops", "show slowest recent ops"),
        ("dump_recovery_reservations", "show recovery reservations"),
        ("clear_shards_repaired", "clear num_shards_repaired"),
        ("flush_pg_stats", "flush pg stats"),
        ("get_latest_osdmap", "force osd to update the latest map from the mon"),
    ] {
        let shell = Rc::downgrade(shell);
        process.admin.register(prefix, help, move |cmd| match shell.upgrade() {
            Some(shell) => run_command(&shell, cmd.clone()),
            None => (108, "stopping".to_owned()),
        });
    }
}

fn run_command(shell: &Shell, cmd: serde_json::Value) -> (i32, String) {
    // The core answers while it handles the event, so the answer is there.
    match shell.command(cmd).try_recv() {
        Ok((0, _, out)) => (0, String::from_utf8_lossy(&out).into_owned()),
        Ok((code, text, _)) => (-code, text),
        Err(_) => (11, "busy".to_owned()),
    }
}
