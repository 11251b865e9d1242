//! Lists of servers: their order and pages. `filters` chooses the servers.

use super::server::Server;
use super::view::{self, Form};
use super::{filters, query};
use crate::When;
use crate::ctx::{Ctx, Reply};
use crate::list::{Key, Listed, page};
use crate::state::State;
use http_core::{Answer, Fault, Request};
use serde_json::{Value, json};

/// Sort keys that Nova ignores before 2.75, and refuses from then on.
const IGNORED_SORT_KEYS: &str = "architecture cell_name cleaned default_ephemeral_device default_swap_device \
    deleted deleted_at disable_terminate ephemeral_gb ephemeral_key_uuid id key_data launched_on memory_mb \
    os_type reservation_id root_gb shutdown_terminate user_data vcpus vm_mode";

impl Listed for Server {
    const SORT_KEYS: &'static [&'static str] = &[
        "access_ip_v4",
        "access_ip_v6",
        "auto_disk_config",
        "availability_zone",
        "config_drive",
        "created_at",
        "display_description",
        "display_name",
        "host",
        "hostname",
        "image_ref",
        "instance_type_id",
        "kernel_id",
        "key_name",
        "launch_index",
        "launched_at",
        "locked",
        "locked_by",
        "node",
        "power_state",
        "progress",
        "project_id",
        "ramdisk_id",
        "root_device_name",
        "task_state",
        "terminated_at",
        "updated_at",
        "user_id",
        "uuid",
        "vm_state",
    ];
    fn id(&self) -> &str {
        &self.id
    }
    fn sort_key(&self, name: &str) -> Key {
        let when = |t: Option<When>| t.map_or(Key::Nothing, |t| t.as_micros().into());
        match name {
            "created_at" => self.created.as_micros().into(),
            "updated_at" => self.updated.as_micros().into(),
            "launched_at" => when(self.launched),
            "terminated_at" => when(self.ended),
            "display_name" => self.name.as_str().into(),
            "display_description" => (&self.description).into(),
            "host" | "node" => (&self.host).into(),
            "hostname" => self.hostname.as_str().into(),
            "image_ref" => (&self.image).into(),
            "instance_type_id" => self.size.flavor.as_str().into(),
            "availability_zone" => (&self.zone).into(),
            "key_name" => (&self.key.as_ref().map(|k| k.name.clone())).into(),
            "launch_index" => u64::from(self.launch_index).into(),
            "project_id" => self.project.as_str().into(),
            "user_id" => self.user.as_str().into(),
            "uuid" => self.id.as_str().into(),
            "vm_state" => self.life.word().into(),
            "task_state" => self.doing().map_or(Key::Nothing, Key::from),
            "locked" => u64::from(self.locked).into(),
            "locked_by" => filters::locked_by(self).map_or(Key::Nothing, Key::from),
            "access_ip_v4" => self.access_v4.as_str().into(),
            "access_ip_v6" => self.access_v6.as_str().into(),
            "auto_disk_config" => u64::from(self.auto_disk).into(),
            "config_drive" => u64::from(self.config_drive).into(),
            "power_state" => u64::from(view::power(self)).into(),
            "root_device_name" => self.disks.first().map_or(Key::Nothing, |d| d.target.as_str().into()),
            // The same for all servers.
            _ => Key::Nothing,
        }
    }
}

/// The request with the sort keys that count. An ignored one becomes `progress`, which all servers share.
fn with_valid_order(ctx: &Ctx<'_>) -> Result<Request, Fault> {
    let keys = ctx.request.query_all("sort_key");
    if let Some(key) = keys.iter().find(|k| matches!(k.trim(), "host" | "node") && !ctx.caller().has("admin"))
    {
        return Err(Fault::forbidden(format!("Only administrators can sort servers by {key}")));
    }
    let is_ignored = |key: &str| !ctx.is_from(75) && IGNORED_SORT_KEYS.split(' ').any(|k| k == key);
    let pairs = ctx.request.query.split('&').map(|pair| match pair.strip_prefix("sort_key=") {
        Some(key) if is_ignored(key) => "sort_key=progress",
        _ => pair,
    });
    Ok(Request { query: pairs.collect::<Vec<_>>().join("&"), ..ctx.request.clone() })
}

fn listed(ctx: &Ctx<'_>, state: &State, show: impl Fn(&Server) -> Value) -> Reply {
    // The marker may be a server that was deleted since the last page.
    let sees = |s: &&Server| ctx.caller().has("admin") || ctx.caller().project() == Some(&s.project);
    let marker = ctx.request.query("marker").and_then(|id| state.compute.servers.get(&id)).filter(sees);
    let cut = page(&with_valid_order(ctx)?, filters::select(ctx, state)?, marker, query::PAGE_MAX)?;
    let cut = cut.ok_or_else(|| query::unknown_marker(ctx))?;
    let mut body = json!({"servers": cut.items.iter().map(|s| show(s)).collect::<Value>()});
    query::link_next(ctx, &mut body, "servers_links", &cut, |s| &s.id);
    Ok(Answer::json(200, &body))
}
/// `GET /servers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |s| view::short(ctx, s))
}
/// `GET /servers/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |s| view::json(ctx, state, s, Form::Detail))
}
