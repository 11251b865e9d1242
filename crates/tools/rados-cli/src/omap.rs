//! Pairs that objects have by key, and the header before them.

use super::fail::{Fail, errno, why};
use super::print::{hexdump, is_printable, shown};
use super::word::Word;
use super::work::{Work, word_of};
use super::xattr::stdin;
use bytes::Bytes;
use rados::{Errno, Op, op, pool::key_set};
use runtime::output::write_file;
use runtime::say::aside;
use std::io::Write;

/// Pairs or keys of one request.
const PAGE: u64 = 1024;

/// The object, the key, and the arguments behind them.
fn key(w: &Work<'_>) -> Result<(Bytes, Bytes, Vec<Word>), Fail> {
    let (object, args) = w.object(0)?;
    match (&w.options.omap_key_file, &args[..]) {
        (Some(file), _) => Ok((object, word_of(file)?, args)),
        (None, [key, args @ ..]) => Ok((object, key.bytes(), args.to_vec())),
        (None, []) => Err(Fail::Usage),
    }
}

fn failed<'a>(what: &'a str, at: &'a str, object: &'a Bytes) -> impl Fn(Errno) -> Fail + 'a {
    move |e| Fail::with(format_args!("error {what} {at}/{}", shown(object)), e)
}

fn failed_at<'a>(
    what: &'a str,
    at: &'a str,
    object: &'a Bytes,
    key: &'a Bytes,
) -> impl Fn(Errno) -> Fail + 'a {
    move |e| Fail::with(format_args!("error {what} {at}/{}/{}", shown(object), shown(key)), e)
}

/// Bytes to a file that is named, else their dump.
fn show(out: &mut dyn Write, what: &str, bytes: &Bytes, file: Option<&Word>) -> Result<(), Fail> {
    let Some(path) = file else {
        return Ok(write!(out, "{what} ({} bytes) :\n{}\n", bytes.len(), hexdump(bytes))?);
    };
    aside(&format!("Writing to {path}"));
    if path == "-" {
        return Ok(out.write_all(bytes)?);
    }

    let written = write_file(&path.path(), bytes);
    written.map_err(|e| Fail::with(format_args!("error writing {path}"), errno(&e)))
}

pub async fn keys(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let name = name.to_owned();
    let pool = pool.clone();
    let mut after = Bytes::new();
    loop {
        let page = pool.operate(object.clone(), Op::read().omap_get_keys(&after, PAGE)).await;
        let page = page.and_then(|a| op::omap_keys(&a.output(0)));
        let (keys, more) = page.map_err(failed("getting omap key set", &name, &object))?;
        for key in &keys {
            w.out.write_all(&[key, &b"\n"[..]].concat())?;
        }

        match keys.last() {
            Some(last) if more => after.clone_from(last),
            _ => return Ok(()),
        }
    }
}

pub async fn values(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let name = name.to_owned();
    let pool = pool.clone();
    let mut after = Bytes::new();
    loop {
        let page = pool.operate(object.clone(), Op::read().omap_get(&after, b"", PAGE)).await;
        let page = page.and_then(|a| op::omap_pairs(&a.output(0)));
        let (pairs, more) = page.map_err(failed("getting omap keys", &name, &object))?;
        for (key, value) in &pairs {
            if is_printable(key) {
                w.out.write_all(key)?;
            } else {
                write!(w.out, "key ({} bytes):\n{}", key.len(), hexdump(key))?;
            }
            w.out.write_all(b"\n")?;
            show(w.out, "value", value, None)?;
        }

        match pairs.last_key_value() {
            Some((last, _)) if more => after.clone_from(last),
            _ => return Ok(()),
        }
    }
}

pub async fn get(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, key, args) = key(w)?;
    if args.len() > 1 {
        return Err(Fail::Usage);
    }

    let found = pool.operate(object.clone(), Op::read().omap_get_by_keys(&key_set([&key]))).await;
    let found = found.and_then(|a| op::pairs(&a.output(0)));
    let found = found.map_err(failed_at("getting omap value", &name, &object, &key))?;
    match found.get(&key) {
        Some(value) => show(w.out, "value", value, args.first()),
        None => {
            let at = format!("{name}/{}/{}", shown(&object), shown(&key));
            writeln!(w.out, "No such key: {at}")?;
            Err(Fail::Silent)
        }
    }
}

pub async fn set(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, key, args) = key(w)?;
    let value = match (&w.options.input_file, &args[..]) {
        (Some(file), [] | [_]) => match word_of(file) {
            Err(Fail::Message(text)) => {
                return Err(Fail::Message(format!("error reading file {file}: {text}")));
            }
            read => read?,
        },
        (None, []) => stdin()?,
        (None, [value]) => value.bytes(),
        _ => return Err(Fail::Usage),
    };

    let done = pool.operate(object.clone(), Op::write().omap_set(&[(key.clone(), value)].into())).await;
    done.map(drop).map_err(failed_at("setting omap value", &name, &object, &key))
}

pub async fn remove(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, key, args) = key(w)?;
    if !args.is_empty() {
        return Err(Fail::Usage);
    }

    let done = pool.operate(object.clone(), Op::write().omap_remove(&key_set([&key]))).await;
    done.map(drop).map_err(failed_at("removing omap key", &name, &object, &key))
}

pub async fn clear(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let args = w.words[1..].iter().map(Word::bytes);
    let objects: Vec<Bytes> = args.chain(w.object.clone()).collect();
    if objects.is_empty() {
        return Err(Fail::Usage);
    }

    for object in objects {
        let done = pool.operate(object.clone(), Op::write().omap_clear()).await;
        let at = format!("{name}/{}", shown(&object));
        done.map_err(|e| Fail::Message(format!("error clearing omap keys {at}/{}", why(e))))?;
    }

    Ok(())
}

pub async fn get_header(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(0)?;
    let header = pool.operate(object.clone(), Op::read().omap_get_header()).await;
    let header = header.map_err(failed("getting omap header", &name, &object))?.output(0);
    show(w.out, "header", &header, args.first())
}

pub async fn set_header(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let op = Op::write().omap_set_header(args[0].bytes());
    let done = pool.operate(object.clone(), op).await;
    done.map(drop).map_err(failed("setting omap value", &name, &object))
}
