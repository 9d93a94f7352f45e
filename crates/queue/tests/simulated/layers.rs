//! Each module of the crate imports only from lower layers, so there is no cycle between them.
//! Unit tests are exempt.

use std::fs;
use std::path::{Path, PathBuf};

/// The crate's layers, from the bottom up.
const LAYERS: &[&[&str]] = &[
    &["subscription_spec"],
    &["blocking", "duration"],
    &["storage", "data"],
    &["error"],
    &["lease", "log"],
    &["table"],
    &["produce", "consume"],
    &["subscription"],
    &["retention", "backup"],
    &["queue"],
    &["lib", "fixtures", "fuzz", "simulation"],
];

/// The parts of `subscription`, from the bottom up.
const SUBSCRIPTION: &[&[&str]] = &[
    &["SubscriptionOptions", "SubscriptionType"],
    &["cursor", "slot", "known_commit"],
    &["state", "messages"],
    &["delivery", "directory", "backlog", "log_fit"],
    &["ownership", "binding"],
    &["dead_letters"],
    &["consumer", "manage", "marks", "stats"],
    &["export"],
];

fn layer(module: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&module))
}

/// All files at or below `path`.
fn files(path: PathBuf) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path];
    }
    fs::read_dir(path)
        .unwrap()
        .flat_map(|entry| files(entry.unwrap().path()))
        .collect()
}

/// The path of the module in `file`, counted from the folder `root`.
fn module_path<'a>(root: &Path, file: &'a Path) -> Vec<&'a str> {
    let relative = file.strip_prefix(root).unwrap();
    relative
        .iter()
        .map(|name| name.to_str().unwrap().trim_end_matches(".rs"))
        .filter(|name| *name != "mod")
        .collect()
}

/// The lines of code, without those that are comments.
fn code(source: &str) -> impl Iterator<Item = &str> {
    source
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
}

/// The names at the crate's root that a module uses. The module is `depth` levels below the root.
fn imports(source: &str, depth: usize) -> Vec<String> {
    let without_tests = source.split("\nmod tests {").next().unwrap();
    let source = without_tests.replace(&"super::".repeat(depth), "crate::");
    let code = code(&source).collect::<Vec<_>>().join(" ");

    let mut paths = Vec::new();
    for rest in code.split("crate::").skip(1) {
        if let Some(group) = rest.strip_prefix('{') {
            let members = group.split('}').next().unwrap();
            paths.extend(members.split(',').map(str::trim));
        } else {
            paths.push(rest);
        }
    }
    paths.retain(|path| !path.is_empty());
    paths.into_iter().map(first_name).collect()
}

/// The identifier with which `path` begins.
fn first_name(path: &str) -> String {
    path.chars()
        .take_while(|c| c.is_alphanumeric() || *c == '_')
        .collect()
}

#[test]
fn imports_point_downwards() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut checked = 0;
    for file in files(root.clone()) {
        let modules = module_path(&root, &file);
        let own = layer(modules[0]).unwrap_or_else(|| panic!("{} is in no layer", modules[0]));
        if modules.contains(&"tests") || own == LAYERS.len() - 1 {
            continue;
        }
        let source = fs::read_to_string(&file).unwrap();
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

/// A file or subfolder, and another name of the same folder that it imports.
#[derive(Debug, PartialEq)]
struct Import {
    from: String,
    to: String,
}

/// The imports among the parts of a folder. The folder's own `mod.rs` is left out.
fn imports_within(path: &str) -> Vec<Import> {
    let root = folder(path);
    let absolute = format!("crate::{}::", path.replace('/', "::"));
    let mut all = Vec::new();
    for file in files(root.clone()) {
        let modules = module_path(&root, &file);
        if modules.is_empty() || modules.contains(&"tests") {
            continue;
        }
        // Make the paths into the folder relative, and hide all other absolute paths. Then
        // `imports` takes the folder for the crate's root.
        let relative = "super::".repeat(modules.len());
        let source = fs::read_to_string(&file).unwrap();
        let source = source.replace(&absolute, &relative).replace("crate::", "");
        for to in imports(&source, modules.len()) {
            if to != modules[0] {
                all.push(Import {
                    from: modules[0].to_owned(),
                    to,
                });
            }
        }
    }
    all
}

#[test]
fn the_files_of_a_folder_import_in_no_circle() {
    // Each folder has more imports than its number, unless the search for them is broken.
    for (path, least) in [
        ("storage", 30),
        ("storage/answers", 2),
        ("storage/checks", 2),
        ("storage/client", 2),
        ("storage/config", 0),
        ("storage/connection", 0),
        ("storage/credentials", 0),
        ("storage/flow", 0),
        ("storage/retry", 2),
        ("lease", 5),
        ("table", 30),
        ("subscription/delivery", 5),
        ("subscription/ownership", 2),
        ("subscription/consumer", 5),
    ] {
        let mut left = imports_within(path);
        assert!(left.len() > least, "{path}: {left:?}");

        // An import of a file that imports nothing is part of no circle.
        while let Some(at) = left
            .iter()
            .position(|import| left.iter().all(|other| other.from != import.to))
        {
            left.swap_remove(at);
        }

        assert_eq!(left, [], "{path}");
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
    for Import { from, to } in imports {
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
