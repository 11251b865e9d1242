//! Heartbeats in simulated time.

use super::*;

const PEER: OsdId = OsdId(1);

fn peers(up_from: u32, place: Place) -> BTreeMap<OsdId, HbPeer> {
    [(PEER, HbPeer { up_from: Epoch(up_from), addrs: Default::default(), place })].into()
}

fn one_peer() -> Heartbeats {
    let mut hb = Heartbeats::new(HbConfig { host_grace: Duration::ZERO, ..HbConfig::default() });
    hb.set_peers(&peers(3, Place::OtherHost));
    hb
}

fn run(hb: &mut Heartbeats, secs: std::ops::Range<u32>, answered: &[HbNet]) -> Vec<HbAction> {
    let mut actions = Vec::new();
    for s in secs {
        let now = Utime::from_secs(s);
        let mut out = Vec::new();
        hb.on_tick(now, |_| false, &mut out);
        for a in out.clone() {
            if let HbAction::Ping { osd, net, stamp, .. } = a
                && answered.contains(&net)
            {
                hb.on_reply(now, osd, net, stamp, &mut out);
            }
        }

        actions.extend(out.into_iter().filter(|a| !matches!(a, HbAction::Ping { .. })));
    }

    actions
}

#[test]
fn a_peer_that_answers_is_never_reported() {
    assert_eq!(run(&mut one_peer(), 100..300, &HbNet::BOTH), []);
}

#[test]
fn a_silent_peer_is_reported_after_the_grace_and_again_while_it_stays_silent() {
    let actions = run(&mut one_peer(), 100..132, &[]);
    assert!(matches!(actions[0], HbAction::ReportFailed { osd: OsdId(1), immediate: false, .. }));
    assert_eq!(actions.len(), 3);
}

#[test]
fn one_silent_side_is_enough_and_an_answer_takes_the_report_back() {
    let mut hb = one_peer();
    assert!(!run(&mut hb, 100..125, &[HbNet::Back]).is_empty());
    let actions = run(&mut hb, 125..140, &HbNet::BOTH);
    assert!(actions.contains(&HbAction::ReportAlive { osd: OsdId(1) }));
}

#[test]
fn forgotten_pings_are_not_held_against_a_peer() {
    let mut hb = one_peer();
    run(&mut hb, 100..120, &[]);
    hb.forget_pings();
    assert_eq!(run(&mut hb, 120..140, &[]), []);
}

#[test]
fn a_refused_connection_is_reported_at_once() {
    let mut hb = one_peer();
    let mut out = Vec::new();
    hb.on_refused(Utime::from_secs(100), OsdId(1), &mut out);
    assert!(matches!(out[..], [HbAction::ReportFailed { immediate: true, .. }]));
}

#[test]
fn a_peer_that_came_up_anew_starts_clean() {
    let mut hb = one_peer();
    run(&mut hb, 100..120, &[]);
    hb.set_peers(&peers(9, Place::OtherHost));
    assert_eq!(run(&mut hb, 120..140, &[]), []);
}

/// What the other side does with a ping.
#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Answered,
    Unread,
    Lost,
}

struct Quick {
    hb: Heartbeats,
    now: Utime,
    is_lease_in_use: bool,
    sizes: Vec<u32>,
}

impl Quick {
    fn new(place: Place) -> Quick {
        let mut hb = Heartbeats::new(HbConfig::default());
        hb.set_peers(&peers(3, place));
        Quick { hb, now: Utime::from_secs(100), is_lease_in_use: false, sizes: Vec::new() }
    }

    /// Ticks four times a second, and gives what is then reported.
    fn run(&mut self, millis: u64, fate: Fate) -> Vec<Silence> {
        for _ in 0..millis / 250 {
            self.now = self.now + Duration::from_millis(250);
            let mut out = Vec::new();
            self.hb.on_tick(self.now, |_| self.is_lease_in_use, &mut out);

            for action in out {
                let HbAction::Ping { osd, net, stamp, bytes, .. } = action else { continue };
                self.sizes.push(bytes);
                match fate {
                    Fate::Answered => assert!(self.hb.on_reply(self.now, osd, net, stamp, &mut Vec::new())),
                    Fate::Unread => self.hb.on_delivered(osd, net),
                    Fate::Lost => {}
                }
            }
        }

        self.hb.silent_peers(self.now).iter().map(|peer| peer.silence).collect()
    }
}

#[test]
fn a_dead_host_is_found_within_the_host_grace_and_after_its_lease() {
    let mut quick = Quick::new(Place::Watched);
    assert_eq!(quick.run(10_000, Fate::Answered), []);

    assert_eq!(quick.run(1750, Fate::Lost), []);
    assert!(quick.hb.config().lease() < Duration::from_millis(1750));
    assert_eq!(quick.run(250, Fate::Lost), [Silence::Unreachable; 2]);
    assert_eq!(quick.run(1000, Fate::Answered), []);
}

#[test]
fn an_osd_that_hangs_is_not_taken_for_a_dead_host_and_its_buffers_do_not_fill() {
    let mut quick = Quick::new(Place::Watched);
    assert_eq!(quick.run(60_000, Fate::Unread), [Silence::Unanswered; 2]);
    assert!(quick.sizes.iter().sum::<u32>() < 2 * (32 << 10));
}

#[test]
fn a_reporter_that_stood_still_accuses_nobody() {
    let mut quick = Quick::new(Place::Watched);
    quick.run(1000, Fate::Lost);
    quick.now = quick.now + Duration::from_secs(30);

    assert_eq!(quick.run(1750, Fate::Lost), []);
    assert_eq!(quick.run(250, Fate::Lost), [Silence::Unreachable; 2]);
}

#[test]
fn a_peer_is_heard_on_the_network_on_which_its_pings_come() {
    let mut quick = Quick::new(Place::Watched);
    quick.run(3000, Fate::Lost);
    quick.hb.on_ping(quick.now, PEER, HbNet::Front);

    let heard: Vec<bool> = quick.hb.silent_peers(quick.now).iter().map(|peer| peer.is_heard).collect();
    assert_eq!(heard, [false, true]);
}

#[test]
fn other_peers_get_quick_pings_only_while_their_leases_are_in_use() {
    let mut quick = Quick::new(Place::OtherHost);
    quick.run(5000, Fate::Answered);
    assert_eq!(quick.sizes, [PING_BYTES; 2]);

    let mut quick = Quick { is_lease_in_use: true, ..Quick::new(Place::OtherHost) };
    quick.run(5000, Fate::Answered);
    assert_eq!(quick.sizes[2..], [0; 9]);
}

#[test]
fn a_peer_on_this_host_is_left_to_the_slow_grace() {
    let mut quick = Quick { is_lease_in_use: true, ..Quick::new(Place::ThisHost) };
    assert_eq!(quick.run(10_000, Fate::Lost), []);
}

/// Pings and their bytes in a second, of the first OSD among `hosts` that have `osds` each. It shares
/// PGs with 200 others at most. Each ping is answered in the same size.
fn traffic(hosts: i32, osds: i32, is_busy: bool) -> (u64, u64) {
    const SECONDS: u64 = 160;
    const SMALLEST_BYTES: u32 = 60;

    let all: Vec<Vec<OsdId>> =
        (0..hosts).map(|host| (host * osds..(host + 1) * osds).map(OsdId).collect()).collect();
    let watched = crate::watched::share_of_hosts(&all, OsdId(0));
    let peer = |osd: &OsdId| {
        let place = if watched.contains(osd) { Place::Watched } else { Place::OtherHost };
        (*osd, HbPeer { up_from: Epoch(1), addrs: Default::default(), place })
    };
    let mut hb = Heartbeats::new(HbConfig::default());
    hb.set_peers(&all[1..].iter().flatten().take(200).map(peer).collect());

    let mut sizes = Vec::new();
    let mut now = Utime::from_secs(0);
    while now < Utime::from_secs(SECONDS as u32) {
        let mut out = Vec::new();
        hb.on_tick(now, |_| is_busy, &mut out);
        for action in out {
            let HbAction::Ping { osd, net, stamp, bytes, .. } = action else { panic!("{action:?}") };
            hb.on_reply(now, osd, net, stamp, &mut Vec::new());
            sizes.push(u64::from(bytes.max(SMALLEST_BYTES)));
        }
        now = now + hb.next_round(now);
    }

    (sizes.len() as u64 / SECONDS, sizes.iter().sum::<u64>() / SECONDS)
}

/// The page of benchmarks has these figures.
#[test]
fn the_pings_of_an_osd_are_bounded_by_its_peers_and_not_by_the_cluster() {
    assert_eq!(traffic(3, 1, false), (16, 71_275));
    assert_eq!([traffic(100, 10, false), traffic(100, 10, true)], [(93, 224_725), (464, 247_000)]);
    assert_eq!(traffic(1000, 10, true), traffic(100, 10, true));
}
