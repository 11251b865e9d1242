//! Names of the files in the working folder. Those that ceph-deploy has are named as there.

/// The cluster's configuration.
pub const CONF: &str = "ceph.conf";
/// The monitors' key.
pub const MON: &str = "ceph.mon.keyring";
/// The administrator's key.
pub const ADMIN: &str = "ceph.client.admin.keyring";
/// The key that makes OSDs.
pub const BOOTSTRAP_OSD: &str = "ceph.bootstrap-osd.keyring";
/// The key that makes MDSs.
pub const BOOTSTRAP_MDS: &str = "ceph.bootstrap-mds.keyring";
/// All that `gatherkeys` fetches.
pub const GATHERED: [&str; 6] =
    [MON, ADMIN, BOOTSTRAP_OSD, BOOTSTRAP_MDS, "ceph.bootstrap-mgr.keyring", "ceph.bootstrap-rgw.keyring"];
/// The cloud's key for images.
pub const GLANCE: &str = "ceph.client.glance.keyring";
/// The cloud's key for volumes, disks and backups.
pub const CINDER: &str = "ceph.client.cinder.keyring";
/// The login of the cloud's administrator, for a shell.
pub const OPENRC: &str = "openrc";
/// The same for SDKs.
pub const CLOUDS: &str = "clouds.yaml";

/// The secret with which a compute host speaks to the cloud.
pub fn agent_secret(host: &str) -> String {
    format!("agent.{host}.secret")
}

/// True for the files that `forgetkeys` deletes.
pub fn is_key(name: &str) -> bool {
    let is_agents = name.starts_with("agent.") && name.ends_with(".secret");
    is_agents || GATHERED.contains(&name) || [GLANCE, CINDER].contains(&name)
}
