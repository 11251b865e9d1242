//! [`ImageOptions`]: which files the image service takes, and from where it may download them.

use super::catalog::CatalogImage;
use super::checksum::Checksum;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use http_core::query::parse_bool;
use ipnet::IpNet;
use std::collections::BTreeSet;
pub use url::{Host, Url};

/// The value of `allowed_hosts` or `disallowed_hosts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct HostList {
    /// Names, `*.suffix` and `*`.
    names: Vec<String>,
    networks: Vec<IpNet>,
}

impl HostList {
    fn parse(items: impl Iterator<Item = String>) -> Result<HostList, String> {
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };

        let mut list = HostList::default();
        for host in items {
            if let Ok(network) = host.parse().or_else(|_| host.parse::<IpAddr>().map(IpNet::from)) {
                list.networks.push(network);
            } else if host == "*" || host.strip_prefix("*.").unwrap_or(&host).split('.').all(is_label) {
                list.names.push(host);
            } else {
                return Err(format!("{host} is no host name, address or network"));
            }
        }
        Ok(list)
    }

    fn has_name(&self, name: &str) -> bool {
        // A final dot names the same host.
        let name = name.trim_end_matches('.');
        self.names.iter().any(|pattern| match pattern.strip_prefix('*') {
            Some(suffix) => name.ends_with(suffix),
            None => pattern == name,
        })
    }

    fn has_address(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&address.to_canonical()))
    }
}

/// The options of `[image_format]`, `[import_filtering_opts]` and `[image_catalog]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageOptions {
    /// A file that is not what it claims is refused. Otherwise it is stored, but gives no disk.
    pub require_image_format_match: bool,
    /// The certificates that an HTTPS source is checked against.
    pub ca_file: String,
    schemes: Vec<String>,
    /// Empty for any.
    ports: Vec<u16>,
    allowed: HostList,
    /// It wins over `allowed`.
    disallowed: HostList,
    /// The operator's own, in place of the standard one.
    catalog: Option<Vec<CatalogImage>>,
}

/// They allow no source. A cloud begins with [`ImageOptions::standard`].
impl Default for ImageOptions {
    fn default() -> ImageOptions {
        ImageOptions {
            require_image_format_match: true,
            ca_file: "/etc/ssl/certs/ca-certificates.crt".into(),
            schemes: vec!["http".into(), "https".into()],
            ports: vec![80, 443],
            allowed: HostList::default(),
            disallowed: HostList::default(),
            catalog: None,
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
    /// Those of an empty `cloud.conf`: any public host is a source.
    pub fn standard() -> ImageOptions {
        let allowed = HostList { names: vec!["*".into()], networks: Vec::new() };
        ImageOptions { allowed, ..ImageOptions::default() }
    }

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
            ("import_filtering_opts", "allowed_hosts") => self.allowed = HostList::parse(items())?,
            ("import_filtering_opts", "disallowed_hosts") => self.disallowed = HostList::parse(items())?,
            ("image_catalog", id) => {
                let catalog = self.catalog.get_or_insert_default();
                if !value.trim().is_empty() {
                    catalog.push(CatalogImage::parse(id, value)?);
                }
            }
            _ => return Err("this cloud has no such option".into()),
        }

        Ok(())
    }

    /// True if any source of downloads is allowed.
    pub fn allows_downloads(&self) -> bool {
        self.allowed != HostList::default()
    }

    /// The images of the catalog whose sources are allowed.
    pub fn catalog(&self) -> Vec<CatalogImage> {
        let mut catalog = self.catalog.clone().unwrap_or_else(CatalogImage::standard);
        catalog.retain(|image| self.source(None, &image.uri).and(self.check_list(&image.checksum)).is_ok());
        catalog
    }

    /// Refuses a list of checksums whose source is not allowed.
    pub fn check_list(&self, checksum: &Checksum) -> Result<(), String> {
        match checksum {
            Checksum::List(uri) => self.source(None, uri).map(drop),
            Checksum::Digest(_) => Ok(()),
        }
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

        let is_allowed = match url.host() {
            Some(Host::Domain(name)) => self.allowed.has_name(name) && !self.disallowed.has_name(name),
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

    /// The cluster's own addresses are only known, and checked, at the connection.
    fn allows_literal(&self, address: IpAddr) -> bool {
        let is_named = self.allowed.has_address(address) || self.allowed.names.iter().any(|name| name == "*");
        is_named && self.check_address(address, &BTreeSet::new()).is_ok()
    }

    /// Whether a download may connect to this address. Whoever controls an allowed name's DNS must not reach
    /// inner networks or the cluster's `own` machines, so such an address has to be listed, too.
    pub fn check_address(&self, address: IpAddr, own: &BTreeSet<IpAddr>) -> Result<(), &'static str> {
        let address = address.to_canonical();
        let is_public = match address {
            IpAddr::V4(address) => is_public_v4(address),
            IpAddr::V6(address) => is_public_v6(address),
        };

        if self.disallowed.has_address(address) {
            Err("its address is not allowed")
        } else if self.allowed.has_address(address) {
            Ok(())
        } else if !is_public {
            Err("its address is neither public nor allowed")
        } else if own.iter().any(|own| own.to_canonical() == address) {
            Err("its address is one of the cluster's own")
        } else {
            Ok(())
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

    /// The cluster has two public addresses.
    fn may_connect(options: &ImageOptions, address: &str) -> bool {
        let own = ["198.51.100.1", "2001:db8::7"].map(|own| own.parse().unwrap());
        options.check_address(address.parse().unwrap(), &own.into()).is_ok()
    }

    #[test]
    fn by_default_only_public_addresses_of_strangers_are_reached() {
        let options = ImageOptions::standard();
        assert!(may_connect(&options, "198.51.100.2"));
        for address in
            ["198.51.100.1", "::ffff:198.51.100.1", "2001:db8::7", "127.0.0.1", "169.254.0.1", "10.0.0.1"]
        {
            assert!(!may_connect(&options, address), "{address}");
        }

        assert!(may_connect(&allowing("*, 198.51.100.1"), "198.51.100.1"));
    }

    #[test]
    fn a_disallowed_host_wins_and_an_empty_list_allows_nothing() {
        let mut options = allowing("*, 10.0.0.0/8");
        options.set("import_filtering_opts", "disallowed_hosts", "10.9.0.0/16, *.corp.example").unwrap();
        assert!(may_connect(&options, "10.8.0.1"));
        assert!(!may_connect(&options, "10.9.0.1"));
        for uri in ["http://10.9.0.1/", "http://wiki.corp.example/", "http://wiki.CORP.example./"] {
            assert!(options.source(None, uri).is_err(), "{uri}");
        }

        options.set("import_filtering_opts", "allowed_hosts", "").unwrap();
        assert!(!options.allows_downloads());
    }

    #[test]
    fn an_operators_catalog_replaces_the_standard_one() {
        let names =
            |options: &ImageOptions| Vec::from_iter(options.catalog().into_iter().map(|image| image.name));
        assert_eq!(ImageOptions::standard().catalog(), CatalogImage::standard());
        assert_eq!(names(&allowing("*.debian.org")), ["Debian 13", "Debian 12"]);

        let mut options = ImageOptions::standard();
        options.set("image_catalog", "none", "").unwrap();
        assert!(options.catalog().is_empty());

        options
            .set("image_catalog", "a", "https://images.example/a https://images.example/SUMS Our own")
            .unwrap();
        assert_eq!(names(&options), ["Our own"]);
        assert!(options.set("image_catalog", "b", "https://images.example/b Our own").is_err());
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
            assert!(!may_connect(&options, address), "{address}");
        }

        for address in ["10.0.0.5", "::ffff:10.0.0.5", "203.0.113.7", "2001:db8::1"] {
            assert!(may_connect(&options, address), "{address}");
        }
    }

    #[test]
    fn a_wrong_option_is_refused() {
        for (key, value) in [
            ("allowed_hosts", "http://images.example"),
            ("allowed_hosts", "*example"),
            ("allowed_ports", "web"),
            ("allowed_schemes", "file"),
            ("disallowed_hosts", "a/b"),
            ("disallowed_ports", "22"),
        ] {
            assert!(ImageOptions::default().set("import_filtering_opts", key, value).is_err(), "{value}");
        }
    }
}
