//! [`Kernel`]: makes the kernel equal to a plan.

use crate::devices;
use crate::firewall::{Firewall, Watch};
use crate::links::LinkWatch;
use crate::program::{Failure, run};
use crate::space::inside;
use hostnet_core::faults::{self, Faults};
use hostnet_core::plan::Router;
use hostnet_core::seen::{self, Space};
use hostnet_core::things::{Line, Thing, difference, wanted};
use hostnet_core::{Plan, changes, names, nat, uplinks};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, io};

/// Comparisons with the kernel before it is given up. One change may undo another: a bridge that is made anew
/// has lost its devices.
const ROUNDS: usize = 4;

/// See the module's documentation.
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
fn look(space: &str, family: &[&str], lines: &str) -> Result<Vec<Value>, Failure> {
    let mut args: Vec<&str> = Vec::new();
    if !space.is_empty() {
        args.extend(["-n", space]);
    }
    args.extend_from_slice(family);
    args.extend(["-json", "-details", "-batch", "-"]);
    Ok(values(&run("ip", &args, lines, true)?))
}

fn read_space(name: &str) -> Result<Space, Failure> {
    let lines = "link show\naddress show\nneigh show nud permanent\nroute show proto static\n";
    let mut seen = look(name, &[], lines)?.into_iter();
    let mut next = || seen.next().unwrap_or_default();
    let (links, addresses, neighbours, v4) = (next(), next(), next(), next());
    let v6 = if name.is_empty() {
        Value::Null
    } else {
        look(name, &["-6"], "route show proto static\n")?.pop().unwrap_or_default()
    };
    Ok(Space { links, addresses, neighbours, ways: [v4, v6] })
}

/// Runs lines of one program and namespace.
fn run_batch(lines: &[Line], flags: &[&str], ignores_errors: bool) -> Result<String, Failure> {
    let text: String = lines.iter().map(|l| format!("{}\n", l.text)).collect();
    let (program, space) = (if lines[0].is_bridge { "bridge" } else { "ip" }, lines[0].space.as_str());
    let args = if space.is_empty() { flags.to_vec() } else { [&["-n", space], flags].concat() };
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
    /// Its tag.
    pub fn tag(&self) -> &str {
        &self.tag
    }

    fn seen(&self, host: &Space) -> Result<BTreeSet<Thing>, Failure> {
        let stations =
            values(&run("bridge", &["-json", "fdb", "show"], "", false)?).pop().unwrap_or_default();
        let all = values(&run("ip", &["-json", "netns", "list"], "", false)?).pop().unwrap_or_default();
        let own = [names::services_space(&self.tag, ""), names::router_space(&self.tag, "")];
        let names = all.as_array().into_iter().flatten().filter_map(|s| s["name"].as_str());
        let names = names.filter(|n| own.iter().any(|o| n.starts_with(o.as_str())));
        let mut spaces = BTreeMap::new();
        for name in names {
            spaces.insert(name.to_owned(), read_space(name)?);
        }
        Ok(seen::things(&self.tag, host, &stations, &spaces))
    }

    /// Runs lines, those of one program and namespace together. With `errors`, each runs alone: `ip` gives up
    /// a whole batch at an argument that it does not like, in spite of `-force`.
    fn change(lines: &[Line], mut errors: Option<&mut Errors>) -> Result<(), Failure> {
        let is_batch = errors.is_none();
        for group in lines.chunk_by(|a, b| is_batch && a.is_bridge == b.is_bridge && a.space == b.space) {
            match (run_batch(group, &["-force", "-batch", "-"], is_batch), &mut errors) {
                (Err(Failure::Refused { says, .. }), Some(errors)) => {
                    let error = says.lines().next().unwrap_or_default().trim_start_matches("Error: ");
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
        // Somebody else has removed a device, as a restart of the host's network does.
        if self.links.take_loss() {
            self.last = None;
        }
        let applied = self.reconcile(plan);
        self.links.take_loss();
        applied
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
        if let Some(name) = plan.strange_name() {
            return Err(Failure::Name(name));
        }
        let (mut wanted, mut host) = (devices::supported(wanted(plan, &self.tag)), read_space("")?);
        self.refused = uplinks::refused(plan, &host.links);
        let unsafe_uplinks = uplinks::protect(plan, &self.refused, &mut wanted);
        self.filters.retain(|space, _| wanted.contains(&Thing::Space(space.clone())));
        let (mut faults, mut errors, mut left) = (Faults::new(), Errors::new(), Vec::new());
        for round in 0..=ROUNDS {
            devices::isolate(&wanted);
            if round > 0 {
                host = read_space("")?;
            }
            let (remove, make) = difference(&self.seen(&host)?, &wanted, &self.tag);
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
            let (spaces, others): (Vec<Line>, Vec<Line>) =
                make.into_iter().partition(|l| l.text.starts_with("netns add "));
            Kernel::change(&spaces, errors.as_deref_mut())?;
            for space in spaces.iter().map(|line| line.text.trim_start_matches("netns add ")) {
                // If it is missing, the next round shows that.
                if let Err(e) = self.set_up(space) {
                    tracing::debug!("namespace {space}: {e}");
                }
            }
            for router in &plan.routers {
                match self.filter(router) {
                    Some(reason) => faults.insert(router.id.clone(), reason),
                    None => faults.remove(&router.id),
                };
            }
            Kernel::change(&others, errors)?;
            if left.is_empty() {
                break;
            }
        }
        faults.extend(unsafe_uplinks);
        Ok(self.conclude(plan, faults, &left, &errors))
    }

    /// Goes from the last plan to one with other ports or groups, without a look at the kernel: that would
    /// cost more with each port. False if more has changed, or a command has failed.
    fn change_ports(&mut self, last: &Plan, plan: &Plan) -> bool {
        let [old, new] = changes::narrow(last, plan);
        let is_simple = changes::changed_networks(&old, &new).is_empty() && old.routers == new.routers;
        if !is_simple || new.strange_name().is_some() || !uplinks::unmapped(&new).is_empty() {
            return false;
        }
        let [before, after] = [&old, &new].map(|plan| devices::supported(wanted(plan, &self.tag)));
        let (gone, added) = (&before - &after, &after - &before);
        let is_of_port = |thing: &Thing| match thing {
            // A tap that is made anew loses its subports.
            Thing::Tap { name, .. } => {
                ![&gone, &added].iter().all(|side| side.iter().any(|t| t.host_device() == Some(name)))
            }
            Thing::Vlan { .. }
            | Thing::Neighbour { .. }
            | Thing::Station { .. }
            | Thing::FloodTarget { .. } => true,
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
        let mut groups = lines.chunk_by(|a, b| a.is_bridge == b.is_bridge && a.space == b.space);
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
        self.applied = Applied { faults, undone };
        self.last = self.applied.is_whole().then(|| plan.clone());
        self.applied.clone()
    }

    /// Puts a router's filters in force, if they are not. If they are refused, it forwards nothing, and the
    /// reason is returned.
    fn filter(&mut self, router: &Router) -> Option<String> {
        let (space, text) = (names::router_space(&self.tag, &router.id), nat::nat(&self.tag, router));
        let known = self.filters.get(&space);
        if let Some((_, reason)) = known.filter(|(old, _)| *old == text) {
            return reason.clone();
        }
        // An earlier process may have died between making the namespace and setting it up.
        let ready = if known.is_none() { self.set_up(&space) } else { Ok(()) };
        let load = |text: &str| run("ip", &["netns", "exec", &space, "nft", "-f", "-"], text, false);
        let reason = match ready.and_then(|()| load(&text)) {
            Ok(_) => None,
            Err(Failure::Refused { says, .. }) => Some(faults::of_rules(&says)),
            Err(e) => Some(format!("The host cannot set up the router: {e}")),
        };
        // If not even these load, the cause is not in the router's rules, and they are tried again.
        if reason.is_none() || load(&nat::closed(&self.tag)).is_ok() {
            self.filters.insert(space, (text, reason.clone()));
        }
        reason
    }

    /// The settings of a new namespace.
    fn set_up(&mut self, space: &str) -> Result<(), Failure> {
        self.filters.remove(space);
        let is_router = space.starts_with(&names::router_space(&self.tag, ""));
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
        inside(space, set).map_err(|source| Failure::Program { program: "sysctl", source })
    }

    /// Removes all that is its own.
    ///
    /// # Errors
    /// As [`Kernel::apply`].
    pub fn remove_all(&mut self) -> Result<(), Failure> {
        crate::balancers::sweep(&self.tag, &[])?;
        self.apply(&Plan::default())?.complete()?;
        self.firewall.remove()?;
        (self.last, self.filters) = (None, BTreeMap::new());
        Ok(())
    }
}
