//! The import method `web-download`: a file from a server that the operator allows, into Ceph.
//!
//! The URL of each redirect is checked like the first. A name is resolved once, and the connection goes to
//! an address that was checked. No proxy is used, and no credential is sent.

use crate::disks::{Fail, Stop, files};
use crate::fencing::Leadership;
use crate::inspection::{Claim, pass};
use cloud_core::image::{Content, Host, ImageOptions, Url};
use http::Body;
use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::mpsc;
use tokio::time::timeout;

const REDIRECTS_MAX: usize = 5;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest silence of a source.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Pieces between the socket and the cluster's client.
const QUEUE: usize = 2;
/// Downloads at a time: of all, and of one project. Slow sources must leave capacity for the other jobs.
const RUNNING_MAX: usize = 16;
const OF_PROJECT_MAX: usize = 2;

/// The project of each download that runs.
#[derive(Default)]
pub struct Downloads(RefCell<Vec<String>>);

impl Downloads {
    /// Runs a project's download, if there is capacity for it.
    pub async fn admit<T>(&self, project: &str, download: impl Future<Output = T>) -> Option<T> {
        let own = self.0.borrow().iter().filter(|other| *other == project).count();
        if own >= OF_PROJECT_MAX || self.0.borrow().len() >= RUNNING_MAX {
            return None;
        }

        self.0.borrow_mut().push(project.to_owned());
        let result = download.await;
        let mut running = self.0.borrow_mut();
        if let Some(at) = running.iter().position(|other| other == project) {
            running.swap_remove(at);
        }

        Some(result)
    }
}

async fn request(options: &ImageOptions, url: &Url) -> io::Result<http::download::Download> {
    let port = url.port_or_known_default().unwrap_or_default();
    let host = match url.host() {
        Some(Host::Ipv6(address)) => address.to_string(),
        _ => url.host_str().unwrap_or_default().to_owned(),
    };

    let resolved = timeout(IDLE_TIMEOUT, lookup_host((host.as_str(), port))).await??;
    let allowed: Vec<SocketAddr> = resolved.filter(|at| options.may_connect(at.ip())).collect();
    let mut tcp = Err(io::Error::other("its address is neither public nor allowed"));
    for address in allowed {
        tcp = timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
            .await
            .unwrap_or_else(|late| Err(late.into()));
        if tcp.is_ok() {
            break;
        }
    }

    let stream: Box<dyn tls::Stream> = match url.scheme() {
        "https" => timeout(IDLE_TIMEOUT, tls::connect_foreign(tcp?, &host, &options.ca_file)).await??,
        _ => Box::new(tcp?),
    };
    let name = url.host_str().unwrap_or_default();
    let authority = url.port().map_or_else(|| name.to_owned(), |port| format!("{name}:{port}"));
    let target = url.query().map_or_else(|| url.path().to_owned(), |query| format!("{}?{query}", url.path()));
    http::download::get(stream, &authority, &target, IDLE_TIMEOUT).await
}

/// Follows redirects to the file. An error names no path or query, which may hold a signature.
async fn open(options: &ImageOptions, uri: &str) -> Result<Body, String> {
    let mut url = options.source(None, uri).map_err(|why| format!("The source is refused: {why}."))?;
    for _ in 0..=REDIRECTS_MAX {
        let host = url.host_str().unwrap_or_default().to_owned();
        let response =
            request(options, &url).await.map_err(|e| format!("Cannot download from {host}: {e}."))?;
        url = match (response.status, response.location) {
            (200, _) if response.is_framed => return Ok(response.body),
            (200, _) => return Err(format!("{host} does not say where the file ends.")),
            (301..=303 | 307 | 308, Some(location)) => options
                .source(Some(&url), &location)
                .map_err(|why| format!("The redirect of {host} is refused: {why}."))?,
            (status, _) => return Err(format!("{host} answers with status {status}.")),
        };
    }

    Err(format!("The source redirects more than {REDIRECTS_MAX} times."))
}

/// Stores the file at `uri` as that of an image. A failure of the source is final; one of Ceph is not.
pub async fn download(
    leader: &Leadership,
    options: &ImageOptions,
    [image, uri, format]: [String; 3],
    stop: Stop,
) -> Result<Content, Fail> {
    let mut body = open(options, &uri).await.map_err(Fail::never)?;
    let store = leader.ceph().storage(|s| s.images.clone());
    let (to, pieces) = mpsc::channel(QUEUE);

    let claim = Claim { format: &format, is_enforced: options.require_image_format_match };
    let order = store.order;
    let stored = leader.run([&store.pool], move |[images]| files::store_copy(images, image, order, pieces));
    match tokio::join!(pass(&mut body, claim, &stop, to), stored) {
        (Err(fault), _) if matches!(fault.status, 400 | 408) => Err(Fail::never("The download broke off.")),
        (Err(fault), _) => Err(Fail::never(fault.message)),
        (_, Err(fail)) => Err(fail),
        (Ok(Some(finding)), Ok(content)) => Ok(finding.applied_to(content)),
        (Ok(None), Ok(_)) => Err(Fail::later("the download was stopped")),
    }
}
