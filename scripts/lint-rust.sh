#!/usr/bin/env bash
# Runs clippy, with warnings denied. In the release profile, it shares build scripts and macros with the build.
set -euo pipefail
cd "$(dirname "$0")/.."
cargo clippy --release --workspace --all-targets -- -D warnings
cargo clippy --release --features kafka --config .cargo/kafka.toml --lib --test system -- -D warnings
