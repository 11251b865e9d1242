//! Two agents' [`Peers`] on the loopback, with sockets in the place of QEMU.

use super::*;
use host_state::migration::{PeerStep, Phase};
use host_state::peer::HELLO_BYTES_MAX;
use libvirt::Address;
use serde_json::json;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::task::LocalSet;

const SERVER: Uuid = Uuid::from_u128(1);
const DOMAIN: &str = "instance-00000001";

struct Host {
    peers: Peers,
    events: mpsc::UnboundedReceiver<PeerEvent>,
    dir: tempfile::TempDir,
    migration: Migration,
}

impl Host {
    /// A source has the endpoint of its target.
    fn new(target: Option<&Host>) -> Host {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("qemu")).unwrap();
        let folder = Folder(dir.path().into());
        folder.add(SERVER).unwrap();

        let libvirt = Address { socket: dir.path().join("libvirt-sock"), ..Address::system() };
        let (peers, events) = Peers::new("t", folder, Some(Sockets::new("t", &libvirt, dir.path())));
        let (role, peer) = match target {
            Some(target) => (Role::Source, target.peers.listen([127, 0, 0, 1].into()).unwrap()),
            None => (Role::Target, Endpoint::default()),
        };

        let id = "m".into();
        let secret = "secret".into();
        let migration = Migration { id, role, phase: Phase::Running, peer, secret, force_complete: false };
        let server = json!({
            "id": SERVER.to_string(), "number": 1, "wish": 1, "power": "running", "start": 1, "started": 1,
            "hard": false, "vcpus": 1, "memory_mib": 1, "disks": [], "ports": [],
            "guest": host_state::Guest::default(), "migration": migration,
        });

        peers.update(&DesiredHostState {
            servers: vec![serde_json::from_value(server).unwrap()],
            ..DesiredHostState::default()
        });
        Host { peers, events, dir, migration }
    }

    /// A path that libvirt gets, as this process sees it.
    fn local_path(&self, socket: &str) -> std::path::PathBuf {
        self.dir.path().join(Path::new(socket).strip_prefix("/run/libvirt").unwrap())
    }

    fn request(&self, migration: Migration, id: &str) {
        let step = PeerStep::Finish { cookie: "c\0".into() };
        self.peers.request(7, migration, PeerRequest { migration: id.into(), step });
    }

    async fn response(&mut self) -> Result<PeerResponse, String> {
        match self.events.recv().await {
            Some(PeerEvent::Response(7, response)) => response,
            other => panic!("{other:?}"),
        }
    }
}

async fn with_hosts(test: impl AsyncFnOnce(Host, Host)) {
    let run = async {
        let target = Host::new(None);
        test(Host::new(Some(&target)), target).await;
    };
    LocalSet::new().run_until(run).await;
}

#[tokio::test]
async fn only_the_source_of_a_migration_reaches_its_target() {
    with_hosts(async |mut source, mut target| {
        let right = source.migration.clone();
        source.request(Migration { secret: "guess".into(), ..right.clone() }, "m");
        assert_eq!(source.response().await, Ok(PeerResponse::Unknown));
        source.request(Migration { secret: "x".repeat(HELLO_BYTES_MAX), ..right.clone() }, "m");
        assert!(source.response().await.is_err());
        source.request(right.clone(), "another");
        assert!(source.response().await.is_err());
        let mut other = right.clone();
        other.peer.certificate = tls_core::Fingerprint::of(b"other").to_string();
        source.request(other, "m");
        assert!(source.response().await.unwrap_err().contains("pinned CA"));
        let mut plain = TcpStream::connect(&right.peer.address).await.unwrap();
        let hello = json!({"migration": "m", "secret": "secret", "is_memory": false});
        plain.write_all(&host_state::peer::frame(&hello).unwrap()).await.unwrap();
        assert!(plain.read_u8().await.is_err());
        assert!(target.events.is_empty());

        source.request(right.clone(), "m");
        let Some(PeerEvent::Request(number, _)) = target.events.recv().await else { panic!("no request") };
        target.peers.respond(number, PeerResponse::Arrived);
        assert_eq!(source.response().await, Ok(PeerResponse::Arrived));

        target.peers.update(&DesiredHostState::default());
        source.peers.update(&DesiredHostState::default());
        source.request(right, "m");
        assert_eq!(source.response().await, Ok(PeerResponse::Unknown));
    })
    .await;
}

#[tokio::test]
async fn memory_and_console_pass_until_perform_fails() {
    with_hosts(async |source, target| {
        std::fs::write(source.peers.0.folder.console(SERVER), "login:").unwrap();
        let socket = target.peers.0.sockets.as_ref().unwrap().incoming(DOMAIN).unwrap();
        target.peers.0.parties.borrow()["m"].waiting.set(Some(DOMAIN.into()));
        let listener = UnixListener::bind(target.local_path(&socket)).unwrap();
        let step = MigrationStep::Perform { cookie: String::new(), socket: String::new() };
        let mut command = VirtCommand::Migrate(SERVER, step);
        assert!(target.peers.before(1, &mut command).is_err(), "a target sends nothing");
        source.peers.before(1, &mut command).unwrap();
        let VirtCommand::Migrate(_, MigrationStep::Perform { socket, .. }) = command else {
            panic!("{command:?}")
        };

        let mut sender = UnixStream::connect(source.local_path(&socket)).await.unwrap();
        let (mut receiver, _) = listener.accept().await.unwrap();
        let memory: Vec<u8> = (0..1_000_003_u32).map(|n| (n % 251) as u8).collect();
        let mut arrived = vec![0; memory.len()];
        tokio::try_join!(sender.write_all(&memory), receiver.read_exact(&mut arrived)).unwrap();
        assert!(arrived == memory);
        receiver.write_u8(9).await.unwrap();
        assert_eq!(sender.read_u8().await.unwrap(), 9);
        assert_eq!(crate::host::console(&target.peers.0.folder, SERVER).unwrap(), "login:");

        source.peers.after(1, &mut Err(Fault::Lost));
        assert!(sender.read_u8().await.is_err() && receiver.read_u8().await.is_err());
    })
    .await;
}

#[tokio::test]
async fn a_guest_that_was_handed_over_before_a_power_cut_has_arrived() {
    with_hosts(async |_, target| {
        let file = target.peers.0.folder.handover(SERVER);
        let before = |step| target.peers.before(1, &mut VirtCommand::Migrate(SERVER, step)).unwrap();
        let finish = || MigrationStep::Finish { name: DOMAIN.into(), cookie: String::new(), paused: false };
        let reboot = || std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + "0").unwrap();
        assert_eq!(before(MigrationStep::Discard), None);

        std::fs::write(&file, "").unwrap();
        before(finish());
        assert_eq!(before(MigrationStep::Discard), None);

        target.peers.after(1, &mut Ok(Outcome::Arrived(false)));
        reboot();
        assert_eq!(before(MigrationStep::Discard), None, "the source has resumed the guest");
        before(finish());
        reboot();
        assert_eq!(before(MigrationStep::Discard), Some(Outcome::Arrived(true)));
    })
    .await;
}
