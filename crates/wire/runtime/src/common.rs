//! Admin socket commands that every daemon has: `config ...`, `perf ...`, `log ...`, `injectargs`.

use crate::asok::{AdminSocket, Answer, pretty};
use crate::config::Config;
use crate::log::{Log, is_of_log};
use crate::options::{self, OPTIONS};
use crate::perf::PerfCounters;
use crate::shared::SharedConfig;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::options as stock;

/// See [`ConfigObserver`].
pub type OnChange = Rc<dyn Fn(&[String]) -> Result<(), Answer>>;

fn text<'a>(v: &'a Value, key: &str) -> Option<&'a str> {
    v.get(key).and_then(Value::as_str)
}

/// A parameter with `n=N` comes as a list of words.
fn words(v: &Value, key: &str) -> String {
    match v.get(key) {
        Some(Value::Array(a)) => a.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "),
        Some(Value::String(s)) => s.clone(),
        _ => String::new(),
    }
}

/// By which command options are set: their complaints differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetCommand {
    /// `config set`.
    Set,
    /// `injectargs`.
    Injectargs,
}

/// An option's name and the form in which its value is kept. All that stock knows can be set, also what
/// nothing here reads.
fn checked(name: &str, value: &str, by: SetCommand) -> Result<(String, String), Answer> {
    let name = crate::conf::normalize_key(name);
    let why = match (stock::find(&name), options::find(&name)) {
        (Some(o), _) => match stock::check(&o, value) {
            Ok(value) => return Ok((name, value)),
            Err(why) => why,
        },
        (None, Some(o)) if o.kind.admits(value) => return Ok((name, value.to_owned())),
        (None, Some(o)) => format!("it is of type {}", o.kind.name()),
        (None, None) => {
            return Err(match by {
                SetCommand::Set => {
                    (2, format!("error setting '{name}' to '{value}': (2) No such file or directory"))
                }
                SetCommand::Injectargs => (22, format!(" failed to parse arguments: --{name},{value}")),
            });
        }
    };

    Err(match by {
        SetCommand::Set => (22, format!("error setting '{name}' to '{value}': (22) Invalid argument: {why}")),
        SetCommand::Injectargs => {
            (22, format!("Parse error setting {name} to '{value}' using injectargs ({why})."))
        }
    })
}

/// Sets options while the process runs, all of them or none; answers in stock's words.
pub fn set_all(
    config: &SharedConfig,
    pairs: &[(String, String)],
    by: SetCommand,
    observer: &ConfigObserver,
) -> Answer {
    let mut all = Vec::new();
    for (name, value) in pairs {
        match checked(name, value, by) {
            Ok(pair) => all.push(pair),
            Err(refusal) => return refusal,
        }
    }

    let mut output = String::new();
    for (name, value) in &all {
        config.borrow_mut().set_checked(name, value);
        output.push_str(&format!("{name} = '{value}' "));
        if !(observer.is_live)(name) {
            output.push_str("(not observed, change may require restart) ");
        }
    }

    let names: Vec<String> = all.into_iter().map(|(name, _)| name).collect();
    match (observer.on_change)(&names) {
        Ok(()) => (0, output),
        Err(refusal) => refusal,
    }
}

/// How a process takes changes of its options.
#[derive(Clone)]
pub struct ConfigObserver {
    /// Called with the names of options that changed; one that cannot be obeyed is refused.
    pub on_change: OnChange,
    /// True for an option whose change has an effect at once.
    pub is_live: fn(&str) -> bool,
}

impl ConfigObserver {
    /// Those of the table of this crate are obeyed by who reads them.
    pub fn of_table() -> ConfigObserver {
        ConfigObserver { on_change: Rc::new(|_| Ok(())), is_live }
    }
}

/// True for an option of which the table of this crate says that a change has an effect at once.
pub fn is_live(name: &str) -> bool {
    is_of_log(name) || options::find(name).is_some_and(|o| o.runtime)
}

/// Every option of stock's with its value, and what is ours alone.
fn shown(config: &Config) -> BTreeMap<String, String> {
    let defaults = stock::all().map(|o| (o.name.to_owned(), config.expand(o.default)));
    let mut all: BTreeMap<String, String> = defaults.collect();
    all.extend(config.show());
    all
}

/// Registers the common commands. `perf` answers the counters as of now.
pub fn register_common(
    socket: &AdminSocket,
    config: &SharedConfig,
    perf: Rc<dyn Fn() -> PerfCounters>,
    log: Option<Log>,
    observer: ConfigObserver,
) {
    let observer = {
        let c = config.clone();
        let l = log.clone();
        let on_change: OnChange = Rc::new(move |names: &[String]| {
            if let Some(l) = l.as_ref().filter(|_| names.iter().any(|n| is_of_log(n))) {
                l.configure(&c.borrow());
            }
            (observer.on_change)(names)
        });
        ConfigObserver { on_change, is_live: observer.is_live }
    };

    let c = config.clone();
    socket.register("config show", "dump current config settings", move |_| {
        (0, pretty(&json!(shown(&c.borrow()))))
    });

    let c = config.clone();
    socket.register(
        "config get name=var,type=CephString",
        "config get <field>: get the config value",
        move |v| {
            let var = crate::conf::normalize_key(text(v, "var").unwrap_or(""));
            let default = || stock::find(&var).map(|o| o.default.to_owned());
            match c.borrow().get(&var).or_else(default) {
                Some(value) => {
                    // In the form in which stock keeps it: `5.000000`.
                    let kept = stock::find(&var).and_then(|o| stock::check(&o, &value).ok());
                    (0, pretty(&json!({ var: kept.unwrap_or(value) })))
                }
                None => (2, format!("error getting '{var}': (2) No such file or directory")),
            }
        },
    );

    let c = config.clone();
    socket.register("config diff", "dump diff of current config and default config", move |_| {
        (0, pretty(&json!({"diff": c.borrow().diff()})))
    });

    let c = config.clone();
    socket.register(
        "config diff get name=var,type=CephString",
        "dump diff get <field>: dump diff of current and default config setting <field>",
        move |v| {
            let var = crate::conf::normalize_key(text(v, "var").unwrap_or(""));
            let row = c.borrow().diff().remove(&var).unwrap_or_default();
            (0, pretty(&json!({"diff": {var: row}})))
        },
    );

    socket.register(
        "config help name=var,type=CephString,req=false",
        "get config setting schema and descriptions",
        |v| {
            let row = |o: &options::OptionDef| {
                json!({"name": o.name, "type": o.kind.name(), "desc": o.about, "default": o.default,
                       "can_update_at_runtime": o.runtime})
            };
            match text(v, "var") {
                None => (0, pretty(&Value::Array(OPTIONS.iter().map(row).collect()))),
                Some(name) => match options::find(&crate::conf::normalize_key(name)) {
                    Some(o) => (0, pretty(&row(o))),
                    None => (2, format!("Setting not found: '{name}'")),
                },
            }
        },
    );

    let c = config.clone();
    let w = observer.clone();
    socket.register(
        "config set name=var,type=CephString name=val,type=CephString,n=N",
        "config set <field> <val> [<val> ...]: set a config variable",
        move |v| {
            let var = text(v, "var").unwrap_or("").to_owned();
            match set_all(&c, &[(var, words(v, "val"))], SetCommand::Set, &w) {
                (0, output) => (0, pretty(&json!({"success": output}))),
                refused => refused,
            }
        },
    );

    let c = config.clone();
    let w = observer.clone();
    socket.register(
        "config unset name=var,type=CephString",
        "config unset <field>: unset a config variable",
        move |v| {
            let var = crate::conf::normalize_key(text(v, "var").unwrap_or(""));
            c.borrow_mut().unset(&var);
            match (w.on_change)(&[var]) {
                Ok(()) => (0, pretty(&json!({"success": ""}))),
                Err(refusal) => refusal,
            }
        },
    );

    let c = config.clone();
    socket.register(
        "injectargs name=injected_args,type=CephString,n=N",
        "inject configuration arguments into running daemon",
        move |v| match stock::parse_injected(&words(v, "injected_args")) {
            Ok(pairs) => set_all(&c, &pairs, SetCommand::Injectargs, &observer),
            Err(why) => (22, why),
        },
    );

    for schema in [false, true] {
        let p = perf.clone();
        let (name, help) = if schema {
            ("perf schema", "dump perfcounters schema")
        } else {
            ("perf dump", "dump perfcounters value")
        };

        let signature =
            format!("{name} name=logger,type=CephString,req=false name=counter,type=CephString,req=false");
        socket.register(&signature, help, move |v| {
            let g = text(v, "logger");
            let c = text(v, "counter");
            let p = p();
            (0, pretty(&if schema { p.schema(g, c) } else { p.dump(g, c) }))
        });
    }

    let l = log.clone();
    socket.register("log reopen", "reopen log file", move |_| {
        if let Some(l) = &l {
            l.reopen();
        }
        (0, "{}".into())
    });

    // Lines are written as they come.
    socket.register("log flush", "flush log entries to log file", |_| (0, "{}".into()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Identity;
    use std::cell::RefCell;

    #[test]
    fn config_is_read_changed_and_compared() {
        let config = SharedConfig::new(Config::new(Identity::new("osd", "1")));
        let s = AdminSocket::new("16.2.15");
        let changes = Rc::new(RefCell::new(Vec::new()));
        let seen2 = changes.clone();
        register_common(
            &s,
            &config,
            Rc::new(PerfCounters::new),
            None,
            ConfigObserver {
                on_change: Rc::new(move |n| {
                    seen2.borrow_mut().extend_from_slice(n);
                    Ok(())
                }),
                ..ConfigObserver::of_table()
            },
        );

        let send = |q: &str| String::from_utf8(crate::asok::to_bytes(s.answer(q))).unwrap();
        let get = r#"{"prefix":"config get","var":"osd_max_backfills"}"#;
        assert_eq!(send(get), "{\n    \"osd_max_backfills\": \"1\"\n}\n");

        send(r#"{"prefix":"config set","var":"osd_max_backfills","val":["3"]}"#);
        assert!(send(get).contains("\"3\""));
        assert!(
            send(r#"{"prefix":"injectargs","injected_args":["--osd-max-backfills","4","--osd-data","x"]}"#)
                .contains("osd_data = 'x' (not observed, change may require restart)")
        );

        assert!(send(r#"{"prefix":"config set","var":"nope","val":"3"}"#).starts_with("ERROR: (2)"));
        assert!(
            send(r#"{"prefix":"config set","var":"osd_max_backfills","val":"x"}"#).starts_with("ERROR: (22)")
        );
        assert!(send(r#"{"prefix":"config diff"}"#).contains("override"));

        send(r#"{"prefix":"config unset","var":"osd_max_backfills"}"#);
        assert!(send(get).contains("\"1\""));
        assert_eq!(changes.borrow().len(), 4);
        assert_eq!(send(r#"{"prefix":"perf dump"}"#), "{}\n");
    }

    #[test]
    fn every_option_of_stocks_can_be_set_all_of_a_command_or_none_and_is_read_back() {
        let config = SharedConfig::new(Config::new(Identity::new("osd", "1")));
        let s = AdminSocket::new("16.2.15");
        let refuses = |names: &[String]| match names.iter().any(|n| n == "osd_heartbeat_grace") {
            true => Err((22, "not that".to_owned())),
            false => Ok(()),
        };
        let observer = ConfigObserver { on_change: Rc::new(refuses), ..ConfigObserver::of_table() };
        register_common(&s, &config, Rc::new(PerfCounters::new), None, observer);

        let inject =
            |text: &str| s.answer(&json!({"prefix": "injectargs", "injected_args": [text]}).to_string());
        let get = |var: &str| s.answer(&json!({"prefix": "config get", "var": var}).to_string()).1;
        assert!(get("osd_enable_op_tracker").contains("true"), "stock's default");

        let output = inject("--no-osd_enable_op_tracker --osd-op-history-duration 500").1;
        let kept = "(not observed, change may require restart) ";
        assert_eq!(output, format!("osd_enable_op_tracker = 'false' {kept}osd_op_history_duration = '500' "));
        assert!(
            get("osd-enable-op-tracker").contains("false") && get("osd_op_history_duration").contains("500")
        );

        // One that is wrong, and nothing of the others happens.
        let (errno, text) = inject("--mon-lease 6 --osd-scrub-auto-repair-num-errors -1");
        assert_eq!(errno, 22);

        let expected = "Parse error setting osd_scrub_auto_repair_num_errors to '-1' using injectargs";
        assert!(text.starts_with(expected), "{text}");
        assert!(get("mon_lease").contains("\"5.000000\""));
        assert_eq!(inject("--nope 3"), (22, " failed to parse arguments: --nope,3".into()));
        assert_eq!(inject("--osd_op_history_duration").0, 22);
        assert_eq!(inject("--osd_heartbeat_grace 5"), (22, "not that".into()));

        // What is logged is changed at once.
        assert_eq!(inject("--debug-osd 5/20").1, "debug_osd = '5/20' ");
    }
}
