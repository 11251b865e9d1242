//! [`ImageOptions`]: which files the image service takes, and from where it may download them.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use http_core::query::parse_bool;
use ipnet::IpNet;
pub use url::{Host, Url};

/// The options of `[image_format]` and `[import_filtering_opts]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageOptions {
    /// A file that is not what it claims is refused. Otherwise it is stored, but gives no disk.
    pub require_image_format_match: bool,
    /// The certificates that an HTTPS source is checked against.
    pub ca_file: String,
    schemes: Vec<String>,
    /// Empty for any.
    ports: Vec<u16>,
    /// Names, `*.suffix` and `*`.
    names: Vec<String>,
    networks: Vec<IpNet>,
}

impl Default for ImageOptions {
    fn default() -> ImageOptions {
        ImageOptions {
            require_image_format_match: true,
            ca_file: "/etc/ssl/certs/ca-certificates.crt".into(),
            schemes: vec!["http".into(), "https".into()],
            ports: vec![80, 443],
            names: Vec::new(),
            networks: Vec::new(),
        }
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let is_reserved = matches!(
        address.octets(),
        [0 | 224.., ..] | [100, 64..128, ..] | [192, 0, 0, _] | [198, 18 | 19, ..]
    );
    !(is_reserved || address.is_private() || address.is_loopback() || address.is_link_local())
}

/// Global unicast, without the ranges that embed an IPv4 address (Teredo, 6to4).
fn is_public_v6(address: Ipv6Addr) -> bool {
    matches!(address.segments(), [0x2000..0x4000, ..])
        && !matches!(address.segments(), [0x2001, 0, ..] | [0x2002, ..])
}

impl ImageOptions {
    /// Takes one option of `cloud.conf`.
    pub fn set(&mut self, section: &str, key: &str, value: &str) -> Result<(), String> {
        let items =
            || value.split(',').map(|item| item.trim().to_lowercase()).filter(|item| !item.is_empty());
        match (section, key) {
            ("image_format", "require_image_format_match") => {
                self.require_image_format_match = parse_bool(value).ok_or("expected true or false")?;
            }
            ("import_filtering_opts", "ca_file") => value.clone_into(&mut self.ca_file),
            ("import_filtering_opts", "allowed_schemes") => {
                self.schemes = items().collect();
                if self.schemes.is_empty() || self.schemes.iter().any(|s| s != "http" && s != "https") {
                    return Err("expected http, https or both".into());
                }
            }
            ("import_filtering_opts", "allowed_ports") => {
                let ports = items().map(|port| port.parse().map_err(|_| format!("{port} is no port")));
                self.ports = ports.collect::<Result<_, _>>()?;
            }
            ("import_filtering_opts", "allowed_hosts") => items().try_for_each(|host| self.allow(host))?,
            _ => return Err("this cloud has no such option".into()),
        }

        Ok(())
    }

    fn allow(&mut self, host: String) -> Result<(), String> {
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };
        if let Ok(network) = host.parse().or_else(|_| host.parse::<IpAddr>().map(IpNet::from)) {
            self.networks.push(network);
        } else if host == "*" || host.strip_prefix("*.").unwrap_or(&host).split('.').all(is_label) {
            self.names.push(host);
        } else {
            return Err(format!("{host} is no host name, address or network"));
        }

        Ok(())
    }

    /// True if any source of downloads is allowed.
    pub fn allows_downloads(&self) -> bool {
        !self.names.is_empty() || !self.networks.is_empty()
    }

    /// Parses the URI of a download, or of a redirect from `base`. Refuses it unless it is allowed.
    pub fn source(&self, base: Option<&Url>, uri: &str) -> Result<Url, String> {
        let url = Url::options().base_url(base).parse(uri).map_err(|e| format!("it is no URL: {e}"))?;
        let scheme = url.scheme();
        if !self.schemes.iter().any(|allowed| allowed == scheme) {
            return Err(format!("the scheme {scheme:.20} is not allowed"));
        }

        if base.is_some_and(|base| base.scheme() == "https") && scheme != "https" {
            return Err("it leaves HTTPS".into());
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err("it has a user or a password".into());
        }

        let fits = |pattern: &String, name: &str| match pattern.strip_prefix('*') {
            Some(suffix) => name.ends_with(suffix),
            None => pattern == name,
        };
        let is_allowed = match url.host() {
            Some(Host::Domain(name)) => self.names.iter().any(|pattern| fits(pattern, name)),
            Some(Host::Ipv4(address)) => self.allows_literal(address.into()),
            Some(Host::Ipv6(address)) => self.allows_literal(address.into()),
            None => false,
        };

        if !is_allowed {
            return Err(format!("the host {:.255} is not allowed", url.host_str().unwrap_or_default()));
        }

        match url.port_or_known_default() {
            Some(port) if self.ports.is_empty() || self.ports.contains(&port) => Ok(url),
            port => Err(format!("the port {} is not allowed", port.unwrap_or_default())),
        }
    }

    fn is_listed(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&address.to_canonical()))
    }

    fn allows_literal(&self, address: IpAddr) -> bool {
        self.is_listed(address) || self.names.iter().any(|name| name == "*") && self.may_connect(address)
    }

    /// Whether an allowed name may lead to this address. Whoever controls the name's DNS must not reach the
    /// cloud's own networks, so an address that is not public has to be listed, too.
    pub fn may_connect(&self, address: IpAddr) -> bool {
        self.is_listed(address)
            || match address.to_canonical() {
                IpAddr::V4(address) => is_public_v4(address),
                IpAddr::V6(address) => is_public_v6(address),
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowing(hosts: &str) -> ImageOptions {
        let mut options = ImageOptions::default();
        options.set("import_filtering_opts", "allowed_hosts", hosts).unwrap();
        options
    }

    #[test]
    fn only_listed_sources_pass_however_they_are_spelled() {
        assert!(ImageOptions::default().source(None, "https://images.example/a").is_err());
        let options = allowing("Images.example, *.mirror.example, 10.1.0.0/16");
        for uri in ["https://IMAGES.example/a?b", "http://eu.mirror.example:80/", "http://10.1.2.3/"] {
            assert!(options.source(None, uri).is_ok(), "{uri}");
        }

        for uri in [
            "file:///a",
            "ftp://images.example/",
            "images.example/a",
            "http://images.example:22/",
            "http://images.example@other.example/",
            "http://user@images.example/",
            "http://other.example\\@images.example/",
            "http://other.example#images.example",
            "http://images.example.other.example/",
            "http://evilmirror.example/",
            "http://10.2.0.1/",
            "http://010.1.0.1/",
        ] {
            assert!(options.source(None, uri).is_err(), "{uri}");
        }

        let base = options.source(None, "https://images.example/a/b").unwrap();
        assert_eq!(options.source(Some(&base), "../c").unwrap().as_str(), "https://images.example/c");

        for location in ["//other.example/", "http://images.example/"] {
            assert!(options.source(Some(&base), location).is_err(), "{location}");
        }
    }

    #[test]
    fn a_wildcard_reaches_no_inner_address() {
        let options = allowing("*, 10.0.0.5");
        for host in ["127.0.0.1", "2130706433", "0x7f.1", "0", "10.0.0.6", "169.254.1.1", "100.64.0.1"] {
            assert!(options.source(None, &format!("http://{host}/")).is_err(), "{host}");
        }

        for address in
            ["::1", "::", "::ffff:127.0.0.1", "fe80::1", "fd00::1", "64:ff9b::a00:1", "2002:a00:1::"]
        {
            assert!(!options.may_connect(address.parse().unwrap()), "{address}");
        }

        for address in ["10.0.0.5", "::ffff:10.0.0.5", "203.0.113.7", "2001:db8::1"] {
            assert!(options.may_connect(address.parse().unwrap()), "{address}");
        }
    }

    #[test]
    fn a_wrong_option_is_refused() {
        for (key, value) in [
            ("allowed_hosts", "http://images.example"),
            ("allowed_hosts", "*example"),
            ("allowed_ports", "web"),
            ("allowed_schemes", "file"),
            ("disallowed_hosts", "a"),
        ] {
            assert!(ImageOptions::default().set("import_filtering_opts", key, value).is_err(), "{value}");
        }
    }
}
