//! The Ceph key with which QEMU opens disks, as a secret of libvirt.

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host_state::identity::HostIdentity;
use libvirt::core::{Hidden, Secret, SecretKind};
use sha2::{Digest, Sha256};
use std::path::Path;
use uuid::Uuid;

const USER: &str = "client.cinder";

/// The secret's UUID follows from the agent's tag. The cluster's FSID is the custom, and for that reason
/// another program on the host may own a secret of that name.
pub fn uuid(tag: &str) -> Uuid {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(tag)[..16]);
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}

/// The configuration of the hosts' user.
pub fn conf(ceph_conf: &Path) -> anyhow::Result<rados::Conf> {
    let conf = rados::Conf::new(USER, "ceph")?;
    conf.read_file(Some(&ceph_conf.display().to_string()))?;
    Ok(conf)
}

/// The same under a host's identity, which no keyring names.
pub fn conf_as(ceph_conf: &Path, identity: HostIdentity) -> anyhow::Result<rados::Conf> {
    let own = rados::Conf::new(&identity.login(USER), "ceph")?;
    own.read_file(Some(&ceph_conf.display().to_string()))?;
    if let Some(key) = conf(ceph_conf)?.key()? {
        own.set("key", &key.to_base64())?;
    }

    Ok(own)
}

/// Reads the key from the keyring that a `ceph.conf` names. libvirt keeps it in memory only.
pub fn read(ceph_conf: &Path, tag: &str) -> anyhow::Result<Secret> {
    let key = conf(ceph_conf)?.key()?;
    let key = key.with_context(|| format!("{}: no keyring has {USER}", ceph_conf.display()))?;
    let value = Hidden::new(STANDARD.decode(key.to_base64())?);
    Ok(Secret {
        uuid: uuid(tag),
        kind: SecretKind::Ceph,
        usage: format!("{USER} secret of {tag}"),
        value,
        on_disk: false,
    })
}
