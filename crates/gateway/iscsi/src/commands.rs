//! The commands for exports, logins and gateways.

use crate::args::{self, AddLogin, Cluster};
use crate::secrets;
use anyhow::{Context, bail, ensure};
use cmdline::Output;
use iscsi_core::{Credentials, Export, Exports, Instance, Iqn, Login, mark};
use rados::{Errno, Local, Pool, Rados};
use rbd::directory;
use runtime::{System, say};
use serde::Serialize;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// Exports are listed even while the pool of an image does not answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

async fn connect(cluster: &Cluster) -> anyhow::Result<(Local, Exports<Local>)> {
    let pool = cluster.connect(&cluster.conf()?).await?;
    Ok((pool.rados.clone(), Exports::new(pool)))
}

/// Prints JSON, or the lines that `text` makes of each item.
fn print_list(items: Vec<Value>, output: Output, text: impl Fn(&Value) -> String) -> anyhow::Result<()> {
    output.document(&items)?;
    items.iter().try_for_each(|item| output.line(text(item).trim_end()))
}

fn text_of(value: &Value) -> &str {
    value.as_str().unwrap_or("-")
}

pub async fn export(cluster: &Cluster, command: args::Export) -> anyhow::Result<()> {
    let (rados, exports) = connect(cluster).await?;
    match command {
        args::Export::Add { iqn, image, serial } => add_export(rados, &exports, &iqn, &image, serial).await,
        args::Export::Remove { iqn } => remove_export(&rados, &exports, &iqn).await,
        args::Export::List(output) => {
            let mut items = Vec::new();
            for export in exports.list().await? {
                let present = present_name(&rados, &export).await;
                items.push(describe(&rados, &export, present, exports.owner(&export.iqn).await?));
            }
            print_list(items, output, export_lines)
        }
    }
}

async fn add_export(
    rados: Local,
    exports: &Exports<Local>,
    iqn: &Iqn,
    image: &str,
    serial: Option<String>,
) -> anyhow::Result<()> {
    let (pool, namespace, name) = match image.split('/').collect::<Vec<_>>()[..] {
        _ if image.contains('@') => bail!("{image}: a snapshot cannot be exported; export a clone of it"),
        [pool, name] => (pool, "", name),
        [pool, namespace, name] => (pool, namespace, name),
        _ => bail!("{image}: an image is named POOL/IMAGE or POOL/NAMESPACE/IMAGE"),
    };
    let pool = Pool::open(rados, pool).await.with_context(|| format!("pool {pool}"))?;

    // A repeated command finds the serial number of the first.
    let serial = serial.or(exports.get(iqn).await?.map(|export| export.serial));
    let serial =
        serial.unwrap_or_else(|| format!("{:016x}{:016x}", System::random_u64(), System::random_u64()));
    Ok(exports.add_marked(iqn, &pool.in_namespace(namespace.to_owned()), name, &serial).await?)
}

async fn remove_export(rados: &Local, exports: &Exports<Local>, iqn: &Iqn) -> anyhow::Result<()> {
    let export = exports.get(iqn).await?.with_context(|| format!("there is no export {iqn}"))?;

    // The logins go first, so that trouble with the image's pool does not keep them alive.
    exports.retain_logins(iqn, |_| false).await?;
    if let Err(e) = mark::clear(rados, &export).await {
        say::aside(&format!("{} may still count as exported: cannot clear its mark: {e}", export.image.name));
    }

    exports.remove(iqn).await?;
    Ok(())
}

/// The name that an export's image has now. ENOENT if it was removed, or is in the trash.
async fn present_name(rados: &Local, export: &Export) -> Result<String, Errno> {
    let pool = Pool::new(rados.clone(), export.image.pool).in_namespace(export.image.namespace.clone());
    let name = tokio::time::timeout(LOOKUP_TIMEOUT, directory::name_of(&pool, &export.image.id));
    name.await.unwrap_or(Err(Errno::ETIMEDOUT))
}

fn describe(
    rados: &Local,
    export: &Export,
    present: Result<String, Errno>,
    owner: Option<Instance>,
) -> Value {
    let map = rados.map();
    let image = &export.image;
    let pool = map.pool_name(image.pool).map_or_else(|| image.pool.0.to_string(), str::to_owned);
    let name = present.as_ref().unwrap_or(&image.name);
    let path: Vec<&str> = [&pool, &image.namespace, name].map(String::as_str).into();
    let login = |login: &Login| {
        json!({
            "user": login.chap.user(),
            "mutual_user": login.mutual.as_ref().map(Credentials::user),
            "initiator": login.initiator,
            "read_only": login.read_only,
        })
    };

    json!({
        "iqn": export.iqn.as_str(),
        "image": path.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/"),
        "image_id": image.id,
        "image_removed": present == Err(Errno::ENOENT),
        "serial": export.serial,
        "owner": owner.map(|owner| owner.portal.to_string()),
        "logins": export.logins.values().map(login).collect::<Vec<_>>(),
    })
}

fn export_lines(export: &Value) -> String {
    let [iqn, image, serial, owner] = ["iqn", "image", "serial", "owner"].map(|key| text_of(&export[key]));
    let mut lines = format!("{iqn}  image {image}  serial {serial}  owner {owner}\n");
    if export["image_removed"] == true {
        let id = text_of(&export["image_id"]);
        lines +=
            &format!("  its image, with the id {id}, is in the trash, migrated or removed, so logins fail\n");
    }
    for login in export["logins"].as_array().into_iter().flatten() {
        let [user, mutual, initiator] = ["user", "mutual_user", "initiator"].map(|key| text_of(&login[key]));
        let access = if login["read_only"] == true { "read-only" } else { "read-write" };
        lines += &format!("  login {user}  {access}  mutual {mutual}  initiator {initiator}\n");
    }

    lines
}

pub async fn login(cluster: &Cluster, command: args::Login) -> anyhow::Result<()> {
    match command {
        args::Login::Add(add) => add_login(cluster, add).await,
        args::Login::Remove { iqn, user } => {
            let (_, exports) = connect(cluster).await?;
            ensure!(exports.remove_login(&iqn, &user).await?, "{iqn} has no login of user {user}");
            Ok(())
        }
    }
}

/// The secrets that `login add` has made. Those from files are not repeated.
#[derive(Serialize)]
struct MadeSecrets {
    secret: Option<String>,
    mutual_secret: Option<String>,
}

/// Credentials with the file's secret, or else with a new one, which is returned, too.
fn credentials(user: &str, file: Option<&Path>) -> anyhow::Result<(Credentials, Option<String>)> {
    let secret = file.map_or_else(|| Ok(secrets::generate()), secrets::read)?;
    Ok((Credentials::new(user, &secret)?, file.is_none().then_some(secret)))
}

async fn add_login(cluster: &Cluster, add: AddLogin) -> anyhow::Result<()> {
    let (chap, secret) = credentials(&add.user, add.secret_file.as_deref())?;
    let mutual = add.mutual_user.map(|user| credentials(&user, add.mutual_secret_file.as_deref()));
    let (mutual, mutual_secret) = mutual.transpose()?.unzip();

    let login = Login { chap, mutual, initiator: add.initiator, read_only: add.read_only };
    connect(cluster).await?.1.add_login(&add.iqn, &login).await?;

    let made = MadeSecrets { secret, mutual_secret: mutual_secret.flatten() };
    for (label, secret) in [("secret", &made.secret), ("mutual secret", &made.mutual_secret)] {
        secret.iter().try_for_each(|secret| add.output.line(&format!("{label}: {secret}")))?;
    }
    add.output.document(&made)
}

pub async fn gateway(cluster: &Cluster, command: args::Gateway) -> anyhow::Result<()> {
    let (_, exports) = connect(cluster).await?;
    match command {
        args::Gateway::List(output) => {
            let mut items = Vec::new();
            for gateway in exports.gateways().await? {
                let state = if exports.is_alive(&gateway).await? { "up" } else { "down" };
                let client = format!("client.{}", gateway.client);
                items.push(json!({"portal": gateway.portal.to_string(), "state": state, "client": client}));
            }
            print_list(items, output, |g| {
                ["portal", "state", "client"].map(|key| text_of(&g[key])).join("  ")
            })
        }
        args::Gateway::Remove { portal } => {
            ensure!(exports.remove_gateway(portal).await?, "no gateway has the portal {portal}");
            Ok(())
        }
    }
}
