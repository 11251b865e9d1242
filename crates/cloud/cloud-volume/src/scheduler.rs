//! The scheduler: the backend for a volume, by its type's extra specs and by capacity. It follows Cinder's
//! capabilities filter, capacity filter and capacity weigher.

use crate::hints::Affinity;
use cloud_state::storage::{Backend, Capacity, HOST_USER, Health, Owner, Protocol};
use cloud_state::vault::mac;
use cloud_state::volume::{Metadata, Tables, VolumesBy};
use cloud_state::{LocalState, uuid_of};
use http_core::query::parse_bool;
use serde_json::{Value, json};

/// The extra spec that lists the zones of a type.
pub const ZONES_SPEC: &str = "RESKEY:availability_zones";

/// What a volume needs of its backend.
#[derive(Clone, Copy, Debug)]
pub struct BackendRequest<'a> {
    /// Its type's extra specs.
    pub specs: &'a Metadata,
    /// Its size.
    pub gib: u64,
    /// The backend of its source. That one is taken if it fits, because there a clone copies nothing.
    pub near: Option<&'a str>,
    /// The availability zone that it must be in. Without one, the default zone is preferred.
    pub zone: Option<&'a str>,
    /// The scheduler hints of a new volume.
    pub affinity: Option<&'a Affinity>,
}

fn gib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 30)
}

fn allocated_gib(all: &Tables, backend: &Backend) -> u64 {
    let arriving: u64 = all.moves.iter().filter(|m| m.backend == backend.name).map(|m| m.size).sum();
    all.volumes.totals(VolumesBy::Backend(&backend.name)).amounts[0] + arriving
}

fn capacity(local: &LocalState, backend: &Backend) -> Option<Capacity> {
    local.backends.get(&backend.name)?.capacity()
}

/// True if the backend's cluster answered at the last probe.
pub fn is_up(local: &LocalState, backend: &Backend) -> bool {
    matches!(local.backends.get(&backend.name), Some(Health::Up(_)))
}

/// The FSID of a backend's cluster. That of the cloud's own is unknown until it was reached.
pub fn fsid<'a>(local: &'a LocalState, backend: &'a Backend) -> Option<&'a str> {
    backend.pool.account.cluster.as_deref().or(local.ceph.as_ref().map(|ceph| ceph.fsid.as_str()))
}

/// The libvirt secret that stock's Nova looks for. Cinder's default is the FSID, which two users of one
/// cluster cannot share.
pub fn secret_for_nova(backend: &Backend, fsid: &str) -> String {
    match (&backend.secret_uuid, backend.pool.account.user.as_str()) {
        (Some(uuid), _) => uuid.clone(),
        (None, HOST_USER) => fsid.to_owned(),
        (None, user) => uuid_of(&mac(b"secret", &[fsid.as_bytes(), user.as_bytes()])),
    }
}

/// What a backend says of itself. Extra specs are compared with this.
pub fn capabilities(local: &LocalState, all: &Tables, backend: &Backend) -> Value {
    let capacity_of = |bytes: fn(Capacity) -> u64| match capacity(local, backend) {
        Some(capacity) => json!((gib(bytes(capacity)) * 100.0).round() / 100.0),
        None => json!("unknown"),
    };

    let fsid = fsid(local, backend).unwrap_or_default();
    let pool = &backend.pool;
    json!({
        "vendor_name": "Open Source", "driver_version": "1.3.0", "storage_protocol": backend.protocol,
        "total_capacity_gb": capacity_of(|c| c.total_bytes), "free_capacity_gb": capacity_of(|c| c.free_bytes),
        "reserved_percentage": backend.reserved_percentage, "multiattach": true,
        "thin_provisioning_support": true, "max_over_subscription_ratio": format!("{:?}", backend.over_subscription),
        "location_info": format!("ceph:/etc/ceph/ceph.conf:{fsid}:{}:{}", pool.account.user, pool.name),
        "backend_state": if is_up(local, backend) { "up" } else { "down" }, "qos_support": true,
        "volume_backend_name": backend.volume_backend_name, "replication_enabled": false,
        "allocated_capacity_gb": allocated_gib(all, backend), "filter_function": null, "goodness_function": null,
    })
}

/// True if a capability's value meets an extra spec, which may begin with one of Cinder's operators.
pub fn satisfies(value: &Value, spec: &str) -> bool {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut words = spec.split_whitespace();
    let operator = words.next().unwrap_or_default();
    let operand = words.clone().next().unwrap_or_default();
    let by_number = text.parse::<f64>().ok().zip(operand.parse::<f64>().ok());
    let order = match operator.strip_prefix('s') {
        Some(_) => Some(text.as_str().cmp(operand)),
        None => by_number.and_then(|(have, wanted)| have.partial_cmp(&wanted)),
    };

    match operator {
        "<or>" => words.step_by(2).any(|word| word == text),
        "<in>" => text.contains(operand),
        "<is>" => parse_bool(&text).unwrap_or(false) == parse_bool(operand).unwrap_or(false),
        "==" | "s==" => order.is_some_and(|order| order.is_eq()),
        "!=" | "s!=" => order.is_some_and(|order| order.is_ne()),
        "=" | ">=" | "s>=" => order.is_some_and(|order| order.is_ge()),
        "<=" | "s<=" => order.is_some_and(|order| order.is_le()),
        "s>" => order.is_some_and(|order| order.is_gt()),
        "s<" => order.is_some_and(|order| order.is_lt()),
        _ => text == spec || value.is_boolean() && parse_bool(spec) == value.as_bool(),
    }
}

/// The protocol by which a backend serves volumes with these extra specs. `None` if it has none that they
/// accept.
pub fn protocol(backend: &Backend, specs: &Metadata) -> Option<Protocol> {
    let spec = specs.get("storage_protocol").or(specs.get("capabilities:storage_protocol"));
    let offered = [backend.protocol, Protocol::Rbd].into_iter();
    let mut offered = offered.chain(backend.gateways.is_some().then_some(Protocol::Iscsi));
    offered.find(|protocol| spec.is_none_or(|spec| satisfies(&json!(protocol), spec)))
}

/// True while the cloud has only the backend that it came with. As before there were backends, that takes
/// volumes of each size, answers to each name, and ignores specs that name none of its capabilities.
fn is_unconfigured(all: &Tables) -> bool {
    all.storage().backends.values().all(|backend| backend.owner == Owner::Default)
}

/// Refuses a backend that lacks what a type's extra specs ask for.
pub fn check_specs(
    local: &LocalState,
    all: &Tables,
    backend: &Backend,
    specs: &Metadata,
) -> Result<(), String> {
    let has_zones = all.storage().backends.values().any(|backend| backend.zone.is_some());
    if has_zones
        && specs.get(ZONES_SPEC).is_some_and(|list| list.split(',').all(|zone| zone.trim() != backend.zone()))
    {
        return Err("No backend is in a zone of the volume's type.".to_owned());
    }

    let capabilities = capabilities(local, all, backend);
    for (key, spec) in specs {
        let name = match key.split_once(':') {
            None => key,
            Some(("capabilities", name)) => name,
            // It is meant for a driver.
            Some(_) => continue,
        };

        let is_met = match (name, capabilities.get(name)) {
            // Each backend can do both.
            ("multiattach", _) => true,
            ("volume_backend_name", _) | (_, None) if is_unconfigured(all) => true,
            ("storage_protocol", _) => protocol(backend, specs).is_some(),
            (_, value) => value.is_some_and(|value| satisfies(value, spec)),
        };
        if !is_met {
            return Err("No backend has the capabilities that the volume's type asks for.".to_owned());
        }
    }

    Ok(())
}

/// The GiB that may still be allocated to volumes. `None` if the capacity is unknown, as in a cluster whose
/// OSDs have not reported yet.
fn virtual_free_gib(local: &LocalState, all: &Tables, backend: &Backend) -> Option<f64> {
    let Capacity { total_bytes, free_bytes } = capacity(local, backend).filter(|c| c.total_bytes > 0)?;
    let reserved = gib(total_bytes) * f64::from(backend.reserved_percentage) / 100.0;
    let unpromised = gib(total_bytes) * backend.over_subscription - allocated_gib(all, backend) as f64;
    Some(unpromised.min((gib(free_bytes) - reserved) * backend.over_subscription))
}

/// Refuses a backend that cannot take one more such volume. The reason is for tenants, and names no backend.
pub fn check(
    local: &LocalState,
    all: &Tables,
    backend: &Backend,
    request: &BackendRequest<'_>,
) -> Result<(), String> {
    check_specs(local, all, backend, request.specs)?;
    if request.affinity.is_some_and(|affinity| !affinity.allows(backend)) {
        return Err("No backend for the volume's type meets the scheduler hints.".to_owned());
    }
    if backend.disabled.is_some() {
        return Err("The backends for the volume's type are disabled.".to_owned());
    }

    let is_full = virtual_free_gib(local, all, backend).is_some_and(|free| free < request.gib as f64);
    if is_full && !is_unconfigured(all) {
        return Err(format!("No backend for the volume's type has capacity for {} GiB.", request.gib));
    }

    Ok(())
}

/// The backend for a new volume. One that does not answer is taken only if no other fits: the volume waits.
pub fn choose<'s>(
    local: &LocalState,
    all: &'s Tables,
    request: &BackendRequest<'_>,
) -> Result<&'s Backend, String> {
    let backends =
        || all.storage().backends.values().filter(|b| request.zone.is_none_or(|zone| zone == b.zone()));
    let rank = |backend: &Backend| {
        let free = virtual_free_gib(local, all, backend).unwrap_or(0.0) as u64;
        let fewer = std::cmp::Reverse(allocated_gib(all, backend));
        (
            request.near == Some(backend.name.as_str()),
            backend.zone.is_none(),
            is_up(local, backend),
            free,
            fewer,
        )
    };

    let best = backends().filter(|b| check(local, all, b, request).is_ok()).max_by_key(|b| rank(b));
    best.ok_or_else(|| {
        let closest = backends().max_by_key(|b| {
            let has_specs = check_specs(local, all, b, request.specs).is_ok();
            (has_specs, request.affinity.is_none_or(|affinity| affinity.allows(b)))
        });
        let why = closest.and_then(|backend| check(local, all, backend, request).err());
        format!("No valid backend was found. {}", why.as_deref().unwrap_or("The cloud has none."))
    })
}
