//! The daemon's lifecycle: start order, the loop, the end.

use crate::admin::Admin;
use crate::audit::AuditLog;
use crate::ceph::Ceph;
use crate::certificates::Certificates;
use crate::fencing::Fencing;
use crate::folder::{self, MemberFile};
use crate::job_runner::JobRunner;
use crate::ownership::Ownership;
use crate::passwords::Workers;
use crate::peers::Peers;
use crate::requests::{Requests, unavailable};
use crate::shell::Shell;
use crate::{CloudFlags, backends, bootstrap, dashboard, front, health, large_bodies, shared_address};
use anyhow::{Context, ensure};
use cloud_core::image::takes_bytes;
use cloud_core::members::MemberId;
use cloud_core::{Cloud, CloudEvent};
use http::{Handler, Limits, Server};
use raft_group::{RaftGroup, quorum_config, store};
use replica::{Machine, MemberConfig, Stored};
use runtime::common::ConfigObserver;
use runtime::daemon::DaemonSignal;
use runtime::{Daemon, PerfCounters, System};
use std::cell::{OnceCell, RefCell};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use types::{AddrVec, Fsid};
use web_ops::manage::OpenS3;

const DEFAULT_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5000);

/// How often the machine looks at the time.
const TICK: Duration = Duration::from_secs(5);

/// How often the listeners look for new settings of TLS.
const TLS_POLL: Duration = Duration::from_millis(500);

/// A member that is told to stop goes on answering its connected clients for so long at most.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A member that starts waits so long at most to learn whether it is superseded.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Serves until it is told to stop. An error is a failed start or a failed store.
pub async fn serve(
    own: CloudFlags,
    member: MemberFile,
    mut daemon: Daemon,
    open_s3: OpenS3,
) -> anyhow::Result<()> {
    store::check_level(&own.dir, Cloud::NEWEST_LEVEL)?;
    folder::check_not_superseded(&own.dir)?;
    folder::check_not_unfinished(&own.dir)?;
    let rejoin = "add it anew, with an empty folder (docs/cloud/high-availability.md)";
    let has_lost_store = !member.members.is_empty() && !folder::has_store(&own.dir);
    ensure!(!has_lost_store, "member {} has no store: remove it, and {rejoin}", member.name);
    let (options, storage) = bootstrap::options(&own.dir)?;
    folder::allow_first_start(&own.dir)?;
    let secret = bootstrap::secret(&own.dir)?;
    // The port comes first: the clients' files name it.
    let shell: Rc<OnceCell<Weak<Shell>>> = Rc::default();
    let log_file = daemon.process.config.borrow().str("log_file").to_owned();
    let audit = Rc::new(AuditLog::open(&own.dir, Path::new(&log_file))?);
    runtime::spawn_local(audit.clone().keep_synced());
    let handler: Handler = {
        let shell = shell.clone();
        let audit = audit.clone();
        Rc::new(move |request, file| {
            let shell = shell.get().and_then(Weak::upgrade);
            let audit = audit.clone();
            Box::pin(async move {
                match shell {
                    Some(shell) => front::serve(shell, audit, request, file).await,
                    None => unavailable("The cloud is starting or stopping.").into(),
                }
            })
        })
    };
    let page = dashboard::new(handler.clone(), shell.clone(), open_s3);
    let handler = dashboard::beside(page.clone(), handler);
    let refusal = cloud_core::service::refusal;
    let more_headers = web::browser_headers;
    let limits = Limits { is_agents, refusal, more_headers, ..Limits::default() };
    let is_file = |r: &_| takes_bytes(r) || web::is_upload(r) || large_bodies::applies_to(r);
    let tls = tls::Acceptor::default();
    let serve = |listener| Server::serve(listener, "identity", limits, is_file, handler.clone(), &tls);
    let at = own.listen.or(member.own().map(|m| m.api)).unwrap_or(DEFAULT_LISTEN);
    let server = serve(TcpListener::bind(at).await.with_context(|| format!("cannot listen at {at}"))?)?;
    let at = server.addr();
    let url = bootstrap::url(server.addr());
    bootstrap::begin(&own.dir, &secret, &options, &url, own.tls)?;
    folder::end_first_start(&own.dir)?;

    // With fewer members, the others could not admit a blank store.
    let blank = || Ok(if member.members.len() >= 3 { Some(Stored::new()) } else { None });
    let db = store::open_or_replace(&own.dir, &member.name, folder::new_node(), Cloud::NEWEST_LEVEL, blank)?;
    let opened = store::read_all(&db)?;
    ensure!(!opened.is_retired, "member {} was removed from the cloud: {rejoin}", member.name);
    let mut key = [0; 32];
    System::random(&mut key);
    let id = MemberId { name: member.name.clone(), node: quorum::meta_id(&opened.loaded.meta)?.0 };
    let is_blank = opened.keys.is_empty();
    let machine = Cloud::load(opened.keys, id, &secret, options, key);
    let switch = "--tls is for a new cloud. Start this one without it; `loligo tls enable` switches it";
    ensure!(!own.tls || is_blank || machine.state().tls().is_some(), switch);
    let config = MemberConfig {
        name: member.name.clone(),
        cluster: Fsid::default(),
        addrs: AddrVec::default(),
        may_found: opened.may_bootstrap,
        quorum: quorum_config(System::random_u64()),
    };
    let raft_group = Rc::new(RaftGroup::new(config, machine, db, &opened.loaded)?);
    let (done, mut results) = mpsc::unbounded_channel();
    let (finished, mut outcomes) = mpsc::unbounded_channel();
    let requests = Rc::new(Requests::new(raft_group.clone()));
    let ceph_conf = own.ceph_conf.or_else(|| storage.own_ceph_conf());
    let ceph = Rc::new(Ceph::new(own.dir.clone(), ceph_conf, requests.clone())?);
    let ownership = Rc::new(Ownership::new(ceph.clone(), requests.clone(), secret.first()));
    let job_runner =
        JobRunner::new(Fencing::new(ownership.clone(), requests.clone()), requests.clone(), finished);
    let certificates = Certificates::new(tls.clone(), own.dir.clone(), at.ip());
    let this = Rc::new(Shell::new(
        own.dir.clone(),
        requests.clone(),
        Workers::start(&done)?,
        job_runner,
        ownership.clone(),
        certificates,
        audit.clone(),
    ));
    let host: Weak<Shell> = Rc::downgrade(&this);
    raft_group.set_host(host.clone());
    let peers = Rc::new(Peers::start(own.dir.clone(), member, &secret, raft_group.clone())?);
    let mut membership = this.membership.subscribe();
    follow(&own.dir, at, &peers, &this)?;
    raft_group.start();
    let mut quorum = std::pin::pin!(raft_group.run());
    let mut health = std::pin::pin!(health::watch(ceph.clone(), requests.clone()));
    let mut superseded =
        std::pin::pin!(async { folder::mark_superseded(&own.dir, &ownership.watch().await) });
    let prepare = async {
        drop(tokio::time::timeout(FIRST_CHECK_TIMEOUT, ownership.checked()).await);
        // No request may put something where the file no longer wants it.
        backends::apply_cloud_conf(&ceph, &requests, storage).await
    };
    tokio::select! {
        biased;
        why = &mut superseded => return Err(why),
        applied = prepare => applied.with_context(|| own.dir.join(folder::OPTIONS).display().to_string())?,
        why = &mut quorum => return Err(why),
        never = &mut health => match never {},
    }
    let _ = shell.set(host);

    let process = daemon.process.clone();
    process.register_common(Rc::new(PerfCounters::new), ConfigObserver::of_table());
    let admin = Admin { dir: own.dir.clone(), listen: at, shell: this.clone(), peers: peers.clone() };
    let _operations = admin.register(&process.admin);
    let mut open = daemon.open()?;
    tracing::info!(
        "the cloud is at {}",
        if tls.ca().is_some() { url.replacen("http", "https", 1) } else { url }
    );
    let mut tls_poll = tokio::time::interval(TLS_POLL);
    tls_poll.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut leader = std::pin::pin!(this.watch_leader());
    let shared_server = RefCell::new(Weak::new());
    let mut shared = Box::pin(shared_address::hold(&this, at, |listener| {
        serve(listener).map(Rc::new).inspect(|server| drop(shared_server.replace(Rc::downgrade(server))))
    }));
    let mut secrets = std::pin::pin!(crate::secret::follow(&this, &peers, secret));
    let mut directories = Box::pin(this.directories.clone().watch());
    let mut is_stopping = false;
    let mut drained = Box::pin(async {
        page.close();
        let shared = shared_server.borrow().upgrade();
        drain(&server, shared.as_deref()).await;
    });
    let result = loop {
        tokio::select! {
            why = &mut quorum => break Err(why),
            why = &mut superseded => break Err(why),
            _ = tick.tick() => this.tick(),
            () = tokio::time::sleep_until(this.timer_at()) => this.timer(),
            _ = tls_poll.tick() => this.refresh_tls(),
            never = &mut health => match never {},
            never = &mut secrets => match never {},
            never = &mut directories => match never {},
            () = &mut leader => {}
            () = &mut shared => {}
            () = &mut drained, if is_stopping => break Ok(()),
            Ok(()) = membership.changed() => {
                if let Err(e) = follow(&own.dir, at, &peers, &this) {
                    tracing::error!("{e:#}");
                }
            }
            Some((number, done)) = results.recv() => requests.event(CloudEvent::Done(number, done)),
            Some((number, outcome)) = outcomes.recv() => requests.event(CloudEvent::JobDone(number, outcome)),
            signal = open.signals.next() => match signal {
                DaemonSignal::Stop => is_stopping = true,
                DaemonSignal::Reopen => {
                    process.log.reopen();
                    audit.reopen();
                }
            },
        }
    };
    drop((drained, shared));
    drop(server);
    raft_group.close();
    tracing::info!("the cloud stops");
    result
}

/// Lets the clients at both addresses finish, so that a restart fails none of their requests.
async fn drain(own: &Server, shared: Option<&Server>) {
    let shared = async {
        if let Some(server) = shared {
            server.drain().await;
        }
    };

    if tokio::time::timeout(DRAIN_TIMEOUT, async { tokio::join!(own.drain(), shared) }).await.is_err() {
        tracing::warn!("requests that are still open after {DRAIN_TIMEOUT:?} are broken off");
    }
}

/// True for a request that needs an agent's secret.
fn is_agents(request: &http_core::Request) -> bool {
    let rest = request.path.strip_prefix("/compute/agents/");
    rest.and_then(|rest| rest.split_once('/')).is_some_and(|(_, route)| route != "ca-proof")
}

/// The certificate, sessions with other members, and the clients' files follow the members' records.
fn follow(dir: &Path, listen: SocketAddr, peers: &Peers, shell: &Shell) -> anyhow::Result<()> {
    let membership = shell.membership.borrow().clone();
    shell.refresh_tls();
    peers.follow(&membership.members)?;
    bootstrap::follow(dir, &bootstrap::url(membership.shared_address.unwrap_or(listen)))
}
