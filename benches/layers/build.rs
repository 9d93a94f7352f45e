//! Records details of the build for the results file: the compiler, its flags and the version of
//! `object_store`. That crate exports no version constant, so `Cargo.lock` is read.

use std::process::Command;

fn main() {
    let rustc = rustc_version().unwrap_or_else(|| "unknown".to_owned());
    println!("cargo:rustc-env=S3MQ_BUILD_RUSTC={rustc}");

    // Cargo separates the flags with the ASCII unit separator.
    let encoded_flags = std::env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let flags = encoded_flags.replace('\u{1f}', " ");
    println!("cargo:rustc-env=S3MQ_BUILD_RUSTFLAGS={flags}");

    let object_store = object_store_version().unwrap_or_else(|| "unknown".to_owned());
    println!("cargo:rustc-env=S3MQ_BUILD_OBJECT_STORE={object_store}");

    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-changed=../../Cargo.lock");
}

fn rustc_version() -> Option<String> {
    let output = Command::new(std::env::var_os("RUSTC")?)
        .arg("--version")
        .output()
        .ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Reads the version of `object_store` from `Cargo.lock`. Several versions are joined by commas.
fn object_store_version() -> Option<String> {
    let lock = std::fs::read_to_string("../../Cargo.lock").ok()?;
    let packages = lock.split("name = \"object_store\"\nversion = \"").skip(1);
    let mut versions = Vec::new();
    for package in packages {
        let (version, _) = package.split_once('"')?;
        versions.push(version);
    }
    if versions.is_empty() {
        return None;
    }
    Some(versions.join(", "))
}
