//! `loligo s3 replace-master-key`.

use crate::cluster::store_key;
use crate::session::{KEY_BYTES, Session, parse_key};
use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cmdline::Output;
use s3_core::admin::{Resealed, replace_master_key};
use serde_json::json;
use std::io::ErrorKind;
use std::path::Path;

fn read_or_create(file: &Path) -> anyhow::Result<Vec<u8>> {
    match std::fs::read_to_string(file) {
        Ok(text) => parse_key(&text).with_context(|| file.display().to_string()),
        Err(e) if e.kind() == ErrorKind::NotFound => {
            let mut key = vec![0; KEY_BYTES];
            runtime::System::random(&mut key);
            runtime::write_secret(file, &(STANDARD.encode(&key) + "\n"))?;
            Ok(key)
        }
        Err(e) => Err(e).with_context(|| format!("cannot read {}", file.display())),
    }
}

/// The new key is in the file and with the monitors before it seals anything.
pub async fn replace(session: &Session, file: &Path, output: Output) -> anyhow::Result<()> {
    session.store.require_level_4("Replacing the master key").await?;
    let key = read_or_create(file)?;
    let fingerprint = store_key(&session.rados, &key).await?.fingerprint();

    let is_new = fingerprint != session.master.fingerprint();
    if !is_new {
        output.line(&format!("{} has the present master key, which stays.", file.display()))?;
    }

    let Resealed { records, objects } = replace_master_key(&session.store, &session.master, &key).await?;
    output.line(&format!("{records} records and {objects} objects were sealed again."))?;
    output.line(&format!("Keep {} outside the cluster: no earlier key opens S3 now.", file.display()))?;
    output.document(
        &json!({"fingerprint": fingerprint, "replaced": is_new, "records": records, "objects": objects}),
    )
}
