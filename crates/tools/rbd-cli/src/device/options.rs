//! [`Options`]: what `-o` and `rbd_default_map_options` say, checked before the kernel sees it.

use crate::fail::Fail;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use types::Fsid;

/// The values that an option takes.
#[derive(Clone, Copy)]
enum Value {
    /// None. With `no` in front, it means the opposite.
    Negatable,
    /// None.
    Flag,
    Number,
    Fsid,
    Address,
    Text,
    OneOf(&'static [&'static str]),
}

const MAP: &[(&str, Value)] = &[
    ("abort_on_full", Value::Flag),
    ("alloc_size", Value::Number),
    ("cephx_require_signatures", Value::Negatable),
    ("cephx_sign_messages", Value::Negatable),
    ("compression_hint", Value::OneOf(&["none", "compressible", "incompressible"])),
    ("crc", Value::Negatable),
    ("crush_location", Value::Text),
    ("exclusive", Value::Flag),
    ("fsid", Value::Fsid),
    ("ip", Value::Address),
    ("lock_on_read", Value::Flag),
    ("lock_timeout", Value::Number),
    ("mount_timeout", Value::Number),
    ("ms_mode", Value::OneOf(&["legacy", "crc", "secure", "prefer-crc", "prefer-secure"])),
    ("notrim", Value::Flag),
    ("osd_idle_ttl", Value::Number),
    ("osd_request_timeout", Value::Number),
    ("osdkeepalive", Value::Number),
    ("queue_depth", Value::Number),
    ("read_from_replica", Value::OneOf(&["no", "balance", "localize"])),
    ("ro", Value::Flag),
    ("rw", Value::Flag),
    ("rxbounce", Value::Flag),
    ("share", Value::Negatable),
    ("tcp_nodelay", Value::Negatable),
    ("udev", Value::Negatable),
];
const UNMAP: &[(&str, Value)] = &[("force", Value::Flag), ("udev", Value::Negatable)];

impl Value {
    /// The form in which the kernel gets `text`; `None` when it is no such value.
    fn normalize(self, text: &str) -> Option<String> {
        match self {
            Value::Negatable | Value::Flag => None,
            Value::Number => text.parse::<i32>().ok().filter(|n| *n >= 0).map(|n| n.to_string()),
            Value::Fsid => text.parse::<Fsid>().ok().map(|fsid| fsid.to_string()),
            Value::Address => {
                let bare = || text.trim_matches(['[', ']']).parse().map(|ip: IpAddr| SocketAddr::new(ip, 0));
                text.parse().or_else(|_| bare()).ok().map(|address| address.to_string())
            }
            Value::Text => (!text.contains(super::SPACES)).then(|| text.to_owned()),
            Value::OneOf(words) => words.contains(&text).then(|| text.to_owned()),
        }
    }
}

/// Options of one mapping or unmapping. Of two that contradict each other, the later one holds.
#[derive(Debug, Default)]
pub struct Options(BTreeMap<&'static str, String>);

impl Options {
    /// Reads the options of `rbd map`. An error is the first line of the complaint.
    pub fn for_map(list: &str) -> Result<Options, Fail> {
        Options::parse(list, MAP, "map")
    }

    /// Reads the options of `rbd unmap`.
    pub fn for_unmap(list: &str) -> Result<Options, Fail> {
        Options::parse(list, UNMAP, "unmap")
    }

    fn parse(list: &str, known: &[(&'static str, Value)], command: &str) -> Result<Options, Fail> {
        let mut options = Options::default();
        for item in list.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let (word, text) = item.split_once('=').unwrap_or((item, ""));
            let is_named = |(name, value): &&(&str, Value)| {
                *name == word || (matches!(value, Value::Negatable) && word.strip_prefix("no") == Some(name))
            };
            let Some(&(name, value)) = known.iter().find(is_named) else {
                return Err(Fail::wrong(format!("unknown {command} option '{word}'")));
            };

            let takes_value = !matches!(value, Value::Negatable | Value::Flag);
            let item = match (text, value.normalize(text)) {
                ("", _) if takes_value => return Err(Fail::wrong(format!("{name} option requires a value"))),
                ("", _) => word.to_owned(),
                (_, Some(text)) => format!("{name}={text}"),
                (_, None) => return Err(Fail::wrong(format!("invalid {word} value '{text}'"))),
            };
            options.0.insert(if name == "ro" { "rw" } else { name }, item);
        }

        Ok(options)
    }

    /// These options, and `defaults` where they say nothing.
    pub fn over(self, mut defaults: Options) -> Options {
        defaults.0.extend(self.0);
        defaults
    }

    fn has(&self, item: &str) -> bool {
        self.0.values().any(|given| given == item)
    }

    /// Whether the device writes, and hands the exclusive lock to any client that asks.
    pub fn shares_writes(&self) -> bool {
        !self.has("ro") && !self.has("exclusive")
    }

    /// Whether the command waits for udev.
    pub fn waits_for_udev(&self) -> bool {
        !self.has("noudev")
    }

    /// Whether the kernel is to speak messenger v2. Its default is v1.
    pub fn wants_msgr2(&self) -> bool {
        self.0.contains_key("ms_mode") && !self.has("ms_mode=legacy")
    }

    /// Those that are the kernel's business.
    pub fn for_kernel(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|(name, _)| **name != "udev").map(|(_, item)| item.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(options: &Options) -> String {
        options.for_kernel().collect::<Vec<_>>().join(",")
    }

    #[test]
    fn later_options_win_and_defaults_fill_the_gaps() {
        let given = Options::for_map("rw, share,queue_depth=+016,,noshare,ip=::1,noudev,ro").unwrap();
        assert_eq!(shown(&given), "ip=[::1]:0,queue_depth=16,ro,noshare");
        assert!(!given.wants_msgr2() && !given.waits_for_udev());

        let all = given.over(Options::for_map("rw,queue_depth=1,ms_mode=prefer-crc,notrim").unwrap());
        assert_eq!(shown(&all), "ip=[::1]:0,ms_mode=prefer-crc,notrim,queue_depth=16,ro,noshare");
        assert!(all.wants_msgr2());
        assert!(!Options::for_map("ms_mode=legacy").unwrap().wants_msgr2());
        assert_eq!(shown(&Options::for_unmap("udev,force").unwrap()), "force");
    }

    #[test]
    fn wrong_options_are_named() {
        let message = |list| Options::for_map(list).unwrap_err().text;
        assert_eq!(message("secret=x"), "rbd: unknown map option 'secret'");
        assert_eq!(message("noexclusive"), "rbd: unknown map option 'noexclusive'");
        assert_eq!(message("queue_depth"), "rbd: queue_depth option requires a value");
        assert_eq!(message("queue_depth=-1"), "rbd: invalid queue_depth value '-1'");
        assert_eq!(message("ms_mode=v2"), "rbd: invalid ms_mode value 'v2'");
        assert_eq!(message("fsid=1"), "rbd: invalid fsid value '1'");
        assert_eq!(message("ro=0"), "rbd: invalid ro value '0'");

        // The kernel would take the rest for pool and image.
        assert_eq!(message("crush_location=host:a p i"), "rbd: invalid crush_location value 'host:a p i'");
        assert_eq!(Options::for_unmap("ro").unwrap_err().text, "rbd: unknown unmap option 'ro'");
    }
}
