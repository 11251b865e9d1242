//! The OSDs that an OSD pings although it may share no PG with them.
//!
//! Peering also waits for OSDs that are out, and for strays. If such an OSD hangs, the monitors must hear of
//! it from two hosts.

use types::OsdId;
use types::osdmap::OsdMap;

/// `osd_heartbeat_min_peers`.
const NEIGHBOURS: usize = 10;
/// `mon_osd_min_down_reporters`.
const REPORTING_HOSTS: usize = 2;

/// The next OSDs by number that are up.
pub(crate) fn neighbours(map: &OsdMap, me: OsdId) -> impl Iterator<Item = OsdId> {
    let after = (me.0 + 1..map.max_osd).chain(0..me.0).map(OsdId);
    after.filter(|osd| map.is_up(*osd)).take(NEIGHBOURS)
}

/// The OSDs that are up, by their CRUSH bucket, by which the monitors count the reporters of a slow OSD.
pub(crate) fn up_osds_by_bucket(map: &OsdMap) -> Vec<Vec<OsdId>> {
    let buckets = map.crush.buckets.iter().flatten().filter(|bucket| !map.crush.is_shadow(bucket.id));
    let is_up = |osd: &OsdId| osd.0 >= 0 && map.is_up(*osd);
    let hosts = buckets.map(|bucket| bucket.items.iter().copied().map(OsdId).filter(is_up).collect());
    hosts.filter(|osds: &Vec<OsdId>| !osds.is_empty()).collect()
}

/// A host's OSDs divide those of the next hosts among them.
pub(crate) fn share_of_hosts(hosts: &[Vec<OsdId>], me: OsdId) -> Vec<OsdId> {
    let place_in = |(host, osds): (usize, &Vec<OsdId>)| Some((host, osds.iter().position(|osd| *osd == me)?));
    let Some((our_host, our_rank)) = hosts.iter().enumerate().find_map(place_in) else { return Vec::new() };

    // With two hosts, the second of the next is ours. The offset keeps an OSD from being its own watcher.
    let is_ours = |rank: &usize| (rank + 1) % hosts[our_host].len() == our_rank;
    let next_hosts = (1..=REPORTING_HOSTS).map(|step| &hosts[(our_host + step) % hosts.len()]);
    next_hosts.flat_map(|osds| (0..osds.len()).filter(is_ours).map(|rank| osds[rank])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_osd_is_watched_from_two_hosts() {
        for sizes in [&[11, 1, 1][..], &[2, 30], &[24; 5], &[1, 7, 3, 12]] {
            let mut ids = (0..).map(OsdId);
            let hosts: Vec<Vec<OsdId>> = sizes.iter().map(|n| ids.by_ref().take(*n).collect()).collect();

            for osd in hosts.iter().flatten() {
                let watches = |other: &OsdId| other != osd && share_of_hosts(&hosts, *other).contains(osd);
                let reporters = hosts.iter().filter(|host| host.iter().any(watches)).count();
                assert_eq!(reporters, 2, "osd.{osd} of {sizes:?}");
            }
        }
    }
}
