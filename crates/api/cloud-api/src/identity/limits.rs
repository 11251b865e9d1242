//! Unified limits: registered ones are the defaults, and projects may have their own.

use super::common::{ListLinks, Reference, SelfLink};
use crate::{Integer, List, Nullable, Selected, Text, request, response};

/// -1 is no limit.
type Amount = Integer<-1>;
type Description = Text<0, 65_535>;

request! {
    /// `POST /v3/registered_limits`.
    pub struct CreateRegisteredLimits: Open {
        registered_limits: List<NewRegisteredLimit, 1000>,
    }
    /// A new default.
    pub struct NewRegisteredLimit: Closed {
        service_id: Reference,
        region_id: Option<Reference>,
        resource_name: Text<1, 255>,
        default_limit: Amount,
        description: Option<Description>,
    }
    /// `PATCH /v3/registered_limits/{limit_id}`.
    pub struct UpdateRegisteredLimit: Open {
        registered_limit: RegisteredLimitUpdate,
    }
    pub struct RegisteredLimitUpdate: Closed {
        service_id: Option<Reference>,
        region_id: Nullable<Reference>,
        resource_name: Option<Text<1, 255>>,
        default_limit: Option<Amount>,
        description: Nullable<Description>,
    }
    /// `POST /v3/limits`.
    pub struct CreateLimits: Open {
        limits: List<NewLimit, 1000>,
    }
    /// A new limit, of a project or of a domain.
    pub struct NewLimit: Closed {
        project_id: Option<Reference>,
        domain_id: Option<Reference>,
        service_id: Reference,
        region_id: Option<Reference>,
        resource_name: Text<1, 255>,
        resource_limit: Amount,
        description: Option<Description>,
    }
    /// `PATCH /v3/limits/{limit_id}`.
    pub struct UpdateLimit: Open {
        limit: LimitUpdate,
    }
    pub struct LimitUpdate: Closed {
        resource_limit: Option<Amount>,
        description: Nullable<Description>,
    }
}

response! {
    /// A default.
    pub struct RegisteredLimitView {
        id: String,
        service_id: String,
        region_id: Option<String>,
        resource_name: String,
        default_limit: i64,
        description: Option<String>,
        links: SelfLink,
    }
    pub struct RegisteredLimitResponse {
        registered_limit: RegisteredLimitView,
    }
    /// A list of them.
    pub struct RegisteredLimits {
        registered_limits: Vec<Selected<RegisteredLimitView>>,
        links: ListLinks,
    }
    /// Those that were created.
    pub struct CreatedRegisteredLimits {
        registered_limits: Vec<RegisteredLimitView>,
    }
    /// The limit of a project or of a domain.
    pub struct LimitView {
        id: String,
        project_id: Option<String>,
        domain_id: Option<String>,
        service_id: String,
        region_id: Option<String>,
        resource_name: String,
        resource_limit: i64,
        description: Option<String>,
        links: SelfLink,
    }
    pub struct LimitResponse {
        limit: LimitView,
    }
    /// A list of them.
    pub struct Limits {
        limits: Vec<Selected<LimitView>>,
        links: ListLinks,
    }
    /// Those that were created.
    pub struct CreatedLimits {
        limits: Vec<LimitView>,
    }
    /// `GET /v3/limits/model`.
    pub struct ModelResponse {
        model: Model,
    }
    /// How the limits of projects in a tree relate.
    pub struct Model {
        name: String,
        description: String,
    }
}
