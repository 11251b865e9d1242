//! A webhook for the rig, and the calls that lead events to it. The name of its host says how it answers.

use crate::iam::key::Key;
use crate::rig::{Rig, element, request, text};
use http_core::Answer;
use s3_core::notify::{WithLogins, message_body};
use s3_store::LocalFuture;
use s3_store::notify::{Message, Outcome, Topic, WebhookRule, Webhooks};
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;

pub const WORKING: &str = "push-endpoint=http://working.example";
pub const DEAD: &str = "push-endpoint=http://dead.example";
pub const GUARDED: &str = "push-endpoint=http://user:password@guarded.example";
pub const SILENT: &str = "push-endpoint=http://silent.example";

/// The records that it has accepted. It refuses those whose keys begin with `poison`.
#[derive(Clone, Default)]
pub struct Webhook(Rc<RefCell<Vec<Value>>>);

impl Webhooks for Webhook {
    fn post<'a>(
        &'a self,
        topic: &'a Topic,
        _: &'a [WebhookRule],
        messages: &'a [Message],
    ) -> LocalFuture<'a, Vec<Outcome>> {
        if topic.endpoint.contains("silent") {
            return Box::pin(std::future::pending());
        }

        let lacks_login = topic.endpoint.contains("guarded") && !topic.endpoint.contains("user:password@");
        let answer = |message: &Message| {
            if lacks_login || topic.endpoint.contains("dead") || message.event.key.starts_with("poison") {
                return Err("refused".to_owned());
            }
            self.0.borrow_mut().push(message_body(topic, message)["Records"][0].take());
            Ok(())
        };
        Box::pin(std::future::ready(messages.iter().map(answer).collect()))
    }
}

impl Webhook {
    pub fn start(rig: &Rig) -> Webhook {
        let webhook = Webhook::default();
        rig.admin("webhook allow", &[("network", "192.0.2.0/24")]);
        rig.store.start_delivery(Box::new(WithLogins {
            store: rig.store.clone(),
            master: rig.master.clone(),
            webhooks: Box::new(webhook.clone()),
        }));
        webhook
    }

    /// The records that have come since the last call, or come in the next two seconds.
    pub fn records(&self, rig: &Rig) -> Vec<Value> {
        rig.wait(2);
        self.0.take()
    }

    /// The same, each as its event's name and key.
    pub fn events(&self, rig: &Rig) -> Vec<String> {
        let line = |record: &Value| format!("{} {}", record["eventName"], record["s3"]["object"]["key"]);
        self.records(rig).iter().map(|record| line(record).replace('"', "")).collect()
    }
}

/// `form` begins with the action's name.
pub fn sns(rig: &Rig, user: &str, form: &str) -> Answer {
    Key::of(rig, user).call(form, &[])
}

/// Makes or changes the user's topic `topic`, and gives its ARN.
#[track_caller]
pub fn create_topic(rig: &Rig, user: &str, attributes: &str) -> String {
    let answer = sns(rig, user, &format!("CreateTopic&Name=topic&{attributes}"));
    assert_eq!(answer.status, 200, "{}", text(&answer));
    element(&answer, "TopicArn")
}

/// A document with one notification. `rest` has its events and filter.
pub fn configuration(arn: &str, rest: &str) -> String {
    format!(
        "<NotificationConfiguration><TopicConfiguration><Id>id</Id><Topic>{arn}</Topic>{rest}\
         </TopicConfiguration></NotificationConfiguration>"
    )
}

/// Has each change of a bucket go to the user's topic, and gives its ARN.
#[track_caller]
pub fn subscribe(rig: &Rig, user: &str, bucket: &str, attributes: &str) -> String {
    let arn = create_topic(rig, user, attributes);
    let put = request(&format!("PUT /{bucket}?notification"));
    assert_eq!(rig.send(user, put, configuration(&arn, "<Event>s3:*</Event>")).status, 200);
    arn
}
