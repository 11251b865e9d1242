//! Attributes of objects.

use super::fail::Fail;
use super::print::shown;
use super::word::Word;
use super::work::Work;
use bytes::Bytes;
use rados::Errno;
use std::io::Read;

/// All of stdin.
pub fn stdin() -> Result<Bytes, Fail> {
    let mut value = Vec::new();
    let read = std::io::stdin().lock().read_to_end(&mut value);
    read.map_err(|e| Fail::Message(format!("stdin: {e}")))?;
    Ok(value.into())
}

fn failed<'a>(
    what: &'a str,
    pool: &'a str,
    object: &'a Bytes,
    attr: &'a Word,
) -> impl Fn(Errno) -> Fail + 'a {
    move |e| Fail::with(format_args!("error {what} xattr {pool}/{}/{attr}", shown(object)), e)
}

pub async fn list(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let found = pool.get_xattrs(object.clone()).await;
    let failed = |e| Fail::with(format_args!("error getting xattr set {name}/{}", shown(&object)), e);
    for attr in found.map_err(failed)?.keys() {
        w.out.write_all(&[attr, &b"\n"[..]].concat())?;
    }

    Ok(())
}

pub async fn get(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let value = pool.get_xattr(object.clone(), &args[0].bytes()).await;
    let value = value.map_err(failed("getting", &name, &object, &args[0]))?;
    Ok(w.out.write_all(&value)?)
}

pub async fn set(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let value = match &args[..] {
        [_] => stdin()?,
        [_, value] => value.bytes(),
        _ => return Err(Fail::Usage),
    };
    let done = pool.set_xattr(object.clone(), &args[0].bytes(), &value).await;
    done.map_err(failed("setting", &name, &object, &args[0]))
}

pub async fn remove(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let done = pool.remove_xattr(object.clone(), &args[0].bytes()).await;
    done.map_err(failed("removing", &name, &object, &args[0]))
}
