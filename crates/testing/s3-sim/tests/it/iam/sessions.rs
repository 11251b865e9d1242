//! Who gets a session, what it may do, and when it ends.

use super::key::{Key, allow, code, document, trust, with_objects};
use crate::rig::{policy, request};
use serde_json::json;

const READ: &str = "GET /bucket/a/key";
const SESSION: (&str, &str) = ("RoleSessionName", "job");

#[test]
fn a_session_has_what_both_its_role_and_its_policy_allow() {
    let rig = with_objects();
    let role = Key::of(&rig, "alice").new_role("reader", trust("*"), allow("s3:Get*", "*"));
    let by_name = json!({"Effect": "Allow", "Action": "s3:GetObject", "Principal": {"AWS": role}});
    rig.ok(request("PUT /bucket?policy"), policy(&[by_name]));

    let narrow = document(allow("s3:*", "arn:aws:s3:::bucket/a/*"));
    let session =
        Key::of(&rig, "eve").obtain("AssumeRole", &[("RoleArn", &role), SESSION, ("Policy", &narrow)]);
    assert_eq!(
        [READ, "GET /bucket/b/key", "PUT /bucket/a/key"].map(|line| session.status(line)),
        [200, 403, 403]
    );

    // It cannot shed its policy by asking again.
    assert_eq!(code(&session.call("AssumeRole", &[("RoleArn", &role), SESSION])), "AccessDenied");
    assert_eq!(code(&session.call("AssumeRole", &[])), "AccessDenied");
    assert_eq!(code(&session.call("GetSessionToken", &[])), "AccessDenied");
}

#[test]
fn a_session_without_a_role_narrows_its_sender_and_cannot_call_iam() {
    let rig = with_objects();
    let alice = Key::of(&rig, "alice");
    let read_only = ("PolicyArns.member.1.arn", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess");

    let session = alice.obtain("AssumeRole", &[read_only]);
    assert_eq!([READ, "PUT /bucket/a/key"].map(|line| session.status(line)), [200, 403]);
    assert_eq!(alice.obtain("GetSessionToken", &[]).call("CreateUser", &[("UserName", "heir")]).status, 403);
}

#[test]
fn a_trust_policy_can_demand_an_external_id() {
    let rig = with_objects();
    let mut trusted = trust("eve");
    trusted["Condition"] = json!({"StringEquals": {"sts:ExternalId": "right"}});
    let role = Key::of(&rig, "alice").new_role("role", trusted, json!([]));

    let assume =
        |id| Key::of(&rig, "eve").call("AssumeRole", &[("RoleArn", &role), SESSION, ("ExternalId", id)]);
    assert_eq!(["right", "wrong"].map(|id| assume(id).status), [200, 403]);
}

#[test]
fn a_token_works_only_with_its_own_key() {
    let rig = with_objects();
    let [one, other] = [(); 2].map(|()| Key::of(&rig, "alice").obtain("GetSessionToken", &[]));
    let refusal = |key: Key<'_>| code(&key.send(request(READ), ""));

    assert_eq!(refusal(Key { access: other.access, ..one.clone() }), "InvalidToken");
    assert_eq!(refusal(Key { secret: other.secret, ..one.clone() }), "SignatureDoesNotMatch");
    assert_eq!(refusal(Key { token: String::new(), ..one }), "InvalidAccessKeyId");
}

#[test]
fn a_session_ends_with_its_key_its_role_or_its_account() {
    let rig = with_objects();
    let alice = Key::of(&rig, "alice");
    let app = alice.new_user("app", allow("*", "*"));
    let role = alice.new_role("role", trust("alice"), allow("*", "*"));
    let sessions =
        [app.obtain("GetSessionToken", &[]), alice.obtain("AssumeRole", &[("RoleArn", &role), SESSION])];
    let statuses = || sessions.each_ref().map(|session| session.status("GET /"));

    rig.admin("user suspend", &[("uid", "alice")]);
    assert_eq!(statuses(), [403, 403]);
    rig.admin("user enable", &[("uid", "alice")]);
    assert_eq!(statuses(), [200, 200]);

    alice.ok("UpdateAccessKey", &[("UserName", "app"), ("AccessKeyId", &app.access), ("Status", "Inactive")]);
    alice.ok("DeleteRolePolicy", &[("RoleName", "role"), ("PolicyName", "own")]);
    assert_eq!(statuses(), [400, 403]);

    alice.ok("DeleteRole", &[("RoleName", "role")]);
    alice.new_role("role", trust("alice"), allow("*", "*"));
    assert_eq!(statuses(), [400, 400]);
}

#[test]
fn a_chain_of_roles_does_not_outlast_its_first_session() {
    let rig = with_objects();
    let alice = Key::of(&rig, "alice");
    let role = alice.new_role("role", trust("alice"), allow("*", "*"));
    let first = alice.obtain("AssumeRole", &[("RoleArn", &role), SESSION, ("DurationSeconds", "900")]);
    let second = first.obtain("AssumeRole", &[("RoleArn", &role), SESSION]);

    rig.wait(890);
    assert_eq!(second.status(READ), 200);
    rig.wait(10);
    assert_eq!(code(&second.send(request(READ), "")), "ExpiredToken");
}
