//! [`Key`]: a client with any kind of key.

use crate::rig::{Rig, SECRET, element, request, text};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_core::Answer;
use s3_core::{Request, encode_path, sign_call};
use serde_json::{Value, json};

pub type Parameters<'a> = &'a [(&'a str, &'a str)];

#[derive(Clone)]
pub struct Key<'a> {
    pub rig: &'a Rig,
    /// Empty for an anonymous client.
    pub access: String,
    pub secret: String,
    pub token: String,
}

pub fn document(statements: Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

pub fn allow(action: &str, resource: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": resource})
}

pub fn trust(principal: &str) -> Value {
    json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": principal}})
}

/// Empty for a success.
pub fn code(answer: &Answer) -> String {
    element(answer, "Code")
}

/// A rig with `a/key` and `b/key` in alice's `bucket`.
pub fn with_objects() -> Rig {
    let rig = Rig::new();
    for line in ["PUT /bucket", "PUT /bucket/a/key", "PUT /bucket/b/key"] {
        rig.ok(request(line), "");
    }
    rig
}

impl<'a> Key<'a> {
    /// The own key of a user of the rig.
    pub fn of(rig: &'a Rig, user: &str) -> Key<'a> {
        Key { rig, access: user.into(), secret: SECRET.into(), token: String::new() }
    }

    pub fn send(&self, mut request: Request, body: &str) -> Answer {
        if !self.token.is_empty() {
            request = request.with("x-amz-security-token", &self.token);
        }
        if !self.access.is_empty() {
            request = sign_call(request, body.as_bytes(), &self.access, &self.secret, self.rig.store.now())
                .unwrap();
        }
        self.rig.send("", request, body.to_owned())
    }

    pub fn status(&self, line: &str) -> u16 {
        self.send(request(line), "").status
    }

    /// The body of a signed form for `bucket`, with the boundary `b`.
    pub fn form(&self, key: &str) -> String {
        let conditions = json!([{"bucket": "bucket"}, {"key": key}, {"x-amz-security-token": self.token}]);
        let policy = STANDARD
            .encode(json!({"expiration": "2100-01-01T00:00:00Z", "conditions": conditions}).to_string());
        let secret = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, self.secret.as_bytes());
        let signature = STANDARD.encode(hmac::sign(&secret, policy.as_bytes()));

        let fields = [
            ("key", key),
            ("AWSAccessKeyId", &self.access),
            ("x-amz-security-token", &self.token),
            ("policy", &policy),
            ("signature", &signature),
            ("file", "x"),
        ];
        let part =
            |(name, value)| format!("--b\r\nContent-Disposition: form-data; name={name}\r\n\r\n{value}\r\n");
        fields.map(part).concat() + "--b--"
    }

    pub fn post_form(&self, key: &str) -> Answer {
        let post = request("POST /bucket").with("content-type", "multipart/form-data; boundary=b");
        self.rig.send("", post, self.form(key))
    }

    pub fn call(&self, action: &str, parameters: Parameters<'_>) -> Answer {
        let pairs = parameters.iter().map(|(name, value)| format!("&{name}={}", encode_path(value)));
        self.send(request("POST /"), &format!("Action={action}{}", String::from_iter(pairs)))
    }

    #[track_caller]
    pub fn ok(&self, action: &str, parameters: Parameters<'_>) -> Answer {
        let answer = self.call(action, parameters);
        assert_eq!(answer.status, 200, "{action}: {}", text(&answer));
        answer
    }

    /// The key that a call makes.
    #[track_caller]
    pub fn obtain(&self, action: &str, parameters: Parameters<'_>) -> Key<'a> {
        let answer = self.ok(action, parameters);
        let [access, secret, token] =
            ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| element(&answer, name));
        Key { rig: self.rig, access, secret, token }
    }

    pub fn arn(&self) -> String {
        element(&self.ok("GetCallerIdentity", &[]), "Arn")
    }

    /// A new IAM user with the inline policy `own`.
    pub fn new_user(&self, name: &str, statements: Value) -> Key<'a> {
        let user = ("UserName", name);
        self.ok("CreateUser", &[user]);
        self.ok("PutUserPolicy", &[user, ("PolicyName", "own"), ("PolicyDocument", &document(statements))]);
        self.obtain("CreateAccessKey", &[user])
    }

    /// The same for a role. Gives its ARN.
    pub fn new_role(&self, name: &str, trusted: Value, statements: Value) -> String {
        let role = ("RoleName", name);
        let made = self.ok("CreateRole", &[role, ("AssumeRolePolicyDocument", &document(trusted))]);
        self.ok("PutRolePolicy", &[role, ("PolicyName", "own"), ("PolicyDocument", &document(statements))]);
        element(&made, "Arn")
    }

    pub fn expire(&self, user: &str, time: &str) -> Answer {
        self.call(
            "TagUser",
            &[("UserName", user), ("Tags.member.1.Key", "loligo:expires"), ("Tags.member.1.Value", time)],
        )
    }

    /// Its keys that may do nothing outside the bucket `elsewhere`, each with its refusal's status.
    pub fn powerless_keys(&self) -> [(&'static str, Key<'a>, u16); 4] {
        let elsewhere = allow("*", "arn:aws:s3:::elsewhere*");
        let expired_session = self.obtain("GetSessionToken", &[("DurationSeconds", "900")]);
        let expired_user = self.new_user("expired", allow("*", "*"));
        self.expire("expired", "2001-01-01");
        self.rig.wait(900);

        let role = self.new_role("almighty", trust(&self.arn()), allow("*", "*"));
        let policy = document(elsewhere.clone());
        let session =
            self.obtain("AssumeRole", &[("RoleArn", &role), ("RoleSessionName", "s"), ("Policy", &policy)]);
        [
            ("a limited user", self.new_user("limited", elsewhere), 403),
            ("a limited session", session, 403),
            ("an expired user", expired_user, 403),
            ("an expired session", expired_session, 400),
        ]
    }
}
