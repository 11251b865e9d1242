//! [`Notifier`]: empties a ledger's outbox, and keeps Alertmanagers and heartbeat URLs supplied.

use crate::deliver;
use runtime::{System, spawn_local};
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::advice;
use steward_core::alerts::{Ledger, Message, Problem};
use steward_core::webhook::alertmanager::{self, Alert};
use steward_core::webhook::{Format, Request};
use steward_core::{Check, Origin, Target};
use tokio::task::JoinHandle;

/// A request on its way to a target.
struct Sending {
    /// The id of the message that it delivers. A repetition and a heartbeat have none.
    message: Option<String>,
    /// What an Alertmanager holds once it has the request.
    firing: Vec<Alert>,
    task: JoinHandle<anyhow::Result<Vec<String>>>,
}

/// What is known of one target, with the settings that this holds for.
#[derive(Default)]
struct Channel {
    target: Target,
    sending: Option<Sending>,
    /// Why the last request has failed.
    failure: Option<String>,
    /// The recipients that the last mail did not reach, with the reasons.
    refusals: Vec<String>,
    /// When a retry, a repetition or a heartbeat is due, by the monotonic clock.
    next_attempt: Duration,
    /// What an Alertmanager holds. An alert whose labels change must be ended under its former ones.
    firing: Vec<Alert>,
}

impl Channel {
    fn is_due(&self) -> bool {
        self.sending.is_none() && System::mono() >= self.next_attempt
    }

    fn start(
        &mut self,
        message: Option<&Message>,
        firing: Vec<Alert>,
        pause: Duration,
        send: impl Future<Output = anyhow::Result<Vec<String>>> + 'static,
    ) {
        let message = message.map(|message| message.id.clone());
        self.sending = Some(Sending { message, firing, task: spawn_local(send) });
        self.next_attempt = System::mono() + pause;
    }

    fn dispatch(&mut self, message: Option<&Message>, open: &[Problem], origin: &Origin, pause: Duration) {
        let is_alertmanager = self.target.webhook_format() == Some(Format::Alertmanager);
        let repeats = is_alertmanager && !(open.is_empty() && self.firing.is_empty());
        if message.is_none() && !repeats {
            self.failure = None;
            return;
        }

        let is_first_attempt = message.is_some() && self.sending.is_none() && self.failure.is_none();
        if !is_first_attempt && !self.is_due() {
            return;
        }

        let target = self.target.clone();
        if is_alertmanager {
            let alert = |problem: &Problem| Alert::new(problem, origin, advice::for_check);
            let firing: Vec<Alert> = open.iter().map(alert).collect();
            let resolved = message.iter().flat_map(|message| &message.resolved).map(alert);
            let former: Vec<Alert> = resolved.chain(self.firing.clone()).collect();

            let request = alertmanager::request(&firing, &former, backup::now());
            self.start(message, firing, pause, deliver::call(target, request));
        } else if let Some(message) = message {
            self.start(
                Some(message),
                Vec::new(),
                pause,
                deliver::send(target, origin.clone(), message.clone()),
            );
        }
    }
}

/// Sends to each target one request at a time, and to all targets side by side.
#[derive(Default)]
pub struct Notifier {
    channels: BTreeMap<String, Channel>,
}

impl Notifier {
    /// A line for each target that fails, for all of its recipients or for some.
    pub fn checks(&self, targets: &BTreeMap<String, Target>) -> Vec<Check> {
        let check = |(name, target): (&String, &Target)| {
            let channel = self.channels.get(name).filter(|channel| channel.target == *target)?;
            let (code, text) = match &channel.failure {
                Some(why) if target.format == Some(Format::Heartbeat) => {
                    ("HEARTBEAT_FAILED", format!("{name} gets no heartbeats: {why}"))
                }
                Some(why) => ("NOTIFY_FAILED", format!("{name} gets no messages: {why}")),
                None if channel.refusals.is_empty() => return None,
                None => {
                    let why = channel.refusals.join("; ");
                    ("NOTIFY_FAILED", format!("{name} does not reach all recipients: {why}"))
                }
            };
            Some(Check::warning(code, text))
        };
        targets.iter().filter_map(check).collect()
    }

    /// Takes in what has ended.
    pub async fn collect(&mut self, ledger: &mut Ledger) {
        for (name, channel) in &mut self.channels {
            let Some(sending) = channel.sending.take_if(|sending| sending.task.is_finished()) else {
                continue;
            };
            match sending.task.await.map_err(anyhow::Error::from).flatten() {
                Ok(refusals) => {
                    sending.message.iter().for_each(|id| ledger.delivered(name, id));
                    refusals.iter().for_each(|why| tracing::warn!("{name} does not reach {why}"));
                    channel.failure = None;
                    channel.refusals = refusals;
                    channel.firing = sending.firing;
                }
                Err(e) => {
                    tracing::warn!("nothing reaches {name}: {e:#}");
                    channel.failure = Some(format!("{e:#}"));
                }
            }
        }
    }

    /// A target whose settings have changed begins anew, once its request has ended.
    fn channel(&mut self, name: &str, target: &Target) -> &mut Channel {
        let channel = self.channels.entry(name.to_owned()).or_default();
        if channel.target != *target && channel.sending.is_none() {
            *channel = Channel { target: target.clone(), ..Channel::default() };
        }
        channel
    }

    /// Begins the next requests. A retry and a repetition come after a pause.
    pub fn dispatch(
        &mut self,
        ledger: &Ledger,
        targets: &BTreeMap<String, Target>,
        origin: &Origin,
        pause: Duration,
    ) {
        self.channels.retain(|name, _| targets.contains_key(name));
        for name in Target::recipients(targets) {
            self.channel(&name, &targets[&name]).dispatch(
                ledger.next_for(&name),
                ledger.open(),
                origin,
                pause,
            );
        }
    }

    /// Calls each heartbeat URL whose last call lies `period` back.
    pub fn send_heartbeats(&mut self, targets: &BTreeMap<String, Target>, period: Duration) {
        for (name, target) in targets.iter().filter(|(_, target)| target.format == Some(Format::Heartbeat)) {
            let channel = self.channel(name, target);
            if channel.is_due() {
                channel.start(None, Vec::new(), period, deliver::call(target.clone(), Request::heartbeat()));
            }
        }
    }
}

/// The time, and a new id.
pub fn stamp() -> (i64, String) {
    (backup::now(), format!("{:016x}", runtime::System::random_u64()))
}
