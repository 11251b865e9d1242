//! [`bundle`]: what a load balancer's reference to a secret or a container stands for.

use crate::entity::{find, id_in};
use crate::policy;
use cloud_api::secret::ContainerType;
use cloud_state::key_manager::{Container, Payload, Secret};
use cloud_state::{Ctx, State};
use http_core::Fault;
use tls_core::Identity;
use tls_core::bundle::Bundle;

/// What a reference is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A key with its chain: a secret with PKCS#12, or a container of the type `certificate`.
    Identity,
    /// A secret with the certificates of CAs.
    Authorities,
    /// A secret with CRLs.
    Revocations,
}

fn payload(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<Vec<u8>, Fault> {
    let secret = find::<Secret>(ctx, state, id, policy::DECRYPT)?;
    let bytes = secret.details.payload.as_ref().map(Payload::bytes);
    bytes.ok_or_else(|| Fault::not_found(format!("Secret {id} has no payload.")))
}

fn of_container(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<Identity, Fault> {
    let container = &find::<Container>(ctx, state, id, policy::SHOW)?.details;
    let part = |name: &str| {
        let contained = container.secrets.iter().find(|one| one.name.as_deref() == Some(name));
        let bytes = contained.map(|one| payload(ctx, state, &one.secret)).transpose();
        bytes.map(|bytes| bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    };

    let is_of_certificate = container.kind == ContainerType::Certificate.as_str();
    match (part("certificate")?, part("private_key")?) {
        (Some(certificate), Some(key)) if is_of_certificate => {
            let intermediates = part("intermediates")?.unwrap_or_default();
            if !intermediates.trim().is_empty() && !intermediates.replace('\0', "").contains("-----BEGIN") {
                return Err(Fault::bad_request(
                    "The container's intermediates must be PEM, or PKCS#7 as PEM.",
                ));
            }
            Ok(Identity { chain: certificate + "\n" + &intermediates, key })
        }
        _ => {
            Err(Fault::bad_request("The container must be of the type certificate, and have a private_key."))
        }
    }
}

/// Its bytes, unchecked, if the caller may read them.
pub fn bundle(ctx: &Ctx<'_>, state: &State, reference: &str, purpose: Purpose) -> Result<Bundle, Fault> {
    let id = id_in(reference);
    match purpose {
        Purpose::Identity if state.key_manager.containers.get(id).is_some() => {
            of_container(ctx, state, id).map(Bundle::Pem)
        }
        Purpose::Identity => payload(ctx, state, id).map(Bundle::Pkcs12),
        Purpose::Authorities => payload(ctx, state, id).map(Bundle::Authorities),
        Purpose::Revocations => payload(ctx, state, id).map(Bundle::Revocations),
    }
}
