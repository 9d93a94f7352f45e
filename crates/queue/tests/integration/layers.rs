//! Each module of the crate imports only from lower layers, so there is no cycle between them, and none uses
//! `compat`. Unit tests are exempt.

use std::fs;
use std::path::{Path, PathBuf};

/// From the bottom up.
const LAYERS: &[&[&str]] = &[
    &["random", "subscription_spec"],
    &["storage", "data"],
    &["error"],
    &["lease", "log", "blocking"],
    &["table"],
    &["produce", "consume"],
    &["subscription"],
    &["retention"],
    &["queue"],
    &["lib", "compat", "fuzz", "simulation"],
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
        true => fs::read_dir(path).unwrap().flat_map(|entry| files(entry.unwrap().path())).collect(),
        false => vec![path],
    }
}

/// `storage` is a public module, so it passes on what was released under its path.
fn code(source: &str) -> impl Iterator<Item = &str> {
    source
        .lines()
        .filter(|line| !line.trim_start().starts_with("//") && !line.starts_with("pub use crate::compat::"))
}

/// The names at the crate's root that a module uses, which is `depth` levels below it.
fn imports(source: &str, depth: usize) -> Vec<String> {
    let source = source.split("\nmod tests {").next().unwrap().replace(&"super::".repeat(depth), "crate::");
    let name = |path: &str| path.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    code(&source).flat_map(|line| line.split("crate::").skip(1)).map(name).collect()
}

#[test]
fn imports_point_downwards() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut checked = 0;
    for file in files(root.clone()) {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let modules: Vec<_> =
            path.iter().map(|name| name.to_str().unwrap()).filter(|name| *name != "mod").collect();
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

#[test]
fn the_files_of_storage_import_in_no_circle() {
    let storage = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/storage");
    let mut left = Vec::new();
    for file in files(storage.clone()) {
        let path = file.strip_prefix(&storage).unwrap().with_extension("");
        let modules: Vec<_> =
            path.iter().map(|name| name.to_str().unwrap()).filter(|name| *name != "mod").collect();
        if !modules.is_empty() && !modules.contains(&"tests") {
            let source = fs::read_to_string(&file).unwrap().replace("crate::storage::", "crate::");
            let others = imports(&source, modules.len()).into_iter().filter(|name| name != modules[0]);
            left.extend(others.map(|name| (modules[0].to_owned(), name)));
        }
    }
    assert!(left.len() > 30, "{left:?}");
    // An import of a file that imports nothing is part of no circle.
    while let Some(at) = left.iter().position(|(_, to)| left.iter().all(|(from, _)| from != to)) {
        left.swap_remove(at);
    }
    assert_eq!(left, []);
}
