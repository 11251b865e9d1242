//! The pools, users and packages that a cloud needs. Pools and users have the names that Ceph's guide for
//! OpenStack gives them.

/// The cloud's pools.
pub const POOLS: [&str; 4] = ["images", "volumes", "vms", "backups"];
/// The PGs of each in a cluster of `up`, and of an erasure coded pool.
pub const PGS: u32 = 32;

/// Users, with their rights as `auth get-or-create` takes them.
pub fn users() -> [(&'static str, [String; 4]); 2] {
    // `profile rbd` lets a client blocklist the dead owner of an image's lock. `allow r` does not.
    let caps = |mon: &str, rights| {
        let osd = format!("allow class-read object_prefix rbd_children, {rights}");
        ["mon".into(), format!("profile rbd{mon}"), "osd".into(), osd]
    };
    let cinder = "allow rwx pool=volumes, allow rwx pool=vms, allow rwx pool=backups, allow rx pool=images";

    // Only the user whose key no compute host has may lift a host's fence.
    let lift = r#", allow command "osd blocklist" with blocklistop=rm"#;
    [("client.glance", caps(lift, "allow rwx pool=images")), ("client.cinder", caps("", cinder))]
}

/// Debian's packages that run guests and their networks. None of them starts a service.
pub const COMPUTE_PACKAGES: &[&str] = &[
    "qemu-system-x86",
    "qemu-block-extra",
    "libvirt-daemon",
    "libvirt-daemon-driver-qemu",
    "libvirt-clients",
    "iproute2",
    "nftables",
];

/// A host without a mirror cannot install them. HAProxy's own service listens nowhere.
const OPTIONAL_PACKAGES: &[(&str, &str)] = &[
    ("ovmf", "UEFI guests will not start"),
    ("haproxy", "load balancers that need a proxy will fail"),
    ("swtpm-tools", "guests with a TPM will not start"),
];

/// [`COMPUTE_PACKAGES`], and what a host with this `/etc/os-release` needs besides.
pub fn compute_packages(os_release: &str) -> Vec<&'static str> {
    // From Debian 13 on, libvirt keeps Ceph's keys only with this package.
    let secrets = (!is_debian_12(os_release)).then_some("libvirt-daemon-driver-secret");
    COMPUTE_PACKAGES.iter().copied().chain(secrets).collect()
}

/// Packages that a host with this `/etc/os-release` can do without, each with what it then lacks.
pub fn optional_packages(os_release: &str) -> Vec<(&'static str, &'static str)> {
    // Debian 12 has it only in its backports.
    let enrollment = ("python3-virt-firmware", "secure boot will lack Microsoft's certificates of 2023");
    OPTIONAL_PACKAGES.iter().copied().chain((!is_debian_12(os_release)).then_some(enrollment)).collect()
}

fn is_debian_12(os_release: &str) -> bool {
    let version = os_release.lines().find_map(|line| line.strip_prefix("VERSION_ID="));
    version.is_some_and(|version| version.trim_matches('"') == "12")
}
