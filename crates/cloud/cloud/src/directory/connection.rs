//! [`Connection`]: one LDAP server, by `ldap3`. It lives on [the thread](super::thread), and each wait ends.

use anyhow::{Context, bail, ensure};
use ldap_core::{
    Address, Aliases, ENTRIES_MAX, Entry, Error, Scope, Search, Security, Server, Settings, Status,
};
use ldap3::asn1::{StructureTag, parse_tag};
use ldap3::controls::{Control, ControlType, PagedResults};
use ldap3::{
    DerefAliases, Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, ResultEntry, SearchEntry,
    SearchOptions, StdStream,
};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::timeout;

/// The extended request of RFC 4511, 4.14.1, as message 1.
const START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";
const START_TLS_RESPONSE_BYTES_MAX: usize = 512;

pub struct Connection {
    ldap: Ldap,
    driver: AbortHandle,
    /// For each answer.
    wait: Duration,
    page_size: i32,
    aliases: DerefAliases,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn result_code(message: StructureTag) -> Option<Vec<u8>> {
    let response = message.expect_constructed()?.into_iter().nth(1)?;
    response.expect_constructed()?.into_iter().next()?.expect_primitive()
}

/// `ldap3` would parse any amount of bytes, to any depth, from a peer that has proved nothing yet.
async fn start_tls(tcp: &mut TcpStream) -> anyhow::Result<()> {
    tcp.write_all(START_TLS).await?;

    let mut response = [0; START_TLS_RESPONSE_BYTES_MAX];
    let mut length = 0;
    loop {
        let count =
            tcp.read(&mut response[length..]).await.context("StartTLS fails; is it a port for ldaps://?")?;
        ensure!(count > 0, "it does not answer StartTLS; is it a port for ldaps://?");
        length += count;

        match parse_tag(&response[..length]).map(|(_, message)| result_code(message)) {
            Err(e) if e.is_incomplete() => {}
            Ok(Some(code)) if code == [0] => return Ok(()),
            _ => bail!(
                "it refuses StartTLS: give it a certificate, or send passwords unencrypted by use_tls = false"
            ),
        }
    }
}

async fn connect(address: &Address, settings: &Settings) -> anyhow::Result<(LdapConnAsync, Ldap)> {
    let mut tcp = TcpStream::connect((address.host.as_str(), address.port)).await?;
    tcp.set_nodelay(true)?;
    if address.security == Security::StartTls {
        start_tls(&mut tcp).await?;
    }

    let stream = LdapConnSettings::new().set_std_stream(StdStream::Tcp(tcp.into_std()?));
    if address.security == Security::Plain {
        return Ok(LdapConnAsync::with_settings(stream, &address.url).await?);
    }

    // `ldap3` takes this name only for SNI, and fails at an IPv6 address. The verifier has the host.
    let url = format!("ldaps://{}", if address.host.contains(':') { "0.0.0.0" } else { &address.host });
    let cas = settings.ca.clone().map_or_else(tls::system_cas, Ok)?;
    let stream = stream.set_config(tls::foreign_config(&address.host, &cas)?);
    LdapConnAsync::with_settings(stream, &url).await.map_err(|e| match e {
        LdapError::Io { source } if source.to_string().contains("UnknownIssuer") => {
            anyhow::anyhow!("its certificate is from an unknown CA: put that CA into tls_cacertfile")
        }
        LdapError::Io { source } => anyhow::anyhow!("TLS fails: {source}"),
        other => anyhow::anyhow!("TLS fails: {other}"),
    })
}

fn silent(wait: Duration) -> Error {
    Error::Connection(format!("it does not answer within {} s", wait.as_secs()))
}

fn status(result: LdapResult) -> Status {
    Status { code: result.rc, text: result.text }
}

fn entry(found: ResultEntry) -> Entry {
    let SearchEntry { dn, attrs, bin_attrs } = SearchEntry::construct(found);
    let texts =
        attrs.into_iter().map(|(name, texts)| (name, texts.into_iter().map(String::into_bytes).collect()));
    Entry {
        dn,
        attributes: texts.chain(bin_attrs).map(|(name, values)| (name.to_lowercase(), values)).collect(),
    }
}

/// Empty after the last page.
fn next_cookie(controls: &[Control]) -> Vec<u8> {
    let paged = controls.iter().find(|control| matches!(control.0, Some(ControlType::PagedResults)));
    paged.map(|control| control.1.parse::<PagedResults>().cookie).unwrap_or_default()
}

impl Connection {
    /// `wait` is for each answer after the connection is made.
    pub async fn open(address: &Address, settings: &Settings, wait: Duration) -> Result<Connection, Error> {
        let connected = timeout(settings.timeout, connect(address, settings)).await;
        let connected = connected.map_err(|_| silent(settings.timeout))?;
        let (driver, ldap) = connected.map_err(|e| Error::Connection(format!("{e:#}")))?;

        let aliases = match settings.aliases {
            Aliases::Never => DerefAliases::Never,
            Aliases::Searching => DerefAliases::Searching,
            Aliases::Finding => DerefAliases::Finding,
            Aliases::Always => DerefAliases::Always,
        };
        let driver = spawn_local(driver.drive()).abort_handle();
        Ok(Connection { ldap, driver, wait, page_size: settings.page_size, aliases })
    }

    fn failure(&self, error: LdapError) -> Error {
        match error {
            LdapError::Timeout { .. } => silent(self.wait),
            LdapError::FilterParsing => {
                Error::Connection("user_filter or group_filter is no LDAP filter".into())
            }
            _ => Error::Connection("it has closed the connection, or does not speak LDAP".into()),
        }
    }

    /// Adds one page to `entries`, or stops when they are too many.
    async fn read_page(
        &mut self,
        search: &Search,
        entries: &mut Vec<Entry>,
    ) -> Result<LdapResult, LdapError> {
        let scope = match search.scope {
            Scope::Base => ldap3::Scope::Base,
            Scope::One => ldap3::Scope::OneLevel,
            Scope::Subtree => ldap3::Scope::Subtree,
        };
        self.ldap.with_search_options(SearchOptions::new().deref(self.aliases)).with_timeout(self.wait);

        let attributes = search.attributes.clone();
        let mut stream = self.ldap.streaming_search(&search.base, scope, &search.filter, attributes).await?;
        while entries.len() <= ENTRIES_MAX
            && let Some(found) = stream.next().await?
        {
            if !found.is_ref() && !found.is_intermediate() {
                entries.push(entry(found));
            }
        }

        Ok(stream.finish().await)
    }
}

impl Server for Connection {
    fn now(&self) -> i64 {
        runtime::System::now().sec.into()
    }

    async fn bind(&mut self, dn: &str, password: &str) -> Result<Status, Error> {
        let result = self.ldap.with_timeout(self.wait).simple_bind(dn, password).await;
        result.map(status).map_err(|e| self.failure(e))
    }

    async fn search(&mut self, search: &Search) -> Result<Vec<Entry>, Error> {
        let mut entries = Vec::new();
        let mut cookie = Vec::new();
        loop {
            if self.page_size > 0 && search.scope != Scope::Base {
                self.ldap.with_controls(PagedResults { size: self.page_size, cookie });
            }

            let result = self.read_page(search, &mut entries).await.map_err(|e| self.failure(e))?;
            if entries.len() > ENTRIES_MAX {
                return Err(Error::TooMany { what: "entries", limit: ENTRIES_MAX });
            }
            if result.rc != 0 {
                return Err(Error::Search { base: search.base.clone(), status: status(result) });
            }

            cookie = next_cookie(&result.ctrls);
            if cookie.is_empty() {
                return Ok(entries);
            }
        }
    }
}
