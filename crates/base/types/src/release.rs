//! [`Release`]: the release of Ceph that a cluster presents. It follows the storage's format level.

use crate::monmap::{MonFeatures, MonMap};
use crate::osdmap::{OsdMap, PACIFIC_ENCODING, release};
use crate::{Errno, features};
use denc::Features;
use levels::StorageLevel;
use std::collections::BTreeMap;

/// A release of Ceph that loligo stands in for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Release {
    /// Its number in maps.
    pub number: u8,
    /// The point release that it is tested against.
    pub version: &'static str,
    /// The text of `ceph versions`. loligo's own version stands where Ceph has its commit.
    pub banner: &'static str,
    /// The features that all of loligo's monitors and OSDs have in such a cluster.
    pub features: u64,
    pub mon_features: MonFeatures,
}

impl Release {
    /// Up to format level 3.
    pub const PACIFIC: Release = Release {
        number: release::PACIFIC,
        version: "16.2.15",
        banner: concat!("ceph version 16.2.15 (loligo ", env!("CARGO_PKG_VERSION"), ") pacific (stable)"),
        features: features::PACIFIC,
        mon_features: MonFeatures::PACIFIC_ALL,
    };

    /// From format level 4 on.
    pub const TENTACLE: Release = Release {
        number: release::TENTACLE,
        version: "20.2.4",
        banner: concat!("ceph version 20.2.4 (loligo ", env!("CARGO_PKG_VERSION"), ") tentacle (stable)"),
        features: features::SUPPORTED,
        mon_features: MonFeatures::TENTACLE_ALL,
    };

    /// The release of the program itself.
    pub const NEWEST: Release = Release::TENTACLE;

    /// The release of a cluster at this format level.
    pub fn at(level: StorageLevel) -> Release {
        if level >= StorageLevel::V4 { Release::TENTACLE } else { Release::PACIFIC }
    }

    /// Such as `tentacle`.
    pub fn name(self) -> &'static str {
        release::name(self.number)
    }

    /// The features with which monitors encode a new epoch, and compute its crc.
    pub fn map_features(self, map: &OsdMap) -> Features {
        // Monitors of earlier releases check the crc in this encoding, whatever the map requires.
        if self == Release::PACIFIC { PACIFIC_ENCODING } else { map.encoding_features() }
    }

    /// Refuses `feature`, which came with release `since`, while a daemon or a client may be older.
    pub fn check_feature(self, map: &OsdMap, since: u8, feature: &str) -> Result<(), (Errno, String)> {
        if self.number < since {
            let text = format!("{feature} needs a finalized upgrade: run `ceph format-level finalize` first");
            return Err((Errno::EOPNOTSUPP, text));
        }

        let name = release::name(since);
        let floors = [
            ("require_osd_release", map.require_osd_release, "require-osd-release"),
            ("min_compat_client", map.require_min_compat_client, "set-require-min-compat-client"),
        ];
        let Some((setting, have, command)) = floors.into_iter().find(|(_, have, _)| *have < since) else {
            return Ok(());
        };

        let text = format!(
            "{setting} {} < {name}, which is required for {feature}. Try 'ceph osd {command} {name}' \
             before using the new interface",
            release::name(have)
        );
        Err((Errno::EPERM, text))
    }

    /// Makes it the release of a monitor map.
    pub fn apply_to(self, monmap: &mut MonMap) {
        monmap.min_mon_release = self.number;
        monmap.persistent_features = self.mon_features;
    }

    /// The entries of a daemon's metadata that name its release.
    pub fn metadata(self) -> [(String, String); 3] {
        [
            ("ceph_release".to_owned(), self.name().to_owned()),
            ("ceph_version".to_owned(), self.banner.to_owned()),
            ("ceph_version_short".to_owned(), format!("{}-loligo", self.version)),
        ]
    }

    /// The version that a cluster of this release shows for a daemon that reported `banner`. A daemon of this
    /// program acts as the cluster's release; any other is what it says.
    pub fn shown_banner(self, banner: &str) -> &str {
        if is_this_program(banner) { self.banner } else { banner }
    }

    /// The same for a daemon's metadata.
    pub fn shown_metadata(self, mut metadata: BTreeMap<String, String>) -> BTreeMap<String, String> {
        if metadata.get("ceph_version").is_some_and(|banner| is_this_program(banner)) {
            metadata.extend(self.metadata());
        }
        metadata
    }
}

fn is_this_program(banner: &str) -> bool {
    [Release::PACIFIC.banner, Release::TENTACLE.banner].contains(&banner)
}
