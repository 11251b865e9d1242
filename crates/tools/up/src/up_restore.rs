//! `loligo up --restore-from`: a new folder gets the cloud of a backup.
//!
//! Order: all checks; new storage; the data, as `restore-all` brings it; the cloud's records. What is left is
//! an ordinary first `up`, which admits the agents under their former names. The folder's `restore.json` says
//! how far that is, so the same command goes on after a kill.

use crate::layout::{Layout, S3};
use crate::up_cloud::{self, CloudArgs, Hypervisor, Settings, bridge};
use crate::{monitors, process, shell, up_fs, up_steward};
use anyhow::{Context, bail, ensure};
use cloud::saved_site::SavedSite;
use cmdline::Output;
use deploy::initial::PUBLIC;
use ipnet::Ipv4Net;
use runtime::say::{self, Progress};
use runtime::write_secret;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use steward::cli::backup::AccessArgs;
use steward::cli::cloud_backup::{CloudBackup, is_fsid};
use steward::{ClusterArgs, Report};

const DEFAULT_PGS: &str = "osd_pool_default_pg_num";

/// The flags of `up` for a restore.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Restore")]
pub struct RestoreArgs {
    /// Bring a whole cloud back into a new folder, from the store at this absolute path or
    /// s3:https://HOST/BUCKET[/PREFIX]
    #[arg(id = "url", long = "restore-from", value_name = "URL", requires = "key_file")]
    #[arg(conflicts_with_all = ["ceph_conf", "empty", "tls", "hosts", "no_osds", "no_wait"])]
    url: Option<String>,
    /// The backup of the records that is restored, with all of its run; or a cluster's FSID [default: the
    /// newest of a whole cloud, with each item's newest backup]
    #[arg(long, value_name = "ID", requires = "url")]
    backup: Option<String>,
    /// Let the restored cloud use the volumes that it has in other Ceph clusters. Never for a trial
    #[arg(long, requires = "url")]
    use_other_clusters: bool,
    #[command(flatten)]
    access: AccessArgs,
}

#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
enum Stage {
    /// The storage is being made, and has no data yet.
    Storage,
    Data,
    /// Any `up` starts the cloud.
    Done,
}

/// The file `restore.json`.
#[derive(Serialize, Deserialize)]
struct State {
    backup: String,
    stage: Stage,
    /// Newer backups than the records are taken up to this time.
    #[serde(default)]
    until: i64,
}

impl State {
    fn load(layout: &Layout) -> anyhow::Result<Option<State>> {
        let path = layout.restore_state();
        let named = || format!("cannot read {}", path.display());
        match fs::read(&path) {
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            text => serde_json::from_slice(&text.with_context(named)?).with_context(named),
        }
    }
}

/// A restore that has passed its checks.
pub struct Restore {
    backup: CloudBackup,
    until: i64,
    site: SavedSite,
    report: Report,
    /// A second command would delete the storage that the first one is making.
    _lock: Option<File>,
}

/// A restore's part of what `up --json` prints.
#[derive(Serialize)]
pub struct Summary<'a> {
    backup: String,
    records_and_pools_agree: bool,
    #[serde(flatten)]
    report: &'a Report,
}

impl Summary<'_> {
    /// Fails unless all has come back. The cloud runs in either case.
    pub fn ensure_whole(&self) -> anyhow::Result<()> {
        self.report.ensure_whole()?;
        ensure!(self.records_and_pools_agree, "the restore is incomplete: records and pools disagree");
        Ok(())
    }
}

fn external_network(site: &SavedSite) -> Option<Ipv4Net> {
    let (gateway, prefix) = site.gateways.get(PUBLIC)?;
    Ipv4Net::new(*gateway, *prefix).ok()
}

/// Runs a command. Its error has all that it has printed.
fn run(command: &mut std::process::Command) -> anyhow::Result<()> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success(), "{}", text.trim().trim_start_matches("loligo: "));
    Ok(())
}

impl Restore {
    /// Checks the folder, the store and its key, and makes nothing. `None` if there is nothing to restore.
    pub async fn check(
        dir: &Path,
        args: &RestoreArgs,
        cloud: &CloudArgs,
        output: Output,
    ) -> anyhow::Result<Option<Restore>> {
        let folder = shell::quote(dir);
        let layout = dir.exists().then(|| Layout::open(dir)).transpose()?;
        let state = layout.as_ref().map(State::load).transpose()?.flatten();
        let is_done = state.as_ref().is_some_and(|state| state.stage == Stage::Done);

        let Some(url) = &args.url else {
            ensure!(
                state.is_none() || is_done,
                "the restore into {folder} is not finished: repeat its `loligo up --restore-from`"
            );
            return Ok(None);
        };

        if let (Some(layout), None) = (&layout, &state) {
            let has_cluster = layout.cloud_settings().exists() || !layout.is_new()?;
            ensure!(
                !has_cluster,
                "{folder} has a cluster, which a restore never replaces: name a new folder"
            );
        }

        // A newer backup may have come since the first try, and must not be mixed with its data.
        let begun_until = state.as_ref().map(|state| state.until);
        let begun = state.map(|state| state.backup);
        let fsid = args.backup.as_deref().filter(|name| is_fsid(name));
        let named = args.backup.as_deref().filter(|name| !is_fsid(name));
        let backup = CloudBackup::open(url, &args.access, named.or(begun.as_deref()).or(fsid)).await;
        let backup = match &begun {
            None => backup?,
            Some(id) => {
                let other = || format!("{folder} has the cloud of the backup {id:.8}");
                let backup = backup.with_context(other)?;
                let is_same = backup.id() == *id && fsid.is_none_or(|fsid| fsid == backup.cluster());
                ensure!(is_same, "{}: name a new folder for another", other());
                backup
            }
        };

        if is_done {
            say::aside(&format!("{folder} is restored already, and is only started"));
            return Ok(None);
        }

        let site = SavedSite::read(&backup.cloud_records).context("the cloud's records do not open")?;
        if let Some(network) = external_network(&site).filter(|_| !cloud.fake_hypervisor)
            && bridge::is_in_use(network)?
        {
            bail!(
                "this machine already has a route into {}, which has the backup's floating IPs. If the \
                 former cloud runs here, stop it by `loligo down`, or reboot if its folder is lost. A trial \
                 beside it needs --fake-hypervisor",
                network.trunc()
            );
        }

        if let Some(fsid) = site.other_clusters.first().filter(|_| !args.use_other_clusters) {
            bail!(
                "this cloud has volumes in the Ceph cluster {fsid}, and the restored one would write to them. If \
                 the former cloud is gone, add --use-other-clusters"
            );
        }

        // Who names a backup wants the state of its time.
        let until = begun_until.unwrap_or(if named.is_some() { 0 } else { backup.newest_time });
        Ok(Some(Restore { backup, until, site, report: Report::new(output), _lock: None }))
    }

    fn enter(&self, layout: &Layout, stage: Stage) -> anyhow::Result<()> {
        let state = State { backup: self.backup.id(), stage, until: self.until };
        write_secret(&layout.restore_state(), &serde_json::to_string_pretty(&state)?)
    }

    /// Locks the folder, and deletes storage that a killed command has half made.
    pub fn claim(&mut self, layout: &Layout) -> anyhow::Result<()> {
        layout.check_name()?;
        let lock = File::open(&layout.dir)?;
        ensure!(lock.try_lock().is_ok(), "another restore into {} runs", shell::quote(&layout.dir));
        self._lock = Some(lock);

        match State::load(layout)?.map(|state| state.stage) {
            None | Some(Stage::Data) => Ok(()),
            Some(Stage::Done) => bail!("another restore into {} has just ended", shell::quote(&layout.dir)),
            Some(Stage::Storage) => {
                for kind in ["mds", "osd", "mon"] {
                    process::wait_for_mkfs(layout, kind)?;
                    for id in layout.ids(kind) {
                        process::stop(layout, &format!("{kind}.{id}"));
                    }
                }
                layout.remove_storage()
            }
        }
    }

    /// From now on the folder belongs to this backup.
    pub fn begin(&self, layout: &Layout) -> anyhow::Result<()> {
        self.report.say(&format!("restoring {}", self.backup))?;
        if State::load(layout)?.is_none() {
            self.enter(layout, Stage::Storage)?;
        }
        Ok(())
    }

    /// The storage is up, and is never deleted from now on.
    pub fn keep_storage(&self, layout: &Layout) -> anyhow::Result<()> {
        self.enter(layout, Stage::Data)
    }

    /// The cloud keeps its hosts' names and its floating IPs. Its devices get a new tag, so that `down`
    /// of one folder never removes those of the other.
    fn adopt_site(&self, settings: &mut Settings) {
        settings.is_empty = true;
        settings.public = external_network(&self.site).unwrap_or(settings.public);

        let Some(((first, _), others)) = self.site.hosts.split_first() else { return };
        settings.host = first.clone();
        if settings.hypervisor == Hypervisor::Fake {
            settings.other_hosts = others.iter().map(|(name, _)| name.clone()).collect();
            settings.hosts = Some(self.site.hosts.len()).filter(|count| *count > 1);
            return;
        }

        for (name, servers) in others {
            say::aside(&format!(
                "this machine is the host {first}. The host {name} stays down: `openstack server evacuate` \
                 moves its {servers} servers here"
            ));
        }
    }

    /// Makes the first member's folder, as `deploy` does.
    fn restore_records(&self, layout: &Layout) -> anyhow::Result<()> {
        let home = layout.home("cloud");
        let path = home.join("cloud.backup");

        // A killed command may have written them. No member has started on them yet.
        if home.join("store.db").exists() {
            fs::remove_dir_all(home.join("store.db"))?;
        }

        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        file.write_all(&self.backup.cloud_records)?;
        let mut restore = process::this_program()?;
        let restored =
            run(restore.args(["cloud", "restore", "--new-password", "--dir"]).args([&home, &path]));
        fs::remove_file(&path)?;
        restored.context("cannot restore the cloud's records")
    }

    /// Restores the data and the records into the folder's storage. The cloud does not run yet.
    pub async fn bring_back(
        &self,
        layout: &Layout,
        progress: &Progress,
        settings: &mut Settings,
        args: &CloudArgs,
    ) -> anyhow::Result<()> {
        let cluster = ClusterArgs::of(&layout.conf());
        self.adopt_site(settings);

        // Three OSDs have room for only seven pools of the usual size. The autoscaler enlarges those with
        // data.
        let mon = monitors::connect(layout, &layout.conf()).await?;
        let few_pgs = json!({"prefix": "config set", "who": "global", "name": DEFAULT_PGS, "value": "8"});
        monitors::mon_command(&mon, few_pgs).await?;

        self.backup.restore_rbd_users(&cluster, &self.report).await?;
        up_cloud::prepare_storage(layout, progress, settings, args).await?;
        if self.backup.file_systems > 0 {
            up_fs::add_daemons(layout, &mon, self.backup.file_systems).await?;
            for id in layout.ids("mds") {
                process::start_daemon(layout, progress, "mds", &id)?;
            }
            up_fs::wait_active(layout, progress, &mon).await?;
        }

        self.backup.restore_all(self.until, &cluster, &self.report).await?;
        monitors::mon_command(&mon, json!({"prefix": "config rm", "who": "global", "name": DEFAULT_PGS}))
            .await?;

        self.restore_records(layout)?;
        if self.backup.has_s3 {
            fs::create_dir_all(layout.home(S3))?;
        }

        self.enter(layout, Stage::Done)
    }

    /// Says what the operator must still look at. The cloud runs.
    pub async fn report(&self, layout: &Layout) -> anyhow::Result<Summary<'_>> {
        let cluster = ClusterArgs::of(&layout.conf()).connect().await?;
        if up_steward::is_enabled(layout) {
            self.backup.warn_of_moved_store(&cluster).await?;
        } else {
            up_steward::join_cloud(layout, &cluster).await?;
            self.report.say("no steward runs, so this cloud makes no backups and sends no alerts")?;
        }

        let checked = run(process::this_program()?.args(["backup", "check", "--conf"]).arg(layout.conf()));
        match &checked {
            Ok(()) => self.report.say("records and pools agree")?,
            Err(e) => self
                .report
                .say(&format!("{e:#}\n`loligo backup check --mend` mends that, and destroys no data"))?,
        }

        self.report.repeat_omissions()?;
        self.report.say("the user admin has a new password, in openrc")?;
        Ok(Summary {
            backup: self.backup.id(),
            records_and_pools_agree: checked.is_ok(),
            report: &self.report,
        })
    }
}
