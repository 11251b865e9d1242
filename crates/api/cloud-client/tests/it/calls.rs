//! What calls send, and what they make of responses.

use crate::script::{header, session};
use cloud_api::compute::create::{CreateServer, Networks};
use cloud_api::compute::flavors::CreateFlavor;
use cloud_api::compute::operator::{BeginRestore, Requester, SwapStagingImages};
use cloud_api::import::{Batch, Commit, Ids, Kind, Selection};
use cloud_api::network::Create;
use cloud_api::network::groups::NewRule;
use cloud_api::network::qos::Direction;
use cloud_api::network::subnets::{Ipv6Mode, NewSubnet};
use cloud_api::volume::volumes::Volume;
use cloud_api::{Json, Parse};
use cloud_client::{
    Error, FlavorSpec, Microversion, Remote, Request, RuleSpec, ServerDisks, ServerSpec, SubnetSpec,
};
use http_core::{Answer, Fault, Form, Method};
use serde_json::json;

#[tokio::test]
async fn ids_and_values_cannot_change_a_path() {
    let (api, _) = session([]).await;

    let show = api.show::<Volume>(&"../{project}?".into());
    assert_eq!(show.request().path, "/volume/v3/p1/volumes/%2E%2E%2F%7Bproject%7D%3F");

    let list = api.list::<Volume>(&[("name~", "a&b=c"), ("limit", "1")]);
    assert_eq!(list.request().path, "/volume/v3/p1/volumes/detail?name~=a%26b%3Dc&limit=1");
    assert_eq!(header(list.request(), "openstack-api-version").unwrap(), "volume 3.60");
}

/// The body of a request, as its handler reads it.
fn parsed<T: Parse>(request: &Request) -> T::Value {
    let body: Json = serde_json::from_slice(&request.body).unwrap();
    let minor = match request.microversion {
        Some(Microversion::Compute(minor) | Microversion::Volume(minor)) => minor,
        None => 0,
    };
    T::parse(&body, minor).unwrap_or_else(|invalid| panic!("{request}: {}", invalid.reason))
}

#[tokio::test]
async fn handlers_read_the_requests_that_calls_write() {
    let (api, _) = session([]).await;
    let one = || vec!["one".to_owned()];

    let requester = Some(Requester { user_id: "ann".into(), project_id: "p1".into(), is_admin: false });
    let restore =
        BeginRestore { name: "backup".into(), disks: one(), servers: Vec::new(), dry_run: true, requester };
    let restore = parsed::<BeginRestore>(api.begin_restore(&restore).request());
    assert!(restore.dry_run);
    assert_eq!(restore.requester.unwrap().user_id, "ann");

    let swap = api.swap_staging_images(&"restore".into(), &SwapStagingImages { staging_ids: one() });
    assert_eq!(parsed::<SwapStagingImages>(swap.request()).staging_ids, one());

    let units = api.import_units(&Selection { routers: one(), servers: Vec::new() });
    assert_eq!(parsed::<Selection>(units.request()).routers, one());

    assert_eq!(parsed::<Ids>(api.hand_over(&Ids { ids: one() }).request()).ids, one());
    assert_eq!(parsed::<Batch>(api.import_records(Kind::Port, &[]).request()).kind, Kind::Port);
    assert_eq!(parsed::<Commit>(api.commit_import(true).request()).force, Some(true));
}

#[tokio::test]
async fn handlers_read_the_specs_of_servers_and_flavors() {
    let (api, _) = session([]).await;

    let mapping = |id: &str| cloud_client::VolumeMapping { volume: id.into(), ..Default::default() };
    let disks = ServerDisks::Volumes(vec![mapping("root"), mapping("data")]);
    let create = api.create_server(&ServerSpec::new("web", "1".into(), disks));
    let server = parsed::<CreateServer>(create.request()).server;
    assert!(matches!(server.networks, Networks::None));
    assert_eq!(Vec::from_iter(server.block_devices.iter().map(|disk| disk.boot_index)), [Some(0), Some(-1)]);

    let create = api.create_flavor(FlavorSpec { id: "1", name: "tiny", vcpus: 1, ram_mib: 512, disk_gib: 2 });
    assert_eq!(parsed::<CreateFlavor>(create.request()).flavor.ram_mib, 512);
}

#[tokio::test]
async fn a_prefix_decides_the_ip_version_of_a_subnet_or_a_rule() {
    let (api, _) = session([]).await;
    let prefix = "2001:db8::/64";

    let subnet = SubnetSpec { network: "n".into(), cidr: prefix, ..SubnetSpec::default() };
    let subnet = parsed::<Create<NewSubnet>>(api.create_subnet(&subnet).request()).items.remove(0);
    assert_eq!(subnet.ip_version, Some(6));
    assert_eq!(subnet.ipv6_address_mode, Some(Ipv6Mode::Slaac));
    // A null would mean that it has no gateway.
    assert_eq!(subnet.settings.gateway_ip, None);

    let rule = RuleSpec {
        group: &"g".into(),
        description: None,
        direction: Direction::Ingress,
        protocol: Some("tcp"),
        ports: Some(("80", "81")),
        remote: Some(Remote::Prefix(prefix)),
    };
    let rule = parsed::<Create<NewRule>>(api.create_rule(&rule).request()).items.remove(0).settings;
    assert_eq!(rule.ethertype.as_deref(), Some("IPv6"));
    assert_eq!(rule.port_range_max, Some(81));
}

#[tokio::test]
async fn the_refusals_of_all_services_give_their_message() {
    let fault = Fault::conflict("It is in use.");
    let mut request = http_core::Request::new(Method::Delete, "/");
    request.headers.push(("accept".into(), "application/json".into()));

    for form in [Form::Identity, Form::Keyed, Form::Network, Form::Balancer, Form::Image] {
        let (api, _) = session([form.answer(&fault, &request, "")]).await;
        let error = api.remove_member("a").await.unwrap_err();
        assert_eq!(Fault::from(error).message.trim_end(), fault.message);
    }
}

/// `loligo backup check` would take each image for one without a record.
#[tokio::test]
async fn an_inventory_that_lacks_a_list_is_an_error() {
    let partial = json!({"servers": [], "images": [], "pools": []});
    let (api, _) = session([Answer::json(200, &partial)]).await;

    let error = api.inventory().await.err().unwrap();

    let expected = "the cloud's response to GET /compute/operator/disks cannot be read: \
                    'volumes' is a required property";
    assert_eq!(error.to_string(), expected);
}

#[tokio::test]
async fn silence_is_no_refusal() {
    let (api, _) = session([]).await;

    let error = api.remove_member("a").await.unwrap_err();

    assert!(matches!(error, Error::Unreachable { .. }), "{error}");
}
