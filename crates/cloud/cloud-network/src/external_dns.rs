//! Publishes the names of floating IPs in Designate, as Neutron's external DNS driver does.
//!
//! A name follows from three records: the floating IP, its port and that port's network. So no handler looks
//! after it: the leader compares all names with their [`Publication`]s every few seconds, and each
//! publication that is not settled wants a job.

use cloud_state::State;
use cloud_state::feed::Changes;
use cloud_state::jobs::{Job, JobOutcome, JobSpec, JobUpdate};
use cloud_state::network::PublicationStatus::{Published, Publishing, Withdrawing};
use cloud_state::network::{Floating, Publication, PublicationFailure, PublicationsBy, Tables};
use cloud_state::table::Row;
use core::net::IpAddr;
use types::Utime;

pub use cloud_state::network::{DesignateOptions, DnsJob, ExternalName};

/// A job's refusal, if the project does not own the zone.
pub const NO_ZONE: &str = "its project has no such zone";

/// Lines of health with one code. An outage of Designate fails all names for the same reason.
const LINES_MAX: usize = 10;

/// The floating IP's own name and domain, or else those of its port and that port's network.
fn name_of(all: &Tables, floating: &Floating) -> Option<ExternalName> {
    let IpAddr::V4(address) = floating.address else { return None };
    let own = all.floating_names.get(&floating.id).filter(|own| !own.dns_name.is_empty());
    let (host, zone) = match own {
        Some(own) => (own.dns_name.as_str(), &own.dns_domain),
        None => {
            let port = all.ports.get(&floating.target.as_ref()?.port)?;
            (port.hostname()?, &all.networks.get(&port.network)?.dns_domain)
        }
    };

    (!zone.is_empty()).then(|| ExternalName {
        floating: floating.id.clone(),
        project: floating.project.clone(),
        zone: zone.clone(),
        fqdn: format!("{host}.{zone}"),
        address,
        is_inherited: own.is_none(),
    })
}

/// Brings the publications in line with the names. Without Designate they stay as they are: the members get
/// and lose that option one after another.
pub fn housekeeping(state: &mut State, options: Option<&DesignateOptions>) {
    let Some(options) = options.filter(|_| state.level() >= Publication::SINCE) else { return };
    let has_ptr = options.allow_reverse_dns_lookup;
    let all = &mut state.network;
    let mut changed = Vec::new();

    // A new name waits until the former one is withdrawn.
    for old in all.publications.iter().filter(|old| old.status != Withdrawing) {
        let name = all.floating.get(&old.name.floating).and_then(|floating| name_of(all, floating));
        if name.as_ref() != Some(&old.name) {
            changed.push(Publication { status: Withdrawing, failure: None, ..old.clone() });
        } else if old.has_ptr != has_ptr {
            changed.push(Publication { status: Publishing, failure: None, has_ptr, ..old.clone() });
        }
    }

    let unpublished = all.floating.iter().filter(|floating| all.publications.get(&floating.id).is_none());
    for name in unpublished.filter_map(|floating| name_of(all, floating)) {
        changed.push(Publication { name, has_ptr, status: Publishing, failure: None });
    }

    changed.into_iter().for_each(|publication| all.publications.put(publication));
}

fn job_of(publication: &Publication) -> Option<DnsJob> {
    let name = publication.name.clone();
    match publication.status {
        Publishing => Some(DnsJob::Publish { name, has_ptr: publication.has_ptr }),
        Withdrawing => Some(DnsJob::Withdraw(name)),
        Published => None,
    }
}

/// The service's jobs.
pub fn jobs(state: &State, _: Utime, changes: &Changes) -> JobUpdate {
    let all = &state.network.publications;
    let spec = |publication: &Publication| job_of(publication).map(JobSpec::Dns);
    if changes.is_all {
        let pending = all.by(PublicationsBy::Pending);
        return JobUpdate::All(pending.filter_map(|p| Some(Job { key: p.key(), spec: spec(p)? })).collect());
    }

    JobUpdate::Only(
        changes.of::<Publication>().map(|key| (key.to_owned(), all.get(key).and_then(spec))).collect(),
    )
}

/// Takes a job's result. One that has failed is still wanted, and so runs again.
pub fn finished(state: &mut State, _: Utime, job: &Job, outcome: &JobOutcome) {
    let JobSpec::Dns(done) = &job.spec else { return };
    let all = &mut state.network.publications;
    let Some(old) = all.get(&job.key).filter(|old| job_of(old).as_ref() == Some(done)).cloned() else {
        return;
    };

    match outcome {
        JobOutcome::Failed { why, again } => {
            let failure = Some(PublicationFailure { why: why.clone(), is_refusal: !again });
            if old.failure != failure {
                all.put(Publication { failure, ..old });
            }
        }
        _ if old.status == Withdrawing => drop(all.remove(&job.key)),
        _ => all.put(Publication { status: Published, failure: None, ..old }),
    }
}

/// The codes and the lines of health for the names that are not as they should be.
pub fn health(all: &Tables) -> Vec<(&'static str, String)> {
    let lines = |code: &'static str, is_refusal: bool| {
        let line = move |publication: &Publication| {
            let ExternalName { address, fqdn, is_inherited, .. } = &publication.name;
            let failure = publication.failure.as_ref().filter(|failure| failure.is_refusal == is_refusal)?;

            // A network's domain may well be meant for its own guests alone.
            if *is_inherited && failure.why == NO_ZONE {
                return None;
            }

            let missed = if publication.status == Withdrawing { "withdrawn" } else { "published" };
            Some((code, format!("{address} (floating IP): {fqdn} is not {missed}: {}", failure.why)))
        };
        all.publications.by(PublicationsBy::Pending).filter_map(line).take(LINES_MAX)
    };
    lines("CLOUD_DNS_FAILED", false).chain(lines("CLOUD_DNS_REFUSED", true)).collect()
}
