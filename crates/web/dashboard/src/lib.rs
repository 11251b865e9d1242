//! `loligo dashboard`: the web page of a cluster without a cloud.
//!
//! Ring 4. It is a process of its own, so that no monitor parses HTTP or gets heavier, and it holds no key
//! but those of the users who are logged in. Beyond loopback it speaks only TLS.

mod certificate;
mod logins;
mod object_store;
mod site;

pub use object_store::open_s3;

use anyhow::{Context, ensure};
use http::{Handler, Limits, Server};
use http_core::Request;
use logins::Logins;
use runtime::Service;
use site::{Shared, StorageSite};
use std::fs::{self, DirBuilder};
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, interval, interval_at};
use web::{Frame, ROOT};

const CONNECTIONS_MAX: usize = 768;
/// Between two checks for sessions and daemons that have ended.
const TICK: Duration = Duration::from_secs(1);

/// The command line.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Folder for its certificates, and for the file `url`
    #[arg(long)]
    dir: PathBuf,
    /// The cluster's ceph.conf [default: the usual places]
    #[arg(long, short)]
    conf: Option<String>,
    /// Address and port; with any address but loopback it speaks TLS
    #[arg(long, default_value = "127.0.0.1:8443")]
    listen: SocketAddr,
    /// Serve the certificate from ACME that this host's steward keeps in this file; implies TLS
    #[arg(long, value_name = "FILE")]
    acme_certificate: Option<PathBuf>,
    /// End when no pid file in this folder names a process that runs
    #[arg(long, value_name = "DIR")]
    end_with: Option<PathBuf>,
    /// Log into this file, and reopen it at SIGHUP [default: stderr]
    #[arg(long, value_name = "FILE")]
    log_file: Option<String>,
    /// Write the process id into this file
    #[arg(long, value_name = "FILE")]
    pid_file: Option<PathBuf>,
}

/// True if a pid file in the folder names another process that has not ended.
fn has_daemons(folder: &Path) -> bool {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let pid_files = files.filter(|path| path.extension().is_some_and(|extension| extension == "pid"));
    let pids = pid_files.filter_map(|path| fs::read_to_string(path).ok()?.trim().parse::<u32>().ok());
    let others = pids.filter(|pid| *pid != std::process::id());
    others.filter_map(runtime::ProcessId::of).any(|process| process.state() == runtime::ProcessState::Running)
}

/// Serves until it is stopped. It stores nothing that a kill could spoil.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: Args) -> anyhow::Result<()> {
    let Args { dir, conf, listen, acme_certificate, end_with, log_file, pid_file } = args;
    ensure!(!listen.ip().is_unspecified(), "--listen {listen}: name one address, for the certificate");
    let logins = Logins::new(conf)?;
    let logging = rados::Conf::new("client.dashboard", "ceph")?;
    logging.set("log_file", "")?;
    let mut service = Service::start(&logging.config(), log_file.as_deref(), pid_file.as_deref())?;
    DirBuilder::new().recursive(true).mode(0o700).create(&dir).with_context(|| dir.display().to_string())?;
    let acceptor = tls::Acceptor::default();
    let acme = acme_certificate.as_deref();
    let mut acme_modified = certificate::modified(acme);
    let refresh = || certificate::refresh(&acceptor, &dir, listen.ip(), acme);
    let has_tls = !listen.ip().is_loopback() || acme.is_some();
    if has_tls {
        refresh()?;
    }

    let site = StorageSite::new(logins);
    let frame = Frame::new(Shared(site.clone()), "loligo-storage");
    let handler: Handler =
        Rc::new(move |request: Request, file| Box::pin(frame.clone().serve(request, file)));
    let limits =
        Limits { connections: CONNECTIONS_MAX, more_headers: web::browser_headers, ..Limits::default() };
    let server = Server::listen(listen, "", limits, web::is_upload, handler, &acceptor).await;
    let server = server.with_context(|| format!("cannot listen at {listen}"))?;
    let url = format!("http{}://{}{ROOT}", if has_tls { "s" } else { "" }, server.addr());
    fs::write(dir.join("url"), format!("{url}\n"))
        .with_context(|| format!("cannot write into {}", dir.display()))?;
    tracing::info!("the web page is at {url}");

    let day = Duration::from_secs(tls::authority::RENEW_AFTER.unsigned_abs());
    let mut renewal = interval_at(Instant::now() + day, day);
    let mut tick = interval(TICK);
    loop {
        tokio::select! {
            () = service.stopped() => return Ok(()),
            _ = tick.tick() => {
                site.expire();
                if end_with.as_deref().is_some_and(|folder| !has_daemons(folder)) {
                    return Ok(());
                }

                let modified = certificate::modified(acme);
                if modified != acme_modified {
                    acme_modified = modified;
                    renewal.reset_immediately();
                }
            }
            _ = renewal.tick(), if has_tls => {
                if let Err(e) = refresh() {
                    tracing::error!("TLS: {e:#}");
                }
            }
        }
    }
}
