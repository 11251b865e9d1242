//! The modules of Ceph's managers: which go on in loligo's monitors, and which end.

use crate::cluster::Cluster;
use crate::folder::Folder;
use mon_core::BUILT_IN_MODULES;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use takeover_core::Finding;
use takeover_core::options::{InForce, Source};

const BALANCER_ACTIVE: &str = "mgr/balancer/active";
const PROMETHEUS: &str = "prometheus";
/// The optional modules that were enabled when the managers stopped.
const RECORD: &str = "hosts-modules";

#[derive(Deserialize)]
pub struct MgrMap {
    pub active_name: String,
    /// The optional ones that are enabled.
    pub modules: Vec<String>,
    /// By release. Each list has those of the releases before it, with few exceptions.
    #[serde(default)]
    always_on_modules: BTreeMap<String, Vec<String>>,
    #[serde(default)]
    available_modules: Vec<Module>,
}

#[derive(Deserialize)]
struct Module {
    name: String,
    #[serde(default)]
    module_options: BTreeMap<String, Value>,
}

impl MgrMap {
    pub async fn of(cluster: &Cluster) -> anyhow::Result<MgrMap> {
        cluster.mon_json(json!({"prefix": "mgr dump"})).await
    }

    fn running(&self) -> BTreeSet<&str> {
        let always_on = self.always_on_modules.values().flatten();
        let exists = |name: &&String| self.available_modules.iter().any(|module| module.name == **name);
        always_on.filter(exists).chain(&self.modules).map(String::as_str).collect()
    }

    /// The defaults of the running modules' options, as this release of Ceph has them.
    pub fn defaults(&self) -> Vec<InForce> {
        let running = self.running();
        let mut all = Vec::new();
        for module in self.available_modules.iter().filter(|module| running.contains(&*module.name)) {
            for (name, option) in &module.module_options {
                let name = format!("mgr/{}/{name}", module.name);
                let value = option["default_value"].as_str().unwrap_or_default().to_owned();
                all.push(InForce { name, value, source: Source::Default });
            }
        }
        all
    }

    pub fn finding(&self) -> Option<Finding> {
        let goes_on = |module: &&str| *module == PROMETHEUS || BUILT_IN_MODULES.contains(module);
        let (kept, ended): (Vec<&str>, Vec<&str>) = self.running().into_iter().partition(goes_on);

        let mut text = format!("They stop for good, and with them the modules {}.", ended.join(", "));
        if !kept.is_empty() {
            text += &format!(" loligo's monitors do the work of {}.", kept.join(", "));
        }
        (!ended.is_empty()).then(|| Finding::note("managers", text))
    }
}

/// Comes before the monitors are converted, whose store keeps no modules.
pub async fn remember(cluster: &Cluster, folder: &Folder) -> anyhow::Result<()> {
    folder.save(RECORD, &MgrMap::of(cluster).await?.modules)
}

/// Lets loligo's monitors go on with what the managers did.
pub async fn carry_over(cluster: &Cluster, folder: &Folder) -> anyhow::Result<()> {
    // Ceph's balancer runs unless an option says otherwise, and ours only if one says so.
    let entries: Vec<Value> = cluster.mon_json(json!({"prefix": "config dump"})).await?;
    if entries.iter().all(|entry| entry["name"] != BALANCER_ACTIVE) {
        let command = json!({"prefix": "config set", "who": "mgr", "name": BALANCER_ACTIVE, "value": "true"});
        cluster.mon(command).await?;
    }

    // Ours serves metrics whenever the database has a port, also one that a disabled module has left.
    if let Some(modules) = folder.load::<Vec<String>>(RECORD)? {
        let verb = if modules.iter().any(|module| module == PROMETHEUS) { "enable" } else { "disable" };
        cluster.mon(json!({"prefix": format!("mgr module {verb}"), "module": PROMETHEUS})).await?;
    }
    Ok(())
}
