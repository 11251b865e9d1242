//! New pools and file systems.

use super::common::{Ceph, Outcome};
use http_core::Fault;
use rados::Rados;
use serde_json::json;
use web::cloud::submit;
use web::{Field, Form, Page, Visit};

pub async fn new_pool(ceph: &Ceph, visit: &Visit) -> Outcome {
    let uses =
        [("rbd", "Block devices"), ("cephfs", "A file system's data"), ("rados", "Objects of librados")];
    let fields = [
        Field::text("name", "Name"),
        Field::select("use", "Used for", uses),
        Field::number("size", "Copies", 2).optional().hint("By default as the cluster's other pools."),
    ];

    submit(Page::new("New pool"), Form::new(visit, "Create", fields), async |form| {
        let pool = form.get("name");
        ceph.0.await_map(None).await;
        if ceph.0.map().pool_by_name(pool).is_some() {
            return Err(Fault::conflict("A pool has this name."));
        }

        let mut create = json!({"prefix": "osd pool create", "pool": pool});
        form.number("size").into_iter().for_each(|size| create["size"] = size.into());
        ceph.run(create).await?;
        ceph.run(json!({"prefix": "osd pool application enable", "pool": pool, "app": form.get("use")}))
            .await?;
        Ok("/dashboard/storage/pools".to_owned())
    })
    .await
}

pub async fn new_file_system(ceph: &Ceph, visit: &Visit) -> Outcome {
    let name = Field::text("name", "Name").hint("It gets two pools, and needs an MDS of its own.");
    submit(Page::new("New file system"), Form::new(visit, "Create", [name]), async |form| {
        ceph.run(json!({"prefix": "fs volume create", "name": form.get("name")})).await?;
        Ok("/dashboard/storage/filesystems".to_owned())
    })
    .await
}
