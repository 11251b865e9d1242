//! `POST /servers/{server_id}/clone`: loligo's own call that copies a server.

use super::fields::Name;
use super::servers::Server;
use crate::{Defaulted, Enveloped, Flag, IdOf, List, request, response};

request! {
    #[derive(Default)]
    pub struct NewClone: Closed {
        name: Name,
        /// Start the clone when it has its disks.
        start: Defaulted<Flag>,
        /// The devices of the source's disks that the clone does not get.
        exclude: Defaulted<List<Name, 1024>>,
        /// The clone gets no network cards.
        without_networks: Defaulted<Flag>,
        /// The clone's TPM has the keys and the identity of the source's. Otherwise it is new.
        copy_tpm: Defaulted<Flag>,
    }
}

impl Enveloped for NewClone {
    const KEY: &str = "clone";
}

response! {
    pub struct CloneResponse {
        server_id: IdOf<Server>,
    }
}
