//! Signatures: the words and parameters of a command.
//!
//! A declaration is one line, as in stock's sources: `config get name=var,type=CephString`. Clients read
//! JSON, where a word is a string and a parameter an object of its fields.

use serde_json::{Map, Value};

/// The words before the first parameter, which name the command: `config get`.
pub fn prefix(declaration: &str) -> &str {
    let Some(equals) = declaration.find('=') else { return declaration };
    declaration[..equals].rfind(' ').map_or("", |end| &declaration[..end])
}

/// The signature as clients read it.
pub fn json(declaration: &str) -> Value {
    let part = |w: &str| {
        if !w.contains('=') {
            return Value::from(w);
        }
        let fields = w.split(',').filter_map(|f| f.split_once('='));
        Value::Object(fields.map(|(k, v)| (k.to_owned(), Value::from(v))).collect())
    };
    declaration.split(' ').filter(|w| !w.is_empty()).map(part).collect()
}

/// All descriptions in one object, under the names `cmd000`, `cmd001` and so on.
pub fn numbered(descriptions: impl IntoIterator<Item = Value>) -> Map<String, Value> {
    descriptions.into_iter().enumerate().map(|(n, d)| (format!("cmd{n:03}"), d)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declaration_is_words_and_parameters() {
        let one = "config set name=var,type=CephString name=val,type=CephString,n=N";
        assert_eq!((prefix(one), prefix("status"), prefix("a=b")), ("config set", "status", ""));
        let expected = r#"["config","set",{"name":"var","type":"CephString"},{"name":"val","type":"CephString","n":"N"}]"#;
        assert_eq!(json(one).to_string(), expected);
    }
}
