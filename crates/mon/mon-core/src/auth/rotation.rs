//! The rotating secrets: their rotation, the fallback for stock daemons, and the commands `mon set
//! auth_service_cipher`, `auth wipe-rotating-service-keys` and `auth cipher-status`.

use super::ciphers::{Ciphers, StockDaemon, newest_cipher};
use super::state::{Pending, State};
use crate::run::Run::{self, Auth, Read};
use crate::state::View;
use cephx::crypto::KeyType;
use cephx::keyserver::{ROTATING_SERVICES, RotatingSecrets};
use cephx::proto::AuthName;
use command::{Answer, CommandRequest, done, fail, need, render};
use levels::StorageLevel;
use serde_json::{Map, json};
use std::collections::BTreeSet;
use types::logentry::LogPrio;
use types::{EntityType, Errno};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("mon set", Auth(set)),
    ("auth wipe-rotating-service-keys", Auth(wipe)),
    ("auth cipher-status", Read(status)),
];

/// The key of the one record of [`Ciphers`] in its table.
const RECORD: &str = "service";
/// The services whose tickets daemons open.
const DAEMON_SERVICES: [EntityType; 3] = [EntityType::OSD, EntityType::MDS, EntityType::MGR];

fn is_all_aes(secrets: &RotatingSecrets) -> bool {
    secrets.secrets.values().all(|secret| secret.key.kind() == KeyType::Aes)
}

/// The service whose tickets this principal opens, if it is a daemon.
fn service_of(entity: &str) -> Option<EntityType> {
    AuthName::parse(entity).map(|name| name.kind).filter(|kind| DAEMON_SERVICES.contains(kind))
}

impl State {
    fn ciphers(&self) -> Ciphers {
        self.ciphers.get(RECORD).cloned().unwrap_or_default()
    }

    fn secrets(&self, service: EntityType) -> RotatingSecrets {
        self.rotating(service.0.into()).unwrap_or_default()
    }

    /// When this rises, all sessions must log in again, to get new tickets and secrets.
    pub(crate) fn epoch(&self) -> u64 {
        self.ciphers.get(RECORD).map_or(0, |ciphers| ciphers.epoch)
    }

    /// True if this principal is a daemon of a service that has a stock daemon.
    pub fn may_be_stock_daemon(&self, entity: &str) -> bool {
        service_of(entity)
            .is_some_and(|service| self.ciphers().stock_daemon(service, &self.secrets(service)).is_some())
    }
}

impl View {
    /// False while a stock daemon must wait for secrets that it can read. It may exit at others.
    pub fn has_secrets_for_stock(&self, entity: &str) -> bool {
        let Some(service) = service_of(entity) else { return true };
        self.mon.level < StorageLevel::V5
            || self.auth.ciphers().chosen == Some(KeyType::Aes256k)
            || is_all_aes(&self.auth.secrets(service))
    }

    /// True if a stock daemon's request for its secrets changes anything.
    pub(crate) fn is_stock_daemon_news(&self, entity: &str) -> bool {
        let Some(service) = service_of(entity).filter(|_| self.mon.level >= StorageLevel::V5) else {
            return false;
        };

        let noted = self.auth.ciphers().stock_daemons.get(&service.0.into()).map(|daemon| daemon.secret_id);
        noted != Some(self.auth.secrets(service).max_ver) || !self.has_secrets_for_stock(entity)
    }

    /// Ceph's `auth_service_cipher`: the weakest cipher that new secrets have.
    pub(crate) fn service_cipher(&self) -> KeyType {
        let ciphers = self.auth.ciphers();
        let next = |service| ciphers.next(self.mon.level, service, &self.auth.secrets(service));
        DAEMON_SERVICES.into_iter().map(next).fold(KeyType::Aes256k, Ord::min)
    }
}

impl Pending<'_> {
    fn ciphers(&self) -> Ciphers {
        self.ciphers.get(RECORD).cloned().unwrap_or_default()
    }

    fn secrets(&self, service: EntityType) -> RotatingSecrets {
        self.rotating.get(&service.0.to_string()).cloned().unwrap_or_default()
    }

    /// Adds the secrets that are missing, and stores them all. Gives the id of the newest.
    fn refill(&mut self, v: &View, service: EntityType, mut secrets: RotatingSecrets, kind: KeyType) -> u64 {
        let config = &v.cfg.auth;
        let ttl = if service == EntityType::AUTH { config.mon_ticket_ttl } else { config.service_ticket_ttl };
        secrets.rotate(kind, ttl, &*v.env);

        let newest = secrets.max_ver;
        self.rotating.set(service.0.to_string(), secrets);
        newest
    }

    /// Rotates secrets that ended.
    pub(crate) fn rotate(&mut self, v: &View) {
        let ciphers = self.ciphers();
        for service in ROTATING_SERVICES {
            let secrets = self.secrets(service);
            if secrets.need_new(v.now) {
                let kind = ciphers.next(v.mon.level, service, &secrets);
                self.refill(v, service, secrets, kind);
            }
        }
    }

    /// Level 5 begins. A cluster that came from Ceph with `aes256k` has only daemons that know it.
    pub(crate) fn keep_inherited_cipher(&mut self) {
        if newest_cipher(&self.secrets(EntityType::OSD)) == KeyType::Aes256k {
            self.ciphers.set(RECORD, Ciphers { chosen: Some(KeyType::Aes256k), ..self.ciphers() });
        }
    }

    /// A stock daemon has asked for its secrets. Its service falls back to `aes`, unless the operator forbids
    /// it.
    pub(crate) fn admit_stock_daemon(&mut self, v: &View, name: &str) {
        let Some(service) = service_of(name).filter(|_| v.mon.level >= StorageLevel::V5) else { return };
        let mut ciphers = self.ciphers();
        let mut secrets = self.secrets(service);
        let mut secret_id = secrets.max_ver;

        if ciphers.stock_daemon(service, &secrets).is_none() {
            warn_of_stock_daemon(v, name, service, ciphers.chosen);
        }

        if ciphers.chosen != Some(KeyType::Aes256k) && !is_all_aes(&secrets) {
            // The newest secret has sealed no ticket yet.
            secrets.secrets.pop_last();
            if !is_all_aes(&secrets) {
                secrets.secrets.clear();
                ciphers.epoch += 1;
            }
            secret_id = self.refill(v, service, secrets, KeyType::Aes);
        }

        ciphers.stock_daemons.insert(service.0.into(), StockDaemon { name: name.to_owned(), secret_id });
        self.ciphers.set(RECORD, ciphers);
    }
}

fn warn_of_stock_daemon(v: &View, name: &str, service: EntityType, chosen: Option<KeyType>) {
    let line = match chosen {
        None => format!(
            "{name} may not know the cipher aes256k, so tickets for the service {} use aes while it runs \
             (CVE-2025-30156)",
            service.name()
        ),
        Some(KeyType::Aes256k) => format!(
            "{name} may not know the cipher aes256k. If it does not start, upgrade it, or run \
             `ceph mon set auth_service_cipher auto`"
        ),
        Some(_) => return,
    };
    v.clog(LogPrio::WARN, line);
}

fn require_level(v: &View) -> Result<(), (Errno, String)> {
    if v.mon.level < StorageLevel::V5 {
        return Err((Errno::EPERM, "this needs format level 5: finalize the upgrade first".to_owned()));
    }
    Ok(())
}

fn set(v: &View, auth: &mut Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    if name != "auth_service_cipher" {
        return fail(Errno::EINVAL, format!("{name} cannot be set here, only auth_service_cipher"));
    }

    let chosen = match need(a, "value")?.as_str() {
        "auto" => None,
        "aes" => Some(KeyType::Aes),
        "aes256k" => Some(KeyType::Aes256k),
        other => {
            return fail(Errno::EINVAL, format!("unknown cipher '{other}': choose aes, aes256k or auto"));
        }
    };
    require_level(v)?;

    let mut ciphers = auth.ciphers();
    if ciphers.chosen == Some(KeyType::Aes256k) && chosen.is_none() {
        // Else daemons that have left would bring `aes` back. The others ask again.
        ciphers.stock_daemons.clear();
    }

    auth.ciphers.set(RECORD, Ciphers { chosen, ..ciphers });
    done("")
}

/// The secrets of AUTH stay, since clients need its tickets to keep their global ids.
fn wipe(v: &View, auth: &mut Pending<'_>, _: &CommandRequest) -> Answer {
    require_level(v)?;

    let mut ciphers = auth.ciphers();
    for service in ROTATING_SERVICES.into_iter().filter(|service| *service != EntityType::AUTH) {
        let mut secrets = auth.secrets(service);
        let kind = ciphers.next(v.mon.level, service, &secrets);
        let daemon = ciphers.stock_daemon(service, &secrets).cloned();

        secrets.secrets.clear();
        let secret_id = auth.refill(v, service, secrets, kind);
        if let Some(daemon) = daemon {
            ciphers.stock_daemons.insert(service.0.into(), StockDaemon { secret_id, ..daemon });
        }
    }

    ciphers.epoch += 1;
    auth.ciphers.set(RECORD, ciphers);
    done("wiped rotating service keys!")
}

fn status(v: &View, a: &CommandRequest) -> Answer {
    let ciphers = v.auth.ciphers();
    let chosen = ciphers.chosen.map_or("auto", KeyType::name);
    let mut plain = format!("auth_service_cipher {chosen}\n");
    let mut services = Map::new();

    for service in DAEMON_SERVICES {
        let secrets = v.auth.secrets(service);
        let accepted = BTreeSet::from_iter(secrets.secrets.values().map(|secret| secret.key.kind().name()));
        let accepted = Vec::from_iter(accepted);
        let next = ciphers.next(v.mon.level, service, &secrets).name();
        let daemon = ciphers.stock_daemon(service, &secrets).map(|daemon| &daemon.name);

        plain += &format!("{}: {}", service.name(), accepted.join(" and "));
        if accepted != [next] {
            plain += &format!(", changing to {next}");
        }
        if let Some(daemon) = daemon {
            plain += &format!(" (stock daemon {daemon})");
        }
        plain.push('\n');

        let shown = json!({"accepted": accepted, "next": next, "stock_daemon": daemon});
        services.insert(service.name().to_owned(), shown);
    }

    render(a, &json!({"auth_service_cipher": chosen, "services": services}), || plain)
}
