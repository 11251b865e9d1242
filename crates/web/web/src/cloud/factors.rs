//! Single sign-on, and a user's authenticator.

use super::login::enter;
use super::resource::Outcome;
use super::session::Session;
use crate::format::escape;
use crate::{Action, Block, Field, Form, Html, LOGIN, NavGroup, Page, ROOT, Response, Tone, Visit};
use askama::Template;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cloud_api::identity::logins::{BeginSignOn, EnrollTotp, FinishSignOn};
use http_core::Fault;
use qrcodegen::{QrCode, QrCodeEcc};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// The side bar's links to the user's own password, authenticator and tokens.
pub fn nav() -> NavGroup {
    let links = vec![
        ("Password", "/dashboard/password"),
        ("Second factor", "/dashboard/totp"),
        ("Tokens", super::tokens::URL),
    ];
    NavGroup { title: "Account", links }
}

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
    let request = BeginSignOn {
        state: derived(visit, "state"),
        nonce: derived(visit, "nonce"),
        code_challenge: URL_SAFE_NO_PAD.encode(Sha256::digest(derived(visit, "verifier"))),
    };

    match client.api.begin_sign_on(&request).await {
        Ok(response) => Ok(Response::Redirect(response.url)),
        Err(error) => refusal(&error.into()),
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

        let request = FinishSignOn {
            code: visit.value("code").to_owned(),
            nonce: derived(visit, "nonce"),
            code_verifier: derived(visit, "verifier"),
        };
        let token = client.api.finish_sign_on(&request).await?;
        enter(client, &token).await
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
        let [secret, passcode, password] =
            ["secret", "passcode", "password"].map(|name| form.get(name).to_owned());
        match s.api.enroll_totp(&EnrollTotp { password, secret, passcode }).await {
            Ok(()) => return Ok(Response::Logout),
            Err(error) => form = form.refused(&error.into()),
        }
    }

    let uri = format!(
        "otpauth://totp/loligo:{}?secret={}&issuer=loligo",
        escape(&s.user),
        escape(form.get("secret"))
    );
    Ok(Page::new("Set up an authenticator").with(qr(&uri)).with(form).into())
}
