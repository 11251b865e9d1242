//! The cluster's log, entry by entry.

use crate::ffi::{Arg, Handle, Text, answer};
use crate::rados::Client;
use rados::Errno;
use std::ffi::c_int;
use std::sync::Arc;
use tokio::sync::oneshot;
use types::logentry::LogEntry;

/// Argument, line, speaker, seconds, nanoseconds, sequence number, severity, text.
type OnEntry = Option<extern "C" fn(Arg, Text, Text, u64, u64, u64, Text, Text)>;
/// The same with channel and name: argument, line, channel, speaker, name, seconds ...
type OnEntry2 = Option<extern "C" fn(Arg, Text, Text, Text, Text, u64, u64, u64, Text, Text)>;

fn tell(entry: &LogEntry, call: OnEntry, call2: OnEntry2, arg: Arg) {
    let text = |t: String| [t.as_bytes(), b"\0"].concat();
    let tag = entry.prio.tag();
    let stamp = entry.stamp;
    let line = text(format!("{stamp} {} {tag} {}", entry.name, entry.msg));
    let who = text(format!("{} {}", entry.rank, entry.addrs));
    let name = text(entry.name.to_string());
    let level = text(tag.to_owned());

    let msg = text(entry.msg.clone());
    let channel = text(entry.channel.clone());
    let sec = stamp.sec.into();
    let nsec = stamp.nsec.into();
    let [line, who, name, level, msg, channel] =
        [&line, &who, &name, &level, &msg, &channel].map(|t| Text::lent(t));
    if let Some(call) = call {
        call(arg, line, who, sec, nsec, entry.seq, level, msg);
    }

    if let Some(call) = call2 {
        call(arg, line, channel, who, name, sec, nsec, entry.seq, level, msg);
    }
}

/// Hands entries on until somebody stops it, over a session of its own.
async fn follow(client: Arc<Client>, what: String, tell: impl Fn(&LogEntry) + Copy + Send + 'static) {
    let conf = client.conf().clone();
    let Ok(daemons) = conf.teller().await else { return };
    daemons.monitors.subscribe(&what);
    loop {
        let new = daemons.monitors.read_maps(|m| (!m.log.is_empty()).then(|| m.log.split_off(0))).await;
        client.watcher.run(move || new.iter().for_each(tell));
    }
}

fn monitor(client: Handle<Client>, level: Text, call: OnEntry, call2: OnEntry2, arg: Arg) -> c_int {
    answer(|| {
        let client = client.share()?;
        let cluster = client.cluster()?;
        if call.is_none() && call2.is_none() {
            client.follow_log(None);
            return Ok(0);
        }

        let what = match level.bytes()? {
            b"debug" => "log-debug",
            b"info" => "log-info",
            b"warn" | b"warning" => "log-warn",
            b"err" | b"error" => "log-error",
            b"sec" => "log-sec",
            _ => return Err(Errno::EINVAL),
        };
        let (stop, is_stopped) = oneshot::channel();
        client.follow_log(Some(stop));

        let follower = client.clone();
        drop(cluster.run(move |_| async move {
            let follow = follow(follower, what.to_owned(), move |entry| tell(entry, call, call2, arg));
            tokio::select! {
                _ = is_stopped => {}
                () = follow => {}
            }
        }));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_monitor_log(client: Handle<Client>, level: Text, call: OnEntry, arg: Arg) -> c_int {
    monitor(client, level, call, None, arg)
}

#[unsafe(no_mangle)]
extern "C" fn rados_monitor_log2(client: Handle<Client>, level: Text, call: OnEntry2, arg: Arg) -> c_int {
    monitor(client, level, None, call, arg)
}
