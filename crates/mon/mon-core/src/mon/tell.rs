//! What is sent to one monitor (`ceph tell mon.X`, `ceph daemon mon.X`) and concerns it alone: taking part in
//! the quorum.

use crate::event::MonEffect;
use crate::run::Run::{self, Own, Read};
use crate::state::View;
use command::{Answer, CommandRequest, fail, text_outs};
use types::Errno;

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("quorum exit", Own(quorum_exit)),
    ("quorum enter", Own(quorum_enter)),
    ("sync_force", Read(sync_force)),
];

fn quorum_exit(_: &CommandRequest) -> (Answer, MonEffect) {
    (text_outs("", "stopped responding to quorum, initiated new election"), MonEffect::TakePart(false))
}

fn quorum_enter(_: &CommandRequest) -> (Answer, MonEffect) {
    (text_outs("", "started responding to quorum, initiated new election"), MonEffect::TakePart(true))
}

fn sync_force(_: &View, a: &CommandRequest) -> Answer {
    if a.str("validate").as_deref() != Some("--yes-i-really-mean-it") {
        return fail(
            Errno::EPERM,
            "are you SURE? this will mean the monitor store will be erased the next time the monitor is restarted.  pass \
             '--yes-i-really-mean-it' if you really do.",
        );
    }

    fail(
        Errno::EOPNOTSUPP,
        "this monitor takes what it lacks from the quorum by itself; to give it a new store, stop it, remove its folder, make one with --mkfs",
    )
}
