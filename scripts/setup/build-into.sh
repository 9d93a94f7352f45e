#!/usr/bin/env bash
# Runs a command whose release builds go to DIR/release, so that target/release/s3mq stays as the
# user built it. The compiled dependencies are still shared with the other builds.
#
# usage: scripts/setup/build-into.sh DIR COMMAND...
set -euo pipefail
directory=${1:?usage: build-into.sh DIR COMMAND...}
mkdir -p "$directory"
CARGO_BUILD_BUILD_DIR=$(cargo metadata --format-version 1 --no-deps |
  python3 -c 'import json, sys; print(json.load(sys.stdin)["build_directory"])')
CARGO_TARGET_DIR=$(cd "$directory" && pwd)
export CARGO_BUILD_BUILD_DIR CARGO_TARGET_DIR
exec "${@:2}"
