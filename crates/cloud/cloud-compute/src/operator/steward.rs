//! What the steward asks of the cloud: its health, where its disks are, a guest's standstill, and a user's
//! rights to backups.

use crate::guests::crashes;
use crate::hosts::{failover_room, overcommit};
use crate::{common, images};
use cloud_api::Success;
use cloud_api::compute::operator::{
    BackupRights, Frozen, Health, HealthCheck, Inventory, InventoryDisk, InventoryItem, ServerKey,
};
use cloud_api::volume::volumes;
use cloud_state::compute::{HostFaultKind, Server, ServersBy, VmState};
use cloud_state::storage::{self, Location};
use cloud_state::volume::{CopyStatus, SnapshotsBy, Status, Volume};
use cloud_state::{Ctx, Halt, State, image};
use host_state::{Power, QuestionKind};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::{BTreeMap, BTreeSet};
use types::Utime;

/// A balancer's certificate is a warning from so long before its end. ACME's clients renew at 30 days.
const CERTIFICATE_WARNING_SECONDS: i64 = 21 * 86_400;

/// One line for each host and physical network with failed ports, as when the host lacks the bridge. A host's
/// private networks share one line.
fn network_checks(state: &State) -> Vec<HealthCheck> {
    let all = &state.network;
    let mut reasons = BTreeMap::new();
    for fault in all.faults.iter() {
        let port = all.ports.get(&fault.id).filter(|port| port.host == fault.host);
        let network = port.and_then(|port| all.networks.get(&port.network));
        if let Some(network) = network {
            reasons.entry((network.wire.physical(), &fault.host)).or_insert(&fault.reason);
        }
    }

    let checks = reasons.into_iter().map(|((physical, host), reason)| HealthCheck {
        code: "CLOUD_NETWORK_FAILED".into(),
        message: match physical {
            Some(physical) => format!("{physical}@{host} (physical network) has failed ports: {reason}"),
            None => format!("{host} (compute host) has failed ports in private networks: {reason}"),
        },
    });
    checks.collect()
}

/// One line for each balancer, about the first of its certificates, CAs and CRLs to end.
fn certificate_checks(ctx: &Ctx<'_>, state: &State) -> Vec<HealthCheck> {
    let now = i64::from(ctx.now.sec);
    let mut checks = Vec::new();
    for (balancer, file) in cloud_balancer::expiring(state, now + CERTIFICATE_WARNING_SECONDS) {
        let end = file.validity.not_after;
        let (code, verb) = match end < now {
            true => ("CLOUD_CERTIFICATE_EXPIRED", "ended"),
            false => ("CLOUD_CERTIFICATE_EXPIRING", "ends"),
        };
        let what = match file.validity.names.first() {
            Some(name) => format!("a certificate for \"{:.80}\"", name.escape_debug().to_string()),
            None => "a certificate or CRL".to_owned(),
        };

        let day = http_core::time::plain(Utime { sec: end.try_into().unwrap_or(0), nsec: 0 });
        let name = balancer.name.escape_debug().to_string();
        let message =
            format!("{} (load balancer \"{name:.40}\") has {what} that {verb} on {day:.10}", balancer.id);
        checks.push(HealthCheck { code: code.to_owned(), message });
    }
    checks
}

fn role_check(ctx: &Ctx<'_>, state: &State) -> Option<HealthCheck> {
    let roles = &ctx.local.options.roles;
    let count = roles.unconfined_grants(&state.identity);
    if count == 0 {
        return None;
    }

    let message = format!(
        "the role admin rules the whole cloud also outside of the project {}, where it has {count} grant(s)",
        roles.admin_project
    );
    Some(HealthCheck { code: "CLOUD_ADMIN_UNSCOPED".into(), message })
}

/// `GET /operator/health`. A host that is disabled is in the operator's hands.
pub fn health(ctx: &Ctx<'_>, state: &State) -> Result<Success<Health>, Halt> {
    let check = |code: &str, message: String| HealthCheck { code: code.to_owned(), message };
    let view = &ctx.local.members;
    let members = &state.members.members;
    let absent = members
        .iter()
        .filter(|m| !m.is_leaving && !view.in_quorum.contains(&m.name) && m.name != view.own.name);
    let absent =
        absent.map(|m| check("CLOUD_MEMBER_DOWN", format!("{} (cloud node at {}) is down", m.name, m.api)));

    let damaged = view.damaged.iter().filter(|(name, _)| view.in_log.contains(name));
    let damaged = damaged.map(|(name, why)| {
        check(
            "CLOUD_STORE_DAMAGED",
            format!("{name} (cloud node) has a store that cannot be repaired: {why}"),
        )
    });

    let hosts = state.compute.hosts.iter().filter(|host| host.enabled && host.facts.is_some());
    let down = hosts.filter(|host| !host.is_up() || state.compute.fences.get(&host.name).is_some());
    let down = down.map(|host| {
        let has_lost_storage = state.compute.host_fault(&host.name) == Some(HostFaultKind::NoStorage);
        let cause = if has_lost_storage { ": it does not reach the storage" } else { "" };
        check("CLOUD_HOST_DOWN", format!("{} (compute host) is down{cause}", host.name))
    });
    let backends = ctx.local.backends.iter().filter_map(|(name, health)| match health {
        storage::Health::Down(why) if state.storage().backends.get(name)?.disabled.is_none() => {
            Some(check("CLOUD_BACKEND_DOWN", format!("{name} (backend) is down: {why}")))
        }
        _ => None,
    });

    let directories = ctx.local.directory_faults.iter().filter_map(|(domain, fault)| {
        let name = &state.identity.projects.get(domain)?.name;
        Some(check("CLOUD_DIRECTORY_DOWN", format!("{name} (LDAP directory) {fault}")))
    });

    let refused =
        state.compute.hosts.iter().filter(|h| h.enabled && ctx.local.hosts.is_refused(ctx.now, &h.name));
    let refused = refused.map(|host| {
        let text = format!("{} (compute host) has an agent whose secret the cloud does not know", host.name);
        check("CLOUD_AGENT_UNKNOWN", text)
    });

    // A fault holds only while its router is on that host.
    let routers = state.network.faults.iter().filter_map(|fault| {
        let router = state.network.routers.get(&fault.id).filter(|router| router.host == fault.host)?;
        let text = format!(
            "{} (router \"{:.40}\") has failed on {}: {}",
            router.id, router.name, fault.host, fault.reason
        );
        Some(check("CLOUD_ROUTER_FAILED", text))
    });

    let names =
        ctx.local.options.designate.iter().flat_map(|_| cloud_network::external_dns::health(&state.network));
    let names = names.map(|(code, text)| check(code, text));

    let nodes = state.members.shared_address().into_iter().chain(members.iter().map(|m| m.api));
    Ok(Success::new(Health {
        checks: absent
            .chain(damaged)
            .chain(down)
            .chain(failover_room::health_checks(state, ctx.local.options.host_failure))
            .chain(overcommit::health_checks(ctx, state))
            .chain(backends)
            .chain(refused)
            .chain(routers)
            .chain(crashes::health_checks(state, ctx.now.into()))
            .chain(network_checks(state))
            .chain(names)
            .chain(directories)
            .chain(certificate_checks(ctx, state))
            .chain(role_check(ctx, state))
            .collect(),
        nodes: nodes.map(|address| address.to_string()).collect(),
        certificate_ends: state.tls().and_then(|tls| Some(tls.certificate.as_ref()?.validity.not_after)),
    }))
}

fn disk(device: &str, volume: Option<&str>, at: Location) -> InventoryDisk {
    InventoryDisk {
        device: device.to_owned(),
        volume: volume.map(str::to_owned),
        cluster: at.pool.account.cluster,
        pool: at.pool.name,
        image: at.image,
        snapshots: Vec::new(),
    }
}

fn item(
    id: &str,
    name: Option<&str>,
    project: &str,
    status: &str,
    disks: Vec<InventoryDisk>,
) -> InventoryItem {
    let [id, name, project, status] = [id, name.unwrap_or_default(), project, status].map(str::to_owned);
    InventoryItem {
        id,
        name,
        project,
        status,
        is_settled: true,
        can_freeze: false,
        tags: Vec::new(),
        disks,
        key_pair: None,
    }
}

/// True if a server runs, and has a channel to a guest agent.
pub fn can_freeze(s: &Server) -> bool {
    s.power == Power::Running && s.hardware.profile.machine.guest_agent
}

/// `GET /operator/disks`.
pub fn inventory(_: &Ctx<'_>, state: &State) -> Result<Success<Inventory>, Halt> {
    let server = |s: &Server| {
        let disks = images(state, s).map(|(device, volume, at)| disk(device, volume, at)).collect();
        InventoryItem {
            is_settled: s.launched.is_some() && s.vm_state != VmState::Building && !s.is_going(),
            can_freeze: can_freeze(s) && state.level() >= CloudLevel::V3,
            tags: s.tags.clone(),
            key_pair: s.key.clone().map(|key| ServerKey {
                name: key.name,
                key_type: key.kind,
                public_key: key.public,
            }),
            ..item(&s.id, Some(&s.name), &s.project, s.vm_state.word(), disks)
        }
    };

    let volume = |v: &Volume| {
        let snapshots = state
            .volume
            .snapshots
            .by(SnapshotsBy::Volume(&v.id))
            .filter(|s| s.status == CopyStatus::Available);

        let snapshots = snapshots.map(|s| s.id.clone()).collect();
        let disks = state
            .volume
            .location(&v.id)
            .map(|at| InventoryDisk { snapshots, ..disk("disk", Some(&v.id), at) });

        let is_unsettled = matches!(
            v.status,
            Status::Creating
                | Status::Downloading
                | Status::Deleting
                | Status::Error
                | Status::ErrorDeleting
                | Status::ErrorManaging
        );

        let image_name = v.image_metadata.get("image_name").map(String::as_str);
        let label = volumes::label(&v.id, v.name.as_deref().unwrap_or_default(), image_name);
        InventoryItem {
            is_settled: !is_unsettled && !v.is_settling(),
            ..item(&v.id, Some(&label), &v.project, v.status.word(), Vec::from_iter(disks))
        }
    };

    let storage = state.storage();
    let image = |i: &image::Image| {
        // The image of a server that starts from a volume only lists snapshots.
        let has_file = i.content.as_ref().is_none_or(|content| content.size > 0);
        let disks = has_file.then(|| disk("disk", None, storage.images.pool.locate(&i.id)));
        InventoryItem {
            is_settled: matches!(i.status, image::Status::Active | image::Status::Deactivated),
            ..item(&i.id, i.name.as_deref(), &i.owner, i.status.word(), Vec::from_iter(disks))
        }
    };

    let pools = storage
        .backends
        .values()
        .map(|backend| &backend.pool)
        .chain([&storage.images.pool, &storage.disks.pool]);

    let pools: BTreeSet<&String> =
        pools.filter(|pool| pool.account.cluster.is_none()).map(|pool| &pool.name).collect();
    Ok(Success::new(Inventory {
        servers: state.compute.servers.by(ServersBy::All).map(server).collect(),
        volumes: state.volume.volumes.iter().map(volume).collect(),
        images: state.image.images.iter().map(image).collect(),
        pools: pools.into_iter().cloned().collect(),
    }))
}

fn query_guest(ctx: &Ctx<'_>, state: &State, about: QuestionKind) -> Result<Success<Frozen>, Halt> {
    let s = common::find(ctx, state)?;
    state.check_level(CloudLevel::V3, "freezing a guest")?;
    if !can_freeze(s) {
        return Err(
            Fault::conflict("The server does not run, or its image lacks hw_qemu_guest_agent=yes.").into()
        );
    }

    let count = common::query_host(ctx, s.host.as_deref().unwrap_or_default(), &s.id, about)?;
    Ok(Success::new(Frozen { file_systems: count.as_u64().unwrap_or(0) }))
}

/// `POST /operator/servers/{server_id}/freeze`. The host thaws the guest after [`host_state::FREEZE_MAX`].
pub fn freeze(ctx: &Ctx<'_>, state: &State) -> Result<Success<Frozen>, Halt> {
    query_guest(ctx, state, QuestionKind::Freeze)
}

/// `POST /operator/servers/{server_id}/thaw`.
pub fn thaw(ctx: &Ctx<'_>, state: &State) -> Result<Success<Frozen>, Halt> {
    query_guest(ctx, state, QuestionKind::Thaw)
}

/// `GET /backup-rights`. The shell asks before it relays a request to the steward, and so does the steward.
pub fn backup_rights(ctx: &Ctx<'_>, state: &State) -> Result<Success<BackupRights>, Halt> {
    let caller = ctx.caller();

    // Access rules have seen only this GET, and not the request that it stands for.
    let credential = caller.token.credential.as_ref().and_then(|id| state.identity.credentials.get(id));
    if credential.is_some_and(|credential| credential.access_rules.is_some()) {
        return Err(
            Fault::forbidden("An application credential with access rules cannot use backups.").into()
        );
    }

    let user = state.identity.users.get(&caller.token.user);
    Ok(Success::new(BackupRights {
        user_id: caller.token.user.clone(),
        user_name: user.map(|user| user.name.clone()).unwrap_or_default(),
        project_id: caller.project().map(str::to_owned),
        is_admin: caller.is_admin(),
        may_restore: !ctx.local.options.roles.bars(caller, true),
    }))
}
