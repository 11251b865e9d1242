//! [`Namespace`]: one balancer in the kernel. All of it blocks, and may be repeated.

use super::Desired;
use super::proxy::{self, Proxy};
use crate::netns::inside;
use crate::program::{Failure, run};
use hostnet_core::balancer::devices::{self, Link};
use hostnet_core::balancer::{Balancer, Health, Report, Stats, counters, retry, rules};
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::time::Duration;

/// Settings of the namespace, and of the devices that it will get.
const SYSCTLS: &[(&str, &str)] = &[
    ("ipv4/ip_forward", "1"),
    ("ipv4/ip_unprivileged_port_start", "0"),
    // A proxy that is replaced hands the connections in its queue to the new one.
    ("ipv4/tcp_migrate_req", "1"),
    ("ipv4/ping_group_range", "0 0"),
    ("ipv4/conf/all/rp_filter", "0"),
    ("ipv4/conf/default/rp_filter", "0"),
    // A new namespace inherits these from the host. With them guests could reach HAProxy's admin socket.
    ("ipv4/conf/all/route_localnet", "0"),
    ("ipv4/conf/default/route_localnet", "0"),
    ("ipv4/conf/all/arp_notify", "1"),
    // Two interfaces may be in one network.
    ("ipv4/conf/all/arp_ignore", "1"),
    ("ipv4/conf/all/arp_announce", "2"),
    // A client and its member may be neighbours, and must not learn that.
    ("ipv4/conf/all/send_redirects", "0"),
    ("ipv4/conf/default/send_redirects", "0"),
    ("ipv6/conf/default/disable_ipv6", "0"),
    ("ipv6/conf/all/forwarding", "1"),
    ("ipv6/conf/default/accept_ra", "0"),
    ("ipv6/conf/default/accept_dad", "0"),
    ("ipv6/conf/default/ndisc_notify", "1"),
    // A connection that both ends have forgotten counts against a limit for no longer.
    ("netfilter/nf_conntrack_tcp_timeout_established", "86400"),
];

/// What this process knows to be in the kernel.
#[derive(Debug, Default)]
struct Known {
    links: Option<(Vec<Link>, Vec<Option<u32>>)>,
    rules: Option<String>,
    udp_marks: BTreeSet<u32>,
    proxy: Proxy,
    stats: BTreeMap<String, Stats>,
}

#[derive(Debug)]
pub struct Namespace {
    name: String,
    known: Known,
}

pub(super) fn failed(what: &'static str) -> impl Fn(io::Error) -> Failure {
    move |source| Failure::Program { program: what, source }
}

fn sysctl(name: &str, value: &str) -> Result<(), Failure> {
    match fs::write(format!("/proc/sys/net/{name}"), value) {
        // A kernel without IPv6, or before 5.14.
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        written => written.map_err(failed("sysctl")),
    }
}

/// The namespace's interfaces.
fn present() -> Result<Vec<String>, Failure> {
    let text = fs::read_to_string("/proc/thread-self/net/dev").map_err(failed("/proc"))?;
    let names = text.lines().filter_map(|line| Some(line.split_once(':')?.0.trim()));
    Ok(names.filter(|name| name.starts_with("leg-")).map(str::to_owned).collect())
}

fn delete_devices<'a>(names: impl Iterator<Item = &'a String>) -> Result<(), Failure> {
    let lines: String = names.map(|name| format!("link delete dev {name}\n")).collect();
    if lines.is_empty() { Ok(()) } else { run("ip", &["-batch", "-"], &lines, false).map(drop) }
}

/// Sends one message to netfilter, and takes the counters in its answer.
fn netfilter(request: &[u8]) -> io::Result<BTreeMap<String, Stats>> {
    let protocol = Protocol::from(libc::NETLINK_NETFILTER);
    let mut socket = Socket::new(Domain::from(libc::AF_NETLINK), Type::RAW, Some(protocol))?;
    socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    socket.send(request)?;

    let mut stats = BTreeMap::new();
    let mut datagram = vec![0; 1 << 15];
    loop {
        let length = socket.read(&mut datagram)?;
        if !counters::read(&datagram[..length], &mut stats) {
            return Ok(stats);
        }
    }
}

/// These run on a thread in the namespace.
impl Known {
    fn load_rules(&mut self, balancer: &Balancer, health: &Health, is_new: bool) -> Result<(), Failure> {
        let new = rules::rules(balancer, health);
        if self.rules.as_ref() != Some(&new) {
            let old = match self.rules.take() {
                None if !is_new => run("nft", &["--terse", "list", "ruleset"], "", false)?,
                old => old.unwrap_or_default(),
            };
            run("nft", &["-f", "-"], &rules::replacement(&old, &new), false)?;
            self.rules = Some(new);
        }

        let marks = rules::udp_marks(balancer, health);
        for mark in self.udp_marks.difference(&marks) {
            netfilter(&counters::delete_request(*mark)).map_err(failed("conntrack"))?;
        }
        self.udp_marks = marks;
        Ok(())
    }

    fn read_stats(&mut self, balancer: &Balancer) -> io::Result<()> {
        let mut stats = netfilter(&counters::list_request())?;

        // The kernel walks the flows of all namespaces, so an idle balancer does not ask.
        let is_idle = |(id, new): (&String, &Stats)| {
            self.stats.get(id).is_some_and(|old| old.active == 0 && old.totals[..3] == new.totals[..3])
        };
        if !stats.iter().all(is_idle) {
            let flows = BufReader::new(File::open("/proc/thread-self/net/nf_conntrack")?);
            counters::count_active(balancer, flows.lines().map_while(Result::ok), &mut stats);
        }

        for (listener, errors) in self.proxy.request_errors() {
            stats.entry(listener.clone()).or_default().totals[3] = *errors;
        }
        self.stats = stats;
        Ok(())
    }
}

fn configure(links: &[Link]) -> Result<(), Failure> {
    for (flag, is_v6) in [("-4", false), ("-6", true)] {
        if links.iter().flat_map(|link| &link.interface.endpoint.ips).any(|net| net.addr().is_ipv6() == is_v6)
        {
            run("ip", &[flag, "-force", "-batch", "-"], &devices::inner(links, is_v6), false)?;
        }
    }

    // A device that an earlier release has made keeps what it has inherited.
    for link in links {
        sysctl(&format!("ipv4/conf/{}/route_localnet", link.inner), "0")?;
    }

    // So a probe learns within its shortest timeout that a member is not there.
    let mut settings = links
        .iter()
        .flat_map(|link| ["ipv4", "ipv6"].map(|ip| format!("{ip}/neigh/{}/retrans_time_ms", link.inner)));
    settings.try_for_each(|name| sysctl(&name, "250"))
}

impl Namespace {
    pub fn new(name: &str) -> Namespace {
        Namespace { name: name.to_owned(), known: Known::default() }
    }

    fn exists(&self) -> bool {
        Path::new("/run/netns").join(&self.name).exists()
    }

    fn inside<T: Send>(
        &mut self,
        work: impl FnOnce(&mut Known) -> Result<T, Failure> + Send,
    ) -> Result<T, Failure> {
        inside(&self.name, || Ok(work(&mut self.known))).map_err(failed("setns"))?
    }

    /// Its devices go first: a socket may keep the namespace itself alive.
    pub fn remove(&mut self) -> Result<(), Failure> {
        if self.exists() {
            self.inside(|_| {
                delete_devices(present()?.iter())?;
                proxy::end_all();
                Ok(())
            })?;
            run("ip", &["netns", "delete", &self.name], "", false)?;
        }

        self.known = Known::default();
        Ok(())
    }

    fn set_up(&mut self, desired: &Desired, links: &[Link], health: &Health) -> Result<(), Failure> {
        let balancer = &desired.balancer;
        let is_new = !self.exists();
        if is_new {
            self.known = Known { proxy: Proxy::absent(), ..Known::default() };
            run("ip", &["netns", "add", &self.name], "", false)?;
        }

        let desired_state = Some((links.to_vec(), desired.bridges.clone()));
        if self.known.links != desired_state {
            // The rules come before the devices, so that nothing passes unfiltered.
            let present = self.inside(|known| {
                known.load_rules(balancer, health, is_new)?;
                SYSCTLS.iter().try_for_each(|(name, value)| sysctl(name, value))?;
                sysctl("netfilter/nf_conntrack_tcp_timeout_syn_sent", &retry::CONNECT_SECONDS.to_string())?;
                let present = present()?;
                delete_devices(present.iter().filter(|name| links.iter().all(|link| link.inner != **name)))?;
                Ok(present)
            })?;
            run("ip", &["-batch", "-"], &devices::outer(&self.name, links, &present), false)?;
            self.inside(|_| configure(links))?;
            self.known.links = desired_state;
        }

        self.inside(|known| {
            // A listener that changes from the rules to the proxy finds that running. If the proxy fails, the
            // other listeners still follow their members' health.
            let proxied = known.proxy.apply(balancer, health);
            known.load_rules(balancer, health, false)?;
            if let Err(e) = known.read_stats(balancer) {
                tracing::debug!("the statistics of load balancer {}: {e}", balancer.id);
            }
            proxied
        })
    }

    /// Makes it as it is desired, and reads its statistics.
    pub fn apply(&mut self, desired: &Desired, health: Health) -> Report {
        let balancer = &desired.balancer;
        let result = match &desired.links {
            _ if !balancer.is_well_formed() => Err(Failure::Name(balancer.id.clone())),
            _ if balancer.is_withdrawn() => self.remove(),
            Some(links) => self.set_up(desired, links, &health),
            None => Err(Failure::Undone("connect a physical network that the host lacks".to_owned())),
        };

        let first_line = |e: Failure| e.to_string().lines().next().unwrap_or_default().to_owned();
        let fault =
            result.err().map(|e| format!("The host cannot set up the load balancer: {}", first_line(e)));
        Report { revision: balancer.revision, fault, health, stats: self.known.stats.clone() }
    }
}
