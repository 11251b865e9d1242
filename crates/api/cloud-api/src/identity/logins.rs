//! loligo's own calls for single sign-on by a browser, and for a user's second factor.

use crate::{Text, request, response};

request! {
    /// `POST /v3/auth/OS-FEDERATION/openid/requests`.
    pub struct BeginSignOn: Closed {
        state: Text<16, 128>,
        nonce: Text<16, 128>,
        /// The SHA-256 of the verifier (RFC 7636).
        code_challenge: Text<43, 43>,
    }
    /// `POST /v3/auth/OS-FEDERATION/openid/tokens`.
    pub struct FinishSignOn: Closed {
        code: Text<1, 4096>,
        nonce: Text<16, 128>,
        code_verifier: Text<43, 128>,
    }
    /// `PUT /v3/users/{user_id}/totp`.
    pub struct EnrollTotp: Closed {
        password: Text<0, 4096>,
        /// In base32.
        secret: Text<1, 255>,
        passcode: Text<1, 16>,
    }
}

response! {
    /// The server for single sign-on.
    pub struct SignOnProvider: Decode {
        name: String,
    }
    /// Where the browser goes to log in.
    pub struct SignOnRequest: Decode {
        url: String,
    }
}
