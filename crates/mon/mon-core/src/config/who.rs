//! [`Who`]: for whom a value is, as keys and `config set` name it.

/// Who a value is for: `section` is `global`, a type or `type.id`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Who {
    /// `global`, `osd`, `osd.1`, `client.glance`.
    pub section: String,
    /// `host:x`, `class:ssd`, or empty.
    pub mask: String,
}

impl Who {
    /// Parses `config set`'s `who`.
    pub fn parse(text: &str) -> Option<Who> {
        let mut parts = text.split('/');
        let first = parts.next()?;
        let mut who = Who { section: String::new(), mask: String::new() };
        let mut masks: Vec<&str> = Vec::new();
        if first.contains(':') {
            who.section = "global".into();
            masks.push(first);
        } else {
            let kind = first.split_once('.').map_or(first, |(k, _)| k);
            if first != "global" && !matches!(kind, "mon" | "mgr" | "osd" | "mds" | "client") {
                return None;
            }
            if first.ends_with('.') {
                return None;
            }
            who.section = first.to_owned();
        }

        masks.extend(parts);
        for m in &masks {
            match m.split_once(':') {
                Some(("host" | "class", v)) if !v.is_empty() => {}
                Some((_, v)) if !v.is_empty() => {}
                _ => return None,
            }
        }

        // Stock names the location before the class.
        masks.sort_by_key(|m| m.starts_with("class:"));
        who.mask = masks.join("/");
        Some(who)
    }

    /// The key of an option under this.
    pub fn key(&self, option: &str) -> String {
        if self.mask.is_empty() {
            format!("{}/{option}", self.section)
        } else {
            format!("{}/{}/{option}", self.section, self.mask)
        }
    }

    /// Splits a key. Masks are what has a colon; the rest is the option, which may have slashes
    /// (`mgr/balancer/mode`).
    pub fn split(key: &str) -> (Who, String) {
        let mut parts: Vec<&str> = key.split('/').collect();
        let section = if parts.len() > 1 { parts.remove(0).to_owned() } else { "global".to_owned() };
        let masks = parts.iter().take(parts.len().saturating_sub(1)).take_while(|p| p.contains(':')).count();
        let option = parts.split_off(masks).join("/");
        (Who { section, mask: parts.join("/") }, option)
    }

    /// 0 for global, 1 for a type, 2 for an id.
    pub fn depth(&self) -> usize {
        if self.section == "global" { 0 } else { 1 + self.section.matches('.').count().min(1) }
    }

    pub(crate) fn is_for(&self, entity: &str) -> bool {
        let kind = entity.split_once('.').map_or(entity, |(k, _)| k);
        // `client.foo` is for `client.foo.bar` too.
        let below =
            entity.strip_prefix(self.section.as_str()).is_some_and(|r| r.is_empty() || r.starts_with('.'));
        self.section == "global" || self.section == kind || below
    }
}
