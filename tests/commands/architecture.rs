//! The borders between the folders of `src/`, as ARCHITECTURE.md describes them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

/// What each folder may import: the folders after its colon, and all that those may import. A row
/// names only rows above it, so there can be no cycle.
const LAYERS: [&str; 19] = [
    "base:",
    "spec: base",
    "results: spec",
    "console: results",
    // The wing that measures.
    "transport/profile: spec",
    "transport: console transport/profile",
    "tools: transport",
    "run/roles: transport",
    "run/launch: run/roles",
    // The wing that reports.
    "cost: results",
    "judge: cost",
    "report/answer: judge",
    "report: report/answer console",
    // Above both wings. `run` itself only lists its three folders.
    "run/bench: run/launch report",
    "run:",
    "cli: run/bench tools",
    "fuzz: cli",
    "lib: base",
    "main:",
];

/// A path below `crate`, such as `["model", "units", "Rate"]`.
type ItemPath = Vec<String>;

/// A file of `src/`, without its comments and tests.
struct Module {
    file: PathBuf,
    path: ItemPath,
    code: String,
}

/// A `pub use`, which gives `target` a second path.
struct ReExport {
    alias: ItemPath,
    target: ItemPath,
}

impl Module {
    fn new(file: PathBuf, code: &str) -> Self {
        let mut path = Vec::new();
        for name in file.with_extension("").iter().skip(1) {
            if name != "mod" && name != "lib" {
                path.push(name.to_str().unwrap().to_owned());
            }
        }
        let code = without_tests(code);
        Self { file, path, code }
    }

    fn is_for_tests(&self) -> bool {
        let names = ["fixtures", "simulation", "tests"];
        self.path.iter().any(|name| names.contains(&name.as_str()))
    }

    /// All paths in the code that begin with `crate` or `super`, whether in a `use` or not.
    fn mentioned_paths(&self) -> Vec<ItemPath> {
        let mut paths = Vec::new();
        for root in ["crate::", "super::"] {
            for (at, _) in self.code.match_indices(root) {
                let (before, mut rest) = self.code.split_at(at);
                if before.ends_with(is_of_a_name) || before.ends_with("::") {
                    continue;
                }
                for leaf in read_tree(&mut rest) {
                    paths.push(self.absolute(&leaf.path));
                }
            }
        }
        paths
    }

    fn re_exports(&self) -> Vec<ReExport> {
        let mut re_exports = Vec::new();
        for keywords in ["pub use ", "pub(crate) use ", "pub(super) use "] {
            for mut rest in self.code.split(keywords).skip(1) {
                for leaf in read_tree(&mut rest) {
                    let mut alias = self.path.clone();
                    // Any name in the module may come from a glob.
                    if leaf.name != "*" {
                        alias.push(leaf.name);
                    }
                    let target = self.absolute(&leaf.path);
                    re_exports.push(ReExport { alias, target });
                }
            }
        }
        re_exports
    }

    fn absolute(&self, relative: &[String]) -> ItemPath {
        let mut path = self.path.clone();
        for name in relative {
            match name.as_str() {
                "crate" => path.clear(),
                "super" => path.truncate(path.len().saturating_sub(1)),
                "self" | "*" => {}
                _ => path.push(name.clone()),
            }
        }
        path
    }
}

/// Leaves out a file's module of tests, which rustfmt ends with a brace in the first column.
fn without_tests(code: &str) -> String {
    let Some((before, tests)) = code.split_once("#[cfg(test)]\nmod tests {") else {
        return code.to_owned();
    };
    let (_, after) = tests.split_once("\n}\n").unwrap();
    format!("{before}{after}")
}

/// A single path of a `use` tree. The tree `a::{b, c::d as e}` has the leaves `a::b` and `a::c::d`.
struct Leaf {
    path: Vec<String>,
    /// The name under which a `use` makes the path known.
    name: String,
}

/// Reads the path or the tree of paths at the start of `text`, and moves `text` past it.
fn read_tree(text: &mut &str) -> Vec<Leaf> {
    let mut leaves = Vec::new();
    if skip(text, "{") {
        while !skip(text, "}") {
            leaves.extend(read_tree(text));
            skip(text, ",");
        }
        return leaves;
    }

    let first = read_name(text);
    if !skip(text, "::") {
        let mut name = first.clone();
        if skip(text, "as ") {
            name = read_name(text);
        }
        let path = vec![first];
        return vec![Leaf { path, name }];
    }
    for mut leaf in read_tree(text) {
        leaf.path.insert(0, first.clone());
        if leaf.name == "self" {
            leaf.name.clone_from(&first);
        }
        leaves.push(leaf);
    }
    leaves
}

/// Moves `text` past `token`, if it begins with that token.
fn skip(text: &mut &str, token: &str) -> bool {
    let Some(rest) = text.trim_start().strip_prefix(token) else {
        return false;
    };
    *text = rest;
    true
}

fn read_name(text: &mut &str) -> String {
    if skip(text, "*") {
        return "*".to_owned();
    }
    let start = text.trim_start();
    let length = start.find(|c| !is_of_a_name(c)).unwrap_or(start.len());
    assert!(length > 0 || start.starts_with('<'), "no path: {start:.40}");
    let (name, rest) = start.split_at(length);
    *text = rest;
    name.to_owned()
}

/// Each folder of [`LAYERS`] with all folders that it may import, including itself.
fn allowed_imports() -> BTreeMap<&'static str, BTreeSet<&'static str>> {
    let mut allowed: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for row in LAYERS {
        let (folder, below) = row.split_once(':').unwrap();
        let mut imports = BTreeSet::from([folder]);
        for lower in below.split_whitespace() {
            assert!(allowed.contains_key(lower), "{lower} isn't above `{row}`");
            imports.extend(&allowed[lower]);
        }
        allowed.insert(folder, imports);
    }
    allowed
}

/// The folder that a path lies in, as [`LAYERS`] names it.
fn folder_of(path: &[String]) -> String {
    if let [outer, inner, ..] = path {
        let row = format!("{outer}/{inner}:");
        if LAYERS.iter().any(|layer| layer.starts_with(&row)) {
            return format!("{outer}/{inner}");
        }
    }
    path.first().map_or("lib", String::as_str).to_owned()
}

/// The folder of `path`, and those to which re-exports lead from there.
fn folders_reached(path: &ItemPath, re_exports: &[ReExport]) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let mut pending = vec![path];
    while let Some(path) = pending.pop() {
        if !seen.insert(path) {
            continue;
        }
        for re_export in re_exports {
            if path.starts_with(&re_export.alias) {
                pending.push(&re_export.target);
            }
        }
    }
    seen.into_iter().map(|path| folder_of(path)).collect()
}

/// A line for each import of these modules that [`LAYERS`] doesn't allow.
fn forbidden_imports(modules: &[Module]) -> Vec<String> {
    let allowed = allowed_imports();
    let re_exports: Vec<_> = modules.iter().flat_map(Module::re_exports).collect();
    let mut lines = Vec::new();
    for module in modules {
        let file = module.file.display();
        let Some(may_import) = allowed.get(folder_of(&module.path).as_str()) else {
            lines.push(format!("{file} has no row in LAYERS"));
            continue;
        };
        for path in module.mentioned_paths() {
            for folder in folders_reached(&path, &re_exports) {
                if !may_import.contains(folder.as_str()) {
                    lines.push(format!("{file} imports {folder}: {}", path.join("::")));
                }
            }
        }
    }
    lines
}

/// The modules of `src/` that aren't only for tests.
fn modules() -> Vec<Module> {
    let mut modules = Vec::new();
    for (file, code) in sources("src".into()) {
        let module = Module::new(file, &code);
        if !module.is_for_tests() {
            modules.push(module);
        }
    }
    assert!(modules.len() > 100, "only {} were found", modules.len());
    modules
}

#[test]
fn each_folder_imports_only_the_layers_below_it() {
    let forbidden = forbidden_imports(&modules());

    assert!(forbidden.is_empty(), "{forbidden:#?}");
}

#[test]
fn a_forbidden_import_is_found_however_it_is_written() {
    let spec = "pub(crate) use crate::cost::{Traffic as Bytes};";
    for code in [
        "use crate::cost::Traffic;",
        "use crate::{\n    spec::{self, info},\n    cost::*,\n};",
        "fn f() { g(crate::cost::expense::<u8>(1)); }",
        "use super::super::super::cost;",
        "use crate::spec::Bytes;",
    ] {
        let modules = [
            Module::new("src/spec/mod.rs".into(), spec),
            Module::new("src/run/roles/process.rs".into(), code),
        ];

        let forbidden = forbidden_imports(&modules).join("\n");

        assert!(forbidden.contains("process.rs imports cost"), "{code}");
    }
}

#[test]
fn the_harness_reaches_tables_and_brokers_only_through_a_transport() {
    let clients = "delta rdkafka Cluster PacedProducer QueueProducer QueueConsumer \
                   QueueSubscription s3mq_server";
    let without_queue = ["src/base/measure", "src/run/roles", "src/run/bench"];
    let without_clients = [
        "src/spec",
        "src/results",
        "src/console",
        "src/cost",
        "src/judge",
        "src/report",
        "src/run/launch",
    ];

    for module in modules() {
        let is_in = |folder: &&str| module.file.starts_with(folder);
        let mut forbidden: Vec<_> = clients.split_whitespace().collect();
        if without_queue.iter().any(is_in) {
            forbidden.push("s3mq_queue");
        } else if !without_clients.iter().any(is_in) {
            continue;
        }

        for rest in module.code.split("\nuse ").skip(1) {
            let (import, _) = rest.split_once(';').unwrap();
            let mut names = import.split(|c| !is_of_a_name(c));
            assert!(
                !names.any(|name| forbidden.contains(&name)),
                "{}: {import}",
                module.file.display()
            );
        }
    }
}

#[test]
fn producers_and_consumers_are_opened_with_the_builders_of_users() {
    for (file, code) in sources("src".into()) {
        for name in ["ProducerOptions", "ConsumerOptions", "SubscriptionOptions"] {
            assert!(!code.contains(name), "{} has {name}", file.display());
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
