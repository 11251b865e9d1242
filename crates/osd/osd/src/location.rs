//! What an OSD tells of itself: its devices, metadata for `osd metadata`, and its location in the CRUSH map.

use disk::Drive;
use runtime::{Config, short_host};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// What an OSD knows of its devices.
pub struct Devices {
    /// As with stock: what a file `crush_device_class` in the data folder says, else `hdd` or `ssd`.
    pub class: String,
    /// The data is on a hard disk. Stock's own classes overrule the kernel, which RAID controllers and
    /// hypervisors mislead.
    pub is_rotational: bool,
    is_journal_rotational: bool,
    has_db: bool,
    drives: Vec<Drive>,
}

impl Devices {
    /// Looks at those of the OSD's folder.
    pub fn probe(config: &Config) -> Devices {
        let dir = PathBuf::from(config.str("osd_data"));
        let named = fs::read_to_string(dir.join("crush_device_class")).unwrap_or_default();
        let (class, is_rotational) = match (named.trim(), disk::is_rotational(&dir.join("block"))) {
            ("", true) | ("hdd", _) => ("hdd", true),
            ("", false) | ("ssd", _) => ("ssd", false),
            (class, is_rotational) => (class, is_rotational && class != "nvme"),
        };

        Devices {
            class: class.to_owned(),
            is_rotational,
            is_journal_rotational: disk::is_rotational(&dir.join("journal")),
            has_db: dir.join("block.db").exists(),
            drives: disk::drives_below(&dir),
        }
    }
}

/// The answer to `smart`: the last report of each of the OSD's drives. Only root may ask a drive, so
/// `loligo volume smart` leaves them in a folder.
pub fn smart_reports(dir: &Path, only: Option<&str>) -> Value {
    let report = |drive: Drive| {
        let text = fs::read(drive.report_file()).ok();
        let report = text.and_then(|text| serde_json::from_slice(&text).ok());
        Some((drive.id.filter(|id| only.is_none_or(|only| only == id))?, report?))
    };
    Value::Object(disk::drives_below(dir).into_iter().filter_map(report).collect())
}

/// What `ceph osd metadata` shows, by stock's keys, as far as we know the values.
pub fn metadata(config: &Config, devices: &Devices, size_bytes: u64) -> BTreeMap<String, String> {
    let flag = |is_set: bool| u8::from(is_set).to_string();
    let pairs = |of: fn(&Drive) -> Option<&String>| {
        Vec::from_iter(devices.drives.iter().filter_map(|d| Some(format!("{}={}", d.name, of(d)?)))).join(",")
    };
    let own = [
        ("devices", Vec::from_iter(devices.drives.iter().map(|drive| drive.name.as_str())).join(",")),
        ("device_ids", pairs(|drive| drive.id.as_ref())),
        ("device_paths", pairs(|drive| drive.path.as_ref())),
        ("osd_data", config.str("osd_data")),
        ("osd_journal", format!("{}/journal", config.str("osd_data"))),
        ("osd_objectstore", "loligo".to_owned()),
        ("rotational", flag(devices.is_rotational)),
        ("journal_rotational", flag(devices.is_journal_rotational)),
        ("default_device_class", if devices.is_rotational { "hdd" } else { "ssd" }.to_owned()),
        ("bluefs_dedicated_db", flag(devices.has_db)),
        ("bluestore_bdev_size", size_bytes.to_string()),
    ];

    let mut all = runtime::host::metadata();
    all.extend(own.map(|(k, v)| (k.to_owned(), v)));
    all
}

/// `crush_location` by the configuration (`root=default host=a`), else this host under the default root.
pub fn crush_location(config: &Config) -> BTreeMap<String, String> {
    if !config.bool("osd_crush_update_on_start") {
        return BTreeMap::new();
    }

    let text = config.str("crush_location");
    let given: BTreeMap<String, String> = text
        .split([' ', ',', ';', '\t'])
        .filter_map(|p| p.split_once('='))
        .map(|(k, v)| (k.trim().to_owned(), v.trim().to_owned()))
        .collect();

    if !given.is_empty() {
        return given;
    }

    [("root".to_owned(), "default".to_owned()), ("host".to_owned(), short_host())].into()
}
