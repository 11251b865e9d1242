//! Matches a flavor's `aggregate_instance_extra_specs:KEY` with an aggregate's metadata, as Nova's
//! `AggregateInstanceExtraSpecsFilter` does.

/// True if the metadata's value, or any item of it as a list with commas, meets the flavor's requirement.
pub fn matches(value: &str, requirement: &str) -> bool {
    // Nova compares only the items. Releases up to 0.4 compared only the whole, and flavors may rely on that.
    value == requirement || value.split(',').any(|item| item_matches(item.trim(), requirement))
}

fn item_matches(item: &str, requirement: &str) -> bool {
    let words: Vec<&str> = requirement.split_whitespace().collect();
    let [operator, operands @ ..] = &words[..] else { return item == requirement };
    let Some(&operand) = operands.first() else { return item == requirement };

    let numbers = item.parse::<f64>().ok().zip(operand.parse::<f64>().ok());
    let order = numbers.and_then(|(has, wanted)| has.partial_cmp(&wanted));
    match *operator {
        // In Nova, `=` means at least.
        "=" | ">=" => order.is_some_and(|order| order.is_ge()),
        "<=" => order.is_some_and(|order| order.is_le()),
        "==" => order.is_some_and(|order| order.is_eq()),
        "!=" => order.is_some_and(|order| order.is_ne()),
        "s==" => item == operand,
        "s!=" => item != operand,
        "s<" => item < operand,
        "s<=" => item <= operand,
        "s>" => item > operand,
        "s>=" => item >= operand,
        "<in>" => item.contains(operand),
        "<all-in>" => operands.iter().all(|part| item.contains(part)),
        "<or>" => operands.iter().step_by(2).any(|choice| *choice == item),
        _ => item == requirement,
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn each_operator_takes_some_values_and_not_others() {
        for (requirement, good, bad) in [
            ("fast disk", "slow, fast disk", "fast"),
            ("= 10", "25", "9"),
            (">= 10", "10.0", "many"),
            ("<= 10", "9", "25"),
            ("== 10", "10.0", "11"),
            ("!= 10", "11", "ten"),
            ("s== 10", "10", "10.0"),
            ("s!= a", "b", "a"),
            ("s< 9", "10", "9"),
            ("s<= b", "b", "c"),
            ("s> b", "c", "b"),
            ("s>= b", "b", "a"),
            ("<in> nvm", "ssd,nvme", "ssd"),
            ("<all-in> aes avx", "avx aes", "aes"),
            ("<or> a <or> b", "b", "<or>"),
        ] {
            assert!(matches(good, requirement), "{good} meets {requirement}");
            assert!(!matches(bad, requirement), "{bad} does not meet {requirement}");
        }
    }
}
