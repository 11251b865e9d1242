//! Backends as administrators see Cinder's: services, hosts, pools and capabilities.

use crate::common::{ZONE, required};
use crate::{policy as rule, scheduler, volume_types};
use cloud_api::Success;
use cloud_api::volume::services::{
    self as api, BackendCapabilities, BackendPools, Capability, ChangedService, HostUses, ServiceChange,
    VolumeHosts, VolumeServices,
};
use cloud_route::Deferred;
use cloud_state::storage::{Backend, Storage};
use cloud_state::table::Row;
use cloud_state::volume::{SnapshotsBy, VolumesBy};
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::Fault;
use std::collections::BTreeMap;

const VOLUME: &str = "cinder-volume";

struct Service<'s> {
    binary: &'static str,
    host: String,
    is_up: bool,
    backend: Option<&'s Backend>,
}

impl Service<'_> {
    fn zone(&self) -> &str {
        self.backend.map_or(ZONE, Backend::zone)
    }

    fn disabled(&self) -> Option<&String> {
        self.backend?.disabled.as_ref()
    }
}

fn services<'s>(ctx: &Ctx<'_>, state: &'s State) -> Vec<Service<'s>> {
    let is_up = ctx.local.ceph.is_some();
    let shared = |binary| Service { binary, host: Backend::MACHINE.to_owned(), is_up, backend: None };
    let backends = state.storage().backends.values().map(|backend| Service {
        binary: VOLUME,
        host: backend.service(),
        is_up: scheduler::is_up(ctx.local, backend),
        backend: Some(backend),
    });
    [shared("cinder-backup")].into_iter().chain(backends).chain([shared("cinder-scheduler")]).collect()
}

/// `GET /v3/{project_id}/os-services`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeServices>, Halt> {
    rule::SERVICES_INDEX.check(ctx)?;
    let fits = |name: &str, value: &str| ctx.request.query(name).is_none_or(|wanted| wanted == value);
    let is_wanted = |s: &Service<'_>| {
        fits("binary", s.binary) && (fits("host", &s.host) || fits("host", Backend::MACHINE))
    };

    let show = |s: Service<'_>| {
        let state = if s.is_up { "up" } else { "down" };
        let is_backend = s.binary == VOLUME;
        api::VolumeService {
            binary: s.binary.to_owned(),
            zone: s.zone().to_owned(),
            status: if s.disabled().is_some() { "disabled" } else { "enabled" }.to_owned(),
            state: state.to_owned(),
            updated_at: Timestamp::from(ctx.now).micros(),
            disabled_reason: s.disabled().filter(|r| !r.is_empty()).cloned(),
            replication_status: is_backend.then(|| "disabled".to_owned()),
            active_backend_id: is_backend.then_some(()),
            frozen: is_backend.then_some(false),
            backend_state: is_backend.then(|| state.to_owned()),
            cluster: (),
            host: s.host,
        }
    };
    let services = services(ctx, state).into_iter().filter(is_wanted).map(show).collect();
    Ok(Success::new(VolumeServices { services }))
}

/// `PUT /v3/{project_id}/os-services/{what}`. A disabled backend gets no new volumes, and serves the rest.
pub fn change(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<ServiceChange>,
) -> Result<Success<ChangedService>, Halt> {
    rule::SERVICES_UPDATE.check(ctx)?;
    let body = body?;
    let what = ctx.param("what");
    let host = body.host?;
    if matches!(what, "freeze" | "thaw") {
        let unknown = || Fault::bad_request(format!("No service found with host={host}"));
        state.storage().backend_at(&host).ok_or_else(unknown)?;
        return Err(Fault::absent("frozen backends").into());
    }

    let binary = body.binary?.or(body.service?).unwrap_or_default();
    let service = services(ctx, state).into_iter().find(|s| s.binary == binary && s.host == host);
    let unknown = || Fault::not_found(format!("Service {binary} could not be found on host {host}."));
    let backend = service.ok_or_else(unknown)?.backend;
    let disabled = match what {
        "enable" => None,
        "disable" => Some(String::new()),
        "disable-log-reason" => Some(required(body.disabled_reason?, "disabled_reason")?.trim().to_owned()),
        _ => return Err(Fault::absent("this action of services").into()),
    };

    let backend = backend.ok_or_else(|| Fault::absent("switching off another service than a backend"))?;
    state.check_level(Storage::SINCE, "switching a backend on or off")?;
    let changed = ChangedService {
        host,
        binary,
        service: String::new(),
        disabled: disabled.is_some(),
        status: if disabled.is_some() { "disabled" } else { "enabled" }.to_owned(),
        disabled_reason: (what != "disable").then(|| disabled.clone()),
    };

    let mut storage = state.storage().clone();
    storage.backends.insert(backend.name.clone(), Backend { disabled, ..backend.clone() });
    state.volume.settings.put(storage);
    Ok(Success::new(changed))
}

/// `GET /v3/{project_id}/scheduler-stats/get_pools`.
pub fn pools(ctx: &Ctx<'_>, state: &State) -> Result<Success<BackendPools>, Halt> {
    rule::SCHEDULER_EXTENSION_SCHEDULER_STATS_GET_POOLS.check(ctx)?;
    let all = &state.volume;
    let mut backends: Vec<&Backend> =
        all.storage().backends.values().filter(|b| b.disabled.is_none()).collect();

    for (key, value) in ctx.request.queries() {
        match key.as_str() {
            "name" => backends.retain(|backend| backend.host() == value),
            "volume_type" => {
                let specs = volume_types::choose(ctx, state, Some(&value), None)
                    .ok()
                    .map(|volume_type| &volume_type.specs);
                backends
                    .retain(|b| specs.is_some_and(|s| scheduler::check_specs(ctx.local, all, b, s).is_ok()));
            }
            _ if key == "detail" || !ctx.is_from(28) => {}
            _ if ctx.is_from(31) => {
                let message = format!("Invalid filters {key:.100} are found in query options.");
                return Err(Fault::bad_request(message).into());
            }
            _ => backends.retain(|backend| {
                let capabilities = scheduler::capabilities(ctx.local, all, backend);
                capabilities.get(&key).is_some_and(|have| scheduler::satisfies(have, &value))
            }),
        }
    }

    let is_detailed = ctx.request.switch("detail")?;
    let capabilities = |backend| {
        let mut capabilities = scheduler::capabilities(ctx.local, all, backend);
        capabilities["timestamp"] = Timestamp::from(ctx.now).micros().into();
        capabilities
    };
    let pools = backends.into_iter().map(|backend| api::BackendPool {
        name: backend.host(),
        capabilities: is_detailed.then(|| capabilities(backend)),
    });
    Ok(Success::new(BackendPools { pools: pools.collect() }))
}

/// `GET /v3/{project_id}/os-hosts`.
pub fn hosts(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeHosts>, Halt> {
    rule::HOSTS.check(ctx)?;
    let is_in_zone =
        |s: &Service<'_>| ctx.request.query("zone").is_none_or(|zone| zone.is_empty() || zone == s.zone());
    let all = services(ctx, state).into_iter().filter(|s| is_in_zone(s) && s.disabled().is_none()).map(|s| {
        api::VolumeHost {
            service: s.binary.to_owned(),
            zone: s.zone().to_owned(),
            status: if s.is_up { "available" } else { "unavailable" }.to_owned(),
            state: "enabled".to_owned(),
            last_update: Timestamp::from(ctx.now).micros(),
            host_name: s.host,
        }
    });
    Ok(Success::new(VolumeHosts { hosts: all.collect() }))
}

fn named<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Backend, Fault> {
    let host = ctx.param("host");
    state
        .storage()
        .backend_at(host)
        .ok_or_else(|| Fault::not_found(format!("Host {host} could not be found.")))
}

/// `GET /v3/{project_id}/os-hosts/{host}`: what each project has there.
pub fn host(ctx: &Ctx<'_>, state: &State) -> Result<Success<HostUses>, Halt> {
    rule::HOSTS.check(ctx)?;
    let all = &state.volume;
    let backend = named(ctx, state)?;

    const TOTAL: &str = "(total)";
    let mut uses: BTreeMap<&str, [u64; 4]> = [(TOTAL, [0; 4])].into();
    for v in all.volumes.by(VolumesBy::Backend(&backend.name)) {
        let snapshots = all.snapshots.by(SnapshotsBy::Volume(&v.id)).map(|s| (&s.project, [0, 0, 1, s.size]));
        for (project, amounts) in snapshots.chain([(&v.project, [1, v.size, 0, 0])]) {
            for name in [TOTAL, project] {
                uses.entry(name).or_default().iter_mut().zip(amounts).for_each(|(sum, n)| *sum += n);
            }
        }
    }

    let resources = uses.into_iter().map(|(project, amounts)| {
        let [volume_count, total_volume_gb, snapshot_count, total_snapshot_gb] =
            amounts.map(|n| n.to_string());
        let resource = api::HostResource {
            host: ctx.param("host").to_owned(),
            project: project.to_owned(),
            volume_count,
            total_volume_gb,
            snapshot_count,
            total_snapshot_gb,
        };
        api::HostUse { resource }
    });
    Ok(Success::new(HostUses { host: resources.collect() }))
}

/// `GET /v3/{project_id}/capabilities/{host}`.
pub fn capabilities(ctx: &Ctx<'_>, state: &State) -> Result<Success<BackendCapabilities>, Halt> {
    const PROPERTIES: [(&str, &str, &str); 4] = [
        ("thin_provisioning", "Thin Provisioning", "Sets thin provisioning."),
        ("compression", "Compression", "Enables compression."),
        ("qos", "QoS", "Enables QoS."),
        ("replication_enabled", "Replication", "Enables replication."),
    ];

    rule::CAPABILITIES.check(ctx)?;
    let all = scheduler::capabilities(ctx.local, &state.volume, named(ctx, state)?);
    let text = |key: &str| all[key].as_str().unwrap_or_default().to_owned();

    let properties = PROPERTIES.map(|(name, title, description)| {
        let capability =
            Capability { title: title.into(), description: description.into(), value_type: "boolean".into() };
        (name.to_owned(), capability)
    });
    Ok(Success::new(BackendCapabilities {
        namespace: format!("OS::Storage::Capabilities::{}", ctx.param("host")),
        vendor_name: text("vendor_name"),
        volume_backend_name: text("volume_backend_name"),
        pool_name: (),
        driver_version: text("driver_version"),
        storage_protocol: text("storage_protocol"),
        display_name: (),
        description: (),
        visibility: (),
        replication_targets: Vec::new(),
        properties: properties.into(),
    }))
}
