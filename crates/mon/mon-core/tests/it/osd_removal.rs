//! `osd destroy` and `osd purge` check that no PG needs the OSD, at the manager and at the monitor alike.

use mon_core::Role;
use mon_core::testing::World;
use types::OsdId;

#[test]
fn an_osd_whose_data_may_be_needed_goes_only_by_force() {
    for role in [Role::Mon, Role::Mgr] {
        for prefix in ["osd destroy", "osd purge"] {
            let mut w = World::new(3);
            w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#);
            w.command(Role::Mon, r#"{"prefix":"osd down","ids":["1"]}"#);
            let uuid = w.core.osdmap().uuid(OsdId(1));
            let (ret, text, _) = w.command(role, &format!(r#"{{"prefix":"{prefix}","id":1}}"#));
            assert!(ret == -11 && text.contains("cannot draw any conclusions"), "{prefix}: {ret} {text}");
            assert_eq!(w.core.osdmap().uuid(OsdId(1)), uuid);
            let (ret, text, _) = w.command(role, &format!(r#"{{"prefix":"{prefix}","id":1,"force":true}}"#));
            assert!(ret == 0 && text.ends_with("ed osd.1"), "{prefix}: {ret} {text}");
        }
    }
}
