//! Clones: subvolumes that begin as a copy of a snapshot.
//!
//! A link in the index stands for each unfinished clone. It is made first and removed last, so after any
//! crash the next manager finds the clone and goes on by its state.

use crate::attrs::{Attrs, namespace_of};
use crate::copy::{CopyState, TreeCopy};
use crate::failure::{Failure, FsResult, Result, fail, is_transient};
use crate::jobs::{CloneEvent, Job, Kind};
use crate::locks::Key;
use crate::names::{CLONE_INDEX, SubvolumeId};
use crate::snapshots::CLONE_SNAPS;
use crate::subvolume::{State, Subvolume};
use crate::subvolumes::{CLONE_FAILURE, Plan, SOURCE};
use crate::volume::{Volume, link_target};
use command::CommandRequest;
use command::print::{byte_u, si_u};
use fs_client::{Mount, Node, WhenFull};
use rados_core::Rados;
use serde_json::{Value, json};
use std::cell::Cell;
use types::Errno;

const INTERRUPTED: &str = "user interrupted clone operation";

/// The subvolume and the snapshot from which a clone is made.
fn source_of(clone: &Subvolume) -> Option<(SubvolumeId, String)> {
    let get = |key| clone.meta.get(SOURCE, key).map(str::to_owned);
    Some((SubvolumeId::new(get("group"), get("subvolume")?).ok()?, get("snapshot")?))
}

fn set_failure(clone: &mut Subvolume, (errno, why): &Failure) {
    clone.set_state(if *errno == Errno::EINTR { State::Canceled } else { State::Failed });
    clone.meta.set(CLONE_FAILURE, "errno", errno.code().to_string());
    clone.meta.set(CLONE_FAILURE, "error_msg", why);
}

fn status(clone: &Subvolume) -> Value {
    let section = |name, keys: &[&str]| -> Value {
        keys.iter().filter_map(|key| Some((key.to_string(), clone.meta.get(name, key)?))).collect()
    };
    let mut status = json!({"state": clone.state.name()});
    if clone.state != State::Complete {
        status["source"] = section(SOURCE, &["volume", "subvolume", "snapshot", "group"]);
    }

    if matches!(clone.state, State::Failed | State::Canceled) && clone.meta.section(CLONE_FAILURE).is_some() {
        status["failure"] = section(CLONE_FAILURE, &["errno", "error_msg"]);
    }

    status
}

impl<M: Mount> Volume<M> {
    /// The answer of `fs clone status`.
    pub(crate) async fn clone_status(&self, clone: &Subvolume) -> Value {
        let mut status = status(clone);

        // Callers wait for the state, so they get it also when the progress cannot be read.
        if clone.state == State::InProgress
            && let Some(report) = self.progress_report(clone).await
        {
            status["progress_report"] = report;
        }

        json!({"status": status})
    }

    /// Compares the recursive statistics of a clone with those of its snapshot. Both are estimates.
    async fn progress_report(&self, clone: &Subvolume) -> Option<Value> {
        let (source_id, snapshot) = source_of(clone)?;
        let source = self.read(&source_id).await.ok()??;
        let total = self.snapshot_data(&source, &snapshot).await.ok()?.stat.rstat;
        let done = self.fs.stat(clone.data().ok()?).await.ok()?.stat.rstat;

        let percent = (done.rbytes as f64 / total.rbytes.max(1) as f64 * 100.0).clamp(0.0, 100.0);
        let bytes = |count: i64| byte_u(count.max(0) as u64).replace(' ', "");
        let entries = |files: i64, dirs: i64| si_u(files.saturating_add(dirs).max(0) as u64);
        let entries_done = entries(done.rfiles, done.rsubdirs);
        let entries_total = entries(total.rfiles, total.rsubdirs);

        Some(json!({
            "percentage cloned": format!("{percent:.2}%"),
            "amount cloned": format!("{}/{}", bytes(done.rbytes), bytes(total.rbytes)),
            "files cloned": format!("{entries_done}/{entries_total}"),
        }))
    }

    /// Makes a pending clone.
    pub(crate) async fn create_clone(&self, source_id: &SubvolumeId, request: &CommandRequest) -> Result<()> {
        let snapshot = command::need(request, "snap_name")?;
        let id =
            SubvolumeId::new(request.str("target_group_name"), command::need(request, "target_sub_name")?)?;
        let staging = self.new_uuid();
        let entry = self.new_uuid();
        let keys = [Key::Trash(staging.clone()), Key::Path(source_id.path()), Key::Path(id.path())];
        let _guard = self.locks.lock(keys).await;

        let mut source = self.open(source_id, "clone-source").await?;
        let stat = self.snapshot_data(&source, &snapshot).await?.stat;
        let retained = self.load(&id).await?;
        if retained.as_ref().is_some_and(|existing| existing.state != State::Retained) {
            return fail(Errno::EEXIST, format!("subvolume '{}' exists", id.name));
        }
        let mut attrs = Attrs { uid: Some(stat.uid), gid: Some(stat.gid), ..Attrs::default() };
        (attrs.permissions, attrs.pool) = (stat.mode.permissions(), request.str("pool_layout"));
        if attrs.pool.is_none() && stat.layout.is_set() {
            (attrs.pool, attrs.namespace) =
                (Some(self.pool_name(&stat.layout).await?), namespace_of(&stat.layout));
        }
        let mut origin = vec![("volume", self.name.clone()), ("subvolume", source_id.name.clone())];
        origin.push(("snapshot", snapshot.clone()));
        origin.extend(source_id.group.0.clone().map(|group| ("group", group)));
        let mut plan = Plan { id: &id, retained, attrs, source: origin };
        self.check_plan(&plan).await?;

        let index = self.ensure_dir(CLONE_INDEX, 0o700).await?;
        self.ensure_link(&index, &entry, id.path()).await?;
        source.meta.set(CLONE_SNAPS, &entry, snapshot);
        if id == *source_id {
            plan.retained = Some(source.clone());
        }
        let built = match self.store(&source, WhenFull::Fail).await {
            Ok(()) => self.build(plan, &staging).await,
            refused => refused,
        };
        // After a transient error the clone may exist.
        if built.as_ref().is_err_and(|(errno, _)| !is_transient(*errno)) {
            source.meta.remove(CLONE_SNAPS, &entry);
            self.store(&source, WhenFull::Force).await?;
            self.remove_file(&index, &entry).await?;
        }
        built
    }

    /// Ends a clone that is not complete. When this returns, nothing writes to it, and its snapshot is free.
    pub(crate) async fn cancel_clone(&self, id: &SubvolumeId) -> Result<()> {
        {
            let _guard = self.locks.lock([Key::Path(id.path())]).await;
            let mut clone = self.open(id, "clone-cancel").await?;
            if !clone.state.is_cloning() {
                return fail(Errno::EINVAL, "cannot cancel -- clone finished (check clone status)");
            }
            set_failure(&mut clone, &(Errno::EINTR, INTERRUPTED.to_owned()));
            self.store(&clone, WhenFull::Force).await?;
        }

        for (entry, _) in
            self.clone_index().await?.into_iter().filter(|(_, link)| link_target(link) == id.path())
        {
            if let Some(job) = self.jobs.all.borrow().get(&(Kind::Clone, entry.clone())) {
                job.is_canceled.set(true);
            }
            let _copy = self.locks.lock([Key::Copy(id.path())]).await;
            self.detach(&entry, id).await?;
        }

        Ok(())
    }

    /// The links to unfinished clones, the oldest first.
    pub(crate) async fn clone_index(&self) -> Result<Vec<(String, Node)>> {
        let Some(index) = self.find_dir(CLONE_INDEX).await? else { return Ok(Vec::new()) };
        let mut links = self.fs.list(&index).await.during("readdir")?;
        links.retain(|(_, link)| link.stat.mode.is_symlink());
        links.sort_by_key(|(_, link)| link.stat.ctime);
        Ok(links
            .into_iter()
            .filter_map(|(name, link)| Some((String::from_utf8(name.into()).ok()?, link)))
            .collect())
    }

    /// The clone, unless it or its group is gone.
    async fn load_if_present(&self, id: &SubvolumeId) -> Result<Option<Subvolume>> {
        match self.load(id).await {
            Err((Errno::ENOENT, _)) => Ok(None),
            loaded => loaded,
        }
    }

    /// The job of an entry of the index. After an error it is tried again.
    pub(crate) async fn run_clone(&self, entry: &str, job: &Job) -> Result<()> {
        let Some(index) = self.find_dir(CLONE_INDEX).await? else { return Ok(()) };
        let Some(link) = self.find(&index, entry).await? else { return Ok(()) };
        let Some(id) = SubvolumeId::of_path(link_target(&link)) else {
            return self.remove_file(&index, entry).await;
        };

        let delay = self.settings.get().snapshot_clone_delay;
        self.rados().sleep(delay.saturating_sub(self.rados().now().since(link.stat.ctime))).await;
        let _copy = self.locks.lock([Key::Copy(id.path())]).await;

        // After a cancel, the name may be another clone's by now.
        if self.find(&index, entry).await?.is_none() {
            return Ok(());
        }

        if let Some(clone) = self.change_clone(&id, |clone| clone.set_state(State::InProgress)).await? {
            let event = |part, outcome| {
                let message = format!("Cloning {} in {}", id.path(), self.name);
                (self.report)(CloneEvent { id: entry.to_owned(), message, part, outcome });
            };
            let copied = self.copy(&clone, job, &|part| event(part, None)).await;
            match &copied {
                Err((errno, _)) if is_transient(*errno) && *errno != Errno::ENXIO => return copied,
                _ => event(1.0, Some(copied.clone().map_err(|(_, why)| why))),
            }

            self.change_clone(&id, |clone| match &copied {
                Ok(()) => clone.set_state(State::Complete),
                Err(failure) => set_failure(clone, failure),
            })
            .await?;
        }

        self.detach(entry, &id).await
    }

    /// Changes a clone whose copy has not ended, and returns it.
    async fn change_clone(
        &self,
        id: &SubvolumeId,
        change: impl FnOnce(&mut Subvolume),
    ) -> Result<Option<Subvolume>> {
        let _guard = self.locks.lock([Key::Path(id.path())]).await;
        let Some(mut clone) = self.load_if_present(id).await?.filter(|clone| clone.state.is_cloning()) else {
            return Ok(None);
        };
        change(&mut clone);

        // In a full pool the job is tried again, so the clone waits for space and does not fail.
        self.store(&clone, WhenFull::Fail).await?;
        Ok(Some(clone))
    }

    async fn copy(&self, clone: &Subvolume, job: &Job, report: &dyn Fn(f64)) -> Result<()> {
        let (source_id, snapshot) = source_of(clone)
            .ok_or_else(|| (Errno::EINVAL, "error fetching subvolume metadata".to_owned()))?;
        let source = {
            let _guard = self.locks.lock([Key::Path(source_id.path())]).await;
            self.snapshot_data(&self.open(&source_id, "clone-source").await?, &snapshot).await?
        };
        let source = self.fs.stat(&source).await.during("stat")?;
        let target = self.fs.stat(clone.data()?).await.during("stat")?;

        // The rights of the clone's users name its pool and namespace.
        let layout = &target.stat.layout;
        let is_moved =
            layout.pool != source.stat.layout.pool || layout.namespace != source.stat.layout.namespace;
        let placement = if is_moved { Some(layout.clone()) } else { None };

        // A snapshot's statistics are an estimate.
        let total = source.stat.rstat.rbytes.max(1) as u64;
        let percent = Cell::new(0);
        let progress = |bytes: u64| {
            let now = (bytes.saturating_mul(100) / total).min(99);
            if percent.replace(now) != now {
                report(now as f64 / 100.0);
            }
        };

        report(0.0);
        let quota_left = Cell::new(self.quota_left(&clone.id.group).await?);
        let copy = TreeCopy {
            fs: &self.fs,
            is_canceled: &job.is_canceled,
            progress: &progress,
            quota_left,
            placement,
            state: CopyState::default(),
        };

        match copy.run(source, target).await {
            Err(Errno::EINTR) => fail(Errno::EINTR, INTERRUPTED),
            Err(Errno::EDQUOT) => fail(Errno::EDQUOT, "Disk quota exceeded"),
            copied => copied.during("copy"),
        }
    }

    /// Frees the snapshot of a clone whose copy has ended, and takes the clone out of the index.
    async fn detach(&self, entry: &str, id: &SubvolumeId) -> Result<()> {
        let source = {
            let _guard = self.locks.lock([Key::Path(id.path())]).await;
            self.load_if_present(id).await?.as_ref().and_then(source_of)
        };
        if let Some((source_id, _)) = source {
            let _guard = self.locks.lock([Key::Path(source_id.path()), Key::Path(id.path())]).await;
            if let Some(mut source) = self.load_if_present(&source_id).await?
                && source.meta.remove(CLONE_SNAPS, entry)
            {
                self.store(&source, WhenFull::Force).await?;
            }

            // A clone that failed keeps its source, for `clone status`.
            if let Some(mut clone) =
                self.load_if_present(id).await?.filter(|clone| clone.state == State::Complete)
                && clone.meta.remove_section(SOURCE)
            {
                self.store(&clone, WhenFull::Force).await?;
            }
        }

        match self.find_dir(CLONE_INDEX).await? {
            Some(index) => self.remove_file(&index, entry).await,
            None => Ok(()),
        }
    }
}
