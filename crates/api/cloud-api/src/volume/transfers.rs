//! Transfers of volumes to another project.

use super::Reference;
use super::fields::{Boolean, DisplayText};
use super::volumes::Volume;
use crate::{Enveloped, IdOf, Late, Link, Omit, Text, request, response};

request! {
    /// `POST /volume-transfers`.
    pub struct NewTransfer: Open {
        volume_id: Late<Reference>,
        name: Late<DisplayText>,
        /// The snapshots stay with their project. Before 3.55 it must not be true.
        no_snapshots: Late<Boolean>,
    }

    /// `POST /volume-transfers/{transfer_id}/accept`.
    pub struct AcceptTransfer: Open {
        auth_key: Late<Text<1, 255>>,
    }
}

impl Enveloped for NewTransfer {
    const KEY: &str = "transfer";
}

impl Enveloped for AcceptTransfer {
    const KEY: &str = "accept";
}

response! {
    pub struct TransferResponse {
        transfer: Transfer,
    }

    /// A page of `GET /volume-transfers/detail`.
    pub struct Transfers {
        transfers: Vec<Transfer>,
        links: Omit<Vec<Link>> as "transfers_links",
        count: Omit<u64> where 45..,
    }

    /// An offer in full. One that was accepted is gone.
    pub struct Transfer {
        id: IdOf<Transfer>,
        volume_id: IdOf<Volume>,
        name: Option<String>,
        links: Vec<Link>,
        created_at: String,
        no_snapshots: bool where 55..,
        destination_project_id: Option<String> where 57..,
        source_project_id: String where 57..,
        accepted: bool where 57..,
        /// Only the response to its creation has it.
        auth_key: Omit<String>,
    }

    /// The response to an acceptance.
    pub struct TransferSummaryResponse {
        transfer: TransferSummary,
    }

    /// A page of `GET /volume-transfers`.
    pub struct TransferSummaries {
        transfers: Vec<TransferSummary>,
        links: Omit<Vec<Link>> as "transfers_links",
        count: Omit<u64> where 45..,
    }

    /// An offer in short.
    pub struct TransferSummary {
        id: IdOf<Transfer>,
        volume_id: IdOf<Volume>,
        name: Option<String>,
        links: Vec<Link>,
    }
}
