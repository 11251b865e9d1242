//! Reads the sections about storage of Cinder's, Glance's and Nova's files, also when they stand in one file.
//!
//! Each reader takes the keys that it knows out of its section. What is left there gets a warning.

use super::definitions::{Access, Definitions};
use anyhow::{Context, bail, ensure};
use cloud_core::storage::{
    Backend, CephPool, DEFAULT_BACKEND, DEFAULT_ZONE, Gateways, Owner, Protocol, Storage,
};
use cloud_core::volume::settings::BACKENDS_MAX;
use host_state::cpu::CPU_KEYS;
use host_state::hardware::CacheMode;
use std::collections::BTreeMap;
use std::io::Read;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use types::conf::{self, Statement};

const DEFAULT: &str = "DEFAULT";
const BACKEND_DEFAULTS: &str = "backend_defaults";
/// Stock's sample files have some hundred KiB, with all their comments.
const BYTES_MAX: u64 = 4 << 20;
const ISCSI_PORT: u16 = 3260;
const PORTALS_MAX: usize = 16;
/// Any of these makes a section one of a backend.
const BACKEND_KEYS: [&str; 5] =
    ["volume_driver", "rbd_pool", "rbd_user", "rbd_ceph_conf", "volume_backend_name"];

/// Values by key.
pub type Values = BTreeMap<String, String>;

/// What a file says.
#[derive(Debug)]
pub struct Parsed {
    pub definitions: Definitions,
    pub warnings: Vec<String>,
    /// By section: the rest of `[DEFAULT]`, and the sections that are not about storage.
    pub rest: BTreeMap<String, Values>,
}

/// The warning for a key without an effect.
pub fn meaningless(section: &str, key: &str) -> String {
    format!("[{section}] {key} means nothing here")
}

/// A section whose keys are taken one by one.
struct Section {
    name: String,
    values: Values,
    /// Relative paths begin here.
    dir: PathBuf,
}

fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    (1..=64).contains(&text.len()) && text.chars().all(is_allowed)
}

const NAME: &str = "1 to 64 letters, digits, dots, dashes and underscores";

impl Section {
    /// A key without a value counts as absent, as in stock's sample files.
    fn take<T>(
        &mut self,
        key: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> anyhow::Result<Option<T>> {
        let Some(text) = self.values.remove(key).filter(|text| !text.is_empty()) else { return Ok(None) };
        parse(&text)
            .map(Some)
            .with_context(|| format!("[{}] {key} = {text:.100}: expected {expected}", self.name))
    }

    /// A value of enumerated words, whose case does not count. `parse` gets it in lower case.
    fn keyword<T>(
        &mut self,
        key: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> anyhow::Result<Option<T>> {
        self.take(key, expected, |text| parse(&text.to_ascii_lowercase()))
    }

    fn name(&mut self, key: &str) -> anyhow::Result<Option<String>> {
        self.take(key, NAME, |text| is_name(text).then(|| text.to_owned()))
    }

    fn user(&mut self, key: &str) -> anyhow::Result<Option<String>> {
        Ok(self.name(key)?.map(|name| name.strip_prefix("client.").unwrap_or(&name).to_owned()))
    }

    fn path(&mut self, key: &str) -> Option<PathBuf> {
        self.values.remove(key).filter(|text| !text.is_empty()).map(|text| self.dir.join(text))
    }

    fn flag(&mut self, key: &str) -> anyhow::Result<Option<bool>> {
        self.take(key, "true or false", http_core::query::parse_bool)
    }

    fn number<T: FromStr + PartialOrd + std::fmt::Display>(
        &mut self,
        key: &str,
        range: RangeInclusive<T>,
    ) -> anyhow::Result<Option<T>> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        self.take(key, &expected, |text| text.parse().ok().filter(|n| range.contains(n)))
    }

    /// `rbd_store_chunk_size`, as log2 of its bytes.
    fn order(&mut self) -> anyhow::Result<Option<u8>> {
        self.take("rbd_store_chunk_size", "1, 2, 4, 8, 16 or 32 (MiB)", |text| {
            (0..=5).find(|n| text.parse() == Ok(1u32 << n)).map(|n| 20 + n)
        })
    }

    fn secret_uuid(&mut self) -> anyhow::Result<Option<String>> {
        self.take("rbd_secret_uuid", "a UUID", |text| {
            let is_hex = text.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
            (is_hex && text.split('-').map(str::len).eq([8, 4, 4, 4, 12])).then(|| text.to_lowercase())
        })
    }

    /// A key that has only one value here.
    fn fixed(&mut self, key: &str, only: &str) -> anyhow::Result<()> {
        let is_it = |text: &str| text.eq_ignore_ascii_case(only).then_some(());
        self.take(key, &format!("{only}, as all is stored in RBD"), is_it).map(drop)
    }

    /// Takes a pool's name and user, and the access to it. The keys are those for these three.
    fn pool(&mut self, pool: &mut CephPool, [name, user, ceph_conf]: [&str; 3]) -> anyhow::Result<Access> {
        pool.name = self.name(name)?.unwrap_or_else(|| pool.name.clone());
        pool.account.user = self.user(user)?.unwrap_or_else(|| pool.account.user.clone());
        Ok(Access { ceph_conf: self.path(ceph_conf), ..Access::default() })
    }

    fn has_any(&self, keys: &[&str]) -> bool {
        keys.iter().any(|key| self.values.contains_key(*key))
    }

    fn leftovers(&self) -> impl Iterator<Item = String> {
        self.values.keys().map(|key| meaningless(&self.name, key))
    }
}

/// An address with an optional port.
fn portal(text: &str, port: u16) -> Option<SocketAddr> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let portal = text.parse().ok().or_else(|| Some(SocketAddr::new(bare.parse().ok()?, port)))?;
    (!portal.ip().is_unspecified() && portal.port() != 0).then_some(portal)
}

/// A backend's iSCSI gateways, by the keys of Cinder's LVM driver; and the protocol of types that name none.
fn gateways(section: &mut Section) -> anyhow::Result<(Protocol, Option<Gateways>)> {
    let protocol = section.keyword("target_protocol", "iscsi or rbd", |text| match text {
        "iscsi" => Some(Protocol::Iscsi),
        "rbd" => Some(Protocol::Rbd),
        _ => None,
    })?;

    let protocol = protocol.unwrap_or(Protocol::Rbd);
    if section.values.get("target_ip_address").is_none_or(String::is_empty) {
        ensure!(
            protocol == Protocol::Rbd,
            "[{}] target_protocol = iscsi needs target_ip_address",
            section.name
        );
        return Ok((protocol, None));
    }

    let port = section.number("target_port", 1..=u16::MAX)?.unwrap_or(ISCSI_PORT);
    let first = section.take("target_ip_address", "a gateway's IP address", |text| portal(text, port))?;
    let expected = format!("at most {} IP addresses of gateways", PORTALS_MAX - 1);
    let others = section.take("target_secondary_ip_addresses", &expected, |text| {
        let portals: Vec<_> = text.split(',').map(|one| portal(one.trim(), port)).collect::<Option<_>>()?;
        (portals.len() < PORTALS_MAX).then_some(portals)
    })?;

    let gateways = Gateways {
        portals: first.into_iter().chain(others.into_iter().flatten()).collect(),
        pool: section.name("iscsi_pool")?.unwrap_or_else(|| iscsi_core::DEFAULT_POOL.to_owned()),
        user: section.user("iscsi_user")?.unwrap_or_else(|| "iscsi".to_owned()),
    };
    Ok((protocol, Some(gateways)))
}

fn backend(name: &str, section: &mut Section, owner: Owner) -> anyhow::Result<(Backend, Access)> {
    ensure!(is_name(name), "a backend's name has {NAME}, unlike {name:.100}");
    let mut b = Backend::new(name, Storage::default().backends[DEFAULT_BACKEND].pool.clone(), owner);
    section.fixed("volume_driver", "cinder.volume.drivers.rbd.RBDDriver")?;
    (b.protocol, b.gateways) = gateways(section)?;

    let access = Access {
        exports: b.exports_pool(),
        keyring: section.path("rbd_keyring_conf"),
        cluster_name: section.name("rbd_cluster_name")?,
        fence_user: section.user("rbd_fence_user")?,
        ..section.pool(&mut b.pool, ["rbd_pool", "rbd_user", "rbd_ceph_conf"])?
    };

    b.volume_backend_name = section.name("volume_backend_name")?.unwrap_or(b.volume_backend_name);
    b.secret_uuid = section.secret_uuid()?;
    let layout = &mut b.layout;
    layout.order = section.order()?.unwrap_or(layout.order);
    layout.flatten_from_snapshot = section.flag("rbd_flatten_volume_from_snapshot")?.unwrap_or(false);
    layout.max_clone_depth = section.number("rbd_max_clone_depth", 0..=15)?.unwrap_or(layout.max_clone_depth);

    // To librados, 0 is no timeout either.
    let timeout = section.number("rados_connect_timeout", -1..=3600)?;
    b.connect_timeout =
        timeout.and_then(|seconds: i32| u32::try_from(seconds).ok()).filter(|seconds| *seconds > 0);
    b.over_subscription =
        section.number("max_over_subscription_ratio", 1.0..=1e6)?.unwrap_or(b.over_subscription);
    b.reserved_percentage = section.number("reserved_percentage", 0..=100)?.unwrap_or(0);
    b.zone = section.name("backend_availability_zone")?.filter(|zone| zone != DEFAULT_ZONE);
    Ok((b, access))
}

/// One backend, of Cinder's keys. Each key must have an effect.
pub fn one_backend(name: &str, values: Values) -> anyhow::Result<Definitions> {
    let mut section = Section { name: name.to_owned(), values, dir: PathBuf::new() };
    let backends = vec![backend(name, &mut section, Owner::Command)?];
    if let Some(unknown) = section.leftovers().next() {
        bail!("{unknown}");
    }
    Ok(Definitions { backends, ..Definitions::default() })
}

struct Reader {
    sections: BTreeMap<String, Values>,
    dir: PathBuf,
    definitions: Definitions,
    warnings: Vec<String>,
}

/// The value in a line as oslo.config reads it: a pattern keeps its backslashes, `#` and `;`.
fn verbatim(text: &str, line: usize) -> &str {
    let assignment = text.lines().flat_map(|line| line.split('\r')).nth(line - 1).unwrap_or_default();
    let value = assignment.split_once('=').map_or("", |(_, value)| value.trim());
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}

impl Reader {
    fn new(text: &str, dir: &Path) -> anyhow::Result<Reader> {
        let mut sections = BTreeMap::<String, Values>::new();
        let mut warnings = Vec::new();
        let mut current = DEFAULT.to_owned();
        for (line, statement) in conf::statements(text)? {
            match statement {
                Statement::Section(name) => {
                    current = fold(&name);
                    sections.entry(current.clone()).or_default();
                }
                Statement::Assignment(key, value) => {
                    let key = key.to_lowercase();
                    let value = if key == "password_regex" { verbatim(text, line).to_owned() } else { value };
                    let old = sections.entry(current.clone()).or_default().insert(key.clone(), value.clone());
                    if old.is_some_and(|old| old != value) {
                        warnings.push(format!("[{current}] {key} is set twice; line {line} counts"));
                    }
                }
            }
        }

        Ok(Reader { sections, dir: dir.to_owned(), definitions: Definitions::default(), warnings })
    }

    fn take(&mut self, name: &str) -> Section {
        let values = self.sections.remove(&fold(name)).unwrap_or_default();
        Section { name: name.to_owned(), values, dir: self.dir.clone() }
    }

    fn cinder(&mut self, default: &mut Section, owner: Owner) -> anyhow::Result<()> {
        let mut shared = self.take(BACKEND_DEFAULTS);
        let Some(list) = default.values.remove("enabled_backends").filter(|list| !list.is_empty()) else {
            // Before there were sections for backends, the one backend stood in [DEFAULT].
            let before = default.values.len();
            let only = backend(DEFAULT_BACKEND, default, owner)?;
            if default.values.len() < before {
                self.definitions.backends.push(only);
                self.definitions.retires.extend((owner == Owner::CloudConf).then_some(owner));
            }
            self.warnings.extend(shared.leftovers());
            return Ok(());
        };
        let names: Vec<&str> = list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
        ensure!(names.len() <= BACKENDS_MAX, "enabled_backends names more than {BACKENDS_MAX} backends");

        for name in names {
            ensure!(
                self.sections.contains_key(&fold(name)),
                "enabled_backends names {name:.100} twice, or it has no section"
            );

            let mut section = self.take(name);
            let own = section.values.clone();
            section.values = shared.values.clone().into_iter().chain(own.clone()).collect();
            self.definitions.backends.push(backend(name, &mut section, owner)?);

            let unknown = section.values.keys();
            self.warnings
                .extend(unknown.map(|key| {
                    meaningless(if own.contains_key(key) { name } else { BACKEND_DEFAULTS }, key)
                }));
            shared.values.retain(|key, _| !section.values.contains_key(key));
        }

        self.definitions.retires = vec![Owner::Default, owner];
        Ok(())
    }

    fn backups(&mut self, default: &mut Section) -> anyhow::Result<()> {
        const KEYS: [&str; 3] = ["backup_ceph_pool", "backup_ceph_user", "backup_ceph_conf"];
        let is_ceph = |driver: &str| driver.starts_with("cinder.backup.drivers.ceph").then_some(());
        default.keyword("backup_driver", "cinder.backup.drivers.ceph, as all is stored in RBD", is_ceph)?;

        if default.has_any(&KEYS) {
            let mut pool = Storage::default().backups;
            let access = default.pool(&mut pool, KEYS)?;
            self.definitions.backups = Some((pool, access));
        }

        Ok(())
    }

    fn glance(&mut self, default: &mut Section) -> anyhow::Result<()> {
        let mut section = self.take("glance_store");
        let mut store = Storage::default().images;
        let shows = default.flag("show_image_direct_url")?;
        default.fixed("default_store", "rbd")?;
        if shows.is_none() && section.values.is_empty() {
            return Ok(());
        }

        section.fixed("default_store", "rbd")?;
        section.values.retain(|key, value| {
            key != "stores"
                || !matches!(value.to_ascii_lowercase().as_str(), "rbd" | "glance.store.rbd.store")
        });

        let access =
            section.pool(&mut store.pool, ["rbd_store_pool", "rbd_store_user", "rbd_store_ceph_conf"])?;
        store.order = section.order()?.unwrap_or(store.order);
        store.show_direct_url = shows.unwrap_or(store.show_direct_url);
        self.warnings.extend(section.leftovers());
        self.definitions.images = Some((store, access));
        Ok(())
    }

    fn nova(&mut self) -> anyhow::Result<()> {
        let mut section = self.take("libvirt");
        let mut store = Storage::default().disks;

        // A CPU model alone must not move the servers' disks back to the default pool.
        if section.values.keys().all(|key| cpu_keys().any(|cpu| cpu == key)) {
            self.warnings.extend(section.leftovers());
            return Ok(());
        }

        section.fixed("images_type", "rbd")?;
        let access =
            section.pool(&mut store.pool, ["images_rbd_pool", "rbd_user", "images_rbd_ceph_conf"])?;
        store.secret_uuid = section.secret_uuid()?;

        let is_ignored =
            |text: &str| [("unmap", false), ("ignore", true)].into_iter().find(|m| m.0 == text).map(|m| m.1);
        store.ignores_discard =
            section.keyword("hw_disk_discard", "unmap or ignore", is_ignored)?.unwrap_or(false);

        let expected = format!(
            "such as network=writeback; the modes are default, {}",
            CacheMode::ALL.map(|(_, name)| name).join(", ")
        );
        for (kind, mode) in section.keyword("disk_cachemodes", &expected, cache_modes)?.unwrap_or_default() {
            match kind.as_str() {
                "network" => store.cache_mode = mode,
                _ => self.warnings.push(meaningless(&section.name, &format!("disk_cachemodes for {kind}"))),
            }
        }

        // Nothing is ever written into a guest's disk.
        section.values.retain(|key, value| match key.as_str() {
            "inject_password" | "inject_key" => http_core::query::parse_bool(value) != Some(false),
            "inject_partition" => value != "-2",
            _ => true,
        });

        self.warnings.extend(section.leftovers());
        self.definitions.disks = Some((store, access));
        Ok(())
    }
}

/// Nova's former name for `cpu_models`.
pub const OLD_MODELS_KEY: &str = "cpu_model";

/// The keys of `[libvirt]` that choose a CPU model.
pub fn cpu_keys() -> impl Iterator<Item = &'static str> {
    CPU_KEYS.into_iter().chain([OLD_MODELS_KEY])
}

/// As in stock's files, the case of a section's name does not count.
fn fold(section: &str) -> String {
    if section.eq_ignore_ascii_case(DEFAULT) { DEFAULT.to_owned() } else { section.to_lowercase() }
}

/// `network=writeback,file=none`.
fn cache_modes(text: &str) -> Option<Vec<(String, CacheMode)>> {
    let pair = |pair: &str| {
        let (kind, name) = pair.split_once('=').map(|(kind, name)| (kind.trim(), name.trim()))?;
        let mut modes = CacheMode::ALL.into_iter().chain([(CacheMode::default(), "default")]);
        let (mode, _) = modes.find(|mode| mode.1 == name)?;
        matches!(kind, "network" | "file" | "block").then(|| (kind.to_owned(), mode))
    };
    text.split(',').map(pair).collect()
}

fn parse(text: &str, dir: &Path, owner: Owner) -> anyhow::Result<Parsed> {
    let mut reader = Reader::new(text, dir)?;
    let mut default = reader.take(DEFAULT);
    reader.cinder(&mut default, owner)?;
    reader.backups(&mut default)?;
    reader.glance(&mut default)?;
    reader.nova()?;

    let Reader { sections: mut rest, definitions, mut warnings, .. } = reader;
    rest.retain(|name, values| {
        let warning = match name.split('.').next().unwrap_or_default() {
            "client" | "global" => format!("[{name}] means nothing here: it belongs in ceph.conf"),
            "paste_deploy" => format!("[{name}] means nothing here"),
            _ if BACKEND_KEYS.iter().any(|key| values.contains_key(*key)) => {
                format!("[{name}] means nothing here: enabled_backends does not name it")
            }
            _ => return true,
        };
        warnings.push(warning);
        false
    });

    rest.insert(default.name, default.values);
    Ok(Parsed { definitions, warnings, rest })
}

/// Reads a file whose backends belong to `owner`.
pub fn read(path: &Path, owner: Owner) -> anyhow::Result<Parsed> {
    let parsed = || {
        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 <= BYTES_MAX, "it has more than {} MiB", BYTES_MAX >> 20);
        parse(conf::decode_utf8(&bytes)?, path.parent().unwrap_or(path), owner)
    };
    parsed().with_context(|| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = include_str!("../../../../../tests/clients/cloud/support/openstack_on_ceph.conf");

    fn parsed(text: &str) -> anyhow::Result<Parsed> {
        parse(text, Path::new("/conf"), Owner::CloudConf)
    }

    #[test]
    fn the_sections_of_cephs_guide_work_in_one_file() {
        for text in [GUIDE.to_owned(), format!("\u{feff}{}", GUIDE.trim_end().replace('\n', "\r\n"))] {
            let Parsed { definitions, warnings, rest } = parsed(&text).unwrap();
            let [(backend, access)] = &definitions.backends[..] else { panic!("{definitions:?}") };
            let images = definitions.images.as_ref().unwrap();
            let disks = definitions.disks.as_ref().unwrap();
            let default = Storage::default();
            assert_eq!((&backend.pool, backend.layout), (&default.backends["ceph"].pool, Default::default()));

            assert_eq!((backend.connect_timeout, &backend.secret_uuid), (None, &disks.0.secret_uuid));
            assert_eq!(access.ceph_conf, Some("/etc/ceph/ceph.conf".into()));
            assert_eq!((&images.0, &disks.0.pool), (&default.images, &default.disks.pool));
            assert_eq!(disks.0.cache_mode, CacheMode::Writeback);
            assert_eq!(warnings, [meaningless("libvirt", "live_migration_flag")]);
            assert_eq!(Vec::from_iter(rest[DEFAULT].keys()), ["glance_api_version"]);
        }
    }

    #[test]
    fn a_cpu_model_alone_says_nothing_about_the_servers_disks() {
        let disks =
            |more: &str| parsed(&format!("[libvirt]\ncpu_mode = custom\n{more}")).unwrap().definitions.disks;
        assert!(disks("cpu_models = EPYC").is_none() && disks("images_rbd_pool = fast").is_some());
    }

    #[test]
    fn sections_share_defaults_and_only_the_enabled_ones_count() {
        let text = "[default]\nenabled_backends = Fast, slow\n[backend_defaults]\nrbd_user = client.u\nnas_host = x\n\
                    [fast]\nrbd_pool = a\nrbd_store_chunk_size = 8\nrbd_ceph_conf = b.conf\n\
                    [slow]\nrbd_user = v\nrados_connect_timeout = 3\n[old]\nrbd_pool = c\n";
        let Parsed { definitions, warnings, .. } = parsed(text).unwrap();
        let [(fast, access), (slow, _)] = &definitions.backends[..] else { panic!("{definitions:?}") };
        assert_eq!((&*fast.name, &*fast.pool.account.user, fast.layout.order), ("Fast", "u", 23));

        assert_eq!(access.ceph_conf, Some("/conf/b.conf".into()));
        assert_eq!((&*slow.pool.account.user, slow.connect_timeout), ("v", Some(3)));
        assert!(
            matches!(&warnings[..], [a, b] if a.contains("nas_host") && b.contains("[old]")),
            "{warnings:?}"
        );
    }

    #[test]
    fn a_file_without_backends_removes_none() {
        let definitions =
            parsed("ENABLED_BACKENDS =\n[libvirt]\nhw_disk_discard = ignore").unwrap().definitions;
        assert!(definitions.retires.is_empty() && definitions.backends.is_empty());
        assert!(definitions.disks.unwrap().0.ignores_discard);
    }

    #[test]
    fn the_case_of_an_enumerated_word_does_not_count() {
        let text = "default_store = RBD\nvolume_driver = cinder.volume.drivers.rbd.RbdDriver\ntarget_protocol = Rbd\n\
                    backup_driver = Cinder.Backup.Drivers.Ceph\nrbd_pool = Fast\n\
                    [glance_store]\ndefault_store = Rbd\nstores = RBD\n\
                    [libvirt]\nimages_type = RBD\nhw_disk_discard = Ignore\ndisk_cachemodes = Network=WriteBack";
        let Parsed { definitions, warnings, .. } = parsed(text).unwrap();
        let (disks, _) = definitions.disks.unwrap();
        assert_eq!(
            (disks.ignores_discard, disks.cache_mode, warnings),
            (true, CacheMode::Writeback, Vec::new())
        );
        assert_eq!(definitions.backends[0].0.pool.name, "Fast");
    }

    #[test]
    fn a_portal_without_a_port_has_that_of_its_backend() {
        let text =
            "target_ip_address = ::1\ntarget_port = 7\ntarget_secondary_ip_addresses = 10.0.0.2:8, [::2]";
        let (backend, _) = parsed(text).unwrap().definitions.backends.remove(0);
        let portals = backend.gateways.unwrap().portals.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(
            (backend.protocol, portals.join(" ")),
            (Protocol::Rbd, "[::1]:7 10.0.0.2:8 [::2]:7".to_owned())
        );
    }

    #[test]
    fn a_wrong_value_is_refused_by_its_name() {
        let wrong = [
            "rbd_store_chunk_size = 3",
            "rbd_secret_uuid = 1234",
            "rbd_user = ../admin",
            "rbd_max_clone_depth = many",
            "max_over_subscription_ratio = nan",
            "volume_driver = cinder.volume.drivers.lvm.LVMVolumeDriver",
            "enabled_backends = missing",
            "target_protocol = iscsi",
            "target_ip_address = 0.0.0.0",
            "target_ip_address = 10.0.0.1\ntarget_secondary_ip_addresses = 10.0.0.2, gateway",
            "[libvirt]\ndisk_cachemodes = \u{201c}network=writeback\u{201d}",
            "[libvirt]\nimages_type = qcow2",
        ];

        for text in wrong {
            let key = text.lines().last().unwrap().split(' ').next().unwrap();
            assert!(parsed(text).unwrap_err().to_string().contains(key), "{text}");
        }
    }
}
