//! Metadata definitions: the operator's catalog of properties, which dashboards offer in their forms. They
//! describe, and enforce nothing. A namespace is one record with all that is in it.

pub mod associations;
pub mod namespaces;
pub mod objects;
pub mod properties;
pub mod tags;

use cloud_api::NoContent;
use cloud_state::image::{Namespace, Times};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeMap;

/// Of a namespace's record. Glance's largest has 30 KiB.
const BYTES_MAX: usize = 1 << 20;

fn is_visible(ctx: &Ctx<'_>, namespace: &Namespace) -> bool {
    namespace.is_public || ctx.caller().sees(&namespace.owner)
}

fn missing(what: &str, name: &str) -> Fault {
    Fault::not_found(format!("Metadata definition {what} not found for name={name}."))
}

fn duplicate(what: &str, name: &str) -> Fault {
    Fault::conflict(format!("A metadata definition {what} with name={name} already exists."))
}

/// The namespace that the path names.
fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Namespace, Fault> {
    let name = ctx.param("namespace");
    let found = state.image.namespaces.get(name).filter(|namespace| is_visible(ctx, namespace));
    found.ok_or_else(|| missing("namespace", name))
}

fn store(state: &mut State, namespace: Namespace) -> Result<(), Fault> {
    if serde_json::to_vec(&namespace).is_ok_and(|bytes| bytes.len() > BYTES_MAX) {
        return Err(Fault::new(413, format!("A namespace holds {} MiB at most.", BYTES_MAX >> 20)));
    }
    state.image.namespaces.put(namespace);
    Ok(())
}

/// Changes what is in the namespace that the path names.
fn edit<T>(
    ctx: &Ctx<'_>,
    state: &mut State,
    change: impl FnOnce(&mut Namespace) -> Result<T, Fault>,
) -> Result<T, Halt> {
    let mut namespace = find(ctx, state)?.clone();
    let result = change(&mut namespace)?;
    store(state, namespace)?;
    Ok(result)
}

fn check_unprotected(namespace: &Namespace) -> Result<(), Fault> {
    if namespace.protected {
        let name = &namespace.name;
        return Err(Fault::forbidden(format!("Metadata definition namespace={name} is protected.")));
    }
    Ok(())
}

/// Deletes something in the namespace that the path names. What is missing gets 404, also in a protected one.
fn delete_in<T>(
    ctx: &Ctx<'_>,
    state: &mut State,
    delete: impl FnOnce(&mut Namespace) -> Result<T, Fault>,
) -> Result<NoContent, Halt> {
    edit(ctx, state, |namespace| delete(namespace).and_then(|_| check_unprotected(namespace)))?;
    Ok(NoContent::EMPTY)
}

fn insert<T>(all: &mut BTreeMap<String, T>, what: &str, name: &str, item: T) -> Result<(), Fault> {
    all.insert(name.to_owned(), item).map_or(Ok(()), |_| Err(duplicate(what, name)))
}

/// Takes out the item that the path names.
fn take<T>(ctx: &Ctx<'_>, all: &mut BTreeMap<String, T>, what: &str) -> Result<T, Fault> {
    all.remove(ctx.param("name")).ok_or_else(|| missing(what, ctx.param("name")))
}

fn now(ctx: &Ctx<'_>) -> Times {
    Times { created: ctx.now.into(), updated: ctx.now.into() }
}
