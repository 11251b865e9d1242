//! The key manager: Barbican's API for secrets and containers.
