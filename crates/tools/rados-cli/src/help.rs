//! The usage of `rados`.

/// Commands and options: a heading alone, or words and what they do.
const LINES: &[(&str, &str)] = &[
    ("pools", ""),
    ("lspools", "names of all pools"),
    ("df", "objects, space and requests of each pool (or of -p POOL)"),
    ("ls [-o FILE]", "objects of a pool, or of one PG (--pgid)"),
    ("cppool FROM TO", "copy all objects, without their snapshots"),
    ("purge POOL --yes-i-really-really-mean-it", "remove all objects"),
    ("export [FILE]", "write all objects to a file, or to stdout"),
    ("import [--dry-run] [--no-overwrite] [--in-place] FILE|-", "read them back"),
    ("mksnap NAME, rmsnap NAME, lssnap", "snapshots of a pool"),
    ("objects", ""),
    ("get OBJECT FILE|-", "read it"),
    ("put OBJECT FILE|- [--offset N] [--in-place]", "write it; with --in-place without a staged copy"),
    ("append OBJECT FILE|- [--in-place]", "write behind its end"),
    ("create OBJECT", "make an empty one; an error when it exists"),
    ("truncate OBJECT SIZE", "change its size"),
    ("touch OBJECT [SECONDS]", "change its modification time"),
    ("rm OBJECT... [--force-full]", "remove; also when the cluster is full"),
    ("cp OBJECT [TARGET]", "copy, with --target-pool, --target-locator, --target-nspace"),
    ("stat OBJECT, stat2 OBJECT", "size and modification time"),
    ("mapext OBJECT", "where it has bytes"),
    ("set-alloc-hint OBJECT SIZE WRITE-SIZE", "how large it and its writes will be"),
    ("listsnaps OBJECT", "its states in snapshots"),
    ("rollback OBJECT SNAPSHOT", "make it as it was"),
    ("attributes and omap", ""),
    ("listxattr OBJECT", "names of its attributes"),
    ("getxattr OBJECT NAME, rmxattr OBJECT NAME", ""),
    ("setxattr OBJECT NAME [VALUE]", "without a value: stdin"),
    ("listomapkeys OBJECT, listomapvals OBJECT", ""),
    ("getomapval OBJECT KEY [FILE]", ""),
    ("setomapval OBJECT KEY [VALUE]", "or --input-file, or stdin"),
    ("rmomapkey OBJECT KEY, clearomap OBJECT...", ""),
    ("getomapheader OBJECT [FILE]", ""),
    ("setomapheader OBJECT VALUE", ""),
    ("locks and watches", ""),
    ("lock list OBJECT", ""),
    ("lock info OBJECT LOCK", ""),
    ("lock get OBJECT LOCK", "--lock-cookie, --lock-tag, --lock-description, --lock-duration, --lock-type"),
    ("lock break OBJECT LOCK HOLDER", "--lock-cookie"),
    ("watch OBJECT, listwatchers OBJECT", ""),
    ("notify OBJECT MESSAGE", ""),
    ("measurements", ""),
    ("bench SECONDS write|seq|rand", "-t, -b, -O, --max-objects, --run-name, --no-cleanup, --no-hints"),
    ("", "--no-verify, --reuse-bench, --show-time, --write-object, --write-omap, --write-xattr"),
    ("cleanup [--run-name NAME] [--prefix P]", "remove what `bench write --no-cleanup` left"),
    ("damage that scrubs found", ""),
    ("list-inconsistent-pg POOL", ""),
    ("list-inconsistent-obj PG, list-inconsistent-snapset PG", ""),
    ("options", ""),
    ("-p, --pool POOL", "the pool; --create makes it first"),
    ("-N, --namespace NAME", "namespace of the objects; --all for all (ls, cleanup)"),
    ("-s, --snap NAME; -S, --snapid ID", "read from a snapshot"),
    ("--object-locator KEY", "the key that places the object"),
    ("--pgid PG", "one PG (ls)"),
    ("--obj-name-file FILE, --omap-key-file FILE", "take a name or key from a file"),
    ("-f, --format plain|json|json-pretty", ""),
    ("-b SIZE", "bytes of one request (4M)"),
    ("-t N", "requests at once (16)"),
    ("-c FILE, --cluster NAME, --id ID, -n TYPE.ID", "configuration and user"),
    ("-m ADDRESSES, -k FILE, --OPTION VALUE", "monitors, keyring, any option of ceph.conf"),
    ("-v, --version", ""),
];

pub fn text() -> String {
    let mut out = String::from("usage: rados [options] [commands]\n");
    for (words, about) in LINES {
        let is_heading = about.is_empty() && words.chars().all(|c| c.is_ascii_lowercase() || c == ' ');
        let line = if is_heading { format!("\n{words}:") } else { format!("  {words:<44} {about}") };
        out.push_str(line.trim_end());
        out.push('\n');
    }

    out
}
