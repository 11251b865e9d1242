//! The filters of Cinder's lists.
//!
//! `key=value` compares a column, and `key~=value` looks for a part of it. Of a repeated key the last value
//! counts. Cinder lets members use fewer columns than administrators; here all who see a record may filter by
//! it.

use crate::common::{ZONE, service_id};
use crate::literal;
use cloud_state::list::Listed;
use cloud_state::storage::Backend;
use cloud_state::volume::{
    Attachment, Backup, Group, GroupSnapshot, GroupType, Metadata, Qos, Snapshot, Tables, Transfer, Volume,
    VolumeType,
};
use cloud_state::{Ctx, Timestamp};
use http_core::Fault;
use http_core::query::{Comparison, boolean};
use std::collections::BTreeMap;

/// Keys of a query that are no filters on a column.
const NOT_FILTERS: &[&str] = &[
    "limit",
    "marker",
    "offset",
    "sort",
    "sort_key",
    "sort_dir",
    "with_count",
    "all_tenants",
    "is_public",
    "list_volume",
];

/// A column of a record, with the way to compare it.
pub enum Column<T> {
    /// Text that users chose.
    Text(fn(&T) -> Option<&str>),
    /// An id or a status. Its case does not count, and a list of several may be asked for.
    Keyword(fn(&T) -> Option<&str>),
    Number(fn(&T) -> u64),
    Bool(fn(&T) -> bool),
    Time(fn(&T) -> Option<Timestamp>),
    Map(fn(&T) -> Metadata),
    /// `host@backend#pool` of the volume with this id. The end may be left out.
    Host(fn(&T) -> &str),
    /// The id of that backend's service.
    Service(fn(&T) -> &str),
    /// That backend's availability zone.
    Zone(fn(&T) -> &str),
    /// The `migration_status` of that volume.
    Migration(fn(&T) -> &str),
}

use Column::{Bool, Host, Keyword, Map, Migration, Number, Service, Text, Time, Zone};

/// A record whose lists have filters.
pub trait Filtered: Listed + Sized + 'static {
    /// From this microversion on a member's unknown filter is refused. Before, it is ignored.
    const STRICT_FROM: u16 = 31;

    /// The column that a key of the query names.
    fn column(key: &str) -> Option<Column<Self>>;
}

type Filter<T> = Box<dyn Fn(&T) -> bool>;

fn by_backend<T: 'static>(
    all: &Tables,
    volume: fn(&T) -> &str,
    is: impl Fn(&Backend) -> bool + 'static,
) -> Filter<T> {
    let all = all.clone();
    Box::new(move |t| all.volumes.get(volume(t)).and_then(|v| all.backend(&v.placement)).is_some_and(&is))
}

fn filter<T: 'static>(all: &Tables, column: Column<T>, key: &str, text: String) -> Result<Filter<T>, Fault> {
    let alternatives = |text: String| literal::list(&text).unwrap_or_else(|| vec![text]);
    let filter: Filter<T> = match column {
        Text(field) | Keyword(field) if key.ends_with('~') => {
            let part = text.to_lowercase();
            Box::new(move |t| field(t).is_some_and(|have| have.to_lowercase().contains(&part)))
        }
        Text(field) => Box::new(move |t| field(t) == Some(&text)),
        Keyword(field) => {
            let wanted = alternatives(text);
            Box::new(move |t| {
                field(t).is_some_and(|have| wanted.iter().any(|w| w.eq_ignore_ascii_case(have)))
            })
        }
        Number(field) => {
            let wanted: Vec<u64> = alternatives(text).iter().filter_map(|n| n.parse().ok()).collect();
            Box::new(move |t| wanted.contains(&field(t)))
        }
        Bool(field) => {
            let wanted = boolean(key, &text)?;
            Box::new(move |t| field(t) == wanted)
        }
        Time(field) => {
            let bounds =
                text.split(',').map(|b| Comparison::with_time(key, b)).collect::<Result<Vec<_>, _>>()?;
            let holds = move |have: Timestamp| {
                bounds.iter().all(|(operator, at)| operator.holds(have, Timestamp::from(*at)))
            };
            Box::new(move |t| field(t).is_some_and(&holds))
        }
        // As in Cinder, a value that is no dict matches nothing.
        Map(field) => {
            let wanted = literal::dict(&text);
            Box::new(move |t| {
                let have = field(t);
                wanted.as_ref().is_some_and(|pairs| pairs.iter().all(|(k, v)| have.get(k) == Some(v)))
            })
        }
        Host(volume) => by_backend(all, volume, move |backend| {
            let host = backend.host();
            host.strip_prefix(&text).is_some_and(|rest| rest.is_empty() || rest.starts_with(['@', '#']))
        }),
        Migration(volume) => {
            let all = all.clone();
            let wanted = alternatives(text);
            let status = move |t: &T| crate::move_status::migration_status(&all, volume(t));
            Box::new(move |t| status(t).is_some_and(|have| wanted.iter().any(|w| w == have)))
        }
        Zone(volume) => {
            let wanted = alternatives(text);
            by_backend(all, volume, move |backend| {
                wanted.iter().any(|w| w.eq_ignore_ascii_case(backend.zone()))
            })
        }
        Service(volume) => by_backend(all, volume, move |backend| service_id(&backend.name) == text),
    };
    Ok(filter)
}

/// A test for all filters of a request.
pub fn parse<T: Filtered>(ctx: &Ctx<'_>, all: &Tables) -> Result<impl Fn(&T) -> bool + use<T>, Fault> {
    let mut filters: Vec<Filter<T>> = Vec::new();
    let pairs = ctx.request.queries().filter(|(key, _)| !NOT_FILTERS.contains(&key.as_str()));
    for (key, text) in pairs.collect::<BTreeMap<_, _>>() {
        match T::column(key.strip_suffix('~').unwrap_or(&key)) {
            Some(column) => filters.push(filter(all, column, &key, text)?),
            // Cinder hands an administrator's filters to its database, where an unknown one matches nothing.
            None if ctx.caller().is_admin() => filters.push(Box::new(|_| false)),
            None if ctx.is_from(T::STRICT_FROM) => {
                return Err(Fault::bad_request(format!(
                    "Invalid filters {key:.100} are found in query options."
                )));
            }
            None => {}
        }
    }

    Ok(move |record: &T| filters.iter().all(|f| f(record)))
}

impl Filtered for Volume {
    fn column(key: &str) -> Option<Column<Volume>> {
        let column: Column<Volume> = match key {
            "id" => Keyword(|v| Some(&v.id)),
            "name" | "display_name" => Text(|v| v.name.as_deref()),
            "description" | "display_description" => Text(|v| v.description.as_deref()),
            "status" => Keyword(|v| Some(v.status.word())),
            "project_id" => Keyword(|v| Some(&v.project)),
            "user_id" => Keyword(|v| Some(&v.user)),
            "volume_type_id" => Keyword(|v| Some(&v.volume_type_id)),
            "snapshot_id" => Keyword(|v| v.snapshot.as_deref()),
            "source_volid" => Keyword(|v| v.source.as_deref()),
            "availability_zone" => Zone(|v| &v.id),
            "service_uuid" => Service(|v| &v.id),
            "group_id" => Keyword(|v| v.group.as_deref()),
            "encryption_key_id" => Keyword(|v| v.encryption.as_ref().map(|key| key.id.as_str())),
            "consistencygroup_id" | "replication_status" => Keyword(|_| None),
            "migration_status" => Migration(|v| &v.id),
            "host" => Host(|v| &v.id),
            "size" => Number(|v| v.size),
            "bootable" => Bool(|v| v.bootable),
            "multiattach" => Bool(|v| v.multiattach),
            "consumes_quota" | "use_quota" => Bool(|_| true),
            "created_at" => Time(|v| Some(v.created)),
            "updated_at" => Time(|v| v.updated),
            "metadata" => Map(|v| v.metadata.clone().into_iter().chain(v.own_metadata.clone()).collect()),
            "glance_metadata" => Map(|v| v.image_metadata.clone()),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for Snapshot {
    fn column(key: &str) -> Option<Column<Snapshot>> {
        let column: Column<Snapshot> = match key {
            "id" => Keyword(|s| Some(&s.id)),
            "name" | "display_name" => Text(|s| s.name.as_deref()),
            "description" | "display_description" => Text(|s| s.description.as_deref()),
            "status" => Keyword(|s| Some(s.status.word())),
            "project_id" => Keyword(|s| Some(&s.project)),
            "user_id" => Keyword(|s| Some(&s.user)),
            "volume_id" => Keyword(|s| Some(&s.volume)),
            "volume_type_id" => Keyword(|s| Some(&s.volume_type_id)),
            "availability_zone" => Zone(|s| &s.volume),
            "group_snapshot_id" => Keyword(|s| s.group_snapshot.as_deref()),
            "cgsnapshot_id" => Keyword(|_| None),
            "host" => Host(|s| &s.volume),
            "size" | "volume_size" => Number(|s| s.size),
            "consumes_quota" | "use_quota" => Bool(|_| true),
            "created_at" => Time(|s| Some(s.created)),
            "updated_at" => Time(|s| s.updated),
            "metadata" => Map(|s| s.metadata.clone()),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for Backup {
    fn column(key: &str) -> Option<Column<Backup>> {
        let column: Column<Backup> = match key {
            "id" => Keyword(|b| Some(&b.id)),
            "name" | "display_name" => Text(|b| b.name.as_deref()),
            "description" | "display_description" => Text(|b| b.description.as_deref()),
            "status" => Keyword(|b| Some(b.status.word())),
            "project_id" => Keyword(|b| Some(&b.project)),
            "user_id" => Keyword(|b| Some(&b.user)),
            "volume_id" => Keyword(|b| Some(&b.volume)),
            "snapshot_id" => Keyword(|b| b.snapshot.as_deref()),
            "parent_id" => Keyword(|b| b.parent.as_deref()),
            "availability_zone" => Keyword(|_| Some(ZONE)),
            "size" => Number(|b| b.size),
            "created_at" => Time(|b| Some(b.created)),
            "updated_at" => Time(|b| b.updated),
            "metadata" => Map(|b| b.metadata.clone()),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for Attachment {
    fn column(key: &str) -> Option<Column<Attachment>> {
        let column: Column<Attachment> = match key {
            "id" => Keyword(|a| Some(&a.id)),
            "status" | "attach_status" => Keyword(|a| Some(a.status.word())),
            "project_id" => Keyword(|a| Some(&a.project)),
            "volume_id" => Keyword(|a| Some(&a.volume)),
            "instance_id" | "instance_uuid" => Keyword(|a| a.server.as_deref()),
            "attach_mode" => Keyword(|a| a.mode.as_deref()),
            "attached_host" => Text(|a| a.host.as_deref()),
            "mountpoint" => Text(|a| a.device.as_deref()),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for Transfer {
    // Cinder refuses no filter here.
    const STRICT_FROM: u16 = u16::MAX;

    fn column(key: &str) -> Option<Column<Transfer>> {
        let column: Column<Transfer> = match key {
            "id" => Keyword(|t| Some(&t.id)),
            "name" | "display_name" => Text(|t| t.name.as_deref()),
            "project_id" | "source_project_id" => Keyword(|t| Some(&t.from)),
            "volume_id" => Keyword(|t| Some(&t.volume)),
            "no_snapshots" => Bool(|t| t.no_snapshots),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for VolumeType {
    const STRICT_FROM: u16 = 52;

    fn column(key: &str) -> Option<Column<VolumeType>> {
        let column: Column<VolumeType> = match key {
            "id" => Keyword(|t| Some(&t.id)),
            "name" => Text(|t| Some(&t.name)),
            "description" => Text(|t| t.description.as_deref()),
            "extra_specs" => Map(|t| t.specs.clone()),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for Qos {
    fn column(key: &str) -> Option<Column<Qos>> {
        let column: Column<Qos> = match key {
            "id" => Keyword(|q| Some(&q.id)),
            "name" => Text(|q| Some(&q.name)),
            "consumer" => Keyword(|q| Some(&q.consumer)),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for Group {
    fn column(key: &str) -> Option<Column<Group>> {
        let column: Column<Group> = match key {
            "id" => Keyword(|g| Some(&g.id)),
            "name" => Text(|g| g.name.as_deref()),
            "description" => Text(|g| g.description.as_deref()),
            "status" => Keyword(|g| Some(g.status.word())),
            "project_id" => Keyword(|g| Some(&g.project)),
            "group_type_id" => Keyword(|g| Some(&g.group_type)),
            "group_snapshot_id" => Keyword(|g| g.source_snapshot.as_deref()),
            "source_group_id" => Keyword(|g| g.source_group.as_deref()),
            "availability_zone" => Keyword(|_| Some(ZONE)),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for GroupSnapshot {
    fn column(key: &str) -> Option<Column<GroupSnapshot>> {
        let column: Column<GroupSnapshot> = match key {
            "id" => Keyword(|s| Some(&s.id)),
            "name" => Text(|s| s.name.as_deref()),
            "description" => Text(|s| s.description.as_deref()),
            "status" => Keyword(|s| Some(s.status.word())),
            "project_id" => Keyword(|s| Some(&s.project)),
            "group_id" => Keyword(|s| Some(&s.group)),
            "group_type_id" => Keyword(|s| Some(&s.group_type)),
            _ => return None,
        };
        Some(column)
    }
}

impl Filtered for GroupType {
    // Cinder refuses no filter here.
    const STRICT_FROM: u16 = u16::MAX;

    fn column(key: &str) -> Option<Column<GroupType>> {
        let column: Column<GroupType> = match key {
            "id" => Keyword(|t| Some(&t.id)),
            "name" => Text(|t| Some(&t.name)),
            _ => return None,
        };
        Some(column)
    }
}
