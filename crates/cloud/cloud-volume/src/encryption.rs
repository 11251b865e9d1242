//! Encrypted types, and the keys of their volumes.
//!
//! Invariants:
//! - A volume has a key exactly if its type is encrypted. So a type with volumes keeps its encryption.
//! - A volume's key never changes. No commit is atomic with a write to RBD, so whatever replaces the volume's
//!   image gives the new one a header for that key first.
//! - Only the cloud and the hosts of its servers get a key. Nobody else may open the image: they could only
//!   write plain data to it.

use crate::common::invalid;
use crate::{find, volume_types};
use cloud_api::volume::types::{
    ControlLocation, CreateEncryption, Encryption, EncryptionCreated, EncryptionDetail, EncryptionOfType,
    EncryptionSettings, EncryptionUpdated, UpdateEncryption,
};
use cloud_api::volume::volumes::VolumeEncryption;
use cloud_api::{Accepted, Json, Render, Success};
use cloud_state::volume::{EncryptionSpec, Tables, Volume, VolumeKey, VolumeType};
use cloud_state::{Ctx, Halt, State, Timestamp};
use data_encoding::HEXLOWER;
use host_state::source::Credential;
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeMap;

const CIPHER: &str = "aes-xts-plain64";

/// What opens the LUKS header of a volume. `None` for a plain one.
pub fn passphrase(state: &State, volume: &str) -> Option<Credential> {
    Some(state.volume.volumes.get(volume)?.encryption.as_ref()?.passphrase.clone())
}

/// Refuses an encrypted volume. `what` goes on from "it cannot".
pub fn need_plain(v: &Volume, what: &str) -> Result<(), Fault> {
    match v.encryption {
        Some(_) => {
            Err(Fault::bad_request(format!("Invalid volume: {} is encrypted, so it cannot {what}.", v.id)))
        }
        None => Ok(()),
    }
}

/// Refuses to connect an encrypted volume to a client of the API.
pub fn check_connectable(v: &Volume) -> Result<(), Fault> {
    need_plain(v, "be attached to anything but this cloud's servers, which alone get its key")
}

/// Whether a type's volumes are encrypted. Refuses a type whose settings the cloud cannot keep to: Cinder's
/// API takes any.
pub fn is_encrypted(all: &Tables, volume_type: &VolumeType) -> Result<bool, Fault> {
    let Some(spec) = all.encryption_specs.get(&volume_type.id) else { return Ok(false) };
    let provider = spec.provider.rsplit('.').next().unwrap_or_default();
    let need = if !matches!(provider, "luks" | "LuksEncryptor") {
        "the provider luks"
    } else if spec.cipher.as_deref().is_some_and(|cipher| cipher != CIPHER) {
        "the cipher aes-xts-plain64"
    } else if !matches!(spec.key_size, None | Some(256 | 512)) {
        "a key size of 256 or 512"
    } else if !spec.is_front_end {
        "the control location front-end"
    } else if volume_type.is_multiattach() {
        "a type without multiattach"
    } else {
        return Ok(true);
    };
    Err(invalid(format!("Type {} cannot have volumes: encryption needs {need}.", volume_type.name)))
}

/// The key of a new volume. `source` is that of the volume, snapshot or backup that it is a copy of.
pub fn key_for(
    ctx: &Ctx<'_>,
    all: &Tables,
    volume_type: &VolumeType,
    source: Option<Option<VolumeKey>>,
) -> Result<Option<VolumeKey>, Fault> {
    let new = || VolumeKey { id: ctx.new_uuid(), passphrase: Credential(HEXLOWER.encode(&ctx.random())) };

    match (is_encrypted(all, volume_type)?, source) {
        (is_encrypted, None) => Ok(is_encrypted.then(new)),
        (is_encrypted, Some(key)) if is_encrypted == key.is_some() => Ok(key),
        _ => Err(invalid(format!(
            "Invalid volume_type provided: {}. A copy is encrypted exactly if its source is.",
            volume_type.name
        ))),
    }
}

fn settings(spec: &EncryptionSpec) -> EncryptionSettings {
    EncryptionSettings {
        provider: spec.provider.clone(),
        control_location: if spec.is_front_end {
            ControlLocation::FrontEnd
        } else {
            ControlLocation::BackEnd
        },
        cipher: spec.cipher.clone(),
        key_size: spec.key_size,
    }
}

fn view(spec: &EncryptionSpec) -> Encryption {
    Encryption {
        volume_type_id: spec.volume_type.clone(),
        encryption_id: spec.id.clone(),
        settings: settings(spec),
    }
}

fn of_type(ctx: &Ctx<'_>, state: &State) -> Result<EncryptionOfType, Fault> {
    let detail = state.volume.encryption_specs.get(&volume_types::find_own(ctx, state)?.id).map(|spec| {
        EncryptionDetail {
            encryption: view(spec),
            created_at: spec.created.utime(),
            updated_at: spec.updated.map(Timestamp::utime),
            deleted_at: (),
            deleted: false,
        }
    });
    Ok(EncryptionOfType { detail })
}

/// The field of a view that the path names.
fn field<T: Render<Value = T>>(ctx: &Ctx<'_>, view: T) -> Result<Json, Fault> {
    let key = ctx.param("key");
    let value = T::render(view, ctx.minor()).get(key).cloned();
    value.ok_or_else(|| Fault::not_found(format!("The encryption has no field {key:.50}.")))
}

/// `GET .../types/{type_id}/encryption`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<EncryptionOfType>, Halt> {
    Ok(Success::new(of_type(ctx, state)?))
}

/// `GET .../types/{type_id}/encryption/{key}`.
pub fn show_field(ctx: &Ctx<'_>, state: &State) -> Result<Success<BTreeMap<String, Json>>, Halt> {
    let value = field(ctx, of_type(ctx, state)?)?;
    Ok(Success::new([(ctx.param("key").to_owned(), value)].into()))
}

/// The id of the path's type, if its encryption may change.
fn unused_type(ctx: &Ctx<'_>, state: &State) -> Result<String, Fault> {
    let id = volume_types::find_own(ctx, state)?.id;
    if volume_types::has_volumes(&state.volume, &id) {
        return Err(Fault::bad_request(format!(
            "Cannot change encryption specs. Volume type {id} is in use."
        )));
    }

    Ok(id)
}

fn existing(ctx: &Ctx<'_>, state: &State) -> Result<EncryptionSpec, Fault> {
    let id = unused_type(ctx, state)?;
    let none = || Fault::not_found(format!("Volume type encryption for type {id} does not exist."));
    state.volume.encryption_specs.get(&id).cloned().ok_or_else(none)
}

/// `POST .../types/{type_id}/encryption`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateEncryption { encryption: new }: CreateEncryption,
) -> Result<Success<EncryptionCreated>, Halt> {
    let volume_type = unused_type(ctx, state)?;
    state.check_level(CloudLevel::V2, "encrypted types")?;
    if state.volume.encryption_specs.get(&volume_type).is_some() {
        let message = format!("Volume type encryption for type {volume_type} already exists.");
        return Err(Fault::bad_request(message).into());
    }

    let spec = EncryptionSpec {
        id: ctx.new_uuid(),
        volume_type,
        provider: new.provider,
        cipher: new.cipher,
        key_size: new.key_size,
        is_front_end: new.control_location == ControlLocation::FrontEnd,
        created: ctx.now.into(),
        updated: None,
    };

    let encryption = view(&spec);
    state.volume.encryption_specs.put(spec);
    Ok(Success::new(EncryptionCreated { encryption }))
}

/// `PUT .../types/{type_id}/encryption/{key}`. A type has one encryption, so the last part does not count.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    UpdateEncryption { encryption: new }: UpdateEncryption,
) -> Result<Success<EncryptionUpdated>, Halt> {
    let old = existing(ctx, state)?;
    let spec = EncryptionSpec {
        provider: new.provider.unwrap_or(old.provider),
        cipher: new.cipher.unwrap_or(old.cipher),
        key_size: new.key_size.unwrap_or(old.key_size),
        is_front_end: new.control_location.map_or(old.is_front_end, |at| at == ControlLocation::FrontEnd),
        updated: Some(ctx.now.into()),
        ..old
    };

    let encryption = settings(&spec);
    state.volume.encryption_specs.put(spec);
    Ok(Success::new(EncryptionUpdated { encryption }))
}

/// `DELETE .../types/{type_id}/encryption/{key}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let spec = existing(ctx, state)?;
    state.volume.encryption_specs.remove(&spec.volume_type);
    Ok(Accepted::EMPTY)
}

fn of_volume(ctx: &Ctx<'_>, state: &State) -> Result<VolumeEncryption, Fault> {
    let v = find::volume(ctx, state, ctx.param("volume_id"))?;
    let settings = state.volume.encryption_specs.get(&v.volume_type_id).map(settings);
    Ok(VolumeEncryption {
        encryption_key_id: v.encryption.as_ref().map(|key| key.id.clone()),
        cipher: settings.as_ref().map(|s| s.cipher.clone()),
        key_size: settings.as_ref().map(|s| s.key_size),
        control_location: settings.as_ref().map(|s| s.control_location),
        provider: settings.map(|s| s.provider),
    })
}

/// `GET .../volumes/{volume_id}/encryption`.
pub fn show_volume(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeEncryption>, Halt> {
    Ok(Success::new(of_volume(ctx, state)?))
}

/// `GET .../volumes/{volume_id}/encryption/{key}`: the bare value.
pub fn show_volume_field(ctx: &Ctx<'_>, state: &State) -> Result<Success<Json>, Halt> {
    Ok(Success::new(field(ctx, of_volume(ctx, state)?)?))
}
