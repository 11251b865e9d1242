//! Logins with several factors, as in Keystone: TOTP, a user's rules, and receipts for a login that is half
//! done.

use crate::projects::named_domain;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cloud_api::Render;
use cloud_api::identity::NamedDomain;
use cloud_state::identity::{Key, MULTI_FACTOR_RULES, User, UserCredential, UserCredentialsBy, micros, time};
use cloud_state::vault::mac;
use cloud_state::{Ctx, State};
use hmac::{Hmac, KeyInit, Mac};
use http_core::time::zulu;
use http_core::{Answer, Fault};
use serde_json::{Value, json};
use sha1::Sha1;
use subtle::ConstantTimeEq;

/// The method, and the type of its credentials.
pub const TOTP: &str = "totp";
const RULES_MAX: usize = 16;
const METHODS_MAX: usize = 16;
const METHOD_BYTES_MAX: usize = 64;
const STEP_SECONDS: u32 = 30;
const RECEIPT_HEADER: &str = "openstack-auth-receipt";
const RECEIPT_LIFETIME_US: u64 = 300_000_000;

/// The key in a credential's blob, as people copy it: in any case, with blanks or padding.
pub fn totp_key(blob: &str) -> Result<Vec<u8>, Fault> {
    let text = blob.replace(|c: char| c.is_whitespace() || c == '=', "").to_uppercase();
    let key = data_encoding::BASE32_NOPAD.decode(text.as_bytes()).ok().filter(|key| key.len() >= 10);
    key.ok_or_else(|| {
        Fault::bad_request("The secret of a totp credential has 16 or more characters of base32.")
    })
}

/// RFC 6238, with SHA-1 and six digits.
pub fn passcode(key: &[u8], step: u64) -> String {
    let mac = Hmac::<Sha1>::new_from_slice(key).expect("any length is a key");
    let hash = mac.chain_update(step.to_be_bytes()).finalize().into_bytes();
    let at = usize::from(hash[19] & 15);
    let number = u32::from_be_bytes([hash[at] & 127, hash[at + 1], hash[at + 2], hash[at + 3]]);
    format!("{:06}", number % 1_000_000)
}

/// The time step of a passcode, if it is the present one or the one before.
pub fn step_of(ctx: &Ctx<'_>, key: &[u8], given: &str) -> Option<u64> {
    let now = u64::from(ctx.now.sec / STEP_SECONDS);
    let given = given.replace(' ', "");
    let is_given = |step: &u64| bool::from(passcode(key, *step).as_bytes().ct_eq(given.as_bytes()));
    [now.saturating_sub(1), now].into_iter().filter(is_given).max()
}

/// The user's authenticators.
pub fn credentials<'s>(state: &'s State, user: &str) -> impl Iterator<Item = &'s UserCredential> + use<'s> {
    let all = state.identity.user_credentials.by(UserCredentialsBy::User(user));
    all.filter(|credential| credential.credential_type == TOTP)
}

/// The step of a passcode that one of the user's credentials gives now, and that no login has used.
pub fn check_passcode(ctx: &Ctx<'_>, state: &State, user: &User, given: &str) -> Result<u64, Fault> {
    let keys = credentials(state, &user.id).filter_map(|credential| totp_key(&credential.blob).ok());
    let step = keys.filter_map(|key| step_of(ctx, &key, given)).max();

    // A step far ahead was recorded by a wrong clock. It must not lock the user out.
    let used =
        user.password_state.passcode_step.filter(|used| *used <= u64::from(ctx.now.sec / STEP_SECONDS) + 1);
    let unused = step.filter(|step| Some(*step) > used);

    // A used one counts as wrong, or whoever has seen it could renew the tries.
    if ctx.local.logins.try_passcode(ctx.now, &user.id, unused.is_some()).is_none() {
        return Err(Fault::new(401, "Too many passcodes were wrong. Try again in five minutes."));
    }
    match (unused, step) {
        (Some(step), _) => Ok(step),
        (None, Some(_)) => Err(Fault::new(401, "This passcode has been used. Wait for the next one.")),
        (None, None) => Err(Fault::unauthorized()),
    }
}

/// Reads the option [`MULTI_FACTOR_RULES`]: lists of methods, each of which makes a login. As in Keystone, a
/// method may have any name.
pub fn parse_rules(value: &Value) -> Result<Vec<Vec<String>>, Fault> {
    let is_method = |method: &String| (1..=METHOD_BYTES_MAX).contains(&method.len());
    let is_rule = |rule: &Vec<String>| (1..=METHODS_MAX).contains(&rule.len()) && rule.iter().all(is_method);

    let rules = serde_json::from_value::<Vec<Vec<String>>>(value.clone()).ok();
    rules.filter(|rules| rules.len() <= RULES_MAX && rules.iter().all(is_rule)).ok_or_else(|| {
        Fault::bad_request(format!(
            "Invalid input for field '{MULTI_FACTOR_RULES}': up to {RULES_MAX} lists, each with the names of 1 to \
             {METHODS_MAX} methods."
        ))
    })
}

fn signature(key: &Key, content: &str) -> String {
    URL_SAFE_NO_PAD.encode(mac(&key.secret, &[b"receipt", content.as_bytes()]))
}

/// The refusal of a login that fits no rule. Its receipt stands for these methods in the next one.
pub fn receipt(ctx: &Ctx<'_>, state: &State, user: &User, methods: &[String]) -> Answer {
    let all = &state.identity;
    let issued = micros(ctx.now);
    let content = URL_SAFE_NO_PAD.encode(json!([user.id, methods, issued]).to_string());

    // Each member has the oldest key.
    let signature = all.keys.iter().next().map(|key| signature(key, &content)).unwrap_or_default();
    let domain = NamedDomain::render(named_domain(all, &user.domain), 0);
    let body = json!({
        "receipt": {
            "methods": methods, "issued_at": zulu(time(issued)), "expires_at": zulu(time(issued + RECEIPT_LIFETIME_US)),
            "user": {"id": user.id, "name": user.name, "domain": domain},
        },
        "required_auth_methods": user.login_rules(),
        "error": {"code": 401, "title": "Unauthorized", "message": "This user's login needs a second factor."},
    });
    Answer::json(401, &body).with(RECEIPT_HEADER, format!("{content}.{signature}"))
}

/// The user and the methods of the request's receipt, if it has one.
pub fn received(ctx: &Ctx<'_>, state: &State) -> Result<Option<(String, Vec<String>)>, Fault> {
    let open = |text: &str| {
        let (content, given) = text.split_once('.')?;
        state
            .identity
            .keys
            .iter()
            .find(|key| signature(key, content).as_bytes().ct_eq(given.as_bytes()).into())?;

        let (user, methods, issued): (String, Vec<String>, u64) =
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(content).ok()?).ok()?;
        let holds = issued >= state.identity.active_user(&user)?.tokens_from;
        (holds && micros(ctx.now) < issued + RECEIPT_LIFETIME_US).then_some((user, methods))
    };
    ctx.request.header(RECEIPT_HEADER).map(|text| open(text).ok_or_else(Fault::unauthorized)).transpose()
}
