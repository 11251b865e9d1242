//! Names of the files in the working folder. Those that ceph-deploy has are named as there.

/// The cluster's configuration.
pub const CONF: &str = "ceph.conf";
/// The description of the cluster, unless a command names another file.
pub const SPEC: &str = "cluster.toml";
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
/// The key by which the cloud's web page changes the cluster. It is deleted after its use.
pub const OPERATOR: &str = "ceph.client.cloud-operator.keyring";
/// The key of the iSCSI gateways.
pub const ISCSI: &str = "ceph.client.iscsi.keyring";
/// The key of the NFS daemons.
pub const NFS: &str = "ceph.client.nfs-server.keyring";
/// The key of the S3 gateways.
pub const S3: &str = "ceph.client.s3.keyring";
/// The key that encrypts S3's secrets. `forgetkeys` keeps it, since it may be the last copy.
pub const S3_MASTER_KEY: &str = "s3-master-key";
/// The certificate of the S3 gateways' CA.
pub const S3_CA: &str = "s3-ca.pem";
/// The key with which the steward fetches the cloud's records. It is deleted after its use.
pub const RECORDS_KEY: &str = "cloud.records-key";
/// The login of the cloud's administrator, for a shell.
pub const OPENRC: &str = "openrc";
/// The same for SDKs.
pub const CLOUDS: &str = "clouds.yaml";

/// The keyring by which a host takes jobs for its disks.
pub fn disk_keyring(host: &str) -> String {
    keyring(&steward_core::disk_jobs::host_user(host).0)
}

/// The key of a backend's user, without `client.`.
pub fn keyring(user: &str) -> String {
    format!("ceph.client.{user}.keyring")
}

/// The passphrase of an encrypted OSD, as a dump of its config-key, and the keyring of the user who may read
/// it. `forgetkeys` keeps them, since they may be the last copies.
pub fn of_encrypted_osd(uuid: &str) -> [String; 2] {
    ["json", "keyring"].map(|kind| format!("dmcrypt.{uuid}.{kind}"))
}

/// True for the names that [`of_encrypted_osd`] gives.
pub fn is_of_encrypted_osd(name: &str) -> bool {
    let Some(uuid) = name.split('.').nth(1) else { return false };
    let is_uuid = uuid.len() == 36 && uuid.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    is_uuid && of_encrypted_osd(uuid).iter().any(|own| own == name)
}

/// The secret with which a compute host speaks to the cloud.
pub fn agent_secret(host: &str) -> String {
    format!("agent.{host}.secret")
}

/// The file by which a host joins the cloud. It gives the cloud's secret, and is deleted after its use.
pub fn join(host: &str) -> String {
    format!("cloud.{host}.join")
}

/// Refuses an `openrc` that does more than set OpenStack's variables. The operator's shell will run it.
pub fn check_openrc(text: &str) -> Result<(), String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-+=.,:/@%[]".contains(c);
    let is_quoted = |value: &str, quote: char, special: &[char]| {
        let inside = value.strip_prefix(quote).and_then(|v| v.strip_suffix(quote));
        inside.is_some_and(|v| !v.contains(quote) && !v.contains(special))
    };
    let is_harmless = |line: &str| match line.strip_prefix("export OS_").and_then(|l| l.split_once('=')) {
        Some((name, value)) => {
            name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
                && (value.chars().all(is_plain)
                    || is_quoted(value, '\'', &[])
                    || is_quoted(value, '"', &['$', '`', '\\']))
        }
        None => line.is_empty() || line.starts_with('#'),
    };

    match text.split('\n').position(|line| !is_harmless(line)) {
        Some(at) => Err(format!("line {} of its {OPENRC} is no `export OS_NAME=value`", at + 1)),
        None => Ok(()),
    }
}

/// True for the files that `forgetkeys` deletes.
pub fn is_key(name: &str) -> bool {
    let is_agents = name.starts_with("agent.") && name.ends_with(".secret");
    let is_join = name.starts_with("cloud.") && name.ends_with(".join");
    let is_backends = name.starts_with("ceph.client.cinder-") && name.ends_with(".keyring");
    is_agents
        || is_join
        || is_backends
        || GATHERED.contains(&name)
        || [GLANCE, CINDER, OPERATOR, ISCSI, NFS, S3, RECORDS_KEY].contains(&name)
}
