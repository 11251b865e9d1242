//! Erasure coded pools for the data of images, as `deploy` and `up` make them.

use crate::cloud_needs::PGS;
use deploy_core::erasure::with_data_pool;
pub use deploy_core::erasure::{ErasureCode, FailureDomain, data_pool};
use serde_json::Value;

/// Makes the data pool of `pool`, gives `users` the rights to it that they have to `pool`, and then makes it
/// the default for new images. Gives the users whose rights have changed. May be repeated.
///
/// `run` runs `ceph` or `rbd` with arguments as the administrator, and gives its output.
pub fn make(
    pool: &str,
    code: &ErasureCode,
    users: &[String],
    run: impl Fn(&str, &[&str]) -> anyhow::Result<String>,
) -> anyhow::Result<Vec<String>> {
    for command in code.commands(pool, PGS) {
        run("ceph", &command.iter().map(String::as_str).collect::<Vec<_>>())?;
    }

    let mut changed = Vec::new();
    for user in users {
        let found: Value = serde_json::from_str(&run("ceph", &["auth", "get", user, "--format=json"])?)?;
        let caps = &found[0]["caps"];
        let before = caps["osd"].as_str().unwrap_or_default();
        let after = with_data_pool(before, pool);
        if after != before {
            let others = caps.as_object().into_iter().flatten().filter(|(service, _)| *service != "osd");
            let others = others.flat_map(|(service, cap)| [service, cap.as_str().unwrap_or_default()]);
            run(
                "ceph",
                &["auth", "caps", user, "osd", &after].into_iter().chain(others).collect::<Vec<_>>(),
            )?;
            changed.push(user.clone());
        }
    }

    run("rbd", &["config", "pool", "set", pool, "rbd_default_data_pool", &data_pool(pool)])?;
    Ok(changed)
}
