//! Tells the binary how it was built and from which commit, for `--version` and the results.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

fn main() {
    let has_assertions = env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some();
    let opt_level = env::var("OPT_LEVEL").unwrap_or_default();
    if has_assertions {
        // A build for development names no commit, so that a change of a crate's tests doesn't
        // recompile it.
        describe_build("debug", "debug build");
    } else if opt_level == "3" {
        describe_build("release", &commit());
    } else {
        let profile = format!("opt-level {opt_level}");
        describe_build(&profile, &format!("{}, {profile}", commit()));
    }
    println!("cargo:rerun-if-changed=build.rs");
}

/// Sets the variables that the binary reads with `env!`.
fn describe_build(profile: &str, description: &str) {
    println!("cargo:rustc-env=S3MQ_BUILD_PROFILE={profile}");
    println!("cargo:rustc-env=S3MQ_BUILD={description}");
}

/// The files and folders that the binary is made from. A crate's docs and tests aren't among them.
fn sources() -> Vec<PathBuf> {
    let mut sources = Vec::from(["build.rs", "Cargo.lock", "Cargo.toml", "src"].map(PathBuf::from));
    for entry in fs::read_dir("crates").into_iter().flatten().flatten() {
        sources.push(entry.path().join("Cargo.toml"));
        sources.push(entry.path().join("src"));
    }
    // Cargo would run this script in every build if it had to watch a missing file.
    sources.retain(|source| source.exists());
    sources
}

/// Returns the commit, with `-modified` if the sources differ from it.
///
/// Cargo compiles the whole package whenever this script runs again, so the script watches the
/// sources and not the commit. After a commit that changes no source, the binary keeps naming the
/// earlier one.
fn commit() -> String {
    let sources = sources();
    for source in &sources {
        println!("cargo:rerun-if-changed={}", source.display());
    }
    if let Some(commit) = packaged_commit() {
        return commit;
    }
    let Some(commit) = git(&["rev-parse", "--short=12", "HEAD"]) else {
        return "unknown commit".to_owned();
    };

    let mut status = vec!["--no-optional-locks", "status", "--porcelain", "--"];
    status.extend(sources.iter().filter_map(|source| source.to_str()));
    if git(&status).is_some_and(|changes| !changes.is_empty()) {
        return format!("{commit}-modified");
    }
    commit
}

/// Runs git and returns its output; `None` if git is missing or fails.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The commit that `cargo package` recorded. It takes precedence over git's answer, because a
/// package has no repository of its own and may lie inside an unrelated one.
fn packaged_commit() -> Option<String> {
    let json = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, after_key) = json.split_once("\"sha1\"")?;
    let commit = after_key.split('"').nth(1)?;
    commit.get(..12).map(str::to_owned)
}
