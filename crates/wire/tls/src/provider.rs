//! The cryptography below `rustls`.

use rustls::crypto::CryptoProvider;
use std::sync::{Arc, LazyLock};

#[allow(deprecated, reason = "rustls marks `ring` so because it has no post-quantum key exchange")]
pub static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));
