//! Projects and domains.

use super::attributes::{self, IdText, attributes};
use super::common::{Description, Extra, ListLinks, SelfLink};
use crate::object::Object;
use crate::{IdOf, Ignored, Invalid, Json, List, Minor, Omit, Parse, Selected, Text, Wire, response};
use serde_json::json;

/// The most tags that a project has.
pub const TAGS_MAX: usize = 80;

attributes! {
    /// `POST /v3/projects`, `PATCH /v3/projects/{project_id}`.
    pub struct ProjectRequest in "project" {
        name: Text<1, 64>,
        domain_id: IdText<Domain>,
        parent_id: IdText<Project>,
        is_domain: bool,
        enabled: bool,
        description: Description,
        tags: List<Json, TAGS_MAX>,
        options: Object,
        id: Ignored,
        links: Ignored,
        stored_extra: Ignored as "extra",
    }
}

/// `POST /v3/domains`, `PATCH /v3/domains/{domain_id}`: a project's fields under the key `domain`.
pub struct DomainRequest(pub ProjectRequest);

impl Wire for DomainRequest {
    type Value = DomainRequest;

    fn schema(minor: Minor) -> Json {
        let mut schema = ProjectRequest::schema(minor);
        schema["properties"] = json!({"domain": schema["properties"]["project"]});
        schema
    }
}

impl Parse for DomainRequest {
    fn parse(json: &Json, minor: Minor) -> Result<DomainRequest, Invalid> {
        let fields = attributes::unwrap(json, "domain")?;
        ProjectRequest::parse(&json!({"project": fields}), minor).map(DomainRequest)
    }
}

response! {
    pub struct Project: Decode {
        extra: Extra,
        id: IdOf<Project>,
        name: String,
        /// Null for a domain.
        domain_id: Option<IdOf<Domain>>,
        description: String,
        enabled: bool,
        parent_id: Option<IdOf<Project>>,
        is_domain: bool,
        tags: Vec<String>,
        options: Object,
        /// A list with `?parents_as_list`, and nested ids with `?parents_as_ids`.
        parents: Omit<Json>,
        /// The same with `?subtree_as_list` and `?subtree_as_ids`.
        subtree: Omit<Json>,
        /// The response to an update repeats the extra attributes here.
        stored_extra: Omit<Json> as "extra",
        /// A project within another has none.
        links: Omit<SelfLink>,
    }
    pub struct ProjectResponse {
        project: Project,
    }
    pub struct Projects {
        projects: Vec<Selected<Project>>,
        links: ListLinks,
    }

    pub struct Domain: Decode {
        extra: Extra,
        id: IdOf<Domain>,
        name: String,
        description: String,
        enabled: bool,
        tags: Vec<String>,
        options: Object,
        links: SelfLink,
    }
    pub struct DomainResponse {
        domain: Domain,
    }
    pub struct Domains {
        domains: Vec<Selected<Domain>>,
        links: ListLinks,
    }
    /// A domain within another response.
    pub struct NamedDomain: Decode {
        id: IdOf<Domain>,
        name: Option<String>,
    }
}
