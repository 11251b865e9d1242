//! A balancer's own copies of keys, CAs and CRLs.
//!
//! A secret is read once, with the rights of the user who names it. So whatever happens to the secret later
//! leaves the balancer as it is, also on its next host.

use crate::kind::{invalid, parts};
use cloud_api::balancer::SECRETS_MAX;
use cloud_secret::Purpose;
use cloud_state::balancer::{Balancer, FilesBy, Listener, Pool, Resource, Tables, TlsFile};
use cloud_state::table::Row;
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, State, Work, WorkResult};
use data_encoding::HEXLOWER;
use hostnet_core::balancer::settings::{Pem, SecretRef};
use http_core::Fault;
use std::collections::{BTreeMap, BTreeSet};
use tls_core::bundle::Converted;
use tls_core::work::{Output, Work as TlsWork};

/// Of all files of one balancer.
const BYTES_MAX: u64 = 1 << 20;

pub fn find<'t>(all: &'t Tables, balancer: &str, secret: &SecretRef) -> Option<&'t TlsFile> {
    all.files.get(&TlsFile::key_of(balancer, &secret.file))
}

/// A worker checks it: to open PKCS#12 takes many rounds of a hash.
fn read(ctx: &Ctx<'_>, state: &State, reference: &str, purpose: Purpose) -> Result<Converted, Halt> {
    // Octavia answers 400 also for what is missing or forbidden.
    let bundle = cloud_secret::bundle(ctx, state, reference, purpose).map_err(|fault| {
        invalid(format!("Could not retrieve {reference} from this cloud's key manager. {}", fault.message))
    })?;

    let user = ctx.caller().token.user.clone();
    match ctx.work(Work::Tls(TlsWork::Convert { user, bundle }))? {
        WorkResult::Tls(Ok(Output::Converted(converted))) => Ok(converted),
        WorkResult::Tls(Err(why)) => Err(invalid(format!("{reference} cannot be used: {why}.")).into()),
        _ => unreachable!("a result fits its work"),
    }
}

/// Gives a balancer a copy of what a reference stands for. [`settle`] must follow.
pub fn copy(
    ctx: &Ctx<'_>,
    state: &mut State,
    balancer: &str,
    reference: String,
    purpose: Purpose,
) -> Result<SecretRef, Halt> {
    let Converted { pem, validity } = read(ctx, state, &reference, purpose)?;
    let name = HEXLOWER.encode(&mac(b"file", &[pem.as_bytes()])[..16]);
    let file = TlsFile { balancer: balancer.to_owned(), name: name.clone(), pem: Pem(pem), validity };
    state.balancer.files.put(file);
    Ok(SecretRef { reference, file: name })
}

fn references<'t>(all: &'t Tables, balancer: &str) -> impl Iterator<Item = &'t SecretRef> + use<'t> {
    let listeners = parts::<Listener>(all, balancer).flat_map(|row| &row.settings.tls);
    let pools = parts::<Pool>(all, balancer).flat_map(|row| &row.settings.tls);
    listeners.flat_map(|tls| tls.secrets()).chain(pools.flat_map(|tls| tls.common.secrets()))
}

/// A request runs again for each secret that it names. So one that makes a whole balancer calls this after
/// each part, and ends early.
pub fn check_count(all: &Tables, balancer: &str) -> Result<(), Fault> {
    let has_files = all.files.totals(FilesBy::Balancer(balancer)).count > 0;
    if has_files && references(all, balancer).count() > SECRETS_MAX {
        return Err(invalid(format!("A load balancer has at most {SECRETS_MAX} references to secrets.")));
    }
    Ok(())
}

/// Removes the copies that a balancer no longer names, and bounds the others.
pub fn settle(all: &mut Tables, balancer: &str) -> Result<(), Fault> {
    let own = FilesBy::Balancer(balancer);
    if all.files.totals(own).count == 0 {
        return Ok(());
    }
    check_count(all, balancer)?;

    let named: BTreeSet<&String> = references(all, balancer).map(|secret| &secret.file).collect();
    let unused: Vec<String> =
        all.files.by(own).filter(|file| !named.contains(&file.name)).map(Row::key).collect();
    for key in unused {
        all.files.remove(&key);
    }

    if all.files.totals(own).amounts[0] > BYTES_MAX {
        return Err(invalid(format!(
            "A load balancer has at most {BYTES_MAX} bytes of certificates and CRLs."
        )));
    }
    Ok(())
}

/// True if an enabled listener or pool needs this file.
fn is_in_use(all: &Tables, file: &TlsFile) -> bool {
    let listeners = parts::<Listener>(all, &file.balancer).filter(|row| row.is_up);
    let listeners = listeners.flat_map(|row| &row.settings.tls).flat_map(|tls| tls.secrets());
    let pools = parts::<Pool>(all, &file.balancer).filter(|row| row.is_up);
    let pools = pools.filter_map(|row| row.settings.tls_in_use()).flat_map(|tls| tls.secrets());
    listeners.chain(pools).any(|secret| secret.file == file.name)
}

/// The enabled balancers that use a file which ends before `end`, each with the first to end. `end` is in
/// seconds since 1970.
pub fn expiring(state: &State, end: i64) -> Vec<(&Resource<Balancer>, &TlsFile)> {
    let all = &state.balancer;
    let mut first = BTreeMap::new();
    for file in all.files.by(FilesBy::Expiry).take_while(|file| file.validity.not_after < end) {
        let Some(balancer) = all.balancers.get(&file.balancer).filter(|balancer| balancer.is_up) else {
            continue;
        };
        if !first.contains_key(&file.balancer) && is_in_use(all, file) {
            first.insert(&file.balancer, (balancer, file));
        }
    }
    first.into_values().collect()
}
