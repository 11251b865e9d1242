//! iSCSI exports of RBD images.

use super::images;
use super::manager::{Manager, Outcome, table};
use http_core::Fault;
use iscsi_core::{Credentials, DEFAULT_POOL, Export, Exports, Iqn, Login};
use rados::{Local, Pool, Rados};
use runtime::System;
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Block, Cell, Field, Form, Page, Row, Visit};

pub const URL: &str = "/dashboard/manage/exports";

fn refused(why: impl ToString) -> Fault {
    Fault::bad_request(why.to_string())
}

async fn pool(manager: &Manager<'_>, name: &str) -> Result<Pool<Local>, Fault> {
    Pool::open(manager.rados.clone(), name)
        .await
        .map_err(|e| refused(format!("The pool {name} cannot be opened: {e}")))
}

async fn add(manager: &Manager<'_>, exports: &Exports<Local>, form: &Form) -> Result<Page, Fault> {
    let iqn: Iqn = form.get("iqn").parse().map_err(refused)?;
    let (of, image) =
        form.get("image").split_once('/').ok_or_else(|| refused("Name the image as POOL/IMAGE."))?;
    if exports.get(&iqn).await.map_err(refused)?.is_some_and(|export| !export.logins.is_empty()) {
        return Err(refused("An export has this IQN."));
    }

    let mut random = [0; 16];
    System::random(&mut random);
    let secret = Credentials::new_secret(random);
    let chap = Credentials::new(form.get("user"), &secret).map_err(refused)?;

    let serial = format!("{:016x}{:016x}", System::random_u64(), System::random_u64());
    let login = Login { chap, mutual: None, initiator: None, read_only: false };
    let work = async {
        exports.add(&iqn, &pool(manager, of).await?, image, &serial).await.map_err(refused)?;
        exports.add_login(&iqn, &login).await.map_err(refused)
    };
    manager.change("add", "iSCSI export", &format!("{iqn} of {of}/{image}"), work).await?;

    let facts = vec![("CHAP user", Cell::code(form.get("user"))), ("Secret", Cell::code(secret))];
    let page = Page::new(iqn.to_string()).under("iSCSI exports", URL);
    Ok(page.with(Block::Text("The secret is shown only this once.".into())).with(Block::Facts(facts)))
}

pub async fn route(manager: &Manager<'_>, visit: &Visit, path: &[&str]) -> Outcome {
    if manager.rados.map().pool_by_name(DEFAULT_POOL).is_none() {
        let text = "The cluster has no gateway. Give hosts the role iscsi in cluster.toml.";
        return Ok(Page::new("iSCSI exports").with(Block::Text(text.into())).into());
    }

    let exports = &Exports::new(pool(manager, DEFAULT_POOL).await?);
    match path {
        [] => {
            let map = manager.rados.map();
            let row = |Export { iqn, image, logins, .. }: Export| {
                let name = format!("{}/{}", map.pool_name(image.pool).unwrap_or_default(), image.name);
                let cells = [
                    Cell::code(iqn.to_string()),
                    Cell::text(name),
                    Cell::list(logins.keys().map(Cell::text)),
                ];
                Row::new("", cells).action(
                    Action::link("Remove", format!("{URL}/{}/remove", escape(&iqn.to_string()))).danger(),
                )
            };

            let all = table(
                "exports",
                &["Target", "Image", "Logins"],
                exports.list().await.map_err(refused)?.into_iter().map(row),
            );

            let page = Page::new("iSCSI exports")
                .action(Action::link("Export an image", format!("{URL}/new")).primary());
            Ok(page.with(all.paged(visit)).into())
        }
        ["new"] => {
            let inventory = match manager.cloud {
                Some(cloud) => Some(cloud.session.api.inventory().await?),
                None => None,
            };
            let images = images::images(manager, &images::pools(manager, inventory.as_ref())).await;
            let images = images.iter().map(|(pool, image)| format!("{pool}/{image}"));

            let fields = [
                Field::text("iqn", "IQN").hint("Such as iqn.2025-01.com.example:one"),
                Field::select("image", "Image", images.map(|image| (image.clone(), image)))
                    .hint("The gateways need a right to its pool. \"rbd create\" makes an image."),
                Field::text("user", "CHAP user"),
            ];

            let mut form = Form::new(visit, "Export", fields).cancel(URL);
            if form.is_valid() {
                match add(manager, exports, &form).await {
                    Ok(page) => return Ok(page.into()),
                    Err(fault) => form = form.refused(&fault),
                }
            }

            Ok(Page::new("Export an image").under("iSCSI exports", URL).with(form).into())
        }
        [iqn, "remove"] => {
            let iqn: Iqn = iqn.parse().map_err(refused)?;
            let question = "Remove this export? Its sessions end, and its image stays.";
            let form = Form::new(visit, "Remove", []).confirm(question, vec![Cell::code(iqn.to_string())]);
            submit(Page::new("Remove an export"), form.danger().cancel(URL), async |_| {
                let work = async { exports.remove(&iqn).await.map_err(refused) };
                manager.change("remove", "iSCSI export", iqn.as_str(), work).await?;
                Ok(URL.to_owned())
            })
            .await
        }
        _ => Err(no_page()),
    }
}
