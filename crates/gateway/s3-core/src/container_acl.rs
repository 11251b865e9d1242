//! Swift's `X-Container-Read` and `X-Container-Write`. Unlike S3's ACLs, they cover all of a container's
//! objects.

use crate::error::{Error, Result};
use s3_store::records::{Bucket, ENFORCED};

const BYTES_MAX: usize = 8 << 10;

enum Entry<'a> {
    /// `.r:HOST` lets anybody read who comes from a page there, and `.r:-HOST` takes that back.
    Referrer { host: &'a str, allows: bool },
    /// `.rlistings`: those may list, too.
    Listings,
    /// `PROJECT:USER`, of which each is an id or `*`.
    Member { project: &'a str, user: &'a str },
}

impl<'a> Entry<'a> {
    fn parse(text: &'a str) -> Option<Entry<'a>> {
        if text == ".rlistings" {
            return Some(Entry::Listings);
        }

        let (kind, value) = text.split_once(':')?;
        match (kind.trim(), value.trim()) {
            ("", _) | (_, "" | "-") => None,
            (".r" | ".ref" | ".referer" | ".referrer", host) => {
                Some(Entry::Referrer { host: host.trim_start_matches('-'), allows: !host.starts_with('-') })
            }
            (project, user) => (!project.starts_with('.')).then_some(Entry::Member { project, user }),
        }
    }

    fn is_public(&self) -> bool {
        matches!(self, Entry::Referrer { allows: true, .. } | Entry::Member { project: "*", user: "*" })
    }
}

fn split(acl: &str) -> impl Iterator<Item = &str> {
    acl.split(',').map(str::trim).filter(|text| !text.is_empty())
}

/// The value of one of the two headers, as it is stored.
pub fn normalize(header: &str, acl: &str) -> Result<String> {
    if acl.len() > BYTES_MAX {
        return Err(Error::invalid(format!("{header} may have {BYTES_MAX} bytes.")));
    }

    let is_for_reading = header.ends_with("read");
    for text in split(acl) {
        match Entry::parse(text) {
            Some(Entry::Member { .. }) => {}
            Some(_) if is_for_reading => {}
            _ => {
                let more = if is_for_reading { ", .r:HOST and .rlistings" } else { "" };
                return Err(Error::invalid(format!(
                    "{header} takes PROJECT_ID:USER_ID{more}, not {text:?}."
                )));
            }
        }
    }
    Ok(Vec::from_iter(split(acl)).join(","))
}

pub fn is_public(acl: &str) -> bool {
    split(acl).filter_map(Entry::parse).any(|entry| entry.is_public())
}

fn is_referred_by(pattern: &str, referer: Option<&str>) -> bool {
    let authority = referer.and_then(|url| url.split_once("://")).map_or("", |(_, rest)| rest);
    let host = authority.split(['/', ':', '?']).next().unwrap_or_default().to_ascii_lowercase();

    let name = pattern.trim_start_matches('*').to_ascii_lowercase();
    pattern == "*" || (!host.is_empty() && host == name) || (name.starts_with('.') && host.ends_with(&name))
}

/// Whether a container's ACLs allow an action of S3's policies. `member` has the ids of a project and a user.
pub fn allows(bucket: &Bucket, member: Option<(&str, &str)>, referer: Option<&str>, action: &str) -> bool {
    let acl = match action {
        _ if bucket.ownership.as_deref() == Some(ENFORCED) => return false,
        "GetObject" | "ListBucket" => &bucket.container.read_acl,
        "PutObject" | "DeleteObject" => &bucket.container.write_acl,
        _ => return false,
    };
    let ignores_public = bucket.public_access.as_ref().is_some_and(|block| block.ignores_acls);

    let mut is_referred = false;
    let mut has_listings = false;
    for entry in split(acl).filter_map(Entry::parse).filter(|entry| !(ignores_public && entry.is_public())) {
        match entry {
            Entry::Listings => has_listings = true,
            Entry::Referrer { host, allows } if is_referred_by(host, referer) => is_referred = allows,
            Entry::Referrer { .. } => {}
            Entry::Member { project, user } => {
                if member.is_some_and(|ids| ["*", ids.0].contains(&project) && ["*", ids.1].contains(&user)) {
                    return true;
                }
            }
        }
    }
    is_referred && (action == "GetObject" || has_listings)
}
