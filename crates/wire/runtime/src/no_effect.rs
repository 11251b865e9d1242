//! Options that are accepted, because a `ceph.conf` is shared with stock's programs, and that nothing reads.

use crate::config::{Config, Source};
use crate::options::{self, parse_bool};

/// True if setting the option to `value` asks for something that loligo does not do.
pub(crate) fn has_no_effect(name: &str, value: &str) -> bool {
    let holds_anyway = match name {
        // A v1 peer that cannot sign is always refused, and so is an authorizer below version 2.
        "cephx_require_signatures" => true,
        "cephx_require_version" => value.trim().parse().is_ok_and(|version: i64| version <= 2),
        "cephx_sign_messages" | "ms_bind_msgr2" | "ms_crc_data" | "ms_crc_header" | "ms_tcp_nodelay" => {
            parse_bool(value) == Some(true)
        }
        // No daemon writes crash reports anywhere else either.
        "crash_dir" => true,
        _ => false,
    };
    !holds_anyway && options::find(name).is_some_and(|option| !option.is_read)
}

/// Those of `names` that someone has set in vain.
fn set_in_vain<'a>(config: &Config, names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let is_set = |name: &str| config.source(name).is_some_and(|source| source != Source::Default);
    let always_cephx = matches!(config.identity().kind.as_str(), "osd" | "mds");
    let is_in_vain = |name: &str, value: &str| {
        let is_method = matches!(name, "auth_cluster_required" | "auth_service_required" | "auth_supported");
        has_no_effect(name, value) || (always_cephx && is_method && value.trim() == "none")
    };
    names.filter(|name| is_set(name) && is_in_vain(name, &config.get(name).unwrap_or_default())).collect()
}

/// Logs a warning for those of `names` that someone has set in vain.
pub(crate) fn warn<'a>(config: &Config, names: impl Iterator<Item = &'a str>) {
    let names = set_in_vain(config, names);
    if !names.is_empty() {
        tracing::warn!("configuration: these options are set, and have no effect: {}", names.join(", "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Identity;

    #[test]
    fn only_options_that_are_set_and_not_obeyed_are_named() {
        let mut config = Config::new(Identity::new("osd", "0"));
        let text = "[global]\ncephx require signatures = true\ncephx require version = 3\n\
                    ms bind msgr1 = false\nosd class load list = rbd\nosd heartbeat grace = 5\n\
                    auth cluster required = cephx\nauth service required = none\n";
        assert_eq!(config.load_text(text).unwrap(), []);

        let names = set_in_vain(&config, options::OPTIONS.iter().map(|o| o.name));
        assert_eq!(names, ["auth_service_required", "cephx_require_version", "osd_class_load_list"]);
    }
}
