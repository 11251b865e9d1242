//! The part of `deploy apply` for the stewards, and the restore of a cloud from a backup.

use super::planner::{Planner, Stage};
use crate::failure::Failure;
use crate::files;
use crate::spec::{Role, Spec};
use crate::step::Step;
use core::net::SocketAddr;
use steward_core::{Described, Gateway};

const ISCSI_PORT: u16 = 3260;

impl Planner<'_> {
    /// A working folder that was lost gets the keys of its stores back, since a new key would open no backup.
    fn fetch_backup_keys(&mut self, described: &Described) -> Result<(), Failure> {
        let Some(last) = self.last_spec().map(|spec| spec.steward()) else { return Ok(()) };
        for (name, store) in &described.stores {
            let Some(file) = store.get("key_file").and_then(|file| file.as_str()) else { continue };
            let is_known = last.stores.get(name).is_some_and(|known| known.get("url") == store.get("url"));
            if is_known && !self.files.contains(file) {
                self.at_monitor(Step::FetchBackupKey { store: name.clone(), file: file.to_owned() })?;
            }
        }
        Ok(())
    }

    fn need_files(&self, described: &Described) -> Result<(), Failure> {
        match described.files().iter().find(|file| !self.files.contains(*file)) {
            Some(file) => Err(Failure::new(format!("{file} is missing"), "put it into the working folder")),
            None => Ok(()),
        }
    }

    /// A hook has the login at a DNS provider, so only the stewards' hosts keep it.
    fn dns_hooks(&mut self, spec: &Spec, described: &Described) -> Result<(), Failure> {
        for (name, host) in &spec.hosts {
            let file = described.dns_hook_file().filter(|_| host.roles.contains(&Role::Mon));
            if file.is_some() || self.world.host(name)?.has_dns_hook {
                self.step(name, Step::SetDnsHook(file.map(str::to_owned)))?;
            }
        }
        Ok(())
    }

    /// For a cloud that does not exist yet. The disks come first, so a run that was cut off is repeated
    /// whole.
    pub(super) fn restore(&mut self, spec: &Spec, member: &str) -> Result<(), Failure> {
        let Some(from) = &spec.restore_from else { return Ok(()) };
        let mut stores = spec.steward().stores;
        stores.retain(|name, _| from.split(':').next() == Some(name));

        let store = Described { stores, ..Described::default() };
        self.need_files(&store)?;
        self.at_monitor(Step::RestoreDisks(store.clone(), from.clone()))?;
        self.alone(member, Step::RestoreCloud(store, from.clone()))
    }

    pub(super) fn stewards(
        &mut self,
        spec: &Spec,
        dashboards: Vec<(String, SocketAddr)>,
    ) -> Result<(), Failure> {
        if self.has_other_build(spec) {
            return Ok(());
        }

        let mut described = spec.steward();
        for (name, host) in spec.with(Role::Iscsi) {
            let address = (self.address(name, host.address)?, ISCSI_PORT).into();
            described.gateways.insert(format!("iscsi.{name}"), Gateway { address, tls: false });
        }

        for (name, host) in spec.with(Role::S3) {
            let address = spec.s3.clone().unwrap_or_default().listener(self.address(name, host.address)?);
            described.gateways.insert(format!("s3.{name}"), Gateway { address, tls: true });
        }

        for (name, address) in self.nfs_probes(spec)? {
            described.gateways.insert(name, Gateway { address, tls: false });
        }

        for (name, address) in dashboards {
            described
                .gateways
                .insert(format!("{}{name}", Gateway::DASHBOARD), Gateway { address, tls: true });
        }

        self.fetch_backup_keys(&described)?;
        for file in described.key_files() {
            if self.files.insert(file.clone()) {
                self.local(Stage::NewBackupKey(file));
            }
        }

        self.need_files(&described)?;
        if let Some((member, _)) = spec.with(Role::Cloud).next() {
            self.alone(member, Step::FetchRecordsKey)?;
            self.at_monitor(Step::LinkSteward)?;
            self.local(Stage::Delete(files::RECORDS_KEY.into()));
        }

        // The first order begins as soon as the settings are stored.
        self.dns_hooks(spec, &described)?;
        self.at_monitor(Step::ConfigureSteward(described))?;
        for (name, _) in spec.with(Role::Mon) {
            self.step(name, Step::StartSteward(name.into()))?;
            if spec.mirroring || self.world.host(name)?.has_mirror {
                self.step(name, Step::SetMirror(name.into(), spec.mirroring))?;
            }
        }

        Ok(())
    }
}
