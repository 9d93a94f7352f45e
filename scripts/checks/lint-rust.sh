#!/usr/bin/env bash
# Lints the Rust code, with warnings denied. In the release profile, clippy shares build scripts and macros with the
# build.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Without `biased;`, tokio draws the order of the branches, and a simulation's seed doesn't control that.
unbiased=$(grep -rlPz --include='*.rs' '\bselect! *\{(\s*//.*)*+(?!\s*biased;)' src crates python tests || [ $? = 1 ])
if [ -n "$unbiased" ]; then
  echo "${unbiased//$'\n'/, }: a select! lacks 'biased;'; add it, in an order that starves no branch" >&2
  exit 1
fi

clippy() { cargo clippy --release --config .ci/kafka.toml "$@" -- -D warnings; }
# Without the feature, other code stands in for Kafka.
clippy --lib --test commands
clippy --features s3mq/kafka --workspace --all-targets
# `--all-targets` leaves out the tests that run only by name.
clippy --features s3mq/kafka --workspace --test system --test simulated --test histories
