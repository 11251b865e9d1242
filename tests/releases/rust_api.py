"""Lists the public items of the crates `rados` and `rbd`, as macro calls that `rbd/tests/releases.rs` compiles.

It reads source in rustfmt's layout: items begin in the first column, and their members in the fifth.
"""

import re
from collections.abc import Iterator

ITEM = re.compile(r"^pub (?:const (?=fn )|async )*(fn|const|static|type|struct|enum|trait) (\w+)", re.MULTILINE)
METHOD = re.compile(r"^    (pub )?(?:const |async )*fn (\w+)(<.*?>)?\((\n[\s\S]*?^    \)|.*)", re.MULTILINE)
# A type for each generic type, and for each trait.
TYPE_ARGUMENTS = {"Pool": "<Local>", "Resident": "<()>", "Slot": "<()>"}
IMPLEMENTORS = {"Rados": "Local", "Host": "Local", "Rbd": "rados::Op", "GoOn": "()"}
# Type parameters that no argument determines.
TURBOFISH = {"<T: Decode>": "::<u8>", "<R: Rados>": "::<Local>"}
RESULTS = {
    "F": "async { Ok::<(), rados::Errno>(()) }",
    "Option<T>": "Some(())",
    "Result<(), Errno>": "Ok(())",
    "Result<SnapId, Errno>": "any()",
}


def split(text: str) -> list[str]:
    """Splits a list at the commas outside of brackets. It ends at a bracket that it did not open."""
    parts, depth = [""], 0
    for token in re.findall(r"->|.", " ".join(text.split())):
        depth += (token in "<([") - (token in ">)]")
        if depth < 0:
            break
        if token == "," and depth == 0:
            parts.append("")
        else:
            parts[-1] += token
    return [part.strip() for part in parts if part.strip()]


def argument(parameter: str) -> str:
    """An expression for a parameter. The compiler infers the type of `any()`, unless the parameter is generic."""
    kind = parameter.partition(": ")[2]
    kind = re.sub(r" \+ (Send|'static)", "", "impl FnOnce(T) -> F" if kind == "W" else kind)
    if closure := re.fullmatch(r"impl Fn\w*\((.*?)\)(?: -> (.*))?", kind):
        result = "any()" if closure[2] == "String" else RESULTS.get(closure[2], "()")
        return f"|{', '.join('_' for _ in split(closure[1]))}| {result}"
    generic = {"impl Into<Bytes>": '""', "&mut impl Read": "&mut std::io::empty()", "S": "()"}
    return "async {}" if kind.startswith("impl Future") else generic.get(kind, "any()")


def blocks(head: str, text: str) -> list[str]:
    return re.findall(rf"^{head} \{{\n(.*?)^\}}", text, re.M | re.S)


def calls(owner: str, body: str, is_trait: bool) -> Iterator[str]:
    for public, name, generics, parameters in METHOD.findall(body):
        if public or is_trait:
            arguments = ", ".join(map(argument, split(parameters)))
            yield f"expr!(<{owner}>::{name}{TURBOFISH.get(generics, '')}({arguments}));"


def members(path: str, name: str, home: str, crate: dict[str, str]) -> Iterator[str]:
    """The members of the item `name` of the file `home`, which users know as `path`."""
    owner = path + TYPE_ARGUMENTS.get(name, "")
    for body in blocks(rf"pub struct {name}\b[^\n;]*", crate[home]):
        yield from (f"field!({owner}, {field});" for field in re.findall(r"^    pub (\w+):", body, re.MULTILINE))
    for body in blocks(rf"pub enum {name}\b[^\n]*", crate[home]):
        yield from (f"item!({path}::{variant});" for variant in re.findall(r"^    ([A-Z]\w*)", body, re.MULTILINE))
    for body in blocks(rf"pub trait {name}\b[^\n]*", crate[home]):
        yield from calls(f"{IMPLEMENTORS[name]} as {path}", body, is_trait=True)
    for file, text in crate.items():
        if file == home or not re.search(rf"^[\w() ]*(struct|enum) {name}\b", text, re.MULTILINE):
            for body in blocks(rf"impl(?:<[^\n]*?>)? {name}(?:<\w+>)?", text):
                yield from calls(owner, body, is_trait=False)
                yield from (f"expr!(<{owner}>::{c});" for c in re.findall(r"^    pub const (\w+):", body, re.M))


class Api:
    """Follows `pub mod` and `pub use` through the crates."""

    def __init__(self, sources: dict[str, dict[str, str]]) -> None:
        self.sources = {name.replace("-", "_"): files for name, files in sources.items()}
        self.seen: set[tuple[str, str, str]] = set()

    def child(self, crate: str, file: str, name: str) -> str | None:
        """The file of the module that `file` knows as `name`: one of its own, or else one of the crate's."""
        folder = file.removesuffix("lib.rs").removesuffix("/mod.rs").removesuffix(".rs")
        places = [f"{below}{name}{end}" for below in (f"{folder}/", "") for end in (".rs", "/mod.rs")]
        return next((place for place in places if place in self.sources[crate]), None)

    def exports(self, crate: str, file: str) -> Iterator[tuple[str, str, str]]:
        """Each public name of a module, with the crate and the file that it comes from."""
        text = self.sources[crate][file]
        yield from ((name, crate, file) for _, name in ITEM.findall(text))
        yield from ((name, crate, file) for name in re.findall(r"^pub mod (\w+);", text, re.MULTILINE))
        for origin, names in re.findall(r"^pub use (?:crate::)?(\w+)::\{?([\w,\s]+)\}?;", text, re.MULTILINE):
            local = self.child(crate, file, origin)
            inner = self.exports(crate, local) if local else self.exports(origin, "lib.rs")
            homes = {name: home for name, *home in inner} if local or origin.endswith("_core") else {}
            yield from ((name, *homes.get(name, (crate, file))) for name in split(names))

    def module(self, path: str, crate: str, file: str) -> Iterator[str]:
        for name, home_crate, home in self.exports(crate, file):
            files = self.sources[home_crate]
            if f"pub mod {name};" in files[home]:
                yield from self.module(f"{path}::{name}", home_crate, self.child(home_crate, home, name))
            else:
                yield f"item!({path}::{name});"
                if (name, home_crate, home) not in self.seen:
                    self.seen.add((name, home_crate, home))
                    yield from members(f"{path}::{name}", name, home, files)


def record(sources: dict[str, dict[str, str]]) -> list[str]:
    api = Api(sources)
    # `LocalImage` is an alias, so its methods are those of another name.
    local_image = members("rbd::LocalImage", "Image", "state.rs", sources["rbd-core"])
    return [*api.module("rados", "rados", "lib.rs"), *api.module("rbd", "rbd", "lib.rs"), *local_image]
