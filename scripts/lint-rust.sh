#!/usr/bin/env bash
# Runs clippy and rustdoc, with warnings denied. In the release profile, they share build scripts and macros with the build.
set -euo pipefail
cd "$(dirname "$0")/.."
cargo clippy --release --workspace --all-targets -- -D warnings
cargo clippy --release --features kafka --config .cargo/kafka.toml --lib --test system -- -D warnings
RUSTDOCFLAGS="-D warnings" cargo doc --release --no-deps
