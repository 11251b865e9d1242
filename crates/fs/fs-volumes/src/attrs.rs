//! What groups and subvolumes share: owner, mode, layout, quota and pins of a directory.

use crate::failure::{FsResult, Result, fail};
use crate::names::{BASE, GroupId};
use crate::volume::Volume;
use command::CommandRequest;
use fs_client::{Mount, Node};
use fs_types::client::{SetattrArgs, SetattrMask};
use fs_types::{Layout, Mode};
use rados_core::Rados;
use serde_json::{Value, json};
use std::sync::Arc;
use types::{Errno, Utime};

pub(crate) const MAX_BYTES: &str = "ceph.quota.max_bytes";

/// Whose directory it is. Stock's texts differ by that.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    Group,
    Subvolume,
}

/// What a directory should have; what is `None` stays or is inherited.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attrs {
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub permissions: u32,
    pub pool: Option<String>,
    pub namespace: Option<String>,
    pub quota: Option<i64>,
}

impl Attrs {
    /// The arguments of a `create`.
    pub fn of(request: &CommandRequest) -> Result<Attrs> {
        let mode = request.str("mode").unwrap_or_else(|| "755".to_owned());
        let Ok(permissions) = u32::from_str_radix(mode.trim().trim_start_matches("0o"), 8) else {
            return fail(Errno::EINVAL, format!("Invalid mode '{mode}'"));
        };

        let id = |name: &str| {
            let invalid = |_| (Errno::EINVAL, format!("invalid {}", name.to_uppercase()));
            request.str(name).map(|text| text.parse().map_err(invalid)).transpose()
        };

        let size = |text: String| {
            let size = text.parse().ok().filter(|size| *size >= 0);
            size.ok_or_else(|| (Errno::EINVAL, format!("invalid size specified: '{text}'")))
        };
        Ok(Attrs {
            uid: id("uid")?,
            gid: id("gid")?,
            permissions,
            pool: request.str("pool_layout").filter(|pool| !pool.is_empty()),
            namespace: None,
            quota: request.str("size").map(size).transpose()?,
        })
    }
}

/// `2026-01-31 12:00:00`, in UTC.
pub(crate) fn timestamp(time: Utime) -> String {
    let t = time::OffsetDateTime::UNIX_EPOCH + time::Duration::seconds(time.sec.into());
    let month = u8::from(t.month());
    let (hour, minute, second) = t.to_hms();
    format!("{}-{month:02}-{:02} {hour:02}:{minute:02}:{second:02}", t.year(), t.day())
}

fn percent(used: i64, quota: i64) -> String {
    if quota == 0 { "undefined".to_owned() } else { format!("{:.2}", used as f64 / quota as f64 * 100.0) }
}

impl<M: Mount> Volume<M> {
    pub(crate) async fn pool_name(&self, layout: &Layout) -> Result<String> {
        if layout.is_set() && self.rados().map().pool(layout.pool).is_none() {
            self.rados().await_map(None).await;
        }
        self.rados().map().pool_name(layout.pool).map(str::to_owned).ok_or(Errno::ENODATA).during("getxattr")
    }

    /// The layout that a new directory in a group inherits.
    pub(crate) async fn inherited_layout(&self, group: &GroupId) -> Result<Arc<Layout>> {
        for path in [&group.path(), BASE, "/"] {
            if let Some(dir) = self.find_dir(path).await?.filter(|dir| dir.stat.layout.is_set()) {
                return Ok(dir.stat.layout);
            }
        }
        Err(Errno::ENODATA).during("getxattr")
    }

    /// Gives a directory of `group` its attributes. It gets a layout of its own in any case: users' rights
    /// name its pool, so it must not follow a later change further up.
    pub(crate) async fn apply(&self, dir: &Node, attrs: &Attrs, group: &GroupId, owner: Owner) -> Result<()> {
        let set = async |name, value: String| self.fs.setxattr(dir, name, value).await;
        let mut namespace = attrs.namespace.clone();
        if !dir.stat.layout.is_set() {
            let layout = self.inherited_layout(group).await?;
            set("ceph.dir.layout", layout_text(&layout)).await.during("setxattr")?;
            namespace = namespace.or_else(|| namespace_of(&layout));
        }

        if let Some(pool) = &attrs.pool {
            // The MDS looks for the pool in a map as new as ours.
            self.rados().await_map(None).await;
            if set("ceph.dir.layout.pool", pool.clone())
                .await
                .allow(Errno::EINVAL)
                .during("setxattr")?
                .is_none()
            {
                return fail(
                    Errno::EINVAL,
                    match owner {
                        Owner::Group => format!("Invalid pool layout '{pool}'. It must be a valid data pool"),
                        Owner::Subvolume => format!("invalid pool layout '{pool}' -- need a valid data pool"),
                    },
                );
            }
        }

        if let Some(namespace) = namespace {
            set("ceph.dir.layout.pool_namespace", namespace).await.during("setxattr")?;
        }

        if let Some(quota) = attrs.quota {
            set(MAX_BYTES, quota.to_string()).await.during("setxattr")?;
        }

        let args = SetattrArgs {
            mode: Mode(attrs.permissions & 0o7777),
            uid: attrs.uid.unwrap_or(dir.stat.uid),
            gid: attrs.gid.unwrap_or(dir.stat.gid),
            mask: SetattrMask::MODE | SetattrMask::UID | SetattrMask::GID,
            ..SetattrArgs::default()
        };
        self.fs.setattr(dir, args).await.during("chown")
    }

    /// The members of `info` that both kinds have.
    pub(crate) async fn describe(&self, dir: &Node, mon_addrs: &[String]) -> Result<Value> {
        let stat = self.fs.stat(dir).await.during("stat")?.stat;
        let used = stat.rstat.rbytes;
        let quota = stat.quota.max_bytes;
        Ok(json!({
            "uid": stat.uid,
            "gid": stat.gid,
            "mode": stat.mode.0,
            "atime": timestamp(stat.atime),
            "mtime": timestamp(stat.mtime),
            "ctime": timestamp(stat.ctime),
            "created_at": timestamp(stat.btime),
            "data_pool": self.pool_name(&stat.layout).await?,
            "bytes_quota": if quota == 0 { json!("infinite") } else { json!(quota) },
            "bytes_used": used,
            "bytes_pcent": percent(used, quota),
            "mon_addrs": mon_addrs,
        }))
    }

    pub(crate) async fn resize(&self, dir: &Node, request: &CommandRequest, owner: Owner) -> Result<Value> {
        let kind = if owner == Owner::Group { "subvolume group" } else { "subvolume" };
        let text = command::need(request, "new_size")?.to_lowercase();
        let size = match text.trim().parse::<i64>() {
            Ok(..=0) => return fail(Errno::EINVAL, format!("Invalid {kind} size")),
            Ok(size) => size,
            Err(_) if text == "inf" || text == "infinite" => 0,
            Err(_) => return fail(Errno::EINVAL, format!("invalid size option '{text}'")),
        };

        let stat = self.fs.stat(dir).await.during("stat")?.stat;
        let used = stat.rstat.rbytes;
        if size > 0 && size < used && request.flag("no_shrink") {
            let why = format!("The new size '{size}' would be lesser than the current used size '{used}'");
            return fail(Errno::EINVAL, format!("Can't resize the {kind}. {why}"));
        }

        if size != stat.quota.max_bytes {
            let set = self.fs.setxattr(dir, MAX_BYTES, size.to_string()).await.during("setxattr");
            set.map_err(|(errno, why)| (errno, format!("Cannot set new size for the {kind}. '{why}'")))?;
        }

        Ok(json!([{"bytes_used": used}, {"bytes_quota": size}, {"bytes_pcent": percent(used, size)}]))
    }

    pub(crate) async fn pin(&self, dir: &Node, request: &CommandRequest) -> Result<Value> {
        let setting = command::need(request, "pin_setting")?;
        let (name, value) = match (request.text("pin_type").as_str(), setting.to_lowercase().as_str()) {
            ("export", rank) => ("ceph.dir.pin", rank.parse::<i32>().ok().map(|rank| rank.to_string())),
            ("random", part) => {
                ("ceph.dir.pin.random", part.parse::<f64>().ok().map(|part| part.to_string()))
            }
            ("distributed", "y" | "yes" | "t" | "true" | "on" | "1") => {
                ("ceph.dir.pin.distributed", Some("1".into()))
            }
            ("distributed", "n" | "no" | "f" | "false" | "off" | "0") => {
                ("ceph.dir.pin.distributed", Some("0".into()))
            }
            _ => ("", None),
        };

        let value = value.ok_or_else(|| (Errno::EINVAL, format!("pin value wrong type: {setting}")))?;
        self.fs.setxattr(dir, name, value).await.during("setxattr")?;
        Ok(json!({}))
    }

    /// Bytes that the quotas of a group and above it still allow. Clients enforce quotas, and so must we.
    pub(crate) async fn quota_left(&self, group: &GroupId) -> Result<i64> {
        let mut quota_left = i64::MAX;
        for path in [&group.path(), BASE, "/"] {
            if let Some(dir) = self.find_dir(path).await?.filter(|dir| dir.stat.quota.max_bytes > 0) {
                let stat = self.fs.stat(&dir).await.during("stat")?.stat;
                quota_left = quota_left.min(stat.quota.max_bytes.saturating_sub(stat.rstat.rbytes));
            }
        }

        Ok(quota_left)
    }
}

/// The value of a layout's virtual xattr, without the namespace.
pub(crate) fn layout_text(layout: &Layout) -> String {
    let Layout { stripe_unit, stripe_count, object_size, pool, .. } = layout;
    format!("stripe_unit={stripe_unit} stripe_count={stripe_count} object_size={object_size} pool={pool}")
}

pub(crate) fn namespace_of(layout: &Layout) -> Option<String> {
    (!layout.namespace.is_empty()).then(|| String::from_utf8_lossy(&layout.namespace).into_owned())
}
