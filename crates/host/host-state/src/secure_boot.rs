//! What a file of UEFI variables says about secure boot.

/// The name in the certificate by which Microsoft signs Windows' boot loaders from 2023 on.
const WINDOWS_CA_2023: &[u8] = b"Windows UEFI CA 2023";

/// True if the variables have Microsoft's certificates of 2023, which follow those that expire in 2026.
pub fn has_2023_certificates(variables: &[u8]) -> bool {
    variables.windows(WINDOWS_CA_2023.len()).any(|bytes| bytes == WINDOWS_CA_2023)
}
