//! The target for `cluster.toml`, the file of `loligo deploy apply`.

use crate::mutate::with_words;
use deploy_core::spec::{Role, Spec};

const SAMPLES: [&str; 3] = [
    "[hosts.a]\nroles = [\"mon\"]\nosds = [\"sdb:sdd\", '/srv/osd #1', \"/dev/disk/by-path/pci-0:1:/dev/sde\"]\n",
    r#"public_network = "192.0.2.0/24" # clients
cloud_address = "192.0.2.9"
iscsi_pools = ["disks"]
[hosts.a]
ssh = "ops@192.0.2.1"
roles = ["mon", "cloud", "iscsi"]
[backends.fast]
rbd_max_clone_depth = 3
volume_backend_name = "ssd"
[backends.old]
rbd_ceph_conf = "old.conf"
rbd_keyring_conf = "old.keyring"
"#,
    r#"[initial]
flavors = true
images = { debian = "debian.qcow2" }
networks = { gateway = "198.51.100.1/24", floating = ["198.51.100.10", "198.51.100.99"] }
[hosts.a]
roles = ["mon", "cloud", "compute"]
bridges.public = "br0"
bridges.lab = "br1"
"#,
];

/// The file as it is, and with words of TOML for its bytes beyond ASCII.
pub fn run(data: &[u8]) {
    if let Ok(spec) = Spec::read(data) {
        check(&spec);
    }

    let words = [
        "\"", "\"\" #", "\"-", "\\n", "\\u0000", "\n", "#", "-", "/", ":", "..", " ", "é", "\u{a0}",
        "\u{201c}",
    ];

    // Without a byte order mark, a NUL would suggest UTF-16.
    let text = with_words(data, &words).replace(['\0', '\r'], "");
    let read = |bytes: &[u8]| Spec::read(bytes).inspect(check).map(|spec| format!("{spec:?}"));
    let plain = read(text.as_bytes());
    assert!(!plain.as_ref().is_err_and(String::is_empty), "a refusal names no cause");

    // As editors on Windows save it.
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(read(windows.as_bytes()), plain);
    assert_eq!(read(&Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes))), plain);
}

/// It needs no quotes in a command, a capability or a file of settings.
fn is_plain(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@:".contains(c))
}

/// It can be a file's name, and an argument of a command that is not taken for an option.
fn is_word(text: &str) -> bool {
    !text.is_empty() && !text.starts_with('-') && is_plain(text)
}

/// What the planner relies on in a file that was accepted.
fn check(spec: &Spec) {
    assert!(spec.with(Role::Mon).next().is_some());
    for target in spec.targets().expect("the hosts were checked") {
        assert!(is_word(&target.name) && is_word(&target.ssh), "{target:?}");
    }
    assert!(spec.iscsi_pools.iter().all(|pool| is_plain(pool)), "{:?}", spec.iscsi_pools);
    assert!(spec.initial.images.keys().all(|name| is_word(name)), "{:?}", spec.initial.images);

    for host in spec.hosts.values() {
        assert!(
            host.bridges.iter().all(|(net, bridge)| is_word(net) && is_word(bridge)),
            "{:?}",
            host.bridges
        );
        for disks in &host.osds {
            assert!(disks.paths().all(|p| p.starts_with('/') && !p.contains(char::is_control)), "{disks:?}");
            assert_eq!(disks.to_string().parse().as_ref(), Ok(disks), "{disks} names other disks");
        }
    }

    if let Some(backends) = &spec.backends {
        assert!(backends.files().iter().all(|file| is_word(file)), "{:?}", backends.files());
        assert!(backends.own_pools().values().flatten().all(|pool| is_word(pool)));
        let conf = backends.cinder_conf();
        let sections =
            Vec::from_iter(conf.lines().filter_map(|line| line.strip_prefix('[')?.strip_suffix(']')));
        assert_eq!(sections[1..], backends.names(), "a value has begun a section");
    }
}

/// Storage alone, a cloud with backends, and one with first resources. The first also in UTF-16.
pub fn samples() -> Vec<Vec<u8>> {
    let mut all = Vec::from(SAMPLES.map(Vec::from));
    all.push(SAMPLES[0].encode_utf16().flat_map(u16::to_be_bytes).collect());
    for sample in &all {
        Spec::read(sample).expect("a sample is valid");
    }
    all
}
