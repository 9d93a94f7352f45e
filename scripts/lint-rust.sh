#!/usr/bin/env bash
# Runs clippy and rustdoc, with warnings denied. In the release profile, they share build scripts and macros with the build.
set -euo pipefail
cd "$(dirname "$0")/.."
# Gungraun changes the features of syn and serde, and so all that is above them. scripts/soak.sh lints its benches.
cargo clippy --release --workspace --exclude s3mq-code-cost --all-targets -- -D warnings
cargo clippy --release --features kafka --lib --test kafka -- -D warnings
RUSTDOCFLAGS="-D warnings" cargo doc --release --no-deps
