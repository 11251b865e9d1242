//! The operator's iSCSI exports, as a backup of the records has them. The cloud makes its own anew.

use crate::disks::pool;
use anyhow::{Context, anyhow, ensure};
use iscsi_core::{Credentials, Export, Exports, ImageRef, Iqn, Login, mark};
use rados::{Errno, Local, Rados};
use rbd::directory;
use serde::{Deserialize, Serialize};

pub use iscsi_core::DEFAULT_POOL as POOL;

/// A user and its secret.
type SavedCredentials = (String, String);

#[derive(Serialize, Deserialize, PartialEq)]
struct SavedLogin {
    chap: SavedCredentials,
    mutual: Option<SavedCredentials>,
    initiator: Option<String>,
    read_only: bool,
}

#[derive(Serialize, Deserialize)]
pub struct SavedExport {
    pub iqn: String,
    /// With `/NAMESPACE` if the image is in one.
    pub pool: String,
    pub image: String,
    serial: String,
    logins: Vec<SavedLogin>,
}

impl SavedLogin {
    fn of(Login { chap, mutual, initiator, read_only }: Login) -> SavedLogin {
        let save =
            |credentials: Credentials| (credentials.user().to_owned(), credentials.secret().to_owned());
        SavedLogin { chap: save(chap), mutual: mutual.map(save), initiator, read_only }
    }

    fn login(&self) -> anyhow::Result<Login> {
        let open = |(user, secret): &SavedCredentials| Credentials::new(user, secret);
        Ok(Login {
            chap: open(&self.chap)?,
            mutual: self.mutual.as_ref().map(open).transpose()?,
            initiator: self.initiator.clone(),
            read_only: self.read_only,
        })
    }
}

/// `None` in a cluster without the pool of exports.
async fn exports(rados: &Local) -> anyhow::Result<Option<Exports<Local>>> {
    if rados.map().pool_by_name(POOL).is_none() {
        return Ok(None);
    }
    Ok(Some(Exports::new(pool(rados, POOL).await?)))
}

/// The exports whose images exist. `is_clouds` tells the cloud's images by their names.
pub async fn read(rados: &Local, is_clouds: impl Fn(&str) -> bool) -> anyhow::Result<Vec<SavedExport>> {
    let Some(exports) = exports(rados).await? else { return Ok(Vec::new()) };

    let mut saved = Vec::new();
    for Export { iqn, image, serial, logins } in exports.list().await? {
        let ImageRef { pool: pool_id, namespace, id, name: _ } = image;
        let Some(pool_name) = rados.map().pool_name(pool_id).map(str::to_owned) else { continue };
        let pool_spec = if namespace.is_empty() { pool_name } else { format!("{pool_name}/{namespace}") };

        // The image may have been renamed.
        let pool = pool(rados, &pool_spec).await?;
        let image = match directory::name_of(&pool, &id).await {
            Err(Errno::ENOENT) => continue,
            name => name?,
        };
        if !is_clouds(&image) || mark::is_exported(&pool, &id).await? {
            let logins = logins.into_values().map(SavedLogin::of).collect();
            saved.push(SavedExport { iqn: iqn.to_string(), pool: pool_spec, image, serial, logins });
        }
    }
    Ok(saved)
}

impl SavedExport {
    fn iqn(&self) -> anyhow::Result<Iqn> {
        self.iqn.parse().map_err(|invalid| anyhow!("{invalid}"))
    }

    /// True if the cluster has it. Fails if another export has its name.
    pub async fn exists(&self, rados: &Local) -> anyhow::Result<bool> {
        let Some(exports) = exports(rados).await? else { return Ok(false) };
        let Some(present) = exports.get(&self.iqn()?).await? else { return Ok(false) };
        ensure!(present.serial == self.serial, "another export has its name");

        // An interrupted restore may have added only some of the logins. The mark comes last.
        let logins = Vec::from_iter(present.logins.into_values().map(SavedLogin::of));
        let is_marked = mark::is_exported(&pool(rados, &self.pool).await?, &present.image.id).await?;
        Ok(is_marked || logins == self.logins)
    }

    /// Its image and the pool of exports must exist.
    pub async fn restore(&self, rados: &Local) -> anyhow::Result<()> {
        let exports = Exports::new(pool(rados, POOL).await?);
        let iqn = self.iqn()?;
        exports.add(&iqn, &pool(rados, &self.pool).await?, &self.image, &self.serial).await?;
        for login in &self.logins {
            exports.add_login(&iqn, &login.login()?).await?;
        }

        let export = exports.get(&iqn).await?.context("it was removed meanwhile")?;
        Ok(mark::set(rados, &export).await?)
    }
}
