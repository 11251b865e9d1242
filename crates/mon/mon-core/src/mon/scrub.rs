//! `ceph mon scrub`. The Raft group runs the scrub ([`replica::ScrubReport`]).

use crate::event::MonEffect;
use crate::run::Run::{self, Own};
use command::{Answer, CommandRequest, done};

pub(crate) const COMMANDS: &[(&str, Run)] = &[("mon scrub", Own(scrub))];

/// As in Ceph, the command only begins the scrub. The result goes to the cluster log.
fn scrub(_: &CommandRequest) -> (Answer, MonEffect) {
    (done(""), MonEffect::Scrub)
}
