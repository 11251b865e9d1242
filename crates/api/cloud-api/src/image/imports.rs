//! Imports of files, the tasks that show them, and a project's usage.

use crate::{Defaulted, List, Omit, SecondsTimestamp, Text, choice, request, response};
use std::collections::BTreeMap;

choice! {
    /// Where an imported file comes from.
    pub enum ImportMethod { Staged = "glance-direct", Download = "web-download", }
    /// How far an import is.
    pub enum TaskStatus { Processing = "processing", Success = "success", Failure = "failure", }
}

request! {
    /// `POST /v2/images/{image_id}/import`.
    pub struct ImportImage: Open {
        method: ImportSource,
        stores: Defaulted<List<Text<0, 255>, 100>>,
    }
    /// The method, with its arguments.
    pub struct ImportSource: Open {
        name: ImportMethod,
        uri: Option<Text<1, 4096>>,
        /// The SHA-256 or SHA-512 that a downloaded file must have, or the URL of a file that lists it.
        checksum: Option<Text<1, 4096>> as "loligo:checksum",
    }
}

response! {
    /// `GET /v2/info/import`.
    pub struct ImportInfo {
        methods: ImportMethods as "import-methods",
    }
    /// The methods that are switched on.
    pub struct ImportMethods {
        description: String,
        value_type: String as "type",
        value: Vec<ImportMethod>,
    }
    /// `GET /v2/images/{image_id}/tasks`.
    pub struct Tasks {
        tasks: Vec<Task>,
    }
    /// An import.
    pub struct Task: Decode {
        id: String,
        task_type: String as "type",
        status: TaskStatus,
        owner: String,
        image_id: String,
        user_id: String,
        request_id: String,
        input: TaskInput,
        result: (),
        message: String,
        expires_at: (),
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
    }
    /// What an import was asked to do.
    pub struct TaskInput: Decode {
        image_id: String,
        import_req: TaskRequest,
    }
    /// The request of an import.
    pub struct TaskRequest: Decode {
        method: TaskMethod,
    }
    pub struct TaskMethod: Decode {
        name: ImportMethod,
        uri: Omit<String>,
        checksum: Omit<String> as "loligo:checksum",
    }
    /// `GET /v2/info/catalog`: the images that the operator offers for `web-download`.
    pub struct Catalog: Decode {
        /// False if the operator allows no source at all.
        allows_downloads: bool,
        images: Vec<CatalogImage>,
    }
    pub struct CatalogImage: Decode {
        id: String,
        name: String,
        uri: String,
        checksum: String,
    }
    /// `GET /v2/info/usage`.
    pub struct Usages {
        usage: BTreeMap<String, Usage>,
    }
    /// Of one resource that has a limit.
    pub struct Usage {
        limit: u64,
        usage: u64,
    }
}
