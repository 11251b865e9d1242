//! Routes: patterns of paths (`/v3/users/{user_id}`), each with a method and whatever a service hangs on it.

use crate::request::{Method, decoded};

/// One line of a service's table.
#[derive(Clone, Copy, Debug)]
pub struct Route<T> {
    pub method: Method,
    /// The path; `{name}` stands for one part of it.
    pub path: &'static str,
    /// For the service.
    pub entry: T,
}

/// The parts of a path that a pattern names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Params(Vec<(&'static str, String)>);

impl Params {
    /// A part by its name; empty when the pattern has none.
    pub fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(n, _)| *n == name).map_or("", |(_, v)| v)
    }
}

/// The result of [`find`].
#[derive(Debug)]
pub enum Found<'a, T> {
    /// The route, and the named parts of the path.
    Route(&'a Route<T>, Params),
    /// The path is there, for these methods.
    OtherMethod(Vec<Method>),
    /// No such path.
    Nothing,
}

fn parts(path: &str) -> impl Iterator<Item = &str> {
    path.trim_matches('/').split('/')
}

fn matches(pattern: &'static str, path: &str) -> Option<Params> {
    let mut pattern_parts = parts(pattern);
    let mut there = parts(path);
    let mut params = Params::default();
    loop {
        match (pattern_parts.next(), there.next()) {
            (None, None) => return Some(params),
            (Some(w), Some(t)) => match w.strip_prefix('{').and_then(|w| w.strip_suffix('}')) {
                Some(name) if !t.is_empty() => params.0.push((name, decoded(t))),
                None if w == t => {}
                _ => return None,
            },
            _ => return None,
        }
    }
}

/// The first route that fits; slashes at the ends do not count. `HEAD` takes a route of `GET`.
pub fn find<'a, T>(routes: &'a [Route<T>], method: Method, path: &str) -> Found<'a, T> {
    let method = if method == Method::Head { Method::Get } else { method };
    let mut other_methods = Vec::new();
    for r in routes {
        if r.method != method && other_methods.contains(&r.method) {
            continue;
        }
        match matches(r.path, path) {
            Some(params) if r.method == method => return Found::Route(r, params),
            Some(_) => other_methods.push(r.method),
            None => {}
        }
    }

    if other_methods.is_empty() { Found::Nothing } else { Found::OtherMethod(other_methods) }
}

/// Whether a path fits to an access rule's: `*` and `{name}` are one part of it, `**` is any number of them.
pub fn path_fits(pattern: &str, path: &str) -> bool {
    fn fits(pattern: &[&str], path: &[&str]) -> bool {
        match (pattern.split_first(), path.split_first()) {
            (None, None) => true,
            // (One `**` is enough: what follows it is at the end of the path.)
            (Some((&"**", rest)), _) => {
                path.len() >= rest.len() && fits(rest, &path[path.len() - rest.len()..])
            }
            (Some((p, pattern)), Some((s, path))) => {
                let is_any = *p == "*" || p.starts_with('{') && p.ends_with('}');
                (p == s || is_any && !s.is_empty()) && fits(pattern, path)
            }
            _ => false,
        }
    }

    fits(&Vec::from_iter(parts(pattern)), &Vec::from_iter(parts(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES: &[Route<u32>] = &[
        Route { method: Method::Get, path: "/v3/users", entry: 1 },
        Route { method: Method::Post, path: "/v3/users", entry: 2 },
        Route { method: Method::Get, path: "/v3/users/me", entry: 3 },
        Route { method: Method::Get, path: "/v3/users/{user_id}/groups/{group_id}", entry: 4 },
        Route { method: Method::Get, path: "/v3/users/{user_id}", entry: 5 },
    ];

    fn entry(method: Method, path: &str) -> Option<u32> {
        match find(ROUTES, method, path) {
            Found::Route(r, _) => Some(r.entry),
            _ => None,
        }
    }

    #[test]
    fn the_first_pattern_that_fits_is_taken() {
        assert_eq!(entry(Method::Get, "/v3/users/"), Some(1));
        assert_eq!(entry(Method::Head, "/v3/users"), Some(1));
        assert_eq!(entry(Method::Get, "/v3/users/me"), Some(3));
        assert_eq!(entry(Method::Get, "/v3/users/x"), Some(5));

        for no in ["/v3", "/v3/users//groups/1", "/v3/users/a/b", "/v3/users/a/groups/b/c", "/"] {
            assert_eq!(entry(Method::Get, no), None, "{no}");
        }
    }

    #[test]
    fn named_parts_are_decoded_and_another_method_is_told() {
        let Found::Route(_, p) = find(ROUTES, Method::Get, "/v3/users/a%2Fb/groups/%C3%BC") else { panic!() };
        assert_eq!((p.get("user_id"), p.get("group_id"), p.get("x")), ("a/b", "ü", ""));
        let Found::OtherMethod(others) = find(ROUTES, Method::Delete, "/v3/users") else { panic!() };
        assert_eq!(others, [Method::Get, Method::Post]);
    }

    #[test]
    fn an_access_rule_names_paths_as_stocks_do() {
        for (pattern, path, fits) in [
            ("/v2.1/servers/*/ips", "/v2.1/servers/1/ips", true),
            ("/v2.1/servers/{id}/ips", "/v2.1/servers/1/ips/", true),
            ("/v2.1/servers/*/ips", "/v2.1/servers/1/2/ips", false),
            ("/v2.1/servers/*", "/v2.1/servers", false),
            ("/v3/**", "/v3/a/b/c", true),
            ("/v3/**", "/v2/a", false),
            ("**", "/", true),
            ("/v3/**/x", "/v3/a/b/x", true),
            ("/v3/**/x", "/v3/a/b/y", false),
        ] {
            assert_eq!(path_fits(pattern, path), fits, "{pattern} {path}");
        }
    }
}
