//! `rbd image-meta …`

use super::call::Call;
use super::fail::{Done, Fail, errno_text};
use super::image::named;
use super::print::{Fields, Form, put, table};
use types::Errno;

fn failed(e: Errno, first: String, then: &str) -> Fail {
    Fail::new(e, format!("{first}: {}", errno_text(e))).and(then)
}

/// `rbd image-meta list`
pub async fn list(call: &Call) -> Done {
    let names = named(call)?;
    let form = Form::read(&call.args)?;
    call.with_image(&names, true, async |image| {
        let pairs = image.metadata().await;
        let pairs = pairs.map_err(|e| {
            failed(e, "failed to list metadata of image ".into(), "rbd: listing metadata failed")
        })?;
        let pairs: Vec<(String, String)> =
            pairs.into_iter().map(|(k, v)| (k, String::from_utf8_lossy(&v).into_owned())).collect();
        if pairs.is_empty() && form != Form::Plain {
            return Ok(());
        }

        let fields = pairs.iter().fold(Fields::new(), |f, (k, v)| f.with(k, v.as_str()));
        form.show("metadatas", fields, || {
            let mut t = table(&["Key", "Value"], &[]);
            pairs.iter().for_each(|(k, v)| t.row([k.clone(), v.clone()]));
            match pairs.len() {
                0 => "There are 0 metadata on this image.\n".to_owned(),
                1 => format!("There is 1 metadatum on this image:\n\n{t}"),
                n => format!("There are {n} metadata on this image:\n\n{t}"),
            }
        })
    })
    .await
}

/// `rbd image-meta get`
pub async fn get(call: &Call) -> Done {
    let names = named(call)?;
    let key = call.args.need(1, "metadata key")?;
    call.with_image(&names, true, async |image| {
        let value = image.metadata_get(key).await;
        let value = value.map_err(|e| {
            failed(e, format!("failed to get metadata {key} of image "), "rbd: getting metadata failed")
        })?;
        put(&[&value[..], b"\n"].concat())
    })
    .await
}

/// `rbd image-meta set`
pub async fn set(call: &Call) -> Done {
    let names = named(call)?;
    let key = call.args.need(1, "metadata key")?;
    let value = call.args.need(2, "metadata value")?;
    call.with_image(&names, false, async |image| {
        let set = match rbd::overrides::check(key, value, true) {
            Ok(_) => image.metadata_set(key, value.as_bytes()).await,
            Err(e) => Err(e),
        };
        set.map_err(|e| {
            failed(e, format!("failed to set metadata {key} of image "), "rbd: setting metadata failed")
        })
    })
    .await
}

/// `rbd image-meta remove`
pub async fn remove(call: &Call) -> Done {
    let names = named(call)?;
    let key = call.args.need(1, "metadata key")?;
    call.with_image(&names, false, async |image| {
        image.metadata_remove(key).await.map_err(|e| {
            let first = match e {
                Errno::ENOENT => format!("rbd: no existing metadata key {key} of image "),
                _ => format!("failed to remove metadata {key} of image "),
            };
            failed(e, first, "rbd: removing metadata failed")
        })
    })
    .await
}
