//! The cryptography below `rustls`.

use rustls::crypto::CryptoProvider;
use std::sync::{Arc, LazyLock};

pub static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
