//! Quotas. Their keys are the names of resources, and -1 is no limit.

use super::envelope::resources;
use crate::{Flag, Flatten, Ignored, Integer, MapOf, Omit, Rest, Text, request, response};
use std::collections::BTreeMap;

request! {
    /// `PUT /v2.0/quotas/{project_id}`.
    pub struct UpdateQuota: Open {
        quota: Option<QuotaSettings>,
    }

    /// As in Zed, a limit may be below the usage unless `check_limit` is set. `force` asks for just that.
    pub struct QuotaSettings: Open {
        force: Option<Flag>,
        check_limit: Option<Flag>,
        project_id: Ignored,
        tenant_id: Ignored,
        limits: Rest<MapOf<Text<0, 255>, Integer<-1>, 64>>,
    }
}

response! {
    /// A project's limits. Only a list names the project.
    pub struct Quota {
        limits: Flatten<BTreeMap<String, i64>>,
        project_id: Omit<String>,
        tenant_id: Omit<String>,
    }

    /// `GET /v2.0/quotas/{project_id}/details`.
    pub struct QuotaDetails {
        quota: BTreeMap<String, Usage>,
    }

    /// The use of one resource.
    pub struct Usage: Decode {
        limit: i64,
        used: i64,
        reserved: i64,
    }
}

resources! { Quota = "quota", "quotas"; }
