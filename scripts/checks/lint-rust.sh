#!/usr/bin/env bash
# Runs clippy, with warnings denied. In the release profile, it shares build scripts and macros with the build.
set -euo pipefail
cd "$(dirname "$0")/../.."
clippy() { cargo clippy --release --config .ci/kafka.toml "$@" -- -D warnings; }
# Without the feature, other code stands in for Kafka.
clippy --lib --test commands
clippy --features s3mq/kafka --workspace --all-targets
# `--all-targets` leaves out the tests that run only by name.
clippy --features s3mq/kafka --workspace --test system --test simulated --test histories
