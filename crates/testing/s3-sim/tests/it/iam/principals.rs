//! Whom a bucket's policy means.

use super::key::{Key, allow, code, with_objects};
use crate::rig::{Rig, policy, request};
use serde_json::json;

const READ: &str = "GET /bucket/a/key";

#[test]
fn a_buckets_policy_widens_only_the_own_users_that_it_names() {
    let rig = with_objects();
    let [alice, eve] = ["alice", "eve"].map(|user| Key::of(&rig, user));
    let keys = [
        alice.new_user("idle", json!([])),
        eve.new_user("idle", json!([])),
        eve.new_user("app", allow("*", "*")),
    ];

    for (named, expected) in [
        (alice.arn(), [403, 403, 403]),
        (keys[0].arn(), [200, 403, 403]),
        (keys[1].arn(), [403, 403, 403]),
        (keys[2].arn(), [403, 403, 200]),
        (eve.arn(), [403, 403, 200]),
        ("*".into(), [403, 403, 200]),
    ] {
        let statement = json!({"Effect": "Allow", "Action": "s3:GetObject", "Principal": {"AWS": named}});
        rig.ok(request("PUT /bucket?policy"), policy(&[statement]));
        assert_eq!(keys.each_ref().map(|key| key.status(READ)), expected, "{named}");
    }
}

#[test]
fn an_iam_user_neither_borrows_a_name_nor_escapes_a_denial() {
    let rig = with_objects();
    let namesake = Key::of(&rig, "eve").new_user("a", allow("*", "*"));
    let homes =
        json!({"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::bucket/${aws:username}/*"});
    let denial = json!({"Effect": "Deny", "Action": "s3:DeleteObject", "Principal": {"AWS": "eve"}});
    rig.ok(request("PUT /bucket?policy"), policy(&[homes, denial]));

    let lines = [READ, "PUT /bucket/eve/key", "DELETE /bucket/eve/key"];
    assert_eq!(lines.map(|line| namesake.status(line)), [403, 200, 403]);
}

#[test]
fn only_the_account_itself_can_lift_a_denial_of_everything() {
    let rig = with_objects();
    let app = Key::of(&rig, "alice").new_user("app", allow("*", "*"));
    rig.ok(
        request("PUT /bucket?policy"),
        policy(&[json!({"Effect": "Deny", "Action": "*", "Resource": "*"})]),
    );

    assert_eq!(app.status("DELETE /bucket?policy"), 403);
    rig.ok(request("DELETE /bucket?policy"), "");
}

#[test]
fn a_member_can_be_named_after_its_first_request() {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket"), "");
    let read = |member| rig.send(member, request("GET /swift/v1/AUTH_project/:bucket"), "").status;
    let named = json!({"AWS": "arn:aws:iam::project:user/member"});
    let sharing =
        policy(&[json!({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "*", "Principal": named})]);

    assert_eq!(code(&rig.send("alice", request("PUT /bucket?policy"), sharing.clone())), "MalformedPolicy");
    assert!(read("project member") >= 400);
    rig.wait(1);

    rig.ok(request("PUT /bucket?policy"), sharing);
    assert_eq!(["project member", "project admin"].map(|member| read(member) < 300), [true, false]);
}
