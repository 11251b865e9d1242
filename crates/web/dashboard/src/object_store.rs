//! S3's store for the operator's pages, of this site and of the cloud's.

use http::{Body, Reply};
use http_core::Fault;
use rados::{Local, Rados};
use s3::{DEFAULT_POOL, Session};
use s3_core::{Request, SWIFT_ROOT};
use s3_store::records::{Bucket, User};
use s3_store::registry::key;
use web::LocalFuture;
use web::cloud::Json;
use web_ops::manage::{AccessKey, S3Store, S3User};

struct Store(Session);

/// A [`web_ops::manage::OpenS3`].
pub fn open_s3(rados: Local) -> LocalFuture<'static, Result<Option<Box<dyn S3Store>>, Fault>> {
    Box::pin(async move {
        if rados.map().pool_by_name(DEFAULT_POOL).is_none() {
            return Ok(None);
        }

        match Session::open(rados, DEFAULT_POOL).await {
            Ok(session) => Ok(Some(Box::new(Store(session)) as Box<dyn S3Store>)),
            Err(e) => Err(Fault::forbidden(format!("The Ceph user cannot open S3's store: {e:#}."))),
        }
    })
}

impl S3Store for Store {
    fn users(&self) -> LocalFuture<'_, Result<Vec<S3User>, Fault>> {
        Box::pin(async move {
            let users = self.0.store.registry.list::<User>(&key::user(""), "", usize::MAX).await;
            let describe = |(id, user): (String, User)| S3User {
                id,
                key_count: user.keys.len(),
                project: user.is_project.then_some(user.display_name),
            };
            Ok(users.map_err(|e| Fault::new(502, e.to_string()))?.into_iter().map(describe).collect())
        })
    }

    fn buckets(&self, max: usize) -> LocalFuture<'_, Result<Vec<String>, Fault>> {
        Box::pin(async move {
            let buckets = self.0.store.registry.list::<Bucket>(&key::bucket(""), "", max).await;
            Ok(buckets
                .map_err(|e| Fault::new(502, e.to_string()))?
                .into_iter()
                .map(|(name, _)| name)
                .collect())
        })
    }

    fn run<'a>(
        &'a self,
        command: &'a str,
        parameters: &'a [(&'a str, &'a str)],
    ) -> LocalFuture<'a, Result<Vec<AccessKey>, Fault>> {
        Box::pin(async move {
            let user = self.0.admin(command, parameters).await;
            let user = user.map_err(|e| Fault::new(e.code.status(), e.message))?;

            let keys = user.items("keys").iter().map(|key| AccessKey {
                access: key.text("access_key").to_owned(),
                secret: key.text("secret_key").to_owned(),
            });
            Ok(keys.collect())
        })
    }

    fn send<'a>(
        &'a self,
        user: &'a str,
        method: &'a str,
        path: &'a str,
        file: Option<Body>,
    ) -> LocalFuture<'a, Result<Reply, Fault>> {
        Box::pin(async move {
            let length = file.as_ref().map_or(Some(0), Body::length);
            let length = length.ok_or(Fault::new(411, "An upload needs a length."))?;
            let request =
                Request::new(method, &format!("{SWIFT_ROOT}account{path}")).with("content-length", length);
            let reply = s3::respond_as(&self.0.gateway(), user, request, file).await;

            let store = self.0.store.clone();
            runtime::spawn_local(async move { store.collect_own().await });
            Ok(reply)
        })
    }
}
