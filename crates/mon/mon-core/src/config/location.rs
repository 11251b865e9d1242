//! [`ConfigLocation`]: where a daemon or a client stands in the CRUSH tree, for values with a mask.

use crush::CrushMap;
use std::cmp::Reverse;

/// Where a daemon or a client stands, as masks see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigLocation {
    /// Device class of an OSD; empty for others.
    pub class: String,
    /// Type and name of the buckets that it is in, the nearest first.
    pub buckets: Vec<(String, String)>,
}

impl ConfigLocation {
    /// The CRUSH location of `entity`. For an OSD the CRUSH map alone says it. Others are on the host that
    /// they name, and in what holds that host.
    pub fn of(crush: &CrushMap, entity: &str, host: &str) -> ConfigLocation {
        if let Some(osd) = entity.strip_prefix("osd.").and_then(|id| id.parse::<i32>().ok()) {
            let class = crush.device_class(osd).unwrap_or_default().to_owned();
            return ConfigLocation { class, buckets: crush.above(osd) };
        }
        if host.is_empty() {
            return ConfigLocation::default();
        }

        let mut buckets = vec![("host".to_owned(), host.to_owned())];
        if let Some(id) = crush.item_id(host) {
            buckets.extend(crush.above(id));
        }

        ConfigLocation { class: String::new(), buckets }
    }

    /// How closely a mask fits; `None` where it does not. No mask at all is the loosest.
    pub(crate) fn fit(&self, mask: &str) -> Option<Reverse<usize>> {
        let mut fit = usize::MAX;
        for one in mask.split('/').filter(|m| !m.is_empty()) {
            let (kind, name) = one.split_once(':')?;
            let at = match kind {
                "class" => (!name.is_empty() && name == self.class).then_some(usize::MAX - 1)?,
                _ => self.buckets.iter().position(|(k, n)| k == kind && n == name)?,
            };
            fit = fit.min(at);
        }

        Some(Reverse(fit))
    }
}
