//! A list of records comes, each whole or not at all. One that has come is never written again.

use crate::record::{Import, Record, Taken, refuse};
use crate::review::review;
use crate::{balancer, compute, identity, image, leftovers, network, volume};
use cloud_api::import::{Batch, DryRun, Finding, Kind, Outcome, Severity};
use cloud_api::{NoContent, Success};
use cloud_route::Query;
use cloud_state::compute::Imported;
use cloud_state::feed::digest;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use levels::CloudLevel;
use serde_json::Value;

/// Fields that change while a cloud only runs, or is stopped for the handover.
const VOLATILE: &str = "status created created_at updated updated_at revision_number admin_state_up operating_status progress \
    provisioning_status host_status port_details OS-EXT-STS:power_state OS-EXT-STS:vm_state binding:host_id \
    binding:vif_type binding:vif_details last_active_at";

fn function(kind: Kind) -> fn(&mut Import<'_>, Record<'_>) -> Result<(), Fault> {
    match kind {
        Kind::Region => identity::region,
        Kind::Domain => identity::domain,
        Kind::Project => identity::project,
        Kind::Role => identity::role,
        Kind::ImpliedRole => identity::implied_role,
        Kind::User => identity::user,
        Kind::Group => identity::group,
        Kind::Membership => identity::membership,
        Kind::Assignment => identity::assignment,
        Kind::ApplicationCredential => identity::application_credential,
        Kind::Credential => identity::credential,
        Kind::ComputeQuota => compute::quota,
        Kind::VolumeQuota => volume::quota,
        Kind::NetworkQuota => network::quota,
        Kind::Flavor => compute::flavor,
        Kind::KeyPair => compute::key_pair,
        Kind::Aggregate => compute::aggregate,
        Kind::ServerGroup => compute::server_group,
        Kind::Image => image::image,
        Kind::ImageMember => image::member,
        Kind::QosPolicy => network::qos_policy,
        Kind::AddressScope => network::address_scope,
        Kind::SubnetPool => network::subnet_pool,
        Kind::Network => network::network,
        Kind::Subnet => network::subnet,
        Kind::SecurityGroup => network::security_group,
        Kind::SecurityGroupRule => network::security_group_rule,
        Kind::RbacPolicy => network::rbac_policy,
        Kind::Port => network::ports::port,
        Kind::Trunk => network::ports::trunk,
        Kind::Router => network::ports::router,
        Kind::FloatingIp => network::ports::floating_ip,
        Kind::Balancer => balancer::balancer,
        Kind::BalancerPool => balancer::pool,
        Kind::Listener => balancer::listener,
        Kind::Member => balancer::member,
        Kind::Monitor => balancer::monitor,
        Kind::L7Policy => balancer::l7_policy,
        Kind::L7Rule => balancer::l7_rule,
        Kind::BalancerQuota => balancer::quota,
        Kind::QosSpecs => volume::qos_specs,
        Kind::VolumeType => volume::volume_type,
        Kind::Volume => volume::volume,
        Kind::Snapshot => volume::snapshot,
        Kind::Backup => volume::backup,
        Kind::Server => compute::server,
    }
}

/// Returns the record's notes, and true if it is new.
fn bring(ctx: &Ctx<'_>, state: &mut State, kind: Kind, value: &Value) -> Result<(Vec<String>, bool), Fault> {
    let taken = Taken::default();
    let record = Record::new(value, &taken);
    let Some(id) = record.nonempty("id") else { return refuse("It has no id.") };

    let digest = digest(&record.without(VOLATILE));
    if let Some(known) = state.compute.imported.get(&Imported::key_of(kind.as_str(), &id)) {
        return Ok((review(state, kind, record, known, digest)?, false));
    }

    let mut next = state.clone();
    let mut import = Import { ctx, state: &mut next, notes: Vec::new() };
    function(kind)(&mut import, record)?;
    let mut notes = import.notes;
    notes.extend(leftovers::note(kind, value, &taken));

    let is_waiting = matches!(kind, Kind::Server | Kind::Router | Kind::Balancer);
    let runs = kind == Kind::Server && record.str("status") == "ACTIVE";
    next.compute.imported.put(Imported { kind: kind.as_str().to_owned(), id, digest, is_waiting, runs });
    *state = next;
    Ok((notes, true))
}

/// `POST /records`.
pub fn store(ctx: &Ctx<'_>, state: &mut State, batch: Batch) -> Result<Success<Outcome>, Halt> {
    state.check_level(CloudLevel::V3, "imports")?;

    let mut outcome = Outcome { new: 0, findings: Vec::new() };
    for record in &batch.records {
        let (severity, messages) = match bring(ctx, state, batch.kind, record) {
            Ok((notes, is_new)) => {
                outcome.new += u64::from(is_new);
                (Severity::Note, notes)
            }
            Err(fault) => {
                let consequence = balancer::close_listener(state, batch.kind, record).unwrap_or_default();
                (Severity::Refused, vec![fault.message + &consequence])
            }
        };

        let id = record["id"].as_str().unwrap_or_default();
        let finding = |message| Finding { id: id.to_owned(), severity, message };
        outcome.findings.extend(messages.into_iter().map(finding));
    }
    Ok(Success::new(outcome))
}

/// `POST /dry-runs/{id}`: the same on a copy of the state in the leader's memory.
pub fn dry_run(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<DryRun>,
    batch: Batch,
) -> Result<Success<Outcome>, Halt> {
    let mut held = ctx.local.dry_run.borrow_mut();
    let id = ctx.param("id");
    if query.first {
        *held = Some((id.to_owned(), state.clone()));
    }

    let lost = || Fault::conflict("Another dry run has begun, or the cloud has a new leader. Run it again.");
    let (_, copy) = held.as_mut().filter(|(own, _)| own == id).ok_or_else(lost)?;
    store(ctx, copy, batch)
}

/// `DELETE /dry-runs/{id}`.
pub fn forget(ctx: &Ctx<'_>, _: &State) -> Result<NoContent, Halt> {
    ctx.local.dry_run.borrow_mut().take_if(|(id, _)| id == ctx.param("id"));
    Ok(NoContent::EMPTY)
}
