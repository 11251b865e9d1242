//! The restore of NFS clusters and their exports, by the commands of `ceph nfs`.

use super::Restorer;
use super::report::Restored;
use anyhow::ensure;
use nfs_core::Export;
use nfs_core::saved::{self, SavedCluster};
use rados::monitors;
use serde_json::{Value, json};

impl Restorer<'_> {
    async fn change_nfs(&self, command: Value, input: String) -> anyhow::Result<()> {
        if !self.is_dry_run {
            let answer = monitors::command(&self.cluster.rados, &command.to_string(), input.into()).await;
            ensure!(answer.code == 0, "{}", answer.text);
        }
        Ok(())
    }

    /// Adds the clusters and exports that are missing. An export whose folder had no backup is left out, and
    /// so is one of the file systems `taken`.
    pub(super) async fn missing_nfs_exports(
        &self,
        saved: &[SavedCluster],
        taken: &[String],
    ) -> anyhow::Result<()> {
        if saved.is_empty() {
            return Ok(());
        }

        let all = saved::read(&self.cluster.rados).await.map_err(|(_, why)| anyhow::anyhow!(why))?;
        for SavedCluster { id, endpoint, config, exports } in saved {
            let present = all.iter().find(|present| present.id == *id);
            if present.is_none() {
                let mut create =
                    json!({"prefix": "nfs cluster create", "cluster_id": id, "port": endpoint.port});
                if let Some(ip) = endpoint.virtual_ip {
                    create["ingress"] = true.into();
                    create["virtual_ip"] = json!(ip);
                }
                self.change_nfs(create, String::new()).await?;
                self.say_restored(Restored::new("nfs_cluster", id), &format!("the NFS cluster {id}"))?;
            }

            if let Some(config) = config.clone().filter(|_| present.is_none_or(|it| it.config.is_none())) {
                self.change_nfs(json!({"prefix": "nfs cluster config set", "cluster_id": id}), config)
                    .await?;
            }

            let there = present.map_or(&[][..], |present| &present.exports);
            for export in exports {
                let differs =
                    |other: &&Export| other.path != export.path || other.fsal.fs_name != export.fsal.fs_name;
                if there.iter().filter(differs).any(|other| other.pseudo == export.pseudo) {
                    let what = format!("the NFS export {id}:{}", export.pseudo);
                    self.report.leave_out(&what, "an export of another folder has its pseudo path");
                }
            }

            let mut missing = exports.clone();
            missing.retain(|export| there.iter().all(|other| other.pseudo != export.pseudo));
            for export in &mut missing {
                export.fsal.user_id.clear();
                // With the id of another export, it would replace that one.
                if there.iter().any(|other| other.export_id == export.export_id) {
                    export.export_id = 0;
                }
            }

            // Those that get a new id come last, so that they take none of the saved ones.
            missing.sort_by_key(|export| export.export_id == 0);
            for export in missing {
                let name = format!("{id}:{}", export.pseudo);
                let what = format!("the NFS export {name}");
                if taken.contains(&export.fsal.fs_name) {
                    self.report.leave_out(&what, "its file system is not restored");
                    continue;
                }

                let apply = json!({"prefix": "nfs export apply", "cluster_id": id});
                match self.change_nfs(apply, json!(export).to_string()).await {
                    Ok(()) => self.say_restored(Restored::new("nfs_export", &name), &what)?,
                    Err(error) => self.report.leave_out(&what, &format!("{error:#}")),
                }
            }
        }
        Ok(())
    }
}
