//! [`Fields`]: the parts of a certificate that are checked before it is served. `rustls` shows none of them.

use std::net::IpAddr;
use time::OffsetDateTime;
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag, parse_der};

const COMMON_NAME: &[u64] = &[2, 5, 4, 3];
const SUBJECT_ALT_NAME: &[u64] = &[2, 5, 29, 17];
const EXTENDED_KEY_USAGE: &[u64] = &[2, 5, 29, 37];
const SERVER_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];

/// Fields of an X.509 certificate (RFC 5280, 4.1). Names and the key are left in DER.
#[derive(Debug)]
pub struct Fields {
    pub issuer: Vec<u8>,
    pub subject: Vec<u8>,
    /// The subject's common name; empty if it has none.
    pub common_name: String,
    pub not_before: OffsetDateTime,
    pub not_after: OffsetDateTime,
    pub public_key: Vec<u8>,
    /// DNS names and IP addresses among the alternative names.
    pub names: Vec<String>,
    /// False if its extended key usage leaves servers out.
    pub is_for_servers: bool,
}

impl Fields {
    pub fn parse(der: &[u8]) -> ASN1Result<Fields> {
        parse_der(der, |r| {
            r.read_sequence(|r| {
                let fields = signed_part(r.next())?;
                let _algorithm = r.next().read_der()?;
                let _signature = r.next().read_der()?;
                Ok(fields)
            })
        })
    }

    fn read_extension(&mut self, r: BERReader<'_, '_>) -> ASN1Result<()> {
        let (id, value) = r.read_sequence(|r| {
            let id = r.next().read_oid()?;
            let _critical = r.read_optional(|r| r.read_bool())?;
            Ok((id, r.next().read_bytes()?))
        })?;

        match id.components().as_slice() {
            SUBJECT_ALT_NAME => {
                let names = parse_der(&value, |r| r.collect_sequence_of(|r| r.read_tagged_der()))?;
                self.names = names.iter().filter_map(|n| alternative_name(n.tag(), n.value())).collect();
            }
            EXTENDED_KEY_USAGE => {
                let usages = parse_der(&value, |r| r.collect_sequence_of(|r| r.read_oid()))?;
                self.is_for_servers = usages.iter().any(|usage| usage.components() == SERVER_AUTH);
            }
            _ => {}
        }

        Ok(())
    }
}

fn signed_part(r: BERReader<'_, '_>) -> ASN1Result<Fields> {
    r.read_sequence(|r| {
        let _version = r.read_optional(|r| r.read_tagged(Tag::context(0), |r| r.read_u8()))?;
        let _serial = r.next().read_der()?;
        let _algorithm = r.next().read_der()?;
        let issuer = r.next().read_der()?;

        let (not_before, not_after) = r.next().read_sequence(|r| Ok((time(r.next())?, time(r.next())?)))?;
        let subject = r.next().read_der()?;
        let public_key = r.next().read_der()?;
        let mut fields = Fields {
            issuer,
            common_name: common_name(&subject).unwrap_or_default(),
            subject,
            not_before,
            not_after,
            public_key,
            names: Vec::new(),
            is_for_servers: true,
        };

        while let Some(rest) = r.read_optional(|r| r.read_tagged_der())? {
            if rest.tag() == Tag::context(3) {
                parse_der(rest.value(), |r| r.read_sequence_of(|r| fields.read_extension(r)))?;
            }
        }

        Ok(fields)
    })
}

fn time(r: BERReader<'_, '_>) -> ASN1Result<OffsetDateTime> {
    Ok(match r.lookahead_tag()? {
        TAG_UTCTIME => *r.read_utctime()?.datetime(),
        _ => *r.read_generalized_time()?.datetime(),
    })
}

fn common_name(name: &[u8]) -> Option<String> {
    let attribute =
        |r: BERReader<'_, '_>| r.read_sequence(|r| Ok((r.next().read_oid()?, r.next().read_tagged_der()?)));
    let parts = parse_der(name, |r| r.collect_sequence_of(|r| r.collect_set_of(attribute))).ok()?;
    let (_, value) = parts.into_iter().flatten().find(|(id, _)| id.components() == COMMON_NAME)?;
    Some(String::from_utf8_lossy(value.value()).into_owned())
}

fn alternative_name(tag: Tag, value: &[u8]) -> Option<String> {
    if tag == Tag::context(2) {
        return value.iter().all(u8::is_ascii_graphic).then(|| String::from_utf8_lossy(value).into_owned());
    }
    let v4 = <[u8; 4]>::try_from(value).map(IpAddr::from);
    let address = v4.or_else(|_| <[u8; 16]>::try_from(value).map(IpAddr::from)).ok()?;
    (tag == Tag::context(7)).then(|| address.to_string())
}

/// The fuzz target: no certificate makes the reader panic.
pub fn fuzz_certificate(der: &[u8]) {
    drop(Fields::parse(der));
}
