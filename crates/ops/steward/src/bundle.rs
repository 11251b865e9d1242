//! `loligo support-bundle`: this host's logs and the cluster's state in one archive, without secrets.
//!
//! It takes only what is listed here, and no file that holds a key. As a second guard, whatever looks like a
//! secret, or is one that the cluster knows, is blanked in each line.

use crate::ClusterArgs;
use crate::cloud::items;
use anyhow::{Context, ensure};
use cmdline::Output;
use regex_lite::Regex;
use runtime::output::{OutputFile, PRIVATE};
use runtime::say;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use steward_core::Settings;

const BLANK: &str = "[secret]";
/// Of each log, from its end.
const LOG_BYTES_MAX: u64 = 8 << 20;
/// A shorter secret would blank harmless words.
const SECRET_BYTES_MIN: usize = 6;
/// The first two match whole: cephx keys, and the cloud's tokens. The others keep their first group. A value
/// ends with its line in a file of options, with its quotes if it has any, and else with its word.
const PATTERN: &str = r#"(?x) AQ[A-Za-z0-9+/]{36}== | gAAAA[A-Za-z0-9_=-]{40,}
    | (?i)^(\s*\w*(?:password|passwd|secret|token|passphrase|_key)\w*\s*=\s*)\S.*
    | (?i)((?:password|passwd|secret|token|signature|passphrase|[\ _"]key)\w*\\?"?\ ?[:=]\ ?)
      (?: (")(?:[^"\\\n]|\\.)+ | (\\")(?:[^"\\\n]|\\[^"])+ | (')[^'\n]+ | [^\s"'\\,&]+ )
    | (://[^/\s:]+:)[^/\s@]+@"#;
const COMMANDS: [&str; 16] = [
    "status",
    "health detail",
    "versions",
    "format-level status",
    "df",
    "osd df",
    "osd tree",
    "osd dump",
    "osd crush dump",
    "osd metadata",
    "pg dump",
    "quorum_status",
    "fs dump",
    "config dump",
    "device ls",
    "crash ls",
];
const PROGRAMS: [(&str, &str); 8] = [
    ("uname", "uname -a"),
    ("addresses", "ip address"),
    ("disks", "lsblk -o NAME,SIZE,TYPE,MOUNTPOINT,MODEL,SERIAL"),
    ("space", "df -hl"),
    ("memory", "free -m"),
    ("units", "systemctl list-units --all --no-pager ceph* loligo*"),
    ("journal", "journalctl -q -n20000 -oshort-iso -u ceph* -u loligo* -u libvirtd"),
    ("kernel", "journalctl -q -n5000 -oshort-iso -k"),
];

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    /// The archive to write
    #[arg(default_value = "loligo-support.tar.gz")]
    file: PathBuf,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Blanks the secrets in a text.
pub struct Redactor {
    pattern: Regex,
    /// Values that are secret wherever they stand.
    pub known: BTreeSet<String>,
}

impl Default for Redactor {
    fn default() -> Redactor {
        Redactor { pattern: Regex::new(PATTERN).expect("a valid pattern"), known: BTreeSet::new() }
    }
}

impl Redactor {
    fn learn(&mut self, settings: Settings) {
        let targets =
            settings.notify.into_values().flat_map(|target| [target.password, target.token, target.webhook]);
        let stores = settings.stores.into_values().flat_map(|store| [Some(store.key), store.secret_key]);
        let cloud = settings.cloud.into_iter().flat_map(|link| [link.secret, link.records_key]);
        self.known.extend(targets.chain(stores).flatten().chain(cloud));
    }

    pub fn redact(&self, text: &str) -> String {
        const MARKS: [&str; 8] = ["aq", "gaaaa", "pass", "secret", "token", "signature", "key", "://"];
        let known = self.known.iter().filter(|secret| secret.len() >= SECRET_BYTES_MIN);
        let text = known.fold(text.to_owned(), |text, secret| text.replace(secret, BLANK));

        // The pattern is slow, and most lines need none of it.
        let line = |line: &str| match MARKS.iter().any(|mark| line.to_lowercase().contains(mark)) {
            true => self.pattern.replace_all(line, format!("$1$2$3$4$5${{6}}{BLANK}")).into_owned(),
            false => line.to_owned(),
        };
        text.split_inclusive('\n').map(line).collect()
    }
}

/// Each file's name and text.
type Files = Vec<(String, String)>;

async fn of_cluster(cluster: &ClusterArgs, redactor: &mut Redactor, files: &mut Files) -> anyhow::Result<()> {
    let cluster = cluster.connect().await?;
    for name in COMMANDS {
        let command = if name == "health detail" {
            json!({"prefix": "health", "detail": "detail"})
        } else {
            json!({"prefix": name})
        };

        let mut output = cluster.json(command).await.unwrap_or_else(|e| format!("{e:#}").into());
        for option in output.as_array_mut().into_iter().flatten().filter(|_| name == "config dump") {
            if option["name"].as_str().is_some_and(types::options::is_secret) {
                redactor.known.extend(
                    std::mem::replace(&mut option["value"], BLANK.into()).as_str().map(str::to_owned),
                );
            }
        }

        files.push((format!("ceph/{}.json", name.replace(' ', "-")), format!("{output:#}\n")));
    }

    let log = cluster.json(json!({"prefix": "log last", "num": 10_000})).await.unwrap_or_default();
    let line = |entry: &Value| format!("{} {} {}\n", entry["stamp"], entry["name"], entry["message"]);
    files.push(("ceph/cluster.log".into(), items(&log).iter().map(line).collect()));

    let (settings, state) = cluster.settings().await?;
    let steward = json!({"schedules": settings.schedules, "gateways": settings.gateways, "state": state});
    files.push(("steward.json".into(), format!("{steward:#}\n")));
    redactor.learn(settings);
    Ok(())
}

fn tail(path: &Path) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    let start = file.metadata()?.len().saturating_sub(LOG_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    file.take(LOG_BYTES_MAX).read_to_end(&mut bytes)?;

    // A line that is cut could lack the word that marks its secret.
    let first = if start == 0 {
        0
    } else {
        bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |at| at + 1)
    };
    Ok(String::from_utf8_lossy(&bytes[first..]).into_owned())
}

/// The logs and the configuration.
fn local_files(dir: Option<&Path>) -> Vec<PathBuf> {
    // The hosts of deploy's working folder keep their logs where the package does.
    let (folders, options): (Vec<PathBuf>, Vec<PathBuf>) = match dir.filter(|dir| dir.join("log").is_dir()) {
        Some(dir) => (vec![dir.join("log")], vec![dir.join("ceph.conf"), dir.join("cloud/cloud.conf")]),
        None => (
            vec!["/var/log/ceph".into(), "/var/log/loligo".into()],
            vec!["/etc/ceph/ceph.conf".into(), "/var/lib/loligo/cloud/cloud.conf".into()],
        ),
    };

    // A daemon's user could make a link to a file of root's.
    let entries = folders.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    let logs = entries.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    logs.chain(options).filter(|path| path.symlink_metadata().is_ok_and(|file| file.is_file())).collect()
}

pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { file, output, cluster }: Args) -> anyhow::Result<()> {
    let progress = say::Progress::start();
    let mut redactor = Redactor::default();
    let mut files = Files::new();
    if let Err(e) = of_cluster(&cluster, &mut redactor, &mut files).await {
        say::aside(&format!("the bundle lacks the cluster's state: {e:#}"));
    }

    progress.step("the cluster is asked");
    files.push(("version".into(), format!("{}\n", env!("CARGO_PKG_VERSION"))));
    for (name, line) in PROGRAMS {
        let mut words = line.split(' ');
        let output = Command::new(words.next().unwrap_or_default()).args(words).output();
        files
            .extend(output.map(|output| {
                (format!("host/{name}"), String::from_utf8_lossy(&output.stdout).into_owned())
            }));
    }

    let work = tempfile::tempdir()?;
    let root = format!("loligo-support-{}", runtime::short_host());
    let write = |name: &str, text: &str| {
        let path = work.path().join(&root).join(name);
        fs::create_dir_all(path.parent().unwrap_or(&path))
            .and_then(|()| fs::write(&path, redactor.redact(text)))
    };

    files.iter().try_for_each(|(name, text)| write(name, text))?;
    for path in local_files(cluster.ceph.folder().as_deref()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        write(
            &format!("files/{name}"),
            &tail(&path).unwrap_or_else(|e| format!("it cannot be read: {e}\n")),
        )?;
    }

    progress.step("the logs are read");
    let archive = OutputFile::create_new(&file, PRIVATE);
    let archive = archive.with_context(|| format!("cannot create {}", file.display()))?;
    let packed = Command::new("tar")
        .arg("-czC")
        .arg(work.path())
        .arg(&root)
        .stdout(archive.file().try_clone()?)
        .status()
        .context("cannot run tar")?;

    ensure!(packed.success(), "tar has failed");
    archive.finish().with_context(|| format!("cannot write {}", file.display()))?;

    let file = file.display().to_string();
    output.line(&format!("{file} is written. It has names and addresses: read it before you send it"))?;
    output.document(&json!({"file": file}))
}
