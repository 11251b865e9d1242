//! Authenticates the peers that connect to an OSD, and logs why one is refused.

use cephx::{AuthConfig, CephxError, CryptoKey, Env, ServiceSecrets, ServiceServerAuth, TicketStore};
use net::AcceptInfo;
use runtime::auth::modes;
use runtime::{Config, System};
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use types::EntityType;

/// Refused peers retry many times a second, and strangers must not fill the log.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The accepting side of all of an OSD's listeners.
pub struct Authenticator {
    tickets: Rc<RefCell<TicketStore>>,
    env: Rc<dyn Env>,
    for_clients: Rc<AuthConfig>,
    for_daemons: Rc<AuthConfig>,
    /// When the next refusal may be logged, by the monotonic clock.
    quiet_until: Rc<Cell<Duration>>,
}

impl Authenticator {
    /// Opens tickets with the rotating secrets in `tickets`, and allows the connection modes of `config`.
    pub fn new(config: &Config, tickets: Rc<RefCell<TicketStore>>, env: Rc<dyn Env>) -> Authenticator {
        let allowing =
            |option| Rc::new(AuthConfig { modes: modes(&config.str(option)), ..Default::default() });
        let for_clients = allowing("ms_service_mode");
        let for_daemons = allowing("ms_cluster_mode");
        Authenticator { tickets, env, for_clients, for_daemons, quiet_until: Rc::default() }
    }

    /// For one incoming connection.
    pub fn accept(&self, info: &AcceptInfo) -> ServiceServerAuth {
        let config = if info.peer_type == EntityType::CLIENT { &self.for_clients } else { &self.for_daemons };
        let secrets = LoggingSecrets {
            tickets: self.tickets.clone(),
            peer: (info.peer_type, info.from),
            quiet_until: self.quiet_until.clone(),
        };
        ServiceServerAuth::new(EntityType::OSD, Rc::new(secrets), self.env.clone(), config.clone())
    }
}

struct LoggingSecrets {
    tickets: Rc<RefCell<TicketStore>>,
    peer: (EntityType, SocketAddr),
    quiet_until: Rc<Cell<Duration>>,
}

impl ServiceSecrets for LoggingSecrets {
    fn service_secret(&self, service: u32, secret_id: u64) -> Option<CryptoKey> {
        self.tickets.service_secret(service, secret_id)
    }

    fn refused(&self, why: &CephxError) {
        let now = System::mono();
        if now < self.quiet_until.get() {
            return;
        }

        self.quiet_until.set(now + LOG_INTERVAL);
        let (kind, from) = self.peer;
        tracing::warn!(
            "{} at {from} is refused: {why}. If this lasts, compare the clocks of this host and the monitors, \
             and the options ms_*_mode",
            kind.name()
        );
    }
}
