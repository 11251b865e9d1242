//! Requests and responses of `/compute/tls`, and of an agent's routes for TLS.

use crate::acme::Service;
use crate::{Fingerprint, Identity, Mode, Pins, Validity};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;

/// The body of `PUT /compute/tls`. What it leaves out stays as it is.
#[derive(Serialize, Deserialize, Clone, Debug, Default)]
#[serde(deny_unknown_fields)]
pub struct Update {
    /// The first update must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// Replaces the extra names in the members' certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<String>>,
    /// Replaces the operator's certificate; `null` removes it.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub certificate: Option<Option<Identity>>,
    /// Replaces one of the certificates that the steward gets by ACME.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acme: Option<AcmeUpdate>,
}

#[derive(Serialize, Deserialize, Clone, Debug)]
#[serde(deny_unknown_fields)]
pub struct AcmeUpdate {
    pub service: Service,
    /// `null` removes it.
    pub certificate: Option<Identity>,
}

fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<Identity>>, D::Error> {
    Option::deserialize(from).map(Some)
}

/// The response of `GET` and `PUT /compute/tls`. It holds no key.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// What the members serve.
    pub mode: Mode,
    /// The CAs; none while TLS is off.
    pub ca: Option<Roots>,
    /// Extra names in the members' certificates.
    pub names: Vec<String>,
    /// The operator's certificate.
    pub certificate: Option<Validity>,
    /// The certificates from ACME.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub acme: BTreeMap<Service, AcmeStatus>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct AcmeStatus {
    #[serde(flatten)]
    pub validity: Validity,
    /// See [`Identity::digest`].
    pub digest: Fingerprint,
}

/// The certificates of the cloud's CAs.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Roots {
    /// For clients of the API, as PEM.
    pub api: String,
    /// Of `api`.
    pub fingerprint: Fingerprint,
    /// For browsers that show consoles, as PEM.
    pub console: String,
    /// While the CAs are replaced, both texts have two. This is that of `api`'s second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_fingerprint: Option<Fingerprint>,
}

impl Roots {
    /// Of `api`.
    pub fn pins(&self) -> Pins {
        Pins(self.fingerprint.clone(), self.other_fingerprint.clone())
    }
}

/// The response of `GET /compute/agents/{host}/ca-proof`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Proof {
    /// See [`crate::token::proof`].
    pub proof: String,
}
