//! The beginning of a cloud, and what has to be done in it from time to time.

use crate::catalog::CLOUD;
use cloud_state::Options;
use cloud_state::Service;
use cloud_state::identity::{
    Actor, Assignment, AssignmentTarget, CatalogService, Endpoint, Extra, GRACE_US, Implied, Key, Project,
    Region, Role, Tables, Trust, TrustsBy, User, micros,
};
use cloud_state::vault::mac;
use data_encoding::HEXLOWER;
use serde_json::json;
use types::Utime;

/// A key for tokens is this old at least when the next one comes (microseconds).
const KEY_LIFETIME_US: u64 = 86_400 * 1_000_000;

/// The choices for a new cloud.
#[derive(Clone, Debug)]
pub struct BootstrapOptions {
    pub now: Utime,
    pub random: [u8; 32],
    /// Hash of the password of `admin`.
    pub password: String,
    /// The name of its region.
    pub region: String,
}

pub(crate) fn id(random: &[u8; 32], what: &str) -> String {
    HEXLOWER.encode(&mac(random, &[what.as_bytes()])[..16])
}

pub(crate) fn project(id: String, name: &str, domain: Option<&str>, description: &str) -> Project {
    Project {
        id,
        name: name.to_owned(),
        domain: domain.map(str::to_owned),
        parent: domain.map(str::to_owned),
        enabled: true,
        description: description.to_owned(),
        tags: Vec::new(),
        options: Extra::new(),
        extra: Extra::new(),
        tokens_from: 0,
    }
}

/// The domain `Default`, the project and user `admin`, the roles that every cloud has, and the catalogue.
pub fn begin(all: &mut Tables, bootstrap: &BootstrapOptions, services: &[&Service]) {
    let random = &bootstrap.random;
    all.projects.put(project("default".into(), "Default", None, "The default domain"));
    let admins = id(random, "project admin");
    all.projects.put(project(
        admins.clone(),
        "admin",
        Some("default"),
        "Bootstrap project for initializing the cloud.",
    ));

    let mut immutable = Extra::new();
    immutable.insert("immutable".into(), true.into());
    for (name, options) in [
        ("admin", immutable.clone()),
        ("member", immutable.clone()),
        ("reader", immutable),
        ("service", Extra::new()),
    ] {
        let id = id(random, &format!("role {name}"));
        let name = name.to_owned();
        all.roles.put(Role { id, name, domain: None, description: None, options, extra: Extra::new() });
    }

    let role = |name: &str| id(random, &format!("role {name}"));
    for (prior, implied) in [("admin", "member"), ("member", "reader")] {
        all.implied.put(Implied { prior: role(prior), implied: role(implied) });
    }

    let admin = id(random, "user admin");
    all.users.put(User {
        password: Some(bootstrap.password.clone()),
        ..User::new(admin.clone(), "admin".into(), "default".into())
    });

    for target in [AssignmentTarget::Project(admins), AssignmentTarget::System] {
        let actor = Actor::User(admin.clone());
        all.assignments.put(Assignment { actor, target, role: role("admin"), inherited: false });
    }

    let region = bootstrap.region.clone();
    all.regions.put(Region {
        id: region.clone(),
        description: String::new(),
        parent: None,
        extra: Extra::new(),
    });

    services.iter().for_each(|service| add_service(all, random, Some(&region), service));
    all.keys.put(Key { number: 1, secret: mac(random, &[b"key"]), since: micros(bootstrap.now) });
}

fn add_service(all: &mut Tables, random: &[u8; 32], region: Option<&String>, s: &Service) {
    let service = id(random, &format!("service {}", s.kind));
    let mut extra = Extra::new();
    extra.insert("name".into(), json!(s.name));
    all.services.put(CatalogService { id: service.clone(), kind: s.kind.into(), enabled: true, extra });

    for interface in ["public", "internal", "admin"] {
        all.endpoints.put(Endpoint {
            id: id(random, &format!("endpoint {} {interface}", s.kind)),
            service: service.clone(),
            interface: interface.into(),
            region: region.cloned(),
            url: format!("{CLOUD}{}{}", s.prefix, s.endpoint),
            enabled: true,
            extra: Extra::new(),
        });
    }
}

/// Puts a service that an upgrade brings into the catalogue, in the region of the cloud's own endpoints. One
/// of its type that the operator has registered stays the only one.
pub fn register(all: &mut Tables, random: &[u8; 32], service: &Service) {
    if all.services.iter().all(|known| known.kind != service.kind) {
        let own = all.endpoints.iter().find(|endpoint| endpoint.url.starts_with(CLOUD));
        let region = own.or(all.endpoints.iter().next()).and_then(|endpoint| endpoint.region.clone());
        add_service(all, random, region.as_ref(), service);
    }
}

/// New keys for tokens, and an end for what is of no use any more.
pub fn housekeeping(all: &mut Tables, options: &Options, now: Utime, random: [u8; 32]) {
    let now = micros(now);
    // (An expired token can still be looked at for a while, and must not seem to be good then.)
    all.revoked.remove_all(|r| r.until + GRACE_US <= now);

    let is_over = |trust: &&Trust| trust.expires.is_some_and(|end| end.as_micros() + GRACE_US <= now);
    let expired: Vec<_> = all.trusts.by(TrustsBy::Expiry).take_while(is_over).map(|t| t.id.clone()).collect();
    for id in expired {
        all.trusts.remove_for_cloud(&id);
    }

    // (A key must open tokens for as long as they live, after others have taken its place.)
    let lifetime = KEY_LIFETIME_US.max(options.expiration * 2_000_000);
    let Some((number, since)) = all.keys.iter().last().map(|k| (k.number, k.since)) else { return };
    if since + lifetime <= now {
        all.keys.put(Key { number: number + 1, secret: mac(&random, &[b"key"]), since: now });
        let oldest = (number + 2).saturating_sub(options.max_active_keys.max(2) as u64);
        all.keys.remove_all(|k| k.number < oldest);
    }
}
