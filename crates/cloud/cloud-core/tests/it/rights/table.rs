//! The two tables of the walk. `routes.txt` and `zed.txt` each describe their form.

use super::callers::Caller;
use cloud_core::fuzz::Scene;
use cloud_core::service::on_shared_port;
use cloud_state::Service;
use cloud_state::service::Entry;
use http_core::{Found, Method, Route, find};
use std::collections::BTreeMap;

/// The lines of a file that say something.
pub fn content(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// What a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Record {
    None,
    Own,
    User,
    Shared,
    Guest,
    Public,
}

impl Record {
    fn parse(name: &str) -> Option<Record> {
        Some(match name {
            "none" => Record::None,
            "own" => Record::Own,
            "user" => Record::User,
            "shared" => Record::Shared,
            "guest" => Record::Guest,
            "public" => Record::Public,
            _ => return None,
        })
    }

    /// That of a request whose line names none. Both projects have a resource of each name of the first.
    pub fn of(scene: &Scene, request: &str) -> Record {
        let request = request.replace("/volume/v3/$project/", "/");
        let mut names =
            request.split('$').skip(1).filter_map(|rest| rest.split(['/', '"', '?', '&', ' ']).next());
        if names.any(|name| scene.names.contains_key(&format!("^{name}"))) {
            Record::Own
        } else {
            Record::None
        }
    }
}

/// A line of `routes.txt`.
#[derive(Debug)]
pub struct Line {
    /// Its service's prefix, without the slash.
    pub service: &'static str,
    pub method: &'static str,
    pub path: &'static str,
    pub policy: &'static str,
    pub record: Option<Record>,
    pub text: Option<&'static str>,
}

impl Line {
    pub fn is_of(&self, service: &Service, route: &Route<Entry>) -> bool {
        // Load balancers have each route under two versions.
        let is_path = route.path == self.path || route.path.replacen("/v2.0/", "/v2/", 1) == self.path;
        service.prefix[1..] == *self.service && route.method.name() == self.method && is_path
    }

    /// Its request with the scene's ids, and without arguments.
    pub fn bare_request(&self, scene: &Scene) -> String {
        let mut path = vec![format!("/{}", self.service)];
        for part in self.path.split('/').skip(1) {
            let of_collection = format!("${}", path[path.len() - 1]);
            let id = match part {
                "{project_id}" | "{target_id}" => "$project",
                "{user_id}" => "$user",
                "{domain_id}" => "default",
                "{region_id}" => "RegionOne",
                "{role_id}" => "$role-member",
                "{implied_id}" => "$role-reader",
                "{trust_id}" => "$trusts-of-user",
                "{group_id}" if self.service == "identity" => "$user-group",
                "{limit_id}" if of_collection == "$limits" => "$project-limit",
                "{kind}" => "networks",
                _ if !part.starts_with('{') => part,
                _ if scene.names.contains_key(&of_collection) => &of_collection,
                _ => "k",
            };
            path.push(id.to_owned());
        }

        let action = self.text.map(|text| format!(" {{{}:{{}}}}", text.trim_start_matches('{')));
        format!("{} {}{}", self.method, path.join("/"), action.unwrap_or_default())
    }

    /// The policy's name in `zed.txt`.
    fn full_policy(&self) -> String {
        match self.policy.starts_with('*') || self.policy.contains('/') {
            true => self.policy.to_owned(),
            false => format!("{}/{}", self.service, self.policy),
        }
    }
}

pub fn lines() -> Vec<Line> {
    let mut service = "";
    let mut all = Vec::new();
    for line in content(include_str!("routes.txt")) {
        if line.starts_with('[') {
            service = line.trim_matches(['[', ']']);
            continue;
        }

        let (line, text) = line.split_once(" if ").map_or((line, None), |(line, text)| (line, Some(text)));
        let words: Vec<&str> = line.split(' ').collect();
        let record = words.get(3).map(|name| Record::parse(name).expect(line));
        all.push(Line { service, method: words[0], path: words[1], policy: words[2], record, text });
    }
    all
}

/// The line that a request of the scene takes.
pub fn line_of<'l>(lines: &'l [Line], request: &str) -> Option<&'l Line> {
    let mut words = request.split(' ');
    let method = Method::parse(words.next()?.split('@').next()?)?;
    let path = words.next()?.split('?').next()?;

    let service = on_shared_port().find(|service| path.starts_with(service.prefix))?;
    let Found::Route(route, _) = find(service.routes, method, &path[service.prefix.len()..]) else {
        return None;
    };
    lines
        .iter()
        .find(|line| line.is_of(service, route) && line.text.is_none_or(|text| request.contains(text)))
}

/// `zed.txt`.
pub struct Verdicts {
    callers: Vec<&'static str>,
    /// A sign for each caller.
    signs: BTreeMap<(&'static str, Record), &'static str>,
}

impl Verdicts {
    pub fn load() -> Verdicts {
        let mut callers = Vec::new();
        let mut signs = BTreeMap::new();
        let mut block = BTreeMap::new();
        for line in content(include_str!("zed.txt")) {
            let words: Vec<&str> = line.split_whitespace().collect();
            match Record::parse(words[0]) {
                Some(record) => drop(block.insert(record, words[1])),
                None if words[0] == "callers" => callers.extend(&words[1..]),
                None => {
                    for policy in words {
                        signs.extend(block.iter().map(|(record, signs)| ((policy, *record), *signs)));
                    }
                }
            }
        }

        Verdicts { callers, signs }
    }

    fn signs(&self, line: &Line, record: Record) -> Option<&'static str> {
        self.signs.get(&(&line.full_policy(), record)).copied()
    }

    pub fn has(&self, line: &Line) -> bool {
        self.signs(line, Record::None).is_some()
    }

    pub fn allows(&self, line: &Line, record: Record, caller: &Caller) -> bool {
        let name = caller.confined_to.unwrap_or(caller.name);
        let column = self.callers.iter().position(|other| *other == name).expect(name);
        self.signs(line, record).expect(line.policy).as_bytes()[column] == b'+'
    }
}
