//! `rbd mirror snapshot schedule …`, which the manager executes.

use crate::call::Call;
use crate::fail::{Done, Fail};
use crate::print::{Fields, Form, Node, table};
use crate::spec::{IMAGE, Names, Snap, Strict};
use serde_json::{Value, json};
use types::Errno;

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The level as the manager names it: nothing, `pool/`, `pool/namespace/` or `pool[/namespace]/image`.
fn level(call: &Call) -> Result<String, Fail> {
    let args = &call.args;
    let pool = |name: &str| if name.is_empty() { call.option("rbd_default_pool") } else { name.to_owned() };
    if let Some(image) = args.text("image") {
        // The option may name the pool, too.
        let mut parts = image.rsplitn(3, '/');
        let image = parts.next().unwrap_or_default();
        let middle = parts.next();
        let first = parts.next();
        let names = Names {
            pool: pool(first.or(middle).or(args.text("pool")).unwrap_or_default()),
            namespace: first.and(middle).or(args.text("namespace")).unwrap_or_default().to_owned(),
            image: image.to_owned(),
            ..Names::default()
        };
        return Ok(names.named(IMAGE, Snap::None, Strict::No)?.to_string());
    }

    Ok(match (args.text("pool"), args.text("namespace")) {
        (name, Some(namespace)) => format!("{}/{namespace}/", pool(name.unwrap_or_default())),
        (Some(name), None) => format!("{name}/"),
        (None, None) => String::new(),
    })
}

/// Pool, namespace and image of a level's name; `-` for a part that it leaves open.
fn columns(name: &str) -> [&str; 3] {
    match name.split('/').collect::<Vec<_>>()[..] {
        [pool, ""] => [pool, "-", "-"],
        [pool, image] => [pool, "", image],
        [pool, namespace, ""] => [pool, namespace, "-"],
        [pool, namespace, image] => [pool, namespace, image],
        _ => ["-"; 3],
    }
}

fn items(schedule: &Value) -> (Node, String) {
    let all = schedule["schedule"].as_array().into_iter().flatten();
    let all = Vec::from_iter(all.map(|item| (text(&item["interval"]), text(&item["start_time"]))));
    let words = |(every, start): &(&str, &str)| match *start {
        "" => format!("every {every}"),
        start => format!("every {every} starting at {start}"),
    };

    let node =
        |(every, start): &(&str, &str)| Fields::new().with("interval", *every).with("start_time", *start);
    (Node::array("item", all.iter().map(node)), Vec::from_iter(all.iter().map(words)).join(", "))
}

fn list(call: &Call, level: &str, answer: &Value) -> Done {
    let form = Form::read(&call.args)?;
    let mut all = Vec::from_iter(answer.as_object().into_iter().flat_map(|all| all.values()));
    all.sort_by_key(|schedule| text(&schedule["name"]));
    if !call.args.is("recursive") {
        let own = all.into_iter().find(|schedule| text(&schedule["name"]) == level);
        let (node, words) = items(own.ok_or(Fail::new(Errno::ENOENT, ""))?);
        return form.show("items", node, || words + "\n");
    }

    let mut nodes = Vec::new();
    let mut rows = table(&["POOL", "NAMESPACE", "IMAGE", "SCHEDULE"], &[]);
    for schedule in all {
        let [pool, namespace, image] = columns(text(&schedule["name"]));
        let (node, words) = items(schedule);
        rows.row([pool, namespace, image, &words].map(str::to_owned));
        nodes.push(
            Fields::new()
                .with("pool", pool)
                .with("namespace", namespace)
                .with("image", image)
                .with("items", node),
        );
    }

    form.show("schedules", Node::array("schedule", nodes), || rows.to_string())
}

fn status(call: &Call, answer: &Value) -> Done {
    let mut nodes = Vec::new();
    let mut rows = table(&["SCHEDULE TIME", "IMAGE"], &[]);
    for turn in answer["scheduled_images"].as_array().into_iter().flatten() {
        let time = text(&turn["schedule_time"]);
        let image = text(&turn["image"]);
        rows.row([time, image].map(str::to_owned));
        nodes.push(Fields::new().with("schedule_time", time).with("image", image));
    }

    Form::read(&call.args)?.show("scheduled_images", Node::array("image", nodes), || rows.to_string())
}

pub async fn run(call: &Call, verb: &str) -> Done {
    let args = &call.args;
    let level = level(call)?;
    let mut command = json!({"prefix": format!("rbd mirror snapshot schedule {verb}"), "level_spec": level});
    if verb == "add" {
        args.need(0, "interval")?;
    }

    for (name, value) in ["interval", "start_time"].into_iter().zip(args.positionals_from(0)) {
        command[name] = value.as_str().into();
    }

    let answer = call.mgr_command(command).await?;
    match verb {
        "list" => list(call, &level, &answer),
        "status" => status(call, &answer),
        _ => Ok(()),
    }
}
