//! [`Options`]: what an `rbd_image_options_t` leads to. How a new image shall be made.

use crate::ffi::{Out, OutBuffer, Owned, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::create::in_pool;
use ::rados::{Errno, Rados};
use ::rbd::{Create, overrides};
use std::collections::BTreeMap;
use std::ffi::c_int;
use types::PoolId;
use types::rbd::feature;

const FORMAT: c_int = 0;
const FEATURES: c_int = 1;
const ORDER: c_int = 2;
const STRIPE_UNIT: c_int = 3;
const STRIPE_COUNT: c_int = 4;
const JOURNAL_POOL: c_int = 7;
const FEATURES_SET: c_int = 8;
const FEATURES_CLEAR: c_int = 9;
const DATA_POOL: c_int = 10;
/// Copies do not share bytes with a parent.
pub const FLATTEN: c_int = 11;
/// Version of a clone's bond with its parent.
pub const CLONE_FORMAT: c_int = 12;
const LAST: c_int = 13;

#[derive(Clone, Default)]
pub struct Options {
    numbers: BTreeMap<c_int, u64>,
    texts: BTreeMap<c_int, String>,
}

fn is_text(option: c_int) -> Result<bool, Errno> {
    match option {
        JOURNAL_POOL | DATA_POOL => Ok(true),
        FORMAT..=LAST => Ok(false),
        _ => Err(Errno::EINVAL),
    }
}

impl Options {
    /// Those that functions have as arguments. 0 stands for the default.
    pub fn new(features: Option<u64>, order: u64, (stripe_unit, stripe_count): (u64, u64)) -> Options {
        let mut numbers: BTreeMap<_, _> =
            [(ORDER, order), (STRIPE_UNIT, stripe_unit), (STRIPE_COUNT, stripe_count)].into();
        numbers.extend(features.map(|f| (FEATURES, f)));
        Options { numbers, ..Options::default() }
    }

    /// A copy of a program's.
    pub fn of(options: &Owned<Options>) -> Result<Options, Errno> {
        options.with(|o| o.clone())
    }

    /// A number, if it is set.
    pub fn number(&self, option: c_int) -> Option<u64> {
        self.numbers.get(&option).copied()
    }

    /// How an image is made. Whatever is not set is as in `like`, or else as the configuration says.
    pub fn create(&self, io: &IoCtx, like: Option<Create>) -> Result<Create, Errno> {
        let conf = usual(io)?;
        let number = |name: &str| conf(name).trim().parse::<u64>().map_err(|_| Errno::EINVAL);
        match self.number(FORMAT).map_or_else(|| number("rbd_default_format"), Ok)? {
            1 => return Err(Errno::EOPNOTSUPP),
            2 => {}
            _ => return Err(Errno::EINVAL),
        }

        let usual = match like {
            Some(like) => like,
            None => Create {
                order: order(number("rbd_default_order")?)?,
                features: read_features(&conf("rbd_default_features"))?,
                stripe_unit: size(&conf("rbd_default_stripe_unit"))?,
                stripe_count: number("rbd_default_stripe_count")?,
                data_pool: None,
            },
        };

        let features = self.number(FEATURES).unwrap_or(usual.features);
        if features & !feature::ALL != 0 {
            return Err(Errno::ENOSYS);
        }

        let on = self.number(FEATURES_SET).unwrap_or(0);
        let off = self.number(FEATURES_CLEAR).unwrap_or(0);

        // A new size of the objects has the default stripes.
        let given = |option| self.number(option).filter(|n| *n != 0);
        let (stripe_unit, stripe_count) = match given(ORDER) {
            Some(n) if n != u64::from(usual.order) => (0, 0),
            _ => (usual.stripe_unit, usual.stripe_count),
        };
        Ok(Create {
            order: given(ORDER).map_or(Ok(usual.order), order)?,
            features: (features | on & !off) & !(off & !on),
            stripe_unit: given(STRIPE_UNIT).unwrap_or(stripe_unit),
            stripe_count: given(STRIPE_COUNT).unwrap_or(stripe_count),
            data_pool: match self.texts.get(&DATA_POOL) {
                Some(name) => pool(io, name)?,
                None if usual.data_pool.is_some() => usual.data_pool,
                None => pool(io, &conf("rbd_default_data_pool"))?,
            },
        })
    }

    /// Version of a clone's bond with its parent; 0 leaves it to the cluster.
    pub fn clone_version(&self, io: &IoCtx) -> u8 {
        let usual = || usual(io).ok()?("rbd_default_clone_format").parse().ok();
        let version = self.number(CLONE_FORMAT).or_else(usual).unwrap_or(0);
        version.try_into().unwrap_or(2)
    }
}

/// The options for new images: the pool's own, or else those of the configuration.
fn usual(io: &IoCtx) -> Result<impl Fn(&str) -> String, Errno> {
    let own = in_pool(io, async |pool| overrides::of_pool(&pool).await)?;
    let conf = io.client.conf().clone();
    Ok(move |name: &str| own.get(name).cloned().or_else(|| conf.get(name)).unwrap_or_default())
}

/// 0 is no default here: the configuration says it.
fn order(n: u64) -> Result<u8, Errno> {
    u8::try_from(n).ok().filter(|n| *n != 0).ok_or(Errno::EDOM)
}

fn size(text: &str) -> Result<u64, Errno> {
    types::options::parse_si(text, true).map_err(|_| Errno::EINVAL)
}

/// Features by a number or by their names.
pub fn read_features(text: &str) -> Result<u64, Errno> {
    text.trim().parse().ok().or_else(|| feature::named(text)).ok_or(Errno::EINVAL)
}

fn pool(io: &IoCtx, name: &str) -> Result<Option<PoolId>, Errno> {
    if name.is_empty() {
        return Ok(None);
    }
    io.cluster().map().pool_by_name(name).map(Some).ok_or(Errno::ENOENT)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_create(out: Out<Owned<Options>>) {
    answer(|| {
        out.needed()?.set(Owned::new(Options::default()));
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_destroy(options: Owned<Options>) {
    options.close();
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_set_string(options: Owned<Options>, option: c_int, value: Text) -> c_int {
    answer(|| {
        let value = value.str()?.to_owned();
        if !is_text(option)? {
            return Err(Errno::EINVAL);
        }
        options.with(|o| o.texts.insert(option, value)).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_set_uint64(options: Owned<Options>, option: c_int, value: u64) -> c_int {
    answer(|| {
        if is_text(option)? {
            return Err(Errno::EINVAL);
        }
        options.with(|o| o.numbers.insert(option, value)).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_get_string(
    options: Owned<Options>,
    option: c_int,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        if !is_text(option)? {
            return Err(Errno::EINVAL);
        }
        let value = options.with(|o| o.texts.get(&option).cloned())?.ok_or(Errno::ENOENT)?;
        to.fill_text(size, value.as_bytes()).map(|()| 0).map_err(|_| Errno::E2BIG)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_get_uint64(options: Owned<Options>, option: c_int, out: Out<u64>) -> c_int {
    answer(|| {
        if is_text(option)? {
            return Err(Errno::EINVAL);
        }
        out.needed()?.set(options.with(|o| o.number(option))?.ok_or(Errno::ENOENT)?);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_is_set(options: Owned<Options>, option: c_int, out: Out<bool>) -> c_int {
    answer(|| {
        is_text(option)?;
        let is_set = options.with(|o| o.numbers.contains_key(&option) || o.texts.contains_key(&option))?;
        out.needed()?.set(is_set);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_unset(options: Owned<Options>, option: c_int) -> c_int {
    answer(|| {
        is_text(option)?;
        let was_set =
            options.with(|o| o.numbers.remove(&option).is_some() || o.texts.remove(&option).is_some())?;
        if was_set { Ok(0) } else { Err(Errno::ENOENT) }
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_clear(options: Owned<Options>) {
    answer(|| options.with(|o| *o = Options::default()));
}

#[unsafe(no_mangle)]
extern "C" fn rbd_image_options_is_empty(options: Owned<Options>) -> c_int {
    answer(|| options.with(|o| (o.numbers.is_empty() && o.texts.is_empty()).into()))
}
