//! One binding for a statement: `let (a, b) = (x, y);` is refused, unless it is a swap.
//!
//! A swap is a statement whose later values read a name that it binds earlier. Two statements would not do
//! the same.

/// Splits the inside of the brackets that `text` begins with at its own commas. Also returns the rest.
fn split_tuple(text: &str) -> Option<(Vec<&str>, &str)> {
    let mut elements = Vec::new();
    let mut start = 1;
    let mut depth = 0;
    let mut chars = text.char_indices();

    while let Some((at, c)) = chars.next() {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 1 => {
                elements.push(&text[start..at]);
                start = at + 1;
            }
            '"' => skip_string(&mut chars)?,
            '\'' if text[at + 1..].chars().nth(1) == Some('\'') => {
                chars.nth(1);
            }
            _ => {}
        }

        if depth == 0 {
            elements.push(&text[start..at]);
            elements.retain(|element| !element.trim().is_empty());
            return Some((elements, &text[at + 1..]));
        }
    }

    None
}

fn skip_string(chars: &mut std::str::CharIndices<'_>) -> Option<()> {
    loop {
        match chars.next()?.1 {
            '"' => return Some(()),
            '\\' => chars.next().map(drop)?,
            _ => {}
        }
    }
}

/// The names in some code, without those of fields and methods.
fn variables(code: &str) -> impl Iterator<Item = &str> {
    let paths =
        code.split("..").flat_map(|part| part.split(|c: char| !c.is_alphanumeric() && !"_.".contains(c)));
    let names = paths.filter_map(|path| path.split('.').next());
    names.filter(|name| name.starts_with(char::is_lowercase) && *name != "mut")
}

fn is_swap(patterns: &[&str], values: &[&str]) -> bool {
    let is_read_later = |at: usize, name: &str| {
        values.iter().skip(at + 1).any(|value| variables(value).any(|read| read == name))
    };
    patterns.iter().enumerate().any(|(at, pattern)| variables(pattern).any(|name| is_read_later(at, name)))
}

/// The patterns and the values of a statement `(a, b) = (x, y);`, which may name its types.
fn tuple_binding(statement: &str) -> Option<(Vec<&str>, Vec<&str>)> {
    let (patterns, mut rest) = split_tuple(statement)?;
    if let Some(types) = rest.strip_prefix(": ").filter(|types| types.starts_with('(')) {
        rest = split_tuple(types)?.1;
    }

    let value = rest.strip_prefix(" =")?.trim_start();
    let (values, rest) = split_tuple(Some(value).filter(|value| value.starts_with('('))?)?;
    (values.len() > 1 && rest.starts_with(';')).then_some((patterns, values))
}

/// The numbers of the lines where such statements begin.
pub fn tuple_bindings(source: &str) -> Vec<usize> {
    let mut found = Vec::new();
    let mut offset = 0;

    for (index, line) in source.split_inclusive('\n').enumerate() {
        if line.trim_start().starts_with("let (") {
            let statement = &source[offset..].trim_start()["let ".len()..];
            if tuple_binding(statement).is_some_and(|(patterns, values)| !is_swap(&patterns, &values)) {
                found.push(index + 1);
            }
        }
        offset += line.len();
    }

    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn independent_bindings_are_refused() {
        for statement in [
            "let (a, b) = (x, y);",
            "let (mut a, b): (u8, u8) =\n    (f(1, 2), x.a);",
            "let (a, b) = (\n    \"), \\\"\",\n    ')',\n);",
            "let (a, b) = (b, 1);",
        ] {
            assert_eq!(tuple_bindings(&format!("f();\n    {statement}\n")), [2], "{statement}");
        }
    }

    #[test]
    fn swaps_and_real_tuples_pass() {
        for statement in [
            "let (a, b) = (b, a);",
            "let (start, end) = (start.max(1), start + 2);",
            "let (a, b) = pair();",
            "let (a, b) = (x, y).min(z);",
            "let (Some(a), Some(b)) = (x, y) else { return };",
        ] {
            assert_eq!(tuple_bindings(statement), [0; 0], "{statement}");
        }
    }
}
