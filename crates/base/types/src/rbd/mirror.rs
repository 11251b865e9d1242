//! The records of mirroring in a pool's object `rbd_mirroring` (`cls/rbd/cls_rbd_types.h`).

use crate::Utime;
use denc::{Decode, Decoder, DencError, Encode, Encoder};

/// Declares an enum with stock's numbers and names.
macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $word:literal),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($variant),* }

        impl $name {
            /// By its number.
            pub fn of(number: u8) -> Option<$name> {
                [$($name::$variant),*].get(usize::from(number)).copied()
            }
            /// By its name.
            pub fn named(word: &str) -> Option<$name> {
                [$($name::$variant),*].into_iter().find(|value| value.word() == word)
            }
            /// As `rbd` shows it.
            pub fn word(self) -> &'static str {
                match self { $($name::$variant => $word),* }
            }
        }
    };
}

numbered! {
    /// Which images of a pool are mirrored: none, chosen ones, or all with a journal.
    PoolMode { Disabled = "disabled", Image = "image", Pool = "pool" }
}
numbered! {
    /// How an image's changes reach the other site.
    ImageMode { Journal = "journal", Snapshot = "snapshot" }
}
numbered! {
    /// The state of an image's mirroring. `Creating` is a copy that a daemon has not finished making.
    ImageState { Disabling = "disabling", Enabled = "enabled", Disabled = "disabled", Creating = "creating" }
}
numbered! {
    /// Whether this site receives from a peer, sends to it, or both.
    Direction { Rx = "rx-only", Tx = "tx-only", RxTx = "rx-tx" }
}
numbered! {
    /// What a mirror snapshot stands for. A demoted one is the last before the image changes sides.
    SnapState {
        Primary = "primary",
        PrimaryDemoted = "demoted",
        NonPrimary = "non-primary",
        NonPrimaryDemoted = "demoted",
    }
}
numbered! {
    /// What a site's daemon does with an image.
    Replay {
        Unknown = "unknown",
        Error = "error",
        Syncing = "syncing",
        Starting = "starting_replay",
        Replaying = "replaying",
        Stopping = "stopping_replay",
        Stopped = "stopped",
    }
}

/// An image's mirroring (`cls::rbd::MirrorImage`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    /// The same in all clusters.
    pub global_id: String,
    /// The number of an [`ImageState`].
    pub state: u8,
    /// The number of an [`ImageMode`].
    pub mode: u8,
}

impl Mirror {
    /// True in this state.
    pub fn is(&self, state: ImageState) -> bool {
        self.state == state as u8
    }

    /// False for mirroring by the journal.
    pub fn is_by_snapshots(&self) -> bool {
        self.mode == ImageMode::Snapshot as u8
    }
}

impl Default for Mirror {
    /// None.
    fn default() -> Self {
        Mirror { global_id: String::new(), state: ImageState::Disabled as u8, mode: 0 }
    }
}

impl Encode for Mirror {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.put(&self.global_id);
            e.u8(self.state);
            e.u8(self.mode);
        });
    }
}

impl Decode for Mirror {
    const MIN_SIZE: usize = 11;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("MirrorImage", 2)?;
        let global_id = d.string()?;
        let state = d.u8()?;
        Ok(Mirror { global_id, state, mode: if v >= 2 { d.u8()? } else { 0 } })
    }
}

/// A cluster that we mirror with (`cls::rbd::MirrorPeer`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Peer {
    /// This pool's name for it.
    pub uuid: String,
    /// Its site's name.
    pub site: String,
    /// Our user there.
    pub client: String,
    /// The number of a [`Direction`].
    pub direction: u8,
    /// The uuid of its pool, once its daemon has been here.
    pub mirror_uuid: String,
    /// When that was last.
    pub last_seen: Utime,
}

impl Peer {
    /// This site copies the peer's images.
    pub fn is_source(&self) -> bool {
        self.direction != Direction::Tx as u8
    }

    /// The peer copies this site's images.
    pub fn is_target(&self) -> bool {
        self.direction != Direction::Rx as u8
    }
}

impl Encode for Peer {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.put(&self.uuid);
            e.put(&self.site);
            e.put(&self.client);
            // A pool's id, unused since 15.x.
            e.i64(-1);
            e.u8(self.direction);
            e.put(&self.mirror_uuid);
            e.put(&self.last_seen);
        });
    }
}

impl Decode for Peer {
    const MIN_SIZE: usize = 26;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("MirrorPeer", 2)?;
        let uuid = d.string()?;
        let site = d.string()?;
        let client = d.string()?;
        let _pool = d.i64()?;
        let mut peer = Peer { uuid, site, client, direction: Direction::RxTx as u8, ..Peer::default() };
        if v >= 2 {
            (peer.direction, peer.mirror_uuid, peer.last_seen) = (d.u8()?, d.string()?, d.get()?);
        }

        Ok(peer)
    }
}

/// One site's view of an image (`cls::rbd::MirrorImageSiteStatus`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SiteStatus {
    /// Empty for this site.
    pub mirror_uuid: String,
    /// The number of a [`Replay`].
    pub state: u8,
    /// For people.
    pub description: String,
    /// When it was said.
    pub last_update: Utime,
    /// The daemon that said it still runs.
    pub up: bool,
}

impl SiteStatus {
    fn encode_fields(&self, e: &mut Encoder, with_uuid: bool) {
        if with_uuid {
            e.put(&self.mirror_uuid);
        }

        e.u8(self.state);
        e.put(&self.description);
        e.put(&self.last_update);
        e.bool(self.up);
    }

    fn decode_fields(d: &mut Decoder<'_>, with_uuid: bool) -> Result<SiteStatus, DencError> {
        Ok(SiteStatus {
            mirror_uuid: if with_uuid { d.string()? } else { String::new() },
            state: d.u8()?,
            description: d.string()?,
            last_update: d.get()?,
            up: d.bool()?,
        })
    }
}

impl Encode for SiteStatus {
    fn encode(&self, e: &mut Encoder) {
        // Another site's is not for decoders that know of one site only.
        let v = if self.mirror_uuid.is_empty() { 1 } else { 2 };
        e.versioned(v, v, |e| self.encode_fields(e, v >= 2));
    }
}

impl Decode for SiteStatus {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("MirrorImageSiteStatus", 2)?;
        SiteStatus::decode_fields(&mut d, v >= 2)
    }
}

/// All sites' views of an image (`cls::rbd::MirrorImageStatus`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    /// This site's is first, if it has one.
    pub sites: Vec<SiteStatus>,
}

impl Status {
    /// This site's.
    pub fn local(&self) -> Option<&SiteStatus> {
        self.sites.iter().find(|s| s.mirror_uuid.is_empty())
    }

    /// The others'.
    pub fn remote(&self) -> impl Iterator<Item = &SiteStatus> {
        self.sites.iter().filter(|s| !s.mirror_uuid.is_empty())
    }
}

impl Encode for Status {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            self.local().cloned().unwrap_or_default().encode_fields(e, false);
            e.bool(self.local().is_some());
            e.count(self.remote().count());
            self.remote().for_each(|s| s.encode_fields(e, true));
        });
    }
}

impl Decode for Status {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("MirrorImageStatus", 2)?;
        let local = SiteStatus::decode_fields(&mut d, false)?;
        let mut sites = Vec::from_iter((v < 2 || d.bool()?).then_some(local));
        for _ in 0..if v < 2 { 0 } else { d.u32()? } {
            sites.push(SiteStatus::decode_fields(&mut d, true)?);
        }

        Ok(Status { sites })
    }
}
