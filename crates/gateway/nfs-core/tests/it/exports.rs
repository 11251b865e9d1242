//! Exports and configurations: what users type stays text, or is refused.

use nfs_core::export::{Export, block_as_json, normalize};
use nfs_core::server_conf::{Server, check_user_conf, export_text};
use nfs_core::store::{KeyedExport, remove_nested};
use nfs_core::syntax::parse;
use rng::Rng;
use serde_json::{Value, json};

fn checked(changes: Value) -> Result<Export, String> {
    let mut value =
        json!({"export_id": 1, "path": "/a", "pseudo": "/b", "fsal": {"name": "CEPH", "fs_name": "fs"}});
    value.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

    let export = Export::from_json(value).map_err(|(_, why)| why)?;
    export.check().map_err(|(_, why)| why)?;
    Ok(export)
}

fn with_client(address: &str) -> Result<Export, String> {
    checked(json!({"clients": [{"addresses": [address], "access_type": "rw", "squash": "none"}]}))
}

fn read_back(text: &str) -> Export {
    let [block] = &parse(text).unwrap()[..] else { panic!("not one block: {text}") };
    Export::from_json(block_as_json(block).unwrap()).unwrap()
}

#[test]
fn any_text_is_refused_or_read_back_unchanged() {
    const PIECES: [&str; 20] = [
        "/", "/", "a", "b.c", "10.0.0.1", " ", "\"", "'", "\\", ";", "}", "{", "#", ",", "=", "\n", "%url",
        "*", "é", "@",
    ];

    let mut rng = Rng::stream(1, 0);
    let mut accepted = [0; 3];
    for _ in 0..5000 {
        let text: String = (0..rng.range(1, 5)).map(|_| *rng.pick(&PIECES)).collect();
        let path = format!("/{text}");
        let tries = [checked(json!({"path": path})), checked(json!({"pseudo": path})), with_client(&text)];
        for (count, export) in accepted.iter_mut().zip(tries) {
            let Ok(export) = export else { continue };
            assert_eq!(read_back(&export.to_block("key").to_string()), export, "{text:?}");
            *count += 1;
        }
    }
    assert!(accepted.iter().all(|count| *count > 100), "{accepted:?}");
}

#[test]
fn paths_are_normalized_before_they_confine_a_user() {
    assert_eq!(normalize(" //a/./b/../c/ "), "/a/c");
    assert_eq!(normalize("/../.."), "/");

    let export = checked(json!({"path": "/a/../x, allow *"})).unwrap();
    assert_eq!(export.caps()[5], "allow rw fsname=fs path=\"/x, allow *\"");
}

#[test]
fn clients_are_spelled_as_ganesha_reads_them() {
    for (given, spelled) in [
        ("192.0.2.7/24", "192.0.2.0/24"),
        ("0.0.0.0/0", "0.0.0.0/1, 128.0.0.0/1"),
        ("2001:db8::1/128", "2001:db8::1"),
        ("*.example.com", "*.example.com"),
    ] {
        let text = export_text(&KeyedExport { export: with_client(given).unwrap(), key: String::new() });
        assert!(text.contains(&format!("clients = {spelled};")), "{text}");
    }

    for bad in ["", "10.0.0", "10.0.0.1/33", "2001:db8::/112", "a b", "a;", "1.2.3.4; access_type=rw"] {
        assert!(with_client(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_list_of_clients_shuts_out_all_others() {
    assert_eq!(with_client("192.0.2.1").unwrap().access_type, "none");
    assert_eq!(checked(json!({})).unwrap().access_type, "RO");
}

#[test]
fn what_would_have_no_effect_is_refused() {
    for (changes, why) in [
        (json!({"acces_type": "ro"}), "unknown field `acces_type`"),
        (json!({"protocols": [3]}), "only NFSv4"),
        (json!({"fsal": {"name": "RGW"}}), "RGW exports"),
        (json!({"fsal": {"name": "CEPH", "fs_name": "fs", "cmount_path": "/ab"}}), "cmount_path"),
        (json!({"clients": [{"addresses": []}]}), "no addresses"),
        (json!({"path": "a"}), "absolute"),
    ] {
        assert!(checked(changes).unwrap_err().contains(why), "{why}");
    }

    let block = &parse("EXPORT { Path = /a; Pseudo = /b; Anonymous_Uid = 0; }").unwrap()[0];
    assert!(Export::from_json(block_as_json(block).unwrap()).unwrap_err().1.contains("anonymous_uid"));
}

#[test]
fn of_nested_exports_the_outer_ones_stay() {
    // By bytes, "/a-b" and "/a.b" lie between "/a" and "/a/b".
    let paths = ["/a/b/c", "/a-b", "/a/b", "/a.b/c", "/a", "/b/c", "/b/cd", "/a-b", "/a/z"];
    let keyed = |(id, pseudo): (u16, &str)| KeyedExport {
        export: checked(json!({"export_id": id, "pseudo": pseudo})).unwrap(),
        key: String::new(),
    };

    let mut exports = Vec::from_iter((1..).zip(paths).map(keyed));
    let problems = remove_nested(&mut exports);
    let served = Vec::from_iter(exports.iter().map(|keyed| keyed.export.pseudo.as_str()));
    assert_eq!(served, ["/a", "/a-b", "/a.b/c", "/b/c", "/b/cd"]);
    assert_eq!(problems.len(), 4);
}

#[test]
fn the_operators_blocks_are_merged_into_ours() {
    let server = Server { cluster: "c", address: "192.0.2.1:2049".parse().unwrap(), ceph_conf: "/c" };
    let text =
        server.text("# mine\r\nnfsv4 {\r\n lease_lifetime = 60; }\r\nLOG { Default_Log_Level = INFO; }");
    let blocks = parse(&text.unwrap()).unwrap();

    let [merged] = Vec::from_iter(blocks.iter().filter(|block| block.is("NFSv4")))[..] else { panic!() };
    assert_eq!(merged.get("Lease_Lifetime").unwrap()[0].as_str(), "60");
    assert_eq!(merged.get("RecoveryBackend").unwrap()[0].as_str(), "rados_ng");
    assert!(blocks.iter().any(|block| block.is("LOG")));

    for (bad, why) in [
        ("NFSv4 { RecoveryBackend = fs; }", "cannot be changed"),
        ("LOG { COMPONENTS { ALL = WARN; } }", "below EVENT"),
        ("EXPORT { Export_Id = 9; }", "export apply"),
        ("%include /etc/passwd", "not supported"),
        ("LOG {\n a = 1 }", "line 2: ';' is expected"),
        (&"a {".repeat(100_000), "nest"),
    ] {
        assert!(check_user_conf(bad).unwrap_err().1.contains(why), "{why}");
    }
}

/// Its unit does not give it CAP_SYS_RESOURCE, without which Ganesha 6 ends by default.
#[test]
fn ganesha_may_start_although_it_cannot_become_an_io_flusher() {
    let server = Server { cluster: "c", address: "192.0.2.1:2049".parse().unwrap(), ceph_conf: "/c" };
    let blocks = parse(&server.text("NFS_CORE_PARAM { RPC_Max_Connections = 64; }").unwrap()).unwrap();

    let [core] = Vec::from_iter(blocks.iter().filter(|block| block.is("NFS_CORE_PARAM")))[..] else {
        panic!()
    };
    assert_eq!(core.get("Allow_Set_Io_Flusher_Fail").unwrap()[0].as_str(), "true");
}
