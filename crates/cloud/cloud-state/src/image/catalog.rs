//! [`CatalogImage`]: a cloud image that users can have downloaded without knowing its URL.

use super::checksum::Checksum;
use url::Url;

/// The makers' own addresses, which always lead to a release's newest build. They are as in `cloud.conf`.
const STANDARD: [(&str, &str); 5] = [
    (
        "debian13",
        "https://cloud.debian.org/images/cloud/trixie/latest/debian-13-generic-amd64.qcow2 \
         https://cloud.debian.org/images/cloud/trixie/latest/SHA512SUMS Debian 13",
    ),
    (
        "debian12",
        "https://cloud.debian.org/images/cloud/bookworm/latest/debian-12-generic-amd64.qcow2 \
         https://cloud.debian.org/images/cloud/bookworm/latest/SHA512SUMS Debian 12",
    ),
    (
        "ubuntu2404",
        "https://cloud-images.ubuntu.com/releases/noble/release/ubuntu-24.04-server-cloudimg-amd64.img \
         https://cloud-images.ubuntu.com/releases/noble/release/SHA256SUMS Ubuntu 24.04 LTS",
    ),
    (
        "alma9",
        "https://repo.almalinux.org/almalinux/9/cloud/x86_64/images/AlmaLinux-9-GenericCloud-latest.x86_64.qcow2 \
         https://repo.almalinux.org/almalinux/9/cloud/x86_64/images/CHECKSUM AlmaLinux 9",
    ),
    (
        "rocky9",
        "https://dl.rockylinux.org/pub/rocky/9/images/x86_64/Rocky-9-GenericCloud-Base.latest.x86_64.qcow2 \
         https://dl.rockylinux.org/pub/rocky/9/images/x86_64/Rocky-9-GenericCloud-Base.latest.x86_64.qcow2.CHECKSUM \
         Rocky Linux 9",
    ),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogImage {
    pub id: String,
    pub name: String,
    pub uri: String,
    pub checksum: Checksum,
}

impl CatalogImage {
    /// A line `ID = URL CHECKSUM NAME` of `[image_catalog]`.
    pub fn parse(id: &str, value: &str) -> Result<CatalogImage, String> {
        let words = Vec::from_iter(value.split_whitespace());
        let [uri, checksum, _, ..] = words[..] else {
            return Err("expected a URL, a checksum or the URL of one, and a name".into());
        };

        Url::parse(uri).map_err(|e| format!("{uri} is no URL: {e}"))?;
        let checksum = Checksum::parse(checksum)?;
        Ok(CatalogImage { id: id.to_owned(), name: words[2..].join(" "), uri: uri.to_owned(), checksum })
    }

    /// Those of a cloud whose operator has named none.
    pub fn standard() -> Vec<CatalogImage> {
        STANDARD.map(|(id, value)| CatalogImage::parse(id, value).expect("a test reads them")).into()
    }
}
