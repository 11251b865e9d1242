//! [`Kernel`]: makes the kernel equal to a plan.

use crate::devices;
use crate::firewall::{Firewall, Watch};
use crate::links::LinkWatch;
use crate::netns::inside;
use crate::program::{Failure, run};
use hostnet_core::faults::{self, Faults};
use hostnet_core::kernel_objects::{KernelObject, Line, desired_objects, difference};
use hostnet_core::observed::{self, NamespaceDump};
use hostnet_core::plan::Router;
use hostnet_core::{Plan, changes, names, nat, uplinks};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, io};

/// Comparisons with the kernel before it is given up. One change may undo another: a bridge that is made anew
/// has lost its devices.
const ROUNDS: usize = 4;

#[derive(Debug)]
pub struct Kernel {
    tag: String,
    firewall: Firewall,
    links: LinkWatch,
    /// The routers' filters by their namespaces, each with the reason if it was refused.
    filters: BTreeMap<String, (String, Option<String>)>,
    /// The plan that the kernel was equal to last.
    last: Option<Plan>,
    /// The result of the last plan.
    applied: Applied,
    /// See [`uplinks::refused`].
    refused: BTreeMap<String, String>,
}

/// What is missing after [`Kernel::apply`]. All the rest of the plan is there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The ports and routers that failed, by their ids, with reasons for their owners.
    pub faults: Faults,
    /// The first command that had no effect.
    pub undone: Option<String>,
    /// A namespace or an address that should be gone is still there.
    pub has_stale_address: bool,
}

impl Applied {
    /// True when nothing is missing. Otherwise a later try of the same plan may get further.
    pub fn is_whole(&self) -> bool {
        self.faults.is_empty() && self.undone.is_none()
    }

    /// Makes a command without effect an error.
    ///
    /// # Errors
    /// When there is one.
    pub fn complete(self) -> Result<(), Failure> {
        self.undone.map_or(Ok(()), |line| Err(Failure::Undone(line)))
    }
}

/// The errors of single lines, by the lines in print.
type Errors = BTreeMap<String, String>;

/// The JSON values that a batch prints, one for each line of it.
fn values(text: &str) -> Vec<Value> {
    serde_json::Deserializer::from_str(text).into_iter().map_while(Result::ok).collect()
}

fn query_ip(netns: &str, family: &[&str], lines: &str) -> Result<Vec<Value>, Failure> {
    let mut args: Vec<&str> = Vec::new();
    if !netns.is_empty() {
        args.extend(["-n", netns]);
    }

    args.extend_from_slice(family);
    args.extend(["-json", "-details", "-batch", "-"]);
    Ok(values(&run("ip", &args, lines, true)?))
}

fn read_netns(name: &str) -> Result<NamespaceDump, Failure> {
    let lines = "link show\naddress show\nneigh show nud permanent\nroute show proto static\n";
    let mut outputs = query_ip(name, &[], lines)?.into_iter();
    let mut next = || outputs.next().unwrap_or_default();
    let links = next();
    let addresses = next();
    let neighbours = next();
    let v4 = next();

    let v6 = if name.is_empty() {
        Value::Null
    } else {
        query_ip(name, &["-6"], "route show proto static\n")?.pop().unwrap_or_default()
    };
    Ok(NamespaceDump { links, addresses, neighbours, routes: [v4, v6] })
}

/// The network namespaces whose names begin with one of these prefixes.
fn namespaces_named(prefixes: &[String]) -> Result<Vec<String>, Failure> {
    let all = values(&run("ip", &["-json", "netns", "list"], "", false)?).pop().unwrap_or_default();
    let names = all.as_array().into_iter().flatten().filter_map(|netns| netns["name"].as_str());
    let has_prefix = |name: &&str| prefixes.iter().any(|prefix| name.starts_with(prefix.as_str()));
    Ok(names.filter(has_prefix).map(str::to_owned).collect())
}

/// Runs lines of one program and namespace.
fn run_batch(lines: &[Line], flags: &[&str], ignores_errors: bool) -> Result<String, Failure> {
    let text: String = lines.iter().map(|l| format!("{}\n", l.text)).collect();
    let program = if lines[0].is_bridge { "bridge" } else { "ip" };
    let netns = lines[0].netns.as_str();
    let args = if netns.is_empty() { flags.to_vec() } else { [&["-n", netns], flags].concat() };
    run(program, &args, &text, ignores_errors)
}

impl Kernel {
    /// `tag` marks what is its own on this host: letters and digits.
    ///
    /// # Errors
    /// When it has others.
    pub fn new(tag: &str) -> Result<Kernel, Failure> {
        let is_plain = tag.starts_with(|c: char| c.is_ascii_lowercase())
            && tag.len() <= 32
            && tag.chars().all(|c| c.is_ascii_alphanumeric());
        if !is_plain {
            return Err(Failure::Name(tag.to_owned()));
        }

        let (filters, last, applied) = Default::default();
        let links = LinkWatch::new().map_err(|source| Failure::Program { program: "netlink", source })?;
        Ok(Kernel {
            tag: tag.to_owned(),
            firewall: Firewall::new(tag),
            links,
            filters,
            last,
            applied,
            refused: BTreeMap::new(),
        })
    }

    /// From now on, guests' filters that another program removes come back, and guests are closed meanwhile.
    ///
    /// # Errors
    /// When the kernel's notices cannot be had, or `nft` does not run.
    pub fn watched(mut self, watch: Watch) -> Result<Kernel, Failure> {
        self.firewall.watch(watch)?;
        Ok(self)
    }

    pub fn tag(&self) -> &str {
        &self.tag
    }

    fn observe(&self, host: &NamespaceDump) -> Result<BTreeSet<KernelObject>, Failure> {
        let stations =
            values(&run("bridge", &["-json", "fdb", "show"], "", false)?).pop().unwrap_or_default();

        let own = [names::services_netns(&self.tag, ""), names::router_netns(&self.tag, "")];
        let mut namespaces = BTreeMap::new();
        for name in namespaces_named(&own)? {
            let dump = read_netns(&name)?;
            namespaces.insert(name, dump);
        }

        Ok(observed::objects(&self.tag, host, &stations, &namespaces))
    }

    /// Runs lines, those of one program and namespace together. With `errors`, each runs alone: `ip` gives up
    /// a whole batch at an argument that it does not like, in spite of `-force`.
    fn change(lines: &[Line], mut errors: Option<&mut Errors>) -> Result<(), Failure> {
        let is_batch = errors.is_none();
        for group in lines.chunk_by(|a, b| is_batch && a.is_bridge == b.is_bridge && a.netns == b.netns) {
            match (run_batch(group, &["-force", "-batch", "-"], is_batch), &mut errors) {
                (Err(Failure::Refused { message, .. }), Some(errors)) => {
                    let error = message.lines().next().unwrap_or_default().trim_start_matches("Error: ");
                    // A line that makes what is there already is not the cause.
                    if !["File exists", "resource busy"].iter().any(|there| error.ends_with(there)) {
                        errors.insert(group[0].to_string(), error.to_owned());
                    }
                }
                (result, _) => drop(result?),
            }
        }

        Ok(())
    }

    /// Makes the kernel equal to this plan. It can be repeated at any time, and blocks while it works. A port
    /// or router that cannot be set up fails alone.
    ///
    /// # Errors
    /// When the host as a whole fails, such as without `nft`.
    pub fn apply(&mut self, plan: &Plan) -> Result<Applied, Failure> {
        self.notice_lost_devices();

        let applied = self.reconcile(plan);
        self.links.take_loss();
        applied
    }

    /// True if somebody else has removed a device since the last call, as a restart of the host's network
    /// does. The next [`Kernel::apply`] then compares all of its plan with the kernel.
    pub fn notice_lost_devices(&mut self) -> bool {
        let has_lost = self.links.take_loss();
        if has_lost {
            self.last = None;
        }
        has_lost
    }

    /// True for a network of the last plan whose devices could have cut the host off.
    pub fn has_refused(&self, network: &str) -> bool {
        self.refused.contains_key(network)
    }

    fn reconcile(&mut self, plan: &Plan) -> Result<Applied, Failure> {
        if self.last.as_ref() == Some(plan) {
            return Ok(Applied::default());
        }

        if self.last.take().is_some_and(|last| self.change_ports(&last, plan)) {
            self.last = Some(plan.clone());
            return Ok(Applied::default());
        }
        if let Some(name) = plan.invalid_name() {
            return Err(Failure::Name(name));
        }

        let mut desired = devices::supported(desired_objects(plan, &self.tag));
        let mut host = read_netns("")?;
        self.refused = uplinks::refused(plan, &host.links);
        let unsafe_uplinks = uplinks::protect(plan, &self.refused, &mut desired);
        self.filters.retain(|netns, _| desired.contains(&KernelObject::Namespace(netns.clone())));

        let mut faults = Faults::new();
        let mut errors = Errors::new();
        let mut left = Vec::new();
        for round in 0..=ROUNDS {
            devices::isolate(&desired);
            if round > 0 {
                host = read_netns("")?;
            }

            let (remove, make) = difference(&self.observe(&host)?, &desired, &self.tag);
            let before = std::mem::replace(&mut left, [&remove[..], &make[..]].concat());
            if round == ROUNDS || round > 0 && left.is_empty() || round > 1 && left == before {
                break;
            }
            let mut errors = (round > 0).then_some(&mut errors);

            // Devices go before their filters do, and come when these are there.
            Kernel::change(&remove, errors.as_deref_mut())?;
            if round == 0 {
                faults = self.firewall.apply(plan)?;
            }

            let (namespaces, others): (Vec<Line>, Vec<Line>) =
                make.into_iter().partition(|l| l.text.starts_with("netns add "));
            Kernel::change(&namespaces, errors.as_deref_mut())?;
            for netns in namespaces.iter().map(|line| line.text.trim_start_matches("netns add ")) {
                // If it is missing, the next round shows that.
                if let Err(e) = self.set_up(netns) {
                    tracing::debug!("namespace {netns}: {e}");
                }
            }

            for router in &plan.routers {
                match self.filter(router) {
                    Some(reason) => faults.insert(router.id.clone(), reason),
                    None => faults.remove(&router.id),
                };
            }

            Kernel::change(&others, errors)?;
            Kernel::change(&uplinks::pin_mtus(plan, &host.links), None)?;
            if left.is_empty() {
                break;
            }
        }

        faults.extend(unsafe_uplinks);
        Ok(self.conclude(plan, faults, &left, &errors))
    }

    /// Goes from the last plan to one with other ports or groups, without reading the kernel's state: that
    /// would cost more with each port. False if more has changed, or a command has failed.
    fn change_ports(&mut self, last: &Plan, plan: &Plan) -> bool {
        let [old, new] = changes::narrow(last, plan);
        let is_simple = changes::changed_networks(&old, &new).is_empty() && old.routers == new.routers;
        if !is_simple || new.invalid_name().is_some() || !uplinks::unmapped(&new).is_empty() {
            return false;
        }

        let [before, after] = [&old, &new].map(|plan| devices::supported(desired_objects(plan, &self.tag)));
        let gone = &before - &after;
        let added = &after - &before;
        let is_of_port = |object: &KernelObject| match object {
            // A tap that is made anew loses its subports.
            KernelObject::Tap { name, .. } => {
                ![&gone, &added].iter().all(|side| side.iter().any(|t| t.host_device() == Some(name)))
            }
            KernelObject::Vlan { .. }
            | KernelObject::Neighbour { .. }
            | KernelObject::Station { .. }
            | KernelObject::FloodTarget { .. } => true,
            _ => false,
        };

        if !gone.iter().chain(&added).all(is_of_port) {
            return false;
        }

        let (remove, make) = difference(&before, &after, &self.tag);
        let is_done = Kernel::run_all(&remove)
            && self.firewall.apply(plan).is_ok_and(|faults| faults.is_empty())
            && Kernel::run_all(&make);
        devices::isolate(&added);
        is_done
    }

    /// Runs lines up to the first that fails. True if none does.
    fn run_all(lines: &[Line]) -> bool {
        let mut groups = lines.chunk_by(|a, b| a.is_bridge == b.is_bridge && a.netns == b.netns);
        groups.all(|group| run_batch(group, &["-batch", "-"], false).is_ok())
    }

    /// Adds the faults of the lines that are left, and logs what is new.
    fn conclude(&mut self, plan: &Plan, mut faults: Faults, left: &[Line], errors: &Errors) -> Applied {
        let error = |line: &Line| errors.get(&line.to_string()).cloned();
        let left: Vec<_> = left.iter().map(|line| (line.clone(), error(line))).collect();
        for (id, reason) in faults::of_lines(plan, &self.tag, &left) {
            faults.entry(id).or_insert(reason);
        }

        let undone = left.iter().find_map(|(line, error)| Some(format!("{line}: {}", error.as_ref()?)));
        let undone = undone.or_else(|| left.first().map(|(line, _)| line.to_string()));
        for (id, reason) in faults.iter().filter(|(id, reason)| self.applied.faults.get(*id) != Some(reason))
        {
            let kind = if plan.routers.iter().any(|r| r.id == *id) { "router" } else { "port" };
            tracing::error!("{kind} {id} has failed. {reason}");
        }

        if let Some(line) = undone.as_ref().filter(|_| undone != self.applied.undone) {
            tracing::error!("the kernel did not do: {line}");
        }

        let is_removal = |text: &str| text.starts_with("netns delete ") || text.starts_with("addr delete ");
        let has_stale_address = left.iter().any(|(line, _)| is_removal(&line.text));
        self.applied = Applied { faults, undone, has_stale_address };
        self.last = self.applied.is_whole().then(|| plan.clone());
        self.applied.clone()
    }

    /// Puts a router's filters in force, if they are not. If they are refused, it forwards nothing, and the
    /// reason is returned.
    fn filter(&mut self, router: &Router) -> Option<String> {
        let netns = names::router_netns(&self.tag, &router.id);
        let text = nat::nat(&self.tag, router);
        let known = self.filters.get(&netns);
        if let Some((_, reason)) = known.filter(|(old, _)| *old == text) {
            return reason.clone();
        }

        // An earlier process may have died between making the namespace and setting it up.
        let ready = if known.is_none() { self.set_up(&netns) } else { Ok(()) };
        let load = |text: &str| run("ip", &["netns", "exec", &netns, "nft", "-f", "-"], text, false);
        let reason = match ready.and_then(|()| load(&text)) {
            Ok(_) => None,
            Err(Failure::Refused { message, .. }) => Some(faults::of_rules(&message)),
            Err(e) => Some(format!("The host cannot set up the router: {e}")),
        };

        // If not even these load, the cause is not in the router's rules, and they are tried again.
        if reason.is_none() || load(&nat::closed(&self.tag)).is_ok() {
            self.filters.insert(netns, (text, reason.clone()));
        }

        reason
    }

    /// The settings of a new namespace.
    fn set_up(&mut self, netns: &str) -> Result<(), Failure> {
        self.filters.remove(netns);
        let is_router = netns.starts_with(&names::router_netns(&self.tag, ""));
        let forwards = if is_router { "1" } else { "0" };
        let set = move || {
            for (name, value) in [
                ("ipv4/ip_forward", forwards),
                ("ipv4/conf/all/rp_filter", "0"),
                ("ipv4/conf/default/rp_filter", "0"),
                ("ipv4/conf/all/arp_notify", "1"),
                ("ipv4/conf/all/arp_ignore", "0"),
                ("ipv4/conf/default/arp_ignore", "0"),
                ("ipv6/conf/default/disable_ipv6", "0"),
                ("ipv6/conf/all/forwarding", forwards),
                ("ipv6/conf/default/accept_ra", "0"),
                ("ipv6/conf/default/accept_dad", "0"),
            ] {
                // (A kernel without IPv6 has none of the last ones.)
                match fs::write(format!("/proc/sys/net/{name}"), value) {
                    Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
                    _ => {}
                }
            }

            Ok(())
        };
        inside(netns, set).map_err(|source| Failure::Program { program: "sysctl", source })
    }

    /// Removes all routers and load balancers, without a plan. The guests' devices and filters stay.
    ///
    /// # Errors
    /// When one of them stays.
    pub fn remove_appliances(&mut self) -> Result<(), Failure> {
        self.last = None;
        self.filters.clear();

        for netns in namespaces_named(&[names::router_netns(&self.tag, "")])? {
            // A namespace that some process holds would go on answering.
            run("ip", &["-n", &netns, "link", "set", "group", "default", "down"], "", false)?;
            run("ip", &["netns", "delete", &netns], "", false)?;
        }
        crate::balancers::sweep(&self.tag, &[])
    }

    /// Removes all that is its own.
    ///
    /// # Errors
    /// As [`Kernel::apply`].
    pub fn remove_all(&mut self) -> Result<(), Failure> {
        crate::balancers::sweep(&self.tag, &[])?;
        self.apply(&Plan::default())?.complete()?;
        self.firewall.remove()?;
        crate::claims::heed(&self.tag, &[])?;
        (self.last, self.filters) = (None, BTreeMap::new());
        Ok(())
    }
}
