//! [`VolumeWorker`]: the thread that carries out commands about volumes, and runs their clones and purges.

use crate::nfs::NfsCommands;
use crate::worker;
use command::{Answer, CommandRequest, fail};
use fs_client::Session;
use fs_mount::FsMount;
use fs_volumes::{CloneEvent, Settings, Volume, pools};
use messages::MFsMap;
use mgr_core::volumes::{Report, VolumeRequest};
use rados::{Conf, Errno, FsEvent, Host, Local, Rados};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior};
use types::fsmap::FsMap;

/// A worker without work for so long ends, and so do its sessions.
const IDLE: Duration = Duration::from_secs(30);
/// How long a command waits for an active MDS.
const MDS_TIMEOUT: Duration = Duration::from_secs(120);
/// How long an MDS has to confirm the end of a session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The worker for volumes. Dropping it ends the thread.
pub struct VolumeWorker {
    requests: mpsc::UnboundedSender<Box<VolumeRequest>>,
    _ends: oneshot::Sender<()>,
}

impl VolumeWorker {
    /// Starts one with its first request. It will log in as `conf` says.
    pub fn start(
        conf: Conf,
        first: Box<VolumeRequest>,
        reports: mpsc::UnboundedSender<worker::Report>,
    ) -> io::Result<Self> {
        let (requests, to_do) = mpsc::unbounded_channel();
        let (ends, ended) = oneshot::channel();
        requests.send(first).expect("the receiver is here");

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let main = move || {
            tokio::task::LocalSet::new().block_on(&runtime, run(conf, to_do, ended, Reports(reports)))
        };
        std::thread::Builder::new().name("mgr-volumes".into()).spawn(main)?;
        Ok(VolumeWorker { requests, _ends: ends })
    }

    /// Gives it a request. It comes back when the worker has ended.
    pub fn submit(&self, request: Box<VolumeRequest>) -> Result<(), Box<VolumeRequest>> {
        self.requests.send(request).map_err(|e| e.0)
    }
}

#[derive(Clone)]
struct Reports(mpsc::UnboundedSender<worker::Report>);

impl Reports {
    fn send(&self, report: Report) {
        // (Without a listener this thread ends soon.)
        let _ = self.0.send(worker::Report::Volumes(report));
    }
}

async fn run(
    conf: Conf,
    mut requests: mpsc::UnboundedReceiver<Box<VolumeRequest>>,
    mut ended: oneshot::Receiver<()>,
    reports: Reports,
) {
    let connected = tokio::select! {
        connected = Local::connect_for_files(&conf) => connected,
        _ = &mut ended => return,
    };

    let refuse_rest = |requests: &mut mpsc::UnboundedReceiver<Box<VolumeRequest>>, errno, why: &str| {
        tracing::warn!("{why}");
        requests.close();
        std::iter::from_fn(|| requests.try_recv().ok())
            .for_each(|request| reports.send(request.refuse(errno, why)));
        reports.send(Report::Failed);
    };

    let (rados, events) = match connected {
        Ok(connected) => connected,
        Err(e) => {
            let why = format!("the manager's worker cannot log in as {}: {e}", conf.name);
            return refuse_rest(&mut requests, e.errno(), &why);
        }
    };
    reports.send(Report::At(rados.addrs()));

    let user = conf.name.id.clone();
    let reports_of_worker = reports.clone();
    let mut worker = Mounts {
        rados,
        user,
        events,
        reports: reports_of_worker,
        fsmap: None,
        volumes: BTreeMap::new(),
        commands: Rc::default(),
        nfs: Rc::new(NfsCommands::new(conf)),
    };

    let is_blocklisted = tokio::select! {
        is_blocklisted = worker.serve(&mut requests) => is_blocklisted,
        _ = &mut ended => false,
    };
    if is_blocklisted {
        let why = "the manager's worker has lost its session, try again";
        refuse_rest(&mut requests, Errno::EAGAIN, why);
        for token in worker.commands.take() {
            reports.send(Report::Answered(token, fail(Errno::EAGAIN, why)));
        }
    }

    // Else the next failover would wait for this client.
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, worker.close()).await;
}

/// The file systems that the worker has mounted.
struct Mounts {
    rados: Local,
    user: String,
    events: mpsc::UnboundedReceiver<FsEvent>,
    reports: Reports,
    fsmap: Option<FsMap>,
    volumes: BTreeMap<i32, (FsMount, Rc<Volume<FsMount>>)>,
    /// The tokens of the commands under way.
    commands: Rc<RefCell<BTreeSet<u64>>>,
    nfs: Rc<NfsCommands>,
}

impl Mounts {
    /// Works until nothing is left to do, or, returning true, until the cluster has shut this client out.
    async fn serve(&mut self, requests: &mut mpsc::UnboundedReceiver<Box<VolumeRequest>>) -> bool {
        let mut ticks = tokio::time::interval(Duration::from_secs(1));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last_busy = Instant::now();
        loop {
            tokio::select! {
                Some(request) = requests.recv() => {
                    last_busy = Instant::now();
                    self.take(*request);
                }
                Some(event) = self.events.recv() => self.handle(event),
                _ = ticks.tick() => {
                    self.mounts().for_each(|mount| mount.drive(|session| session.tick(self.rados.now())));
                    let map = self.rados.map();
                    if self.rados.addrs().0.iter().any(|addr| map.is_blocklisted(addr)) {
                        return true;
                    }
                    if !self.commands.borrow().is_empty() || self.volumes.values().any(|(_, v)| !v.is_idle()) {
                        last_busy = Instant::now();
                    } else if last_busy.elapsed() >= IDLE {
                        // A request that has slipped in goes back: no two workers may work at once.
                        requests.close();
                        return !requests.is_empty();
                    }
                }
            }

            if self.mounts().any(|mount| mount.drive(|session| session.is_lost())) {
                return true;
            }
        }
    }

    async fn close(&mut self) {
        self.mounts().for_each(|mount| mount.drive(Session::close));
        while self.mounts().any(|mount| mount.drive(|session| session.is_connected())) {
            let Some(event) = self.events.recv().await else { return };
            self.handle(event);
        }
    }

    fn mounts(&self) -> impl Iterator<Item = &FsMount> {
        self.volumes.values().map(|(mount, _)| mount)
    }

    fn handle(&mut self, event: FsEvent) {
        let owner = |connection| self.mounts().filter(move |mount| mount.owns(connection));
        match event {
            FsEvent::Message(connection, msg) => {
                owner(connection).for_each(|m| m.drive(|s| s.handle_message(&msg)))
            }
            FsEvent::Reset(connection) => {
                owner(connection).for_each(|mount| mount.drive(Session::handle_reset))
            }
            FsEvent::Map(msg) => match msg.decode::<MFsMap>() {
                // Another monitor may have an older one.
                Ok(m) if self.fsmap.as_ref().is_some_and(|known| known.epoch >= m.fsmap.epoch) => {}
                Ok(m) => {
                    self.fsmap = Some(m.fsmap);
                    self.volumes.iter().for_each(|(fscid, (mount, _))| self.show_map(*fscid, mount));
                }
                Err(e) => tracing::warn!("the manager's worker cannot read the FSMap: {e}"),
            },
        }
    }

    fn show_map(&self, fscid: i32, mount: &FsMount) {
        // A file system that is newer than the map is waited for.
        if let Some(fsmap) = self.fsmap.as_ref().filter(|map| (fscid as u64) < map.next_filesystem_id) {
            mount.drive(|session| session.handle_map(fsmap.filesystems.get(&fscid).map(|fs| &fs.mds_map)));
        }
    }

    fn volume(&mut self, fscid: i32, name: &str) -> Rc<Volume<FsMount>> {
        if let Some((_, volume)) = self.volumes.get(&fscid) {
            return volume.clone();
        }

        let mount =
            FsMount::new(self.rados.clone(), Session::new(&self.user, &runtime::short_host(), MDS_TIMEOUT));
        self.show_map(fscid, &mount);

        let reports = self.reports.clone();
        let report = move |CloneEvent { id, message, part, outcome }| {
            reports.send(Report::Clone { id, message, part, outcome });
        };
        let volume = Volume::new(mount.clone(), name.to_owned(), report);
        self.volumes.insert(fscid, (mount, volume.clone()));
        volume
    }

    fn take(&mut self, request: VolumeRequest) {
        let VolumeRequest { volume: name, fscid, settings, command } = request;
        let volume = fscid.map(|fscid| self.volume(fscid, &name));
        if let Some(volume) = &volume {
            let mgr_core::volumes::Settings { max_concurrent_clones, snapshot_clone_delay } = settings;
            volume.resume(Settings { max_concurrent_clones, snapshot_clone_delay });
        }

        let Some(command) = command else { return };
        let rados = self.rados.clone();
        let reports = self.reports.clone();
        let nfs = self.nfs.clone();
        let commands = self.commands.clone();
        commands.borrow_mut().insert(command.token);

        self.rados.spawn(async move {
            let command_request = CommandRequest {
                prefix: command.prefix,
                map: command.arguments,
                input: command.input,
                file_systems: Some(command.file_systems),
                ..CommandRequest::default()
            };

            let answer: Answer = match volume {
                Some(volume) => volume.run(&command_request, &command.mon_addrs).await,
                None if command_request.prefix.starts_with("nfs ") => nfs.run(&rados, &command_request).await,
                None if command_request.prefix == "fs volume create" => {
                    pools::create_volume(&rados, &name).await
                }
                None => pools::remove_volume(&rados, &name).await,
            };

            if commands.borrow_mut().remove(&command.token) {
                reports.send(Report::Answered(command.token, answer));
            }
        });
    }
}
