//! An OVF's elements, without the prefixes of their namespaces. Tools choose those freely, and often wrongly.

pub use libvirt_core::xml::Element;

fn local(name: &str) -> String {
    name.rsplit(':').next().unwrap_or(name).to_owned()
}

fn normalize(element: &mut Element) {
    element.name = local(&element.name);
    element.attributes.retain(|(name, _)| !name.starts_with("xmlns"));
    for (name, _) in &mut element.attributes {
        *name = local(name);
    }

    // Version 0.9 writes <Section xsi:type="ovf:DiskSection_Type"> for <DiskSection>.
    if let ("Section" | "Content", Some(kind)) = (element.name.as_str(), element.attribute("type")) {
        element.name = local(kind.trim_end_matches("_Type"));
    }
    element.children.iter_mut().for_each(normalize);
}

/// A document type is refused, so no entity can name another file.
pub fn parse(text: &str) -> Result<Element, String> {
    let mut root = Element::parse(text).map_err(|error| format!("it cannot be read as {error}"))?;
    normalize(&mut root);
    Ok(root)
}

pub fn all<'e>(parent: &'e Element, name: &'static str) -> impl Iterator<Item = &'e Element> {
    parent.children.iter().filter(move |child| child.name == name)
}

/// The bytes of a unit, which is written as `byte * 2^20`, or in older files as `MegaBytes`.
pub fn unit_bytes(unit: &str) -> Result<u64, String> {
    let compact = unit.replace(char::is_whitespace, "").to_lowercase();
    let power = || {
        let factor = compact.strip_prefix("byte*")?;
        let (base, exponent) = factor.split_once('^').unwrap_or((factor, "1"));
        base.parse::<u64>().ok()?.checked_pow(exponent.parse().ok()?)
    };

    match compact.as_str() {
        "byte" | "bytes" => Ok(1),
        "kilobytes" | "kb" => Ok(1 << 10),
        "megabytes" | "mb" => Ok(1 << 20),
        "gigabytes" | "gb" => Ok(1 << 30),
        _ => power().ok_or_else(|| format!("`{unit:.40}` is no unit of bytes")),
    }
}
