//! `loligo cloud`: OpenStack's services over HTTP, from a folder of its own. No database, queue or cache
//! server beside it.
//!
//! Ring 4. `cloud-core` has the logic; this is its shell: the folder and its first start (`bootstrap`),
//! threads for passwords (`passwords`), the Ceph clusters below (`ceph`, `rados_thread`, `health`) with the
//! disks in them (`disks`), the settings that name them (`backends`), the records' jobs for them
//! (`job_runner`, `sweeper`), files on their way there (`flows`, `downloads`, `inspection`), and the loop
//! that holds it together (`run`).
//!
//! For several members: the sessions among them (`peers`), the address that moves (`shared_address`), the
//! blocklisting of former leaders (`fencing`) and of former clouds (`ownership`), and the operator's commands
//! (`cli`, `admin`, `backup`).

mod admin;
mod admin_credential;
mod admin_reset;
mod audit;
mod backend_cli;
mod backends;
mod backup;
mod backup_relay;
mod bootstrap;
mod ceph;
mod certificates;
mod cli;
mod clusters;
mod dashboard;
mod designate;
mod directory;
mod disks;
mod downloads;
mod fencing;
mod flows;
mod folder;
mod front;
mod health;
mod host_probe;
mod host_settings;
mod hosts;
mod inspection;
mod invitations;
mod job_runner;
pub mod join_file;
pub mod keystone_hashes;
mod large_bodies;
mod openid;
mod operator_login;
mod own_addresses;
mod ownership;
mod passwords;
mod pci;
mod peers;
mod rados_thread;
mod random;
mod rebalance;
mod requests;
mod run;
pub mod saved_site;
mod secret;
mod shared_address;
mod shell;
mod sweeper;
mod transfers;

use anyhow::{Context, bail, ensure};
pub use cli::{Args, main};
pub use cloud_core::service::routes;
use runtime::Program;
use std::net::SocketAddr;
use std::path::PathBuf;

const PROGRAM: Program = Program {
    kind: "cloud",
    usage: "Without a command, it runs a member of the cloud as a daemon:
usage: loligo cloud --dir DIR [--listen ADDRESS:PORT] [--tls] [-f|-d]
  --dir DIR          folder of the cloud. The first start makes a new cloud in it, and writes
                     DIR/openrc and DIR/clouds.yaml, with which clients log in as its administrator
  --listen ADDR      where its services are reached (a member's recorded address, else 127.0.0.1:5000)
  --tls              a new cloud speaks only TLS, with a CA of its own; `loligo tls` switches an old one
  --ceph-conf FILE   the Ceph cluster that keeps images, volumes and disks; loligo's or stock's
  -f                 stay in the foreground, -d also log to stderr
  DIR/cloud.conf     may have options with stock's names: Keystone's, Glance's, Cinder's and Nova's",
};

/// The cloud's own flags.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CloudFlags {
    dir: PathBuf,
    listen: Option<SocketAddr>,
    ceph_conf: Option<PathBuf>,
    tls: bool,
}

/// Takes the cloud's own flags out of all.
fn split(args: Vec<String>) -> anyhow::Result<(CloudFlags, Vec<String>)> {
    let mut dir = None;
    let mut listen = None;
    let mut rest = Vec::new();

    let mut ceph_conf = None;
    let mut tls = false;
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let (name, glued) = match arg.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (arg.clone(), None),
        };
        let mut value =
            || glued.clone().or_else(|| args.next()).with_context(|| format!("{name} needs a value"));
        match name.as_str() {
            "--dir" => dir = Some(PathBuf::from(value()?)),
            "--listen" => listen = Some(value()?),
            "--ceph-conf" => ceph_conf = Some(PathBuf::from(value()?)),
            "--tls" if glued.is_none() => tls = true,
            _ => rest.push(arg),
        }
    }

    let Some(dir) = dir else { bail!("--dir is missing\n{}", PROGRAM.usage) };
    let parse =
        |text: String| text.parse().with_context(|| format!("--listen {text}: not an address with a port"));
    let listen = listen.map(parse).transpose()?;
    Ok((CloudFlags { dir, listen, ceph_conf, tls }, rest))
}

/// True if these arguments of `loligo cloud` start the daemon, which has a parser of its own. Only `--dir`
/// and a request for help may stand before a subcommand.
pub fn is_daemon(args: &[String]) -> bool {
    let rest = match args {
        [flag, _, rest @ ..] if flag == "--dir" => rest,
        [flag, rest @ ..] if flag.starts_with("--dir=") => rest,
        _ => args,
    };

    match rest.first().map(String::as_str) {
        None => !args.is_empty(),
        Some("-h" | "--help") => false,
        Some(word) => word.starts_with('-'),
    }
}

/// Runs the daemon, with the arguments behind `loligo cloud`. The program brings the way to S3's store, so
/// that this crate need not wait for the gateway's to compile.
pub fn serve(args: Vec<String>, open_s3: web_ops::manage::OpenS3) -> anyhow::Result<()> {
    if args.iter().any(|a| a == "-h" || a == "--help") {
        println!("{}", PROGRAM.usage);
        return Ok(());
    }

    let (mut own, rest) = split(args)?;
    let inner = folder::member_folder(own.dir.clone());
    ensure!(
        inner == own.dir,
        "{} is a folder of `loligo up`: its cloud is in {}",
        own.dir.display(),
        inner.display()
    );

    std::fs::create_dir_all(&own.dir).with_context(|| own.dir.display().to_string())?;
    own.dir = own.dir.canonicalize()?;

    let file = |name: &str| own.dir.join(name).display().to_string();
    let member = folder::MemberFile::load(&own.dir)?;
    let flags = [
        "-i".to_owned(),
        member.name.clone(),
        // (Else each image that is opened would be logged.)
        "--debug-rbd=0".to_owned(),
        format!("--log-file={}", file("cloud.log")),
        format!("--pid-file={}", file("cloud.pid")),
        format!("--admin-socket={}", file(admin::SOCKET)),
    ];

    let Some(start) = PROGRAM.start(flags.into_iter().chain(rest).collect())? else { return Ok(()) };
    runtime::daemon::abort_on_panic();
    start
        .run(|daemon| run::serve(own, member, daemon, open_s3))
        .map_err(raft_group::store::restart_if_damaged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clouds_own_flags_are_taken_out_and_the_others_left() {
        let args = |line: &str| line.split(' ').map(str::to_owned).collect();
        let (own, rest) = split(args("--dir /d -f --listen=0.0.0.0:80 --debug-cloud 5")).unwrap();
        assert_eq!((own.dir, own.listen), ("/d".into(), "0.0.0.0:80".parse().ok()));
        assert_eq!(rest, ["-f", "--debug-cloud", "5"]);
        assert!(split(args("-f")).is_err() && split(args("--dir")).is_err());
        assert!(split(args("--dir /d --listen here")).is_err());
    }

    #[test]
    fn flags_without_a_subcommand_start_the_daemon() {
        let is = |line: &str| is_daemon(&Vec::from_iter(line.split_whitespace().map(str::to_owned)));
        for line in ["--dir /d", "--dir=/d", "--dir member", "-f --dir /d", "--dir /d --debug-cloud 5"] {
            assert!(is(line), "{line}");
        }
        for line in ["", "frob", "--help", "--dir /d -h", "--dir /d member list", "member list --dir /d"] {
            assert!(!is(line), "{line}");
        }
    }
}
