//! From a command to the work behind it, and from its result to stock's output.

use crate::attrs::{Attrs, Owner};
use crate::failure::{FsResult, Result, fail};
use crate::locks::Key;
use crate::names::{BASE, GroupId, SubvolumeId, TRASH};
use crate::snapshots::metadata_section;
use crate::subvolume::USER_METADATA;
use crate::volume::Volume;
use command::print::python_indented;
use command::{Answer, CommandRequest, need};
use fs_client::Mount;
use serde_json::{Value, json};
use std::rc::Rc;
use types::Errno;

/// The commands on one subvolume, each with the name that stock's texts have for it.
const OPERATIONS: &[(&str, &str)] = &[
    ("subvolume getpath", "getpath"),
    ("subvolume info", "info"),
    ("subvolume resize", "resize"),
    ("subvolume pin", "pin"),
    ("subvolume rm", "rm"),
    ("subvolume authorize", "allow-access"),
    ("subvolume deauthorize", "deny-access"),
    ("subvolume authorized_list", "auth-list"),
    ("subvolume metadata set", "user-metadata-set"),
    ("subvolume metadata get", "user-metadata-get"),
    ("subvolume metadata ls", "user-metadata-ls"),
    ("subvolume metadata rm", "user-metadata-rm"),
    ("subvolume snapshot create", "snap-create"),
    ("subvolume snapshot rm", "snap-rm"),
    ("subvolume snapshot ls", "snap-ls"),
    ("subvolume snapshot info", "snap-info"),
    ("subvolume snapshot getpath", "snap-getpath"),
    ("subvolume snapshot protect", "snap-protect"),
    ("subvolume snapshot unprotect", "snap-unprotect"),
    ("subvolume snapshot metadata set", "snap-metadata-set"),
    ("subvolume snapshot metadata get", "snap-metadata-get"),
    ("subvolume snapshot metadata ls", "snap-metadata-ls"),
    ("subvolume snapshot metadata rm", "snap-metadata-rm"),
    ("clone status", "clone-status"),
];

/// The commands that can leave a clone or something in the trash, also when they fail.
const LEAVE_WORK: [&str; 4] =
    ["subvolume create", "subvolume rm", "subvolume snapshot rm", "subvolume snapshot clone"];

fn nothing<T>(_: T) -> Answer {
    command::done("")
}

/// Stock's manager ends a module's output with a newline.
fn line(text: impl Into<String>) -> Answer {
    let text = text.into();
    command::text(if text.is_empty() { text } else { text + "\n" })
}

fn indented(value: Value) -> Answer {
    line(python_indented(&value))
}

fn name_list(names: Vec<String>) -> Answer {
    indented(names.into_iter().map(|name| json!({"name": name})).collect())
}

fn existence(kind: &str, names: &[String]) -> Answer {
    line(format!("{}{kind} exists", if names.is_empty() { "no " } else { "" }))
}

fn unknown(request: &CommandRequest) -> Answer {
    fail(Errno::EINVAL, format!("No handler found for '{}'", request.prefix))
}

impl<M: Mount> Volume<M> {
    /// Carries out a command whose sender has the right to. `mon_addrs` are for the outputs of `info`.
    pub async fn run(self: &Rc<Self>, request: &CommandRequest, mon_addrs: &[String]) -> Answer {
        let words = request.prefix.strip_prefix("fs ").unwrap_or_default();
        let answer = match words.split_once(' ') {
            Some(("volume", "info")) => self.volume_info(mon_addrs).await.and_then(indented),
            Some(("subvolumegroup", verb)) => self.run_on_group(verb, request, mon_addrs).await,
            None if words == "quiesce" => self.quiesce(request).await,
            _ => self.run_on_subvolume(words, request, mon_addrs).await,
        };

        if LEAVE_WORK.contains(&words) {
            self.wake();
        }

        match answer {
            Err((Errno::ENOENT, _)) if words.ends_with(" rm") && request.flag("force") => nothing(()),
            Err((Errno::EAGAIN, why)) if words == "subvolume rm" && !request.flag("force") => {
                fail(Errno::EAGAIN, why + " (use --force to override)")
            }
            answer => answer,
        }
    }

    /// All but the pools, whose figures the manager has.
    async fn volume_info(&self, mon_addrs: &[String]) -> Result<Value> {
        let mut info = json!({"mon_addrs": mon_addrs});
        if let Some(base) = self.find_dir(BASE).await? {
            info["used_size"] = self.fs.stat(&base).await.during("stat")?.stat.rstat.rbytes.into();
            info["pending_subvolume_deletions"] = match self.find_dir(TRASH).await? {
                Some(trash) => self.names(&trash, usize::MAX, |_, _| true).await?.len().into(),
                None => 0.into(),
            };
        }

        Ok(info)
    }

    async fn run_on_group(&self, verb: &str, request: &CommandRequest, mon_addrs: &[String]) -> Answer {
        match verb {
            "ls" => return name_list(self.list_groups(usize::MAX).await?),
            "exist" => return existence("subvolumegroup", &self.list_groups(1).await?),
            _ => {}
        }

        let group = GroupId::new(Some(need(request, "group_name")?))?;
        if group.0.is_none() {
            return fail(Errno::EINVAL, "subvolume group name '' is invalid");
        }

        let _guard = self.locks.lock([Key::Path(group.path())]).await;
        match verb {
            "create" => return self.create_group(&group, Attrs::of(request)?).await.and_then(nothing),
            "rm" => return self.remove_group(&group).await.and_then(nothing),
            _ => {}
        }

        let dir = self.open_group(&group).await?;
        match verb {
            "getpath" => line(group.path()),
            "info" => indented(self.describe(&dir, mon_addrs).await?),
            "resize" => indented(self.resize(&dir, request, Owner::Group).await?),
            "pin" => indented(self.pin(&dir, request).await?),
            "snapshot ls" => name_list(self.snapshots(&dir).await?),
            "snapshot rm" => {
                self.remove_snapshot_of(&dir, &need(request, "snap_name")?).await.and_then(nothing)
            }
            "snapshot create" => fail(Errno::ENOSYS, "subvolume group snapshots are not supported"),
            _ => unknown(request),
        }
    }

    async fn run_on_subvolume(&self, words: &str, request: &CommandRequest, mon_addrs: &[String]) -> Answer {
        let group = || GroupId::new(request.str("group_name"));
        let name = if words.starts_with("clone ") { "clone_name" } else { "sub_name" };
        let id = || SubvolumeId::new(request.str("group_name"), need(request, name)?);
        match words {
            "subvolume ls" => name_list(self.list_subvolumes(&group()?, usize::MAX).await?),
            "subvolume exist" => match self.list_subvolumes(&group()?, 1).await {
                Err((Errno::ENOENT, _)) => existence("subvolume", &[]),
                names => existence("subvolume", &names?),
            },
            "subvolume create" => self.create_subvolume(&id()?, request).await.and_then(nothing),
            "subvolume snapshot clone" => self.create_clone(&id()?, request).await.and_then(nothing),
            "subvolume evict" => self.evict(&id()?, request).await.and_then(nothing),
            "clone cancel" => self.cancel_clone(&id()?).await.and_then(nothing),
            _ => match OPERATIONS.iter().find(|(known, _)| *known == words) {
                Some((_, "rm")) if request.flag("force") => {
                    self.operate(&id()?, "rm-force", request, mon_addrs).await
                }
                Some((_, operation)) => self.operate(&id()?, operation, request, mon_addrs).await,
                None => unknown(request),
            },
        }
    }

    async fn operate(
        &self,
        id: &SubvolumeId,
        operation: &str,
        request: &CommandRequest,
        mon_addrs: &[String],
    ) -> Answer {
        let _guard = self.locks.lock([Key::Path(id.path())]).await;
        let subvolume = self.open(id, operation).await?;
        let snapshot = || need(request, "snap_name");
        if let Some(verb) = operation.strip_prefix("user-metadata-") {
            return line(self.metadata(subvolume, USER_METADATA, verb, request).await?);
        }

        if let Some(verb) = operation.strip_prefix("snap-metadata-") {
            self.open_snapshot(subvolume.snapshot_dir()?, &snapshot()?).await?;
            return line(self.metadata(subvolume, &metadata_section(&snapshot()?), verb, request).await?);
        }

        match operation {
            "getpath" => line(subvolume.path()),
            "info" => indented(self.subvolume_info(&subvolume, mon_addrs).await?),
            "resize" => indented(self.resize(subvolume.data()?, request, Owner::Subvolume).await?),
            "pin" => indented(self.pin(&subvolume.base, request).await?),
            "rm" | "rm-force" => {
                self.remove_subvolume(subvolume, request.flag("retain_snapshots")).await.and_then(nothing)
            }
            "allow-access" => line(self.authorize(&subvolume, request).await?),
            "deny-access" => self.deauthorize(&subvolume, request).await.and_then(nothing),
            "auth-list" => indented(self.authorized_list(&subvolume).await?),
            "snap-create" => self.create_snapshot(subvolume, &snapshot()?).await.and_then(nothing),
            "snap-rm" => self.remove_snapshot(subvolume, &snapshot()?).await.and_then(nothing),
            "snap-ls" => name_list(self.snapshots(subvolume.snapshot_dir()?).await?),
            "snap-info" => indented(self.snapshot_info(&subvolume, &snapshot()?).await?),
            "snap-getpath" => line(self.snapshot_path(&subvolume, &snapshot()?).await?),
            "snap-protect" | "snap-unprotect" => command::done(format!(
                "Deprecation warning: 'snapshot {}' call is deprecated and will be removed in a future release",
                operation.trim_start_matches("snap-")
            )),
            "clone-status" => line(format!("{:#}", self.clone_status(&subvolume).await)),
            _ => unknown(request),
        }
    }
}
