//! What an OSD tells of itself: metadata for `osd metadata`, and its place in the CRUSH map.

use runtime::{Config, short_host};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// What a device is taken for.
const DEFAULT_CLASS: &str = "ssd";

/// What `ceph osd metadata` shows, by stock's keys, as far as we know the values.
pub fn metadata(config: &Config, size_bytes: u64) -> BTreeMap<String, String> {
    let own = [
        ("osd_data", config.str("osd_data")),
        ("osd_journal", format!("{}/journal", config.str("osd_data"))),
        ("osd_objectstore", "loligo".to_owned()),
        ("rotational", "0".to_owned()),
        ("journal_rotational", "0".to_owned()),
        ("default_device_class", DEFAULT_CLASS.to_owned()),
        ("bluestore_bdev_size", size_bytes.to_string()),
    ];
    let mut all = runtime::host::metadata();
    all.extend(own.map(|(k, v)| (k.to_owned(), v)));
    all
}

/// The device class to claim, as stock's OSDs choose it: what a file `crush_device_class` in the data folder
/// says, else by the device; none (empty) where the operator wants to keep what the map says.
pub fn device_class(config: &Config) -> String {
    if !config.bool("osd_class_update_on_start") {
        return String::new();
    }
    let file = Path::new(&config.str("osd_data")).join("crush_device_class");
    let text = fs::read_to_string(file).unwrap_or_default();
    match text.trim() {
        "" => DEFAULT_CLASS.to_owned(),
        class => class.to_owned(),
    }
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
