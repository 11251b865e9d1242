//! CPU models: what an operator chooses ([`CpuChoice`]), what a host can run ([`Processor`]), and what its
//! guests get from the two ([`CustomCpu`]). Models and features have libvirt's names.
//!
//! All of it is stored and sent from format level 3 on.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Nova's names for the parts of a [`CpuChoice`], in the order in which [`CpuChoice::parse`] takes them.
pub const CPU_KEYS: [&str; 3] = ["cpu_mode", "cpu_models", "cpu_model_extra_flags"];
/// Names in one list.
const NAMES_MAX: usize = 64;
/// Features that newer processors or microcode have dropped. A proposal turns them off to keep a model.
const WITHDRAWN: [&str; 3] = ["hle", "mpx", "rtm"];
/// Features that most models leave out, although guests need them against speculative execution attacks, or
/// for speed. A proposal adds those that all hosts have.
const ADVISED: [&str; 10] = [
    "amd-ssbd",
    "amd-stibp",
    "ibpb",
    "md-clear",
    "pcid",
    "pdpe1gb",
    "spec-ctrl",
    "ssbd",
    "stibp",
    "virt-ssbd",
];

/// Features that are turned on (true) or off.
pub type CpuFlags = BTreeMap<String, bool>;

/// True for a text that can name a model or a feature.
pub fn is_cpu_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    text.len() <= 64 && text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_allowed)
}

/// True for one of the details of nested virtualization on Intel. libvirt names them from 9.10 on, and is
/// silent about them before, on the same processor.
pub fn is_vmx_detail(feature: &str) -> bool {
    feature.starts_with("vmx-")
}

/// The processor that an operator wants for guests. The default is each host's own model.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct CpuChoice {
    /// A host takes the first that it can run. Without any, it takes its own model.
    pub models: Vec<String>,
    /// Changes to that model.
    pub flags: CpuFlags,
}

/// Settings that make no [`CpuChoice`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCpuChoice {
    /// Nova's `host-passthrough` and `none`, or no mode at all.
    #[error("cpu_mode is host-model or custom, not {0:?}")]
    Mode(String),
    /// `custom` without a model.
    #[error("cpu_mode custom needs cpu_models")]
    NoModel,
    /// A model with `host-model`.
    #[error("cpu_models needs cpu_mode custom")]
    UnusedModel,
    /// The key, and the entry in its list.
    #[error("{0} has {1:?}, which is not a name")]
    Name(&'static str, String),
    /// The key of a list.
    #[error("{0} has more than {NAMES_MAX} names")]
    TooMany(&'static str),
    /// A feature with both signs.
    #[error("cpu_model_extra_flags turns {0} both on and off")]
    Contradiction(String),
}

fn split_names<'a>(key: &'static str, list: &'a str) -> Result<Vec<&'a str>, BadCpuChoice> {
    let words = list.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty());
    let words: Vec<&str> = words.take(NAMES_MAX + 1).collect();
    if words.len() > NAMES_MAX { Err(BadCpuChoice::TooMany(key)) } else { Ok(words) }
}

fn shortened(text: &str) -> String {
    text.chars().take(80).collect()
}

impl CpuChoice {
    /// Reads the values of [`CPU_KEYS`]. An empty one is not set; without a mode, the models decide it.
    pub fn parse([mode, models, flags]: [&str; 3]) -> Result<CpuChoice, BadCpuChoice> {
        let [_, models_key, flags_key] = CPU_KEYS;
        let name = |key, word: &str| match is_cpu_name(word) {
            true => Ok(word.to_owned()),
            false => Err(BadCpuChoice::Name(key, shortened(word))),
        };

        let mut choice = CpuChoice::default();
        for word in split_names(models_key, models)? {
            choice.models.push(name(models_key, word)?);
        }

        for word in split_names(flags_key, flags)? {
            let feature = name(flags_key, word.strip_prefix(['+', '-']).unwrap_or(word))?.to_lowercase();
            let is_on = !word.starts_with('-');
            if choice.flags.insert(feature.clone(), is_on) == Some(!is_on) {
                return Err(BadCpuChoice::Contradiction(feature));
            }
        }

        match (mode.trim().to_lowercase().as_str(), choice.models.is_empty()) {
            ("custom", true) => Err(BadCpuChoice::NoModel),
            ("host-model", false) => Err(BadCpuChoice::UnusedModel),
            ("" | "custom" | "host-model", _) => Ok(choice),
            _ => Err(BadCpuChoice::Mode(shortened(mode))),
        }
    }

    /// The values of [`CPU_KEYS`].
    pub fn values(&self) -> [String; 3] {
        let mode = if self.models.is_empty() { "host-model" } else { "custom" };
        [mode.to_owned(), self.models.join(","), flag_list(&self.flags)]
    }
}

fn flag_list(flags: &CpuFlags) -> String {
    let flag = |(name, is_on): (&String, &bool)| format!("{}{name}", if *is_on { '+' } else { '-' });
    flags.iter().map(flag).collect::<Vec<_>>().join(",")
}

fn write_cpu(f: &mut fmt::Formatter<'_>, models: &[String], flags: &CpuFlags) -> fmt::Result {
    f.write_str(&if models.is_empty() { "host-model".to_owned() } else { models.join(" or ") })?;
    if flags.is_empty() { Ok(()) } else { write!(f, " with {}", flag_list(flags)) }
}

impl fmt::Display for CpuChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_cpu(f, &self.models, &self.flags)
    }
}

/// The processor with which one host starts its guests.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct CustomCpu {
    /// Without one it is the host's own.
    pub model: Option<String>,
    /// Changes to it. The host's libvirt knows each name.
    pub flags: CpuFlags,
}

impl fmt::Display for CustomCpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_cpu(f, self.model.as_slice(), &self.flags)
    }
}

/// A named model on one host.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct ModelSupport {
    /// The number of its features, by which models are ranked.
    pub features: usize,
    /// Those that the host lacks. The model is usable if they are turned off.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub missing: BTreeSet<String>,
}

impl ModelSupport {
    /// A host leaves out the models of which it lacks more features. That keeps its report small.
    pub const MISSING_MAX: usize = 8;
}

/// What a host's hypervisor can give to guests. A fake hypervisor has the default, and takes any choice.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Processor {
    /// The vendor that guests see under KVM, whatever their model. An emulator has none.
    pub vendor: Option<String>,
    /// The features of its own model.
    pub features: BTreeSet<String>,
    /// By name.
    pub models: BTreeMap<String, ModelSupport>,
}

impl Processor {
    /// True for that of a fake hypervisor.
    pub fn is_fake(&self) -> bool {
        self.features.is_empty()
    }

    /// What guests get here of a choice, if the host can run it. As in Nova, a model's case does not count.
    pub fn resolve(&self, choice: &CpuChoice) -> Option<CustomCpu> {
        if self.is_fake() {
            return Some(CustomCpu { model: choice.models.first().cloned(), flags: choice.flags.clone() });
        }
        if choice.flags.iter().any(|(name, is_on)| *is_on && !self.features.contains(name)) {
            return None;
        }
        if choice.models.is_empty() {
            return Some(self.own_model(choice));
        }

        let is_off = |name: &String| choice.flags.get(name) == Some(&false);
        let (name, model) = choice.models.iter().find_map(|wanted| {
            let mut models = self.models.iter();
            models.find(|(name, m)| name.eq_ignore_ascii_case(wanted) && m.missing.iter().all(is_off))
        })?;
        let mut flags = self.own_model(choice).flags;
        flags.extend(model.missing.iter().map(|name| (name.clone(), false)));
        Some(CustomCpu { model: Some(name.clone()), flags })
    }

    /// The host's own model, with those flags of a choice whose features it has. libvirt would refuse a name
    /// that it does not know, even to turn it off.
    pub fn own_model(&self, choice: &CpuChoice) -> CustomCpu {
        let mut flags = choice.flags.clone();
        flags.retain(|name, _| self.features.contains(name));
        CustomCpu { model: None, flags }
    }
}

/// The richest model that all of these processors can run.
pub fn best_common(processors: &[&Processor]) -> Option<CpuChoice> {
    let candidate = |(name, model): (&String, &ModelSupport)| {
        let mut flags = CpuFlags::new();
        for processor in processors {
            flags.extend(processor.models.get(name)?.missing.iter().map(|name| (name.clone(), false)));
        }
        let rank = (model.features.saturating_sub(flags.len()), std::cmp::Reverse((flags.len(), name.len())));
        let is_whole = flags.keys().all(|name| WITHDRAWN.contains(&name.as_str()));
        is_whole.then(|| (rank, CpuChoice { models: vec![name.clone()], flags }))
    };

    let (_, mut best) =
        processors.first()?.models.iter().filter_map(candidate).max_by_key(|(rank, _)| *rank)?;
    let common = ADVISED.into_iter().filter(|name| processors.iter().all(|p| p.features.contains(*name)));
    best.flags.extend(common.map(|name| (name.to_owned(), true)));
    Some(best)
}

/// The best choice for some hosts of one vendor.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct CpuProposal {
    pub hosts: Vec<String>,
    /// The result of [`best_common`].
    pub choice: CpuChoice,
    /// Their features differ, so with their own models not every guest can move live.
    pub hosts_differ: bool,
}

/// The CPU models of a cloud, for its operator.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct CpuReport {
    /// The cloud's choice.
    pub choice: CpuChoice,
    /// Hosts by the processor with which they start guests, in words.
    pub in_use: BTreeMap<String, Vec<String>>,
    /// Hosts whose agents have not reported their processors.
    pub unreported: Vec<String>,
    /// For the hosts that follow the cloud's choice: one for each vendor.
    pub proposals: Vec<CpuProposal>,
    /// Hosts that cannot run their choice, and flags without an effect.
    pub warnings: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &str) -> BTreeSet<String> {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn processor(features: &str, models: &[(&str, usize, &str)]) -> Processor {
        let model = |&(name, features, missing): &(&str, usize, &str)| {
            (name.to_owned(), ModelSupport { features, missing: set(missing) })
        };
        Processor { vendor: None, features: set(features), models: models.iter().map(model).collect() }
    }

    /// Neither has all features of the other.
    fn cascade_lake_and_ice_lake() -> [Processor; 2] {
        let models = |cascade, tsx, ice| {
            [
                ("Broadwell", 60, ""),
                ("Cascadelake", 80, tsx),
                ("Cascadelake-noTSX", 78, cascade),
                ("Icelake", 90, ice),
            ]
        };

        [
            processor("mpx md-clear hle rtm", &models("", "", "gfni")),
            processor("gfni md-clear ssbd", &models("mpx", "hle mpx rtm", "mpx")),
        ]
    }

    #[test]
    fn novas_values_are_read_and_written_again() {
        let choice = CpuChoice::parse([" Custom", "Haswell, EPYC-Rome,", "PCID -mpx,+sse4.2"]).unwrap();
        assert_eq!(choice.to_string(), "Haswell or EPYC-Rome with -mpx,+pcid,+sse4.2");
        assert_eq!(CpuChoice::parse(choice.values().each_ref().map(String::as_str)), Ok(choice));
        assert_eq!(CpuChoice::parse(["", "", ""]), Ok(CpuChoice::default()));

        let many = "a,".repeat(NAMES_MAX + 1);
        for (values, cause) in [
            (["host-passthrough", "", ""], "not \"host-passthrough\""),
            (["custom", "", ""], "needs cpu_models"),
            (["host-model", "EPYC", ""], "needs cpu_mode custom"),
            (["", "a'/>", ""], "cpu_models has \"a'/>\""),
            (["", "", "--mpx"], "not a name"),
            (["", "", "mpx,-MPX"], "turns mpx both"),
            (["", &many, ""], "more than 64"),
        ] {
            let refusal = CpuChoice::parse(values).unwrap_err().to_string();
            assert!(refusal.contains(cause), "{refusal}");
        }
    }

    #[test]
    fn a_host_takes_the_first_model_that_it_can_run() {
        let hosts = cascade_lake_and_ice_lake();
        for (models, flags, expected) in [
            ("cascadelake-notsx", "", ["Cascadelake-noTSX", "none"]),
            ("Cascadelake-noTSX", "-mpx", ["Cascadelake-noTSX with -mpx"; 2]),
            ("Icelake,Broadwell", "-mpx", ["Broadwell with -mpx", "Icelake with -mpx"]),
            ("Broadwell", "ssbd,-unknown", ["none", "Broadwell with +ssbd"]),
            ("", "-gfni", ["host-model", "host-model with -gfni"]),
            ("Unknown", "", ["none"; 2]),
        ] {
            let choice = CpuChoice::parse(["", models, flags]).unwrap();
            let text = |p: &Processor| p.resolve(&choice).map_or("none".to_owned(), |cpu| cpu.to_string());
            assert_eq!(hosts.each_ref().map(text), expected, "{choice}");
        }
    }

    #[test]
    fn the_best_common_model_gives_up_only_withdrawn_features() {
        let [old, new] = cascade_lake_and_ice_lake();
        let best = best_common(&[&old, &new]).unwrap();
        assert_eq!(best.to_string(), "Cascadelake-noTSX with +md-clear,-mpx");
        assert!(old.resolve(&best).is_some() && new.resolve(&best).is_some());
        assert_eq!(best_common(&[&new]).unwrap().to_string(), "Icelake with +md-clear,-mpx,+ssbd");
        assert_eq!(best_common(&[&old, &processor("sse2", &[("EPYC", 70, "")])]), None);
    }
}
