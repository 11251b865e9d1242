//! The Ceph user by which the cloud's web page changes the cluster. Its caps name the commands, keys and
//! pools that those pages use. The key that makes OSDs is among them, and that opens a way to all data.

use steward_core::disk_jobs;

/// `web_ops::manage::CLOUD_USER` names the same one.
pub const NAME: &str = "client.cloud-operator";

/// Its rights, as `auth get-or-create` takes them.
pub fn caps() -> [String; 4] {
    // The user that is lent to a host for one disk job gets no other caps at monitors and managers.
    let (lent, lent_caps) = disk_jobs::lent_user("[A-Za-z0-9_.-]+");
    let lent = format!("entity regex 'client.{lent}'");
    let writable =
        "steward/(notify|cluster|stores|unverified|schedules|run|request|reply)/.+|disks/[^/]+/order";

    let commands = [
        ("log", String::new()),
        ("osd pool create", String::new()),
        ("osd pool application enable", String::new()),
        ("fs volume create", String::new()),
        ("nfs cluster info", String::new()),
        ("nfs export ls", String::new()),
        ("nfs export create cephfs", String::new()),
        ("nfs export rm", String::new()),
        ("fs ls", String::new()),
        ("config-key dump", " with key regex '(steward|disks)/.*'".to_owned()),
        ("config-key set", format!(" with key regex '{writable}'")),
        ("config-key rm", format!(" with key regex '{writable}'")),
        ("config-key get", " with key prefix s3/".to_owned()),
        ("auth get", " with entity=client.bootstrap-osd".to_owned()),
        (
            "auth get-or-create",
            format!(" with {lent} caps_mon regex '{lent_caps}' caps_mgr regex '{lent_caps}'"),
        ),
        ("auth rm", format!(" with {lent}")),
    ];
    let commands = commands.map(|(command, condition)| format!(r#"allow command "{command}"{condition}"#));

    // `profile rbd` lets it fence an iSCSI gateway that does not let go of a removed export.
    let mon = format!("profile rbd, {}", commands.join(", "));
    let names_of_images =
        "allow class-read object_prefix rbd_directory, allow class-read object_prefix rbd_id.";
    let osd = format!("allow rwx tag s3 *=*, allow rwx pool=iscsi, {names_of_images}");
    ["mon".into(), mon, "osd".into(), osd]
}
