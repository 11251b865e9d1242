//! Access control lists: canned ones, those in headers, and those in XML.

use crate::error::{Code, Error, Result};
use crate::request::Request;
use crate::xml::{Element, Xml};
use s3_store::registry::key;
use s3_store::{Grant, Owner, Store};

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";
const AUTHENTICATED: &str = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers";
const FULL_CONTROL: &str = "FULL_CONTROL";
const PERMISSIONS: [&str; 5] = ["READ", "WRITE", "READ_ACP", "WRITE_ACP", FULL_CONTROL];
const GRANTS_MAX: usize = 100;
/// The owner of what an anonymous client has written, as RADOS Gateway names it.
const ANONYMOUS: &str = "anonymous";

/// `None` is private.
pub type Acl = Option<Vec<Grant>>;

pub fn allows(acl: &Acl, user: Option<&str>, permission: &str, ignores_public: bool) -> bool {
    let is_for_user = |grant: &Grant| match grant.name {
        Some(_) => user == Some(&grant.grantee),
        None => !ignores_public && (grant.grantee == ALL_USERS || user.is_some()),
    };
    acl.iter()
        .flatten()
        .any(|grant| is_for_user(grant) && [permission, FULL_CONTROL].contains(&grant.permission.as_str()))
}

pub fn is_public(acl: &Acl) -> bool {
    acl.iter().flatten().any(|grant| grant.name.is_none())
}

fn to_user(owner: &Owner, permission: &str) -> Grant {
    Grant { grantee: owner.id.clone(), name: Some(owner.name.clone()), permission: permission.to_owned() }
}

fn to_group(uri: &str, permission: &str) -> Grant {
    Grant { grantee: uri.to_owned(), name: None, permission: permission.to_owned() }
}

fn canned(name: &str, owner: &Owner, bucket_owner: &Owner) -> Result<Acl> {
    let others = match name {
        "private" => return Ok(None),
        "bucket-owner-read" | "bucket-owner-full-control" if owner.id == bucket_owner.id => return Ok(None),
        "public-read" => vec![to_group(ALL_USERS, "READ")],
        "public-read-write" => vec![to_group(ALL_USERS, "READ"), to_group(ALL_USERS, "WRITE")],
        "authenticated-read" => vec![to_group(AUTHENTICATED, "READ")],
        "bucket-owner-read" => vec![to_user(bucket_owner, "READ")],
        "bucket-owner-full-control" => vec![to_user(bucket_owner, FULL_CONTROL)],
        other => return Err(Error::invalid(format!("The canned ACL {other:?} is not known."))),
    };
    Ok(Some([others, vec![to_user(owner, FULL_CONTROL)]].concat()))
}

/// The canned ACL that a new object's grants amount to, if they give nothing to others than the two owners.
pub fn canned_name(acl: &Acl, owner: &str, bucket_owner: &str) -> Option<&'static str> {
    let grants = || acl.iter().flatten();
    if grants().any(|grant| grant.grantee != owner && grant.grantee != bucket_owner) {
        return None;
    }

    let is_handed_over = owner == bucket_owner
        || grants().any(|grant| grant.grantee == bucket_owner && grant.permission == FULL_CONTROL);
    if is_handed_over { Some("bucket-owner-full-control") } else { acl.is_none().then_some("private") }
}

/// Each as the kind of grantee, its name, and the permission.
async fn resolve(store: &Store, named: Vec<(&str, &str, &str)>) -> Result<Acl> {
    if named.len() > GRANTS_MAX {
        return Err(Error::new(Code::MalformedACLError, format!("An ACL may have {GRANTS_MAX} grants.")));
    }

    let mut grants = Vec::new();
    for (kind, name, permission) in named {
        let id = match kind.to_ascii_lowercase().as_str() {
            _ if !PERMISSIONS.contains(&permission) => {
                return Err(Error::new(Code::MalformedACLError, format!("{permission:?} is no permission.")));
            }
            "uri" if [ALL_USERS, AUTHENTICATED].contains(&name) => {
                grants.push(to_group(name, permission));
                continue;
            }
            "id" => name.to_owned(),
            "emailaddress" => {
                let unknown = || {
                    Error::new(
                        Code::UnresolvableGrantByEmailAddress,
                        format!("No user has the address {name}."),
                    )
                };
                store.registry.get::<String>(&key::email(name)).await?.ok_or_else(unknown)?.to_string()
            }
            _ => return Err(Error::invalid(format!("The grantee {name:?} is not known."))),
        };

        let name = match store.user(&id).await {
            Err(s3_store::Error::NoSuchUser) => {
                return Err(Error::invalid(format!("The user {id:?} does not exist.")));
            }
            user => user?.display_name.clone(),
        };
        grants.push(to_user(&Owner { id, name }, permission));
    }

    // Groups first, as RADOS Gateway lists them.
    grants.sort_by_key(|grant| grant.name.is_some());
    Ok(Some(grants))
}

pub fn has_grant_headers(request: &Request) -> bool {
    request.headers.iter().any(|(name, _)| name.starts_with("x-amz-grant-"))
}

/// The ACL that a request's headers name, if they name one.
pub async fn from_headers(
    store: &Store,
    request: &Request,
    owner: &Owner,
    bucket_owner: &Owner,
) -> Result<Option<Acl>> {
    match (request.header("x-amz-acl").filter(|name| !name.is_empty()), has_grant_headers(request)) {
        (None, false) => return Ok(None),
        (Some(name), false) => return canned(name, owner, bucket_owner).map(Some),
        (Some(_), true) => return Err(Error::bad_request("A request has a canned ACL or grants, not both.")),
        (None, true) => {}
    }

    let mut named = Vec::new();
    for permission in PERMISSIONS {
        let list =
            request.header(&format!("x-amz-grant-{}", permission.to_ascii_lowercase().replace('_', "-")));
        for grantee in list.into_iter().flat_map(|list| list.split(',')) {
            let (kind, name) = grantee.split_once('=').unwrap_or(("", grantee));
            named.push((kind.trim(), name.trim().trim_matches('"'), permission));
        }
    }

    Box::pin(resolve(store, named)).await.map(Some)
}

pub async fn from_xml(store: &Store, policy: &Element, owner: &Owner) -> Result<Acl> {
    if policy.child("Owner").and_then(|named| named.trimmed_text("ID")).is_some_and(|id| id != id_of(owner)) {
        return Err(Error::denied("An ACL cannot name another owner."));
    }

    let mut named = Vec::new();
    for grant in policy.all("AccessControlList").flat_map(|list| list.all("Grant")) {
        let grantee = grant.need("Grantee")?;
        let name = ["ID", "EmailAddress", "URI"]
            .into_iter()
            .find_map(|kind| Some((kind, grantee.trimmed_text(kind)?)));
        let (kind, name) = name.ok_or_else(|| Error::malformed("Grantee lacks ID, EmailAddress or URI."))?;
        named.push((kind, name, grant.need("Permission")?.text.trim()));
    }

    resolve(store, named).await
}

fn id_of(owner: &Owner) -> &str {
    if owner.id.is_empty() { ANONYMOUS } else { &owner.id }
}

pub fn write_owner<'a>(xml: &'a mut Xml, owner: &Owner) -> &'a mut Xml {
    xml.put("ID", id_of(owner)).put("DisplayName", &owner.name)
}

pub fn to_xml(owner: &Owner, acl: &Acl) -> Xml {
    let mut xml = Xml::new("AccessControlPolicy");
    let private = vec![to_user(owner, FULL_CONTROL)];
    xml.nest("Owner", |xml| write_owner(xml, owner)).nest("AccessControlList", |xml| {
        xml.list("Grant", acl.as_ref().unwrap_or(&private), |xml, grant| {
            let kind = if grant.name.is_some() { "CanonicalUser" } else { "Group" };
            let start =
                format!(r#"Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="{kind}""#);
            xml.nest(&start, |xml| match &grant.name {
                Some(name) => write_owner(xml, &Owner { id: grant.grantee.clone(), name: name.clone() }),
                None => xml.put("URI", &grant.grantee),
            })
            .put("Permission", &grant.permission)
        })
    });
    xml
}
