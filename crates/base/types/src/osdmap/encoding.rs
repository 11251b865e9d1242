//! Which features a map is encoded with.
//!
//! The monitors choose them for each epoch, and write them into its incremental. OSDs encode the full map
//! with the same features to check its crc. A peer that lacks some of them gets an encoding of its own.

use super::incremental::OsdMapIncremental;
use super::map::{OsdMap, release};
use crate::features::{self, INCARNATION_3};
use bytes::Bytes;
use denc::{DencError, Features};

const REEF_BIT: u64 = features::SERVER_REEF & !INCARNATION_3;
const TENTACLE_BIT: u64 = features::SERVER_TENTACLE & !INCARNATION_3;

/// The features that change a map's bytes.
const SIGNIFICANT: u64 = features::MSG_ADDR2
    | features::SERVER_LUMINOUS
    | features::SERVER_MIMIC
    | features::SERVER_NAUTILUS
    | features::SERVER_OCTOPUS
    | features::SERVER_REEF
    | features::SERVER_TENTACLE;

/// The encoding of Ceph 16. It lacks the bit that OSDs of Ceph 18 would take for their own, and for which
/// they would compute another crc.
pub const PACIFIC_ENCODING: Features = Features(features::PACIFIC & !REEF_BIT);
/// What the monitors of Ceph 18 and 19 choose (`OSDMap::SIGNIFICANT_FEATURES`).
const REEF_ENCODING: Features = Features(0x0f00_0880_9021_2a04);
const TENTACLE_ENCODING: Features = Features(REEF_ENCODING.0 | TENTACLE_BIT);

/// What remains of a map's features, `own`, for a peer.
pub fn encoding_for(own: Features, peer: Features) -> Features {
    let mut lacking = SIGNIFICANT & !peer.0;
    if !features::has_reused(peer, features::SERVER_REEF) {
        lacking |= REEF_BIT | TENTACLE_BIT;
    }

    Features(own.0 & !lacking)
}

/// True if a peer can be sent any map as it is stored.
pub fn reads_every_encoding(peer: Features) -> bool {
    features::has_reused(peer, SIGNIFICANT)
}

impl OsdMap {
    /// The newest encoding that all OSDs of this map know (`OSDMap::get_encoding_features`).
    pub fn encoding_features(&self) -> Features {
        match self.require_osd_release {
            release::TENTACLE.. => TENTACLE_ENCODING,
            release::REEF | release::SQUID => REEF_ENCODING,
            _ => PACIFIC_ENCODING,
        }
    }

    /// The bytes for a store or a file.
    pub fn stored_bytes(&self) -> Bytes {
        self.to_bytes(self.encoding_features())
    }

    /// The bytes for a peer.
    pub fn bytes_for(&self, peer: Features) -> Bytes {
        self.to_bytes(encoding_for(self.encoding_features(), peer))
    }
}

impl OsdMapIncremental {
    /// The features for which `full_crc` holds.
    pub fn features(&self) -> Features {
        if self.encode_features == 0 { PACIFIC_ENCODING } else { Features(self.encode_features) }
    }

    /// The bytes for a peer. `full_crc`, which only OSDs check, is left as it is.
    pub fn into_bytes_for(mut self, peer: Features) -> Result<Bytes, DencError> {
        let features = encoding_for(self.features(), peer);
        if !self.fullmap.is_empty() {
            self.fullmap = denc::from_bytes::<OsdMap>(&self.fullmap)?.to_bytes(features);
        }

        Ok(denc::to_bytes(&self, features))
    }
}
