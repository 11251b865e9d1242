//! The life of a subvolume: creation, description, custom metadata and removal.

use crate::attrs::{Attrs, Owner, namespace_of};
use crate::failure::{FsResult, Result, fail};
use crate::ini::Ini;
use crate::locks::Key;
use crate::names::{self, BASE, LEGACY, SubvolumeId};
use crate::subvolume::{GLOBAL, META, State, Subvolume, USER_METADATA, describe_data, legacy_file};
use crate::volume::Volume;
use command::CommandRequest;
use fs_client::{Mount, Node, WhenFull};
use serde_json::{Value, json};
use types::Errno;

/// The directory in a retained subvolume that holds its former data.
pub(crate) const OWN_TRASH: &str = ".trash";
pub(crate) const SOURCE: &str = "source";
pub(crate) const CLONE_FAILURE: &str = "CLONE_FAILURE";

/// A subvolume that is about to be made.
pub(crate) struct Plan<'a> {
    pub id: &'a SubvolumeId,
    /// The retained subvolume of that name.
    pub retained: Option<Subvolume>,
    pub attrs: Attrs,
    /// For a clone: the entries that name its source.
    pub source: Vec<(&'static str, String)>,
}

impl<M: Mount> Volume<M> {
    /// Makes a subvolume, or gives one that exists these attributes.
    pub(crate) async fn create_subvolume(&self, id: &SubvolumeId, request: &CommandRequest) -> Result<()> {
        let mut attrs = Attrs::of(request)?;
        attrs.namespace = request.flag("namespace_isolated").then(|| format!("fsvolumens_{}", id.name));

        let staging = self.new_uuid();
        let _guard = self.locks.lock([Key::Trash(staging.clone()), Key::Path(id.path())]).await;
        match self.load(id).await? {
            Some(subvolume) if subvolume.state != State::Retained => {
                subvolume.check("create")?;
                // As with stock, 0 keeps the owner.
                (attrs.uid, attrs.gid) = (attrs.uid.filter(|id| *id != 0), attrs.gid.filter(|id| *id != 0));
                let data = self.fs.stat(subvolume.data()?).await.during("stat")?;
                self.apply(&data, &attrs, &id.group, Owner::Subvolume).await
            }
            retained => {
                let plan = Plan { id, retained, attrs, source: Vec::new() };
                self.check_plan(&plan).await?;
                self.build(plan, &staging).await
            }
        }
    }

    /// Refuses a plan before anything is written for it.
    pub(crate) async fn check_plan(&self, plan: &Plan<'_>) -> Result<()> {
        match &plan.retained {
            Some(retained) if self.has_pending_purges(retained).await? => {
                return fail(Errno::EAGAIN, "asynchronous purge of subvolume in progress");
            }
            Some(_) => {}
            None => names::check_new("subvolume", &plan.id.name)?,
        }

        if self.quota_left(&plan.id.group).await? <= 0 {
            return fail(Errno::EINVAL, "exception in subvolume metadata: Disk quota exceeded");
        }

        Ok(())
    }

    /// Makes a subvolume in the trash, under the locked name `staging`, and then moves it into its place.
    /// So it appears whole, and what an error or a crash leaves is purged.
    pub(crate) async fn build(&self, plan: Plan<'_>, staging: &str) -> Result<()> {
        let Plan { id, retained, mut attrs, source } = plan;
        let group_dir = match self.find_group(&id.group).await? {
            Some(dir) => dir,
            None => self.ensure_dir(&id.group.path(), 0o755).await?,
        };
        (attrs.uid, attrs.gid) =
            (attrs.uid.or(Some(group_dir.stat.uid)), attrs.gid.or(Some(group_dir.stat.gid)));
        let data_name = self.new_uuid();
        let mut meta = retained.as_ref().map(|retained| retained.meta.clone()).unwrap_or_default();
        meta.set(GLOBAL, "version", "2");
        let state = if source.is_empty() { State::Complete } else { State::Pending };
        describe_data(&mut meta, format!("{}/{data_name}", id.path()), state);
        meta.remove_section(SOURCE);
        meta.remove_section(CLONE_FAILURE);
        source.into_iter().for_each(|(key, value)| meta.set(SOURCE, key, value));

        let trash = self.ensure_trash().await?;
        if let Some(mut subvolume) = retained {
            // Nothing can move into a subvolume. The link has the data purged unless `.meta` names it.
            self.ensure_link(&trash, staging, format!("{}/{OWN_TRASH}/{data_name}", id.path())).await?;
            let data = self.ensure_child(&subvolume.base, &data_name, attrs.permissions).await?;
            self.apply(&data, &attrs, &id.group, Owner::Subvolume).await?;
            subvolume.meta = meta;
            self.store(&subvolume, WhenFull::Fail).await?;
            return self.remove_file(&trash, staging).await;
        }
        let base = self.ensure_child(&trash, staging, attrs.permissions).await?;
        self.mark_subvolume(&base).await?;
        let data = self.ensure_child(&base, &data_name, attrs.permissions).await?;
        self.apply(&data, &attrs, &id.group, Owner::Subvolume).await?;
        self.write_file(&base, META, meta.to_string(), WhenFull::Fail).await?;
        // A crash during the removal of a namesake may have left these.
        self.remove_records(id).await?;
        let moved = self.fs.rename((&trash, staging.as_bytes()), (&group_dir, id.name.as_bytes())).await;
        moved.during(format!("mkdirs {}", id.path()))
    }

    pub(crate) async fn has_pending_purges(&self, subvolume: &Subvolume) -> Result<bool> {
        let Some(trash) = self.find(&subvolume.base, OWN_TRASH).await?.filter(Node::is_dir) else {
            return Ok(false);
        };
        Ok(!self.names(&trash, 1, |_, _| true).await?.is_empty())
    }

    /// Removes what is recorded of a subvolume outside of it.
    async fn remove_records(&self, id: &SubvolumeId) -> Result<()> {
        for (path, name) in [(BASE, id.users_file()), (LEGACY, legacy_file(id))] {
            if let Some(dir) = self.find_dir(path).await?.filter(|_| name.len() <= 255) {
                self.remove_file(&dir, &name).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn remove_subvolume(
        &self,
        mut subvolume: Subvolume,
        retain_snapshots: bool,
    ) -> Result<()> {
        let id = subvolume.id.clone();
        let name = &subvolume.id.name;
        if retain_snapshots && !subvolume.is_v2() {
            return fail(
                Errno::EINVAL,
                format!("subvolume '{name}' does not support snapshot retention on delete"),
            );
        }

        let has_snapshots = match subvolume.snapshot_dir() {
            Ok(dir) => !self.snapshots(dir).await?.is_empty(),
            Err(_) => false,
        };
        if has_snapshots && !retain_snapshots {
            return fail(Errno::ENOTEMPTY, format!("subvolume '{name}' has snapshots"));
        }

        if subvolume.state.is_cloning() {
            return fail(
                Errno::EAGAIN,
                format!("{name} clone in-progress -- please cancel the clone and retry"),
            );
        }

        if !has_snapshots && !self.has_pending_purges(&subvolume).await? {
            self.move_to_trash(&subvolume.group_dir, name).await?;
        } else if subvolume.state != State::Retained {
            // The link comes first: with it, the purge finishes a removal that a crash interrupts.
            let data_name = subvolume.path().rsplit('/').next().unwrap_or_default().to_owned();
            let target = format!("{}/{OWN_TRASH}/{data_name}", id.path());
            self.ensure_link(&self.ensure_trash().await?, &self.new_uuid(), target).await?;
            subvolume.meta.remove_section(USER_METADATA);
            subvolume.meta.set(GLOBAL, "path", "");
            subvolume.set_state(State::Retained);
            self.store(&subvolume, WhenFull::Force).await?;
            self.discard_data(&subvolume, &data_name).await?;
        }

        self.remove_records(&id).await
    }

    /// Moves former data into the subvolume's own trash, and returns that.
    pub(crate) async fn discard_data(&self, subvolume: &Subvolume, name: &str) -> Result<Node> {
        let trash = self.ensure_child(&subvolume.base, OWN_TRASH, 0o700).await?;
        let moved = self.fs.rename((&subvolume.base, name.as_bytes()), (&trash, name.as_bytes())).await;
        moved.allow(Errno::ENOENT).during(format!("rename {name} to {OWN_TRASH}"))?;
        Ok(trash)
    }

    /// Removes a retained subvolume that has nothing left.
    pub(crate) async fn remove_if_spent(&self, subvolume: &Subvolume) -> Result<()> {
        if subvolume.state == State::Retained
            && self.snapshots(&subvolume.base).await?.is_empty()
            && !self.has_pending_purges(subvolume).await?
        {
            self.move_to_trash(&subvolume.group_dir, &subvolume.id.name).await?;
        }

        Ok(())
    }

    pub(crate) async fn subvolume_info(&self, subvolume: &Subvolume, mon_addrs: &[String]) -> Result<Value> {
        let mut info = json!({"mon_addrs": mon_addrs});
        if subvolume.state != State::Retained {
            let data = subvolume.data()?;
            info = self.describe(data, mon_addrs).await?;
            info["path"] = subvolume.path().into();
            info["pool_namespace"] = namespace_of(&data.stat.layout).unwrap_or_default().into();
        }

        let features = ["snapshot-clone", "snapshot-autoprotect", "snapshot-retention"];
        info["features"] = features[..if subvolume.is_v2() { 3 } else { 2 }].into();
        info["type"] = subvolume.kind().into();
        info["state"] = subvolume.state.name().into();
        Ok(info)
    }

    /// `metadata set`, `get`, `ls` or `rm`, on one section of `.meta`.
    pub(crate) async fn metadata(
        &self,
        mut subvolume: Subvolume,
        section: &str,
        verb: &str,
        request: &CommandRequest,
    ) -> Result<String> {
        let meta: &mut Ini = &mut subvolume.meta;
        if verb == "ls" {
            return Ok(command::print::python_indented(&json!(
                meta.section(section).cloned().unwrap_or_default()
            )));
        }

        let key = command::need(request, "key_name")?;
        let no_key = || (Errno::ENOENT, format!("key '{key}' does not exist."));
        match verb {
            "get" => return meta.get(section, &key).map(str::to_owned).ok_or_else(no_key),
            "set" => meta.set(section, &key, command::need(request, "value")?.trim()),
            _ if meta.section(section).is_none() && section == USER_METADATA => {
                return fail(Errno::ENOENT, "subvolume metadata does not exist");
            }
            _ if meta.section(section).is_none() => {
                return fail(Errno::ENOENT, "snapshot metadata not does not exist");
            }
            _ => meta.remove(section, &key).then_some(()).ok_or_else(no_key)?,
        }

        let when_full = if verb == "set" { WhenFull::Fail } else { WhenFull::Force };
        self.store(&subvolume, when_full).await.map(|()| String::new())
    }
}
