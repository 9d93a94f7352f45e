//! Each module of the crate imports only from lower layers, so there is no cycle between them, and
//! none uses `compat`. Unit tests are exempt.

use std::fs;
use std::path::{Path, PathBuf};

/// The crate's layers, from the bottom up.
const LAYERS: &[&[&str]] = &[
    &["subscription_spec"],
    &["storage", "data"],
    &["error"],
    &["lease", "log", "blocking"],
    &["table"],
    &["produce", "consume"],
    &["subscription"],
    &["retention"],
    &["queue"],
    &["lib", "compat", "fixtures", "fuzz", "simulation"],
];

/// The parts of `subscription`, from the bottom up.
const SUBSCRIPTION: &[&[&str]] = &[
    &["SubscriptionOptions", "SubscriptionType"],
    &["cursor", "slot"],
    &["state", "messages"],
    &["delivery", "directory", "backlog"],
    &["ownership", "binding"],
    &["dead_letters"],
    &["consumer", "manage", "marks", "stats"],
];

/// Names of `compat` that can be reached without importing it.
const RELEASED: [&str; 7] = [
    "QueueError",
    "StorageError",
    "SubscriptionError",
    "LeaseError",
    "set_wording",
    ".obstacle()",
    "preflight_for",
];

fn layer(module: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&module))
}

fn files(path: PathBuf) -> Vec<PathBuf> {
    match path.is_dir() {
        true => fs::read_dir(path)
            .unwrap()
            .flat_map(|entry| files(entry.unwrap().path()))
            .collect(),
        false => vec![path],
    }
}

/// The lines of code, without the re-exports of `compat`. `storage` is a public module, so it
/// passes on what was released under its path.
fn code(source: &str) -> impl Iterator<Item = &str> {
    let mut code = Vec::new();
    let mut is_in_re_export = false;
    for line in source.lines() {
        if is_in_re_export || line.starts_with("pub use crate::compat::") {
            is_in_re_export = !line.ends_with(';');
        } else if !line.trim_start().starts_with("//") {
            code.push(line);
        }
    }
    code.into_iter()
}

/// The names at the crate's root that a module uses, which is `depth` levels below it.
fn imports(source: &str, depth: usize) -> Vec<String> {
    let source = source
        .split("\nmod tests {")
        .next()
        .unwrap()
        .replace(&"super::".repeat(depth), "crate::");
    let name = |path: &str| {
        path.chars()
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect()
    };
    let code: String = code(&source).collect::<Vec<_>>().join(" ");
    let paths = code
        .split("crate::")
        .skip(1)
        .flat_map(|path| match path.strip_prefix('{') {
            Some(group) => group
                .split('}')
                .next()
                .unwrap()
                .split(',')
                .map(str::trim)
                .collect(),
            None => vec![path],
        });
    paths.filter(|path| !path.is_empty()).map(name).collect()
}

#[test]
fn imports_point_downwards() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut checked = 0;
    for file in files(root.clone()) {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let modules: Vec<_> = path
            .iter()
            .map(|name| name.to_str().unwrap())
            .filter(|name| *name != "mod")
            .collect();
        let own = layer(modules[0]).unwrap_or_else(|| panic!("{} is in no layer", modules[0]));
        if modules.contains(&"tests") || own == LAYERS.len() - 1 {
            continue;
        }
        let source = fs::read_to_string(&file).unwrap();
        let released = code(&source).find(|line| RELEASED.iter().any(|name| line.contains(name)));
        assert_eq!(released, None, "{file:?} uses a name of `compat`");
        for import in imports(&source, modules.len()) {
            // The simulation is compiled only for tests.
            let is_exempt = import == modules[0] || import == "simulation";
            assert!(
                is_exempt || layer(&import).is_some_and(|its| its < own),
                "{file:?} imports `crate::{import}`"
            );
            checked += 1;
        }
    }
    assert!(checked > 100, "only {checked} imports were found");
}

fn folder(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(path)
}

/// Each part of a folder, with each other name in that folder that it imports.
fn imports_within(path: &str) -> Vec<(String, String)> {
    let (root, own, mut all) = (
        folder(path),
        format!("crate::{}::", path.replace('/', "::")),
        Vec::new(),
    );
    for file in files(root.clone()) {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let modules: Vec<_> = path
            .iter()
            .map(|name| name.to_str().unwrap())
            .filter(|name| *name != "mod")
            .collect();
        if !modules.is_empty() && !modules.contains(&"tests") {
            let source = fs::read_to_string(&file)
                .unwrap()
                .replace(&own, &"super::".repeat(modules.len()));
            let names = imports(&source.replace("crate::", ""), modules.len()).into_iter();
            all.extend(
                names
                    .filter(|name| name != modules[0])
                    .map(|name| (modules[0].to_owned(), name)),
            );
        }
    }
    all
}

#[test]
fn the_files_of_a_folder_import_in_no_circle() {
    for (path, least) in [
        ("storage", 30),
        ("subscription/delivery", 5),
        ("subscription/ownership", 2),
        ("subscription/consumer", 5),
    ] {
        let mut left = imports_within(path);
        assert!(left.len() > least, "{left:?}");
        // An import of a file that imports nothing is part of no circle.
        while let Some(at) = left
            .iter()
            .position(|(_, to)| left.iter().all(|(from, _)| from != to))
        {
            left.swap_remove(at);
        }
        assert_eq!(left, []);
    }
}

#[test]
fn the_parts_of_a_subscription_import_one_way() {
    let layer = |part: &str| {
        let found = SUBSCRIPTION.iter().position(|layer| layer.contains(&part));
        found.unwrap_or_else(|| panic!("`{part}` is in no layer"))
    };
    let imports = imports_within("subscription");
    assert!(imports.len() > 50, "{imports:?}");
    for (from, to) in imports {
        assert!(layer(&to) < layer(&from), "`{from}` imports `{to}`");
    }
}

#[test]
fn what_is_delivered_next_is_decided_without_a_request() {
    for file in files(folder("subscription/delivery"))
        .into_iter()
        .filter(|file| !file.ends_with("tests.rs"))
    {
        let source = fs::read_to_string(&file).unwrap();
        let sends = |line: &&str| {
            ["async ", "spawn", "Lake", "Store", "Lease"]
                .iter()
                .any(|word| line.contains(word))
        };
        assert_eq!(code(&source).find(sends), None, "{file:?}");
    }
}
