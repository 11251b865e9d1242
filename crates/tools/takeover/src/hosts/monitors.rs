//! Replacing Ceph's monitors and managers while OSDs, MDSs and clients run.
//!
//! 1. All of Ceph's monitors stop. The newest of their stores has all that anybody was ever told.
//! 2. Each host converts its store into a second one. The newest is to found the new quorum.
//! 3. The founder switches stores. **This is the point of no return,** and only its host records it.
//! 4. The others switch, and all start. They take the founder's state.
//!
//! A failure before step 3 starts Ceph's monitors again. A repeated run before step 3 begins at step 1,
//! because somebody may have started them meanwhile.

use super::inventory::{Inventory, hosts_of, minimal_conf};
use super::modules;
use super::sessions::{Located, Sessions, error_of};
use crate::cluster::Cluster;
use crate::folder::Folder;
use anyhow::{Context, ensure};
use deploy_core::takeover::{Kind, MonStore, Task};
use deploy_core::{Daemon, Step};
use futures_util::future::join_all;
use rados::Conf;
use runtime::say::aside;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const RECORD: &str = "hosts-monitors";

/// All that is needed while no monitor answers.
#[derive(Serialize, Deserialize)]
struct Plan {
    fsid: String,
    mons: Vec<Located>,
    managers: Vec<Located>,
    /// Monitors and managers that are set up, but are no part of the cluster.
    leftovers: Vec<Located>,
    conversion: Option<Conversion>,
}

#[derive(Serialize, Deserialize)]
struct Conversion {
    /// An index of `mons`.
    founder: usize,
    /// Of each monitor's store.
    last_committed: Vec<u64>,
}

pub async fn replace(conf: &Conf, sessions: &Sessions, folder: &Folder) -> anyhow::Result<()> {
    let mut plan = match folder.load(RECORD)? {
        Some(plan) => plan,
        None => prepare(conf, sessions, folder).await?,
    };

    // This also connects to all hosts before a monitor stops.
    let surveys = sessions.survey(&plan.fsid, &hosts_of(&plan.mons) | &hosts_of(&plan.managers)).await?;
    let is_switched = |(host, mon): &Located| !surveys[host].daemons.contains(mon);
    let committed =
        plan.conversion.take().filter(|earlier| plan.mons.get(earlier.founder).is_some_and(is_switched));

    plan.conversion = match committed {
        Some(conversion) => Some(conversion),
        None => {
            folder.save(RECORD, &plan)?;
            Some(convert_or_resume(sessions, folder, &plan).await?)
        }
    };
    folder.save(RECORD, &plan)?;
    switch(sessions, &plan).await
}

async fn prepare(conf: &Conf, sessions: &Sessions, folder: &Folder) -> anyhow::Result<Plan> {
    let cluster = Cluster::connect(conf).await?;
    modules::remember(&cluster, folder).await?;

    let inventory = Inventory::of(&cluster).await?;
    let (mons, old_mons) = inventory.divide(Kind::Mon, inventory.locate(sessions, Kind::Mon).await?)?;
    let (managers, old_managers) =
        inventory.divide(Kind::Mgr, inventory.locate(sessions, Kind::Mgr).await?)?;
    sessions.equip(&minimal_conf(&cluster).await?, hosts_of(&mons)).await?;

    let leftovers = [old_mons, old_managers].concat();
    let plan = Plan { fsid: inventory.fsid, mons, managers, leftovers, conversion: None };
    inspect_stores(sessions, &plan).await?;
    Ok(plan)
}

async fn inspect_stores(sessions: &Sessions, plan: &Plan) -> anyhow::Result<Vec<MonStore>> {
    let tasks = plan.mons.iter().map(|(host, mon)| (host.clone(), Task::InspectStore(mon.clone())));
    let stores: Vec<MonStore> = sessions.perform_all(tasks).await?;

    let names: BTreeSet<&String> = plan.mons.iter().map(|(_, mon)| &mon.id).collect();
    for ((_, mon), store) in plan.mons.iter().zip(&stores) {
        ensure!(store.fsid == plan.fsid, "{mon} is of the cluster {}", store.fsid);
        let known: BTreeSet<&String> = store.monitors.iter().collect();
        ensure!(known == names, "{mon} knows other monitors than were found: {}", store.monitors.join(", "));
    }
    Ok(stores)
}

async fn convert_or_resume(sessions: &Sessions, folder: &Folder, plan: &Plan) -> anyhow::Result<Conversion> {
    let error = match convert(sessions, plan).await {
        Ok(conversion) => return Ok(conversion),
        Err(error) => error,
    };

    let daemons = [plan.mons.clone(), plan.managers.clone()].concat();
    if let Err(second) = sessions.run_for(&daemons, Task::Resume).await {
        return Err(error.context(format!("not all of Ceph's monitors and managers run again ({second:#})")));
    }
    folder.remove(RECORD)?;
    Err(error.context("the monitors were not replaced, and Ceph's run again"))
}

async fn convert(sessions: &Sessions, plan: &Plan) -> anyhow::Result<Conversion> {
    aside("Stopping Ceph's managers and monitors");
    sessions.run_for(&plan.leftovers, Task::Retire).await?;
    sessions.run_for(&plan.managers, Task::Stop).await?;
    sessions.run_for(&plan.mons, Task::Stop).await?;

    aside("Converting the monitors' stores");
    let stores = inspect_stores(sessions, plan).await?;
    let last_committed: Vec<u64> = stores.iter().map(|store| store.last_committed).collect();
    let founder =
        (0..stores.len()).max_by_key(|index| last_committed[*index]).context("no monitor was found")?;
    let name = &plan.mons[founder].1.id;
    sessions.run_for(&plan.mons, |mon| Task::ConvertMon { mon, founder: name.clone() }).await?;
    Ok(Conversion { founder, last_committed })
}

async fn switch(sessions: &Sessions, plan: &Plan) -> anyhow::Result<()> {
    let conversion = plan.conversion.as_ref().context("the stores are not converted")?;
    let task = |((host, mon), last_committed): (&Located, &u64)| {
        (host.clone(), Task::SwitchMon { mon: mon.clone(), last_committed: *last_committed })
    };
    let tasks: Vec<_> = plan.mons.iter().zip(&conversion.last_committed).map(task).collect();
    sessions.run(tasks.get(conversion.founder).cloned()).await?;
    sessions.run(tasks).await?;

    aside("Starting loligo's monitors");
    sessions.run_for(&plan.mons, |old| Task::Start(Daemon::Mon(old.id))).await?;
    let joined = plan.mons.iter().map(|(host, old)| {
        let step = Step::Await(Daemon::Mon(old.id.clone()));
        sessions.with(host, |session| session.take(step, [].into()))
    });
    join_all(joined).await.into_iter().collect::<Result<(), _>>().map_err(error_of)?;
    sessions.run_for(&plan.managers, Task::Retire).await
}
