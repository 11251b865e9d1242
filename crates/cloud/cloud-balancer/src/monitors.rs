//! Health monitors: how a balancer's host probes the members of a pool.

use crate::kind::{ResourceKind, invalid, monitor_of, of_path};
use crate::policy::WRITE;
use crate::resource::{
    self, Answer, conclude, narrow, of_body, required, set, set_common, set_number, store,
};
use cloud_api::balancer::{self as api, IdOnly};
use cloud_state::balancer::{Monitor, Pool, Resource};
use cloud_state::{Ctx, State, ToChange};
use hostnet_core::balancer::health::statuses;
use hostnet_core::balancer::settings::{HttpMethod, HttpProbe, MonitorType, Protocol, is_token};
use http_core::Fault;
use levels::CloudLevel;

const RETRIES_DOWN: u8 = 3;

impl ResourceKind for Monitor {
    type View = api::Monitor;
    const TITLE: &str = "Health Monitor";
    const QUOTA: &str = "health_monitor";
    const MAX: usize = api::POOLS_MAX;

    fn view(_: &Ctx<'_>, _: &State, row: &Resource<Self>, standard: api::Standard) -> api::Monitor {
        let own = &row.settings;
        let http = row.settings.http.as_ref();
        let request = http.filter(|_| own.kind.is_http());
        api::Monitor {
            standard,
            kind: own.kind,
            delay: own.delay,
            timeout: own.timeout,
            max_retries: own.max_retries,
            max_retries_down: own.max_retries_down,
            http_method: request.map(|http| http.method),
            url_path: request.map(|http| http.path.clone()),
            expected_codes: request.map(|http| http.expected_codes.clone()),
            http_version: http.and_then(|http| http.is_version_1_1).map(|is| if is { 1.1 } else { 1.0 }),
            domain_name: http.and_then(|http| http.domain_name.clone()),
            pools: vec![IdOnly { id: row.parent.clone() }],
        }
    }
}

fn default_probe() -> HttpProbe {
    let path = "/".to_owned();
    let expected_codes = "200".to_owned();
    HttpProbe { method: HttpMethod::Get, path, expected_codes, is_version_1_1: None, domain_name: None }
}

fn change(state: &State, row: &mut Resource<Monitor>, new: api::MonitorSettings) -> Result<(), Fault> {
    set_common(row, new.common);
    let own = &mut row.settings;
    own.delay = new.delay.map_or(own.delay, narrow);
    own.timeout = new.timeout.map_or(own.timeout, narrow);
    own.max_retries = new.max_retries.map_or(own.max_retries, narrow);
    set_number(&mut own.max_retries_down, new.max_retries_down, RETRIES_DOWN);
    let mut http = own.http.take().unwrap_or_else(default_probe);
    let defaults = default_probe();
    set(&mut http.method, new.http_method, defaults.method);
    set(&mut http.path, new.url_path, defaults.path);
    set(&mut http.expected_codes, new.expected_codes, defaults.expected_codes);
    set(&mut http.is_version_1_1, new.http_version.map(Some), None);
    set(&mut http.domain_name, new.domain_name.map(Some), None);
    if !http.path.starts_with('/') || !http.path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(invalid("url_path begins with '/', and has only visible ASCII characters."));
    }
    if statuses(&http.expected_codes).is_none() {
        return Err(invalid("expected_codes is as '200', '200,202' or '200-204'."));
    }
    if !http.domain_name.as_deref().is_none_or(is_token) {
        return Err(invalid("domain_name has letters, digits, '-', '_' and '.'."));
    }

    // Octavia keeps a version and a domain for any type of monitor, though only those of HTTP use them.
    if !own.kind.is_http() {
        if http == default_probe() {
            return Ok(());
        }

        let request = HttpProbe { is_version_1_1: None, domain_name: None, ..http.clone() };
        if request != default_probe() {
            let kind = own.kind.word();
            return Err(invalid(format!(
                "A monitor of the type {kind} has no http_method, url_path or expected_codes."
            )));
        }

        state.check_level(CloudLevel::V4, "http_version and domain_name on monitors of other types")?;
    }
    own.http = Some(http);
    Ok(())
}

pub fn insert(
    ctx: &Ctx<'_>,
    state: &mut State,
    pool: &Resource<Pool>,
    new: api::NewMonitor,
) -> Result<String, Fault> {
    if monitor_of(&state.balancer, &pool.id).is_some() {
        return Err(Fault::conflict("This pool already has a health monitor."));
    }
    if new.kind == MonitorType::Udp && pool.settings.protocol != Protocol::Udp {
        return Err(invalid("Only a UDP pool has a monitor of the type UDP-CONNECT."));
    }

    let settings = Monitor {
        kind: new.kind,
        delay: narrow(required("delay", new.settings.delay)?),
        timeout: narrow(required("timeout", new.settings.timeout)?),
        max_retries: narrow(required("max_retries", new.settings.max_retries)?),
        max_retries_down: RETRIES_DOWN,
        http: None,
    };
    let mut row = resource::new(ctx, pool, settings);
    change(state, &mut row, new.settings)?;
    store(ctx, state, row)
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreateMonitor) -> Answer<201, Monitor> {
    let pool = of_body(ctx, state, "pool_id", body.healthmonitor.pool_id.as_deref())?;
    let id = insert(ctx, state, &pool, body.healthmonitor)?;
    conclude::<_, Monitor>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdateMonitor) -> Answer<200, Monitor> {
    let mut row = of_path(ctx, state)?.to_change(ctx, WRITE)?;
    change(state, &mut row, body.healthmonitor)?;
    let id = store(ctx, state, row)?;
    conclude::<_, Monitor>(ctx, state, &id)
}
