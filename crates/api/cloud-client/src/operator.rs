//! loligo's own calls for operators and the steward.

use crate::call::{Prepared, escape, without_nulls};
use crate::{Api, Call, Error, LocalFuture};
use bytes::Bytes;
use cloud_api::compute::operator::{
    Agent, BackupRights, BeginRestore, CaStep, CheckRestore, Drain, Frozen, Health, HostStatus, Inventory,
    OfferPciDevice, PciDevices, Requester, Restore, RestoreCheck, SwapStagingImages, Usage,
};
use cloud_api::compute::servers::Server;
use cloud_api::volume::volumes::Volume;
use cloud_api::{Decode, IdOf, Invalid, Json, Minor};
use http_core::Method;
use levels::Status;
use serde_json::json;
use tls_core::api as tls;

const TLS: &str = "/compute/tls";
const RESTORES: &str = "/compute/operator/restores";

fn pci_offer_path(host: &str, address: &str) -> String {
    format!("/compute/hosts/{}/pci-offers/{}", escape(host), escape(address))
}

fn returning_restore(call: Prepared<'_>) -> Call<'_, Restore> {
    call.within("restore").returning::<Restore>()
}

fn decode_tls_status(json: &Json, _: Minor) -> Result<tls::Status, Invalid> {
    serde_json::from_value(json.clone()).map_err(|e| Invalid::new(json, e.to_string()))
}

impl Api {
    /// The cloud's format level, and who lags.
    pub fn format_level(&self) -> Call<'_, Status> {
        self.prepare(Method::Get, "/compute/format-level").within("format_level").decoded_by(|json, _| {
            serde_json::from_value(json.clone()).map_err(|e| Invalid::new(json, e.to_string()))
        })
    }

    /// Finalizes the cloud's upgrade.
    pub async fn finalize(&self) -> anyhow::Result<Status> {
        self.format_level().await?.check()?;
        self.prepare(Method::Post, "/compute/format-level/finalize")
            .body(json!({}))
            .returning_nothing()
            .await?;
        Ok(self.format_level().await?)
    }

    /// Refused unless the session may see the operator's pages.
    pub fn check_operator(&self) -> Call<'_, ()> {
        self.prepare(Method::Get, "/compute/operator").returning_nothing()
    }

    /// Refused unless the session may change the cluster in those pages. It changes nothing.
    pub fn check_cluster_change(&self) -> Call<'_, ()> {
        self.prepare(Method::Post, "/compute/operator/cluster").body(json!({})).returning_nothing()
    }

    /// What is wrong with members, hosts and backends.
    pub fn health(&self) -> Call<'_, Health> {
        self.prepare(Method::Get, "/compute/operator/health").returning::<Health>()
    }

    /// Lets a host in, and returns the secret for its agent. An earlier secret ends.
    pub fn admit_host(&self, host: &str) -> Call<'_, String> {
        self.prepare(Method::Post, "/compute/agents")
            .body(json!({"agent": {"host": host}}))
            .within("agent")
            .decoded_by(|json, minor| Ok(Agent::decode(json, minor)?.secret))
    }

    /// Disables a host, and moves its servers away.
    pub fn drain_host(&self, host: &str) -> Call<'_, Drain> {
        self.prepare(Method::Post, &format!("/compute/hosts/{}/drain", escape(host))).returning::<Drain>()
    }

    /// The PCI devices of all hosts.
    pub fn pci_devices(&self) -> Call<'_, PciDevices> {
        self.prepare(Method::Get, "/compute/pci-devices").returning::<PciDevices>()
    }

    /// Lets servers get a device.
    pub fn offer_pci_device(&self, host: &str, address: &str, terms: &OfferPciDevice) -> Call<'_, ()> {
        let mut body = json!({"alias": terms.alias, "with_data": terms.with_data, "cleaned": terms.cleaned});
        if let Some(server) = &terms.server {
            body["server"] = server.as_str().into();
        }
        self.prepare(Method::Put, &pci_offer_path(host, address)).body(body).returning_nothing()
    }

    /// Lets no server get a device any more.
    pub fn withdraw_pci_device(&self, host: &str, address: &str) -> Call<'_, ()> {
        self.prepare(Method::Delete, &pci_offer_path(host, address)).returning_nothing()
    }

    /// Removes a member of the cloud for good.
    pub fn remove_member(&self, name: &str) -> Call<'_, ()> {
        self.prepare(Method::Delete, &format!("/compute/operator/members/{}", escape(name)))
            .returning_nothing()
    }

    /// The load, version and updates of the compute hosts that have reported lately.
    pub fn host_statuses(&self) -> Call<'_, Vec<HostStatus>> {
        self.prepare(Method::Get, "/compute/operator/hosts").within("hosts").returning::<Vec<HostStatus>>()
    }

    /// What a host has used in the last seconds. It needs format level 5.
    pub fn host_usage(&self, name: &str, seconds: u32) -> Call<'_, Usage> {
        let path = format!("/compute/operator/hosts/{}/usage?seconds={seconds}", escape(name));
        self.prepare(Method::Get, &path).returning::<Usage>()
    }

    /// What a server has used in the last seconds.
    pub fn server_usage(&self, id: &IdOf<Server>, seconds: u32) -> Call<'_, Usage> {
        let path = format!("/compute/servers/{}/usage?seconds={seconds}", escape(id));
        self.prepare(Method::Get, &path).returning::<Usage>()
    }
}

/// TLS.
impl Api {
    /// The mode, the CAs and the operator's certificate.
    pub fn tls_status(&self) -> Call<'_, tls::Status> {
        self.prepare(Method::Get, TLS).without_microversion().decoded_by(decode_tls_status)
    }

    /// Changes some settings, and returns all.
    pub fn update_tls(&self, update: &tls::Update) -> Call<'_, tls::Status> {
        self.prepare(Method::Put, TLS)
            .without_microversion()
            .body(json!(update))
            .decoded_by(decode_tls_status)
    }

    /// Takes one step of replacing the CAs. With `force`, also if an agent does not know the new one.
    pub fn replace_cas(&self, step: CaStep, force: bool) -> Call<'_, ()> {
        let call = self.prepare(Method::Post, &format!("{TLS}/cas")).without_microversion();
        call.body(json!({"step": step.as_str(), "force": force})).returning_nothing()
    }
}

/// Backups and restores.
impl Api {
    /// Where the cloud's records say that its data is.
    pub fn inventory(&self) -> Call<'_, Inventory> {
        self.prepare(Method::Get, "/compute/operator/disks").returning::<Inventory>()
    }

    /// What the session's user may do with the backups in the steward's stores.
    pub fn backup_rights(&self) -> Call<'_, BackupRights> {
        self.prepare(Method::Get, "/compute/backup-rights").returning::<BackupRights>()
    }

    /// All records of the cloud, encrypted.
    pub fn records(&self) -> LocalFuture<'_, Result<Bytes, Error>> {
        let call = self.prepare(Method::Get, "/compute/operator/records");
        Box::pin(async move { Ok(call.accept(call.send().await?)?.body) })
    }

    /// Of those only the logins of other clusters' pools, encrypted: a list of `backup_api::PoolLogin`.
    pub fn pool_logins(&self) -> LocalFuture<'_, Result<Bytes, Error>> {
        let call = self.prepare(Method::Get, "/compute/operator/records").query(&[("only", "pool_logins")]);
        Box::pin(async move { Ok(call.accept(call.send().await?)?.body) })
    }

    /// What a backup keeps of a server beside Nova's response: a `backup_api::saved::Machine`.
    pub fn machine(&self, id: &IdOf<Server>) -> Call<'_, Json> {
        let path = format!("/compute/operator/servers/{}/machine", escape(id));
        self.prepare(Method::Get, &path).within("record").returning::<Json>()
    }

    /// Gives that back to a stopped server. It needs format level 4.
    pub fn set_machine(&self, id: &IdOf<Server>, machine: Json) -> Call<'_, ()> {
        let path = format!("/compute/operator/servers/{}/machine", escape(id));
        self.prepare(Method::Put, &path).body(json!({"record": machine})).returning_nothing()
    }

    /// What a backup keeps of a volume beside Cinder's response: a `backup_api::saved::VolumeSettings`.
    pub fn volume_settings(&self, id: &IdOf<Volume>) -> Call<'_, Json> {
        let path = format!("/compute/operator/volumes/{}/settings", escape(id));
        self.prepare(Method::Get, &path).within("record").returning::<Json>()
    }

    fn guest_action(&self, id: &IdOf<Server>, action: &str) -> Call<'_, Frozen> {
        let path = format!("/compute/operator/servers/{}/{action}", escape(id));
        self.prepare(Method::Post, &path).body(json!({})).returning::<Frozen>()
    }

    /// Freezes a guest's file systems.
    pub fn freeze(&self, id: &IdOf<Server>) -> Call<'_, Frozen> {
        self.guest_action(id, "freeze")
    }

    /// Thaws them.
    pub fn thaw(&self, id: &IdOf<Server>) -> Call<'_, Frozen> {
        self.guest_action(id, "thaw")
    }

    fn of_restore(&self, method: Method, id: &IdOf<Restore>, below: &str) -> Prepared<'_> {
        self.prepare(method, &format!("{RESTORES}/{}{below}", escape(id)))
    }

    /// Has the cloud hold some disks for a restore. It needs format level 4.
    pub fn begin_restore(&self, request: &BeginRestore) -> Call<'_, Restore> {
        let BeginRestore { name, disks, servers, dry_run, requester } = request;
        let mut body = json!({"name": name, "disks": disks, "servers": servers, "dry_run": dry_run});
        if let Some(Requester { user_id, project_id, is_admin }) = requester {
            body["requester"] = json!({"user_id": user_id, "project_id": project_id, "is_admin": is_admin});
        }
        returning_restore(self.prepare(Method::Post, RESTORES).body(body))
    }

    /// Asks whether the cloud would take a new server or volume. It changes nothing.
    pub fn check_restore(&self, request: &CheckRestore) -> Call<'_, RestoreCheck> {
        let CheckRestore { project_id, server, volume, tpm_state, uefi_variables } = request;
        let server = server.as_ref().map(|server| {
            without_nulls(json!({
                "flavor_id": server.flavor_id, "user_id": server.user_id, "group_id": server.group_id,
                "availability_zone": server.availability_zone, "network_ids": server.network_ids,
            }))
        });
        let volume = volume.as_ref().map(|volume| {
            without_nulls(json!({
                "volume_type_id": volume.volume_type_id, "size_gib": volume.size_gib,
                "availability_zone": volume.availability_zone, "sealed_key": volume.sealed_key,
            }))
        });

        let body = without_nulls(json!({
            "project_id": project_id, "server": server, "volume": volume,
            "tpm_state": tpm_state, "uefi_variables": uefi_variables,
        }));
        self.prepare(Method::Post, "/compute/operator/restore-checks").body(body).returning::<RestoreCheck>()
    }

    /// How far a restore is.
    pub fn show_restore(&self, id: &IdOf<Restore>) -> Call<'_, Restore> {
        returning_restore(self.of_restore(Method::Get, id, ""))
    }

    /// Renews its lease.
    pub fn renew_restore(&self, id: &IdOf<Restore>) -> Call<'_, Restore> {
        returning_restore(self.of_restore(Method::Post, id, "/renew"))
    }

    /// Has the cloud begin to swap its staging images in.
    pub fn swap_staging_images(&self, id: &IdOf<Restore>, request: &SwapStagingImages) -> Call<'_, Restore> {
        let SwapStagingImages { staging_ids } = request;
        returning_restore(
            self.of_restore(Method::Post, id, "/swap").body(json!({"staging_ids": staging_ids})),
        )
    }

    /// Ends it, unless it has ended.
    pub fn cancel_restore(&self, id: &IdOf<Restore>) -> Call<'_, Restore> {
        returning_restore(self.of_restore(Method::Delete, id, ""))
    }
}
