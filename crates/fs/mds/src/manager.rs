//! [`Reporter`]: the session with the active manager, which shows the daemon's counters and options.

use bytes::Bytes;
use denc::{DencError, Encoder, Features};
use mds_core::daemon::Counter;
use messages::{MMgrConfigure, MMgrOpen, MMgrReport, Message, PerfCounterType};
use net::{Connection, Messenger};
use runtime::{Config, System};
use std::collections::BTreeMap;
use std::time::Duration;
use types::mgrmap::MgrMap;
use types::{AddrVec, EntityType};

/// Between two attempts to reach the manager.
const RETRY: Duration = Duration::from_secs(1);
/// Stock's `PRIO_USEFUL`: a manager wants such counters unless its operator says otherwise.
const PRIORITY: u8 = 5;

/// A lossy session, which is opened again when it breaks.
#[derive(Default)]
pub struct Reporter {
    addrs: Option<AddrVec>,
    connection: Option<Connection>,
    /// What the manager of this session has asked for.
    configuration: Option<MMgrConfigure>,
    /// Whether this session has been told which counters there are.
    has_declared: bool,
    /// The time of the next report or attempt, by the monotonic clock.
    due: Duration,
}

/// The options that are set, and those of the monitors that are not obeyed: none.
fn encoded(config: &Config) -> Bytes {
    denc::to_bytes(&(config.layers(), BTreeMap::<String, String>::new()), Features::ALL)
}

impl Reporter {
    pub fn follow(&mut self, map: MgrMap) {
        let addrs = (map.available && !map.active_addrs.is_empty()).then_some(map.active_addrs);
        if addrs != self.addrs {
            self.connection.iter().for_each(Connection::mark_down);
            *self = Reporter { addrs, ..Reporter::default() };
        }
    }

    pub fn configure(&mut self, msg: &Message) -> Result<(), DencError> {
        self.configuration = Some(msg.decode()?);
        self.due = Duration::ZERO;
        Ok(())
    }

    pub fn is_due(&self) -> bool {
        self.addrs.is_some() && System::mono() >= self.due
    }

    /// Reports, or opens the session. The counters ascend by path, and are the same ones each time.
    pub fn report(&mut self, messenger: &Messenger, config: &Config, counters: &[Counter]) {
        let daemon_name = config.identity().id.clone();
        self.due = System::mono() + RETRY;

        let Some(connection) = self.connection.as_ref().filter(|c| !c.is_closed()) else {
            let Some(addrs) = &self.addrs else { return };
            let connection = messenger.connect(EntityType::MGR, addrs);
            // An empty map: the monitors know stock's defaults.
            let config_defaults = Bytes::from_static(&[0; 4]);
            let open =
                MMgrOpen { daemon_name, config: encoded(config), config_defaults, ..MMgrOpen::default() };
            connection.send(Message::new(&open, connection.features()));
            (self.connection, self.configuration, self.has_declared) = (Some(connection), None, false);
            return;
        };
        let Some(configuration) = &self.configuration else { return };
        self.due = System::mono() + Duration::from_secs(configuration.stats_period_secs.clamp(1, 300).into());

        // A counter that is declared stays in the reports of its session.
        let is_wanted = self.has_declared || configuration.stats_threshold <= PRIORITY.into();
        let counters = if is_wanted { counters } else { &[] };
        let mut packed = Encoder::new(Features::ALL);
        packed.versioned(1, 1, |e| counters.iter().for_each(|counter| e.u64(counter.value)));

        let new = if std::mem::replace(&mut self.has_declared, is_wanted) { &[] } else { counters };
        let report = MMgrReport {
            daemon_name,
            declare_types: new.iter().map(declared).collect(),
            packed: packed.finish(),
            config: encoded(config),
            ..MMgrReport::default()
        };
        connection.send(Message::new(&report, connection.features()));
    }
}

fn declared(counter: &Counter) -> PerfCounterType {
    const GAUGE: u8 = 2;
    const COUNTER: u8 = 10;
    const NO_UNIT: u8 = 1;

    PerfCounterType {
        path: counter.path.to_owned(),
        description: counter.about.to_owned(),
        nick: String::new(),
        kind: if counter.only_grows { COUNTER } else { GAUGE },
        priority: PRIORITY,
        unit: NO_UNIT,
    }
}
