//! The oldest releases that the OSDMap admits: `require_osd_release` and `require_min_compat_client`.
//!
//! loligo's OSDs are admitted by the format level, so the first concerns only Ceph's. It also selects the
//! encoding of the maps, and therefore is never above the release of a running OSD.

use super::mixed::OURS;
use super::state::Pending;
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use bytes::Bytes;
use command::{Answer, CommandRequest, done, fail, need};
use denc::Features;
use messages::MOsdBoot;
use std::collections::BTreeMap;
use types::features::{self, has_reused};
use types::logentry::LogPrio;
use types::osdmap::{release, state};
use types::{Epoch, Errno, OsdId, Release};

/// In `config-key` once an operator has set `require_osd_release`.
const EXPLICIT_KEY: &str = "mon/require_osd_release/explicit";

type Metadata = BTreeMap<String, String>;

/// The first release that asks as much of a client as these features offer.
pub(crate) fn client_release(bits: u64) -> u8 {
    let steps = [
        (features::CRUSH_MSR, release::SQUID),
        (features::UPMAP_PRIMARY, release::REEF),
        (features::SERVER_LUMINOUS, release::LUMINOUS),
    ];
    steps.into_iter().find(|(mask, _)| Features(bits).has(*mask)).map_or(release::JEWEL, |(_, since)| since)
}

/// The release of one of Ceph's OSDs; `None` for one of loligo's.
fn stock_release(metadata: Option<&Metadata>, bits: u64) -> Option<u8> {
    let field = |key: &str| Some(metadata?.get(key)?.as_str());
    if field("osd_objectstore") == Some(OURS) {
        return None;
    }

    // The features do not tell 17 from 18, so its own word comes first.
    let steps = [
        (features::SERVER_TENTACLE, release::TENTACLE),
        (features::SERVER_SQUID, release::SQUID),
        (features::SERVER_QUINCY, release::QUINCY),
    ];
    let newest = steps.into_iter().find(|(mask, _)| has_reused(Features(bits), *mask));
    let by_features = newest.map_or(release::PACIFIC, |(_, since)| since);
    Some(field("ceph_release").and_then(release::parse).unwrap_or(by_features))
}

impl Pending<'_> {
    /// Ceph's OSDs that may hold data, up or down, each with its release.
    fn stock_osds(&self) -> Vec<(OsdId, u8)> {
        let map = self.peek();
        let has_run = |osd: OsdId| map.is_up(osd) || map.info(osd).is_some_and(|i| i.up_from > Epoch(0));
        let release_of =
            |osd: OsdId| stock_release(self.metadata.get(&osd.to_string()), map.xinfo(osd)?.features);

        let living = map.osds().filter(|osd| has_run(*osd) && map.state_of(*osd) & state::DESTROYED == 0);
        living.filter_map(|osd| Some((osd, release_of(osd)?))).collect()
    }

    /// Raises `require_osd_release` to the cluster's release, or as near as Ceph's OSDs allow.
    pub(crate) fn raise_release(&mut self, cluster: Release) {
        let oldest = self.stock_osds().into_iter().map(|(_, release)| release).fold(cluster.number, u8::min);
        if oldest > self.peek().require_osd_release {
            self.next().require_osd_release = oldest;
        }
    }

    /// Admits a booting OSD, or says why it is too old.
    ///
    /// Ceph's OSDs from release 16 on may join a cluster of loligo. So the first of them lowers
    /// `require_osd_release`, unless an operator has set it, or the map needs it.
    pub(super) fn admit_release(&mut self, v: &View, osd: OsdId, boot: &MOsdBoot) -> Result<(), String> {
        let required = self.peek().require_osd_release;
        let Some(its) = stock_release(Some(&boot.metadata), boot.osd_features).filter(|its| *its < required)
        else {
            return Ok(());
        };

        let name = release::name(its);
        let may_lower = its >= self.peek().min_compat_client().max(release::PACIFIC)
            && v.config_key.get(EXPLICIT_KEY).is_none()
            && self.stock_osds().is_empty();
        if !may_lower {
            let required = release::name(required);
            return Err(format!(
                "osd.{osd} may not boot: it runs {name}, and require_osd_release is {required}"
            ));
        }

        self.next().require_osd_release = its;
        v.clog(LogPrio::INFO, format!("require_osd_release is lowered to {name}, which osd.{osd} runs"));
        Ok(())
    }
}

/// `osd require-osd-release`.
pub(super) fn require_osd_release(
    _: &View,
    _: &VolatileState,
    d: &mut PendingState<'_>,
    a: &CommandRequest,
) -> Answer {
    let name = need(a, "release")?;
    let Some(wanted) = release::parse(&name) else {
        return fail(Errno::EINVAL, format!("unrecognized release {name}"));
    };

    let have = d.osd.peek().require_osd_release;
    if wanted < have {
        // Scripts for Ceph 16 ask for this, and it holds already.
        if wanted == release::PACIFIC {
            return done(format!("require_osd_release stays {}", release::name(have)));
        }
        return fail(Errno::EPERM, "require_osd_release cannot be lowered once it has been set");
    }

    if wanted > have {
        if wanted > d.mon.release().number {
            let text = format!("not all mons are {name}: run `ceph format-level finalize` first");
            return fail(Errno::EPERM, text);
        }

        let is_sure = a.flag("yes_i_really_mean_it");
        let is_in_the_way =
            |(osd, its): &(OsdId, u8)| *its < wanted && (d.osd.peek().is_up(*osd) || !is_sure);
        if let Some((osd, its)) = d.osd.stock_osds().into_iter().find(is_in_the_way) {
            let text = format!(
                "osd.{osd} runs {}: upgrade or remove it, or stop it and pass --yes-i-really-mean-it",
                release::name(its)
            );
            return fail(Errno::EPERM, text);
        }

        d.osd.next().require_osd_release = wanted;
    }

    if wanted > release::PACIFIC {
        d.keys.set(EXPLICIT_KEY, Bytes::new());
    }
    done("")
}

/// `osd set-require-min-compat-client`.
pub(super) fn require_min_compat_client(
    v: &View,
    volatile: &VolatileState,
    d: &mut PendingState<'_>,
    a: &CommandRequest,
) -> Answer {
    let name = need(a, "version")?;
    let Some(wanted) = release::parse(&name) else {
        return fail(Errno::EINVAL, format!("version {name} is not recognized"));
    };

    let used = d.osd.peek().min_compat_client();
    if wanted < used {
        let text = format!(
            "osdmap current utilizes features that require {}; cannot set require_min_compat_client below \
             that to {name}",
            release::name(used)
        );
        return fail(Errno::EPERM, text);
    }

    // From reef on it permits maps that shut older clients out.
    if wanted >= release::REEF && !a.flag("yes_i_really_mean_it") {
        let client = volatile.old_clients.oldest(&v.quorum.quorum);
        if client.release < wanted.min(release::SQUID) {
            let text = format!(
                "cannot set require_min_compat_client to {name}: the connected {} looks like {}; add \
                 --yes-i-really-mean-it to do it anyway",
                client.who,
                release::name(client.release)
            );
            return fail(Errno::EPERM, text);
        }
    }

    d.osd.next().require_min_compat_client = wanted;
    done(format!("set require_min_compat_client to {name}"))
}
