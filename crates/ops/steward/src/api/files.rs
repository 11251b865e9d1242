//! [`Files`]: single files and folders out of backups, for the API.
//!
//! An open backup is a virtual machine. So a [`Session`] serves all requests of one project for one backup,
//! there are few sessions, and each ends when it is idle. The work runs in tasks of its own: a call that a
//! client drops halfway would cost the next one a new appliance.

use super::context::{Caller, Context};
use super::restore_job::sentence;
use anyhow::Context as _;
use backup::guest_files::{Download, Entry as Found, EntryKind, GuestFiles, Refusal, send_download};
use backup_api::{Backup, Entries, Entry, FileSystem, FileSystems, Timestamp};
use http::{Reply, Source};
use http_core::{Answer, Fault, Request};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

const SESSIONS_MAX: usize = 4;
const PROJECT_SESSIONS_MAX: usize = 2;
/// Listings and downloads of one session that run or wait.
const CALLS_MAX: usize = 8;
const LISTINGS_KEPT: usize = 8;
const IDLE_MAX: Duration = Duration::from_secs(300);
/// After so long without a request, a session gives way to another project's.
const IDLE_MIN: Duration = Duration::from_secs(30);
/// A session that is so old ends at its next pause.
const AGE_MAX: Duration = Duration::from_secs(3600);
/// A failure is repeated for so long, so that a page that keeps asking starts no appliance each time.
const FAILURE_KEPT: Duration = Duration::from_secs(30);
const SWEEP_PERIOD: Duration = Duration::from_secs(5);
/// A request waits so long before it is told to ask again.
const POLL_WAIT: Duration = Duration::from_secs(2);
const DOWNLOAD_WAIT: Duration = Duration::from_secs(40);
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A path in one of a backup's file systems.
#[derive(Clone, PartialEq, Eq)]
pub struct Location {
    device: String,
    path: PathBuf,
    /// A listing begins after this name.
    marker: OsString,
}

impl Location {
    /// A path or a name is any bytes, so it is not read as the query's other values are.
    pub fn of(request: &Request) -> Result<Location, Fault> {
        let device = request.query("device").ok_or_else(|| Fault::bad_request("'device' is missing."))?;
        let raw = |key: &str| {
            let escaped = request.query.split('&').filter_map(|pair| pair.strip_prefix(key)).next_back()?;
            Some(OsString::from_vec(percent_decode_str(&escaped.replace('+', " ")).collect()))
        };

        let path = raw("path=").unwrap_or("/".into()).into();
        Ok(Location { device, path, marker: raw("marker=").unwrap_or_default() })
    }
}

/// An error, for members and for administrators.
#[derive(Clone)]
struct Failure {
    fault: Fault,
    detail: Option<String>,
}

impl Failure {
    fn of(error: &anyhow::Error) -> Failure {
        if let Some(refusal) = error.downcast_ref::<Refusal>() {
            return Failure { fault: Fault::conflict(format!("{refusal}.")), detail: None };
        }

        let detail = format!("{error:#}");
        tracing::warn!("a backup's files are not read: {}", detail.escape_debug());
        let message = "The backup's files cannot be read now. An administrator can see the cause.";
        Failure { fault: Fault::new(502, message), detail: Some(detail) }
    }

    fn shown_to(self, caller: &Caller) -> Fault {
        match self.detail {
            Some(detail) if caller.rights.is_admin => Fault::new(502, sentence(&detail)),
            _ => self.fault,
        }
    }
}

/// The result of a task, once it has one.
type Pending<T> = watch::Receiver<Option<Result<T, Failure>>>;

async fn poll<T: Clone>(mut pending: Pending<T>, caller: &Caller) -> Result<Option<T>, Fault> {
    drop(timeout(POLL_WAIT, pending.wait_for(Option::is_some)).await);
    let result = pending.borrow().clone();
    result.transpose().map_err(|failure| failure.shown_to(caller))
}

/// Each of its tasks holds a reference, so one that only the list holds is idle.
struct Session {
    project: String,
    backup_id: String,
    /// Those that its project may see. The appliance gets no other.
    devices: Vec<String>,
    files: Pending<GuestFiles>,
    listings: RefCell<VecDeque<(Location, Pending<Rc<Entries>>)>>,
    opened_at: Instant,
    used_at: Cell<Instant>,
    failed_at: Cell<Option<Instant>>,
}

impl Session {
    fn is_idle(self: &Rc<Self>) -> bool {
        Rc::strong_count(self) == 1
    }

    fn has_expired(self: &Rc<Self>) -> bool {
        let has_failed = self.failed_at.get().is_some_and(|at| at.elapsed() > FAILURE_KEPT);
        self.is_idle()
            && (has_failed || self.used_at.get().elapsed() > IDLE_MAX || self.opened_at.elapsed() > AGE_MAX)
    }

    /// Notes the end of a task. After a failure that is not the request's own, the backup is opened anew.
    fn finish<T>(&self, result: anyhow::Result<T>) -> Result<T, Failure> {
        self.used_at.set(Instant::now());
        let result = result.map_err(|error| Failure::of(&error));
        if result.as_ref().is_err_and(|failure| failure.detail.is_some()) && self.failed_at.get().is_none() {
            self.failed_at.set(Some(Instant::now()));
        }
        result
    }

    fn check_room(self: &Rc<Self>) -> Result<(), Fault> {
        // The list and the present request hold it, too.
        if Rc::strong_count(self) - 2 < CALLS_MAX {
            return Ok(());
        }
        Err(Fault::new(429, "Too many requests wait for this backup's files. Ask again later."))
    }
}

type Sessions = RefCell<Vec<Rc<Session>>>;

pub struct Files {
    context: Rc<Context>,
    sessions: Rc<Sessions>,
}

async fn sweep(sessions: Weak<Sessions>) {
    loop {
        sleep(SWEEP_PERIOD).await;
        let Some(sessions) = sessions.upgrade() else { return };
        sessions.borrow_mut().retain(|session| !session.has_expired());
    }
}

/// Ends an idle session if one more would be too many.
fn make_room(sessions: &mut Vec<Rc<Session>>, project: &str) -> Result<(), Fault> {
    let is_project_full =
        sessions.iter().filter(|session| session.project == project).count() >= PROJECT_SESSIONS_MAX;
    if !is_project_full && sessions.len() < SESSIONS_MAX {
        return Ok(());
    }

    let may_end = |session: &Rc<Session>| {
        let gives_way = !is_project_full && session.used_at.get().elapsed() > IDLE_MIN;
        session.is_idle() && (session.project == project || gives_way)
    };
    let candidates = sessions.iter().enumerate().filter(|(_, session)| may_end(session));
    let Some((oldest, _)) = candidates.min_by_key(|(_, session)| session.used_at.get()) else {
        let whose = if is_project_full { "This project has" } else { "Others have" };
        return Err(Fault::new(
            429,
            format!("{whose} too many backups open for their files. Ask again in a minute."),
        ));
    };

    sessions.remove(oldest);
    Ok(())
}

fn entry(found: Found) -> Entry {
    Entry {
        name: found.name.to_string_lossy().into_owned(),
        escaped_name: percent_encode(found.name.as_bytes(), RESERVED).to_string(),
        kind: match found.kind {
            EntryKind::File => backup_api::EntryKind::File,
            EntryKind::Folder => backup_api::EntryKind::Folder,
            EntryKind::Link => backup_api::EntryKind::Link,
            EntryKind::Other => backup_api::EntryKind::Other,
        },
        bytes: found.size,
        modified: Timestamp::from_second(found.mtime).ok(),
    }
}

/// A file, or a folder as a tar archive: the response's head, its length, and its bytes.
async fn begin_download(
    files: &GuestFiles,
    location: &Location,
    found: Found,
) -> anyhow::Result<(Answer, u64, Download)> {
    let Location { device, path, .. } = location;
    let mut name =
        path.file_name().map_or_else(|| device.replace('/', "-"), |name| name.to_string_lossy().into_owned());
    let (length, download) = if found.kind == EntryKind::Folder {
        name += ".tar";
        (Source::UNKNOWN_LENGTH, files.archive(device, path).await?)
    } else {
        (found.size, files.read(device, path).await?)
    };

    let disposition = format!("attachment; filename*=UTF-8''{}", percent_encode(name.as_bytes(), RESERVED));
    let head = Answer::text(200, "application/octet-stream", "")
        .with("content-disposition", disposition)
        .with("x-content-type-options", "nosniff");
    Ok((head, length, download))
}

impl Files {
    pub fn new(context: Rc<Context>) -> Files {
        let sessions = Rc::default();
        spawn_local(sweep(Rc::downgrade(&sessions)));
        Files { context, sessions }
    }

    /// The caller's session for a backup. A new one begins to open it.
    fn session(&self, caller: &Caller, backup: &Backup) -> Result<Rc<Session>, Fault> {
        let project = caller.api.project.to_string();
        let devices = Vec::from_iter(backup.disks.iter().map(|disk| disk.device.clone()));
        let mut sessions = self.sessions.borrow_mut();

        let is_same = |session: &&Rc<Session>| {
            session.project == project && session.backup_id == backup.id && session.devices == devices
        };
        if let Some(session) = sessions.iter().find(is_same) {
            session.used_at.set(Instant::now());
            return Ok(session.clone());
        }

        make_room(&mut sessions, &project)?;
        let (result, files) = watch::channel(None);
        let session = Rc::new(Session {
            project,
            backup_id: backup.id.clone(),
            devices,
            files,
            listings: RefCell::default(),
            opened_at: Instant::now(),
            used_at: Cell::new(Instant::now()),
            failed_at: Cell::new(None),
        });
        sessions.push(session.clone());

        let context = self.context.clone();
        let opening = session.clone();
        let listed = backup.clone();
        spawn_local(async move {
            let open = async {
                let (repository, backup) =
                    context.open_backup(&listed).await?.context("the backup is removed")?;
                GuestFiles::open_disks(repository, &backup, Some(opening.devices.clone())).await
            };
            result.send_replace(Some(opening.finish(open.await)));
        });
        Ok(session)
    }

    /// `None` while the backup is being opened.
    pub async fn file_systems(&self, caller: &Caller, backup: &Backup) -> Result<Option<FileSystems>, Fault> {
        let session = self.session(caller, backup)?;
        let Some(files) = poll(session.files.clone(), caller).await? else { return Ok(None) };

        let describe = |found: &backup::guest_files::FileSystem| FileSystem {
            device: found.device.clone(),
            kind: found.kind.clone(),
            label: found.label.clone(),
            bytes: found.size,
            encrypted: found.is_encrypted(),
        };
        Ok(Some(FileSystems { file_systems: files.file_systems().iter().map(describe).collect() }))
    }

    /// `None` while the backup is being opened, or the folder is being read.
    pub async fn entries(
        &self,
        caller: &Caller,
        backup: &Backup,
        location: Location,
    ) -> Result<Option<Rc<Entries>>, Fault> {
        let session = self.session(caller, backup)?;
        let Some(files) = poll(session.files.clone(), caller).await? else { return Ok(None) };

        let known = session.listings.borrow().iter().find(|(listed, _)| *listed == location).cloned();
        if let Some((_, pending)) = known {
            return poll(pending, caller).await;
        }

        session.check_room()?;
        let (result, pending) = watch::channel(None);
        session.listings.borrow_mut().truncate(LISTINGS_KEPT - 1);
        session.listings.borrow_mut().push_front((location.clone(), pending.clone()));

        spawn_local(async move {
            let Location { device, path, marker } = &location;
            let listing = session.finish(files.list_after(device, path, marker).await);
            result.send_replace(Some(listing.map(|listing| {
                let entries = listing.entries.into_iter().map(entry).collect();
                Rc::new(Entries { entries, total: listing.total as u64 })
            })));
        });
        poll(pending, caller).await
    }

    /// `None` while the backup is being opened, or another download keeps it busy.
    pub async fn content(
        &self,
        caller: &Caller,
        backup: &Backup,
        location: Location,
    ) -> Result<Option<Reply>, Fault> {
        let session = self.session(caller, backup)?;
        let Some(files) = poll(session.files.clone(), caller).await? else { return Ok(None) };
        session.check_room()?;

        let Location { device, path, .. } = &location;
        tracing::info!(
            "user {} fetches {path:?} on {device:?} of backup {:.8}",
            caller.rights.user_id,
            backup.id
        );

        let (respond, response) = oneshot::channel();
        spawn_local(async move {
            let found = files.stat(&location.device, &location.path).await;
            // The client may have left while that waited for its turn.
            if respond.is_closed() {
                return;
            }

            match session.finish(async { begin_download(&files, &location, found?).await }.await) {
                Ok((answer, length, download)) => {
                    let (to, pieces) = mpsc::channel(1);
                    drop(respond.send(Ok(Reply { answer, file: Some(Source { length, pieces }) })));
                    drop(session.finish(send_download(download, to).await));
                }
                Err(failure) => drop(respond.send(Err(failure))),
            }
        });

        match timeout(DOWNLOAD_WAIT, response).await {
            Ok(Ok(reply)) => reply.map(Some).map_err(|failure| failure.shown_to(caller)),
            _ => Ok(None),
        }
    }
}
