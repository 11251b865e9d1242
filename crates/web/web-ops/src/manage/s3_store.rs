//! [`S3Store`]: what the pages need of S3's store. The gateway's crate has it, and lies in an outer ring.

use http::{Body, Reply};
use http_core::Fault;
use rados::Local;
use web::LocalFuture;

/// Opens the store with the rights of a client. `None` if the cluster has none.
pub type OpenS3 = fn(Local) -> LocalFuture<'static, Result<Option<Box<dyn S3Store>>, Fault>>;

pub struct S3User {
    pub id: String,
    /// It stands for the cloud's project with this id, and has the name that this had at its first request.
    pub project: Option<String>,
    pub key_count: usize,
}

pub struct AccessKey {
    pub access: String,
    pub secret: String,
}

pub trait S3Store {
    fn users(&self) -> LocalFuture<'_, Result<Vec<S3User>, Fault>>;

    /// The first buckets of all users, each as `[TENANT/]NAME`.
    fn buckets(&self, max: usize) -> LocalFuture<'_, Result<Vec<String>, Fault>>;

    /// Runs a command of `radosgw-admin` about a user, and gives the keys that the user then has.
    fn run<'a>(
        &'a self,
        command: &'a str,
        parameters: &'a [(&'a str, &'a str)],
    ) -> LocalFuture<'a, Result<Vec<AccessKey>, Fault>>;

    /// Sends a request of Swift in a user's name, to a path below that user's account.
    fn send<'a>(
        &'a self,
        user: &'a str,
        method: &'a str,
        path: &'a str,
        file: Option<Body>,
    ) -> LocalFuture<'a, Result<Reply, Fault>>;
}
