//! [`Detector`]: which OSD is much slower than its peers, and for how long it has been so or well again.
//!
//! Invariants:
//! - A sample is slow only if it is long as such, and many times that of two peers or more.
//! - Peers are the OSDs of the same device class. Where the OSD's host has some, these must be quick, too.
//! - Load explains any latency: that of a disk which does more than its peers, or of a starved process.

use core::net::IpAddr;
use messages::limping::LatencySample;
use std::collections::BTreeMap;
use std::time::Duration;
use types::settings::Settings;
use types::{OsdId, Utime};

const PEERS_MIN: usize = 2;
/// A peer's figure is compared for so long.
const FRESH_FOR: Duration = Duration::from_secs(15);
/// It takes so many slow samples at least. So a single stall is no limp, however long it lasts.
const SAMPLES_MIN: u32 = 3;
/// A process that stands still for less of each second is not slow.
const PAUSED_MIN: Duration = Duration::from_millis(200);
/// Slow operations that fill a smaller share of the time hold up too little.
const BUSY_SHARE_MIN: f64 = 0.1;
/// A process that waits for a processor for this share of the time is on an overloaded machine.
const STARVED_SHARE: f64 = 0.25;
/// From this load on, queues can form. They form at the disks that have more to do than the others.
const QUEUEING_LOAD: f64 = 0.25;
/// Below it, so many times the peers' load is too much for a comparison.
const LOAD_RATIO_MAX: f64 = 3.0;
/// A slow sample takes back so many that were well.
const RELAPSE_WEIGHT: u32 = 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Symptom {
    /// Its figure is the time for which the process stands still in each second.
    #[default]
    Pauses,
    Writes,
    Reads,
}

impl Symptom {
    /// Pauses come first, since they lengthen writes and reads, too. The position is the stored number.
    pub const ALL: [Symptom; 3] = [Symptom::Pauses, Symptom::Writes, Symptom::Reads];

    fn figure(self, sample: &LatencySample) -> Option<Duration> {
        match self {
            Symptom::Pauses => Some(sample.paused?.min(sample.span).div_f64(sample.span.as_secs_f64())),
            Symptom::Writes => Some(sample.writes?.typical),
            Symptom::Reads => Some(sample.reads?.typical),
        }
    }

    fn total(self, sample: &LatencySample) -> Option<Duration> {
        match self {
            Symptom::Pauses => sample.paused,
            Symptom::Writes => Some(sample.writes?.total),
            Symptom::Reads => Some(sample.reads?.total),
        }
    }
}

/// An OSD's figure, and the median of its peers'.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Finding {
    pub symptom: Symptom,
    pub own: Duration,
    pub peers: Duration,
}

pub(super) struct Limits {
    /// Zero turns the detector off.
    pub grace: Duration,
    pub ratio: f64,
    pub min_latency_ssd: Duration,
    pub min_latency_hdd: Duration,
}

impl Limits {
    pub fn of(settings: &Settings) -> Limits {
        Limits {
            grace: settings.secs("mon_osd_limp_grace"),
            ratio: settings.num("mon_osd_limp_ratio").clamp(2.0, 1000.0),
            min_latency_ssd: settings.secs("mon_osd_limp_min_latency_ssd"),
            min_latency_hdd: settings.secs("mon_osd_limp_min_latency_hdd"),
        }
    }

    fn floor(&self, symptom: Symptom, place: &Place) -> Duration {
        match symptom {
            Symptom::Pauses => PAUSED_MIN,
            _ if place.is_hard_disk() => self.min_latency_hdd,
            _ => self.min_latency_ssd,
        }
    }
}

/// What decides who an OSD's peers are.
#[derive(Clone, Default)]
pub(super) struct Place {
    pub class: String,
    pub host: Option<IpAddr>,
}

impl Place {
    fn is_hard_disk(&self) -> bool {
        self.class == "hdd"
    }

    /// The share of its time that a modest, healthy disk of this class would need for the sample's work.
    fn load(&self, sample: &LatencySample) -> f64 {
        let (ops_per_sec, bytes_per_sec) = if self.is_hard_disk() { (125.0, 100e6) } else { (4000.0, 200e6) };
        (sample.ops as f64 / ops_per_sec + sample.bytes as f64 / bytes_per_sec) / sample.span.as_secs_f64()
    }
}

#[derive(Clone, Copy)]
struct Figure {
    at: Utime,
    value: Duration,
    load: f64,
}

/// The medians of an OSD's peers.
struct Baseline {
    value: Duration,
    load: f64,
}

enum Judgement {
    Slow(Finding),
    /// Not slow enough to be blamed, and not quick enough to be trusted again.
    Doubtful,
    /// Load hides how the disk is.
    Busy,
    Quick,
}

#[derive(Default)]
struct Observed {
    place: Place,
    /// The last of each symptom.
    figures: [Option<Figure>; 3],
    /// Slow time, less the time in between, up to the grace.
    slow_for: Duration,
    slow_at: Utime,
    /// The last time that it was found to limp.
    found: Option<Finding>,
    /// By symptom: the time for which it was measured and nothing was slow.
    well_for: [Duration; 3],
}

#[derive(Default)]
pub(super) struct Detector(BTreeMap<OsdId, Observed>);

impl Detector {
    /// Takes a sample. Gives a finding if the OSD limps now, and has done so for the grace.
    pub fn observe(
        &mut self,
        now: Utime,
        osd: OsdId,
        place: Place,
        sample: &LatencySample,
        limits: &Limits,
    ) -> Option<Finding> {
        if sample.span.is_zero() {
            return None;
        }

        let judgements = Symptom::ALL.map(|symptom| self.judge(now, osd, &place, symptom, sample, limits));
        let observed = self.0.entry(osd).or_default();
        for symptom in Symptom::ALL {
            if let Some(value) = symptom.figure(sample) {
                observed.figures[symptom as usize] =
                    Some(Figure { at: now, value, load: place.load(sample) });
            }
        }
        observed.place = place;
        observed.count_well(&judgements, sample.span);

        let finding = judgements.into_iter().find_map(|judgement| match judgement? {
            Judgement::Slow(finding) => Some(finding),
            _ => None,
        })?;
        observed.count_slow(now, sample.span, limits.grace);
        if observed.slow_for < limits.grace {
            return None;
        }

        observed.well_for = Default::default();
        observed.found = Some(finding);
        Some(finding)
    }

    /// For how long the OSD has shown that it is rid of a symptom.
    pub fn well_for(&self, osd: OsdId, symptom: Symptom) -> Duration {
        self.0.get(&osd).map_or(Duration::ZERO, |observed| observed.well_for[symptom as usize])
    }

    pub fn retain(&mut self, keep: impl Fn(OsdId) -> bool) {
        self.0.retain(|osd, _| keep(*osd));
    }

    /// `None` if the sample says nothing of this symptom.
    fn judge(
        &self,
        now: Utime,
        osd: OsdId,
        place: &Place,
        symptom: Symptom,
        sample: &LatencySample,
        limits: &Limits,
    ) -> Option<Judgement> {
        let own = symptom.figure(sample)?;
        let floor = limits.floor(symptom, place);
        if own < floor / 2 {
            return Some(Judgement::Quick);
        }
        if sample.starved >= sample.span.mul_f64(STARVED_SHARE) {
            return Some(Judgement::Busy);
        }

        let Some(peers) = self.baseline(now, osd, place, symptom) else { return Some(Judgement::Doubtful) };
        let bar = peers.value.mul_f64(limits.ratio);
        if own < bar / 2 {
            // Copying its data slows the peers, which must not make it seem well.
            let found = self.0.get(&osd).and_then(|observed| observed.found);
            let is_unchanged = found.is_some_and(|found| found.symptom == symptom && own >= found.own / 2);
            return Some(if is_unchanged { Judgement::Busy } else { Judgement::Quick });
        }

        let load = place.load(sample);
        let is_busier = load > peers.load * if load < QUEUEING_LOAD { LOAD_RATIO_MAX } else { 1.0 };
        if symptom != Symptom::Pauses && is_busier {
            return Some(Judgement::Busy);
        }

        let holds_up = symptom.total(sample)? >= sample.span.mul_f64(BUSY_SHARE_MIN);
        if own < floor.max(bar) || !holds_up {
            return Some(Judgement::Doubtful);
        }

        Some(Judgement::Slow(Finding { symptom, own, peers: peers.value }))
    }

    fn baseline(&self, now: Utime, osd: OsdId, place: &Place, symptom: Symptom) -> Option<Baseline> {
        let mut values = Vec::new();
        let mut values_of_host = Vec::new();
        let mut loads = Vec::new();
        for (peer, observed) in &self.0 {
            let Some(figure) = observed.figures[symptom as usize] else { continue };
            let is_comparable = symptom == Symptom::Pauses || observed.place.class == place.class;
            if *peer == osd || !is_comparable || now.since(figure.at) > FRESH_FOR {
                continue;
            }

            values.push(figure.value);
            loads.push(figure.load);
            if observed.place.host == place.host {
                values_of_host.push(figure.value);
            }
        }

        if values.len() < PEERS_MIN {
            return None;
        }

        loads.sort_by(f64::total_cmp);
        Some(Baseline { value: median(values).max(median(values_of_host)), load: loads[loads.len() / 2] })
    }
}

impl Observed {
    fn count_slow(&mut self, now: Utime, span: Duration, grace: Duration) {
        let in_between = now.since(self.slow_at).saturating_sub(span);
        let counted = span.min(grace.div_f64(f64::from(SAMPLES_MIN) - 0.5));
        self.slow_for = (self.slow_for.saturating_sub(in_between) + counted).min(grace);
        self.slow_at = now;
    }

    fn count_well(&mut self, judgements: &[Option<Judgement>; 3], span: Duration) {
        let is_unwell =
            judgements.iter().any(|j| matches!(j, Some(Judgement::Slow(_) | Judgement::Doubtful)));
        for (well_for, judgement) in self.well_for.iter_mut().zip(judgements) {
            if is_unwell {
                *well_for = well_for.saturating_sub(span * RELAPSE_WEIGHT);
            } else if matches!(judgement, Some(Judgement::Quick)) {
                *well_for += span;
            }
        }
    }
}

/// The longer of two in the middle, and zero of none.
fn median(mut values: Vec<Duration>) -> Duration {
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::limping::Latency;
    use std::collections::BTreeSet;

    const fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    fn latency(typical: u64) -> Option<Latency> {
        Some(Latency { typical: ms(typical), total: ms(typical * 20).min(ms(2000)) })
    }

    fn quick() -> LatencySample {
        LatencySample {
            span: ms(2000),
            writes: latency(1),
            reads: latency(1),
            paused: Some(ms(0)),
            ops: 40,
            ..LatencySample::default()
        }
    }

    fn writes(typical: u64) -> LatencySample {
        LatencySample { writes: latency(typical), ..quick() }
    }

    fn stutters() -> LatencySample {
        LatencySample { paused: Some(ms(1500)), ..quick() }
    }

    struct Cluster {
        detector: Detector,
        now: Utime,
        places: Vec<Place>,
    }

    impl Cluster {
        /// Each OSD has a device class and the number of its host.
        fn of(osds: &[(&str, u8)]) -> Cluster {
            let place = |(class, host): &(&str, u8)| Place {
                class: (*class).to_owned(),
                host: Some(IpAddr::from([192, 0, 2, *host])),
            };
            let places = osds.iter().map(place).collect();
            Cluster { detector: Detector::default(), now: Utime::from_secs(1000), places }
        }

        fn one_host() -> Cluster {
            Cluster::of(&[("ssd", 0); 4])
        }

        /// The OSDs that are found while the first ones report `first`, and all others are quick.
        fn run(&mut self, secs: u32, first: &[LatencySample]) -> Vec<i32> {
            let limits = Limits::of(&Settings::default());
            let mut found = BTreeSet::new();
            for _ in 0..secs / 2 {
                self.now = self.now + ms(2000);
                for (i, place) in self.places.iter().enumerate().rev() {
                    let sample = first.get(i).copied().unwrap_or_else(quick);
                    let finding =
                        self.detector.observe(self.now, OsdId(i as i32), place.clone(), &sample, &limits);
                    found.extend(finding.map(|_| i as i32));
                }
            }
            found.into_iter().collect()
        }

        fn finds_nobody(&mut self, first: &[LatencySample]) -> bool {
            self.run(120, first).is_empty()
        }
    }

    #[test]
    fn each_symptom_is_found_after_the_grace() {
        for sample in [stutters(), writes(80), LatencySample { reads: latency(80), ..quick() }] {
            let mut c = Cluster::one_host();
            assert!(c.run(14, &[sample]).is_empty());
            assert_eq!(c.run(2, &[sample]), [0]);
        }
    }

    #[test]
    fn slow_moments_add_up_only_if_they_are_most_of_the_time() {
        let is_found = |slow_secs, quick_secs| {
            let mut c = Cluster::one_host();
            (0..20).any(|_| !c.run(slow_secs, &[writes(80)]).is_empty() || !c.run(quick_secs, &[]).is_empty())
        };
        assert!(is_found(4, 2));
        assert!(!is_found(10, 10));
    }

    #[test]
    fn one_long_stall_is_no_limp() {
        let stall = LatencySample { span: ms(60_000), paused: Some(ms(59_000)), ..quick() };
        assert!(Cluster::one_host().run(2, &[stall]).is_empty());
    }

    #[test]
    fn what_is_short_or_rare_or_common_to_all_is_not_slow() {
        let rare = LatencySample { writes: Some(Latency { typical: ms(80), total: ms(90) }), ..quick() };
        assert!(Cluster::one_host().finds_nobody(&[writes(45)]));
        assert!(Cluster::one_host().finds_nobody(&[rare]));
        assert!(Cluster::one_host().finds_nobody(&[writes(900), writes(100), writes(100)]));
        assert!(Cluster::of(&[("ssd", 0); 2]).finds_nobody(&[writes(900)]));
    }

    #[test]
    fn a_hard_disk_is_compared_with_hard_disks() {
        assert!(Cluster::of(&[("hdd", 0), ("ssd", 0), ("ssd", 0)]).finds_nobody(&[writes(900)]));

        let mut c = Cluster::of(&[("hdd", 0); 3]);
        assert!(c.finds_nobody(&[writes(200)]));
        assert_eq!(c.run(20, &[writes(900), writes(30), writes(30)]), [0]);
    }

    #[test]
    fn a_disk_with_more_work_than_its_peers_is_not_blamed() {
        let backfilled = LatencySample { bytes: 200 << 20, ..writes(300) };
        assert!(Cluster::one_host().finds_nobody(&[backfilled]));

        let loaded = |ops, typical| LatencySample { ops, reads: latency(typical), ..quick() };
        assert!(Cluster::one_host().finds_nobody(&[loaded(6600, 90), loaded(6000, 2), loaded(6000, 2)]));
        assert_eq!(Cluster::one_host().run(20, &[loaded(5000, 90), loaded(6000, 2), loaded(6000, 2)]), [0]);
    }

    #[test]
    fn the_osds_of_an_overloaded_machine_are_not_blamed() {
        let osds = [("ssd", 0), ("ssd", 0), ("ssd", 1), ("ssd", 1), ("ssd", 2), ("ssd", 2)];
        assert!(Cluster::of(&osds).finds_nobody(&[writes(300), writes(40)]));
        assert!(Cluster::of(&osds).finds_nobody(&[stutters(), stutters()]));
        assert!(Cluster::of(&osds[1..]).finds_nobody(&[LatencySample { starved: ms(900), ..writes(300) }]));
        assert_eq!(Cluster::of(&osds).run(20, &[writes(300)]), [0]);
    }

    #[test]
    fn an_osd_is_not_well_because_its_peers_are_slowed_by_copying_its_data() {
        let mut c = Cluster::one_host();
        c.run(20, &[writes(400)]);
        c.run(60, &[writes(400), writes(100), writes(100)]);
        assert_eq!(c.detector.well_for(OsdId(0), Symptom::Writes), ms(0));

        c.run(60, &[writes(100), writes(100), writes(100)]);
        assert_eq!(c.detector.well_for(OsdId(0), Symptom::Writes), ms(60_000));
    }

    #[test]
    fn an_osd_is_well_only_by_what_it_has_measured() {
        let mut c = Cluster::one_host();
        c.run(20, &[writes(80)]);
        c.run(60, &[writes(30)]);
        assert_eq!(c.detector.well_for(OsdId(0), Symptom::Writes), ms(0), "half way is not back");

        c.run(60, &[LatencySample { reads: None, ..quick() }]);
        c.run(2, &[writes(80)]);
        assert_eq!(c.detector.well_for(OsdId(0), Symptom::Writes), ms(40_000));
        assert_eq!(c.detector.well_for(OsdId(0), Symptom::Reads), ms(0));
    }
}
