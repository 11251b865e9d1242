//! [`TlsSettings`]: the cloud's CAs, and how its members serve TLS. A cloud without TLS has no such record.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use tls_core::acme::Service;
use tls_core::api::Roots;
use tls_core::{Authorities, Checked, Mode};

/// The only record of its table. Like each record it is sealed, and so are the keys in it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// Never [`Mode::Off`].
    pub mode: Mode,
    pub cas: Authorities,
    /// Names for the members' certificates, besides their own.
    pub names: Vec<String>,
    /// The operator's.
    pub certificate: Option<Checked>,
}

impl Row for TlsSettings {
    const PREFIX: &'static str = "compute/tls/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        "settings".to_owned()
    }
}

/// While the CAs are replaced: those that clients trust besides the ones in use.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct OtherCas {
    pub cas: Authorities,
    /// They were in use. Otherwise they will be.
    pub is_former: bool,
}

impl Row for OtherCas {
    const PREFIX: &'static str = "compute/other-cas/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        "cas".to_owned()
    }
}

/// A certificate that the steward has got by ACME, for the API or for one host's consoles.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct AcmeCertificate {
    pub service: Service,
    pub certificate: Checked,
}

impl Row for AcmeCertificate {
    const PREFIX: &'static str = "compute/acme-certificates/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.service.to_string()
    }
}

impl TlsSettings {
    /// With new CAs.
    pub fn new(mode: Mode, cas: Authorities) -> TlsSettings {
        TlsSettings { mode, cas, names: Vec::new(), certificate: None }
    }

    /// The CAs without their keys.
    pub fn roots(&self, other: Option<&OtherCas>) -> Roots {
        let all = || [&self.cas].into_iter().chain(other.map(|other| &other.cas));
        Roots {
            api: all().map(|cas| cas.api.chain.as_str()).collect(),
            fingerprint: self.cas.fingerprint.clone(),
            console: all().map(|cas| cas.console.chain.as_str()).collect(),
            other_fingerprint: other.map(|other| other.cas.fingerprint.clone()),
        }
    }
}
