//! A volume's iSCSI target, in the pool that the gateways read.

use super::{Fail, pool};
use cloud_core::storage::Location;
use cloud_core::volume::{Login, target_name};
use iscsi_core::{Credentials, ExportError, Exports, Invalid, Iqn};
use rados_core::{Host, Pool};

fn failed<E: Into<ExportError>>(error: E) -> Fail {
    Fail::later(error.into().to_string())
}

fn gateways_login(login: &Login) -> Result<iscsi_core::Login, Invalid> {
    let chap = Credentials::new(&login.user, &login.secret.0)?;
    Ok(iscsi_core::Login {
        chap,
        mutual: None,
        initiator: login.initiator.clone(),
        read_only: login.read_only,
    })
}

/// Leaves a volume's target with exactly these logins, and removes it if there are none.
///
/// No login is added before the sessions of all others have ended.
pub async fn apply<R: Host>(
    exports_pool: Pool<R>,
    volume: &str,
    image: &Location,
    logins: &[Login],
) -> Result<(), Fail> {
    let rados = exports_pool.rados.clone();
    let exports = Exports::new(exports_pool);
    let iqn: Iqn = target_name(volume).parse().map_err(failed::<Invalid>)?;
    if logins.is_empty() {
        return exports.remove(&iqn).await.map(drop).map_err(failed);
    }

    let logins = logins.iter().map(gateways_login).collect::<Result<Vec<_>, _>>().map_err(failed)?;
    exports.retain_logins(&iqn, |login| logins.contains(login)).await.map_err(failed)?;
    exports.add(&iqn, &pool(&rados, &image.pool.name).await?, &image.image, volume).await.map_err(failed)?;
    for login in &logins {
        exports.add_login(&iqn, login).await.map_err(failed)?;
    }

    Ok(())
}
