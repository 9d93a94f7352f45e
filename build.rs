//! Tells the binary how it was built and from which commit, for `--version` and the results.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    let has_assertions = env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some();
    let opt_level = env::var("OPT_LEVEL").unwrap_or_default();
    if has_assertions {
        // A build for development names no commit, or else every commit would recompile it.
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

/// Returns the commit, and has Cargo run this script again when the commit changes.
fn commit() -> String {
    // The reflog of HEAD changes with every commit and checkout.
    if let Some(reflog) = git(&["rev-parse", "--git-path", "logs/HEAD"])
        && Path::new(&reflog).exists()
    {
        println!("cargo:rerun-if-changed={reflog}");
    }
    packaged_commit()
        .or_else(|| git(&["rev-parse", "--short=12", "HEAD"]))
        .unwrap_or_else(|| "unknown commit".to_owned())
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
    let json = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, after_key) = json.split_once("\"sha1\"")?;
    let commit = after_key.split('"').nth(1)?;
    commit.get(..12).map(str::to_owned)
}
