//! The borders between the folders of `src/`, as ARCHITECTURE.md describes them.

use std::fs;
use std::path::Path;

/// The imports of all files in a folder, without those of tests.
fn imports(path: &Path) -> Vec<String> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| imports(&entry.unwrap().path())).collect();
    }
    let is_test = path.iter().any(|name| name == "tests" || name == "tests.rs");
    let source = if is_test { String::new() } else { fs::read_to_string(path).unwrap() };
    source.split("\nuse ").skip(1).map(|rest| rest.split(';').next().unwrap().to_owned()).collect()
}

#[test]
fn the_harness_reaches_tables_and_brokers_only_through_a_transport() {
    let clients = "delta rdkafka Cluster Lake Producer Consumer Subscription s3mq_server";
    for (folder, above) in [
        ("measure", "cli bench launch roles transport output analysis model s3mq_queue"),
        ("model", "cli bench launch roles transport output analysis"),
        ("analysis", "cli bench launch roles transport output"),
        ("output", "cli bench launch roles transport"),
        ("roles", "cli bench launch s3mq_queue"),
        ("launch", "cli bench"),
        ("bench", "cli s3mq_queue"),
    ] {
        let imports = imports(&Path::new("src").join(folder));
        assert!(imports.len() > 10, "{folder}");
        for import in imports {
            let mut names = import.split(|c: char| !c.is_alphanumeric() && c != '_');
            assert!(
                !names.any(|name| clients.split(' ').chain(above.split(' ')).any(|no| no == name)),
                "{folder}: {import}"
            );
        }
    }
}

#[test]
fn only_cli_imports_compat() {
    for folder in fs::read_dir("src").unwrap().map(|entry| entry.unwrap().path()) {
        if !["cli", "compat"].iter().any(|name| folder.ends_with(name)) {
            let import = imports(&folder).into_iter().find(|import| import.contains("compat"));
            assert_eq!(import, None, "{}", folder.display());
        }
    }
}
