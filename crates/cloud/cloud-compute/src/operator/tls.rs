//! The cloud's TLS: its settings, and what agents need of it. The paths are loligo's own.

use crate::hosts::agents;
use cloud_api::NoContent;
use cloud_api::compute::operator::{CaStep, ReplaceCas};
use cloud_state::compute::{AcmeCertificate, OtherCas, TlsSettings};
use cloud_state::{Ctx, Halt, Reply, State, Work, WorkResult};
use http_core::{Answer, Fault};
use levels::CloudLevel;
use serde_json::json;
use tls_core::acme::Service;
use tls_core::api::{AcmeStatus, AcmeUpdate, Proof, Status, Update};
use tls_core::work::{Output, Work as TlsWork};
use tls_core::{Authorities, Checked, Identity, Mode, is_server_name, token};

/// Extra names in a member's certificate.
const NAMES_MAX: usize = 32;

fn enabled(state: &State) -> Result<&TlsSettings, Fault> {
    state.tls().ok_or_else(|| Fault::not_found("The cloud has no TLS."))
}

fn require_tls(ctx: &Ctx<'_>) -> Result<(), Fault> {
    let is_tls = ctx.request.host.starts_with("https://");
    is_tls.then_some(()).ok_or_else(|| Fault::bad_request("A private key travels only over TLS."))
}

fn run(ctx: &Ctx<'_>, work: TlsWork) -> Result<Output, Halt> {
    let status = if matches!(work, TlsWork::Check(_)) { 400 } else { 500 };
    let WorkResult::Tls(output) = ctx.work(Work::Tls(work))? else { unreachable!("a result fits its work") };
    Ok(output.map_err(|why| Fault::new(status, format!("Nothing was changed: {why}.")))?)
}

fn check(ctx: &Ctx<'_>, given: Identity) -> Result<Checked, Halt> {
    require_tls(ctx)?;
    let Output::Checked(checked) = run(ctx, TlsWork::Check(given))? else {
        unreachable!("a result fits its work")
    };
    Ok(checked)
}

fn update_acme(ctx: &Ctx<'_>, state: &mut State, update: AcmeUpdate) -> Result<(), Halt> {
    let AcmeUpdate { service, certificate } = update;
    state.check_level(CloudLevel::V5, "certificates from ACME")?;
    if !service.is_of_cloud() {
        return Err(Fault::bad_request(format!("The cloud keeps no certificate for {service}.")).into());
    }

    let Some(given) = certificate else {
        state.compute.acme_certificates.remove(&service.to_string());
        return Ok(());
    };
    if let Service::Console(host) = &service
        && state.compute.hosts.get(host).is_none()
    {
        return Err(Fault::bad_request(format!("There is no compute host {host}.")).into());
    }

    let certificate = check(ctx, given)?;
    state.compute.acme_certificates.put(AcmeCertificate { service, certificate });
    Ok(())
}

/// `GET /tls`.
pub fn show(_: &Ctx<'_>, state: &State) -> Reply {
    let acme_status = |AcmeCertificate { service, certificate }: &AcmeCertificate| {
        let validity = certificate.validity.clone();
        (service.clone(), AcmeStatus { validity, digest: certificate.identity.digest() })
    };

    let status = state.tls().map(|settings| Status {
        mode: settings.mode,
        ca: state.tls_roots(),
        names: settings.names.clone(),
        certificate: settings.certificate.as_ref().map(|checked| checked.validity.clone()),
        acme: state.compute.acme_certificates.iter().map(acme_status).collect(),
    });
    Ok(Answer::json(200, &json!(status.unwrap_or_default())))
}

fn new_cas(ctx: &Ctx<'_>) -> Result<Authorities, Halt> {
    let Output::Cas(cas) = run(ctx, TlsWork::CreateCas)? else { unreachable!("a result fits its work") };
    Ok(cas)
}

/// `POST /tls/cas`.
pub fn replace_cas(ctx: &Ctx<'_>, state: &mut State, body: ReplaceCas) -> Result<NoContent, Halt> {
    let mut settings = enabled(state)?.clone();
    state.check_level(CloudLevel::V3, "new CAs")?;

    let all = &mut state.compute;
    let other = all.other_cas.iter().next().cloned();
    match (body.step, other) {
        (CaStep::Prepare, None) => all.other_cas.put(OtherCas { cas: new_cas(ctx)?, is_former: false }),
        (CaStep::Switch, Some(OtherCas { cas, is_former: false })) => {
            let late =
                all.hosts.iter().find(|host| !ctx.local.announced.accepts(&host.name, &cas.fingerprint));
            if let Some(host) = late.filter(|_| body.force != Some(true)) {
                let message = format!(
                    "The agent of {} does not know the new CA yet, and would be locked out.",
                    host.name
                );
                return Err(Fault::conflict(message).into());
            }

            all.other_cas.put(OtherCas { cas: std::mem::replace(&mut settings.cas, cas), is_former: true });
            all.tls.put(settings);
        }
        (CaStep::Switch, None) => return Err(Fault::bad_request("No new CAs are prepared.").into()),
        (CaStep::Forget, Some(OtherCas { is_former: false, .. })) => {
            return Err(Fault::bad_request("The new CAs are not in use yet.").into());
        }
        (CaStep::Forget, _) => all.other_cas.remove_all(|_| true),
        (CaStep::Prepare | CaStep::Switch, Some(_)) => {}
    }

    Ok(NoContent::EMPTY)
}

/// `PUT /tls`. The first one makes the CAs.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let update: Update = agents::body(ctx)?;
    if update.mode == Some(Mode::Off) {
        let message = "TLS cannot be turned off: agents that have seen it refuse plain HTTP. The mode \
                    `optional` serves both.";
        return Err(Fault::bad_request(message).into());
    }

    let names = update.names.as_deref().unwrap_or_default();
    if names.len() > NAMES_MAX {
        return Err(
            Fault::bad_request(format!("A certificate takes {NAMES_MAX} extra names at most.")).into()
        );
    }
    if let Some(bad) = names.iter().find(|name| !is_server_name(name)) {
        return Err(Fault::bad_request(format!("\"{bad:.80}\" is no DNS name or IP address.")).into());
    }

    // From that level on, no agent is too old to follow the switch.
    state.check_level(CloudLevel::V2, "TLS")?;

    let mut settings = match (state.tls(), update.mode) {
        (Some(old), mode) => TlsSettings { mode: mode.unwrap_or(old.mode), ..old.clone() },
        (None, Some(mode)) => TlsSettings::new(mode, new_cas(ctx)?),
        (None, None) => return Err(Fault::conflict("The cloud has no TLS yet: `loligo tls enable`.").into()),
    };

    settings.names = update.names.unwrap_or(settings.names);
    match update.certificate {
        None => {}
        Some(None) => settings.certificate = None,
        Some(Some(given)) => settings.certificate = Some(check(ctx, given)?),
    }
    if let Some(acme) = update.acme {
        update_acme(ctx, state, acme)?;
    }

    state.compute.tls.put(settings);
    show(ctx, state)
}

/// `GET /agents/{host}/ca-proof`: an agent does not send its secret before it has checked this. So anybody
/// may ask, and an unknown host gets a proof that looks like any other.
pub fn ca_proof(ctx: &Ctx<'_>, state: &State) -> Reply {
    let cas = &enabled(state)?.cas;
    let name = ctx.param("host");
    let nobodys = || token::hash(&format!("{}{name}", cas.api.key));
    let hash = state.compute.hosts.get(name).map_or_else(nobodys, |host| host.secret.clone());
    Ok(Answer::json(200, &json!(Proof { proof: token::proof(&hash, &cas.fingerprint) })))
}

/// `GET /agents/{host}/console-certificate?address=IP`: a new key and certificate for a host's consoles.
/// With `source=acme` it is the host's certificate from ACME, or `null`.
pub fn console_certificate(ctx: &Ctx<'_>, state: &State) -> Reply {
    agents::host(ctx, state)?;
    require_tls(ctx)?;

    if ctx.request.query("source").is_some_and(|source| source == "acme") {
        // With the console CA's certificate, browsers that trust that CA still show consoles.
        let certificate = state.acme_certificate(&Service::Console(ctx.param("host").to_owned()));
        let valid = certificate.filter(|checked| checked.validity.not_after >= i64::from(ctx.now.sec));
        return Ok(Answer::json(200, &json!(valid)));
    }

    let address = ctx.request.query("address").and_then(|address| address.parse().ok());
    let address = address.ok_or_else(|| Fault::bad_request("The query's `address` is no IP address."))?;
    match run(ctx, TlsWork::Issue { ca: enabled(state)?.cas.console.clone(), address })? {
        Output::Issued(identity) => Ok(Answer::json(200, &json!(identity))),
        _ => unreachable!("a result fits its work"),
    }
}
