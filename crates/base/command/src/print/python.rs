//! JSON as Python's `json.dumps` writes it: answers of stock's modules that are written in Python.

use serde_json::Value;

/// Writes items between brackets, on one line or each on its own.
fn list(out: &mut String, ends: [char; 2], indent: Option<usize>, items: Vec<String>) {
    let (begin, between, end) = match indent.filter(|_| !items.is_empty()) {
        Some(d) => {
            let newline = |depth: usize| format!("\n{}", " ".repeat(depth * 4));
            (newline(d + 1), format!(",{}", newline(d + 1)), newline(d))
        }
        None => (String::new(), ", ".to_owned(), String::new()),
    };

    out.push(ends[0]);
    out.push_str(&format!("{begin}{}{end}", items.join(&between)));
    out.push(ends[1]);
}

fn write(v: &Value, indent: Option<usize>) -> String {
    let mut out = String::new();
    let inner = indent.map(|d| d + 1);
    match v {
        Value::Array(a) => list(&mut out, ['[', ']'], indent, a.iter().map(|v| write(v, inner)).collect()),
        Value::Object(o) => {
            let item = |(k, v): (&String, &Value)| {
                let key = write(&Value::from(k.as_str()), None);
                format!("{key}: {}", write(v, inner))
            };
            list(&mut out, ['{', '}'], indent, o.iter().map(item).collect());
        }
        Value::String(_) => {
            for c in v.to_string().chars() {
                match c {
                    ' '..='~' => out.push(c),
                    c => {
                        c.encode_utf16(&mut [0; 2]).iter().for_each(|u| out.push_str(&format!("\\u{u:04x}")))
                    }
                }
            }
        }
        scalar => out.push_str(&scalar.to_string()),
    }

    out
}

/// `json.dumps(v)`.
pub fn python(v: &Value) -> String {
    write(v, None)
}

/// `json.dumps(v, indent=4, sort_keys=True)`.
pub fn python_indented(v: &Value) -> String {
    let mut v = v.clone();
    v.sort_all_objects();
    write(&v, Some(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn texts_are_pythons() {
        let v = json!({"b": [1, 2.5, 1.0], "a": {}, "t": "Bär \u{1f600}\u{7f}\n/", "n": null});
        let line = r#"{"b": [1, 2.5, 1.0], "a": {}, "t": "B\u00e4r \ud83d\ude00\u007f\n/", "n": null}"#;
        assert_eq!(python(&v), line);
        let lines = "{\n    \"a\": [],\n    \"b\": [\n        1\n    ]\n}";
        assert_eq!(python_indented(&json!({"b": [1], "a": []})), lines);
    }
}
