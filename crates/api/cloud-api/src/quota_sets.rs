//! What the quotas of the compute and volume services share. A limit of -1 is none.

use crate::{Entries, Flatten, Omit, response};

response! {
    pub struct QuotaSetResponse {
        quota_set: QuotaSet,
    }

    pub struct QuotaClassResponse {
        quota_class_set: QuotaSet,
    }

    /// Limits by their names. The response to a change lacks the id.
    pub struct QuotaSet {
        id: Omit<String>,
        limits: Flatten<Entries<i64>>,
    }

    /// `GET /os-quota-sets/{project_id}` with `/detail` at compute, and with `?usage=true` at volume.
    pub struct QuotaUsageResponse {
        quota_set: QuotaUsage,
    }

    pub struct QuotaUsage {
        id: String,
        quotas: Flatten<Entries<QuotaUse>>,
    }

    /// A limit with its use. Nothing is ever reserved.
    pub struct QuotaUse: Decode {
        limit: i64,
        in_use: i64,
        reserved: i64,
    }
}
