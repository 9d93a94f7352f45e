//! Tells the binary how it was built and from which commit, for `--version` and the results.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    let has_assertions = env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some();
    let (profile, build) = match env::var("OPT_LEVEL").unwrap_or_default().as_str() {
        // A build for development names no commit, or else every commit would recompile it.
        _ if has_assertions => ("debug".to_owned(), "debug build".to_owned()),
        "3" => ("release".to_owned(), commit()),
        level => (
            format!("opt-level {level}"),
            format!("{}, opt-level {level}", commit()),
        ),
    };
    println!("cargo:rustc-env=S3MQ_BUILD_PROFILE={profile}");
    println!("cargo:rustc-env=S3MQ_BUILD={build}");
    println!("cargo:rerun-if-changed=build.rs");
}

/// Returns the commit, and has Cargo run this script again when the commit changes.
fn commit() -> String {
    let git = |arguments: &[&str]| {
        let output = Command::new("git")
            .args(arguments)
            .output()
            .ok()
            .filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // Changes with every commit and checkout.
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"])
        && Path::new(&log).exists()
    {
        println!("cargo:rerun-if-changed={log}");
    }
    packaged_commit()
        .or_else(|| git(&["rev-parse", "--short=12", "HEAD"]))
        .unwrap_or_else(|| "unknown commit".to_owned())
}

/// The commit that `cargo package` noted. A package has no repository, and may lie in somebody
/// else's.
fn packaged_commit() -> Option<String> {
    let note = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let commit = note.split_once("\"sha1\"")?.1.split('"').nth(1)?;
    commit.get(..12).map(str::to_owned)
}
