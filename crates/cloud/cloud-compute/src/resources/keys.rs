//! Key pairs: public keys by which users get into their servers. A private key is made only if its user sent
//! no public one, and is returned once.

use super::public_keys::{self, KeyError};
use super::quotas;
use crate::{input, policy as rule, query};
use aws_lc_rs::digest;
use cloud_api::compute::create::InlineKeyPair;
use cloud_api::compute::keypairs::{self as api, CreateKeyPair, CreateKeyPairResponse, KeyType};
use cloud_api::{Accepted, Created, NoContent, Response, Success};
use cloud_route::Either;
use cloud_state::compute::KeyPair;
use cloud_state::rights::Target;
use cloud_state::{Ctx, Halt, State, Timestamp, ToChange, Work, WorkResult};
use host_state::Key;
use http_core::Fault;
use md5::{Digest, Md5};
use tls_core::work::{Output, Work as TlsWork};

fn colons(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect::<Vec<_>>().join(":")
}

/// The fingerprint of a public key, as Nova writes it: MD5 for SSH, SHA-1 for certificates.
fn fingerprint(key_type: KeyType, public: &str) -> Result<String, KeyError> {
    Ok(match key_type {
        KeyType::X509 => {
            let der = public_keys::x509_bytes(public)?;
            colons(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &der).as_ref())
        }
        KeyType::Ssh => colons(&Md5::digest(public_keys::ssh_bytes(public)?)),
    })
}

fn invalid_key(why: KeyError) -> Fault {
    Fault::bad_request(format!("Keypair data is invalid: failed to generate fingerprint: {why}."))
}

/// The key of `loligo:key_pair` in `POST /servers`.
pub fn inline(key: InlineKeyPair) -> Result<Key, Fault> {
    // No stricter, since a key that an earlier release has accepted must come back with its server.
    fingerprint(key.key_type, &key.public_key).map_err(invalid_key)?;
    Ok(Key { name: key.name, kind: key.key_type.as_str().to_owned(), public: key.public_key })
}

/// A new pair: the public key, and the private one. RSA takes too long for the machine's thread.
fn generate(ctx: &Ctx<'_>, user: &str, key_type: KeyType) -> Result<(String, Option<String>), Halt> {
    let work = TlsWork::KeyPair { user: user.to_owned(), is_x509: key_type == KeyType::X509 };
    match ctx.work(Work::Tls(work))? {
        WorkResult::Tls(Ok(Output::KeyPair(pair))) => Ok((pair.chain, Some(pair.key))),
        WorkResult::Tls(Err(why)) => Err(Fault::new(500, format!("No key could be made: {why}.")).into()),
        _ => unreachable!("a result fits its work"),
    }
}

/// Whose keys the request is about. Administrators may name somebody.
fn owner(ctx: &Ctx<'_>, named: Option<String>) -> Result<String, Fault> {
    let own = &ctx.caller().token.user;
    match named.filter(|_| ctx.is_from(10)) {
        Some(user) => rule::KEYPAIRS_OF_USER.check_on(ctx, &Target::user(&user)).map(|()| user),
        None => Ok(own.clone()),
    }
}

fn summary(k: &KeyPair) -> api::KeyPairSummary {
    api::KeyPairSummary {
        name: k.name.clone(),
        public_key: k.public.clone(),
        fingerprint: k.fingerprint.clone(),
        key_type: k.kind.clone(),
    }
}

/// `GET /os-keypairs`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::KeyPairs>, Halt> {
    let user = owner(ctx, ctx.request.query("user_id"))?;
    let all: Vec<&KeyPair> = state.compute.keys.starting(&format!("{user}/")).collect();
    query::only_keys(ctx, 75, &["user_id", "limit", "marker"])?;
    let cut = query::paging(ctx, 35)?.cut(all, |k| &k.name).ok_or_else(|| query::unknown_marker(ctx))?;
    let keypairs = cut.items.iter().map(|k| api::KeyPairItem { keypair: summary(k) }).collect();
    Ok(Success::new(api::KeyPairs { keypairs, keypairs_links: query::next_link(ctx, &cut, |k| &k.name) }))
}

/// The key pair that the path names.
fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s KeyPair, Fault> {
    query::only_keys(ctx, 75, &["user_id"])?;
    let user = owner(ctx, ctx.request.query("user_id"))?;
    let name = ctx.param("name");
    let found = state.compute.keys.get(&KeyPair::key_of(&user, name));
    found.ok_or_else(|| Fault::not_found(format!("Keypair {name} not found for user {user}")))
}

/// `GET /os-keypairs/{name}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::KeyPairResponse>, Halt> {
    let k = find(ctx, state)?;
    let keypair = api::KeyPair {
        summary: summary(k),
        id: k.number.into(),
        user_id: k.user.clone(),
        created_at: k.created.micros(),
        updated_at: (),
        deleted: false,
        deleted_at: (),
    };
    Ok(Success::new(api::KeyPairResponse { keypair }))
}

/// `POST /os-keypairs`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: CreateKeyPair,
) -> Result<Either<Created<CreateKeyPairResponse>, Success<CreateKeyPairResponse>>, Halt> {
    let api::NewKeyPair { name, public_key, key_type, user_id } = body.keypair;
    let more = if ctx.is_from(92) { "@." } else { "" };
    if !input::is_key(&name, more) || name.trim() != name {
        return Err(
            Fault::bad_request("Keypair data is invalid: Keypair name contains unsafe characters").into()
        );
    }

    let user = owner(ctx, user_id)?;
    let key_type = key_type.unwrap_or(KeyType::Ssh);
    if state.compute.keys.get(&KeyPair::key_of(&user, &name)).is_some() {
        return Err(Fault::conflict(format!("Key pair '{name}' already exists.")).into());
    }

    let count = state.compute.keys.starting(&format!("{user}/")).count() as i64;
    let project = ctx.caller().project().unwrap_or_default();
    if quotas::limit(&state.compute, project, &user, "key_pairs").is_some_and(|most| count >= most) {
        return Err(Fault::forbidden("Quota exceeded, too many key pairs.").into());
    }

    let (public, private_key) = match public_key {
        Some(public) => {
            let check =
                if key_type == KeyType::X509 { public_keys::check_x509 } else { public_keys::check_ssh };
            check(&public).map_err(invalid_key)?;
            (public, None)
        }
        None if ctx.is_from(92) => {
            return Err(Fault::bad_request("'public_key' is a required property").into());
        }
        None => generate(ctx, &user, key_type)?,
    };

    let kind = key_type.as_str().to_owned();
    let fingerprint = fingerprint(key_type, &public).map_err(invalid_key)?;
    let number = state.compute.number("keypair");
    let created = Timestamp::from(ctx.now);
    let key = KeyPair { user, name, kind, public, fingerprint, number, created };
    let keypair = api::CreatedKeyPair { summary: summary(&key), user_id: key.user.clone(), private_key };
    state.compute.keys.put(key);

    let body = CreateKeyPairResponse { keypair };
    Ok(if ctx.is_from(2) { Either::Left(Response::new(body)) } else { Either::Right(Response::new(body)) })
}

/// `DELETE /os-keypairs/{name}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Either<NoContent, Accepted>, Halt> {
    let key = find(ctx, state)?.to_change(ctx, rule::KEYPAIRS_OF_USER)?;
    state.compute.keys.delete(key);
    Ok(if ctx.is_from(2) { Either::Left(NoContent::EMPTY) } else { Either::Right(Accepted::EMPTY) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_are_novas() {
        let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f wk\n";
        assert_eq!(
            fingerprint(KeyType::Ssh, key).unwrap(),
            "0f:a2:0a:d7:38:3e:65:45:08:6b:63:84:1c:ff:dc:ba"
        );
        assert_eq!(fingerprint(KeyType::X509, key), Err(KeyError::Certificate));
    }
}
