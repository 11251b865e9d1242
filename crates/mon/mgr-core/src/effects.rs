//! [`ManagerEffects`]: everything that the manager wants others to do.

use crate::rbd::WorkerRequest;
use command::Answer;
use messages::Message;
use serde_json::{Value, json};
use types::{OsdId, PgId};

/// Everything that the manager wants done.
#[derive(Default)]
pub struct ManagerEffects {
    /// Commands for the monitors, as JSON; all in one change.
    pub mon_commands: Vec<Value>,
    /// The answer to the command in hand is the monitors' answer to this one (as with `osd purge`, which
    /// becomes `osd purge-actual`).
    pub answered_by: Option<Value>,
    /// Messages to OSDs that have a session with the manager.
    pub to_osds: Vec<(OsdId, Message)>,
    /// Sessions to end, with the reason for the log file.
    pub close: Vec<(u64, String)>,
    /// PGs that an OSD reported as created.
    pub created: Vec<PgId>,
    /// Requests to the worker, which has a client of the OSDs.
    pub jobs: Vec<WorkerRequest>,
    /// Answers to commands that came as [`crate::DeferredCommand`], by their token. They wait for
    /// `mon_commands`.
    pub answers: Vec<(u64, Answer)>,
}

impl ManagerEffects {
    /// Has the monitors set a module's option to this value: `mgr/balancer/mode`.
    pub(crate) fn set_option(&mut self, name: &str, value: &str) {
        self.mon_commands.push(json!({"prefix": "config set", "who": "mgr", "name": name, "value": value}));
    }

    /// Has the monitors reset the option to its default.
    pub(crate) fn remove_option(&mut self, name: &str) {
        self.mon_commands.push(json!({"prefix": "config rm", "who": "mgr", "name": name}));
    }

    /// Has the monitors set a pool's variable to this value.
    pub(crate) fn set_pool(&mut self, pool: &str, var: &str, value: &str) {
        self.mon_commands.push(json!({"prefix": "osd pool set", "pool": pool, "var": var, "val": value}));
    }

    /// Has the monitors put this value into the key store.
    pub(crate) fn set_key(&mut self, key: &str, value: &str) {
        self.mon_commands.push(json!({"prefix": "config-key set", "key": key, "val": value}));
    }

    /// Has the monitors remove the key from the key store.
    pub(crate) fn remove_key(&mut self, key: &str) {
        self.mon_commands.push(json!({"prefix": "config-key rm", "key": key}));
    }
}
