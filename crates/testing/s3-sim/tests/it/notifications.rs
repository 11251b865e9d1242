//! Topics, filters and queues. `doors.rs` has each way to change an object, and the simulation the crashes.

use crate::iam::key::{Key, allow};
use crate::rig::{QUEUE_MESSAGES, Rig, SECRET, element, request, text};
use crate::webhook::{DEAD, SILENT, WORKING, Webhook, configuration, create_topic, sns, subscribe};
use s3_core::notify::SNS_ACTIONS;
use s3_sim::INDEX_POOL;
use s3_store::records::{FORMAT, LEVEL_4_FORMAT};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Each change of alice's `bucket` goes to her topic, whose ARN it gives.
fn subscribed(attributes: &str) -> (Rig, Webhook, String) {
    let rig = Rig::new();
    let webhook = Webhook::start(&rig);
    rig.ok(request("PUT /bucket"), "");
    let arn = subscribe(&rig, "alice", "bucket", attributes);
    (rig, webhook, arn)
}

fn stats(rig: &Rig) -> Value {
    rig.admin("topic stats", &[("uid", "alice"), ("topic", "topic")])["Topic Stats"].take()
}

fn put_many(rig: &Rig, prefix: &str, count: u64) {
    for number in 0..count {
        rig.ok(request(&format!("PUT /bucket/{prefix}{number}")), "");
    }
}

fn rule(name: &str, value: &str) -> String {
    format!("<FilterRule><Name>{name}</Name><Value>{value}</Value></FilterRule>")
}

#[test]
fn a_record_describes_its_change_and_its_request() {
    let (rig, webhook, _) = subscribed(&format!("{WORKING}&OpaqueData=mine"));
    let put = request("PUT /bucket/a/b%20c%2B").with("x-amz-meta-color", "red").with("x-amz-tagging", "k=v");
    let answer = rig.ok(put, "new");
    rig.ok(request("DELETE /bucket/a/b%20c%2B"), "");

    let [created, removed] = &mut webhook.records(&rig)[..] else { panic!("two records") };
    assert_eq!(created["responseElements"]["x-amz-request-id"].as_str(), answer.header("x-amz-request-id"));
    assert_eq!(created["userIdentity"]["principalId"], "alice");
    assert_eq!(created["requestParameters"]["sourceIPAddress"], "127.0.0.1");
    assert_eq!(created["opaqueData"], "mine");
    assert_eq!(created["s3"]["configurationId"], "id");
    assert_eq!(created["s3"]["bucket"]["arn"], "arn:aws:s3:::bucket");
    assert_ne!(created["eventId"], removed["eventId"]);

    let sequencer = created["s3"]["object"]["sequencer"].take();
    assert!(sequencer.as_str() < removed["s3"]["object"]["sequencer"].as_str());
    let expected = json!({
        "key": "a/b+c%2B", "size": 3, "eTag": "22af645d1859cb5ca6da0c484f1f37ea", "versionId": "", "sequencer": null,
        "metadata": [{"key": "x-amz-meta-color", "val": "red"}], "tags": [{"key": "k", "val": "v"}],
    });
    assert_eq!(created["s3"]["object"], expected);
}

#[test]
fn changes_of_attributes_and_versions_have_their_types() {
    let (rig, webhook, _) = subscribed(WORKING);
    rig.ok(request("PUT /locked").with("x-amz-bucket-object-lock-enabled", true), "");
    rig.ok(request("PUT /locked/key"), "");
    subscribe(&rig, "alice", "locked", WORKING);

    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    let retention =
        "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01</RetainUntilDate></Retention>";
    for (change, body, expected) in [
        (request("PUT /locked/key?tagging"), tags, "ObjectTagging:Put"),
        (request("DELETE /locked/key?tagging"), "", "ObjectTagging:Delete"),
        (request("PUT /locked/key?acl").with("x-amz-acl", "public-read"), "", "ObjectAcl:Put"),
        (request("PUT /locked/key?retention"), retention, "ObjectRetention:Put"),
        (
            request("PUT /locked/key?legal-hold"),
            "<LegalHold><Status>ON</Status></LegalHold>",
            "ObjectLegalHold:Put",
        ),
        (request("DELETE /locked/key"), "", "ObjectRemoved:DeleteMarkerCreated"),
    ] {
        rig.ok(change, body);
        assert_eq!(webhook.events(&rig), [format!("{expected} key")]);
    }
}

#[test]
fn a_request_that_changes_nothing_is_not_notified() {
    let (rig, webhook, _) = subscribed(WORKING);
    rig.ok(request("PUT /bucket/key"), "");

    rig.ok(request("DELETE /bucket/absent"), "");
    rig.ok(request("DELETE /bucket/key?tagging"), "");
    assert_eq!(rig.send("alice", request("PUT /bucket/key").with("if-none-match", "*"), "").status, 412);
    assert_eq!(rig.send("eve", request("PUT /bucket/key"), "").status, 403);

    assert_eq!(webhook.events(&rig), ["ObjectCreated:Put key"]);
}

#[test]
fn each_part_of_a_filter_must_match_and_reads_back() {
    let (rig, webhook, arn) = subscribed(WORKING);
    let selection = format!(
        "<Event>s3:ObjectCreated:*</Event><Filter><S3Key>{}{}</S3Key><S3Metadata>{}</S3Metadata>\
         <S3Tags>{}</S3Tags></Filter>",
        rule("prefix", "in/"),
        rule("suffix", ".jpg"),
        rule("x-amz-meta-color", "red"),
        rule("k", "v"),
    );
    rig.ok(request("PUT /bucket?notification"), configuration(&arn, &selection));
    rig.ok(request("DELETE /bucket?notification=other"), "");
    assert!(text(&rig.ok(request("GET /bucket?notification=id"), "")).contains(&selection));

    for (key, color, tag) in [
        ("in/a.jpg", "red", "k=v"),
        ("out/b.jpg", "red", "k=v"),
        ("in/c.png", "red", "k=v"),
        ("in/d.jpg", "blue", "k=v"),
        ("in/e.jpg", "red", "k=w"),
    ] {
        let put = request(&format!("PUT /bucket/{key}"));
        rig.ok(put.with("x-amz-meta-color", color).with("x-amz-tagging", tag), "");
        rig.ok(request(&format!("DELETE /bucket/{key}")), "");
    }
    assert_eq!(webhook.events(&rig), ["ObjectCreated:Put in/a.jpg"]);

    let shown = rig.admin("notification get", &[("bucket", "bucket"), ("notification-id", "id")]);
    assert_eq!(shown["Filter"]["S3Tags"]["FilterRules"], json!([{"Name": "k", "Value": "v"}]));
    rig.admin("notification rm", &[("bucket", "bucket")]);
    assert_eq!(rig.admin("notification list", &[("bucket", "bucket")]), json!({"notifications": []}));
}

#[test]
fn a_setting_that_would_have_no_effect_is_refused() {
    let (rig, _, arn) = subscribed(WORKING);
    let by_key = |rules: String| configuration(&arn, &format!("<Filter><S3Key>{rules}</S3Key></Filter>"));
    for (document, code) in [
        (configuration(&arn, "<Event>s3:ObjectRestore:*</Event>"), "InvalidArgument"),
        (configuration(&format!("{arn}2"), ""), "InvalidArgument"),
        (configuration("topic", ""), "InvalidArgument"),
        (configuration(&arn, "").replace("Topic", "Queue"), "NotImplemented"),
        (by_key(rule("regex", "a")), "NotImplemented"),
        (by_key(rule("prefix", "a") + &rule("Prefix", "b")), "InvalidArgument"),
        (by_key(rule("prefix", &"a".repeat(70_000))), "InvalidArgument"),
    ] {
        let answer = rig.send("alice", request("PUT /bucket?notification"), document.clone());
        assert_eq!(element(&answer, "Code"), code, "{document:.300}");
    }

    for attribute in [
        "push-endpoint=kafka://192.0.2.1",
        "push-endpoint=http://198.51.100.1",
        "verify-ssl=false",
        "max_retries=many",
        "Attributes.entry.1.key=FifoTopic&Attributes.entry.1.value=true",
        "Tags.member.1.Key=a",
    ] {
        assert_eq!(
            sns(&rig, "alice", &format!("CreateTopic&Name=new&{attribute}")).status,
            400,
            "{attribute}"
        );
    }
    assert_eq!(rig.admin("topic list", &[])["topics"].as_array().unwrap().len(), 1);
}

#[test]
fn a_full_queue_refuses_only_the_changes_that_it_would_lose() {
    let (rig, webhook, arn) = subscribed(DEAD);
    put_many(&rig, "", QUEUE_MESSAGES);

    assert_eq!(element(&rig.send("alice", request("PUT /bucket/more"), ""), "Code"), "SlowDown");
    assert_eq!(rig.send("alice", request("HEAD /bucket/more"), "").status, 404);
    rig.ok(request("PUT /other"), "");
    rig.ok(request("PUT /other/key"), "");

    assert_eq!(stats(&rig)["Entries"], QUEUE_MESSAGES);
    assert_eq!(stats(&rig)["Full"], true);
    let attributes = text(&sns(&rig, "alice", &format!("GetTopicAttributes&TopicArn={arn}")));
    assert!(attributes.contains("<key>LastError</key><value>refused<"), "{attributes}");
    assert_eq!(
        rig.admin("topic dump", &[("topic", "topic"), ("max-entries", "2")]).as_array().unwrap().len(),
        2
    );

    create_topic(&rig, "alice", WORKING);
    rig.wait(80);
    rig.ok(request("PUT /bucket/more"), "");
    assert_eq!(webhook.events(&rig).len() as u64, QUEUE_MESSAGES + 1);
    assert_eq!(stats(&rig)["LastError"], "");
}

#[test]
fn a_dead_webhook_gets_all_events_of_many_segments_once_it_is_back() {
    let (rig, webhook, _) = subscribed(DEAD);
    rig.world.storage_level.set(6);
    put_many(&rig, "", 3 * QUEUE_MESSAGES + 1);
    assert_eq!(stats(&rig)["Entries"], 3 * QUEUE_MESSAGES + 1);
    assert_eq!(stats(&rig)["Full"], false);

    create_topic(&rig, "alice", WORKING);
    rig.wait(80);
    assert_eq!(BTreeSet::from_iter(webhook.events(&rig)).len() as u64, 3 * QUEUE_MESSAGES + 1);
    assert_eq!(stats(&rig)["Entries"], 0);

    rig.admin("topic rm", &[("topic", "topic")]);
    assert!(!rig.world.objects(INDEX_POOL).iter().any(|name| name.starts_with("queue.")));
}

#[test]
fn segments_full_of_refused_events_block_no_later_one() {
    let (rig, webhook, _) = subscribed(WORKING);
    rig.world.storage_level.set(6);
    put_many(&rig, "poison", 2 * QUEUE_MESSAGES);
    rig.ok(request("PUT /bucket/key"), "");

    rig.wait(60);
    assert_eq!(webhook.events(&rig), ["ObjectCreated:Put key"]);
}

#[test]
fn a_user_with_a_full_queue_can_be_removed_and_leaves_no_topic() {
    let (rig, ..) = subscribed(DEAD);
    put_many(&rig, "", QUEUE_MESSAGES);
    let has_queue = || rig.world.objects(INDEX_POOL).iter().any(|name| name.starts_with("queue."));
    assert!(has_queue());

    rig.admin("user rm", &[("uid", "alice"), ("purge-data", "true")]);

    assert_eq!(rig.admin("topic list", &[]), json!({"topics": []}));
    assert!(!has_queue());
}

#[test]
fn a_silent_webhook_delays_no_other() {
    let (rig, webhook, _) = subscribed(SILENT);
    put_many(&rig, "", QUEUE_MESSAGES);

    rig.send("eve", request("PUT /eves"), "");
    subscribe(&rig, "eve", "eves", WORKING);
    rig.send("eve", request("PUT /eves/key"), "");
    assert_eq!(webhook.events(&rig), ["ObjectCreated:Put key"]);
}

#[test]
fn events_that_are_always_refused_block_no_others() {
    let (rig, webhook, _) = subscribed(WORKING);
    put_many(&rig, "poison", QUEUE_MESSAGES - 1);
    rig.ok(request("PUT /bucket/key"), "");

    rig.wait(30);
    assert_eq!(webhook.events(&rig), ["ObjectCreated:Put key"]);
}

#[test]
fn a_new_event_waits_for_one_rest_and_not_for_the_retries_that_are_due() {
    let (rig, webhook, _) = subscribed(&format!("{WORKING}&retry_sleep_duration=1"));
    put_many(&rig, "poison", QUEUE_MESSAGES - 1);
    rig.wait(120);
    rig.ok(request("PUT /bucket/key"), "");

    rig.wait(15);
    assert_eq!(webhook.events(&rig), ["ObjectCreated:Put key"]);
}

#[test]
fn only_a_topics_own_limits_drop_an_event() {
    for (limit, dropped) in [("", 0), ("time_to_live=100", 1), ("max_retries=2&retry_sleep_duration=50", 1)] {
        let (rig, ..) = subscribed(&format!("{DEAD}&{limit}"));
        rig.ok(request("PUT /bucket/key"), "");
        rig.wait(90);
        assert_eq!(stats(&rig)["Entries"], 1, "{limit}");

        rig.wait(80);
        assert_eq!(stats(&rig)["Dropped"], dropped, "{limit}");
        assert_eq!(stats(&rig)["Entries"], 1 - dropped, "{limit}");
    }
}

#[test]
fn a_bucket_that_changes_hands_notifies_nobody() {
    let (rig, webhook, _) = subscribed(WORKING);
    create_topic(&rig, "eve", WORKING);
    rig.admin("bucket link", &[("bucket", "bucket"), ("uid", "eve")]);

    assert_eq!(rig.send("eve", request("PUT /bucket/key"), "").status, 200);
    assert!(webhook.events(&rig).is_empty());
}

#[test]
fn strangers_neither_see_nor_change_a_topic() {
    for action in SNS_ACTIONS {
        let (rig, _, arn) = subscribed(WORKING);
        let namesake = [
            ("uid", "other$alice"),
            ("display-name", "A"),
            ("access-key", "namesake"),
            ("secret-key", SECRET),
        ];
        rig.admin("user create", &namesake);
        let before = rig.admin("topic list", &[("uid", "alice")]);

        let form = match action {
            "CreateTopic" => format!("{action}&Name=topic&{DEAD}"),
            "ListTopics" => action.to_owned(),
            "SetTopicAttributes" => {
                format!("{action}&TopicArn={arn}&AttributeName=OpaqueData&AttributeValue=a")
            }
            _ => format!("{action}&TopicArn={arn}"),
        };
        for stranger in ["", "eve", "namesake"] {
            let answer = sns(&rig, stranger, &form);
            let is_about_own_topics = !stranger.is_empty() && !form.contains(&arn);
            assert_eq!(
                answer.status,
                if is_about_own_topics { 200 } else { 403 },
                "{action} by {stranger:?}"
            );
            assert!(!text(&answer).contains(&arn), "{action} by {stranger:?}");
        }

        let alice = Key::of(&rig, "alice");
        for (who, key, refusal) in alice.powerless_keys() {
            assert_eq!(key.call(&form, &[]).status, refusal, "{action} by {who}");
        }
        let reader = alice.new_user("reader", [allow("sns:Get*", &arn), allow("sns:List*", "*")].into());
        let is_read = action.starts_with("Get") || action.starts_with("List");
        assert_eq!(reader.call(&form, &[]).status, if is_read { 200 } else { 403 }, "{action} by a reader");

        assert_eq!(rig.admin("topic list", &[("uid", "alice")]), before, "{action}");
        assert_eq!(sns(&rig, "alice", &form).status, 200, "{action}");
    }
}

#[test]
fn a_stranger_cannot_fill_a_topic() {
    let (rig, _, arn) = subscribed(WORKING);
    rig.send("eve", request("PUT /eves"), "");
    assert_eq!(rig.send("eve", request("PUT /eves?notification"), configuration(&arn, "")).status, 403);
}

#[test]
fn a_limited_key_needs_rights_to_the_topic_itself() {
    let (rig, _, arn) = subscribed(WORKING);
    let alice = Key::of(&rig, "alice");
    let creator = alice.new_user("creator", [allow("s3:*", "*"), allow("sns:CreateTopic", "*")].into());
    let publisher = alice.new_user("publisher", [allow("s3:*", "*"), allow("sns:Publish", &arn)].into());

    let put = |key: &Key<'_>| key.send(request("PUT /bucket?notification"), &configuration(&arn, "")).status;
    assert_eq!([&creator, &publisher].map(put), [403, 200]);

    let create = |endpoint| creator.call(&format!("CreateTopic&Name=topic&{endpoint}"), &[]).status;
    assert_eq!([WORKING, DEAD].map(create), [200, 403]);
}

#[test]
fn a_policy_may_name_a_topic_with_any_region() {
    let (rig, _, arn) = subscribed(WORKING);
    let elsewhere = arn.replace(":default:", ":us-east-1:");
    let denial = json!({"Effect": "Deny", "Action": "sns:DeleteTopic", "Resource": elsewhere});
    let app = Key::of(&rig, "alice").new_user("app", json!([allow("sns:*", "*"), denial]));

    assert_eq!(app.call("DeleteTopic", &[("TopicArn", &elsewhere)]).status, 403);
}

#[test]
fn nothing_new_is_stored_until_the_upgrade_is_finalized() {
    let rig = Rig::new();
    rig.world.storage_level.set(3);
    rig.ok(request("PUT /bucket"), "");
    let format = || {
        rig.ok(request("GET /bucket?notification"), "");
        let store = rig.store.clone();
        rig.world.block_on(async move { store.config().await }).unwrap().format
    };

    let put = request("PUT /bucket?notification").with("x-amz-skip-destination-validation", true);
    let document = configuration("arn:aws:sns:default::topic", "");
    assert_eq!(rig.send("alice", put.clone(), document.clone()).status, 501);
    assert_eq!(sns(&rig, "alice", "CreateTopic&Name=topic").status, 501);
    assert!(rig.world.block_on(rig.admin_task("webhook allow", &[("network", "192.0.2.1")])).is_err());
    assert_eq!(format(), FORMAT);

    rig.world.storage_level.set(4);
    rig.ok(put, document);
    assert_eq!(format(), LEVEL_4_FORMAT);
}
