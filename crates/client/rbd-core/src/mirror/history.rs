//! An image's mirror snapshots, and what those of two sites say of each other. Pure.

use crate::header::{Header, input};
use types::rbd::mirror::SnapState;
use types::rbd::{MirrorNamespace, SnapInfo, SnapNamespace, snap_ns};
use types::{SnapId, Utime};

/// Why an unforced promotion is refused.
pub(super) const NOT_HANDED_OVER: &str = "the other site is primary, or its demotion has not arrived yet";

/// The name of a [kept](super::kept) snapshot begins so.
const KEPT: &str = ".mirror.kept.";

/// A mirror snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorSnap {
    /// The snapshot's id in its image.
    pub id: SnapId,
    /// What it stands for.
    pub state: SnapState,
    /// Its stored fields.
    pub fields: MirrorNamespace,
}

impl MirrorSnap {
    /// `None` for a snapshot of another kind.
    pub fn read(id: SnapId, namespace: &SnapNamespace) -> Option<MirrorSnap> {
        let rest = (namespace.kind == snap_ns::MIRROR).then_some(&namespace.rest)?;
        let fields: MirrorNamespace = denc::from_bytes(rest).ok()?;
        Some(MirrorSnap { id, state: SnapState::of(fields.state)?, fields })
    }

    /// It was taken at this site, and is no copy.
    pub fn is_original(&self) -> bool {
        matches!(self.state, SnapState::Primary | SnapState::PrimaryDemoted)
    }

    /// The image was given up with it.
    pub fn is_demoted(&self) -> bool {
        matches!(self.state, SnapState::PrimaryDemoted | SnapState::NonPrimaryDemoted)
    }

    /// A forced promotion begins with such a snapshot, which tells daemons to stop. Its bytes mean nothing.
    pub(super) fn is_orphan(&self) -> bool {
        !self.is_original() && self.fields.primary_uuid.is_empty()
    }

    fn is_whole(&self) -> bool {
        self.fields.complete && !self.is_orphan()
    }

    fn is_copy_of(&self, site: &str, snap: SnapId) -> bool {
        !self.is_original() && self.fields.primary_uuid == site && self.fields.primary_snap == snap.0
    }
}

pub(super) fn namespace(fields: &MirrorNamespace) -> SnapNamespace {
    SnapNamespace { kind: snap_ns::MIRROR, rest: input(|e| e.put(fields)) }
}

/// The name of a snapshot that is kept from now on. `label` says what it was.
pub(super) fn kept_name(now: Utime, id: SnapId, label: &str) -> String {
    format!("{KEPT}{}.{}.{label}", now.sec, id.0)
}

/// Since when a snapshot is kept; `None` for any other.
pub(super) fn kept_since(snap: &SnapInfo) -> Option<Utime> {
    if snap.namespace.kind != snap_ns::MIRROR {
        return None;
    }
    let (seconds, _) = snap.name.strip_prefix(KEPT)?.split_once('.')?;
    seconds.parse().ok().map(Utime::from_secs)
}

impl Header {
    /// Its mirror snapshots, oldest first. Those that a copy only keeps for a while are left out.
    pub fn mirror_snaps(&self) -> Vec<MirrorSnap> {
        let current = self.snaps.values().filter(|snap| kept_since(&snap.info).is_none());
        current.filter_map(|snap| MirrorSnap::read(snap.info.id, &snap.info.namespace)).collect()
    }

    /// The newest mirror snapshot whose data is complete.
    pub fn last_complete_mirror_snap(&self) -> Option<SnapId> {
        base(&self.mirror_snaps()).map(|snap| snap.id)
    }
}

/// The newest snapshot whose bytes are all there.
pub(super) fn base(snaps: &[MirrorSnap]) -> Option<&MirrorSnap> {
    snaps.iter().rfind(|snap| snap.is_whole())
}

/// The snapshot that says that the image's present bytes are between two states.
pub(super) fn unfinished(snaps: &[MirrorSnap]) -> Option<&MirrorSnap> {
    let since = base(snaps).map_or(SnapId(0), |base| base.id);
    snaps.iter().find(|snap| snap.id > since && !snap.is_original() && !snap.fields.complete)
}

/// No daemon may change the image any more.
pub(super) fn is_being_promoted(header: &Header) -> bool {
    header.mirror_snaps().last().is_some_and(|last| last.is_orphan() || last.state == SnapState::Primary)
}

/// The same, or a promotion has followed the snapshot `seen`. The image may have been demoted again since.
pub(crate) fn is_promoted_since(header: &Header, seen: SnapId) -> bool {
    is_being_promoted(header) || header.mirror_snaps().iter().any(|snap| snap.id > seen && snap.is_original())
}

/// How the two sites know each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Names<'a> {
    pub local: &'a str,
    pub remote: &'a str,
    /// The remote pool's uuid for this site as its peer.
    pub peer: &'a str,
}

/// Both sites have changed the image since they last had the same bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SplitBrain;

/// Where a copy stands in the remote image's history.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Position<'a> {
    /// The remote snapshot with the bytes of the local [`base`].
    pub from: Option<&'a MirrorSnap>,
    /// The next one to copy. It is the oldest, since the primary site prunes the newer ones first.
    pub next: Option<&'a MirrorSnap>,
}

/// The remote snapshot with the bytes of a local one.
fn counterpart<'a>(
    local: &MirrorSnap,
    remote: &'a [MirrorSnap],
    names: &Names<'_>,
) -> Option<&'a MirrorSnap> {
    remote.iter().find(|snap| match local.is_original() {
        true => snap.is_copy_of(names.local, local.id) && snap.is_whole(),
        false => local.is_copy_of(names.remote, snap.id),
    })
}

/// The last demotion that both sites have, if this site has taken all its later snapshots itself.
pub(super) fn last_handover(
    local: &[MirrorSnap],
    remote: &[MirrorSnap],
    names: &Names<'_>,
) -> Option<SnapId> {
    let is_shared = |snap: &MirrorSnap| {
        snap.is_demoted() && snap.is_whole() && counterpart(snap, remote, names).is_some()
    };
    let index = local.iter().rposition(is_shared)?;
    local[index + 1..].iter().all(MirrorSnap::is_original).then_some(local[index].id)
}

pub(super) fn position<'a>(
    local: &[MirrorSnap],
    remote: &'a [MirrorSnap],
    names: &Names<'_>,
) -> Result<Position<'a>, SplitBrain> {
    let from = base(local).map(|base| counterpart(base, remote, names).ok_or(SplitBrain)).transpose()?;
    let is_next = |snap: &&MirrorSnap| {
        from.is_none_or(|from| snap.id > from.id)
            && snap.is_original()
            && snap.is_whole()
            && snap.fields.peers.contains(names.peer)
    };
    Ok(Position { from, next: remote.iter().find(is_next) })
}

/// What a primary site lets go after it has taken a snapshot: a snapshot, with the peer that loses it.
///
/// Of the snapshots that a slow peer has yet to copy, `max` stay: the newest, and the oldest ones.
pub(super) fn surplus(snaps: &[MirrorSnap], peers: &[String], max: usize) -> Vec<(SnapId, String)> {
    let current = snaps.rsplit(|snap| snap.state != SnapState::Primary).next().unwrap_or_default();
    let of_peer = |peer: &String| {
        let linked: Vec<_> = current.iter().filter(|snap| snap.fields.peers.contains(peer)).collect();
        let middle = linked.get(max.max(3) - 1..linked.len().saturating_sub(1)).unwrap_or_default();
        Vec::from_iter(middle.iter().map(|snap| (snap.id, peer.clone())))
    };
    peers.iter().flat_map(of_peer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use SnapState::*;

    const NAMES: Names<'static> = Names { local: "here", remote: "there", peer: "us" };

    fn snap(id: u64, state: SnapState, copy_of: (&str, u64)) -> MirrorSnap {
        let primary_uuid = copy_of.0.to_owned();
        let primary_snap = copy_of.1;
        let peers = ["us".to_owned()].into();
        let fields =
            MirrorNamespace { complete: true, peers, primary_uuid, primary_snap, ..Default::default() };
        MirrorSnap { id: SnapId(id), state, fields }
    }

    fn own(id: u64, state: SnapState) -> MirrorSnap {
        snap(id, state, ("", 0))
    }

    fn ids(local: &[MirrorSnap], remote: &[MirrorSnap]) -> Result<[Option<u64>; 2], SplitBrain> {
        position(local, remote, &NAMES).map(|at| [at.from, at.next].map(|snap| Some(snap?.id.0)))
    }

    #[test]
    fn a_copy_goes_on_only_from_a_snapshot_that_both_sites_have() {
        let remote = [own(4, Primary), own(6, Primary), own(9, PrimaryDemoted)];
        assert_eq!(ids(&[], &remote), Ok([None, Some(4)]));
        assert_eq!(ids(&[snap(1, NonPrimary, ("there", 6))], &remote), Ok([Some(6), Some(9)]));
        assert_eq!(ids(&[snap(1, NonPrimaryDemoted, ("there", 9))], &remote), Ok([Some(9), None]));
        assert_eq!(ids(&[snap(1, NonPrimary, ("there", 5))], &remote), Err(SplitBrain));
        assert_eq!(ids(&[snap(1, NonPrimary, ("elsewhere", 6))], &remote), Err(SplitBrain));

        let demoted = [own(2, Primary), own(3, PrimaryDemoted)];
        let planned = [snap(7, NonPrimaryDemoted, ("here", 3)), own(8, Primary)];
        assert_eq!(ids(&demoted, &planned), Ok([Some(7), Some(8)]));
        assert_eq!(ids(&demoted, &[snap(7, NonPrimary, ("here", 2)), own(8, Primary)]), Err(SplitBrain));
    }

    #[test]
    fn a_slow_peer_keeps_what_it_is_copying_and_the_newest() {
        let snaps = Vec::from_iter((1..=7).map(|id| own(id, Primary)));
        let lost = |count: usize| {
            Vec::from_iter(surplus(&snaps[..count], &["us".into()], 5).into_iter().map(|(id, _)| id.0))
        };
        assert_eq!([lost(0), lost(5), lost(6), lost(7)], [vec![], vec![], vec![5], vec![5, 6]]);
    }
}
