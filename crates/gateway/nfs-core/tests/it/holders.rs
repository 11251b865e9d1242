//! No two holders: three daemons follow the lease's rules under delays, cut links, stalls and kills.
//!
//! The model of a host has the kernel's part: an address lapses, the watchdog kills, and Ganesha dies with
//! its daemon. Each host's clock starts anywhere, and runs up to 2 % fast or slow.

use nfs_core::lease::{ADDRESS_LAPSE, Holder, RENEW, Record, Standby, Tenure};
use rng::Rng;
use std::time::Duration;

const STEP: Duration = Duration::from_millis(100);
const FAULTY_STEPS: u32 = 4000;
const CALM_STEPS: u32 = 900;

/// A mistake that the test must find.
#[derive(Clone, Copy, PartialEq)]
enum Bug {
    CountsFromTheAnswer,
    NoWatchdog,
}

enum Request {
    Read,
    Claim(u64, Record),
    Renew(u32),
    Release(u32),
}

enum Reply {
    Read(u64, Record),
    Claimed(u32),
    Renewed,
    Refused,
}

#[derive(Default)]
struct Object {
    version: u64,
    record: Record,
}

impl Object {
    fn execute(&mut self, request: &Request) -> Reply {
        let reply = match request {
            Request::Read => return Reply::Read(self.version, self.record.clone()),
            Request::Claim(version, record) if *version == self.version => {
                assert!(record.epoch > self.record.epoch, "an epoch comes twice");
                self.record = record.clone();
                Reply::Claimed(record.epoch)
            }
            Request::Renew(epoch) if *epoch == self.record.epoch => Reply::Renewed,
            Request::Release(epoch) if *epoch == self.record.epoch => {
                self.record.holder = None;
                Reply::Refused
            }
            _ => return Reply::Refused,
        };
        self.version += 1;
        reply
    }
}

struct Call {
    request: Request,
    /// By the host's clock.
    sent: Duration,
    /// When the request arrives, or then its reply.
    due: Duration,
    reply: Option<Reply>,
}

#[derive(Default)]
struct Host {
    offset: Duration,
    rate: f64,
    standby: Standby,
    /// With its epoch. Ganesha runs as long as there is one.
    tenure: Option<(Tenure, u32)>,
    call: Option<Call>,
    last_sent: Duration,
    address_until: Duration,
    stalled_until: Duration,
    cut_until: Duration,
}

fn delay(rng: &mut Rng, is_calm: bool) -> Duration {
    if !is_calm && rng.percent(4) { rng.up_to(Duration::from_secs(12)) } else { Duration::ZERO }
}

impl Host {
    fn clock(&self, now: Duration) -> Duration {
        self.offset + now.mul_f64(self.rate)
    }

    fn kill(&mut self) {
        self.tenure = None;
        self.call = None;
        self.standby = Standby::default();
    }

    fn send(&mut self, now: Duration, request: Request, delay: Duration) {
        self.last_sent = self.clock(now);
        self.call = Some(Call { request, sent: self.last_sent, due: now + delay, reply: None });
    }

    fn step_down(&mut self, now: Duration, epoch: u32) {
        self.kill();
        self.address_until = now;
        self.send(now, Request::Release(epoch), Duration::ZERO);
    }

    fn handle(&mut self, now: Duration, sent: Duration, reply: Reply, bug: Option<Bug>, delay: Duration) {
        let clock = self.clock(now);
        let sent = if bug == Some(Bug::CountsFromTheAnswer) { clock } else { sent };
        match (reply, &mut self.tenure) {
            (Reply::Read(version, record), _) if self.standby.should_claim(clock, version, &record) => {
                let holder = Holder { host: String::new(), id: 0, address: ([0; 4], 0).into() };
                let claimed = record.claimed_by(holder, clock.as_secs() as u32);
                self.send(now, Request::Claim(version, claimed), delay);
            }
            (Reply::Claimed(epoch), _) => self.tenure = Some((Tenure::claimed(sent), epoch)),
            (Reply::Renewed, Some((tenure, _))) => tenure.renewed(clock, sent),
            (Reply::Refused, &mut Some((_, epoch))) => self.step_down(now, epoch),
            _ => {}
        }
    }

    fn run(&mut self, now: Duration, object: &mut Object, bug: Option<Bug>, delay: Duration) {
        let clock = self.clock(now);
        if self.tenure.is_some_and(|(tenure, _)| clock >= tenure.deadline()) && bug != Some(Bug::NoWatchdog) {
            self.kill();
        }

        let is_due = |call: &Call| call.due <= now && self.cut_until <= now;
        if let Some(call) = self.call.as_mut().filter(|call| is_due(call) && call.reply.is_none()) {
            call.reply = Some(object.execute(&call.request));
            call.due = now + delay;
        }
        if now < self.stalled_until {
            return;
        }

        if let Some(Call { sent, reply: Some(reply), .. }) = self.call.take_if(|call| is_due(call)) {
            self.handle(now, sent, reply, bug, delay);
        }

        match self.tenure {
            Some((tenure, epoch)) if !tenure.is_valid(clock) => self.step_down(now, epoch),
            Some((_, epoch)) => {
                self.address_until = now + ADDRESS_LAPSE;
                if self.call.is_none() && clock >= self.last_sent + RENEW {
                    self.send(now, Request::Renew(epoch), delay);
                }
            }
            None if self.call.is_none() => self.send(now, Request::Read, delay),
            None => {}
        }
    }

    fn suffer(&mut self, now: Duration, rng: &mut Rng) {
        let until = now + rng.up_to(Duration::from_secs(30));
        match (rng.below(1200), self.tenure) {
            (0, _) => self.kill(),
            (1, _) => self.stalled_until = until,
            (2, _) => self.cut_until = until,
            (3, Some((_, epoch))) => self.step_down(now, epoch),
            _ => {}
        }
    }
}

/// Answers how many tenures there were, or when two hosts served.
fn simulate(seed: u64, bug: Option<Bug>) -> Result<usize, Duration> {
    let mut rng = Rng::stream(seed, 0);
    let mut hosts = [(); 3].map(|()| Host {
        offset: rng.up_to(Duration::from_secs(1000)),
        rate: 0.98 + rng.below(41) as f64 / 1000.0,
        ..Host::default()
    });

    let mut object = Object::default();
    let mut epochs = Vec::new();
    for step in 0..FAULTY_STEPS + CALM_STEPS {
        let now = STEP * step;
        let is_calm = step >= FAULTY_STEPS;
        for host in &mut hosts {
            if !is_calm {
                host.suffer(now, &mut rng);
            }
            host.run(now, &mut object, bug, delay(&mut rng, is_calm));
        }

        if hosts.iter().filter(|host| host.tenure.is_some() || now < host.address_until).count() > 1 {
            return Err(now);
        }
        epochs.push(object.record.epoch);
    }

    assert!(hosts.iter().any(|host| host.tenure.is_some()), "seed {seed}: nobody serves after the faults");
    epochs.dedup();
    Ok(epochs.len())
}

#[test]
fn no_two_hosts_have_the_address_or_run_ganesha() {
    let run = |seed| simulate(seed, None).unwrap_or_else(|at| panic!("seed {seed}: two holders at {at:?}"));
    let tenures: usize = (0..60).map(run).sum();
    assert!(tenures > 500, "only {tenures} tenures were tried");
}

#[test]
fn planted_bugs_are_found() {
    for bug in [Bug::CountsFromTheAnswer, Bug::NoWatchdog] {
        assert!((0..200).any(|seed| simulate(seed, Some(bug)).is_err()));
    }
}
