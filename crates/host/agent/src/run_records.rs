//! [`RunRecords`]: the file in which an agent tells its successor which guests ran, and how often they
//! crashed.

use crate::state_file::StateFile;
use agent_core::RunRecord;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Serialize, Deserialize, Default)]
struct Content {
    /// A guest that has ended with an earlier boot of its host has neither crashed nor shut down.
    boot_id: String,
    servers: BTreeMap<String, RunRecord>,
}

impl Content {
    fn to_json(&self) -> String {
        serde_json::to_string(self).expect("the records are JSON")
    }
}

pub struct RunRecords {
    file: StateFile,
    content: Content,
    text: String,
    has_booted: bool,
}

/// Names this boot of the host.
pub fn boot_id() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

impl RunRecords {
    /// Without a file that can be read, each guest that should run and does not is started.
    pub fn load(path: PathBuf, boot_id: String) -> RunRecords {
        let file = StateFile::load(path);
        let saved: Content = serde_json::from_str(file.text()).unwrap_or_default();
        let is_of_this_boot = !boot_id.is_empty() && saved.boot_id == boot_id;
        let has_booted = !saved.boot_id.is_empty() && saved.boot_id != boot_id;
        let servers = if is_of_this_boot { saved.servers } else { BTreeMap::new() };

        let content = Content { boot_id, servers };
        RunRecords { file, text: content.to_json(), content, has_booted }
    }

    /// True if the last agent ran before this boot of the host.
    pub fn has_booted(&self) -> bool {
        self.has_booted
    }

    pub fn servers(&self) -> BTreeMap<String, RunRecord> {
        self.content.servers.clone()
    }

    /// Saves the records, and logs each crash that is new.
    pub fn save(&mut self, servers: BTreeMap<String, RunRecord>) {
        if servers != self.content.servers {
            for (id, record) in &servers {
                let logged = self.content.servers.get(id).and_then(|old| old.last_crash);
                if let Some(crash) = record.last_crash.filter(|crash| Some(*crash) != logged) {
                    tracing::warn!("server {id} has crashed. {crash}");
                }
            }

            self.content.servers = servers;
            self.text = self.content.to_json();
        }

        self.file.save(&self.text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_outlast_the_agent_but_not_the_boot() {
        let dir = tempfile::tempdir().unwrap();
        let load = |boot_id: &str| RunRecords::load(dir.path().join("guests"), boot_id.to_owned());
        let record = serde_json::from_str(r#"{"running_at": 3, "is_settled": true}"#).unwrap();
        let servers = BTreeMap::from([("web".to_owned(), record)]);

        load("first").save(servers.clone());
        assert_eq!(load("first").servers(), servers);
        assert_eq!(load("second").servers(), BTreeMap::new());

        std::fs::write(dir.path().join("guests"), "{\"boot_id\": \"fir").unwrap();
        assert_eq!(load("first").servers(), BTreeMap::new());
    }

    #[test]
    fn only_the_first_agent_after_a_boot_reports_one() {
        let dir = tempfile::tempdir().unwrap();
        let start = |boot_id: &str| {
            let mut records = RunRecords::load(dir.path().join("guests"), boot_id.to_owned());
            records.save(BTreeMap::new());
            records.has_booted()
        };

        assert_eq!(["first", "first", "second", "second"].map(start), [false, false, true, false]);
    }
}
