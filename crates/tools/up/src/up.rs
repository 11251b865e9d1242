//! `loligo up`: creates a cluster in a folder, or starts again what is not running in it.
//!
//! Order: keys, `ceph.conf` and monmap; monitors (`--mkfs`, then run); for each OSD `osd new`, `--mkfs`, run;
//! wait until `health` is good. Every step is repeatable: what exists is kept, what runs is left alone,
//! and what was cut off is [`Pending`].

use crate::foreground::{self, Supervisor};
use crate::layout::{DASHBOARD, Layout, NFS, S3};
use crate::monitors;
use crate::pending::{NewOsd, OsdFiles, Pending};
use crate::ports::free_ports;
use crate::process::{self, TIMEOUT};
use crate::shell;
use crate::up_cloud::{self, CloudArgs, Settings};
use crate::up_restore::{self, Restore, RestoreArgs};
use crate::up_steward::{self, StewardArgs};
use crate::{down, service, up_dashboard, up_fs, up_nfs, up_s3};
use anyhow::{Context, bail, ensure};
use cephx::{CryptoKey, KeyType};
use cmdline::Output;
use monc::Commander;
use runtime::say;
use runtime::say::Progress;
use runtime::write_secret;
use serde::Serialize;
use std::ffi::OsStr;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use types::{AddrType, AddrVec, EntityAddr, Fsid};

/// More monitors than this make nothing safer, only slower.
const MONS_MAX: usize = 9;

/// More OSDs than this are no work for one machine.
const OSDS_MAX: usize = 256;

/// The least size of an OSD: below it the store's own reserves are most of it.
const OSD_BYTES_MIN: u64 = 256 << 20;

/// What the command line asked for.
#[derive(Debug, clap::Args)]
pub struct UpArgs {
    /// Folder of the cluster: an empty one, one that is missing, or that of an earlier `up`
    #[arg(long)]
    dir: PathBuf,
    /// Monitors of a new cluster, 1 to 9 [default: 1]
    #[arg(long)]
    mons: Option<usize>,
    /// OSDs of the cluster [default: 3 in a new one]; more than there are adds new ones
    #[arg(long)]
    osds: Option<usize>,
    /// Make the monitors alone, for OSDs that join from elsewhere
    #[arg(long, conflicts_with_all = ["osds", "osd_size", "journal", "cloud", "fs", "nfs", "s3"])]
    no_osds: bool,
    /// Journals of new OSDs: a folder (one file per OSD in it), instead of a file beside the data
    #[arg(long)]
    journal: Option<PathBuf>,
    /// Size of a new OSD's data file, such as 20G (sparse), at least 256M; by default its share of half the
    /// free space
    #[arg(long)]
    osd_size: Option<String>,
    /// First port of a new cluster's monitors (v2, then v1); by default free ones
    #[arg(long, overrides_with = "port")]
    port: Option<u16>,
    /// IPv4 address of this machine at which a new cluster serves others, and S3 by TLS [default: 127.0.0.1]
    #[arg(long, conflicts_with_all = ["cloud", "url"])]
    address: Option<Ipv4Addr>,
    /// Stay, restart daemons that end, rotate the logs, and stop all at SIGTERM: for containers
    #[arg(long, conflicts_with = "url")]
    foreground: bool,
    /// Restart the cluster under systemd, which then does that work, and starts it at each boot
    #[arg(long, conflicts_with_all = ["foreground", "url"])]
    service: bool,
    /// Take --service back, and restart the cluster without systemd
    #[arg(long, conflicts_with_all = ["foreground", "service"])]
    no_service: bool,
    /// Return as soon as the daemons run, without waiting for HEALTH_OK
    #[arg(long)]
    no_wait: bool,
    /// Also make the file system `cephfs`, with an active and a standby MDS
    #[arg(long, conflicts_with = "ceph_conf")]
    fs: bool,
    /// Also serve NFS, by Debian's Ganesha, as the NFS cluster `shares`; it implies --fs
    #[arg(long, conflicts_with = "ceph_conf")]
    nfs: bool,
    /// Also start an S3 gateway, and write the keys of its first user into DIR/s3rc
    #[arg(long, conflicts_with = "ceph_conf")]
    s3: bool,
    /// Port of a new S3 gateway; by default a free one
    #[arg(long, requires = "s3", overrides_with = "s3_port", value_parser = clap::value_parser!(u16).range(1..))]
    s3_port: Option<u16>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    steward: StewardArgs,
    #[command(flatten)]
    cloud: CloudArgs,
    #[command(flatten)]
    restore: RestoreArgs,
}

impl UpArgs {
    fn new_mons(&self) -> usize {
        self.mons.unwrap_or(1)
    }

    /// How many OSDs the cluster is to have, where that was said.
    fn requested_osds(&self) -> Option<usize> {
        if self.no_osds { Some(0) } else { self.osds }
    }

    fn osd_bytes(&self) -> anyhow::Result<Option<u64>> {
        let Some(text) = &self.osd_size else { return Ok(None) };
        let bytes = runtime::options::parse_size(text);
        let bytes = bytes.with_context(|| format!("--osd-size {text:?} is no size (such as 20G)"))?;
        ensure!(bytes >= OSD_BYTES_MIN, "--osd-size {text}: an OSD needs at least 256M");
        Ok(Some(bytes))
    }

    /// Refuses what makes no sense, before anything is made.
    fn check(&self) -> anyhow::Result<()> {
        let mons = self.new_mons();
        ensure!((1..=MONS_MAX).contains(&mons), "--mons {mons}: from 1 to {MONS_MAX}");
        if let Some(n) = self.osds {
            ensure!(n > 0, "--osds 0 would keep no data; for monitors alone say --no-osds");
            ensure!(n <= OSDS_MAX, "--osds {n}: at most {OSDS_MAX} on one machine");
        }

        self.osd_bytes()?;
        if let Some(p) = self.port {
            let last = usize::from(p) + 2 * mons - 1;
            ensure!(p > 0 && last <= usize::from(u16::MAX), "--port {p}: {mons} monitors need {p} to {last}");
        }

        if let Some(ip) = self.address {
            let is_one_host = !(ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast());
            ensure!(is_one_host, "--address {ip}: name the address at which clients reach this machine");
        }

        if let Some(j) = &self.journal {
            let bad = j.as_os_str().is_empty() || (j.exists() && !j.is_dir());
            ensure!(!bad, "--journal {:?} is no folder", j.display().to_string());
        }

        Ok(())
    }

    /// Refuses what a cluster that exists already cannot become.
    fn check_against(&self, layout: &Layout) -> anyhow::Result<()> {
        let mons = layout.ids("mon").len();
        let osds = layout.ids("osd").len();
        if let Some(n) = self.mons {
            ensure!(n == mons, "--mons {n}: the cluster has {mons} already, and `up` does not change that");
        }

        if let Some(n) = self.requested_osds() {
            ensure!(n >= osds, "{n} OSDs are requested: the cluster has {osds}, and `up` takes none away");
        }

        if let Some(p) = self.port {
            let conf = fs::read_to_string(layout.conf())?;
            ensure!(conf.contains(&format!(":{p},")), "--port {p}: the cluster has other ports already");
        }

        if let Some(port) = self.s3_port {
            up_s3::check_port(layout, port)?;
        }

        let address = layout.address()?;
        if let Some(ip) = self.address {
            ensure!(
                ip == address,
                "--address {ip}: the cluster has {address}, and `up` does not change that"
            );
        }

        Ok(())
    }
}

fn mon_name(n: usize) -> String {
    char::from(b'a' + n as u8).to_string()
}

fn new_key() -> String {
    CryptoKey::generate(KeyType::Aes, &runtime::System).to_base64()
}

fn new_uuid() -> Fsid {
    let mut random = [0u8; 16];
    runtime::System::random(&mut random);
    Fsid::from_random(random)
}

fn keyring_section(entity: &str, key: &str, caps: &[(&str, &str)]) -> String {
    let mut text = format!("[{entity}]\n\tkey = {key}\n");
    for (service, cap) in caps {
        text += &format!("\tcaps {service} = \"{cap}\"\n");
    }
    text
}

/// Lays a new cluster down: everything but the daemons' own data.
fn create(layout: &Layout, args: &UpArgs, osds: usize) -> anyhow::Result<()> {
    layout.check_name()?;

    let fsid = new_uuid();
    let ip = args.address.unwrap_or(Ipv4Addr::LOCALHOST);
    let mut mons = Vec::new();
    let first = args.port.map_or_else(|| free_ports(2 * args.new_mons() as u16), Ok)?;
    for n in 0..args.new_mons() {
        let v2 = first + 2 * n as u16;
        let v1 = first + 2 * n as u16 + 1;
        for port in [v2, v1] {
            TcpListener::bind((ip, port)).with_context(|| format!("port {port} cannot be used at {ip}"))?;
        }
        mons.push((mon_name(n), v2, v1));
    }

    layout.make_folders()?;
    let all = [("mds", "allow *"), ("mgr", "allow *"), ("mon", "allow *"), ("osd", "allow *")];
    let admin = keyring_section("client.admin", &new_key(), &all);
    write_secret(&layout.admin_keyring(), &admin)?;

    let mon = keyring_section("mon.", &new_key(), &[("mon", "allow *")]);
    write_secret(&layout.mon_keyring(), &format!("{mon}{admin}"))?;

    let at = |kind, port| EntityAddr::new(kind, (ip, port).into(), 0);
    let members = mons.iter().map(|(name, v2, v1)| {
        (name.clone(), AddrVec(vec![at(AddrType::Msgr2, *v2), at(AddrType::Legacy, *v1)]))
    });
    let map = types::monmap::MonMap::build(fsid, runtime::System::now(), members);
    fs::write(layout.monmap(), denc::to_bytes(&map, denc::Features::ALL))?;

    let names = mons.iter().map(|(name, _, _)| name.clone()).collect();
    let pending = Pending { mons: names, osds, osd_bytes: args.osd_bytes()?, next_osd: None };
    pending.save(layout)?;

    // The configuration comes last: where it exists, the cluster was laid down whole.
    layout.write_conf(&layout.conf_text(&fsid.to_string(), ip, &mons, osds))
}

/// Gives the monitors of a new cluster their folders, with keys and stores.
fn make_monitors(layout: &Layout, pending: &mut Pending) -> anyhow::Result<()> {
    if pending.mons.is_empty() {
        return Ok(());
    }

    process::wait_for_mkfs(layout, "mon")?;
    let map = layout.monmap();
    let keys = layout.mon_keyring();
    let args: [&OsStr; 4] = ["--monmap".as_ref(), map.as_ref(), "--keyring".as_ref(), keys.as_ref()];
    for name in &pending.mons {
        let data = layout.data("mon", name);
        if data.join("store.db").try_exists()? {
            continue;
        }

        if data.exists() {
            fs::remove_dir_all(&data)?;
        }
        process::mkfs(layout, "mon", name, &args)?;
    }

    pending.mons.clear();
    pending.save(layout)
}

/// The share of each of so many new OSDs in half of the free space, in bytes.
fn default_osd_bytes(layout: &Layout, osds: usize) -> anyhow::Result<u64> {
    let fs = rustix::fs::statvfs(&layout.dir)?;
    let share = fs.f_bavail * fs.f_frsize / 2 / osds.max(1) as u64;
    Ok((share >> 30 << 30).clamp(1 << 30, 1 << 40))
}

async fn add_osd(
    layout: &Layout,
    args: &UpArgs,
    mon: &Commander,
    pending: &mut Pending,
    size_bytes: u64,
) -> anyhow::Result<String> {
    let new_osd = || NewOsd { uuid: new_uuid().to_string(), key: new_key(), files: None };
    let osd = pending.next_osd.get_or_insert_with(new_osd).clone();
    pending.save(layout)?;

    let secret = serde_json::json!({ "cephx_secret": osd.key }).to_string();
    let command = serde_json::json!({ "prefix": "osd new", "uuid": osd.uuid });
    let answer = mon.command(command, secret.into()).await?;
    ensure!(answer.code == 0, "osd new: {}", answer.outs);

    let id = String::from_utf8_lossy(&answer.outbl).trim().to_owned();
    ensure!(id.parse::<u32>().is_ok(), "osd new answered {id:?}");
    let data = layout.data("osd", &id);
    ensure!(!data.exists(), "{} exists: is it left from a removed OSD?", data.display());

    let journal = match &args.journal {
        Some(dir) => {
            fs::create_dir_all(dir)?;
            let path = dir.canonicalize()?.join(format!("journal-{id}"));
            ensure!(!path.exists(), "{} exists: is it another cluster's?", path.display());
            Some(path)
        }
        None => None,
    };

    let files = Some(OsdFiles { id: id.clone(), journal: journal.clone() });
    pending.next_osd = Some(NewOsd { files, ..osd.clone() });
    pending.save(layout)?;

    fs::create_dir_all(&data)?;
    write_secret(&data.join("keyring"), &keyring_section(&format!("osd.{id}"), &osd.key, &[]))?;

    let size = size_bytes.to_string();
    let mut flags: Vec<&OsStr> =
        vec!["--osd-uuid".as_ref(), osd.uuid.as_ref(), "--bluestore-block-size".as_ref(), size.as_ref()];
    if let Some(j) = &journal {
        flags.extend([OsStr::new("--osd-journal"), j.as_ref()]);
    }
    process::mkfs(layout, "osd", &id, &flags)?;

    // Before it runs, the record must stop naming its files.
    pending.next_osd = None;
    pending.save(layout)?;
    Ok(id)
}

/// Checks that pass as daemons come up. Others (a pool without an application, a flag that was set) are the
/// operator's.
const PASSING: &[&str] =
    &["OSD_DOWN", "OSD_HOST_DOWN", "OSD_ROOT_DOWN", "PG_AVAILABILITY", "PG_DEGRADED", "MON_DOWN", "MGR_DOWN"];

/// What is wrong with a storage that serves all the same. The other daemons start before `up` fails for it.
type Defect = Option<String>;

fn are_pgs_active(status: &serde_json::Value) -> bool {
    let is_active = |state: &str| state.starts_with("active") && !state.contains("stale");
    let mut states = status["pgmap"]["pgs_by_state"].as_array().into_iter().flatten();
    states.all(|entry| entry["state_name"].as_str().is_some_and(is_active))
}

/// Waits until as many OSDs are up as run here, and nothing is wrong that waiting can heal.
async fn wait_healthy(layout: &Layout, progress: &Progress, mon: &Commander) -> anyhow::Result<Defect> {
    let osds: Vec<String> = layout.ids("osd").iter().map(|id| format!("osd.{id}")).collect();
    let expected = osds.len();
    let deadline = Instant::now() + TIMEOUT;
    let mut output = String::new();
    loop {
        let answer = mon
            .command(serde_json::json!({ "prefix": "status", "format": "json" }), Vec::new().into())
            .await?;
        let status: serde_json::Value = serde_json::from_slice(&answer.outbl).unwrap_or_default();
        let up = status["osdmap"]["num_up_osds"].as_u64().unwrap_or(0) as usize;

        let health = status["health"]["status"].as_str().unwrap_or("?").to_owned();
        let line = format!("{up} of {expected} OSDs up, {health}");
        if line != output {
            progress.step(&line);
            output = line;
        }

        let dead: Vec<&String> = osds.iter().filter(|osd| process::gone(layout, osd)).collect();
        let passing = PASSING.iter().any(|check| !status["health"]["checks"][*check].is_null());
        if up >= expected && health != "?" && !passing && dead.is_empty() {
            return Ok(None);
        }

        let living = expected - dead.len();
        let serves = up > 0 && up >= living && are_pgs_active(&status);
        let is_late = Instant::now() > deadline;
        let is_settled = !dead.is_empty() && (serves || living == 0);
        if is_settled || is_late {
            let last_words = |osd: &&String| format!("{osd} died:\n{}", process::log_tail(layout, osd));
            let defect = match dead.is_empty() {
                true => format!("after {TIMEOUT:?}: {output}: {}", status["health"]["checks"]),
                false => dead.iter().map(last_words).collect::<Vec<_>>().join("\n"),
            };
            ensure!(serves, "{defect}");
            return Ok(Some(defect));
        }

        tokio::time::sleep(Duration::from_millis(15)).await;
    }
}

async fn storage(layout: &Layout, progress: &Progress, args: &UpArgs) -> anyhow::Result<Defect> {
    let is_new = layout.is_new()?;
    if is_new {
        create(layout, args, args.requested_osds().unwrap_or(3))?;
        progress.step(&format!("new cluster in {}", layout.dir.display()));
    }

    // Another `up` must not take this one's work for half made. The folder itself has other locks.
    layout.make_folders()?;
    let lock = fs::File::open(layout.dir.join("run")).context("cannot open the folder `run`")?;
    lock.lock()?;

    let mut pending = Pending::load(layout)?;
    make_monitors(layout, &mut pending)?;
    pending.discard_half_made_osd(layout)?;
    if !is_new {
        args.check_against(layout)?;
    }

    for id in layout.ids("mon") {
        process::start_daemon(layout, progress, "mon", &id)?;
    }

    let mon = monitors::connect(layout, &layout.conf()).await?;
    progress.step("the monitors answer");
    let there = layout.ids("osd").len();
    let desired = args.requested_osds().unwrap_or(pending.osds);
    for id in layout.ids("osd") {
        process::start_daemon(layout, progress, "osd", &id)?;
    }

    if desired > there {
        let size = match args.osd_bytes()?.or(pending.osd_bytes) {
            Some(bytes) => bytes,
            None => default_osd_bytes(layout, desired - there)?,
        };
        pending.osds = desired;
        pending.osd_bytes = Some(size);

        for _ in there..desired {
            let id = add_osd(layout, args, &mon, &mut pending, size).await?;
            process::start_daemon(layout, progress, "osd", &id)?;
        }
    }

    Pending::remove(layout)?;
    drop(lock);

    if args.fs || args.nfs {
        up_fs::create(layout, &mon).await?;
    }

    for id in layout.ids("mds") {
        process::start_daemon(layout, progress, "mds", &id)?;
    }

    if args.no_wait {
        return Ok(None);
    }

    let defect = wait_healthy(layout, progress, &mon).await?;
    up_fs::wait_active(layout, progress, &mon).await?;
    Ok(defect)
}

/// What `--json` prints. A part that the folder lacks is null.
#[derive(Serialize)]
struct Summary<'a> {
    dir: &'a Path,
    ceph_conf: &'a Path,
    web_page: Option<String>,
    openrc: Option<PathBuf>,
    nfs_address: Option<std::net::SocketAddr>,
    s3rc: Option<PathBuf>,
    s3_endpoint: Option<String>,
    restore: Option<up_restore::Summary<'a>>,
}

pub fn main(args: UpArgs) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(mut args: UpArgs) -> anyhow::Result<()> {
    args.check()?;
    if args.nfs {
        nfs::check_installed()?;
    }
    if !args.foreground {
        return start_and_return(&args).await;
    }

    let supervisor = Supervisor::claim(Layout::create(&args.dir)?)?;
    start(&args).await?.iter().for_each(|defect| say::aside(defect));
    if let Err(e) = service::notify_ready() {
        say::aside(&format!("{e:#}"));
    }

    // One OSD that cannot start must not hold up the restart of other daemons.
    args.no_wait = true;
    supervisor.run(async || start(&args).await.map(drop)).await
}

async fn start_and_return(args: &UpArgs) -> anyhow::Result<()> {
    if args.service {
        let layout = Layout::create(&args.dir)?;
        service::check(&layout)?;
        if !service::is_installed(&layout) {
            foreground::check_unclaimed(&layout)?;
        }
    }

    let installed = Layout::open(&args.dir).ok().filter(service::is_installed);
    match &installed {
        Some(layout) if args.no_service => service::remove(layout)?,
        // The start below finds the daemons running, or tells better than systemd why one does not.
        Some(layout) => service::start(layout).unwrap_or_else(|e| say::aside(&format!("{e:#}"))),
        None => {}
    }

    let defect = start(args).await?;
    if args.service {
        let layout = Layout::open(&args.dir)?;
        service::install(&layout)?;
        // Daemons in the caller's session would be killed at a shutdown, before their guests have stopped.
        if installed.is_none() {
            down::stop_all(&layout).await?;
            service::start(&layout)?;
        }
    }

    match defect {
        Some(defect) => bail!("{defect}\nAll other daemons run, and all PGs are active."),
        None => Ok(()),
    }
}

async fn start(args: &UpArgs) -> anyhow::Result<Defect> {
    let progress = Progress::start();
    let mut restore = Restore::check(&args.dir, &args.restore, &args.cloud, args.output).await?;
    let layout = Layout::create(&args.dir)?;
    layout.check_path()?;
    if let Some(restore) = &mut restore {
        restore.claim(&layout)?;
    }

    if let Some(code) = &args.cloud.erasure_code {
        let planned = Pending::load(&layout)?.osds;
        let there = Some(layout.ids("osd").len().max(planned)).filter(|count| *count > 0);
        code.check(1, args.osds.or(there).unwrap_or(3))
            .map_err(|why| anyhow::anyhow!("--erasure-code: {why}"))?;
    }

    let mut cloud = Settings::desired(&layout, &args.cloud)?;
    let other_cluster = cloud.as_ref().and_then(|c| c.ceph_conf.clone());
    ensure!(!args.fs || other_cluster.is_none(), "--fs: this folder has a cloud on another cluster");
    ensure!(!args.nfs || other_cluster.is_none(), "--nfs: this folder has a cloud on another cluster");
    ensure!(!args.s3 || other_cluster.is_none(), "--s3: this folder has a cloud on another cluster");
    ensure!(
        !args.steward.steward || other_cluster.is_none(),
        "--steward: this folder has a cloud on another cluster"
    );

    if let Some(settings) = &cloud {
        up_cloud::install(settings)?;
    }

    if let Some(restore) = &restore {
        restore.begin(&layout)?;
    }

    let mut defect = None;
    if other_cluster.is_none() {
        defect = storage(&layout, &progress, args).await?;
        if let Some(restore) = &restore {
            restore.keep_storage(&layout)?;
        }
        up_steward::choose(&layout, &args.steward).await?;
    }

    if let Some(settings) = &mut cloud {
        if let Some(restore) = &restore {
            restore.bring_back(&layout, &progress, settings, &args.cloud).await?;
        }
        up_cloud::up(&layout, &progress, settings, &args.cloud).await?;
    }

    let mut gateway = None;
    if args.s3 || up_s3::is_enabled(&layout) {
        gateway = Some(up_s3::start(&layout, &progress, args.s3_port, cloud.is_some()).await?);
    }

    let mut nfs_address = None;
    if args.nfs || up_nfs::is_enabled(&layout) {
        nfs_address = Some(up_nfs::start(&layout, &progress, !args.no_wait).await?);
    }

    let mut page = None;
    if cloud.is_none() {
        // The storage does not need its page.
        let started = up_dashboard::start(&layout, &progress).await;
        page = started.inspect_err(|e| progress.step(&format!("no web page: {e:#}"))).ok();
    }

    if up_steward::is_enabled(&layout) {
        let nfs_url = nfs_address.map(|address| format!("nfs://{address}"));
        let servers = [(S3, gateway.as_deref()), (NFS, nfs_url.as_deref()), (DASHBOARD, page.as_deref())];
        up_steward::start(&layout, &progress, cloud.is_some(), &servers).await?;
    }

    let mut restored = None;
    if let Some(restore) = &restore {
        restored = Some(restore.report(&layout).await?);
    }

    let verdict = restored.as_ref().map_or(Ok(()), up_restore::Summary::ensure_whole);

    let conf = other_cluster.unwrap_or_else(|| layout.conf());
    cmdline::env_file::write(&layout.dir, &conf, None)?;

    if args.output.json {
        let openrc = cloud.is_some().then(|| layout.dir.join("openrc"));
        let cloud_page = || cloud_client::Openrc::read(openrc.as_ref()?).ok()?.dashboard().ok();
        args.output.document(&Summary {
            dir: &layout.dir,
            ceph_conf: &conf,
            web_page: page.or_else(cloud_page),
            openrc,
            nfs_address,
            s3rc: gateway.is_some().then(|| up_s3::rc(&layout)),
            s3_endpoint: gateway,
            restore: restored,
        })?;
        return verdict.map(|()| defect);
    }

    let whole = if cloud.is_some() { "cloud" } else { "cluster" };
    say::line(&format!("the {whole} is up in {:.1} s. Next:", progress.start.elapsed().as_secs_f64()))?;
    say::line(&format!("  export CEPH_CONF={}", shell::quote(conf)))?;

    say::line("  ceph -s")?;
    up_fs::print_next_steps(&layout)?;
    up_nfs::print_next_steps(&layout)?;
    up_s3::print_next_steps(&layout)?;

    if let Some(settings) = &cloud {
        up_cloud::print_next_steps(&layout, settings)?;
    } else if let Some(url) = page {
        let login = "as client.admin, with the key of `ceph auth get-key client.admin`";
        say::line(&format!("  # in a browser: {url} {login}"))?;
    }

    if !args.foreground {
        say::line(&format!("  loligo down --dir {}", shell::quote(relative(&layout.dir))))?;
    }
    verdict.map(|()| defect)
}

fn relative(dir: &Path) -> PathBuf {
    let cwd = std::env::current_dir().ok();
    cwd.and_then(|h| dir.strip_prefix(h).ok().map(Path::to_owned))
        .filter(|p| !p.as_os_str().is_empty())
        .unwrap_or_else(|| dir.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        up: UpArgs,
    }

    #[test]
    fn what_makes_no_sense_is_refused_before_anything_is_made() {
        let check = |line: &str| {
            let args = ["up", "--dir", "/nowhere"].into_iter().chain(line.split_whitespace());
            Cli::try_parse_from(args).map_err(|e| e.to_string())?.up.check().map_err(|e| e.to_string())
        };

        for good in [
            "",
            "--mons 2 --osds 1 --osd-size 1G",
            "--no-osds --mons 9",
            "--restore-from /store --key-file k --fake-hypervisor --no-steward",
            "--cloud --restore-from /store --key-file k --backup 5be0a1c7",
            "--port 65534",
            "--foreground --s3 --port 3300 --s3-port 7480 --port 4300 --s3-port 443 --address 192.0.2.1",
            "--osd-size 1073741824",
            "--journal /nowhere/j",
        ] {
            assert_eq!(check(good), Ok(()), "{good}");
        }

        for (bad, why) in [
            ("--mons 0", "from 1 to 9"),
            ("--mons 10", "from 1 to 9"),
            ("--mons -1", "unexpected argument"),
            ("--osds 0", "--no-osds"),
            ("--osds 100000", "at most 256"),
            ("--osds 1 --no-osds", "cannot be used with"),
            ("--fs --no-osds", "cannot be used with"),
            ("--steward --no-steward", "cannot be used with"),
            ("--restore-from /store", "--key-file"),
            ("--restore-from /store --key-file k --ceph-conf c", "cannot be used with"),
            ("--backup 5be0a1c7", "--restore-from"),
            ("--fake-hypervisor", "--cloud"),
            ("--service --foreground", "cannot be used with"),
            ("--osd-size 10M", "at least 256M"),
            ("--osd-size 0", "at least 256M"),
            ("--osd-size 20Q", "is no size"),
            ("--osd-size 99999999999999999999G", "is no size"),
            ("--address 0.0.0.0", "at which clients reach"),
            ("--s3-port 7480", "--s3"),
            ("--port 0", "--port 0"),
            ("--port 65533 --mons 2", "need 65533 to 65536"),
            ("--port 70000", "invalid value"),
            ("--journal /proc/version", "is no folder"),
        ] {
            let message = check(bad).unwrap_err();
            assert!(message.contains(why), "{bad}: {message}");
        }
    }
}
