//! The operator's commands that make the pools of a run.

use crate::redundancy::{MATRICES, Redundancy};
use crate::world::World;
use ec::Profile;

impl World {
    pub(crate) fn place_in_crush(&mut self, osd: usize) {
        let host = self.host_of(osd);
        let place = format!(r#""id":{osd},"weight":1.0,"args":["host=h{host}","root=default"]"#);
        self.command(format!(r#"{{"prefix":"osd crush create-or-move",{place}}}"#));
    }

    pub(crate) fn create_pool(&mut self, name: &str, pg_num: u32) {
        let create =
            format!(r#""prefix":"osd pool create","pool":"{name}","pg_num":{pg_num},"pgp_num":{pg_num}"#);
        let Redundancy { profile, size, min_size } = self.redundancy;
        if let Some(Profile { k, m, matrix }) = profile {
            let (_, plugin) = MATRICES.iter().find(|(known, _)| *known == matrix).expect("drawn from these");
            let profile = format!(r#""k={k}","m={m}",{plugin}"#);
            self.command(format!(
                r#"{{"prefix":"osd erasure-code-profile set","name":"p","profile":[{profile}]}}"#
            ));
            self.command(format!(r#"{{{create},"pool_type":"erasure","erasure_code_profile":"p"}}"#));
            self.set_pool(name, "allow_ec_overwrites", true);
        } else {
            self.command(format!("{{{create}}}"));
            self.set_pool(name, "size", size);
        }

        self.set_pool(name, "min_size", min_size);
        self.set_up_compression(name);
    }

    pub(crate) fn set_pool(&mut self, name: &str, var: &str, value: impl std::fmt::Display) {
        self.command(format!(r#"{{"prefix":"osd pool set","pool":"{name}","var":"{var}","val":"{value}"}}"#));
    }
}
