//! Single sign-on, and a user's authenticator.

use super::json::Json;
use super::login::enter;
use super::resource::Outcome;
use super::session::Session;
use crate::format::escape;
use crate::{Action, Block, Field, Form, Html, LOGIN, Page, ROOT, Response, Tone, Visit};
use askama::Template;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http_core::{Fault, Method};
use qrcodegen::{QrCode, QrCodeEcc};
use serde_json::json;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

pub const SIGN_ON: &str = "/identity/v3/auth/OS-FEDERATION/openid";

/// A value that only this browser's cookie gives. So any member can finish what another one began.
fn derived(visit: &Visit, purpose: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::new_with_prefix(purpose).chain_update(&visit.csrf).finalize())
}

/// A 401 would lead to the login, which does not say why.
fn refusal(fault: &Fault) -> Outcome {
    let page = Page::new("Log in").action(Action::link("Try again", LOGIN));
    Ok(page.with(Block::Notice(Tone::Bad, fault.message.clone())).into())
}

/// Sends the browser to the provider.
pub async fn begin_sign_on(client: &Session, visit: &Visit) -> Outcome {
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(derived(visit, "verifier")));
    let body = json!({"state": derived(visit, "state"), "nonce": derived(visit, "nonce"), "code_challenge": challenge});
    match client.send(Method::Post, &format!("{SIGN_ON}/requests"), body).await {
        Ok(request) => Ok(Response::Redirect(request.text("url").to_owned())),
        Err(fault) => refusal(&fault),
    }
}

/// The browser comes back.
pub async fn finish_sign_on(client: &Session, visit: &Visit) -> Outcome {
    let login = async {
        if !bool::from(visit.value("state").as_bytes().ct_eq(derived(visit, "state").as_bytes())) {
            return Err(Fault::new(401, "This login was not begun in this browser."));
        }
        if visit.value("code").is_empty() {
            return Err(Fault::new(
                401,
                format!("The identity provider answers: {:.100}", visit.value("error")),
            ));
        }
        let (nonce, verifier) = (derived(visit, "nonce"), derived(visit, "verifier"));
        let body = json!({"code": visit.value("code"), "nonce": nonce, "code_verifier": verifier});
        let answer = client.call(Method::Post, &format!("{SIGN_ON}/tokens"), &body, None).await?;
        enter(client, answer.header("x-subject-token").unwrap_or_default()).await
    };
    login.await.map_or_else(|fault| refusal(&fault), |token| Ok(Response::Login(token, ROOT.to_owned())))
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r##"<svg role="img" aria-label="The secret as a QR code" width="240" height="240" viewBox="-4 -4 {{ size + 8 }} {{ size + 8 }}" shape-rendering="crispEdges"><rect x="-4" y="-4" width="100%" height="100%" fill="#fff"/><path fill="#000" d="{{ dark }}"/></svg>"##
)]
struct Qr {
    size: i32,
    dark: String,
}

fn qr(text: &str) -> Html {
    let Ok(code) = QrCode::encode_text(text, QrCodeEcc::Low) else { return Html::default() };
    let size = code.size();
    let modules = (0..size * size).map(|n| (n % size, n / size)).filter(|(x, y)| code.get_module(*x, *y));
    Html::of(&Qr { size, dark: modules.map(|(x, y)| format!("M{x} {y}h1v1h-1z")).collect() })
}

/// It ends all of the user's tokens, so a login follows.
pub async fn enroll(s: &Session, visit: &Visit) -> Outcome {
    let mut random = [0; 20];
    runtime::System::random(&mut random);
    // No link chooses a user's secret.
    if !visit.is_post() && !visit.values("secret").is_empty() {
        return Ok(Response::Redirect(visit.request.path.clone()));
    }
    let fields = [
        Field::text("secret", "Secret")
            .value(data_encoding::BASE32_NOPAD.encode(&random))
            .hint("Scan the code with your authenticator, or type this into it."),
        Field::text("passcode", "Passcode")
            .hint("The six digits that it shows. Each login will ask for them."),
        Field::password("password", "Password").hint("All your sessions end. Log in again afterwards."),
    ];
    let mut form = Form::new(visit, "Set up", fields).cancel(ROOT);
    if form.is_valid() {
        let body =
            ["secret", "passcode", "password"].into_iter().map(|name| (name, form.get(name))).collect();
        match s.send(Method::Put, &format!("/identity/v3/users/{}/totp", escape(&s.user_id)), body).await {
            Ok(_) => return Ok(Response::Logout),
            Err(fault) => form = form.refused(&fault),
        }
    }
    let uri = format!(
        "otpauth://totp/loligo:{}?secret={}&issuer=loligo",
        escape(&s.user),
        escape(form.get("secret"))
    );
    Ok(Page::new("Set up an authenticator").with(qr(&uri)).with(form).into())
}
