//! [`TlsSettings`]: the cloud's CAs, and how its members serve TLS. A cloud without TLS has no such record.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use tls_core::api::{Roots, Status};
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

impl TlsSettings {
    /// With new CAs.
    pub fn new(mode: Mode, cas: Authorities) -> TlsSettings {
        TlsSettings { mode, cas, names: Vec::new(), certificate: None }
    }

    /// The CAs without their keys.
    pub fn roots(&self) -> Roots {
        let Authorities { api, fingerprint, console } = &self.cas;
        Roots { api: api.chain.clone(), fingerprint: fingerprint.clone(), console: console.chain.clone() }
    }

    /// The settings without their keys.
    pub fn status(&self) -> Status {
        let certificate = self.certificate.as_ref().map(|c| c.validity.clone());
        Status { mode: self.mode, ca: Some(self.roots()), names: self.names.clone(), certificate }
    }
}
