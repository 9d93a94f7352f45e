//! The borders between the folders of `src/`, as ARCHITECTURE.md describes them.

use std::fs;
use std::path::{Path, PathBuf};

/// The imports of all files in a folder, without those of tests.
fn imports(path: &Path) -> Vec<String> {
    if path.is_dir() {
        return fs::read_dir(path)
            .unwrap()
            .flat_map(|entry| imports(&entry.unwrap().path()))
            .collect();
    }
    let is_test = path
        .iter()
        .any(|name| name == "tests" || name == "simulation" || name == "tests.rs");
    let source = if is_test {
        String::new()
    } else {
        fs::read_to_string(path).unwrap()
    };
    source
        .split("\nuse ")
        .skip(1)
        .map(|rest| rest.split(';').next().unwrap().to_owned())
        .collect()
}

#[test]
fn the_harness_reaches_tables_and_brokers_only_through_a_transport() {
    let clients = "delta rdkafka Cluster PacedProducer QueueProducer QueueConsumer QueueSubscription OpenSubscription s3mq_server";

    for (folder, layers_above) in [
        (
            "measure",
            "cli bench launch roles transport output analysis cost model s3mq_queue",
        ),
        ("model", "cli bench launch roles transport output analysis"),
        ("cost", "cli bench launch roles transport output analysis"),
        ("analysis", "cli bench launch roles transport output"),
        ("output", "cli bench launch roles transport"),
        ("roles", "cli bench launch s3mq_queue"),
        ("launch", "cli bench"),
        ("bench", "cli s3mq_queue"),
    ] {
        let forbidden: Vec<_> = clients.split(' ').chain(layers_above.split(' ')).collect();
        let imports = imports(&Path::new("src").join(folder));
        assert!(imports.len() > 10, "{folder}");

        for import in imports {
            let mut names = import.split(|c: char| !c.is_alphanumeric() && c != '_');
            assert!(
                !names.any(|name| forbidden.contains(&name)),
                "{folder}: {import}"
            );
        }
    }
}

#[test]
fn only_cli_imports_compat() {
    for folder in fs::read_dir("src")
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        if !["cli", "compat"].iter().any(|name| folder.ends_with(name)) {
            let import = imports(&folder)
                .into_iter()
                .find(|import| import.contains("compat"));
            assert_eq!(import, None, "{}", folder.display());
        }
    }
}

/// Each Rust file below `path` with its code, without the lines that are comments.
fn sources(path: PathBuf) -> Vec<(PathBuf, String)> {
    if path.is_dir() {
        return fs::read_dir(path)
            .unwrap()
            .flat_map(|entry| sources(entry.unwrap().path()))
            .collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return Vec::new();
    }
    let source = fs::read_to_string(&path).unwrap();
    vec![(
        path,
        source
            .split_inclusive('\n')
            .filter(|line| !line.trim_start().starts_with("//"))
            .collect(),
    )]
}

fn is_of_a_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The types and functions that the queue's `compat` defines.
fn released_names() -> Vec<String> {
    let code: String = sources("crates/queue/src/compat".into())
        .into_iter()
        .map(|(_, code)| code)
        .collect();
    let starts = [
        "pub struct ",
        "pub enum ",
        "pub type ",
        "pub trait ",
        "pub fn ",
        "pub async fn ",
    ];
    let items = code
        .lines()
        .filter_map(|line| starts.iter().find_map(|start| line.strip_prefix(start)));
    items
        .map(|item| item.chars().take_while(|c| is_of_a_name(*c)).collect())
        .collect()
}

/// The first place where `code` reaches one of these names, or could do so unseen.
fn use_of_released<'a>(code: &'a str, names: &[String]) -> Option<&'a str> {
    // Methods that `compat` adds to other types, and that take or return its own.
    let methods = "Store::connect Lease::acquire admin().probe( .create_bucket( .is_drained( .ack_cumulative( \
                   .acknowledged_until( .into_released( .subscribed( handle.flush( start.resolve( of_checked( .checkpoint_by(";
    let roots = ["s3mq_queue", "queue::", "storage::"];
    let mut paths = roots
        .into_iter()
        .flat_map(|root| code.match_indices(root))
        .map(|(at, _)| {
            let mut depth = 0;
            let end = code[at..].find(|c| {
                depth += i32::from(c == '{') - i32::from(c == '}');
                depth <= 0 && !is_of_a_name(c) && !":*".contains(c)
            });
            code[at..].split_at(end.unwrap_or(0))
        });
    let found = paths.find(|(path, rest)| {
        let renames = |module| {
            path.contains(&format!("{module} as "))
                || path.ends_with(module) && rest.starts_with(" as ")
        };
        let is_released = |word: &str| word == "low_level" || names.iter().any(|name| name == word);
        path.contains('*') && !path.contains("::fuzz::")
            || ["queue", "storage", "self"].into_iter().any(renames)
            // A method of `Queue` may have the name of a released function.
            || !path.contains("::Queue::") && path.split(|c| !is_of_a_name(c)).any(is_released)
    });
    found
        .map(|(path, _)| path)
        .or_else(|| methods.split(' ').find(|method| code.contains(method)))
}

#[test]
fn only_compat_uses_the_compat_of_the_queue() {
    let names = released_names();
    let files = sources("src".into());
    assert!(files.len() > 100, "only {} files were found", files.len());

    let others = files
        .iter()
        .filter(|(path, _)| !path.starts_with("src/compat"));
    let uses: Vec<_> = others
        .filter_map(|(path, code)| Some((path, use_of_released(code, &names)?)))
        .collect();

    assert!(
        uses.is_empty(),
        "use `Queue` or `s3mq_queue::command` instead: {uses:#?}"
    );
}

#[test]
fn the_compat_of_the_queue_is_found_under_any_path() {
    let names = released_names();
    for code in [
        "use s3mq_queue::{\n    Queue, rows::{Stats}, Lake as Place,\n};",
        "use s3mq_queue::low_level;",
        "use s3mq_queue::*;",
        "use s3mq_queue as q;",
        "use s3mq_queue::storage::{self as s};",
        "use crate::{exit, queue::Receiver};",
        "fn f() -> storage::StorageError {}",
        "s3mq_queue::maintain(a, b);",
        "Store::connect(config);",
    ] {
        assert!(use_of_released(code, &names).is_some(), "{code}");
    }
    assert_eq!(
        use_of_released(
            "use s3mq_queue::{Queue, QueueProducer};\nuse mpsc::Receiver;",
            &names
        ),
        None
    );
}
