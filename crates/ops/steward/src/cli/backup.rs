//! `loligo backup`.

use super::cloud_backup::Everything;
use super::stores::LimitArgs;
use super::{print_outcome, read_optional, table};
use crate::jobs::backups::is_whole_cloud;
use crate::jobs::records::CLOUD_FILE;
use crate::jobs::{self, Run};
use crate::other_clusters::Location;
use crate::restore::new::NewOptions;
use crate::restore::source::{is_fsid, whole_cloud};
use crate::restore::{Report, Restorer, undo};
use crate::{ClusterArgs, PACKAGE_FOLDER, check, cloud};
use anyhow::{Context, bail, ensure};
use backup::{Backup, Repository, size};
use backup_core::{Kind, Manifest};
use cmdline::Output;
use futures_util::TryStreamExt;
use runtime::say;
use serde_json::{Value, json};
use std::io::{IsTerminal, Write, stdout};
use std::path::PathBuf;
use std::time::Duration;
use steward_core::restorable::DeployedEntries;
use steward_core::{Entry, Job, LOCAL_STORE, MANUAL, Schedule, Selector, Settings, StoreSettings};
use tokio::time::timeout;

/// For a command that also works when the cluster is gone.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(clap::Args)]
#[command(next_help_heading = "Store")]
struct StoreArgs {
    /// A store that the cluster knows [default: its only one beside `local`]
    #[arg(long, global = true, value_name = "NAME", conflicts_with = "url")]
    store: Option<String>,
    /// A store by its location: an absolute path, or s3:https://HOST/BUCKET[/PREFIX]
    #[arg(long, global = true, requires = "key_file")]
    url: Option<String>,
    #[command(flatten)]
    access: AccessArgs,
    #[command(flatten)]
    limits: LimitArgs,
}

/// What opens the store at the location that the argument `url` names.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct AccessArgs {
    /// The file with that store's key; only `backup store add` makes it if it is missing
    #[arg(long, global = true, value_name = "FILE", requires = "url")]
    key_file: Option<PathBuf>,
    /// S3's access key
    #[arg(long, global = true, requires = "url")]
    access_key: Option<String>,
    /// A file with S3's secret key
    #[arg(long, global = true, value_name = "FILE", requires = "url")]
    secret_key_file: Option<PathBuf>,
    /// S3's region [default: us-east-1]
    #[arg(long, global = true, requires = "url")]
    region: Option<String>,
    /// The S3 server's CA [default: the system's]
    #[arg(long, global = true, value_name = "FILE", requires = "url")]
    ca_file: Option<PathBuf>,
    /// Address S3's bucket as BUCKET.HOST, and not as HOST/BUCKET
    #[arg(long, global = true, requires = "url")]
    virtual_host: bool,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Add, list and remove the cluster's stores
    #[command(subcommand)]
    Store(StoreCommand),
    /// Make backups now, from this machine; they stay until they are forgotten
    Create {
        /// cloud, storage, records, project:ID, tag:TAG, server:ID, volume:ID, pool:POOL, rbd:POOL/IMAGE,
        /// fs:NAME:/PATH or bucket:NAME. Names work in place of ids. except:pool:POOL and
        /// except:rbd:POOL/IMAGE take RBD images out of cloud or storage
        #[arg(required = true)]
        select: Vec<Selector>,
        #[command(flatten)]
        output: Output,
    },
    /// List the backups, oldest first
    List {
        /// Only those whose item, name or schedule has this text
        text: Option<String>,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Restore a backup's disks, bucket or folder
    Restore(Restore),
    /// Bring back the disk that a restore in place has put into RBD's trash
    UndoRestore {
        /// The disk; its server must be stopped
        #[arg(value_name = "POOL/IMAGE")]
        image: String,
        /// The former disk's id in the trash, as the restore has printed it
        id: String,
        /// The disk is in the cloud's other Ceph cluster with this FSID
        #[arg(long, value_name = "FSID")]
        in_cluster: Option<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Restore each disk, bucket, file system and setting that this cluster lacks of a saved cloud or storage
    RestoreAll {
        /// The backup of the records, or a cluster's FSID [default: the newest of a whole cloud, or else of
        /// `storage`]
        backup: Option<String>,
        /// Only list what would be restored
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        output: Output,
    },
    /// Write a file of a backup to stdout, or list its files
    Dump {
        /// The backup's id; or `cloud`, or a cluster's FSID, for the newest records of a whole cloud
        backup: String,
        /// The file
        file: Option<String>,
    },
    /// List and fetch single files and folders of a guest, out of a backup of its disks
    #[command(subcommand)]
    Files(super::guest_files::Command),
    /// List what the cloud's records and pools disagree on
    Check {
        /// Repair the differences; no data is destroyed
        #[arg(long)]
        mend: bool,
        #[command(flatten)]
        output: Output,
    },
    /// Read all data of a store, and name the backups that are damaged
    Verify(Output),
    /// Remove backups; `prune` then frees their data
    #[command(visible_aliases = ["remove", "rm"])]
    Forget {
        /// The backups' ids
        #[arg(required_unless_present = "of_cluster")]
        backups: Vec<String>,
        /// Remove all backups of the cluster with this FSID
        #[arg(long, value_name = "FSID")]
        of_cluster: Option<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Remove the data that no backup needs
    Prune(Output),
    /// List the store's locks, and remove those whose holders have ended
    Unlock {
        /// Also remove the locks of backups and restores that may still run, which then fail
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        output: Output,
    },
}

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("how").required(true))]
struct Restore {
    /// The backup's id
    backup: String,
    /// Replace the disks that it was made of, which go to RBD's trash; their server must be stopped
    #[arg(long, group = "how")]
    in_place: bool,
    /// Make a new server or volume, with the login that --openrc or this value names. An administrator's
    /// puts it into the project that had it, and any other into its own
    #[arg(long, group = "how", value_name = "OPENRC")]
    new: Option<Option<PathBuf>>,
    /// The login for --new [default: DIR/openrc, or ./openrc]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["in_place", "to"])]
    openrc: Option<PathBuf>,
    /// The name for --new [default: the saved one, or NAME-restored if that is taken]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["in_place", "to"])]
    new_name: Option<String>,
    /// Do not start the new server
    #[arg(long, conflicts_with_all = ["in_place", "to"])]
    stopped: bool,
    /// The network for the new server's cards whose saved network is gone
    #[arg(long, conflicts_with_all = ["in_place", "to"])]
    network: Option<String>,
    /// Make a new RBD image (POOL/IMAGE), bucket (bucket:NAME) or folder (fs:NAME:/PATH)
    #[arg(long, group = "how", value_name = "NEW")]
    to: Option<String>,
    /// One of a server's disks, such as vda; --new makes it a volume, and --in-place takes several
    #[arg(long)]
    disk: Vec<String>,
    /// Make all checks, say what would be done, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: Output,
}

#[derive(clap::Subcommand)]
enum StoreCommand {
    /// Add the store of --url, and make its repository if it has none
    Add {
        /// The store's name
        name: String,
    },
    /// List the stores
    List(Output),
    /// Remove a store from the cluster's settings; its backups stay
    Remove {
        /// The store's name
        name: String,
    },
}

impl AccessArgs {
    pub(super) fn settings(&self, url: &str) -> anyhow::Result<StoreSettings> {
        let key = read_optional(self.key_file.as_deref())?.context("name the store's key by --key-file")?;
        let store = self.settings_with_key(url.to_owned(), key)?;
        store.check().map_err(|why| anyhow::anyhow!("the store: {why}"))?;
        Ok(store)
    }

    fn settings_with_key(&self, url: String, key: String) -> anyhow::Result<StoreSettings> {
        self.apply_to_s3(StoreSettings { url, key, ..Default::default() })
    }

    fn apply_to_s3(&self, store: StoreSettings) -> anyhow::Result<StoreSettings> {
        Ok(StoreSettings {
            access_key: self.access_key.clone().or(store.access_key),
            secret_key: read_optional(self.secret_key_file.as_deref())?.or(store.secret_key),
            region: self.region.clone().or(store.region),
            ca: read_optional(self.ca_file.as_deref())?.or(store.ca),
            virtual_host: self.virtual_host || store.virtual_host,
            ..store
        })
    }
}

impl StoreArgs {
    fn given(&self) -> anyhow::Result<Option<StoreSettings>> {
        self.given_with_key(read_optional(self.access.key_file.as_deref())?)
    }

    fn given_with_key(&self, key: Option<String>) -> anyhow::Result<Option<StoreSettings>> {
        let Some((url, key)) = self.url.clone().zip(key) else { return Ok(None) };
        self.limits.apply(self.access.settings_with_key(url, key)?).map(Some)
    }

    fn chosen(&self, Settings { mut stores, .. }: Settings) -> anyhow::Result<StoreSettings> {
        if let Some(name) = &self.store {
            return stores.remove(name).with_context(|| format!("no store is named {name:?}"));
        }

        if stores.len() > 1 {
            stores.remove(LOCAL_STORE);
        }

        match (stores.pop_first(), stores.is_empty()) {
            (Some((_, store)), true) => Ok(store),
            _ => bail!("name a store by --store, or by --url and --key-file"),
        }
    }

    /// With `--url` it needs no cluster.
    async fn settings(&self, cluster: &ClusterArgs) -> anyhow::Result<StoreSettings> {
        if let Some(given) = self.given()? {
            return Ok(given);
        }

        // Whoever names a key beside `--store` must not take the cluster's for that one.
        let mut store = self.chosen(cluster.connect().await?.settings().await?.0)?;
        if let Some(key) = read_optional(self.access.key_file.as_deref())? {
            store.key = key;
        }
        self.limits.apply(self.access.apply_to_s3(store)?)
    }

    async fn open(&self, cluster: &ClusterArgs) -> anyhow::Result<Repository> {
        open(&self.settings(cluster).await?).await
    }
}

pub(super) async fn open(settings: &StoreSettings) -> anyhow::Result<Repository> {
    Repository::open(jobs::store(settings, PACKAGE_FOLDER.as_ref())?, &settings.key).await
}

/// Makes a store's repository unless it has one. The steward makes its local one itself.
///
/// A location that the cluster has in its `present` settings gets none. It has had one, and a new one in an
/// empty mount point would hide that the backups are out of reach.
pub(crate) async fn prepare(settings: &StoreSettings, present: &Settings) -> anyhow::Result<()> {
    if settings.url == LOCAL_STORE {
        return check_local_key(&settings.key, present);
    }

    let url = settings.url.trim_end_matches('/');
    if let Some(name) = present.store_at(&settings.url) {
        open(settings).await.with_context(|| {
            format!(
                "{url} is the cluster's store {name}, and does not open. Check its key, and that it is mounted. \
                 To begin anew there, remove the store first"
            )
        })?;
    } else {
        // The folder may be on an NFS server that hangs.
        let folder = PathBuf::from(url);
        if folder.is_absolute() {
            tokio::task::spawn_blocking(move || super::stores::check_new_folder(&folder)).await??;
        }
        Repository::open_or_create(jobs::store(settings, PACKAGE_FOLDER.as_ref())?, &settings.key).await?;
    }
    Ok(())
}

/// The local repositories are on the stewards' hosts, so the cluster's key is all that can be compared.
fn check_local_key(key: &str, present: &Settings) -> anyhow::Result<()> {
    let Some(name) = present.store_at(LOCAL_STORE) else { return Ok(()) };
    ensure!(
        present.stores[name].key == key,
        "the cluster's store {name} has another key, and its backups open only with that one. Put it into the key \
         file: `loligo ceph config-key get {}` shows it",
        StoreSettings::key(name)
    );
    Ok(())
}

pub(super) async fn find(repository: &Repository, all: &[Backup], digits: &str) -> anyhow::Result<Backup> {
    if digits == "cloud" {
        return whole_cloud(all, None).cloned();
    }
    if is_fsid(digits) {
        return whole_cloud(all, Some(digits)).cloned();
    }

    let id = repository.find(digits).await?;
    all.iter()
        .find(|backup| backup.id == id)
        .cloned()
        .context("that backup is damaged, or is not one of loligo's")
}

/// The records of a whole cloud: those whose id begins with `digits`, or else the newest.
pub(super) async fn find_whole_cloud(
    repository: &Repository,
    digits: Option<&str>,
) -> anyhow::Result<Backup> {
    let all = repository.backups().await?;
    let named = find(repository, &all, digits.unwrap_or("cloud")).await?;
    ensure!(is_whole_cloud(&named), "that is no backup of a whole cloud's records");
    Ok(named)
}

async fn stores(command: StoreCommand, args: &StoreArgs, cluster: &ClusterArgs) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    let (settings, _) = cluster.settings().await?;
    match command {
        StoreCommand::Add { name } => {
            let new_key_file = args.access.key_file.as_deref().filter(|file| !file.exists());
            let store = match new_key_file {
                Some(_) => args.given_with_key(Some(backup::new_password()))?,
                None => args.given()?,
            };

            let store = store.context("name its location by --url and --key-file")?;
            super::stores::add(&cluster, &name, &store, new_key_file).await
        }
        StoreCommand::List(output) => {
            let entries = settings.stores.iter().map(|(name, store)| {
                let last = settings.last_verification(name);
                let verified = last.map(|last| json!({"time": last.time, "is_whole": last.is_whole}));
                json!({"name": name, "url": store.url, "verified": verified})
            });
            let row = |(name, store): (&String, &StoreSettings)| {
                [name.clone(), store.url.clone(), settings.describe_verification(name)]
            };
            let rows = settings.stores.iter().map(row);
            output.print(&Vec::from_iter(entries), || table(["NAME", "URL", "VERIFIED"], rows))
        }
        StoreCommand::Remove { name } => {
            if let Some((user, _)) = settings.schedules.iter().find(|(_, s)| s.store.as_ref() == Some(&name))
            {
                bail!("the schedule {user} uses it");
            }
            cluster.remove::<StoreSettings>(&name).await
        }
    }
}

async fn create(
    select: Vec<Selector>,
    store: StoreSettings,
    cluster: &ClusterArgs,
    output: Output,
) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    let when = "daily".parse()?;
    let mut schedule = Schedule {
        job: Job::Backup,
        when,
        timezone: None,
        store: Some(MANUAL.into()),
        select,
        keep: Default::default(),
    };
    schedule.check().map_err(anyhow::Error::msg)?;

    // Images need neither a cloud nor the right to the monitors' keys.
    let is_plain =
        schedule.select.iter().all(|selector| matches!(selector, Selector::Pool(_) | Selector::Rbd(..)));
    let cloud = if is_plain { None } else { cluster.settings().await?.0.cloud };
    super::selectors::resolve_names(cloud.as_ref(), &mut schedule.select).await?;
    let stores = [(MANUAL.into(), store)].into();

    let schedules = [(MANUAL.into(), schedule)].into();
    let settings = Settings { stores, schedules, cloud, ..Settings::default() };
    let run = Run::new(MANUAL.into(), backup::now(), settings, PACKAGE_FOLDER.into());
    let outcome = cluster.noting_full_pools(Box::pin(run.execute(&cluster))).await?;
    print_outcome(&outcome, output)
}

async fn list(repository: &Repository, text: Option<&str>, as_json: bool) -> anyhow::Result<()> {
    let mut all = repository.backups().await?;
    let has_one_cluster = all.iter().all(|b| b.snapshot.hostname == all[0].snapshot.hostname);
    all.retain(|b| {
        text.is_none_or(|text| {
            b.name().contains(&backup::as_tag(text))
                || [&b.item.to_string(), b.schedule()].iter().any(|own| own.contains(text))
        })
    });

    let bytes = |backup: &Backup| {
        backup.snapshot.tag("bytes").and_then(|bytes| bytes.parse::<u64>().ok()).unwrap_or(0)
    };

    if as_json {
        let describe = |b: &Backup| {
            json!({"id": b.id, "time": b.snapshot.time, "cluster": b.snapshot.hostname, "schedule": b.schedule(),
                "item": b.item.to_string(), "name": b.name(), "bytes": bytes(b)})
        };
        return Ok(say::line(&format!("{:#}", Value::from_iter(all.iter().map(describe))))?);
    }

    let row = |b: &Backup| {
        [
            b.id.short(),
            b.snapshot.time.to_string(),
            b.schedule().into(),
            size(bytes(b)),
            b.item.to_string(),
            b.name().into(),
        ]
    };
    if has_one_cluster {
        return table(["ID", "TIME", "SCHEDULE", "SIZE", "ITEM", "NAME"], all.iter().map(row));
    }

    // A restored copy has the same items as its original.
    let with_cluster = |b: &Backup| {
        let [id, time, schedule, size, item, name] = row(b);
        [id, time, b.snapshot.hostname.clone(), schedule, size, item, name]
    };
    table(["ID", "TIME", "CLUSTER", "SCHEDULE", "SIZE", "ITEM", "NAME"], all.iter().map(with_cluster))
}

pub(super) async fn dump(
    repository: &Repository,
    backup: &str,
    file: Option<&str>,
    to: &mut dyn Write,
) -> anyhow::Result<()> {
    let all = repository.backups().await?;
    let backup = find(repository, &all, backup).await?;
    let work = async {
        let files = repository.files(&backup).await?;
        let Some(file) = file else {
            return table(
                ["FILE", "SIZE"],
                files.nodes.into_values().map(|node| [node.name, size(node.size)]),
            );
        };

        let mut nodes = if file == Manifest::FILE { repository.nodes(&backup).await? } else { files.nodes };
        let node = nodes.get_mut(file).with_context(|| format!("the backup has no file {file:?}"))?;
        if files.manifest.is_disk_snapshot(file) {
            repository.join_parts(node, backup.time()).await?;
        }

        let node = &*node;
        ensure!(node.subtree.is_none(), "{file} is a folder: restore it with --to, or read it with restic");
        let mut chunks = std::pin::pin!(repository.read(node));
        let progress = backup::Progress::new(file, node.content.len());
        while let Some(chunk) = chunks.try_next().await? {
            to.write_all(&chunk)?;
            progress.step();
        }

        Ok(to.flush()?)
    };
    repository.reading(work).await
}

async fn restore(repository: &Repository, cluster: &ClusterArgs, args: Restore) -> anyhow::Result<()> {
    let backup = find(repository, &repository.backups().await?, &args.backup).await?;
    if args.dry_run {
        repository.list_all_packs();
    }
    let dir = &cluster.ceph.dir;
    let cluster = cluster.connect().await?;
    let report = &Report::new(args.output);
    let restorer = Restorer { repository, cluster: &cluster, is_dry_run: args.dry_run, report };
    let work = async {
        if matches!(backup.item.kind, Kind::Bucket | Kind::FileSystem) {
            ensure!(args.disk.is_empty(), "{} has no disks", backup.item);
            return restorer.as_copy(&backup, args.to.as_deref()).await;
        }

        match (&args.new, &args.to) {
            (Some(value), _) => {
                ensure!(args.disk.len() <= 1, "--new takes one disk, or the whole server");
                ensure!(
                    value.is_none() || args.openrc.is_none(),
                    "--new takes one login: give only --openrc"
                );
                let openrc = dir.openrc(value.as_deref().or(args.openrc.as_deref()));

                let options = NewOptions {
                    api: &cloud_client::Openrc::read(&openrc)?.open().await?,
                    device: args.disk.first().map(String::as_str),
                    name: args.new_name.as_deref(),
                    is_stopped: args.stopped,
                    network: args.network.as_deref(),
                };
                restorer.as_new(&backup, &options).await
            }
            (_, Some(to)) => {
                ensure!(args.disk.len() <= 1, "--to takes one disk");
                restorer.as_image(&backup, args.disk.first().map(String::as_str), to).await
            }
            _ => restorer.in_place(&backup, &args.disk).await,
        }
    };
    report.finish(args.dry_run, cluster.noting_full_pools(Box::pin(repository.reading(work))).await)
}

async fn check(cluster: &ClusterArgs, mends: bool, output: Output) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    let api = cloud::log_in(cluster.settings().await?.0.cloud.as_ref()).await?;
    let mut left = 0;
    let mut findings = Vec::new();
    for finding in check::findings(&cluster, &api).await? {
        let mended = if mends { Some(check::mend(&cluster, &api, &finding).await) } else { None };
        let is_mended = matches!(mended, Some(Ok(())));
        left += usize::from(!is_mended);

        let error = mended.as_ref().and_then(|mended| mended.as_ref().err()).map(|e| format!("{e:#}"));
        findings.push(json!({"text": finding.to_string(), "is_mended": is_mended, "error": error}));
        let end =
            mended.map(|mended| mended.map_or_else(|e| format!(": FAILED: {e:#}"), |()| ": done".into()));
        output.line(&format!("{finding}{}", end.unwrap_or_default()))?;
    }

    output.document(&findings)?;
    ensure!(left == 0, "records and pools disagree on {left} things");
    output.line("records and pools agree")
}

/// Refuses the FSID of the command's own cluster, or of its original. It needs no cluster.
async fn check_is_former(cluster: &ClusterArgs, fsid: &str) -> anyhow::Result<()> {
    let Ok(Ok(cluster)) = timeout(CONNECT_TIMEOUT, cluster.connect()).await else { return Ok(()) };

    ensure!(fsid != cluster.fsid(), "{fsid} is this cluster: name its backups by their ids");
    ensure!(
        cluster.living_original().await.is_none_or(|original| original != fsid),
        "this is a restored copy of cluster {fsid}: {}",
        steward_core::pause::ADVICE
    );
    Ok(())
}

async fn forget(
    repository: &Repository,
    backups: &[String],
    cluster: Option<&str>,
    output: Output,
) -> anyhow::Result<()> {
    let all = repository.backups().await?;
    let mut ids =
        Vec::from_iter(all.iter().filter(|b| Some(b.snapshot.hostname.as_str()) == cluster).map(|b| b.id));
    for digits in backups {
        ids.push(repository.find(digits).await?);
    }

    for id in &ids {
        repository.forget(*id).await?;
    }

    output.line(&format!("{} backups are forgotten", ids.len()))?;
    output.document(&json!({"forgotten": ids}))
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { command, store, cluster }: Args) -> anyhow::Result<()> {
    let open = || store.open(&cluster);
    match command {
        Command::Store(command) => stores(command, &store, &cluster).await,
        Command::Create { select, output } => {
            create(select, store.settings(&cluster).await?, &cluster, output).await
        }
        Command::List { text, json } => list(&open().await?, text.as_deref(), json).await,
        Command::Restore(args) => restore(&open().await?, &cluster, args).await,
        Command::UndoRestore { image, id, in_cluster, output } => {
            let (pool, image) = image.rsplit_once('/').context("write POOL/IMAGE")?;
            let disk = Location { cluster: in_cluster.as_deref(), pool, image };
            let report = Report::new(output);
            report.finish(false, undo::undo(&cluster.connect().await?, disk, &id, &report).await)
        }
        Command::RestoreAll { backup, dry_run, output } => {
            let repository = open().await?;
            let report = Report::new(output);
            let wanted = Everything::of(backup.as_deref(), DeployedEntries::Restore);
            let records = wanted.restore(&repository, &cluster, dry_run, &report).await;

            let state = if dry_run { "nothing was changed" } else { "the disks are restored" };
            let result = records.and_then(|records| {
                if !is_whole_cloud(&records) {
                    return report.say(if dry_run { state } else { "the storage is restored" });
                }

                let id = records.id.short();
                report.say(&format!("{state}. `loligo backup dump {id} {CLOUD_FILE}` gives the records"))
            });
            report.finish(dry_run, result.and_then(|()| report.repeat_omissions()))
        }
        Command::Dump { backup, file } => {
            ensure!(file.is_none() || !stdout().is_terminal(), "send its bytes to a file or a pipe");
            dump(&open().await?, &backup, file.as_deref(), &mut stdout()).await
        }
        Command::Files(command) => {
            let repository = open().await?;
            let backup = find(&repository, &repository.backups().await?, command.backup()).await?;
            command.run(repository, &backup).await
        }
        Command::Check { mend, output } => check(&cluster, mend, output).await,
        Command::Verify(output) => {
            let (outcome, lines) = jobs::verify(&open().await?).await?;
            if store.url.is_none() {
                let url = store.settings(&cluster).await?.url;
                crate::verification::record(&cluster.connect().await?, &url, outcome.is_ok).await;
            }

            lines.iter().try_for_each(|line| output.line(line))?;
            output
                .document(&json!({"is_ok": outcome.is_ok, "summary": outcome.summary, "findings": lines}))?;
            ensure!(outcome.is_ok, "{}", outcome.summary);
            output.line(&outcome.summary)
        }
        Command::Forget { backups, of_cluster, output } => {
            if let Some(fsid) = &of_cluster {
                check_is_former(&cluster, fsid).await?;
            }
            forget(&open().await?, &backups, of_cluster.as_deref(), output).await
        }
        Command::Prune(output) => print_outcome(&jobs::prune(&open().await?).await?, output),
        Command::Unlock { all, output } => super::stores::unlock(&open().await?, all, output).await,
    }
}
