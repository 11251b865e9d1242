//! [`Kernel`]: makes the kernel equal to a plan.

use crate::devices;
use crate::firewall::Firewall;
use crate::program::{Failure, run};
use crate::space::inside;
use hostnet_core::seen::{self, Space};
use hostnet_core::things::{Line, Thing, difference, wanted};
use hostnet_core::{Plan, names, nat};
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
    /// The routers' filters that are in force, by their namespaces.
    filters: BTreeMap<String, String>,
    /// The plan that the kernel was equal to last.
    last: Option<Plan>,
}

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
        Ok(Kernel { tag: tag.to_owned(), firewall: Firewall::new(tag), filters: BTreeMap::new(), last: None })
    }
    /// From now on, guests' filters that another program removes come back, and guests are closed meanwhile.
    ///
    /// # Errors
    /// When the kernel's notices cannot be had, or `nft` does not run.
    pub fn watched(mut self) -> Result<Kernel, Failure> {
        self.firewall.watch()?;
        Ok(self)
    }
    /// Its tag.
    pub fn tag(&self) -> &str {
        &self.tag
    }

    fn seen(&self) -> Result<BTreeSet<Thing>, Failure> {
        let host = read_space("")?;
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
        Ok(seen::things(&self.tag, &host, &stations, &spaces))
    }

    /// Runs lines, those of one program and namespace together.
    fn change(lines: &[Line]) -> Result<(), Failure> {
        for group in lines.chunk_by(|a, b| a.is_bridge == b.is_bridge && a.space == b.space) {
            let text: String = group.iter().map(|l| format!("{}\n", l.text)).collect();
            let (program, space) =
                (if group[0].is_bridge { "bridge" } else { "ip" }, group[0].space.as_str());
            let args: &[&str] = match space {
                "" => &["-force", "-batch", "-"],
                space => &["-n", space, "-force", "-batch", "-"],
            };
            run(program, args, &text, true)?;
        }
        Ok(())
    }

    /// Makes the kernel equal to this plan. It can be repeated at any time, and blocks while it works.
    ///
    /// # Errors
    /// When something of the plan is not there in the end. All the rest is done.
    pub fn apply(&mut self, plan: &Plan) -> Result<(), Failure> {
        if self.last.as_ref() == Some(plan) {
            return Ok(());
        }
        if let Some(name) = plan.strange_name() {
            return Err(Failure::Name(name));
        }
        let wanted = devices::supported(wanted(plan, &self.tag));
        self.last = None;
        let mut left = Vec::new();
        for round in 0..ROUNDS {
            devices::isolate(&wanted);
            let (remove, make) = difference(&self.seen()?, &wanted, &self.tag);
            // Devices go before their filters do, and come when these are there.
            Kernel::change(&remove)?;
            if round == 0 {
                self.firewall.apply(plan)?;
            }
            if remove.is_empty() && make.is_empty() {
                left.clear();
                break;
            }
            let (spaces, others): (Vec<Line>, Vec<Line>) =
                make.into_iter().partition(|l| l.text.starts_with("netns add "));
            Kernel::change(&spaces)?;
            for line in &spaces {
                self.set_up(line.text.trim_start_matches("netns add "))?;
            }
            Kernel::change(&others)?;
            left = others;
        }
        self.filters.retain(|space, _| wanted.contains(&Thing::Space(space.clone())));
        for router in &plan.routers {
            let space = names::router_space(&self.tag, &router.id);
            // An earlier process may have died between making the namespace and setting it up.
            if !self.filters.contains_key(&space) {
                self.set_up(&space)?;
            }
            self.filter(&space, &nat::nat(&self.tag, router))?;
        }
        if !left.is_empty() {
            let (remove, make) = difference(&self.seen()?, &wanted, &self.tag);
            if let Some(line) = remove.iter().chain(&make).next() {
                return Err(Failure::Undone(line.to_string()));
            }
        }
        self.last = Some(plan.clone());
        Ok(())
    }

    /// Puts a router's filters in force, if they are not.
    fn filter(&mut self, space: &str, text: &str) -> Result<(), Failure> {
        if self.filters.get(space).is_some_and(|old| old == text) {
            return Ok(());
        }
        run("ip", &["netns", "exec", space, "nft", "-f", "-"], text, false)?;
        self.filters.insert(space.to_owned(), text.to_owned());
        Ok(())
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
        self.apply(&Plan::default())?;
        self.firewall.remove()?;
        (self.last, self.filters) = (None, BTreeMap::new());
        Ok(())
    }
}
