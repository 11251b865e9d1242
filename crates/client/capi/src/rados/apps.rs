//! What pools are used for, and what their applications say of them.

use crate::ffi::{Handle, Out, OutBuffer, Text, answer};
use crate::rados::IoCtx;
use rados::Errno;
use serde_json::json;
use std::collections::BTreeMap;
use std::ffi::c_int;

#[unsafe(no_mangle)]
pub extern "C" fn rados_application_enable(io: Handle<IoCtx>, app: Text, force: c_int) -> c_int {
    answer(|| {
        let io = io.get()?;
        let mut command =
            json!({ "prefix": "osd pool application enable", "pool": io.pool_name()?, "app": app.str()? });
        if force != 0 {
            command["yes_i_really_mean_it"] = json!(true);
        }
        io.client.command_and_map(command)
    })
}

/// Texts one behind the other, each with a zero. ERANGE, with the size that they need, when they are too
/// long.
fn fill<'a>(texts: impl Iterator<Item = &'a String>) -> Vec<u8> {
    texts.flat_map(|t| t.bytes().chain([0])).collect()
}

#[unsafe(no_mangle)]
extern "C" fn rados_application_list(io: Handle<IoCtx>, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let apps = io.get()?.pool_info(|p| fill(p.application_metadata.keys()))?;
        let capacity = size.get()?;
        size.set(apps.len());
        to.fill(capacity, &apps).map(|()| 0)
    })
}

impl IoCtx {
    /// What an application says of the pool. ENOENT when it does not use it.
    fn app_metadata(&self, app: &Text) -> Result<BTreeMap<String, String>, Errno> {
        let app = app.str()?;
        self.pool_info(|p| p.application_metadata.get(app).cloned())?.ok_or(Errno::ENOENT)
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_application_metadata_get(
    io: Handle<IoCtx>,
    app: Text,
    key: Text,
    to: OutBuffer,
    size: Out<usize>,
) -> c_int {
    answer(|| {
        let metadata = io.get()?.app_metadata(&app)?;
        let value = metadata.get(key.str()?).ok_or(Errno::ENOENT)?;
        let buffer = size.get()?;
        size.set(value.len() + 1);
        to.fill_text(buffer, value.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_application_metadata_set(io: Handle<IoCtx>, app: Text, key: Text, value: Text) -> c_int {
    answer(|| {
        let io = io.get()?;
        let prefix = "osd pool application set";
        let app = app.str()?;
        let key = key.str()?;
        let value = value.str()?;
        io.client.command_and_map(
            json!({ "prefix": prefix, "pool": io.pool_name()?, "app": app, "key": key, "value": value }),
        )
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_application_metadata_remove(io: Handle<IoCtx>, app: Text, key: Text) -> c_int {
    answer(|| {
        let io = io.get()?;
        let prefix = "osd pool application rm";
        let app = app.str()?;
        let key = key.str()?;
        io.client
            .command_and_map(json!({ "prefix": prefix, "pool": io.pool_name()?, "app": app, "key": key }))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_application_metadata_list(
    io: Handle<IoCtx>,
    app: Text,
    keys: OutBuffer,
    keys_size: Out<usize>,
    values: OutBuffer,
    values_size: Out<usize>,
) -> c_int {
    answer(|| {
        let metadata = io.get()?.app_metadata(&app)?;
        let all_keys = fill(metadata.keys());
        let all_values = fill(metadata.values());
        let keys_capacity = keys_size.get()?;
        let values_capacity = values_size.get()?;
        keys_size.set(all_keys.len());
        values_size.set(all_values.len());
        keys.fill(keys_capacity, &all_keys)?;
        values.fill(values_capacity, &all_values).map(|()| 0)
    })
}
