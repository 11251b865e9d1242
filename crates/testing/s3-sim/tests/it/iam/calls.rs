//! Each call of IAM and STS is sent by strangers, by limited and expired keys, and by its owner. So a new
//! call fails here until it has a line in [`SCRIPT`].

use super::key::{Key, allow, code, document, trust};
use super::web_identity::{ISSUER, allow_issuer};
use crate::rig::{Rig, SECRET, element, request, text};
use s3_core::iam::action_names;
use s3_store::iam::Directory;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Calls with their parameters, in an order in which each succeeds. `X` is each kind before the colon.
const SCRIPT: &str = "\
    User Group: CreateX XName, UpdateX XName NewPath
    Role: CreateX XName AssumeRolePolicyDocument, UpdateX XName, UpdateXDescription XName Description
    Role: UpdateAssumeXPolicy XName PolicyDocument, ListInstanceProfilesForX XName, AssumeX XArn XSessionName
    Policy: CreateX XName XDocument, GetX XArn, ListPolicies, CreateXVersion XArn XDocument
    Policy: SetDefaultXVersion XArn VersionId, GetXVersion XArn VersionId, ListXVersions XArn
    Policy: CreateXVersion XArn XDocument SetAsDefault, DeleteXVersion XArn VersionId
    OpenIDConnectProvider: CreateX Url, GetX XArn, ListXs, UpdateXThumbprint XArn
    OpenIDConnectProvider: AddClientIDToX XArn ClientID, RemoveClientIDFromX XArn ClientID
    User Role: TagX XName Tags.member.1.Key Tags.member.1.Value, ListXTags XName, UntagX XName
    Policy OpenIDConnectProvider: TagX XArn Tags.member.1.Key Tags.member.1.Value, ListXTags XArn, UntagX XArn
    User: CreateAccessKey XName, ListAccessKeys XName, UpdateAccessKey XName AccessKeyId Status
    User: DeleteAccessKey XName AccessKeyId, GetAccountSummary, GetCallerIdentity, GetSessionToken
    User: ListSSHPublicKeys XName, ListSigningCertificates XName, ListServiceSpecificCredentials XName
    User: ListMFADevices XName, ListVirtualMFADevices, ListInstanceProfiles
    User: GetLoginProfile XName, DeleteLoginProfile XName
    User: AddXToGroup XName GroupName, ListGroupsForX XName, RemoveXFromGroup XName GroupName
    User Group Role: GetX XName, ListXs, PutXPolicy XName PolicyName PolicyDocument, ListXPolicies XName
    User Group Role: GetXPolicy XName PolicyName, DeleteXPolicy XName PolicyName, AttachXPolicy XName PolicyArn
    User Group Role: ListAttachedXPolicies XName, DetachXPolicy XName PolicyArn, DeleteX XName
    Policy OpenIDConnectProvider: DeleteX XArn";

fn script() -> Vec<String> {
    let mut calls = Vec::new();
    for (kinds, line) in SCRIPT.lines().map(|line| line.trim().split_once(": ").unwrap()) {
        for kind in kinds.split(' ') {
            calls.extend(line.split(", ").map(|call| call.replace('X', kind)));
        }
    }
    calls
}

fn directory(rig: &Rig, owner: &str) -> Option<Directory> {
    let registry = rig.store.registry.clone();
    let all = rig.world.block_on(async move { registry.list::<Directory>("iam ", "", 10).await }).unwrap();
    all.into_iter().map(|(_, directory)| directory).find(|directory| directory.owner == owner)
}

#[test]
fn strangers_and_limited_keys_are_refused_at_every_call_that_its_owner_may_make() {
    let rig = Rig::new();
    allow_issuer(&rig, true);
    let [alice, eve, nobody] = ["alice", "eve", ""].map(|user| Key::of(&rig, user));
    let powerless = alice.powerless_keys();
    let root = alice.arn();
    let mut values = BTreeMap::from([
        ("AssumeRolePolicyDocument", document(trust(&root))),
        ("PolicyDocument", document(allow("s3:*", "*"))),
        ("RoleArn", root.replace("root", "role/hers")),
        ("PolicyArn", root.replace("root", "policy/hers")),
        ("OpenIDConnectProviderArn", root.replace("root", "oidc-provider/issuer.invalid")),
        ("Url", ISSUER.into()),
        ("NewPath", "/path/".into()),
        ("VersionId", "v2".into()),
        ("SetAsDefault", "true".into()),
        ("Status", "Inactive".into()),
    ]);

    // That one has no sender, and a file of its own.
    let mut untested =
        BTreeSet::from_iter(action_names().filter(|name| *name != "AssumeRoleWithWebIdentity"));
    for line in script() {
        let mut words = line.split(' ');
        let action = words.next().unwrap();
        let value = |name| match (action, name) {
            ("UpdateAssumeRolePolicy", "PolicyDocument") => values["AssumeRolePolicyDocument"].as_str(),
            _ => values.get(name).map_or("hers", String::as_str),
        };
        let parameters = Vec::from_iter(words.map(|name| (name, value(name))));
        let before = directory(&rig, "alice");

        assert_eq!(nobody.call(action, &parameters).status, 403, "{action}");
        for (who, key, refusal) in &powerless {
            let gives_nothing = matches!(
                (action, *who),
                ("GetCallerIdentity", "a limited user" | "a limited session")
                    | ("GetSessionToken", "a limited user")
            );
            let expected = if gives_nothing { 200 } else { *refusal };
            assert_eq!(key.call(action, &parameters).status, expected, "{action} by {who}");
        }

        // Eve's calls are about her own account, and an ARN of alice's gets her nothing.
        let status = eve.call(action, &parameters).status;
        assert!(!line.contains("Arn") || [403, 404].contains(&status), "{action} by eve");

        untested.remove(action);
        if action.ends_with("LoginProfile") {
            assert_eq!(code(&alice.call(action, &parameters)), "NoSuchEntity", "no user has a password");
            continue;
        }

        let with_surplus = [&parameters[..], &[("PermissionsBoundary", "x")]].concat();
        assert_eq!(code(&alice.call(action, &with_surplus)), "ValidationError", "{action}");
        assert_eq!(directory(&rig, "alice"), before, "{action}");

        let answer = alice.ok(action, &parameters);
        if action == "CreateAccessKey" {
            values.insert("AccessKeyId", element(&answer, "AccessKeyId"));
        }
    }
    assert_eq!(untested, BTreeSet::new());
    assert!(!text(&eve.ok("ListUsers", &[])).contains("limited"));
}

#[test]
fn a_calls_body_must_be_signed() {
    let rig = Rig::new();
    let body = "Action=CreateUser&UserName=app";
    let of_another =
        s3_core::sign_call(request("POST /"), b"Action=ListUsers", "alice", SECRET, rig.store.now());

    assert_eq!(code(&rig.send("", of_another.unwrap(), body)), "SignatureDoesNotMatch");
    assert_eq!(code(&rig.send("alice", request("POST /"), body)), "SignatureDoesNotMatch");
}

#[test]
fn only_a_members_own_token_makes_users() {
    let rig = Rig::new();
    let create =
        |token| rig.send("", request("POST /").with("x-auth-token", token), "Action=CreateUser&UserName=a");
    let tokens = ["project reader", "delegated member", "project member"];
    assert_eq!(tokens.map(|token| create(token).status), [403, 403, 200]);
}

#[test]
fn a_user_may_manage_only_what_its_policy_names() {
    let rig = Rig::new();
    let alice = Key::of(&rig, "alice");
    alice.new_user("other", json!([]));
    let app = alice
        .new_user("app", json!([allow("s3:*", "*"), allow("iam:*", "arn:aws:iam::*:user/${aws:username}")]));

    app.ok("CreateAccessKey", &[]);
    for name in ["other", "OTHER", "absent"] {
        assert_eq!(code(&app.call("CreateAccessKey", &[("UserName", name)])), "AccessDenied");
    }
    assert_eq!(
        code(&app.call("UpdateUser", &[("UserName", "app"), ("NewUserName", "boss")])),
        "AccessDenied"
    );
}

#[test]
fn a_limit_that_would_not_hold_is_refused() {
    let rig = Rig::new();
    let alice = Key::of(&rig, "alice");
    alice.new_user("app", json!([]));

    for wrong in [
        json!({"Effect": "Deny", "Action": "s3:DeleteObjects", "Resource": "*"}),
        json!({"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::bucket"}),
        json!({"Effect": "Deny", "Action": "iam:CreateKey", "Resource": "*"}),
        json!({"Effect": "Deny", "Action": "sns:GetTopic", "Resource": "*"}),
        json!({"Effect": "Deny", "Action": "iam:*", "Resource": "arn:aws:iam:::user/boss"}),
        json!({"Effect": "Allow", "Action": "sns:*", "NotResource": "arn:aws:sns:default::topic"}),
        json!({"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3::tenant:bucket/*"}),
        json!({"Effect": "Allow", "NotAction": "aim:*", "Resource": "*"}),
        json!({"Effect": "Allow", "Action": "*", "Resource": "*", "Principal": {"AWS": "eve"}}),
    ] {
        let parameters =
            [("UserName", "app"), ("PolicyName", "p"), ("PolicyDocument", &document(wrong.clone()))];
        assert_eq!(code(&alice.call("PutUserPolicy", &parameters)), "MalformedPolicyDocument", "{wrong}");
    }
    assert_eq!(code(&alice.expire("app", "tomorrow")), "ValidationError");
}

#[test]
fn a_trust_policys_denial_that_would_not_hold_is_refused() {
    let rig = Rig::new();
    let alice = Key::of(&rig, "alice");
    let create = |actions: &[&str], operator: &str| {
        let condition = json!({operator: {"aws:SourceIp": "192.0.2.0/24"}});
        let denial = json!({"Effect": "Deny", "Principal": "*", "Action": actions, "Condition": condition});
        code(
            &alice
                .call("CreateRole", &[("RoleName", "role"), ("AssumeRolePolicyDocument", &document(denial))]),
        )
    };

    assert_eq!(create(&["sts:AssumeRole"], "StringEquals"), "MalformedPolicyDocument");
    assert_eq!(
        create(&["sts:AssumeRole", "sts:AssumeRoleWithWebID"], "IpAddress"),
        "MalformedPolicyDocument"
    );
    assert_eq!(create(&["sts:AssumeRole"], "IpAddress"), "");
}

#[test]
fn iam_waits_for_level_4() {
    let rig = Rig::new();
    rig.world.storage_level.set(3);
    assert_eq!(Key::of(&rig, "alice").call("CreateUser", &[("UserName", "app")]).status, 501);
    assert_eq!(directory(&rig, "alice"), None);
}

#[test]
fn a_removed_user_leaves_no_key_to_its_namesake() {
    let rig = Rig::new();
    let eve = Key::of(&rig, "eve");
    let keys = [eve.new_user("app", allow("*", "*")), eve.obtain("GetSessionToken", &[])];

    rig.admin("user rm", &[("uid", "eve")]);
    assert_eq!(directory(&rig, "eve"), None);
    rig.admin(
        "user create",
        &[("uid", "eve"), ("display-name", "E"), ("access-key", "eve"), ("secret-key", SECRET)],
    );
    eve.new_user("app", allow("*", "*"));
    assert_eq!(keys.map(|key| key.status("GET /")), [403, 400]);
}
